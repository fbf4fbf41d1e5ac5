// The table of a folder's entries, with the user's selection.
import { arrange, button, checkbox, el, empty, errorBox, fill, icon, iconButton, table, unseen } from './dom.js';
import { bytes, time, visible } from './format.js';
import { mediaType } from './mediatype.js';
import { href } from './route.js';
import { download } from './share.js';

const pageSize = 100;

export class Listing {
  #client;
  #onSelect;
  #place;
  #loading;
  #rows = []; // {entry, id, node, link, box}
  #next;
  #openKey;
  #body = el('tbody', {});
  #all = checkbox({ 'aria-label': 'Select all', onchange: () => this.#selectAll() });
  #table = table([[[this.#all, unseen('Selection')], 'select'], ['Name'], ['Size', 'number'], ['Modified', 'number rest'], [unseen('Download'), 'select rest']], this.#body);
  #note = el('div', {}, el('p', { class: 'soft loading' }, 'Loading…'));
  #more = button('Show more', () => this.#load(this.#rows, this.#next, 1), { class: 'more', hidden: true });
  node = el('div', { id: 'listing' }, this.#table, this.#note, this.#more);

  constructor(client, onSelect) {
    this.#client = client;
    this.#onSelect = onSelect;
    this.#table.hidden = true;
  }

  get selected() { return this.#rows.filter(row => row.box?.checked).map(row => row.entry); }

  show(place) {
    this.#place = { ...place, key: undefined, version: undefined };
    return this.#load([], null, 1);
  }

  // refresh loads as many entries as are shown.
  refresh() { return this.#load([], null, Math.ceil(this.#rows.length / pageSize)); }

  // markOpen marks the row of the object that is shown beside the table.
  markOpen(key) {
    this.#openKey = key;
    for (const { entry, link } of this.#rows) link.setAttribute('aria-current', !entry.isFolder && entry.key === key);
  }

  focusOpen() { this.#body.querySelector('[aria-current=true]')?.focus(); }

  stop() { this.#loading?.abort(); }

  async #load(kept, next, pages) {
    this.stop();
    this.#loading = new AbortController();
    const client = this.#client.until(this.#loading.signal), entries = [];
    try {
      do {
        const page = await this.#fetchPage(client, next);
        entries.push(...page.entries);
        next = page.next;
      } while (next && --pages > 0);
      this.#draw(kept, entries, next);
    } catch (error) {
      if (error.name === 'AbortError') return;
      this.#draw(kept, [], kept.length && this.#next);
      fill(this.#note, errorBox(error));
    }
  }

  async #fetchPage(client, next) {
    const { bucket, prefix, filter, deleted } = this.#place;
    const query = { prefix: prefix + filter, delimiter: '/', 'max-keys': pageSize, ...next };
    if (!deleted) return client.listObjects(bucket, query);
    // Without the marker of the version, the next page skips the other old versions of the last key.
    const page = await client.listVersions(bucket, { ...query, 'version-id-marker': null });
    return { entries: page.entries.filter(entry => entry.isFolder || entry.isLatest), next: page.next };
  }

  #draw(kept, entries, next) {
    const { prefix, filter } = this.#place, selected = new Set(this.selected.map(entry => entry.key));
    const focused = this.#rows.find(row => row.node.contains(document.activeElement))?.entry.key;
    const isOwnMarker = entry => entry.key === prefix && !entry.size; // it only makes the folder exist
    const unchanged = new Map(this.#rows.map(row => [row.id, row]));
    this.#rows = [...kept, ...entries.filter(entry => !isOwnMarker(entry)).map(entry => {
      const id = JSON.stringify([entry, this.#place]);
      return unchanged.get(id) ?? { id, ...this.#row(entry, selected.has(entry.key)) };
    })];
    this.#next = next;
    arrange(this.#body, this.#rows.map(row => row.node));
    if (!this.#body.contains(document.activeElement)) this.#rows.find(row => row.entry.key === focused)?.link.focus({ preventScroll: true });
    this.#table.hidden = !this.#rows.length;
    this.#more.hidden = !next;
    fill(this.#note, !this.#rows.length && !next && (filter
      ? empty(`No name here begins with “${filter}”.`, 'The filter tells capital letters from small ones.')
      : empty(`This ${prefix ? 'folder' : 'bucket'} is empty.`, 'Drop files or folders here, or use the button to upload them.')));
    this.markOpen(this.#openKey);
    this.#selectionChanged();
  }

  #row(entry, checked) {
    const place = this.#place, { key, isFolder, isDeleted } = entry, isObject = !isFolder && !isDeleted;
    const name = visible(key.slice(place.prefix.length, isFolder ? -1 : undefined));
    const box = isDeleted ? null : checkbox({ 'aria-label': `Select ${name}`, checked, onchange: () => this.#selectionChanged() });
    const link = el('a', { class: 'entry', href: href(isFolder ? { ...place, prefix: key, filter: '' } : { ...place, key }) },
      icon(isFolder ? 'folder' : mediaType(key)?.split('/')[0] ?? 'file'), el('span', { class: 'name' }, name), isFolder && unseen(' (folder)'));
    const node = el('tr', { class: isDeleted && 'deleted' }, el('td', { class: 'select' }, box), el('th', { scope: 'row' }, link),
      el('td', { class: 'number' }, isDeleted && el('span', { class: 'badge' }, 'deleted'), isObject && bytes(entry.size)),
      el('td', { class: 'number rest soft' }, !isFolder && time(entry.modified)),
      el('td', { class: 'select rest' }, isObject && iconButton('download', `Download ${name}`, () => download(this.#client, { bucket: place.bucket, key }))));
    return { entry, node, link, box };
  }

  #selectAll() {
    for (const { box } of this.#rows) if (box) box.checked = this.#all.checked;
    this.#selectionChanged();
  }

  #selectionChanged() {
    const count = this.selected.length;
    this.#all.checked = count > 0 && count === this.#rows.filter(row => row.box).length;
    this.#all.indeterminate = count > 0 && !this.#all.checked;
    this.#onSelect(count);
  }
}
