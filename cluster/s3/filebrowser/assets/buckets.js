// The list of the key's buckets.
import { createBucket } from './bucketsettings.js';
import { button, el, empty, errorText, fill, heading, icon, showWhenReady } from './dom.js';
import { time } from './format.js';
import { pagedTable } from './pagedtable.js';
import { href } from './route.js';
import { Slots } from './slots.js';
import { bytesUsed, objectsUsed, publicBadge } from './usage.js';

export function bucketsView(client) {
  const usageRequests = new Slots(3);

  function row({ name, created, publicBy }) {
    const objects = el('td', { class: 'number' }), size = el('td', { class: 'number' });
    usageRequests.run(() => client.usage(name)).then(usage => {
      fill(objects, objectsUsed(usage));
      fill(size, bytesUsed(usage));
    }, error => fill(size, el('span', { class: 'soft', title: errorText(error) }, 'not known')));
    return el('tr', {}, el('th', { scope: 'row' }, el('a', { class: 'entry', href: href({ bucket: name }) }, icon('bucket'), el('span', {}, name, publicBy && [' ', publicBadge(publicBy)]))),
      objects, size, el('td', { class: 'number rest soft' }, time(created)));
  }

  async function list() {
    const { buckets } = await client.listBuckets();
    if (!buckets.length) return empty('This key has no buckets yet.', 'Create one, or ask an admin for a right on one that exists.');
    return pagedTable({
      items: buckets, noun: 'bucket', row, columns: [['Name'], ['Objects', 'number'], ['Size', 'number'], ['Created', 'number rest']],
      noMatch: bucket => ['If a policy lets this key into a bucket of that name, ', el('a', { href: href({ bucket }) }, 'open it'), '.'],
    });
  }

  const node = el('section', {}, el('header', {}, heading('Buckets'), button('Create bucket', () => createBucket(client), { class: 'primary' })),
    showWhenReady(el('div', {}), list()));
  return { node, title: 'Buckets' };
}
