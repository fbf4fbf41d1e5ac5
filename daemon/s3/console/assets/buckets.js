// The list of the key's buckets.
import { createBucket } from './bucketsettings.js';
import { ask } from './dialog.js';
import { button, el, empty, errorText, field, fill, heading, icon, showWhenReady, textInput } from './dom.js';
import { time, visible } from './format.js';
import { pagedTable } from './pagedtable.js';
import { go, href } from './route.js';
import { Slots } from './slots.js';
import { bytesUsed, objectsUsed, publicBadge } from './usage.js';

export function bucketsView(client) {
  const usageRequests = new Slots(3), create = button('Create bucket', () => createBucket(client), { class: 'primary' });

  function row({ name, created, publicBy, folders }) {
    const objects = el('td', { class: 'number' }), size = el('td', { class: 'number' });
    const prefix = folders.length === 1 ? folders[0] : '';
    // Beside a folder, the figures of its whole bucket would mislead.
    if (!folders.length) usageRequests.run(() => client.usage(name)).then(usage => {
      fill(objects, objectsUsed(usage));
      fill(size, bytesUsed(usage));
    }, error => fill(size, el('span', { class: 'soft', title: errorText(error) }, 'not known')));
    return el('tr', {}, el('th', { scope: 'row' }, el('a', { class: 'entry', href: href({ bucket: name, prefix }) }, icon('bucket'), el('span', { class: 'name' }, name, prefix && visible(`/${prefix}`), publicBy && [' ', publicBadge(publicBy)]))),
      objects, size, el('td', { class: 'number rest soft' }, time(created)));
  }

  async function list() {
    const { buckets, mayNotCreate } = await client.listBuckets().catch(error => error.code === 'AccessDenied' ? {} : Promise.reject(error));
    if (mayNotCreate) create.remove();
    if (!buckets) return empty('This key may not list buckets.', button('Open a bucket or folder…', openByName, { class: 'link' }));
    if (!buckets.length) return empty('This key has no buckets yet.', `${mayNotCreate ? 'Ask' : 'Create one, or ask'} an admin for a right on one that exists.`);
    return pagedTable({
      items: buckets, noun: 'bucket', row, columns: [['Name'], ['Objects', 'number'], ['Size', 'number'], ['Created', 'number rest']],
      noMatch: bucket => ['If a policy lets this key into a bucket of that name, ', el('a', { href: href({ bucket }) }, 'open it'), '.'],
    });
  }

  const node = el('section', {}, el('header', {}, heading('Buckets'), create), showWhenReady(el('div', {}), list()));
  return { node, title: 'Buckets' };
}

function openByName() {
  const path = textInput({ required: true, placeholder: 'bucket/folder/' });
  const run = () => go({ bucket: path.value.split('/')[0], prefix: path.value.replace(/^[^/]*\/?/, '') });
  return ask({ title: 'Open a bucket or folder', action: 'Open', body: field('Path', path), run });
}
