// The offer to make an admin key, for somebody who manages the store without one.
import { callAdmin } from './admin.js';
import { ask } from './dialog.js';
import { button, el } from './dom.js';
import { newCredentials, showSecret } from './keys.js';
import { callMaster, holdsToken } from './person.js';

const endsWayBack = 428;

/**
 * @param {(accessKey: string, secret: string) => Promise<void>} signIn
 * @param {(work: () => Promise<unknown>) => void} run shows the error of the work
 */
export function offerAdminKey(signIn, run) {
  const credentials = newCredentials(); // a second attempt repeats them, as the master requires

  /** @param {Record<string, string>} headers */
  async function add(headers) {
    /** @type {{keys: {name: string, access_key: string}[]}} */
    const { keys } = await callAdmin('list');
    const taken = keys.filter(key => key.access_key !== credentials.access_key).map(key => key.name);
    let name = 'admin';
    for (let n = 2; taken.includes(name); n++) name = `admin-${n}`;
    await callMaster('POST', 'cluster/s3/keys', { headers, body: JSON.stringify({ action: 'add', name, admin: true, ...credentials }) });
    showSecret({ name, ...credentials }, null); // first, so that a sign-in that fails does not lose it
    await signIn(credentials.access_key, credentials.secret);
  }

  /** @param {any} error */
  function warn(error) {
    if (error.status !== endsWayBack) throw error;
    const body = el('p', {}, 'After that, this store cannot be downgraded to releases before 0.5.0, which have no admin keys.');
    return ask({ title: 'Make an admin key?', action: 'Make the key', isDangerous: false, body, run: () => add({}) });
  }

  return el('div', { class: 'stack' },
    el('p', {}, `${holdsToken() ? 'The admin’s token lets' : 'Your address lets'} you manage the store, but only keys have rights on files. An admin key can do both.`),
    button('Make an admin key, and sign in', () => run(() => add({ 'weedd-keep-way-back': '1' }).catch(warn)), { class: 'primary' }),
    el('p', { class: 'small soft or' }, 'or use a key that you have'));
}
