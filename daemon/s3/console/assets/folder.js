// The view of a folder: its path, its tools, its listing, and the object that is open.
import { downloadPrefix } from './archive.js';
import { ask } from './dialog.js';
import { button, checkbox, el, errorBox, field, fill, heading, icon, iconButton, option, textInput } from './dom.js';
import { acceptDrops, chooseFiles } from './files.js';
import { count, visible } from './format.js';
import { Listing } from './listing.js';
import { objectPanel } from './object.js';
import { rewind } from './rewind.js';
import { go, href } from './route.js';
import { selectionBar } from './selection.js';
import { showUnfinished } from './unfinished.js';
import { publicBadge, replicaBadge, usageText } from './usage.js';

export function folderView(client, uploads, place, signal) {
  const { bucket, prefix } = place;
  const versioning = () => client.versioning(bucket).catch(() => undefined); // not every key may ask
  const facts = el('p', { class: 'facts small soft' }), problem = el('div', {}), panel = el('div', { id: 'panel' });
  const selection = selectionBar({ client, place: () => place, versioning, onChange: refreshAll, onClose: () => card.querySelector('h1').focus({ preventScroll: true }) });
  const listing = new Listing(client, { onSelect: count => selection.update(listing, count), onSort: sort => showPlace({ sort }) });
  const filterChanged = () => showPlace({ filter: filter.value, deleted: showDeleted.checked, deep: deep.checked });
  const filter = textInput({ type: 'search', value: place.filter, placeholder: 'Search by prefix', 'aria-label': 'Search by prefix', oninput: throttle(filterChanged, 200, signal) });
  const showDeleted = checkbox({ checked: place.deleted, onchange: filterChanged }), deep = checkbox({ checked: place.deep, onchange: filterChanged });
  const upload = files => uploads.add(bucket, prefix, files);
  let closingPanel, newestFacts;

  function showPlace(change) {
    place = { ...place, ...change };
    history.replaceState(null, '', href(place));
    listing.show(place);
  }

  function showFacts() {
    const asked = newestFacts = bucketFacts(client, bucket, prefix, showFacts);
    asked.then(content => asked === newestFacts && fill(facts, content));
  }

  function refreshListing() {
    listing.refresh();
    showFacts();
  }

  function refreshAll() {
    refreshListing();
    showPanel();
  }

  function showPanel() {
    closingPanel?.abort();
    closingPanel = new AbortController();
    const open = change => go({ ...place, ...change });
    const hadFocus = panel.contains(document.activeElement);
    fill(panel, place.key !== undefined && objectPanel(client.until(closingPanel.signal), place, { open, versioning, onChange: refreshAll, signal: closingPanel.signal }));
    node.classList.toggle('split', place.key !== undefined);
    if (hadFocus) panel.querySelector('h2')?.focus({ preventScroll: true });
  }

  function move(next) {
    if (next.bucket !== bucket || next.prefix !== prefix || next.settings) return false;
    if (['filter', 'deleted', 'deep', 'sort'].some(name => next[name] !== place[name])) listing.show(next);
    [place, filter.value, showDeleted.checked, deep.checked] = [next, next.filter, next.deleted, next.deep];
    showPanel();
    if (place.key === undefined) listing.focusOpen();
    else panel.querySelector('h2').focus();
    listing.markOpen(place.key);
    return true;
  }

  const card = el('section', { id: 'folder' },
    el('header', {}, breadcrumbs(place), el('div', { class: 'actions' },
      button('Settings', () => go({ bucket, settings: true }), { class: 'of-bucket' }),
      button('New folder', () => createFolder(client, place), { class: 'writes' }),
      button('Upload folder', () => chooseFiles(true, upload), { class: 'rest writes' }),
      button([icon('upload'), 'Upload'], () => chooseFiles(false, upload), { class: 'primary writes' })), facts),
    el('div', { class: 'toolbar' }, selection.node, el('div', { class: 'tools' }, filter, option('Subfolders', deep), option('Show deleted', showDeleted), el('div', { class: 'actions' },
      tool('download', 'Download folder', () => downloadPrefix(client, bucket, prefix)),
      tool('rewind', 'Rewind', () => rewind({ client, bucket, prefix, onChange: refreshAll })), iconButton('refresh', 'Refresh', refreshAll)))),
    problem, listing.node);
  const node = el('div', { id: 'browser' }, card, panel);

  const refreshSoon = throttle(refreshListing, 1000, signal);
  uploads.addEventListener('stored', ({ detail: stored }) => {
    if (stored.bucket === bucket && stored.key.startsWith(prefix)) refreshSoon();
    if (stored.bucket === bucket && stored.key === place.key) showPanel();
  }, { signal });
  acceptDrops(card, signal, upload, error => fill(problem, errorBox(error)));
  signal.addEventListener('abort', () => {
    listing.stop();
    closingPanel.abort();
  });
  listing.markOpen(place.key);
  listing.show(place);
  showFacts();
  showPanel();
  return { node, move, title: visible(`${bucket}/${prefix}`) };
}

