// The view of one key, for admins: its rights, its policies and its access keys.
/** @import { Json } from './documents.js' */
import { adminView, callAdmin, may } from './admin.js';
import { ask } from './dialog.js';
import { button, el, empty, iconButton, showWhenReady } from './dom.js';
import { time } from './format.js';
import { editButton, group, settingRow, soft } from './inputs.js';
import { policiesRow } from './keypolicies.js';
import { editKey, newCredentials, rightsOf, showSecret } from './keys.js';

/** @param {string} name */
export function keyView(name) {
  return adminView(`Key ${name}`, (/** @type {{keys: Json[], buckets: Json[]}} */ { keys, buckets }, /** @type {() => Promise<void>} */ reload) => {
    const key = keys.find(key => key.name === name);
    if (!key) return { content: empty('There is no such key.', el('a', { href: '#keys' }, 'Show all keys')) };
    const edit = () => editKey(key, buckets, (/** @type {Json} */ change) => callAdmin('keys', change).then(reload));
    return {
      content: [
        group('Permissions'), settingRow('Rights', 'Each is for a whole bucket.', rightsOf(key, buckets), editButton('rights', edit)),
        showWhenReady(el('div', {}), policiesRow(key, buckets, reload)),
        group('Credentials'), accessKeysRow(key, reload),
      ],
    };
  });
}

/** @param {Json} accessKey */
function lastUse({ last_used: used, known_since: since, created }) {
  if (used) return `last used in the hour from ${time(new Date(used))}`;
  if (!since) return 'last use not known';
  return new Date(since) > new Date(created) ? `not used since ${time(new Date(since))}` : 'never used';
}

/**
 * @param {Json} key
 * @param {() => Promise<void>} reload
 */
function accessKeysRow(key, reload) {
  /** @param {Json} body */
  const change = body => callAdmin('access-keys', { key: key.name, ...body }).then(reload);
  const mayAdd = !key.admin || may.operate; // a session can only take away from an admin key

  function add() {
    const credentials = newCredentials(); // a second attempt repeats them, as the master requires
    return ask({
      title: `Add an access key to ${key.name}?`, action: 'Add', isDangerous: false, body: el('p', {}, 'It can do all that the key can. The others go on working.'),
      async run() {
        await change({ action: 'add', ...credentials });
        showSecret({ name: key.name, ...credentials }, null);
      },
    });
  }

  /** @param {Json} accessKey */
  function item(accessKey) {
    const { access_key: id, active, created } = accessKey, toggle = active ? 'Deactivate' : 'Activate';
    const ends = `Its clients, links and sessions stop working at once (${lastUse(accessKey)}).`;
    /** @type {(action: string, effect: string, body: Json) => () => unknown} */
    const confirm = (action, effect, body) => () =>
      ask({ title: `${action} ${id}?`, action, isDangerous: action !== 'Activate', body: el('p', {}, effect), run: () => change({ access_key: id, ...body }) });
    const flip = confirm(toggle, active ? `${ends} You can activate it again.` : 'Whoever has its secret can use it again.', { action: 'set', active: !active });
    return el('li', {},
      el('div', {}, el('p', {}, el('code', {}, id), ' ', !active && el('span', { class: 'badge' }, 'inactive')),
        el('p', { class: 'small soft' }, `Added ${time(new Date(created))}, ${lastUse(accessKey)}`)),
      (active || mayAdd) && button(toggle, flip, { class: 'plain', 'aria-label': `${toggle} ${id}` }),
      iconButton('trash', `Remove ${id}`, confirm('Remove', `${ends} This cannot be undone.`, { action: 'remove' })));
  }

  const all = key.access_keys ?? [];
  return settingRow('Access keys', 'To change a secret without a gap, add one, move the clients to it, and remove the old one.',
    [all.length ? el('ul', { class: 'rules' }, all.map(item)) : soft('None'), !mayAdd && soft('Only the admin token can add one to an admin key.')],
    mayAdd && button('Add', add, { 'aria-label': 'Add an access key' }));
}
