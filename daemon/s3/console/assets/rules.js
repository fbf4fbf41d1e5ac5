// The row of a setting that is a list of rules: a policy, or the rules of lifecycle, CORS or notifications.
/** @import { Json } from './documents.js' */
/** @import { Page } from './settings.js' */
import { formatJSON, parseJSON } from './documents.js';
import { button, el, field, iconButton } from './dom.js';
import { soft, textArea } from './inputs.js';

/** @typedef {{fields: unknown, read: () => Json[]}} Form has the inputs for one rule, which may become several */

/**
 * @typedef {object} RuleList
 * @property {string} title
 * @property {string} noun
 * @property {Json[]} rules
 * @property {string} text is the whole setting in JSON; empty if there is none
 * @property {(rules: Json[]) => Json} wrap returns the whole setting with other rules
 * @property {(text: string | null) => Promise<void>} save takes JSON, or null to delete the setting
 * @property {(rule: Json) => unknown} describe
 * @property {(rule?: Json) => Form} form
 * @property {(draft: () => string | null) => unknown} [trial] returns a part of a dialog that tries a setting before it is saved
 */

/**
 * canonical returns a value without what changes no meaning: the order of fields and of texts, and the list around one item.
 * @param {any} value
 * @returns {unknown}
 */
function canonical(value) {
  if (Array.isArray(value)) return value.length === 1 ? canonical(value[0]) : value.map(canonical).sort();
  if (value?.constructor !== Object) return value;
  return Object.fromEntries(Object.keys(value).sort().map(name => [name, canonical(value[name])]));
}

/**
 * formFor returns the form of a rule if that gives the same rule back, and else its JSON. So no form can drop a part of a rule.
 * @param {RuleList} list
 * @param {Json} rule
 * @returns {Form}
 */
function formFor(list, rule) {
  const form = list.form(rule);
  if (JSON.stringify(canonical(form.read())) === JSON.stringify(canonical(rule))) return form;
  const json = textArea(formatJSON(rule), { class: 'json', rows: 14, required: true });
  return { fields: field('JSON', json, `This ${list.noun} has more than the form can show.`), read: () => [parseJSON(json.value)] };
}

/**
 * @param {Page} page
 * @param {RuleList} list
 */
export function ruleRow({ edit }, list) {
  const { title, noun, rules } = list;
  /** @param {Json[]} next */
  const textOf = next => next.length ? formatJSON(list.wrap(next)) : null;

  /**
   * @param {string} heading
   * @param {unknown} fields
   * @param {() => string | null} draft
   */
  const change = (heading, fields, draft) => edit({ title: heading, body: [fields, list.trial?.(draft)], run: async () => list.save(draft()) });

  function add() {
    const form = list.form();
    return change(`Add a ${noun}`, form.fields, () => textOf([...rules, ...form.read()]));
  }

  /** @param {number} i */
  function editRule(i) {
    const form = formFor(list, rules[i]);
    return change(`Edit the ${noun}`, form.fields, () => textOf(rules.toSpliced(i, 1, ...form.read())));
  }

  /** @param {number} i */
  const remove = i => edit({
    title: `Remove this ${noun}?`, action: 'Remove', isDangerous: true, body: el('div', { class: 'names' }, list.describe(rules[i])),
    run: () => list.save(textOf(rules.toSpliced(i, 1))),
  });

  function editJSON() {
    const json = textArea(list.text, { class: 'json', rows: 16, placeholder: formatJSON(list.wrap([])) });
    return change(title, field('JSON', json, 'As the aws command takes it. An empty text removes the setting.'), () => json.value.trim() ? json.value : null);
  }

  const items = rules.map((rule, i) => el('li', {}, el('div', {}, list.describe(rule)),
    iconButton('edit', `Edit ${noun} ${i + 1}`, () => editRule(i)), iconButton('trash', `Remove ${noun} ${i + 1}`, () => remove(i))));
  return {
    state: items.length ? el('ul', { class: 'rules' }, items) : soft('None'),
    actions: [button('Add', add, { 'aria-label': `Add a ${noun}` }), button('JSON', editJSON, { 'aria-label': `${title} as JSON` })],
  };
}
