// What the views for admins share. The master decides who is one, by address or token. A key of S3 plays no part.
import { el, errorBox, field, fill, heading, showWhenReady, textInput } from './dom.js';
import { noResponse, refusalOf } from './relay.js';

let token = '';

// callAdmin calls a route below /cluster/s3.
export async function callAdmin(route, change = {}) {
  const headers = { 'content-type': 'application/json', ...token && { authorization: `Bearer ${token}` } };
  const response = await fetch(`/cluster/s3/${route}`, { method: 'POST', headers, body: JSON.stringify(change) }).catch(() => {
    throw noResponse();
  });
  if (!response.ok) throw refusalOf(response.status, await response.text());
  return response.json();
}

// adminView shows what draw makes of {keys, buckets}: {action, content}. Its second argument loads them again.
export function adminView(title, draw) {
  const top = heading(title), header = el('header', {}, top), body = el('div', {});

  async function load() {
    try {
      const { action, content } = draw(await callAdmin('list'), reload);
      fill(header, top, action);
      return content;
    } catch (error) {
      if (error.status !== 401) throw error;
      fill(header, top);
      return tokenForm(error, reload);
    }
  }

  async function reload() {
    fill(body, await load().catch(errorBox));
    top.focus({ preventScroll: true });
  }

  return { node: el('section', {}, header, showWhenReady(body, load())), title };
}

function tokenForm(refusal, reload) {
  const input = textInput({ type: 'password', required: true, pattern: '[ -~]+' });
  function onsubmit(event) {
    event.preventDefault();
    token = input.value.trim().replace(/^Bearer /, '');
    reload();
  }
  return el('form', { class: 'short', onsubmit },
    el('p', {}, 'This page is for the cluster’s admins. A key of S3 does not make one.'), errorBox(refusal),
    field('Admin token', input, 'A token for the file id *, if the cluster has access.write_key. It stays in this tab.'), el('p', {}, el('button', {}, 'Use the token')));
}
