// The buckets that expect uploads, for admins.
/** @import { Json } from './documents.js' */
import { callAdmin, may } from './admin.js';
import { ask } from './dialog.js';
import { button, el, field, select, textInput } from './dom.js';
import { count, time, visible } from './format.js';
import { editButton, figure, numberInput, settingRow, warning } from './inputs.js';

/** @type {[number, string][]} */
const units = [[1, 'second'], [60, 'minute'], [3600, 'hour'], [86400, 'day']];

/** unitOf returns the largest unit that divides a time. @param {number} seconds */
const unitOf = seconds => units.findLast(([size]) => seconds % size === 0) ?? units[0];

/**
 * @param {Json[]} buckets
 * @param {() => Promise<void>} reload
 */
export function expectedRows(buckets, reload) {
  const others = buckets.filter(bucket => !bucket.expected).map(bucket => bucket.name);
  const rows = buckets.filter(bucket => bucket.expected).map(bucket => expectedRow(bucket.expected, reload));
  const add = may.operate && others.length > 0 && button('Expect uploads…', () => edit(others, {}, reload));
  const about = 'The status warns when a bucket gets no upload in time. Setting that needs the admin token.';
  return [rows, settingRow(rows.length ? 'Other buckets' : 'None', about, undefined, add)];
}

/**
 * @param {Json} expected
 * @param {() => Promise<void>} reload
 */
function expectedRow(expected, reload) {
  const { bucket, every_seconds: seconds, prefix, last_upload: last, last_key: key, due, overdue } = expected;
  const [size, unit] = unitOf(seconds), below = prefix ? ` below ${visible(prefix)}` : '';
  const state = [
    el('dl', { class: 'figures' },
      figure('Last upload', last ? time(new Date(last)) : 'none yet'),
      last && figure('By key', key ?? 'anonymous'),
      figure('Due by', due ? time(new Date(due)) : 'after its import')),
    overdue && warning('This bucket is overdue. Read the log of the job that writes to it, and run that job.'),
  ];
  const action = may.operate && editButton(`what ${bucket} expects`, () => edit([bucket], expected, reload));
  return settingRow(bucket, `an upload${below} once in ${count(seconds / size, unit)}`, state, action);
}

/**
 * @param {string[]} names of the buckets to choose from
 * @param {Json} expected
 * @param {() => Promise<void>} reload
 */
function edit(names, { every_seconds: seconds = 86400, prefix = '' }, reload) {
  const [size] = unitOf(seconds), bucket = select(names.map(name => [name, name]), names[0]);
  const every = numberInput(seconds / size, { min: 0, required: true });
  const unit = select(units.map(([length, name]) => [length, `${name}s`]), size);
  const below = textInput({ value: prefix });
  return ask({
    title: 'Expect uploads', action: 'Save', isDangerous: false,
    body: [
      field('Bucket', bucket),
      el('div', { class: 'joined' }, field('Once in', every), field('Unit', unit)),
      el('p', { class: 'small soft' }, 'The warning comes after a quarter more than this time. 0 turns it off.'),
      field('Prefix', below, 'Only keys that begin so count. For restic, enter snapshots/.'),
    ],
    async run() {
      const chosen = Number(every.value) * Number(unit.value);
      await callAdmin('buckets', {
        action: 'set', name: bucket.value, expect_every_seconds: chosen, expect_prefix: chosen ? below.value : '',
      });
      await reload();
    },
  });
}
