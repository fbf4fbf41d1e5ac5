// The lifecycle rules of a bucket, and their dry run.
/** @import { Json } from './documents.js' */
/** @import { Form } from './rules.js' */
/** @import { Page, Setting } from './settings.js' */
import { ask } from './dialog.js';
import { formatJSON, parseJSON, readSetting, toXML } from './documents.js';
import { button, checkbox, el, errorBox, field, fill, option, textInput } from './dom.js';
import { bytes, count, number, visible } from './format.js';
import { fieldSet, numberIn, numberInput, soft } from './inputs.js';
import { now } from './relay.js';
import { ruleRow } from './rules.js';
import { Tally } from './tally.js';

// This header belongs to the setting, and the aws command has it in the JSON. Terraform sees a change if it gets lost.
const minimumHeader = 'x-amz-transition-default-minimum-object-size', usualMinimum = 'all_storage_classes_128K';

/** @type {Setting} */
export const lifecycle = {
  title: 'Lifecycle rules', about: 'They delete objects, old versions and unfinished uploads after some time.',
  async draw(page) {
    const stored = await readSetting(page.client, page.bucket, 'lifecycle'), minimum = stored.headers.get(minimumHeader);
    // An old form of rule has its prefix outside a filter. S3 refuses such a rule beside a new one.
    const rules = (stored.json.Rules ?? []).map((/** @type {Json} */ { Prefix, ...rule }) => ({ ...rule, Filter: rule.Filter ?? { Prefix } }));
    /** @param {Json[]} Rules */
    const wrap = Rules => ({ TransitionDefaultMinimumObjectSize: minimum === usualMinimum ? undefined : minimum, Rules });
    const { state, actions } = ruleRow(page, {
      title: 'Lifecycle rules', noun: 'lifecycle rule', rules, text: stored.text && formatJSON(wrap(rules)), wrap, describe, form,
      save: text => stored.save(text && documentOf(text), { [minimumHeader]: text && parseJSON(text).TransitionDefaultMinimumObjectSize }),
      trial: draft => dryRun(page, draft),
    });
    const tryStored = () => ask({ title: 'Dry run', body: dryRun(page, () => formatJSON(wrap(rules))), action: '', isDangerous: false, run: null });
    return { state, actions: [rules.length && button('Dry run', tryStored), actions] };
  },
};

/** @param {string} text */
const documentOf = text => toXML('LifecycleConfiguration', { ...parseJSON(text), TransitionDefaultMinimumObjectSize: undefined });

/** @param {Json} rule */
function describe({ ID, Status, Filter, Expiration = {}, NoncurrentVersionExpiration: old, AbortIncompleteMultipartUpload: uploads }) {
  const { Prefix, Tag, Tags = Tag ? [Tag] : [], ObjectSizeGreaterThan: above, ObjectSizeLessThan: below } = Filter.And ?? Filter;
  const effects = [
    Expiration.Days && `objects after ${count(Expiration.Days, 'day')}`, Expiration.Date && `objects from ${Expiration.Date.slice(0, 10)} on`,
    old && `old versions after ${count(old.NoncurrentDays, 'day')}${old.NewerNoncurrentVersions ? ` (the newest ${old.NewerNoncurrentVersions} stay)` : ''}`,
    Expiration.ExpiredObjectDeleteMarker && 'needless delete markers', uploads && `unfinished uploads after ${count(uploads.DaysAfterInitiation, 'day')}`,
  ];
  const scope = [
    Prefix ? `with the prefix ${visible(Prefix)}` : 'in the whole bucket', ...Tags.map((/** @type {Json} */ tag) => `tagged ${visible(`${tag.Key}: ${tag.Value}`)}`),
    above !== undefined && `above ${bytes(Number(above))}`, below !== undefined && `below ${bytes(Number(below))}`,
  ];
  return [
    el('p', {}, el('b', { class: 'name' }, visible(ID)), `: deletes ${effects.filter(Boolean).join(', ') || 'nothing'} `, Status !== 'Enabled' && el('span', { class: 'badge' }, 'disabled')),
    el('p', { class: 'small soft' }, scope.filter(Boolean).join(', ')),
  ];
}

/**
 * @param {Json} [rule]
 * @returns {Form}
 */
