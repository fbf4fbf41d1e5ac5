// The copies outside of the cluster, for admins: how recent the backup is, and how far each target has got.
/** @import { Json } from './documents.js' */
import { adminView, askForToken, may, readCluster } from './admin.js';
import { button, el, iconButton, showWhenReady } from './dom.js';
import { expectedRows } from './expected.js';
import { duration, number, time, visible } from './format.js';
import { figure, group, settingRow, soft, warning } from './inputs.js';
import { targetTroubles } from './notifications.js';
import { addTarget, compareTarget, pauseTarget, resumeTarget } from './targets.js';

/** @type {(text: string | undefined, otherwise: string) => string} */
const timeOr = (text, otherwise) => text ? time(new Date(text)) : otherwise;

export function backupsView() {
  return adminView('Backups', (/** @type {Json} */ { buckets, targets }, /** @type {() => Promise<void>} */ reload) => {
    const useToken = may.giveToken ? button('Enter the token…', async () => await askForToken() && reload(), { class: 'link' })
      : ['This address takes none, so use ', el('code', {}, 'weedd s3 target'), ' on a master’s host.'];
    return {
      action: el('div', { class: 'actions' }, iconButton('refresh', 'Refresh', reload), may.operate && button('Add target', () => addTarget(buckets, reload), { class: 'primary' })),
      content: [
        group('Backup of the cluster'), showWhenReady(el('div', {}), backupRow()),
        group('Buckets that expect uploads'), expectedRows(buckets, reload), group('Targets'),
        !may.operate && el('p', { class: 'note' }, 'Adding, pausing and comparing a target needs the admin token, since an admin key must not make the masters connect elsewhere. ', useToken),
        targets.length ? targets.map((/** @type {Json} */ target) => targetRow(target, reload))
          : settingRow('No targets', 'A mirror or replica keeps a copy of a bucket at another site. A webhook gets its events.'),
      ],
    };
  });
}

async function backupRow() {
  /** @type {{backup?: Json, problems?: Json[]}} */
  const { backup = {}, problems } = await readCluster('cluster/view', { limit: 0 });
  const warnings = (problems ?? []).filter(problem => problem.type?.startsWith('backup-')).map(({ what, first }) => warning(visible(`${what[0].toUpperCase()}${what.slice(1)}.`),
    first && el('span', { class: 'advice' }, `To mend it: ${first}.`)));
  if (!backup.last) return settingRow('No backup', 'The masters know of no complete backup.', [el('p', {}, el('code', {}, 'weedd backup DIR'), ' makes one.'), warnings]);
  return settingRow('Last good backup', backup.place && visible(backup.place), [
    el('dl', { class: 'figures' },
      figure('Age', duration(backup.age_seconds ?? 0)), figure('Begun', time(new Date(backup.last))), figure('Last proof of all data', timeOr(backup.proof?.proved, 'not yet')),
      backup.proof?.due && figure('Next proof due', time(new Date(backup.proof.due)))),
    warnings,
  ]);
}

/**
 * @param {Json} target
 * @param {() => Promise<void>} reload
 */
function targetRow(target, reload) {
  const { name, kind, bucket, backlog } = target;
  /** @type {(label: string, dialog: (target: Json, reload: () => Promise<void>) => unknown) => HTMLElement} */
  const action = (label, dialog) => button(label, () => dialog(target, reload), { 'aria-label': `${label} ${name}` });
  const state = [
    el('dl', { class: 'figures' }, figure('Backlog', backlog ? number(backlog) : 'none'), backlog > 0 && figure('Oldest change', duration(target.oldest_seconds)),
      bucket && figure('Last compared', timeOr(target.compared, 'not yet'))),
    target.bucket_gone && soft('Its bucket was deleted.'), targetTroubles(target),
  ];
  return settingRow(name, `${bucket ? `${kind} of ${bucket}` : kind} at ${visible(target.url)}`, state,
    may.operate && [bucket && !target.bucket_gone && action('Compare', compareTarget), target.paused ? action('Resume', resumeTarget) : action('Pause', pauseTarget)]);
}
