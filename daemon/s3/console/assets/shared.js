// Named policies and groups, for admins.
/** @import { Json } from './documents.js' */
import { adminView, callAdmin } from './admin.js';
import { ask } from './dialog.js';
import { formatJSON, parseJSON } from './documents.js';
import { button, checkbox, el, field, option, textInput, unseen } from './dom.js';
import { number } from './format.js';
import { editButton, group, settingRow, soft, textArea, warning } from './inputs.js';
import { pagedTable } from './pagedtable.js';

/** @typedef {{keys: Json[], policies: Json[], groups: Json[]}} Overview */
/** @typedef {() => Promise<void>} Reload */

const namesShown = 6;
const example = { Version: '2012-10-17', Statement: [{ Effect: 'Allow', Action: ['s3:ListBucket', 's3:GetObject'], Resource: ['arn:aws:s3:::BUCKET', 'arn:aws:s3:::BUCKET/*'] }] };

/** @type {(kind: string, names?: string[]) => string[]} */
const called = (kind, names = []) => names.map(name => `${kind} ${name}`);

/** @param {string[]} [texts] */
function badges(texts = []) {
  const shown = texts.length > namesShown ? [...texts.slice(0, namesShown), `${number(texts.length - namesShown)} more`] : texts;
  return shown.length ? el('div', { class: 'facts' }, shown.map(text => el('span', { class: 'badge' }, text))) : el('span', { class: 'soft' }, 'none');
}

/**
 * chooser offers some things with names. Only what the person changes is sent, so that nobody else's change is undone.
 * @param {string} title
 * @param {string} noun
 * @param {Json[]} things
 * @param {string[]} [chosen]
 */
function chooser(title, noun, things, chosen = []) {
  const was = new Set(chosen), is = new Set(chosen);
  /** @param {Json} thing */
  function row({ name }) {
    const box = checkbox({ checked: was.has(name), 'aria-label': `${noun} ${name}`, onchange: () => box.checked ? is.add(name) : is.delete(name) });
    return el('tr', {}, el('td', {}, option(name, box)));
  }
  const items = [...things].sort((a, b) => Number(was.has(b.name)) - Number(was.has(a.name)));
  return {
    node: items.length > 0 && el('div', { class: 'rights' }, pagedTable({ items, noun, row, columns: [[title]], noMatch: undefined })),
    added: () => [...is].filter(name => !was.has(name)),
    removed: () => [...was].filter(name => !is.has(name)),
  };
}

/** @type {(kind: string, route: string, name: string, reload: Reload) => HTMLElement} */
const removeButton = (kind, route, name, reload) => el('div', { class: 'actions start' }, button(`Remove ${kind}…`, () => ask({
  title: `Remove the ${kind} ${name}?`, action: 'Remove', isDangerous: true, body: el('p', {}, 'That is refused while it is in use.'),
  run: () => callAdmin(route, { action: 'remove', name }).then(reload),
}), { class: 'error' }));

/** @param {string[]} [warnings] */
export function showWarnings(warnings) {
  if (warnings) ask({ title: 'Parts of the policy have no effect', action: undefined, isDangerous: false, run: undefined, body: warnings.map(text => warning(text)) });
}

/**
 * editPolicy adds a policy if name is undefined.
 * @param {string | undefined} name
 * @param {Reload} reload
 */
async function editPolicy(name, reload) {
  const read = () => callAdmin('policies', { action: 'show', name });
  const { policy, warnings } = name ? await read() : { policy: {}, warnings: undefined };
  const title = textInput({ required: true });
  const json = textArea(formatJSON(name ? parseJSON(policy.document) : example), { class: 'json', rows: 16, required: true, readonly: policy.built_in });

  async function run() {
    parseJSON(json.value); // the browser names the line of a mistake
    if (name && ![policy.document, json.value].includes((await read()).policy.document)) throw new Error('Somebody has changed this policy meanwhile. Reload to see how it is now.');
    const stored = await callAdmin('policies', { action: name ? 'set' : 'add', name: name ?? title.value.trim(), document: json.value });
    await reload();
    showWarnings(stored.warnings);
  }

  return ask({
    title: name ? `Policy ${name}` : 'Add a named policy', action: !policy.built_in && 'Save', isDangerous: false, run,
    body: [
      !name && field('Name', title), policy.original && soft('It was written for MinIO. This is what it means here.'),
      field('JSON', json, 'As for a user at Amazon. A change holds at once for all its keys.'), warnings?.map((/** @type {string} */ text) => warning(text)),
      name && !policy.built_in && removeButton('policy', 'policies', name, reload),
    ],
  });
}

