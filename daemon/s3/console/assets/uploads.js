// The queue of uploads, in a tray that stays while the user moves between folders.
import { arrange, button, el, errorText, iconButton } from './dom.js';
import { bytes, count, visible } from './format.js';
import { Slots } from './slots.js';
import { parallelUploads, upload } from './upload.js';

const maxRows = 50;

// An item's state is one of these, or "done".
const isOpen = item => item.state === 'waiting' || item.state === 'running';
const needsChoice = item => item.state === 'exists' || item.state === 'failed';

export class Uploads extends EventTarget {
  #client;
  #items = [];
  #slots = new Slots(parallelUploads);
  #timer;
  #summary = el('h2', { 'aria-live': 'polite' });
  #progress = el('progress', { 'aria-label': 'All uploads' });
  #rows = el('ul', { tabindex: 0, 'aria-label': 'Files' });
  #replaceAll = button('Replace all', () => this.#inState('exists').forEach(item => this.#start(item, true)));
  #retryAll = button('Retry all', () => this.#inState('failed').forEach(item => this.#start(item, item.replace)));
  #close = button('', () => this.clear());
  node = el('aside', { id: 'uploads', 'aria-label': 'Uploads', hidden: true },
    el('header', {}, this.#summary, el('div', { class: 'actions' }, this.#replaceAll, this.#retryAll, this.#close)), this.#progress, this.#rows);

  constructor(client) {
    super();
    this.#client = client;
    addEventListener('beforeunload', event => this.isBusy && event.preventDefault());
  }

  get isBusy() { return this.#items.some(isOpen); }

  clear() { this.#remove(this.#items); }

  // add uploads each {path, file} below a prefix. The event "stored" follows for each, with its object.
  add(bucket, prefix, files) {
    if (!this.#items.some(isOpen)) this.#remove(this.#inState('done'));
    for (const { path, file } of files) {
      const item = { object: { bucket, key: prefix + path }, path, file };
      this.#items.push(item);
      this.#start(item, false);
    }
  }

  #inState(state) { return this.#items.filter(item => item.state === state); }

  #start(item, replace) {
    const stop = new AbortController();
    this.#update(item, { state: 'waiting', sent: 0, replace, stop });
    this.#slots.run(async () => {
      if (stop.signal.aborted) return;
      this.#update(item, { state: 'running' });
      try {
        await upload(this.#client, item.object, item.file, { replace, signal: stop.signal, onProgress: sent => this.#update(item, { sent }) });
        this.#update(item, { state: 'done', sent: item.file.size });
        this.dispatchEvent(new CustomEvent('stored', { detail: item.object }));
      } catch (error) {
        this.#update(item, { state: error.code === 'PreconditionFailed' ? 'exists' : 'failed', sent: 0, error });
      }
    });
  }

  #remove(items) {
    const removed = new Set(items);
    for (const item of removed) item.stop.abort();
    this.#items = this.#items.filter(item => !removed.has(item));
    this.#draw();
  }

  #update(item, change) {
    Object.assign(item, change, change.state && { row: null });
    this.#timer ??= setTimeout(() => {
      this.#timer = null;
      this.#draw();
    }, 100);
  }

  #draw() {
    const items = this.#items, isBusy = items.some(isOpen), done = this.#inState('done');
    const summary = isBusy || done.length < items.length ? `${done.length} of ${count(items.length, 'file')} uploaded` : `${count(done.length, 'file')} uploaded`;
    if (this.#summary.textContent !== summary) this.#summary.textContent = summary;
    this.node.hidden = !items.length;
    this.#progress.hidden = !isBusy;
    this.#progress.max = items.reduce((sum, item) => sum + item.file.size + 1, 1);
    this.#progress.value = items.reduce((sum, item) => sum + item.sent, done.length);
    this.#replaceAll.hidden = this.#inState('exists').length < 2;
    this.#retryAll.hidden = this.#inState('failed').length < 2;
    this.#close.textContent = isBusy ? 'Cancel all' : 'Close';

    const shown = [...this.#inState('running'), ...items.filter(needsChoice), ...this.#inState('waiting'), ...done].slice(0, maxRows);
    arrange(this.#rows, shown.map(item => item.row ??= this.#row(item)));
    for (const item of shown) item.row.querySelector('progress')?.setAttribute('value', item.sent);
  }

  #row(item) {
    const name = visible(item.path), size = bytes(item.file.size), note = (kind, text) => el('p', { class: `small ${kind}` }, text);
    const [state, action] = {
      waiting: () => [note('soft', `${size}, waiting`)],
      running: () => [el('progress', { max: item.file.size || 1, 'aria-label': name })],
      done: () => [note('fine', `${size}, uploaded`)],
      exists: () => [note('warn', 'An object with this name exists.'), button('Replace', () => this.#start(item, true))],
      failed: () => [note('error', errorText(item.error)), button('Retry', () => this.#start(item, item.replace))],
    }[item.state]();
    return el('li', { 'data-state': item.state }, el('div', {}, el('p', { class: 'name' }, name), state), action,
      item.state !== 'done' && iconButton('close', `Cancel ${name}`, () => this.#remove([item])));
  }
}
