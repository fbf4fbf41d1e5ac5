// The settings that open a bucket to others or keep it closed, apart from its policy and its CORS rules.
/** @import { Json } from './documents.js' */
/** @import { Page, Setting } from './settings.js' */
import { readSetting, toXML } from './documents.js';
import { checkbox, el, field, option, textInput } from './dom.js';
import { visible } from './format.js';
import { editButton, showIf, soft, warning } from './inputs.js';

/**
 * choice draws a setting that is one of some values. The first one is the default.
 * @param {Page} page
 * @param {string} title
 * @param {Record<string, string>} texts describes each value
 * @param {string} chosen
 * @param {(value: string) => Promise<void>} save
 */
function choice({ edit }, title, texts, chosen, save) {
  function change() {
    const radios = Object.keys(texts).map(value => el('input', { type: 'radio', name: 'choice', value, checked: value === chosen }));
    return edit({ title, body: radios.map(radio => option(texts[radio.value], radio)), run: () => save(radios.find(radio => radio.checked).value) });
  }
  return { state: chosen === Object.keys(texts)[0] ? soft(texts[chosen]) : texts[chosen], actions: editButton(title, change) };
}

const cannedACLs = {
  private: 'Private',
  'authenticated-read': 'Every key of this store may list the bucket.',
  'public-read': 'Everybody may list the bucket.',
  'public-read-write': 'Everybody may list the bucket, and write and delete its objects.',
};

/** @type {Setting} */
export const acl = {
  title: 'ACL', about: 'The older way to open a bucket. Prefer the policy.',
  async draw(page) {
    const stored = await readSetting(page.client, page.bucket, 'acl');
    /** @type {Json[]} */
    const grants = stored.json.AccessControlList?.Grants ?? [];
    /** @type {(group: string, permission: string) => boolean} */
    const gives = (group, permission) => grants.some(grant => grant.Grantee.URI?.endsWith(group) && grant.Permission === permission);
    let chosen = 'private';
    if (gives('/AuthenticatedUsers', 'READ')) chosen = 'authenticated-read';
    if (gives('/AllUsers', 'READ')) chosen = gives('/AllUsers', 'WRITE') ? 'public-read-write' : 'public-read';
    return choice(page, 'ACL', cannedACLs, chosen, value => stored.save('', { 'x-amz-acl': value }));
  },
};

const ownerships = {
  '': 'Not set',
  ObjectWriter: 'The key that writes an object owns it.',
  BucketOwnerPreferred: 'The bucket’s owner owns an object if its writer says so.',
  BucketOwnerEnforced: 'The bucket’s owner owns every object, and ACLs are off.',
};

/** @type {Setting} */
export const ownership = {
  title: 'Object ownership', about: 'It can turn off all ACLs.',
  async draw(page) {
    const stored = await readSetting(page.client, page.bucket, 'ownershipControls');
    return choice(page, 'Object ownership', ownerships, stored.json.Rule?.ObjectOwnership ?? '',
      value => stored.save(value ? toXML('OwnershipControls', { Rule: { ObjectOwnership: value } }) : null));
  },
};

const blocks = [
  ['BlockPublicPolicy', 'Refuse a new public policy'], ['RestrictPublicBuckets', 'Ignore what a public policy allows'],
  ['BlockPublicAcls', 'Refuse new public ACLs'], ['IgnorePublicAcls', 'Ignore public ACLs, also those of objects'],
];

/** @type {Setting} */
export const publicAccessBlock = {
  title: 'Public access block', about: 'Guards against opening the bucket by mistake.',
  async draw({ client, bucket, edit }) {
    const stored = await readSetting(client, bucket, 'publicAccessBlock'), set = blocks.filter(([name]) => stored.json[name]);

    function change() {
      const boxes = blocks.map(([name]) => checkbox({ checked: stored.json[name] }));
      return edit({
        title: 'Public access block', body: blocks.map(([name, text], i) => option(text, boxes[i], name)),
        run: () => stored.save(toXML('PublicAccessBlockConfiguration', Object.fromEntries(blocks.map(([name], i) => [name, boxes[i].checked])))),
      });
    }

    return { state: set.length ? el('ul', {}, set.map(([, text]) => el('li', {}, text))) : soft('Off'), actions: editButton('the public access block', change) };
  },
};

/** @type {Setting} */
export const website = {
  title: 'Web site', about: 'Serves what everybody may read as a site of its own.',
  async draw({ client, bucket, facts, edit }) {
    const stored = await readSetting(client, bucket, 'website'), { IndexDocument, ErrorDocument } = stored.json;

    function change() {
      const isOn = checkbox({ checked: true });
      const index = textInput({ value: IndexDocument?.Suffix ?? 'index.html', required: true }), errorPage = textInput({ value: ErrorDocument?.Key, placeholder: 'none' });
      return edit({
        title: 'Web site',
        body: [
          option('Serve the bucket as a web site', isOn, 'This makes nothing public. The policy does.'),
          showIf(isOn, () => isOn.checked, field('Index document', index, 'It is shown for a folder.'), field('Error document', errorPage, 'A key, such as 404.html.')),
        ],
        run() {
          const site = { ...stored.json, IndexDocument: { Suffix: index.value }, ErrorDocument: errorPage.value ? { Key: errorPage.value } : undefined };
          return stored.save(isOn.checked ? toXML('WebsiteConfiguration', site) : null);
        },
      });
    }

    const actions = editButton('the web site', change);
    if (!stored.text) return { state: soft('Off'), actions };
    const { websiteURL, publicBy } = await facts;
    const state = [
      websiteURL && el('p', {}, el('a', { href: websiteURL, target: '_blank', rel: 'noopener noreferrer' }, websiteURL)),
      el('p', {}, `Folders show ${visible(IndexDocument.Suffix)}.`, ErrorDocument && ` Errors show ${visible(ErrorDocument.Key)}.`),
      !websiteURL && warning('This master serves no web sites. An admin must set ', el('code', {}, 's3.website'), '.'),
      publicBy !== 'policy' && warning('Visitors see only public objects. Add a statement to the policy that lets everybody read.'),
    ];
    return { state, actions };
  },
};