/**
 * editGroup adds a group if stored is undefined.
 * @param {Json | undefined} stored
 * @param {Overview} all
 * @param {Reload} reload
 */
function editGroup(stored, all, reload) {
  const name = textInput({ required: true });
  const policies = chooser('Named policies', 'policy', all.policies, stored?.attached), members = chooser('Members', 'key', all.keys, stored?.members);
  const isOff = checkbox({ checked: stored?.disabled });

  async function run() {
    const typed = name.value.trim();
    if (!stored && all.groups.some(other => other.name === typed)) throw new Error(`A group is named ${typed} already. Choose another name.`);
    await callAdmin('groups', {
      action: stored ? 'set' : 'add', name: stored?.name ?? typed, disabled: isOff.checked === Boolean(stored?.disabled) ? undefined : isOff.checked,
      attach: policies.added(), detach: policies.removed(), add_members: members.added(), remove_members: members.removed(),
    });
    await reload();
  }

  return ask({
    title: stored ? `Group ${stored.name}` : 'Add a group', action: 'Save', isDangerous: false, run,
    body: [
      !stored && field('Name', name), policies.node, members.node,
      stored && [option('Disabled', isOff, 'Its policies then allow nothing, and still deny.'), removeButton('group', 'groups', stored.name, reload)],
    ],
  });
}

export function sharedView() {
  return adminView('Policies', (/** @type {Overview} */ all, /** @type {Reload} */ reload) => {
    /** @type {(name: string, note: unknown, facts: string[], open: HTMLElement) => HTMLElement} */
    const row = (name, note, facts, open) => el('tr', {},
      el('th', { scope: 'row' }, name, note && el('span', { class: 'small soft below' }, note)), el('td', {}, badges(facts)), el('td', { class: 'number' }, open));
    /** @param {Json} p */
    function policyRow(p) {
      const verb = p.built_in ? 'Show' : 'Edit';
      return row(p.name, p.built_in && 'built in', [...called('group', p.groups), ...called('key', p.keys)],
        button(verb, () => editPolicy(p.name, reload), { 'aria-label': `${verb} policy ${p.name}` }));
    }
    /** @param {Json} g */
    const groupRow = g => row(g.name, g.disabled && 'disabled', [...called('policy', g.attached), ...called('own policy', Object.keys(g.policies ?? {})), ...called('key', g.members)],
      editButton(`group ${g.name}`, () => editGroup(g, all, reload)));
    /** @type {(items: Json[], noun: string, row: (item: Json) => HTMLElement, headings: string[]) => unknown} */
    const list = (items, noun, row, headings) => pagedTable({ items, noun, row, columns: [...headings.map(text => [text]), [unseen('Actions')]], noMatch: undefined });
    return {
      action: el('div', { class: 'actions' }, button('Add group', () => editGroup(undefined, all, reload)), button('Add policy', () => editPolicy(undefined, reload), { class: 'primary' })),
      content: [
        group('Groups'), all.groups.length ? list(all.groups, 'group', groupRow, ['Group', 'Policies and members']) : soft('None. A group gives its policies to all its keys.'),
        group('Named policies'), list(all.policies, 'policy', policyRow, ['Policy', 'Attached to']),
      ],
    };
  });
}

/**
 * sharedRow shows the named policies and the groups of a key.
 * @param {Json} key
 * @param {Overview} all
 * @param {Reload} reload
 */
export function sharedRow(key, all, reload) {
  function edit() {
    const policies = chooser('Named policies', 'policy', all.policies, key.attached), groups = chooser('Groups', 'group', all.groups, key.groups);
    const change = () => ({ action: 'set', name: key.name, attach: policies.added(), detach: policies.removed(), join: groups.added(), leave: groups.removed() });
    return ask({ title: `What ${key.name} shares`, action: 'Save', isDangerous: false, body: [policies.node, groups.node], run: () => callAdmin('keys', change()).then(reload) });
  }
  return settingRow('Shared', 'Its named policies and its groups.', badges([...called('policy', key.attached), ...called('group', key.groups)]), editButton('named policies and groups', edit));
}
