// Files from the user's disk, dropped or chosen, as lists of {path, file}.
import { el } from './dom.js';

// chooseFiles opens the browser's dialog for files, or for a folder.
export function chooseFiles(wantsFolder, onFiles) {
  const input = el('input', { type: 'file', multiple: true, webkitdirectory: wantsFolder });
  input.onchange = () => onFiles([...input.files].map(file => ({ path: file.webkitRelativePath || file.name, file })));
  input.click();
}

// acceptDrops takes what is dropped anywhere on the page until the signal ends, and marks node meanwhile.
export function acceptDrops(node, signal, onFiles, onError) {
  const listen = (type, listener) => addEventListener(type, event => event.dataTransfer?.types.includes('Files') && listener(event), { signal });
  listen('dragover', () => node.classList.add('dropping'));
  listen('dragleave', event => event.relatedTarget || node.classList.remove('dropping'));
  listen('drop', event => {
    node.classList.remove('dropping');
    const items = [...event.dataTransfer.items].filter(item => item.kind === 'file');
    Promise.all(items.map(filesOfItem)).then(lists => onFiles(lists.flat()), onError);
  });
}

// keepPageOnDrop keeps the browser from opening a dropped file in place of the page.
export function keepPageOnDrop() {
  for (const type of ['dragover', 'drop']) addEventListener(type, event => event.dataTransfer?.types.includes('Files') && event.preventDefault());
}

// filesOfItem must be called during the event: the browser empties the item afterwards.
function filesOfItem(item) {
  const entry = item.webkitGetAsEntry(), file = item.getAsFile();
  return entry?.isDirectory ? filesOfEntry(entry, '') : [{ path: file.name, file }];
}

async function filesOfEntry(entry, parent) {
  const path = parent + entry.name;
  if (entry.isFile) return [{ path, file: await new Promise((resolve, reject) => entry.file(resolve, reject)) }];
  const reader = entry.createReader(), lists = [];
  for (;;) { // each call returns only some of the entries
    const entries = await new Promise((resolve, reject) => reader.readEntries(resolve, reject));
    if (!entries.length) return lists.length ? lists.flat() : [{ path: path + '/', file: new Blob() }];
    for (const child of entries) lists.push(await filesOfEntry(child, path + '/'));
  }
}
