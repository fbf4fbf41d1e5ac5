// The versions of one object.
import { deleteVersion } from './delete.js';
import { button, el, errorBox, fill, iconButton } from './dom.js';
import { bytes, time } from './format.js';

const pageSize = 20;

// versionList stays hidden in a bucket that has never kept versions.
export function versionList(client, { bucket, key, version: shown }, { open, onChange }) {
  const rows = el('ul', {}), problem = el('div', {}), more = button('Show older versions', load, { class: 'more', hidden: true });
  const node = el('div', { id: 'versions', hidden: true }, el('h3', {}, 'Versions'), problem, rows, more);
  let next;

  async function load() {
    more.disabled = true;
    try {
      const page = await client.listVersions(bucket, { prefix: key, 'max-keys': pageSize, ...next });
      const versions = page.entries.filter(entry => entry.key === key);
      rows.append(...versions.map(row));
      next = page.next?.['key-marker'] === key && page.next;
      more.hidden = !next;
      node.hidden &&= versions.every(entry => entry.version === 'null' && !entry.isDeleted);
    } catch (error) {
      fill(problem, errorBox(error));
      node.hidden &&= error.code === 'AccessDenied'; // a key may read objects and not their versions
    }
    more.disabled = false;
  }

  const showCurrent = () => shown ? open({ version: undefined }) : null;

  async function restore(entry, trigger) {
    fill(Object.assign(trigger, { disabled: true }), 'Restoring…');
    try {
      await client.until().restore({ bucket, key, version: entry.version }); // it goes on if the panel is closed
      if (node.isConnected) showCurrent();
      onChange();
    } catch (error) {
      fill(problem, errorBox(error));
      fill(Object.assign(trigger, { disabled: false }), 'Restore');
    }
  }

  async function remove(entry) {
    if (!await deleteVersion(client, bucket, entry)) return;
    if (entry.version === shown) showCurrent();
    onChange();
  }

  function row(entry) {
    const { version, isLatest, isDeleted } = entry, when = time(entry.modified, true);
    const isShown = shown ? version === shown : isLatest;
    return el('li', {},
      el('div', {}, isDeleted ? when : button(when, () => open({ version: isLatest ? undefined : version }), { class: 'link', 'aria-current': String(isShown) }),
        el('span', { class: 'small soft' }, isDeleted ? 'deleted' : bytes(entry.size))),
      isLatest ? el('span', { class: 'badge' }, 'current') : !isDeleted && button('Restore', event => restore(entry, event.currentTarget), { class: 'writes', 'aria-label': `Restore the version of ${when}` }),
      iconButton('trash', `Delete the version of ${when}`, () => remove(entry)));
  }

  load();
  return node;
}
