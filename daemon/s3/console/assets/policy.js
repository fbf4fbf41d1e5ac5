// The policy of a bucket: who may use it beside the keys that have a right on it.
/** @import { Json } from './documents.js' */
/** @import { Form } from './rules.js' */
/** @import { Setting } from './settings.js' */
import { parseJSON, readSetting } from './documents.js';
import { checkbox, el, field, option, select, textInput } from './dom.js';
import { visible } from './format.js';
import { fieldSet, showIf, warning } from './inputs.js';
import { ruleRow } from './rules.js';

const keyARN = 'arn:aws:iam:::user/';
export const bucketARN = 'arn:aws:s3:::';

// The actions behind each box of the form.
const reading = ['s3:GetObject'], listing = ['s3:ListBucket'];
const writing = ['s3:PutObject', 's3:DeleteObject', 's3:AbortMultipartUpload', 's3:ListMultipartUploadParts'];

/** @type {(value: any) => any[]} A policy may have one value in place of a list. */
export const listOf = value => [value ?? []].flat();

/** @type {Setting} */
export const policy = {
  title: 'Policy', about: 'Who may use the bucket, beside the keys that an admin has given a right on it.',
  async draw(page) {
    const stored = await readSetting(page.client, page.bucket, 'policy'), whole = stored.text ? parseJSON(stored.text) : { Version: '2012-10-17' };
    return ruleRow(page, {
      title: 'Policy', noun: 'statement', rules: listOf(whole.Statement), text: stored.text, describe,
      wrap: Statement => ({ ...whole, Statement }),
      form: statement => form(page.bucket, statement),
      save(text) {
        if (text !== null) parseJSON(text); // the browser names the line of a mistake
        return stored.save(text);
      },
    });
  },
};

/** describe also takes a statement of a key's policy, which has no principal. @param {Json} statement */
export function describe(statement) {
  /** @type {(name: string, shorten: (text: string) => string, values?: (element: any) => any) => string} */
  const element = (name, shorten, values = value => value) =>
    (statement[name] ? '' : 'all but ') + listOf(values(statement[name] ?? statement['Not' + name])).map(text => visible(shorten(text))).join(', ');
  const who = (statement.Principal ?? statement.NotPrincipal) &&
    element('Principal', text => text === '*' ? 'everybody' : text.replace(keyARN, 'key '), value => value === '*' ? value : Object.values(value).flat());
  const conditions = Object.entries(statement.Condition ?? {})
    .flatMap(([operator, tests]) => Object.entries(tests).map(([name, values]) => visible(`${name} ${operator} ${listOf(values).join(', ')}`)));
  return [
    el('p', {}, el('b', {}, statement.Effect, who && ` ${who}`), `: ${element('Action', text => text.replace(/^s3:/, ''))}`),
    el('p', { class: 'small soft' }, `on ${element('Resource', text => text.replace(bucketARN, ''))}`, conditions.length && `, if ${conditions.join(' and ')}`),
  ];
}

/**
 * form makes one statement for objects and one for listing, since a condition on the prefix of a listing would stop all reads.
 * @param {string} bucket
 * @param {Json} [statement]
 * @returns {Form}
 */
function form(bucket, statement = { Principal: { AWS: '' }, Action: reading }) {
  const actions = listOf(statement.Action), [pattern = ''] = listOf(statement.Condition?.StringLike?.['s3:prefix'] ?? statement.Resource);
  const [principal = ''] = listOf(statement.Principal?.AWS ?? statement.Principal);
  const who = select([['key', 'one key'], ['*', 'everybody, without a key']], principal === '*' ? '*' : 'key');
  const key = textInput({ value: String(principal).replace(keyARN, '').replace('*', ''), required: true });
  const prefix = textInput({
    value: String(pattern).replace(`${bucketARN}${bucket}/`, '').match(/^([^*?$]*)\*$/)?.[1],
    placeholder: 'the whole bucket', pattern: '[^*?$]*', title: 'A prefix without *, ? and $',
  });
  const [read, list, write] = [reading, listing, writing].map(group => checkbox({ checked: actions.includes(group[0]) }));
  const fields = [
    field('Allow', who), showIf(who, () => who.value === 'key', field('Name of the key', key)),
    showIf(who, () => who.value === '*', warning('This makes the bucket public: anybody who reaches the store can do it.')),
    fieldSet('To', option('Read objects', read), option('List their names', list), option('Write and delete objects', write)),
    field('Prefix', prefix, 'End a folder with a slash, as in public/.'),
  ];
  return {
    fields,
    read() {
      const everybody = statement.Principal?.AWS === '*' ? statement.Principal : '*';
      const allow = { Effect: 'Allow', Principal: who.value === '*' ? everybody : { AWS: keyARN + key.value.trim() } };
      const onObjects = [...read.checked ? reading : [], ...write.checked ? writing : []];
      const Condition = prefix.value ? { StringLike: { 's3:prefix': `${prefix.value}*` } } : undefined;
      const statements = [];
      if (onObjects.length || !list.checked) statements.push({ ...allow, Action: onObjects, Resource: `${bucketARN}${bucket}/${prefix.value}*` });
      if (list.checked) statements.push({ ...allow, Action: listing, Resource: bucketARN + bucket, Condition });
      return statements.with(0, Object.assign({ Sid: statement.Sid }, statements[0]));
    },
  };
}
