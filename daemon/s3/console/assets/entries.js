// The entries of a folder that are loaded so far. S3 lists only by name, so any other order needs them all.
/** @import { Client } from './s3.js' */

/** @typedef {{key: string, isFolder?: boolean, isDeleted?: boolean, size?: number, modified?: Date}} Entry */
/** @typedef {{bucket: string, prefix: string, filter: string, deleted: boolean, deep: boolean}} Query */

const minPage = 100, maxPage = 1000;

/** @type {Record<string, (a: Entry, b: Entry) => number>} */
const comparisons = {
  name: (a, b) => a.key < b.key ? -1 : 1,
  size: (a, b) => (a.size ?? 0) - (b.size ?? 0),
  modified: (a, b) => (a.modified?.getTime() ?? 0) - (b.modified?.getTime() ?? 0),
};

export class Entries {
  /** @type {Entry[]} */
  all = [];
  /** isPassage says that the key may not list this folder. The entries are then those folders below it that it may list. */
  isPassage = false;
  #query;
  /** @type {object | undefined} */
  #next = {};
  #sorted = { order: '', entries: this.all };

  /** @param {Query} query */
  constructor(query) { this.#query = query; }

  get isComplete() { return !this.#next; }

  /**
   * answers reports whether these are the entries for a query.
   * @param {Query} query
   */
  answers({ filter, deleted, deep }) { return filter === this.#query.filter && deleted === this.#query.deleted && deep === this.#query.deep; }

  /**
   * loadPage loads towards a number of entries.
   * @param {Client} client
   * @param {number} wanted
   */
  async loadPage(client, wanted) {
    const { bucket, prefix, filter, deleted, deep } = this.#query;
    const query = { prefix: prefix + filter, delimiter: deep ? null : '/', 'max-keys': Math.min(Math.max(wanted - this.all.length, minPage), maxPage), ...this.#next };
    // Without the marker of the version, the next page skips the other old versions of the last key.
    const page = await (deleted ? client.listVersions(bucket, { ...query, 'version-id-marker': null }) : client.listObjects(bucket, query))
      .catch(error => this.#passage(client, error));
    for (const entry of page.entries) {
      const marksFolder = !entry.isFolder && !entry.size && entry.key.endsWith('/'), isOld = deleted && !entry.isFolder && !entry.isLatest;
      if (!marksFolder && !isOld) this.all.push(entry);
    }
    this.#next = page.next;
  }

  /**
   * @param {Client} client
   * @param {any} refusal is thrown again unless the key has folders below this one
   */
  async #passage(client, refusal) {
    const { bucket, prefix } = this.#query;
    /** @type {string[]} */
    const folders = refusal.code === 'AccessDenied' && !this.all.length ? await client.folders(bucket) : [];
    const entries = folders.filter(key => key !== prefix && key.startsWith(prefix)).map(key => ({ key, isFolder: true }));
    if (!entries.length) throw refusal;
    this.isPassage = true;
    return { entries, next: undefined };
  }

  /**
   * sorted returns the entries with the folders first.
   * @param {string} order is a key of comparisons, with a minus before it for the greatest first; empty for the order of S3
   */
  sorted(order) {
    const column = order.replace('-', ''), sign = order.startsWith('-') ? -1 : 1;
    if (!Object.hasOwn(comparisons, column)) return this.all;
    if (this.#sorted.order !== order || this.#sorted.entries.length !== this.all.length) {
      const compare = comparisons[column];
      this.#sorted = { order, entries: this.all.toSorted((a, b) => Number(!a.isFolder) - Number(!b.isFolder) || sign * compare(a, b)) };
    }
    return this.#sorted.entries;
  }
}
