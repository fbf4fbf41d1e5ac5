// The table of a folder's entries, with the user's selection.
import { arrange, button, checkbox, el, empty, errorBox, fill, icon, iconButton, table, unseen } from './dom.js';
import { Entries } from './entries.js';
import { bytes, number, time, visible } from './format.js';
import { mediaType } from './mediatype.js';
import { href } from './route.js';
import { download } from './share.js';

// The table grows by pageSize rows. Sorting, or selecting all, loads up to manyEntries more without showing them.
const pageSize = 100, manyEntries = 200_000;

export class Listing {
  #client;
  #onSelect;
  #onSort;
  #place;
  #loading;
  #entries; // those that are drawn
  #newest; // those that were last asked for
  #shown = pageSize;
  #rows = []; // {entry, id, node, link, box}
  #selected = new Set(); // of keys
  #lastClicked;
  #openKey;
  #body = el('tbody', {});
  #all = checkbox({ 'aria-label': 'Select all', onchange: () => this.#all.checked ? this.#select(this.#rows.map(row => row.entry), true) : this.deselect() });
  #headings = { name: this.#heading('Name', '', '-name'), size: this.#heading('Size', '-size', 'size'), modified: this.#heading('Modified', '-modified', 'modified') };
  #table = table([
    [[this.#all, unseen('Selection')], 'select'], [this.#headings.name], [this.#headings.size, 'number'], [this.#headings.modified, 'number rest'], [unseen('Download'), 'select rest'],
  ], this.#body);
  #extent = el('div', { role: 'status' });
  #note = el('div', {}, el('p', { class: 'soft loading' }, 'Loading…'));
  #more = button('Show more', () => this.#load(this.#newest, this.#shown = this.#rows.length + pageSize), { class: 'more', hidden: true });
  node = el('div', { id: 'listing' }, this.#extent, this.#table, this.#note, this.#more);

  constructor(client, { onSelect, onSort }) {
    this.#client = client;
    this.#onSelect = onSelect;
    this.#onSort = onSort;
    this.#table.hidden = true;
  }

  get selected() { return this.#entries.all.filter(entry => this.#selected.has(entry.key)); }

  get isAllSelected() { return this.#entries.isComplete && this.#entries.all.every(entry => entry.isDeleted || this.#selected.has(entry.key)); }

  show(place) {
    this.#place = { ...place, key: undefined, version: undefined };
    this.#shown = pageSize;
    return this.#load(this.#newest?.answers(place) ? this.#newest : new Entries(place), place.sort ? manyEntries : pageSize);
  }

  // refresh loads as many entries as are shown, sorted or selected.
  refresh() {
    return this.#load(new Entries(this.#place), Math.max(this.#place.sort ? manyEntries : this.#shown, this.#selected.size && this.#entries.all.length));
  }

  // selectAll selects also what is not shown, unless the loading is stopped or fails.
  async selectAll() {
    if (await this.#loadMany()) this.#select(this.#entries.all, true);
  }

  deselect() { this.#select(this.#entries.all, false); }

  // markOpen marks the row of the object that is shown beside the table.
  markOpen(key) {
    this.#openKey = key;
    for (const { entry, link } of this.#rows) link.setAttribute('aria-current', !entry.isFolder && entry.key === key);
  }

  focusOpen() { this.#body.querySelector('[aria-current=true]')?.focus(); }

  stop() { this.#loading?.abort(); }

  #heading(label, first, second) {
    return button([label, icon('arrow')], () => this.#onSort(this.#place.sort === first ? second : first), { class: 'sort' });
  }

  #loadMany() { return this.#load(this.#newest, this.#newest.all.length + manyEntries); }

  // #load resolves to whether it has got what is wanted. Of a long load it draws only the first page and the end, so that rows do not jump.
  async #load(entries, wanted) {
    this.stop();
    this.#newest = entries;
    this.#loading = new AbortController();
    const client = this.#client.until(this.#loading.signal), lacks = () => !entries.isComplete && entries.all.length < wanted;
    const progress = el('span', { 'aria-live': 'off' }), stop = button('Stop', () => this.#load(entries, 0), { class: 'link' });
    try {
      for (let isFirst = true; lacks(); isFirst = false) {
        await entries.loadPage(client, wanted);
        if (wanted < manyEntries || !lacks()) continue;
        if (isFirst) this.#draw(entries, [progress, stop]);
        progress.textContent = `Loading the whole folder: ${number(entries.all.length)} so far. `;
      }
      this.#draw(entries);
      return true;
    } catch (error) {
      if (error.name === 'AbortError') return false;
      this.#draw(entries);
      fill(this.#note, errorBox(error));
      return false;
    }
  }

  #draw(entries, progress) {
    const { prefix, filter, sort } = this.#place;
    const focused = this.#rows.find(row => row.node.contains(document.activeElement))?.entry.key;
    const unchanged = new Map(this.#rows.map(row => [row.id, row]));
    this.#entries = entries;
    this.node.classList.toggle('passage', entries.isPassage);
    this.#rows = entries.sorted(sort).slice(0, this.#shown).map(entry => {
      const id = JSON.stringify([entry, this.#place]);
      return unchanged.get(id) ?? { id, ...this.#row(entry) };
    });
    arrange(this.#body, this.#rows.map(row => row.node));
    if (!this.#body.contains(document.activeElement)) this.#rows.find(row => row.entry.key === focused)?.link.focus({ preventScroll: true });
    this.#table.hidden = !this.#rows.length;
    this.#more.hidden = entries.isComplete && entries.all.length === this.#rows.length || !entries.all.length;
    fill(this.#note, !this.#rows.length && entries.isComplete && (filter
      ? empty(`No name here begins with “${filter}”.`, 'The search tells capital letters from small ones.')
      : empty(`This ${prefix ? 'folder' : 'bucket'} is empty.`, el('span', { class: 'writes' }, 'Drop files or folders here, or use the button to upload them.'))));
    this.#drawOrder(progress);
    this.markOpen(this.#openKey);
    if (!progress) this.#selected = new Set(this.selected.filter(entry => !entry.isDeleted).map(entry => entry.key));
    this.#selectionChanged();
  }

  // #drawOrder marks the sorted column, and says so if the order is not that of the whole folder.
  #drawOrder(progress) {
    const { sort } = this.#place, { all, isComplete } = this.#entries;
    for (const [column, heading] of Object.entries(this.#headings)) {
      const direction = sort.startsWith('-') ? 'descending' : 'ascending';
      heading.parentNode.setAttribute('aria-sort', column === (sort.replace('-', '') || 'name') ? direction : 'none');
    }
    const partial = sort && !isComplete && all.length && `Only the first ${number(all.length)} by name are sorted. `;
    const parts = [this.#entries.isPassage && 'Here this key may use only these folders.', partial, progress ?? (partial && button('Load the rest', () => this.#loadMany(), { class: 'link' }))].filter(Boolean);
    fill(this.#extent, parts.length && el('p', { class: 'note' }, parts));
  }

  #row(entry) {
    const place = this.#place, { key, isFolder, isDeleted } = entry, isObject = !isFolder && !isDeleted;
    const name = visible(key.slice(place.prefix.length, isFolder ? -1 : undefined));
    const box = isDeleted ? null : checkbox({ 'aria-label': `Select ${name}`, onclick: event => this.#clicked(key, event) });
    const link = el('a', { class: 'entry', href: href(isFolder ? { ...place, prefix: key, filter: '' } : { ...place, key }) },
      icon(isFolder ? 'folder' : mediaType(key)?.split('/')[0] ?? 'file'), el('span', { class: 'name' }, name), isFolder && unseen(' (folder)'));
    const node = el('tr', { class: isDeleted && 'deleted' }, el('td', { class: 'select' }, box), el('th', { scope: 'row' }, link),
      el('td', { class: 'number' }, isDeleted && el('span', { class: 'badge' }, 'deleted'), isObject && bytes(entry.size)),
      el('td', { class: 'number rest soft' }, !isFolder && time(entry.modified)),
      el('td', { class: 'select rest' }, isObject && iconButton('download', `Download ${name}`, () => download(this.#client, { bucket: place.bucket, key }))));
    return { entry, node, link, box };
  }

  // #clicked selects one row or, with Shift, all rows from the one that was clicked before.
  #clicked(key, { shiftKey, target }) {
    const [to, before] = [key, this.#lastClicked].map(wanted => this.#rows.findIndex(row => row.entry.key === wanted));
    const from = shiftKey && before >= 0 ? before : to;
    this.#lastClicked = key;
    this.#select(this.#rows.slice(Math.min(from, to), Math.max(from, to) + 1).map(row => row.entry), target.checked);
  }

  #select(entries, isSelected) {
    for (const { key, isDeleted } of entries) {
      if (isSelected && !isDeleted) this.#selected.add(key);
      else this.#selected.delete(key);
    }
    this.#selectionChanged();
  }

  #selectionChanged() {
    const rows = this.#rows.filter(row => row.box), count = this.#selected.size;
    for (const { box, entry } of rows) box.checked = this.#selected.has(entry.key);
    this.#all.checked = count > 0 && rows.every(row => row.box.checked);
    this.#all.indeterminate = count > 0 && !this.#all.checked;
    this.#onSelect(count);
  }
}
