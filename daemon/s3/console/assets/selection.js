// The bar that says how many entries are selected, and acts on them.
/** @import { Query } from './entries.js' */
/** @import { Listing } from './listing.js' */
/** @import { Client } from './s3.js' */
import { downloadEntries, downloadPrefix } from './archive.js';
import { deleteEntries } from './delete.js';
import { button, el, fill, icon, iconButton } from './dom.js';
import { number } from './format.js';

/**
 * @param {object} folder
 * @param {Client} folder.client
 * @param {() => Query} folder.place
 * @param {() => Promise<string | undefined>} folder.versioning
 * @param {() => void} folder.onChange is called after a deletion
 * @param {() => void} folder.onClose takes the focus, since the bar may go
 */
export function selectionBar({ client, place, versioning, onChange, onClose }) {
  /** @type {Listing} */
  let listing;

  function download() {
    const { bucket, prefix, filter } = place(), { selected } = listing;
    if (listing.isAllSelected && selected.length > 1) downloadPrefix(client, bucket, prefix + filter);
    else downloadEntries(client, bucket, prefix, selected);
  }

  async function remove() {
    await deleteEntries(client, place().bucket, listing.selected, await versioning());
    onClose();
    onChange();
  }

  function close() {
    listing.deselect();
    onClose();
  }

  const summary = el('b', { role: 'status' }), selectAll = button('', () => listing.selectAll(), { class: 'link' });
  const downloadButton = button([icon('download'), 'Download'], download, { class: 'plain' }), deleteButton = button([icon('trash'), 'Delete'], remove, { class: 'plain error writes' });
  const node = el('div', { id: 'selection', hidden: true },
    summary, selectAll, el('div', { class: 'actions' }, downloadButton, deleteButton, iconButton('close', 'Clear the selection', close)));

  return {
    node,
    /**
     * @param {Listing} source
     * @param {number} count
     */
    update(source, count) {
      listing = source;
      node.hidden = !count;
      summary.textContent = `${number(count)} selected`;
      selectAll.hidden = listing.isAllSelected;
      fill(selectAll, place().filter ? 'Select all that match' : 'Select the whole folder');
      downloadButton.setAttribute('aria-label', `Download ${summary.textContent}`);
      deleteButton.setAttribute('aria-label', `Delete ${summary.textContent}`);
    },
  };
}
