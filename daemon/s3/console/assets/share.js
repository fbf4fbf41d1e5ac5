// Links to objects. They lead to the port of S3, which keeps a stored page apart from this one.
import { ask, copyField } from './dialog.js';
import { el, field, select } from './dom.js';
import { baseName, time, visible } from './format.js';
import { now } from './relay.js';
import { escape } from './signer.js';

const hour = 3600, day = 24 * hour;
const lifetimes = [[600, '10 minutes'], [hour, '1 hour'], [day, '1 day'], [7 * day, '7 days']];

// openInTab uses a tab of its own, because an error in place of this page would end its uploads.
export function openInTab(client, object, query) {
  open(client.link(object, hour, query), '_blank', 'noopener,noreferrer');
}

export function download(client, object) {
  openInTab(client, object, { 'response-content-disposition': `attachment; filename*=UTF-8''${escape(baseName(object.key) || 'object')}` });
}

export function share(client, object) {
  const lifetime = select(lifetimes, day, { onchange: sign }), link = copyField('Link'), validity = el('p', { class: 'small soft' });

  function sign() {
    const seconds = Number(lifetime.value), end = now() + 1000 * seconds;
    link.set(client.link(object, seconds));
    validity.textContent = `Anybody with the link can read this ${object.version ? 'version' : 'object'} until ${time(new Date(Math.min(end, client.expires ?? end)))}, or until this key loses its right to it.`;
    if (client.expires < end) validity.append(' The link ends with your session. For a longer one, sign in again with a key.');
  }

  sign();
  return ask({ title: `Share ${visible(baseName(object.key))}`, body: [field('Expires after', lifetime), link.node, validity] });
}