function form(rule = { Status: 'Enabled', Filter: {} }) {
  const id = textInput({ value: rule.ID, required: true }), prefix = textInput({ value: rule.Filter.Prefix, placeholder: 'the whole bucket' });
  const old = rule.NoncurrentVersionExpiration, never = { placeholder: 'never' };
  const days = numberInput(rule.Expiration?.Days, never), uploadDays = numberInput(rule.AbortIncompleteMultipartUpload?.DaysAfterInitiation, never);
  const oldDays = numberInput(old?.NoncurrentDays, never), kept = numberInput(old?.NewerNoncurrentVersions, { placeholder: 'none' });
  const markers = checkbox({ checked: rule.Expiration?.ExpiredObjectDeleteMarker }), enabled = checkbox({ checked: rule.Status === 'Enabled' });
  /** @param {Json} fields */
  const unlessEmpty = fields => Object.values(fields).some(value => value !== undefined) ? fields : undefined;
  return {
    fields: [
      el('div', { class: 'pairs' }, field('Name', id), field('Prefix', prefix)),
      fieldSet('Days until it deletes', el('div', { class: 'pairs' },
        field('Objects', days), field('Unfinished uploads', uploadDays), field('Old versions', oldDays), field('Versions to keep', kept))),
      option('Remove needless delete markers', markers, 'A rule that deletes objects does that anyway.'), option('Enabled', enabled),
    ],
    read: () => [{
      ID: id.value, Status: enabled.checked ? 'Enabled' : 'Disabled',
      Filter: prefix.value || 'Prefix' in rule.Filter ? { Prefix: prefix.value } : {},
      Expiration: unlessEmpty({ Days: numberIn(days), ExpiredObjectDeleteMarker: markers.checked || undefined }),
      NoncurrentVersionExpiration: unlessEmpty({ NoncurrentDays: numberIn(oldDays), NewerNoncurrentVersions: numberIn(kept) }),
      AbortIncompleteMultipartUpload: unlessEmpty({ DaysAfterInitiation: numberIn(uploadDays) }),
    }],
  };
}

/** @type {Record<string, string>} */
const kinds = { current: 'object', old: 'old version', marker: 'delete marker', upload: 'unfinished upload' };

/**
 * dryRun returns the part of a dialog that shows what rules would delete.
 * @param {Page} page
 * @param {() => string | null} draft returns the rules in JSON
 */
function dryRun({ client, bucket }, draft) {
  const today = new Date(now()).toISOString().slice(0, 10), day = el('input', { type: 'date', value: today }), result = el('div', { role: 'status' });
  let newest = {};

  /** @param {object} run identifies it, so that it ends when another one begins */
  async function scan(run) {
    const text = draft(), tally = new Tally();
    if (text === null) return soft('Without rules nothing is deleted.');
    const at = day.value && day.value !== today ? day.value : new Date(now()).toISOString(), body = documentOf(text);
    for (let from = '', examined = 0; run === newest && result.isConnected;) {
      const { xml } = await client.send('POST', { bucket }, /** @type {Json} */ ({ query: { 'weedd-dry-run': '', at, from }, body }));
      for (const due of xml?.all('Due') ?? []) {
        const kind = [due.text('Rule'), due.text('Kind'), due.text('Locked')];
        tally.add(JSON.stringify(kind), decodeURIComponent(due.text('Key')), Number(due.text('Size')));
      }
      examined += Number(xml?.text('Examined'));
      from = xml?.text('Next');
      if (!from) break;
      if (run === newest) fill(result, soft(`${number(examined)} of at most ${number(Number(xml?.text('Stored')))} versions examined…`));
    }
    const groups = [...tally.groups].map(([kind, group]) => {
      const [rule, what, locked] = JSON.parse(kind), things = `${count(group.count, kinds[what] ?? what)}, ${bytes(group.size)}`;
      return group.show(locked === 'true' ? `${visible(rule)} cannot delete ${things}: locked` : `${visible(rule)} would delete ${things}`);
    });
    return groups.length ? groups : soft('The rules would delete nothing by that day.');
  }

  async function start() {
    const run = newest = {};
    fill(result, soft('Examining…'));
    day.form.addEventListener('input', () => { // the result is not that of the changed rules
      newest = {};
      fill(result);
    }, { once: true });
    const content = await scan(run).catch(errorBox);
    if (run === newest) fill(result, content);
  }

  day.addEventListener('keydown', (/** @type {KeyboardEvent} */ event) => {
    if (event.key !== 'Enter') return;
    event.preventDefault(); // it would save the rules that the user wants to try
    start();
  });
  return el('div', { class: 'trial stack' }, el('div', { class: 'joined' }, field('What would be deleted by', day), button('Try it', start)), result);
}
