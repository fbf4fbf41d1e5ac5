// The dialogs that add, pause, resume and compare a target. They need the admin token.
/** @import { Json } from './documents.js' */
import { callAdmin } from './admin.js';
import { ask, copyField } from './dialog.js';
import { checkbox, el, field, option, select, textInput } from './dom.js';
import { count, number } from './format.js';
import { showIf, soft } from './inputs.js';
import { Tally } from './tally.js';

/** @typedef {(target: Json, reload: () => Promise<void>) => unknown} TargetDialog */

const kinds = [['mirror', 'mirror: a bucket at any S3 provider'], ['replica', 'replica: all versions, at another weedd'], ['webhook', 'webhook: gets events']];

// The verdicts of a comparison. A mirror or replica can be sent what those of lacking stand for.
const lacking = { missing: 'Missing', other_bytes: 'With other bytes', other_metadata: 'With other metadata, tags or lock', unreadable: 'Refused by the target', unlisted: 'Missing in its listings' };
const verdicts = {
  ...lacking, untagged: 'Without tags, since it keeps none', trimmed: 'Without Expires or redirect', unproved: 'Listed, but it cannot prove the data',
  changed: 'Changed meanwhile, and in the backlog', extra: 'Only at the target',
};

/**
 * @param {Json[]} buckets
 * @param {() => Promise<void>} reload
 */
export function addTarget(buckets, reload) {
  const [name, accessKey] = [textInput({ required: true }), textInput({ required: true })], secret = textInput({ type: 'password', required: true, autocomplete: 'new-password' });
  const kind = select(kinds, 'mirror'), bucket = select(buckets.map(({ name }) => [name, name]), '', { required: true }), deletes = checkbox();
  const url = textInput({ type: 'url', required: true }), region = textInput({ placeholder: 'optional' });
  const signing = 'whsec_' + btoa(String.fromCharCode(...crypto.getRandomValues(new Uint8Array(30)))); // a second attempt repeats it, as the master requires

  async function run() {
    const isWebhook = kind.value === 'webhook';
    const settings = isWebhook ? { secret: signing } : { bucket: bucket.value, access_key: accessKey.value.trim(), secret: secret.value.trim(), region: region.value.trim() };
    await callAdmin('targets', { action: 'add', name: name.value.trim(), kind: kind.value, url: url.value, ...settings, deletes: kind.value === 'mirror' && deletes.checked });
    await reload();
    if (!isWebhook) return;
    const body = [el('p', {}, 'Give the receiver this secret, which signs the messages. It is not shown again.'), copyField('Secret', signing).node];
    ask({ title: `The secret of ${name.value.trim()}`, body, action: '', isDangerous: false, run: null });
  }

  return ask({
    title: 'Add a target', action: 'Add', isDangerous: false, run,
    body: [
      field('Name', name), field('Kind', kind), field('Address', url, 'For a mirror or replica: https://HOST/BUCKET.'),
      showIf(kind, () => kind.value !== 'webhook',
        el('div', { class: 'pairs' }, field('Bucket to copy', bucket), field('Region there', region), field('Access key there', accessKey), field('Secret there', secret))),
      showIf(kind, () => kind.value === 'mirror', option('Follow deletions', deletes, 'What is deleted here is then deleted there too.')),
    ],
  });
}

/** @type {TargetDialog} */
export const pauseTarget = ({ name }, reload) => ask({
  title: `Pause ${name}?`, action: 'Pause', isDangerous: false, body: el('p', {}, 'Its changes wait in the backlog until you resume it.'),
  run: () => callAdmin('targets', { action: 'pause', name }).then(reload),
});

/** @type {TargetDialog} */
export function resumeTarget({ name, bucket, dropped }, reload) {
  /** @param {boolean} force */
  const resume = force => callAdmin('targets', { action: 'resume', name, force }).then(reload);
  const title = `Resume ${name}?`;
  return ask({
    title, action: 'Resume', isDangerous: false,
    body: el('p', {}, 'It gets its backlog.', bucket && ' It is then compared, and gets the objects that differ.', dropped && ' Its count of dropped events is reset.'),
    run: () => resume(false).catch(error => {
      if (error.status !== 409) throw error;
      ask({ title, action: 'Resume all the same', isDangerous: true, body: el('p', {}, error.message), run: () => resume(true) });
    }),
  });
}

/** @type {TargetDialog} */
export function compareTarget({ name, kind, bucket, paused }, reload) {
  const progress = el('p', { role: 'status', class: 'soft' });

  /** @param {AbortSignal} signal */
  async function run(signal) {
    const tally = new Tally();
    let step, checked = 0;
    do {
      step = await callAdmin('targets/compare', { name, position: step?.next, began: step?.began });
      signal.throwIfAborted();
      for (const { verdict, key, version } of step.differences ?? []) tally.add(verdict, key, 0, kind === 'replica' ? version : '');
      checked += step.checked;
      progress.textContent = `${number(checked)} of ${number(step.stored)} compared…`;
    } while (step.next);
    const lacks = Object.keys(lacking).some(verdict => tally.groups.has(verdict));
    ask({
      title: `${name} ${lacks ? 'lacks objects' : 'lacks no object'} of ${bucket}`, action: lacks && !paused ? 'Send what it lacks' : '', isDangerous: false,
      body: [
        el('p', {}, `${count(checked, 'object')} compared.`),
        el('div', {}, Object.entries(verdicts).map(([verdict, text]) => tally.groups.get(verdict)?.show(`${text}: ${number(tally.groups.get(verdict)?.count)}`))),
        lacks && soft(paused ? 'It gets them when you resume it.' : 'Sending overwrites the objects that differ there.'),
      ],
      run: () => callAdmin('targets/compare', { name, heal: true }).then(reload),
    });
  }

  return ask({
    title: `Compare ${name}`, action: 'Compare', isDangerous: false, run,
    body: [el('p', {}, `This asks the target about each object of ${bucket}, which a provider may bill. It changes nothing.`), progress],
  });
}
