// The policies of a key, with forms for the two commonest.
/** @import { Json } from './documents.js' */
import { callAdmin } from './admin.js';
import { ask } from './dialog.js';
import { formatJSON, parseJSON } from './documents.js';
import { button, el, field, iconButton, select, textInput } from './dom.js';
import { settingRow, showIf, soft, textArea } from './inputs.js';
import { bucketARN, describe, listOf } from './policy.js';
import { showWarnings } from './shared.js';

/** @type {(actions: string, resource: string, Condition?: Json) => Json} */
const allow = (actions, resource, Condition) => ({ Effect: 'Allow', Action: actions.split(' ').map(action => `s3:${action}`), Resource: bucketARN + resource, Condition });

/** The statements of each form. @type {Record<string, (bucket: string, folder: string) => Json[]>} */
const forms = {
  read: bucket => [
    allow('ListBucket ListBucketVersions GetBucketLocation GetBucketVersioning', bucket),
    allow('GetObject GetObjectVersion GetObjectTagging GetObjectVersionTagging', `${bucket}/*`),
  ],
  folder: (bucket, folder) => [
    allow('GetBucketLocation GetBucketVersioning', bucket),
    allow('ListBucket ListBucketVersions ListBucketMultipartUploads', bucket, { StringLike: { 's3:prefix': `${folder}/*` } }),
    allow('GetObject* PutObject PutObject*Tagging DeleteObject* AbortMultipartUpload ListMultipartUploadParts', `${bucket}/${folder}/*`),
  ],
};

/** @param {string} text */
const editor = text => textArea(text, { class: 'json', rows: 16, required: true });

/**
 * @param {Json} key
 * @param {Json[]} buckets
 * @param {() => Promise<void>} reload
 */
export async function policiesRow(key, buckets, reload) {
  /** @type {(body: Json) => Promise<Map<string, string>>} */
  const call = async body => new Map(Object.entries((await callAdmin('key-policies', { key: key.name, ...body })).policies ?? {}));
  const shown = await call({ action: 'show' });

  /** @type {(name: string, document: string, was?: string) => Promise<void>} */
  async function save(name, document, was) {
    parseJSON(document); // the browser names the line of a mistake
    const stored = (await call({ action: 'show' })).get(name);
    if (stored !== was && stored !== document) throw new Error(was ? 'Somebody has changed this policy meanwhile. Reload to see how it is now.' : `The key has a policy ${name}. Choose another name.`);
    const { warnings } = await callAdmin('key-policies', { key: key.name, action: 'set', name, document });
    await reload();
    showWarnings(warnings);
  }

  /** @type {(policy: [string, string]) => HTMLElement} */
  function item([name, text]) {
    function edit() {
      const json = editor(text);
      return ask({ title: `Policy ${name}`, action: 'Save', isDangerous: false, body: field('JSON', json), run: () => save(name, json.value, text) });
    }
    const remove = () => ask({
      title: `Remove the policy ${name}?`, action: 'Remove', isDangerous: true, body: el('p', {}, 'What it allows and what it denies ends at once.'),
      run: () => call({ action: 'remove', name }).then(reload),
    });
    const statements = listOf(parseJSON(text).Statement).map(statement => el('li', {}, el('div', {}, describe(statement))));
    return el('li', {}, el('div', {}, el('details', {}, el('summary', {}, name), el('ul', {}, statements))),
      iconButton('edit', `Edit policy ${name}`, edit), iconButton('trash', `Remove policy ${name}`, remove));
  }

  return settingRow('Policies', 'They allow and deny across buckets. A denial beats every right.', shown.size ? el('ul', { class: 'rules' }, [...shown].map(item)) : soft('None'),
    button('Add', () => addPolicy(key, buckets, save), { 'aria-label': 'Add a policy' }));
}

/**
 * @param {Json} key
 * @param {Json[]} buckets
 * @param {(name: string, document: string) => Promise<void>} save
 */
function addPolicy(key, buckets, save) {
  const kind = select([['read', 'read a bucket'], ['folder', 'have its own folder in a bucket'], ['text', 'do what I write in JSON']], 'read');
  const bucket = select(buckets.map(({ name }) => [name, name]), '', { required: true }), name = textInput(), json = editor(''), place = soft('');
  // Below the key's name, no person's subject meets the folder of another key, or a subject of another issuer.
  const [folder, example] = key.trust?.length ? ['${aws:username}/${jwt:sub}', `${key.name}/SUBJECT/, one for each person who signs in`] : ['${aws:username}', `${key.name}/`];
  const draft = () => kind.value === 'text' ? json.value : formatJSON({ Version: '2012-10-17', Statement: forms[kind.value](bucket.value, folder) });

  /** The editor begins with what the form has said last, unless it has been typed in. */
  function update() {
    if (kind.value !== 'text') json.defaultValue = draft();
    name.placeholder = kind.value === 'text' ? 'custom' : `${kind.value}-${bucket.value}`;
    place.textContent = `It can read, write and delete in ${bucket.value}/${example}.`;
  }

  for (const input of [kind, bucket]) input.addEventListener('change', update);
  update();
  return ask({
    title: `Add a policy to ${key.name}`, action: 'Save', isDangerous: false, run: () => save(name.value.trim() || name.placeholder, draft()),
    body: [
      field('The key may', kind), showIf(kind, () => kind.value !== 'text', field('Bucket', bucket)), showIf(kind, () => kind.value === 'folder', place),
      showIf(kind, () => kind.value === 'text', field('JSON', json, 'As for a user at Amazon. ${aws:username} stands for the key’s name.')), field('Name of the policy', name),
    ],
  });
}
