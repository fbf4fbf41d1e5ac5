// The inputs, texts and rows that settings and their dialogs share.
import { button, el } from './dom.js';

/** @param {string} text */
export const soft = text => el('p', { class: 'soft' }, text);

/** @param {unknown[]} content */
export const warning = (...content) => el('p', { class: 'note locked' }, el('span', {}, content));

/** group is the heading of some rows. @param {string} title */
export const group = title => el('h2', { class: 'group' }, title);

/** @type {(state: unknown, actions?: unknown) => unknown[]} */
export const settingValue = (state, actions) => [el('div', { class: 'state' }, state), actions && el('div', { class: 'actions' }, actions)];

/** @type {(title: string, about: string, value: HTMLElement | undefined) => HTMLElement} */
export const settingFrame = (title, about, value) =>
  el('div', { class: 'setting', role: 'group', 'aria-label': title }, el('div', {}, el('h3', {}, title), el('p', { class: 'small soft' }, about)), value);

/** @type {(title: string, about: string, state?: unknown, actions?: unknown) => HTMLElement} */
export const settingRow = (title, about, state, actions) => settingFrame(title, about, el('div', { class: 'value' }, settingValue(state, actions)));

/** @type {(label: string, content: unknown) => HTMLElement} */
export const figure = (label, content) => el('div', {}, el('dt', { class: 'small soft' }, label), el('dd', {}, content));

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
