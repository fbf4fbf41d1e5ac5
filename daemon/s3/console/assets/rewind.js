// The dialogs that bring a folder back as it was at a time: the question, the preview, and the outcome.
/** @import { Client } from './s3.js' */
import { askForToken } from './admin.js';
import { ask } from './dialog.js';
import { button, checkbox, el, field, option } from './dom.js';
import { bytes, count, number, time, visible } from './format.js';
import { soft, warning } from './inputs.js';
import { callMaster, may } from './person.js';
import { now } from './relay.js';
import { Tally } from './tally.js';

/** @typedef {{client: Client, bucket: string, prefix: string, onChange: () => void, usesTrash?: boolean}} Folder */
/** @typedef {{at: string, after?: string, unchanged_since?: string, remove_newer?: boolean, has_gaps?: boolean}} Query */
/** @typedef {{key: string, action: string, size?: number, error?: string, modified?: string, from_trash?: boolean, from_earlier_bucket?: boolean}} Change */
/** @typedef {{incomplete?: boolean, lacks_data?: boolean, owner?: string}} Trash */
/** @typedef {{now: string, examined: number, changes?: Change[], next?: string, public_by?: string, trash?: Trash}} Step */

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
 * @param {Query} query
 * @param {AbortSignal} [signal]
 * @returns {Promise<Step>}
 */
const step = (folder, method, query, signal) => (folder.usesTrash ? stepAsAdmin : stepWithKey)(folder, method, query, signal);

/** @type {typeof step} */
async function stepAsAdmin({ bucket, prefix }, method, query, signal) {
  const body = JSON.stringify({ bucket, prefix, ...query, apply: method === 'POST' });
  return JSON.parse(await callMaster('POST', 'cluster/s3/rewind', { body, signal }));
}

/** @type {typeof step} */
async function stepWithKey({ client, bucket, prefix }, method, { at, after, unchanged_since, remove_newer }, signal) {
  const query = { 'weedd-rewind': '', prefix, at, after, 'unchanged-since': unchanged_since, 'remove-newer': remove_newer };
  /** @type {any} */
  const { xml } = await (signal ? client.until(signal) : client).send(method, { bucket }, { query });
  const changeOf = (/** @type {any} */ c) => ({
    key: decodeURIComponent(c.text('Key')), action: c.text('Action'), size: Number(c.text('Size') ?? 0), error: c.text('Error'), modified: c.text('Modified'),
  });
  const next = xml.text('Next') && decodeURIComponent(xml.text('Next'));
  return { now: xml.text('Now'), examined: Number(xml.text('Examined')), changes: xml.all('Change').map(changeOf), next, public_by: xml.text('PublicBy') };
}

/**
 * walk does all steps, and returns what they have found, and the first step. The size of a group is that of its copies.
 * @param {Folder} folder
 * @param {string} method
 * @param {Query} query
 * @param {HTMLElement} progress
 * @param {AbortSignal} signal
 */
async function walk(folder, method, query, progress, signal) {
  const tally = new Tally();
  let first, after, examined = 0, isFromEarlierBucket = false, isIncomplete = false;
  do {
    const has_gaps = tally.groups.has('failed') || tally.groups.has('changed') || undefined;
    /** @type {Step} */
    const done = await step(folder, method, { ...query, after, has_gaps }, signal);
    for (const change of done.changes ?? []) {
      const note = change.error ?? (change.modified && `of ${time(new Date(change.modified), true)}`);
      tally.add(change.action, change.key, change.from_trash ? 0 : change.size ?? 0, note);
      isFromEarlierBucket ||= change.from_earlier_bucket === true;
    }
    first ??= done;
    isIncomplete ||= done.trash?.incomplete === true;
    after = done.next;
    examined += done.examined;
    progress.textContent = `${count(examined, 'version')} examined…`;
  } while (after);
  return { groups: tally.groups, first, isFromEarlierBucket, isIncomplete };
}

const incompleteWarning = () => warning('This may be incomplete. The trash does not have all that was deleted or overwritten since then.');

/**
 * publicWarning warns if objects come back into a public bucket. Whoever has deleted them may have opened it.
 * @param {Tally['groups']} groups
 * @param {Step} first
 */
