// The dialogs that create and delete a bucket.
import { ask } from './dialog.js';
import { checkbox, el, field, option, textInput } from './dom.js';
import { go } from './route.js';

export const aboutVersions = 'A replaced or deleted object can be brought back. Old versions use space until they are deleted.';

export function createBucket(client) {
  const name = textInput({ required: true, pattern: '[^\\/]+' }), versions = checkbox(), lock = checkbox();
  lock.onchange = () => Object.assign(versions, { checked: lock.checked || versions.checked, disabled: lock.checked });
  return ask({
    title: 'Create a bucket', action: 'Create',
    body: [
      field('Name', name, '3 to 63 small letters, digits, dots and hyphens.'), option('Keep old versions', versions, aboutVersions),
      option('Allow object lock', lock, 'Clients can then protect versions from being deleted. This cannot be turned off.'),
    ],
    async run() {
      const bucket = name.value.trim();
      await client.createBucket(bucket, lock.checked);
      if (versions.checked && !lock.checked) await client.setVersioning(bucket, 'Enabled');
      go({ bucket });
    },
  });
}

export function deleteBucket(client, bucket) {
  return ask({
    title: `Delete the bucket ${bucket}?`, action: 'Delete bucket', isDangerous: true,
    body: el('p', {}, 'It must be empty, also of old versions. Its settings and the rights on it are deleted with it.'),
    async run() {
      await client.delete({ bucket });
      go({});
    },
  });
}
