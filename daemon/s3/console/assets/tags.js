// The tags of a bucket or of an object.
/** @import { Json, Stored } from './documents.js' */
import { toXML } from './documents.js';
import { button, el, iconButton, textInput } from './dom.js';
import { visible } from './format.js';

/** @type {(stored: Stored) => Json[]} */
const tagsOf = stored => stored.json.TagSet?.Tags ?? [];

/** tagBadges returns false if there are no tags. @param {Stored} stored */
export function tagBadges(stored) {
  const badges = tagsOf(stored).map(({ Key, Value }) => el('span', { class: 'badge name' }, visible(Value ? `${Key}: ${Value}` : Key)));
  return badges.length > 0 && el('div', { class: 'facts' }, badges);
}

/**
 * @param {string} title
 * @param {Stored} stored
 */
export function tagDialog(title, stored) {
  /** @type {Map<HTMLElement, () => Json>} */
  const rows = new Map();
  const all = tagsOf(stored), list = el('div', { class: 'stack' }), add = button('Add a tag', () => addRow({}).focus());

  /** @param {Json} tag */
  function addRow({ Key, Value }) {
    const key = textInput({ value: Key, placeholder: 'Name', 'aria-label': 'Name' }), value = textInput({ value: Value, placeholder: 'Value', 'aria-label': 'Value' });
    const row = el('div', { class: 'joined' }, key, value, iconButton('trash', 'Remove this tag', () => {
      rows.delete(row);
      row.remove();
      add.focus();
    }));
    rows.set(row, () => ({ Key: key.value, Value: value.value }));
    list.append(row);
    return key;
  }

  (all.length ? all : [{}]).forEach(addRow);
  return {
    title, action: 'Save', body: [list, el('p', {}, add)],
    run() {
      const Tags = [...rows.values()].map(read => read()).filter(tag => tag.Key || tag.Value);
      return stored.save(Tags.length ? toXML('Tagging', { TagSet: { Tags } }) : null);
    },
  };
}
