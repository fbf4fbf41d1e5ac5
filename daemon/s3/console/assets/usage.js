// What a bucket stores, against its quota. A usage is {objects, oldVersions, uploads, bytes, quotaObjects, quotaBytes}.
import { el } from './dom.js';
import { bytes, count, number } from './format.js';

function against(used, quota, text, label) {
  return [text, quota > 0 && el('meter', { max: quota, value: used, high: quota * 0.9, optimum: 0, 'aria-label': label })];
}

export const bytesUsed = u => against(u.bytes, u.quotaBytes, bytes(u.bytes) + (u.quotaBytes ? ` of ${bytes(u.quotaBytes)}` : ''), 'Share of the quota of bytes');

// objectsUsed counts old versions and open uploads if there is a quota, because the quota does.
export function objectsUsed(u) {
  const all = u.objects + u.oldVersions + u.uploads;
  return against(all, u.quotaObjects, u.quotaObjects ? `${number(all)} of ${number(u.quotaObjects)}` : number(u.objects), 'Share of the quota of objects');
}

// publicBadge marks a bucket that its "policy" or its "acl" opens to others.
export const publicBadge = by => by && el('span', { class: 'badge public', title: `Its ${by === 'acl' ? 'ACL' : by} makes this bucket public.` }, 'public');

// replicaBadge also hides all that has the class "writes"; see page.css.
export const replicaBadge = isReplica => isReplica && el('span', { class: 'badge replica', title: 'Only its source cluster writes to it, until an admin promotes it.' }, 'read-only replica');

export const usageText = u =>
  [count(u.objects, 'object'), u.oldVersions && count(u.oldVersions, 'old version'), bytesUsed(u)[0]].filter(Boolean).join(', ');
