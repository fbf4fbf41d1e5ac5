// The dialogs that bring a folder back as it was at a time: the question, the preview, and the outcome.
/** @import { Client } from './s3.js' */
import { ask } from './dialog.js';
import { button, checkbox, el, field, option } from './dom.js';
import { bytes, count, number, time, visible } from './format.js';
import { soft, warning } from './inputs.js';
import { now } from './relay.js';
import { Tally } from './tally.js';

/** @typedef {{client: Client, bucket: string, prefix: string, onChange: () => void}} Folder */

// Each action of the gateway, as the preview and the outcome call it.
/** @type {Record<string, [string, string]>} */
const actions = {
  replace: ['Back to an older version', 'Back at an older version'],
  undelete: ['Deleted since then, to be brought back', 'Brought back'],
  remove: ['Deleted at that time, to be deleted again', 'Deleted again'],
  newer: ['Without a version that old', 'Left, without a version that old'],
  'remove-newer': ['', 'Deleted, without a version that old'],
  'stays-deleted': ['Deleted, and any version that old is gone', 'Still deleted, and any version that old is gone'],
  changed: ['', 'Left, since written after the preview'],
  failed: ['Cannot be brought back', 'Failed'],
};

/**
 * step sends one request of a preview (GET) or of a rewind (POST).
 * @param {Folder} folder
 * @param {string} method
 * @param {Record<string, unknown>} query
 * @returns {Promise<any>}
 */
const step = async ({ client, bucket, prefix }, method, query) => (await client.send(method, { bucket }, { query: { 'weedd-rewind': '', prefix, ...query } })).xml;

/**
 * walk does all steps, and returns what they have found, and the gateway's time at the first.
 * @param {Folder} folder
 * @param {string} method
 * @param {Record<string, unknown>} query
 * @param {HTMLElement} progress
 * @param {AbortSignal} signal
 */
async function walk(folder, method, query, progress, signal) {
  const tally = new Tally(), stoppable = { ...folder, client: folder.client.until(signal) };
  let began, after, examined = 0;
  do {
    const xml = await step(stoppable, method, { ...query, after });
    for (const change of xml.all('Change')) {
      const note = change.text('Error') ?? (change.text('Modified') && `of ${time(new Date(change.text('Modified')), true)}`);
      tally.add(change.text('Action'), decodeURIComponent(change.text('Key')), Number(change.text('Size') ?? 0), note);
    }
    began ??= xml.text('Now');
    after = xml.text('Next') && decodeURIComponent(xml.text('Next'));
    examined += Number(xml.text('Examined'));
    progress.textContent = `${count(examined, 'version')} examined…`;
  } while (after);
  return { groups: tally.groups, began };
}

/**
 * @param {Tally['groups']} groups
 * @param {string[]} kinds
 * @param {0 | 1} tense selects the text of the preview, or that of the outcome
 */
const showGroups = (groups, kinds, tense) => kinds.map(kind => groups.get(kind)?.show(`${actions[kind][tense]}: ${count(groups.get(kind)?.count, 'object')}`));

/** @param {string} before */
const undoAdvice = before => `To undo it later, rewind to ${time(new Date(before), true)}.`;

const progressLine = () => el('p', { role: 'status', class: 'soft' });

/** @param {Folder} folder */
const nameOf = ({ bucket, prefix }) => visible(`${bucket}/${prefix}`);

/** @param {Folder} folder */
export function rewind(folder) {
  const local = time(new Date(now()), true).replace(' ', 'T'), progress = progressLine();
  const at = el('input', { type: 'datetime-local', step: 1, required: true, value: time(new Date(now() - 3600e3)).replace(' ', 'T'), max: local });
  return ask({
    title: `Rewind ${nameOf(folder)}`, action: 'Preview', isDangerous: false,
    body: [
      el('p', {}, 'This brings the folder back as it was, with all below it. It only adds versions and delete markers, so it can be undone.'),
      field('As it was at', at, `In your time zone, ${Intl.DateTimeFormat().resolvedOptions().timeZone}. Choose a time before the damage began.`), progress,
    ],
    // Without a fraction the time covers its whole second, and so the versions that the page shows with that time.
    run: (/** @type {AbortSignal} */ signal) => preview(folder, new Date(at.value).toISOString().replace('.000', ''), progress, signal),
  });
}

/**
 * preview finds what would change, and then shows it in a dialog that can do it.
 * @param {Folder} folder
 * @param {string} at
 * @param {HTMLElement} searching shows the progress meanwhile
 * @param {AbortSignal} signal
 */
async function preview(folder, at, searching, signal) {
  const { groups, began } = await walk(folder, 'GET', { at }, searching, signal);
  const removeNewer = checkbox(), progress = progressLine(), undoing = soft('');
  const size = [...groups].reduce((sum, [kind, group]) => kind === 'newer' ? sum : sum + group.size, 0);
  let before = '';

  /** @param {AbortSignal} stop */
  async function run(stop) {
    before ||= await endOfSecond(folder, at); // a second attempt must not hide the first one from the undoing
    undoing.textContent = undoAdvice(before); // in case it fails or is cancelled half way
    const query = { at, 'unchanged-since': began, 'remove-newer': removeNewer.checked || undefined };
    const done = await walk(folder, 'POST', query, progress, stop).finally(folder.onChange);
    outcome(folder, done.groups, before);
  }

  ask({
    title: `Rewind ${nameOf(folder)}?`, action: groups.size ? 'Rewind' : '', isDangerous: false, run,
    body: [
      el('p', {}, groups.size ? 'This differs from ' : 'The folder is as it was at ', el('b', {}, time(new Date(at), true)), groups.size ? ':' : '.'),
      el('div', {}, showGroups(groups, ['replace', 'undelete', 'remove', 'stays-deleted', 'failed'], 0)),
      size > 0 && soft(`The new versions take ${bytes(size)}.`),
      groups.has('newer') && el('div', { class: 'trial stack' }, showGroups(groups, ['newer'], 0),
        option('Delete these too', removeNewer, 'They were added later, or their version of that time has expired. They stay unless you say so.')),
      progress, undoing,
    ],
  });
}

/**
 * endOfSecond waits until the gateway's present second has passed, and returns the time before. So that second, which a user can type, undoes what follows.
 * @param {Folder} folder
 * @param {string} at
 */
async function endOfSecond(folder, at) {
  const present = (await step(folder, 'GET', { at })).text('Now');
  await new Promise(resolve => setTimeout(resolve, 1000 - new Date(present).getMilliseconds()));
  return present;
}

/**
 * @param {Folder} folder
 * @param {Tally['groups']} groups
 * @param {string} before is the time that undoes the rewind
 */
function outcome(folder, groups, before) {
  const failed = groups.get('failed')?.count, progress = progressLine();
  const undo = () => ask({
    title: 'Undo the rewind', action: 'Preview', isDangerous: false,
    body: [el('p', {}, `This rewinds ${nameOf(folder)} to ${time(new Date(before), true)}, the moment before the last rewind.`), progress],
    run: (/** @type {AbortSignal} */ signal) => preview(folder, before, progress, signal),
  });
  ask({
    title: failed ? 'The folder is partly rewound' : 'The folder is rewound', action: '', isDangerous: false, run: null,
    body: [
      failed && warning(`${number(failed)} could not be changed. Remove the cause, and rewind to the same time again.`), el('div', {}, showGroups(groups, Object.keys(actions), 1)),
      el('p', { class: 'soft' }, undoAdvice(before), ' ', button('Undo now…', undo, { class: 'link' })),
    ],
  });
}
