// All buckets, with their owners and quotas, for admins.
import { adminView, callAdmin } from './admin.js';
import { ask } from './dialog.js';
import { button, el, empty, field, select, unseen } from './dom.js';
import { pagedTable } from './pagedtable.js';
import { bytesUsed, objectsUsed, publicBadge } from './usage.js';

const units = [[1, 'B'], [2 ** 20, 'MiB'], [2 ** 30, 'GiB'], [2 ** 40, 'TiB']];

export function quotasView() {
  return adminView('Quotas', ({ keys, buckets }, reload) => {
    function row(bucket) {
      const { objects, uploads, bytes, old_versions: oldVersions, quota_bytes: quotaBytes, quota_objects: quotaObjects } = bucket;
      const usage = { objects, oldVersions, uploads, bytes, quotaBytes, quotaObjects };
      return el('tr', {}, el('th', { scope: 'row' }, bucket.name, ' ', publicBadge(bucket.public_by)), el('td', { class: 'rest' }, bucket.owner ?? el('span', { class: 'soft' }, 'none')),
        el('td', { class: 'number' }, objectsUsed(usage)), el('td', { class: 'number' }, bytesUsed(usage)),
        el('td', { class: 'number' }, button('Edit', () => editQuota(bucket, keys, reload), { 'aria-label': `Edit ${bucket.name}` })));
    }
    const columns = [['Bucket'], ['Owner', 'rest'], ['Objects', 'number'], ['Size', 'number'], [unseen('Actions')]];
    return {
      content: buckets.length ? el('div', { id: 'quotas' }, pagedTable({ items: buckets, noun: 'bucket', row, columns }))
        : empty('There are no buckets yet.', 'Sign in under ', el('a', { href: '#/' }, 'Files'), ' and create one.'),
    };
  });
}

function editQuota(bucket, keys, reload) {
  const quota = bucket.quota_bytes, [factor] = quota ? units.findLast(([size]) => quota % size === 0) : units[2];
  const size = el('input', { type: 'number', min: 0, step: 'any', value: quota / factor || null, placeholder: 'no limit' }), unit = select(units, factor);
  const objects = el('input', { type: 'number', min: 0, value: bucket.quota_objects || null, placeholder: 'no limit' });
  const owner = select([['', 'none'], ...keys.map(key => [key.name, key.name])], bucket.owner ?? '');
  return ask({
    title: `Bucket ${bucket.name}`, action: 'Save',
    body: [
      el('div', { class: 'joined' }, field('Quota of size', size), field('Unit', unit)),
      field('Quota of objects', objects, 'Old versions and open uploads count for both quotas.'), field('Owner', owner),
    ],
    async run() {
      await callAdmin('buckets', {
        action: 'set', name: bucket.name, quota_bytes: Math.ceil(size.value * unit.value), quota_objects: Number(objects.value),
        owner: owner.value === (bucket.owner ?? '') ? undefined : owner.value,
      });
      await reload();
    },
  });
}
