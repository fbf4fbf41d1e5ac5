// The dialog with a bucket's multipart uploads that are neither completed nor aborted.
/** @import { Client } from './s3.js' */
import { ask } from './dialog.js';
import { button, el, empty, showWhenReady, table, unseen } from './dom.js';
import { time, visible } from './format.js';

/** @typedef {{key: string, uploadId: string, begun: Date}} Upload */

/** @param {{client: Client, bucket: string, prefix: string, onChange: () => void}} view */
export function showUnfinished(view) {
  const { client, bucket, prefix, onChange } = view;

  /** @param {Upload} upload */
  const abort = ({ key, uploadId }) => ask({
    title: 'Abort this upload?', action: 'Abort', isDangerous: true,
    body: el('p', {}, `The parts of ${visible(key)} are deleted. If its client is still at work, that gets an error.`),
    run: () => client.send('DELETE', { bucket, key }, { query: { uploadId } }).then(onChange),
  });

  /** @param {Upload} upload */
  const row = upload => el('tr', {}, el('th', { scope: 'row' }, el('span', { class: 'name' }, visible(upload.key))), el('td', { class: 'number soft' }, time(upload.begun)),
    el('td', { class: 'number' }, button('Abort…', () => abort(upload), { class: 'writes', 'aria-label': `Abort ${visible(upload.key)}` })));

  /** @param {{uploads: Upload[], hasMore: boolean}} page */
  const draw = ({ uploads, hasMore }) => uploads.length === 0 ? empty('There are none here.') : [
    table([['Name'], ['Begun', 'number'], [unseen('Actions')]], el('tbody', {}, uploads.map(row))),
    hasMore && el('p', { class: 'small soft' }, `These are the first ${uploads.length}.`),
  ];

  const about = el('p', {}, 'Their parts take space until they are completed or aborted. A lifecycle rule can abort old ones.');
  return ask({ title: 'Unfinished uploads', action: null, isDangerous: false, run: null, body: [about, showWhenReady(el('div', {}), client.listUploads(bucket, prefix).then(draw))] });
}
