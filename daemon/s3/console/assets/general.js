// The settings that say how a bucket keeps its data.
/** @import { Page, Setting } from './settings.js' */
import { aboutVersions, deleteBucket } from './bucketsettings.js';
import { readSetting, toXML } from './documents.js';
import { button, checkbox, el, errorText, field, option, select, textInput } from './dom.js';
import { count, visible } from './format.js';
import { editButton, figure, numberIn, numberInput, showIf, soft, warning } from './inputs.js';
import { tagBadges, tagDialog } from './tags.js';
import { bytesUsed, objectsUsed } from './usage.js';

/** @type {Setting} */
export const usage = {
  title: 'Usage and quota', about: 'Old versions and open uploads count. Only an admin can change a quota.',
  async draw({ facts }) {
    const used = await facts;
    const hasQuota = used.quotaBytes || used.quotaObjects;
    return { state: el('dl', { class: 'figures' }, figure('Size', bytesUsed(used)), figure('Objects', objectsUsed(used)), !hasQuota && figure('Quota', 'none')) };
  },
};

/** @type {Setting} */
export const versioning = {
  title: 'Versioning', about: 'Keeps what is replaced or deleted.',
  async draw({ client, bucket, edit }) {
    const status = await client.versioning(bucket), wasEnabled = status === 'Enabled';

    function change() {
      const keep = checkbox({ checked: wasEnabled });
      return edit({
        title: 'Versioning', body: option('Keep old versions', keep, aboutVersions),
        run: async () => keep.checked === wasEnabled || client.setVersioning(bucket, keep.checked ? 'Enabled' : 'Suspended'),
      });
    }

    const state = wasEnabled ? 'Old versions are kept.' : status ? 'Suspended: old versions stay, and no more are made.' : soft('Off');
    return { state, actions: editButton('versioning', change) };
  },
};

/** @type {Setting} */
export const lock = {
  title: 'Object lock', about: 'Protects versions from being deleted.',
  async draw({ client, bucket, edit }) {
    const stored = await readSetting(client, bucket, 'object-lock'), { Mode = '', Days, Years } = stored.json.Rule?.DefaultRetention ?? {};

    function change() {
      const mode = select([['', 'only if their client asks for it'], ['GOVERNANCE', 'in governance mode'], ['COMPLIANCE', 'in compliance mode']], Mode);
      const period = numberInput(Years ?? Days, { required: true }), unit = select([['Days', 'days'], ['Years', 'years']], Years ? 'Years' : 'Days');
      return edit({
        title: 'Object lock', action: stored.text ? 'Save' : 'Turn on for good', isDangerous: !stored.text,
        body: [
          !stored.text && el('p', {}, 'Object lock needs versioning. Neither can be turned off again.'),
          field('Lock new versions', mode, 'An owner can lift a lock of governance.'),
          showIf(mode, () => mode.value !== '', el('div', { class: 'joined' }, field('Period', period), field('Unit', unit))),
          showIf(mode, () => mode.value === 'COMPLIANCE', warning('No key can delete these versions, or this bucket, before the period has ended.')),
        ],
        run() {
          const Rule = mode.value ? { DefaultRetention: { Mode: mode.value, [unit.value]: numberIn(period) } } : undefined;
          return stored.save(toXML('ObjectLockConfiguration', { ObjectLockEnabled: 'Enabled', Rule }));
        },
      });
    }

    const on = Mode ? `New versions are locked for ${Years ? count(Years, 'year') : count(Days, 'day')}, in ${Mode.toLowerCase()} mode.` : 'Clients may lock versions.';
    return { state: stored.text ? on : soft('Off'), actions: editButton('object lock', change) };
  },
};

/** @type {Setting} */
export const tags = {
  title: 'Tags', about: 'Labels for your own tools.',
  async draw({ client, bucket, edit }) {
    const stored = await readSetting(client, bucket, 'tagging');
    return { state: tagBadges(stored) || soft('None'), actions: editButton('tags', () => edit(tagDialog('Tags', stored))) };
  },
};

/** @type {Setting} */
export const removal = {
  title: 'Delete', about: 'Only an empty bucket can be deleted.',
  draw: async page => ({
    state: el('div', { class: 'actions' },
      button('Empty bucket…', () => emptyBucket(page), { class: 'error' }), button('Delete bucket…', () => deleteBucket(page.client, page.bucket), { class: 'error' })),
  }),
};

/** @param {Page} page */
function emptyBucket({ client, bucket, edit }) {
  const name = textInput({ required: true }), progress = el('p', { role: 'status', class: 'soft' });
  return edit({
    title: `Empty the bucket ${bucket}?`, action: 'Delete everything', isDangerous: true,
    body: [el('p', {}, 'All its objects are deleted, with all their old versions. This cannot be undone.'), field('Type the name of the bucket', name), progress],
    async run(signal) {
      if (name.value.trim() !== bucket) throw new Error(`The name is ${bucket}.`);
      const stoppable = client.until(signal);
      let deleted = 0, refused = 0, first;
      for (let next = {}; next;) {
        const page = await stoppable.listVersions(bucket, next), refusals = await stoppable.deleteMany(bucket, page.entries);
        first ??= refusals[0];
        refused += refusals.length;
        deleted += page.entries.length - refusals.length;
        progress.textContent = `${count(deleted, 'version')} deleted.`;
        next = page.next;
      }
      if (first) throw new Error(`${count(refused, 'version')} could not be deleted. ${visible(first.key)}: ${errorText(first.error)}`);
    },
  });
}
