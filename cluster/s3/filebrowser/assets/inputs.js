// The inputs and texts that the dialogs of settings share.
import { button, el } from './dom.js';

/** @param {string} text */
export const soft = text => el('p', { class: 'soft' }, text);

/** @param {unknown[]} content */
export const warning = (...content) => el('p', { class: 'note locked' }, el('span', {}, content));

/**
 * editButton names its setting for those who do not see its row.
 * @param {string} what
 * @param {() => unknown} onclick
 */
export const editButton = (what, onclick) => button('Edit', onclick, { 'aria-label': `Edit ${what}` });

/**
 * @param {unknown} value
 * @param {Record<string, unknown>} [attributes]
 * @returns {HTMLInputElement}
 */
export const numberInput = (value, attributes) => el('input', { type: 'number', min: 1, value, ...attributes });

/** @param {HTMLInputElement} input */
export const numberIn = input => input.value === '' ? undefined : Number(input.value);

/**
 * @param {string} text
 * @param {Record<string, unknown>} attributes
 * @returns {HTMLTextAreaElement}
 */
export const textArea = (text, attributes) => el('textarea', { autocapitalize: 'none', spellcheck: 'false', ...attributes }, text);

/**
 * @param {string} legend
 * @param {unknown[]} content
 */
export const fieldSet = (legend, ...content) => el('fieldset', {}, el('legend', {}, legend), content);

/**
 * showIf shows fields while a condition holds. Hidden fields are disabled, so the form does not demand them.
 * @param {HTMLElement} input changes the condition
 * @param {() => boolean} holds
 * @param {unknown[]} fields
 */
export function showIf(input, holds, ...fields) {
  const node = el('fieldset', { class: 'stack' }, fields);
  const update = () => Object.assign(node, { hidden: !holds(), disabled: !holds() });
  input.addEventListener('change', update);
  return update();
}
