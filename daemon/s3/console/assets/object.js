// The panel of one object: its preview, its properties and its versions.
import { deleteEntries } from './delete.js';
import { ask } from './dialog.js';
import { readSetting } from './documents.js';
import { button, el, icon, iconButton, showWhenReady } from './dom.js';
import { baseName, bytes, number, time, visible } from './format.js';
import { preview } from './preview.js';
import { now } from './relay.js';
import { rename } from './rename.js';
import { download, openInTab, share } from './share.js';
import { tagBadges, tagDialog } from './tags.js';
import { versionList } from './versions.js';

const metaPrefix = 'x-amz-meta-';

// objectPanel calls open to show another place, and onChange after it has changed the object.
export function objectPanel(client, { bucket, key, version }, { open, onChange, versioning, signal }) {
  const object = { bucket, key, version }, close = () => open({ key: undefined });
  const renameButton = iconButton('edit', 'Rename', () => rename(client, object, { open, onChange }));
  renameButton.classList.add('writes');
  renameButton.hidden = true;

  async function remove() {
    await deleteEntries(client, bucket, [{ key }], await versioning());
    onChange();
  }

  async function editTags(tags) {
    await ask(tagDialog(`Tags of ${visible(baseName(key))}`, tags));
    onChange();
  }

  async function details() {
    const headers = await client.head(object).catch(error => {
      if (error.code !== 'NoSuchKey') throw error;
    });
    if (!headers) return el('p', { class: 'note' }, 'This object is deleted, or has never existed.');
    const tags = await readSetting(client, bucket, 'tagging', object).catch(() => null); // not every key may ask
    renameButton.hidden = Boolean(version);
    return [
      version && el('p', { class: 'note' }, `This is the version of ${time(new Date(headers.get('last-modified')), true)}.`),
      showWhenReady(el('div', { class: 'preview' }), preview(client, object, headers, signal)),
      el('div', { class: 'actions' },
        button([icon('download'), 'Download'], () => download(client, object), { class: 'primary' }), button('Share', () => share(client, object)),
        button('Open', () => openInTab(client, object)), !version && button('Delete', remove, { class: 'error writes' })),
      locks(headers),
      el('dl', {}, properties(headers)
        .filter(([, value]) => value !== undefined).map(([name, value]) => [el('dt', {}, visible(name)), el('dd', { class: 'name' }, value && visible(value))]),
      tags && [el('dt', {}, 'Tags'), el('dd', { class: 'facts' }, tagBadges(tags) || 'none', button('Edit', () => editTags(tags), { class: 'link writes', 'aria-label': 'Edit tags' }))]),
    ];
  }

  return el('section', { id: 'object', 'aria-label': 'Object', onkeydown: event => event.key === 'Escape' && close() },
    el('header', {}, el('h2', { class: 'name', tabindex: -1 }, visible(baseName(key))), renameButton, iconButton('close', 'Close the object', close)),
    showWhenReady(el('div', { class: 'stack' }), details()), versionList(client, object, { open, onChange }));
}

function properties(headers) {
  const size = Number(headers.get('content-length'));
  return [
    ['Size', size < 1000 ? bytes(size) : `${bytes(size)} (${number(size)} bytes)`], ['Modified', time(new Date(headers.get('last-modified')), true)],
    ['Type', headers.get('content-type')], ['Encoding', headers.get('content-encoding')], ['ETag', headers.get('etag')?.replaceAll('"', '')],
    ['Encryption', headers.get('x-amz-server-side-encryption')], ['Expires', headers.get('x-amz-expiration')?.match(/expiry-date="([^"]*)"/)?.[1]],
    ...[...headers].filter(([name]) => name.startsWith(metaPrefix)).map(([name, value]) => [name.slice(metaPrefix.length), decodeWords(value)]),
  ];
}

// decodeWords reads a value that S3 has encoded by RFC 2047, because it is not ASCII.
function decodeWords(value) {
  return value.replace(/=\?UTF-8\?b\?((?:[a-z\d+/]{4})*(?:[a-z\d+/]{2}==|[a-z\d+/]{3}=)?)\?=(?: (?==\?))?/gi,
    (_, base64) => new TextDecoder().decode(Uint8Array.from(atob(base64), c => c.charCodeAt(0))));
}

function locks(headers) {
  const mode = headers.get('x-amz-object-lock-mode'), until = new Date(headers.get('x-amz-object-lock-retain-until-date'));
  const note = text => el('p', { class: 'note locked' }, icon('lock'), text);
  const who = mode === 'COMPLIANCE' ? 'Compliance: no key can delete this version.' : 'Governance: only a key that may bypass it can delete this version.';
  return [
    mode && note(until > now() ? `Locked until ${time(until)}. ${who}` : `The lock ended on ${time(until)}.`),
    headers.get('x-amz-object-lock-legal-hold') === 'ON' && note('Legal hold: this version cannot be deleted until the hold is lifted.'),
  ];
}
