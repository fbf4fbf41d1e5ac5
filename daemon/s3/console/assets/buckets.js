// The list of the key's buckets.
import { callAdmin } from './admin.js';
import { createBucket } from './bucketsettings.js';
import { ask } from './dialog.js';
import { button, el, empty, errorBox, errorText, field, fill, heading, icon, showWhenReady, textInput } from './dom.js';
import { time, visible } from './format.js';
import { pagedTable } from './pagedtable.js';
import { go, href } from './route.js';
import { Slots } from './slots.js';
import { bytesUsed, objectsUsed, publicBadge } from './usage.js';

// bucketsView also names all other buckets if it gets the name of the admin key that has signed in.
export function bucketsView(client, adminKey) {
  const usageRequests = new Slots(3), create = button('Create bucket', () => createBucket(client), { class: 'primary' });

  const problem = el('div', {});

  function closedRow({ name, hasRight }) {
    const open = () => callAdmin('keys', { action: 'set', name: adminKey, rights: { [name]: 'read' } })
      .then(() => go({ bucket: name }), error => fill(problem, errorBox(error)));
    return el('tr', {}, el('th', { scope: 'row' }, el('span', { class: 'entry soft' }, icon('lock'), el('span', { class: 'name' }, name))),
      el('td', { class: 'number', colspan: 3 }, hasRight ? el('span', { class: 'soft' }, 'A policy denies it.') : button('Let this key read', open, { 'aria-label': `Let this key read ${name}` })));
  }

  // withClosed adds the buckets that S3 does not list for an admin key.
  async function withClosed(listed = []) {
    const { keys, buckets } = await callAdmin('list'), names = new Set(listed.map(({ name }) => name));
    const { rights = {}, all_buckets: onAll } = keys.find(({ name }) => name === adminKey);
    const closed = buckets.filter(({ name }) => !names.has(name)).map(({ name }) => ({ name, isClosed: true, hasRight: Object.hasOwn(rights, name) || onAll !== 'none' }));
    return [...listed, ...closed];
  }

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
    const { buckets: listed, mayNotCreate } = await client.listBuckets().catch(error => error.code === 'AccessDenied' ? {} : Promise.reject(error));
    const buckets = adminKey ? await withClosed(listed) : listed;
    if (mayNotCreate) create.remove();
    if (!buckets) return empty('This key may not list buckets.', button('Open a bucket or folder…', openByName, { class: 'link' }));
    if (!buckets.length) return empty('This key has no buckets yet.', `${mayNotCreate ? 'Ask' : 'Create one, or ask'} an admin for a right on one that exists.`);
    return pagedTable({
      items: buckets, noun: 'bucket', row: bucket => (bucket.isClosed ? closedRow : row)(bucket), columns: [['Name'], ['Objects', 'number'], ['Size', 'number'], ['Created', 'number rest']],
      noMatch: bucket => ['If a policy lets this key into a bucket of that name, ', el('a', { href: href({ bucket }) }, 'open it'), '.'],
    });
  }

  const node = el('section', {}, el('header', {}, heading('Buckets'), create), problem, showWhenReady(el('div', {}), list()));
  return { node, title: 'Buckets' };
}

function openByName() {
  const path = textInput({ required: true, placeholder: 'bucket/folder/' });
  const run = () => go({ bucket: path.value.split('/')[0], prefix: path.value.replace(/^[^/]*\/?/, '') });
  return ask({ title: 'Open a bucket or folder', action: 'Open', body: field('Path', path), run });
}
