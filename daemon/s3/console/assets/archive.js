// Downloads of folders and of many objects. The gateway streams them as one ZIP file, so the page holds none of it.
/** @import { Entry } from './entries.js' */
/** @import { Client } from './s3.js' */
import { ask } from './dialog.js';
import { el } from './dom.js';
import { download, openInTab } from './share.js';

// Proxies often refuse an address above 8 KiB.
const maxLink = 8000;

/**
 * @param {Client} client
 * @param {string} bucket
 * @param {string} prefix
 */
export const downloadPrefix = (client, bucket, prefix) => openInTab(client, { bucket }, { 'weedd-archive': '', prefix });

/**
 * @param {Client} client
 * @param {string} bucket
 * @param {string} prefix
 * @param {Entry[]} entries are some of those below the prefix
 */
export function downloadEntries(client, bucket, prefix, entries) {
  const query = { 'weedd-archive': '', prefix, names: JSON.stringify(entries.slice(0, maxLink).map(entry => entry.key.slice(prefix.length))) };
  if (entries.length === 1 && !entries[0].isFolder) {
    download(client, { bucket, key: entries[0].key });
  } else if (client.link({ bucket }, 1, query).length <= maxLink) {
    openInTab(client, { bucket }, query);
  } else {
    const advice = 'Their names do not fit into one link. Select fewer, or all. A search narrows what “all” means.';
    ask({ title: 'Too many for one download', body: el('p', {}, advice), action: '', isDangerous: false, run: null });
  }
}
