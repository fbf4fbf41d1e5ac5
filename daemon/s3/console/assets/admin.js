// What the views for admins share.
import { ask } from './dialog.js';
import { el, errorBox, field, fill, heading, showWhenReady, textInput } from './dom.js';
import { callMaster, may, printsToken, useToken } from './person.js';

export { may };

// callAdmin calls a route below /cluster/s3.
export const callAdmin = async (route, change = {}) => JSON.parse(await callMaster('POST', `cluster/s3/${route}`, { body: JSON.stringify(change) }));

// readCluster reads a route for monitors, such as "cluster/view".
export const readCluster = async (path, query) => JSON.parse(await callMaster('GET', path, { query }));

// adminView shows what draw makes of the route "list": {action, content}. Its second argument loads that again.
export function adminView(title, draw) {
  const top = heading(title), header = el('header', {}, top), body = el('div', {});

  async function load() {
    const { action, content } = await draw(await callAdmin('list'), reload);
    fill(header, top, action);
    return content;
  }

  async function reload() {
    fill(body, await load().catch(errorBox));
    top.focus({ preventScroll: true });
  }

  return { node: el('section', {}, header, showWhenReady(body, load())), title };
}

// askForToken reports whether the person has given the admin's token.
export async function askForToken() {
  const input = textInput({ type: 'password', required: true, pattern: '[ -~]+' });
  const source = printsToken ? ['On a master’s host, ', el('code', {}, 'weedd token'), ' prints it.']
    : 'This store takes only a token that you have signed with its write key. None is needed if you open the console at localhost on a master’s host.';
  await ask({
    title: 'The admin’s token', action: 'Use the token', run: () => useToken(input.value),
    body: [el('p', {}, source), field('Token', input, 'It is forgotten when you reload or close this tab.')],
  });
  return may.operate;
}

// forAdminsView stands in for a view that the person may not use.
export function forAdminsView(title, onToken) {
  const node = el('section', { class: 'narrow' }, heading('For admins'),
    el('p', {}, 'This page needs an admin key, which is always a new key. Run this on a master’s host or in its container, and sign in with what it prints:'),
    el('p', {}, el('code', {}, 'weedd s3 key add NAME --admin')),
    may.giveToken && el('p', {}, el('button', { type: 'button', onclick: async () => await askForToken() && onToken() }, 'Use the admin’s token…')));
  return { node, title };
}