const publicWarning = (groups, { public_by }) => public_by && (groups.has('replace') || groups.has('undelete')) && warning(
  `The bucket is public by its ${public_by}, so anybody may have access to what comes back. If that is not meant, close it under Access in the bucket’s settings. `
  + 'If a key was stolen, follow “A leaked secret” in BUCKETS.md.');

/** @param {Step} first */
function earlierBucketWarning({ trash, public_by }) {
  const ownership = trash?.owner ? `belongs to key ${visible(trash.owner)}` : 'has no owner', access = public_by ? `public by its ${public_by}` : 'not public';
  return warning(`These objects are from a deleted bucket of the same name. The present one ${ownership}, and is ${access}.`);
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

/**
 * @param {Folder} folder
 * @param {string} chosen is the time that the dialog suggests
 */
export function rewind(folder, chosen = time(new Date(now() - 3600e3)).replace(' ', 'T')) {
  const local = time(new Date(now()), true).replace(' ', 'T'), progress = progressLine();
  const at = el('input', { type: 'datetime-local', step: 1, required: true, value: chosen, max: local });
  const usesTrash = checkbox();
  usesTrash.checked = may.operate;
  const withToken = async () => await askForToken() && rewind(folder, at.value);
  const trash = may.operate ? option('Use the trash too', usesTrash, 'It has what was deleted or overwritten in the last days, also without versioning.')
    : el('p', { class: 'soft' }, 'A key rewinds from the bucket’s versions. Only the admin’s token can use the trash too. ',
      may.giveToken && button('Enter the token…', withToken, { class: 'link' }));
  return ask({
    title: `Rewind ${nameOf(folder)}`, action: 'Preview', isDangerous: false,
    body: [
      el('p', {}, 'This brings the folder back as it was, with all below it. It can be undone.'),
      field('As it was at', at, `In your time zone, ${Intl.DateTimeFormat().resolvedOptions().timeZone}. Choose a time before the damage began.`), trash, progress,
    ],
    // Without a fraction the time covers its whole second, and so the versions that the page shows with that time.
    run: (/** @type {AbortSignal} */ signal) => preview({ ...folder, usesTrash: usesTrash.checked }, new Date(at.value).toISOString().replace('.000', ''), progress, signal),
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
  const { groups, first, isFromEarlierBucket, isIncomplete } = await walk(folder, 'GET', { at }, searching, signal);
  const removeNewer = checkbox(), progress = progressLine(), undoing = soft('');
  const size = [...groups].reduce((sum, [kind, group]) => kind === 'newer' ? sum : sum + group.size, 0);
  let before = '';

  /** @param {AbortSignal} stop */
  async function run(stop) {
    before ||= await endOfSecond(folder, at); // a second attempt must not hide the first one from the undoing
    undoing.textContent = undoAdvice(before); // in case it fails or is cancelled half way
    const query = { at, unchanged_since: first.now, remove_newer: removeNewer.checked || undefined };
    const done = await walk(folder, 'POST', query, progress, stop).finally(folder.onChange);
    outcome(folder, done, before);
  }

  ask({
    title: `Rewind ${nameOf(folder)}?`, action: groups.size ? 'Rewind' : '', isDangerous: false, run,
    body: [
      el('p', {}, groups.size ? 'This differs from ' : 'The folder is as it was at ', el('b', {}, time(new Date(at), true)), groups.size ? ':' : '.'),
      el('div', {}, showGroups(groups, ['replace', 'undelete', 'remove', 'stays-deleted', 'failed'], 0)),
      isIncomplete && incompleteWarning(),
      first.trash?.lacks_data && warning('Some data is lost, or on disks that are down. Objects may come back unreadable, also in place of readable ones.'),
      isFromEarlierBucket && earlierBucketWarning(first),
      publicWarning(groups, first),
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
  const present = (await step(folder, 'GET', { at })).now;
  await new Promise(resolve => setTimeout(resolve, 1000 - new Date(present).getMilliseconds()));
  return present;
}

/**
 * @param {Folder} folder
 * @param {Awaited<ReturnType<typeof walk>>} done
 * @param {string} before is the time that undoes the rewind
 */
function outcome(folder, { groups, first, isIncomplete }, before) {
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
      isIncomplete && incompleteWarning(),
      publicWarning(groups, first),
      el('p', { class: 'soft' }, undoAdvice(before), ' ', button('Undo now…', undo, { class: 'link' })),
    ],
  });
}
