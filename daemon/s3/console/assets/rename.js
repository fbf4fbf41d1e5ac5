// The dialog that renames an object. S3 cannot do that, so it copies the object, and deletes the old one.
/** @import { Client } from './s3.js' */
import { ask } from './dialog.js';
import { el, errorText, field, fill, textInput } from './dom.js';
import { baseName, bytes, time, visible } from './format.js';
import { soft } from './inputs.js';
import { escapePath } from './signer.js';

/** @typedef {{bucket: string, key: string}} Named */

const maxCopy = 5 * 2 ** 30, redirect = 'x-amz-website-redirect-location';

/**
 * @param {Client} client
 * @param {Named} object
 * @param {{open: (place: object) => void, onChange: () => void}} panel
 */
export function rename(client, { bucket, key }, { open, onChange }) {
  const old = baseName(key), folder = key.slice(0, key.length - old.length), progress = el('p', { role: 'status', class: 'soft' });
  const name = textInput({ value: old, required: true, pattern: '.*[^\\/]', title: 'A name that does not end with a slash' });

  /**
   * @param {string} to
   * @param {Record<string, string>} condition on what has that name now
   * @param {AbortSignal} signal
   */
  async function run(to, condition, signal) {
    fill(progress, 'Copying…');
    await move(client.until(signal), { bucket, key }, to, condition).finally(() => {
      fill(progress);
      onChange();
    });
    open({ key: to });
  }

  /** @param {AbortSignal} signal */
  async function begin(signal) {
    const to = folder + name.value;
    if (to === key) return;
    const other = await client.until(signal).head({ bucket, key: to }).catch(() => null); // the copy's condition decides
    if (!other) return run(to, { 'if-none-match': '*' }, signal);
    const facts = `${bytes(Number(other.get('content-length')))}, of ${time(new Date(other.get('last-modified')))}`;
    ask({
      title: `Replace ${visible(name.value)}?`, action: 'Replace', isDangerous: true,
      body: [el('p', {}, `An object with this name exists: ${facts}. It is lost, unless the bucket keeps versions.`), progress],
      run: (/** @type {AbortSignal} */ stop) => run(to, { 'if-match': other.get('etag') }, stop),
    });
  }

  ask({
    title: `Rename ${visible(old)}`, action: 'Rename', isDangerous: false, run: begin,
    body: [field('New name', name), soft('It keeps its metadata and tags, but not its ACL or lock. Old versions stay under the old name, and links to that stop working.'), progress],
  });
  name.setSelectionRange(0, old.replace(/(?<=.)\.[^.]*$/, '').length);
}

/**
 * move deletes only what it has copied: the time tells that from a later upload of the same bytes.
 * @param {Client} client
 * @param {Named} object
 * @param {string} to
 * @param {Record<string, string>} condition
 */
async function move(client, object, to, condition) {
  const source = await client.head(object), etag = source.get('etag');
  if (Number(source.get('content-length')) > maxCopy) throw new Error(`S3 copies at most ${bytes(maxCopy)} in one request. Rename this object with aws s3 mv, which copies it in parts.`);
  /** @type {(method: string, key: string, headers: object) => Promise<unknown>} */
  const send = (method, key, headers) => client.send(method, { bucket: object.bucket, key }, /** @type {any} */ ({ headers }));
  const copy = { 'x-amz-copy-source': escapePath(`${object.bucket}/${object.key}`), 'x-amz-copy-source-if-match': etag, [redirect]: source.get(redirect), ...condition };
  await send('PUT', to, copy).catch(error => {
    throw error.code === 'PreconditionFailed' ? new Error('The new name is taken, or one of the two objects has just changed. The old one is still there.') : error;
  });
  await send('DELETE', object.key, { 'if-match': etag, 'x-amz-if-match-last-modified-time': source.get('last-modified') }).catch(error => {
    const reason = error.code === 'PreconditionFailed' ? 'It has changed meanwhile.' : errorText(error);
    if (error.code !== 'NoSuchKey') throw new Error(`The copy is made, but the old object was not deleted. ${reason}`);
  });
}
