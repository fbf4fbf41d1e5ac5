// The dialogs that delete objects, folders and versions.
import { ask } from './dialog.js';
import { el, errorText } from './dom.js';
import { count, number, time, visible } from './format.js';

const namesShown = 5;

const consequences = {
  Enabled: 'The bucket keeps versions, so “Show deleted” can bring the objects back.',
  Suspended: 'Versions are suspended: what was written since then is deleted for good.',
  '': 'This cannot be undone.',
};

// deleteEntries deletes each {key, isFolder}. versioning is undefined if it is not known.
export function deleteEntries(client, bucket, entries, versioning) {
  const folders = entries.filter(entry => entry.isFolder), keys = entries.filter(entry => !entry.isFolder).map(entry => entry.key);
  const progress = el('p', { role: 'status', class: 'soft' });
  const names = entries.slice(0, namesShown).map(entry => el('li', { class: 'name' }, visible(entry.key), entry.isFolder && el('span', { class: 'soft' }, ' and all that is in it')));

  async function run(signal) {
    const stoppable = client.until(signal);
    let deleted = 0, refused = 0, first;
    for await (const batch of batches(stoppable, bucket, keys, folders)) {
      const refusals = await stoppable.deleteMany(bucket, batch.map(key => ({ key })));
      first ??= refusals[0];
      refused += refusals.length;
      deleted += batch.length - refusals.length;
      progress.textContent = `${count(deleted, 'object')} deleted.`;
    }
    if (first) throw new Error(`${count(refused, 'object')} could not be deleted. ${visible(first.key)}: ${errorText(first.error)}`);
  }

  return ask({
    title: `Delete ${[keys.length && count(keys.length, 'object'), folders.length && count(folders.length, 'folder')].filter(Boolean).join(' and ')}?`,
    body: [
      el('ul', { class: 'names' }, names, entries.length > namesShown && el('li', { class: 'soft' }, `and ${number(entries.length - namesShown)} more`)),
      el('p', {}, consequences[versioning] ?? 'This cannot be undone, unless the bucket keeps versions.'), progress,
    ],
    action: 'Delete', isDangerous: true, run,
  });
}

// batches yields the keys, and then those in the folders, in lists that one request can delete.
async function* batches(client, bucket, keys, folders) {
  for (let i = 0; i < keys.length; i += 1000) yield keys.slice(i, i + 1000);
  for (const folder of folders) {
    for (let next = {}; next;) {
      const page = await client.listObjects(bucket, { prefix: folder.key, ...next });
      yield page.entries.map(entry => entry.key);
      next = page.next;
    }
  }
}

// deleteVersion resolves to whether the version was deleted.
export async function deleteVersion(client, bucket, { key, version, modified, isDeleted, isLatest }) {
  let done = false;
  await ask({
    title: isDeleted ? 'Delete this delete marker?' : 'Delete this version for good?', action: 'Delete', isDangerous: true,
    body: [
      el('p', {}, el('span', { class: 'name' }, visible(key)), ` of ${time(modified, true)}`),
      el('p', {}, isLatest && 'The version before it, if there is one, becomes the current one. ', 'This cannot be undone.'),
    ],
    async run() {
      await client.delete({ bucket, key, version });
      done = true;
    },
  });
  return done;
}
