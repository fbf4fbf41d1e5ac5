// The counts of a preview. It keeps only some of the keys, since a preview may find millions.
import { el } from './dom.js';
import { number, visible } from './format.js';

const keysShown = 200;

class Group {
  count = 0;
  size = 0;
  /** @type {{key: string, note?: string}[]} */
  examples = [];

  /**
   * show returns a summary that unfolds to the keys.
   * @param {string} summary
   */
  show(summary) {
    const keys = this.examples.map(({ key, note }) => el('li', {}, el('span', { class: 'name' }, visible(key)), note && el('span', { class: 'small soft' }, ` ${note}`)));
    const rest = this.count > keys.length && el('li', { class: 'soft' }, `and ${number(this.count - keys.length)} more`);
    return el('details', {}, el('summary', {}, summary), el('ul', { class: 'names', tabindex: 0, 'aria-label': summary }, keys, rest));
  }
}

export class Tally {
  /** @type {Map<string, Group>} */
  groups = new Map();

  /**
   * @param {string} kind
   * @param {string} key
   * @param {number} size
   * @param {string} [note]
   */
  add(kind, key, size, note) {
    const group = this.groups.get(kind) ?? new Group();
    this.groups.set(kind, group);
    group.count++;
    group.size += size;
    if (group.examples.length < keysShown) group.examples.push({ key, note });
  }
}
