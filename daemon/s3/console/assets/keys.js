// The keys, with their rights and limits, for admins.
import { adminView, callAdmin, may } from './admin.js';
import { ask, copyField } from './dialog.js';
import { button, checkbox, el, empty, field, option, select, textInput, unseen } from './dom.js';
import { number, visible } from './format.js';
import { pagedTable } from './pagedtable.js';
import { address } from './s3.js';
import { publicBadge } from './usage.js';

const rightsShown = 4;
const rights = [['none', 'no right'], ['read', 'read'], ['write', 'read and write'], ['own', 'own']];

// keysView offers to sign in with a new key, unless signIn is null.
export function keysView(signIn) {
  return adminView('Keys', ({ keys, buckets }, reload) => {
    // change sends a change of a key, and then shows its secret if it has a new one.
    async function change(body) {
      await callAdmin('keys', body);
      await reload();
      if (body.secret) showSecret(body, signIn);
    }
    const row = key => el('tr', {},
      el('th', { scope: 'row' }, el('a', { href: `#keys/${encodeURIComponent(key.name)}` }, key.name), key.access_keys?.map(one => el('code', { class: 'soft below' }, one.access_key))),
      el('td', {}, rightsOf(key, buckets, key.policies)),
      el('td', { class: 'number rest' }, key.request_limit ? `${number(key.request_limit)}/s` : el('span', { class: 'soft' }, 'none')),
      el('td', { class: 'number' }, button('Edit', () => editKey(key, buckets, change), { 'aria-label': `Edit ${key.name}` })));
    return {
      action: button('Add key', () => editKey(null, buckets, change), { class: 'primary' }),
      content: keys.length
        ? pagedTable({ items: keys, noun: 'key', row, columns: [['Key'], ['Rights'], ['Request limit', 'number rest'], [unseen('Actions')]] })
        : empty('There are no keys yet.', 'Add one for each person and each application.'),
    };
  });
}

export function rightsOf(key, buckets, policies = []) {
  const isPublic = name => buckets.find(bucket => bucket.name === name)?.public_by;
  const all = Object.entries(key.rights ?? {}), texts = all.slice(0, rightsShown).map(([bucket, right]) => `${bucket}${isPublic(bucket) ? ' (public)' : ''}: ${right}`);
  if (all.length > rightsShown) texts.push(`${number(all.length - rightsShown)} more`);
  if (policies?.length) texts.push(policies.length === 1 ? `policy ${policies[0]}` : `${policies.length} policies`);
  texts.push(...(key.attached ?? []).map(name => `policy ${name}`), ...(key.groups ?? []).map(name => `group ${name}`));
  if (key.all_buckets && key.all_buckets !== 'none') texts.unshift(`all buckets: ${key.all_buckets}`);
  if (key.admin) texts.unshift('admin');
  if (key.disabled) texts.unshift('disabled');
  if (key.create_buckets) texts.push(key.bucket_limit ? `creates buckets, up to ${number(key.bucket_limit)}` : 'creates buckets');
  return [texts.length ? el('div', { class: 'facts' }, texts.map(text => el('span', { class: 'badge' }, text))) : el('span', { class: 'soft' }, 'none'), key.trust?.map(trustRule)];
}

const trustRule = ({ issuer, audience, claims }) => el('p', { class: 'small soft' },
  visible(`Trusts ${Object.entries(claims).map(pair => pair.join('=')).join(' and ')} at ${issuer}, for ${audience}`));

// editKey adds a key if key is null.
export function editKey(key, buckets, change) {
  const name = textInput({ required: true }), mayCreate = checkbox({ checked: key?.create_buckets ?? true }), admin = checkbox();
  const limit = el('input', { type: 'number', min: 0, value: key?.request_limit || null, placeholder: 'no limit' });
  const credentials = key ? {} : newCredentials(); // a second attempt repeats them, as the master requires
  const granted = new Map(Object.entries(key?.rights ?? {})), changed = {};

  const row = bucket => el('tr', {}, el('th', { scope: 'row' }, bucket.name, ' ', publicBadge(bucket.public_by)), el('td', { class: 'number' }, key && bucket.owner === key.name ? 'owner'
    : select(rights, granted.get(bucket.name) ?? 'none', { 'aria-label': `Right on ${bucket.name}`, onchange: event => { changed[bucket.name] = event.target.value; } })));
  const items = [...buckets].sort((a, b) => granted.has(b.name) - granted.has(a.name));

  return ask({
    title: key ? `Key ${key.name}` : 'Add a key', action: key ? 'Save' : 'Add',
    body: [
      !key && field('Name', name), field('Requests a second', limit, 'Beyond this limit the key gets SlowDown.'), option('May create buckets', mayCreate),
      !key && may.operate && option('Admin', admin, 'It manages keys and quotas, and so can give itself any data.'),
      items.length && el('div', { class: 'rights' }, pagedTable({ items, noun: 'bucket', row, columns: [['Bucket'], ['Right', 'number']] })),
      key && el('div', { class: 'actions start' }, button('Remove key…', () => remove(key, change), { class: 'error' })),
    ],
    run: () => change({
      action: key ? 'set' : 'add', name: key?.name ?? name.value.trim(), ...credentials,
      create_buckets: mayCreate.checked, request_limit: Number(limit.value), rights: changed, admin: admin.checked || undefined,
    }),
  });
}

function remove(key, change) {
  return ask({
    title: `Remove the key ${key.name}?`, action: 'Remove', isDangerous: true,
    body: el('p', {}, 'Its clients and its links stop working at once. Its buckets stay, without an owner.'),
    run: () => change({ action: 'remove', name: key.name }),
  });
}

// newCredentials returns an access key and a secret as long as those of weedd s3 key add.
export function newCredentials() {
  const random = (length, letters) => Array.from(crypto.getRandomValues(new Uint32Array(length)), n => letters[n % letters.length]).join('');
  const capitals = 'ABCDEFGHIJKLMNOPQRSTUVWXYZ';
  return { access_key: random(20, capitals + '234567'), secret: random(40, capitals + capitals.toLowerCase() + '0123456789') };
}

export function showSecret({ name, access_key: accessKey, secret }, signIn) {
  return ask({
    title: `The secret of ${name}`, action: signIn && 'Sign in with this key', dismissal: 'Close', run: () => signIn(accessKey, secret),
    body: [el('p', {}, 'Copy the secret now. It is not shown again.'), [['Address', address], ['Access key', accessKey], ['Secret', secret, true]].map(row => copyField(...row).node)],
  });
}