// tool is a button whose label gives way to its icon where room is short.
const tool = (name, label, onclick) => button([icon(name), el('span', {}, label)], onclick, { class: 'plain tool', title: label, 'aria-label': label });

// throttle returns a function that calls f after a delay, once for all calls meanwhile.
function throttle(f, millis, signal) {
  let timer;
  return () => {
    timer ??= setTimeout(() => {
      timer = null;
      if (!signal.aborted) f();
    }, millis);
  };
}

function breadcrumbs({ bucket, prefix, deleted }) {
  const folders = prefix.split('/').slice(0, -1), names = [bucket, ...folders].map(visible);
  const link = (name, depth) => el('a', { class: 'name', href: href({ bucket, deleted, prefix: folders.slice(0, depth).map(folder => folder + '/').join('') }) }, name);
  const parents = [el('a', { href: href({}) }, 'Buckets'), ...names.slice(0, -1).map(link)];
  return el('nav', { class: 'path', 'aria-label': 'Path' }, parents.map(parent => [parent, el('span', { 'aria-hidden': 'true' }, '/')]), heading(el('span', { class: 'name' }, names.at(-1))));
}

// bucketFacts leaves out what the key may not know.
async function bucketFacts(client, bucket, prefix, onChange) {
  const results = await Promise.allSettled([client.usage(bucket, prefix), client.versioning(bucket), client.defaultLock(bucket), client.folders(bucket)]);
  const [usage, versioning, lock, folders] = results.map(result => result.value), badge = (...content) => el('span', { class: 'badge' }, content);
  const period = lock?.years ? count(Number(lock.years), 'year') : count(Number(lock?.days), 'day');
  return [
    usage && el('span', {}, `In the bucket: ${usageText(usage)}`), publicBadge(usage?.publicBy), replicaBadge(usage?.isReplica),
    usage?.uploads && button(count(usage.uploads, 'unfinished upload'), () => showUnfinished({ client, bucket, prefix: folders?.length ? prefix : '', onChange }), { class: 'link' }),
    folders?.length && el('span', { class: 'badge guest', title: 'This key may use only a part of the bucket.' }, folders.length > 1 ? 'some folders only' : 'one folder only'),
    versioning && badge(versioning === 'Enabled' ? 'keeps versions' : 'versions suspended'),
    lock && badge(icon('lock'), lock.mode ? `${lock.mode.toLowerCase()}, ${period}` : 'object lock'),
  ];
}

function createFolder(client, { bucket, prefix }) {
  const name = textInput({ required: true });
  return ask({
    title: 'New folder', action: 'Create', body: field('Name', name),
    async run() {
      const key = `${prefix}${name.value.replace(/\/$/, '')}/`;
      await client.send('PUT', { bucket, key }, { headers: { 'if-none-match': '*' } }).catch(error => {
        if (error.code !== 'PreconditionFailed') throw error;
      });
      go({ bucket, prefix: key });
    },
  });
}
