// What leaves a bucket: the rules that choose its events for webhooks, and how far its targets have got.
/** @import { Json } from './documents.js' */
/** @import { Form } from './rules.js' */
/** @import { Page, Setting } from './settings.js' */
import { may, readCluster } from './admin.js';
import { formatJSON, parseJSON, readSetting, toXML } from './documents.js';
import { checkbox, el, field, option, select, textInput } from './dom.js';
import { count, duration, visible } from './format.js';
import { fieldSet, soft } from './inputs.js';
import { ruleRow } from './rules.js';

const families = new Map([
  ['s3:ObjectCreated:*', 'created'], ['s3:ObjectRemoved:*', 'deleted'], ['s3:LifecycleExpiration:*', 'expired'], ['s3:ObjectTagging:*', 'tagged'],
]);

// S3 has three lists of rules, which differ only in the name of the field with the ARN.
const lists = new Map([['QueueConfigurations', 'QueueArn'], ['TopicConfigurations', 'TopicArn'], ['LambdaFunctionConfigurations', 'LambdaFunctionArn']]);

// The aws command has other names for these fields than the XML.
const xmlNames = new Map([
  ['QueueArn', 'Queue'], ['TopicArn', 'Topic'], ['LambdaFunctionArn', 'CloudFunction'], ['LambdaFunctionConfigurations', 'CloudFunctionConfigurations'], ['Key', 'S3Key'],
]);
const jsonNames = new Map([...xmlNames].map(([json, xml]) => [xml, json]));

/**
 * @param {any} value
 * @param {Map<string, string>} names
 * @returns {any}
 */
function renamed(value, names) {
  if (Array.isArray(value)) return value.map(item => renamed(item, names));
  if (value?.constructor !== Object) return value;
  return Object.fromEntries(Object.entries(value).map(([name, inner]) => [names.get(name) ?? name, renamed(inner, names)]));
}

/** @param {Page} page */
async function readRules({ client, bucket }) {
  const stored = await readSetting(client, bucket, 'notification'), json = renamed(stored.json, jsonNames);
  return { stored, rules: [...lists.keys()].flatMap(list => json[list] ?? []) };
}

/**
 * @param {Page} page
 * @returns {Promise<string[]>}
 */
async function listWebhooks({ client, bucket }) {
  try {
    const { xml } = await client.send('GET', { bucket }, /** @type {Json} */ ({ query: { 'weedd-webhooks': '' } }));
    return xml.all('Name').map((/** @type {Json} */ name) => name.content);
  } catch (/** @type {any} */ error) {
    if (error.code !== 'AccessDenied') throw error;
    return []; // a key may see the rules and not choose them
  }
}

/** @param {Json[]} rules */
function wrap(rules) {
  if (!rules.every(rule => [...lists.values()].some(arn => arn in rule))) throw new Error('A rule names its webhook in QueueArn.');
  const filled = [...lists].map(([list, arn]) => [list, rules.filter(rule => arn in rule)]).filter(([, chosen]) => chosen.length);
  return filled.length ? Object.fromEntries(filled) : { QueueConfigurations: [] };
}

/** @param {string} text */
function documentOf(text) {
  const json = parseJSON(text), other = Object.keys(json).find(name => !lists.has(name));
  if (other !== undefined) throw new Error(`The rules belong in QueueConfigurations. There is no field “${other}”.`);
  return toXML('NotificationConfiguration', renamed(json, xmlNames));
}

/**
 * webhookOf returns the last field of a rule's ARN, except in MinIO's spelling, arn:minio:sqs::NAME:webhook.
 * @param {Json} rule
 */
function webhookOf(rule) {
  const fields = (rule.QueueArn ?? rule.TopicArn ?? rule.LambdaFunctionArn ?? '').split(':');
  return fields[5] === 'webhook' && fields[4] && !fields[1].startsWith('aws') ? fields[4] : fields.at(-1);
}

/**
 * filterOf returns a rule's prefix or suffix. S3 has them encoded like the values of a form.
 * @type {(rule: Json, name: string) => string}
 */
function filterOf(rule, name) {
  const value = rule.Filter?.Key?.FilterRules?.find((/** @type {Json} */ filter) => filter.Name === name)?.Value ?? '';
  return new URLSearchParams(`v=${value.replaceAll('&', '%26')}`).get('v') ?? '';
}

/** @param {string} text */
const encodeFilter = text => encodeURIComponent(text).replaceAll('*', '%2A').replaceAll('%2F', '/');

/** @type {Setting} */
export const notifications = {
  title: 'Notifications', about: 'Which events go to which webhook. An admin defines the webhooks.',
  async draw(page) {
    const [{ stored, rules }, webhooks] = await Promise.all([readRules(page), listWebhooks(page)]);
    if (!rules.length && !webhooks.length) return { state: soft('None. An admin can add a webhook with weedd s3 target add.') };
    return ruleRow(page, {
      title: 'Notification rules', noun: 'notification rule', rules, text: rules.length ? formatJSON(wrap(rules)) : '', describe, wrap,
      form: rule => form(webhooks, rule),
      save: text => stored.save(documentOf(text ?? '{}')), // S3 has no DELETE for this setting
    });
  },
};

/** @param {Json} rule */
function describe(rule) {
  const prefix = filterOf(rule, 'prefix'), suffix = filterOf(rule, 'suffix');
  const filters = [prefix && `begin with ${visible(prefix)}`, suffix && `end with ${visible(suffix)}`].filter(Boolean);
  return [
    el('p', {}, el('b', {}, webhookOf(rule)), `: ${rule.Events.map((/** @type {string} */ event) => families.get(event) ?? event).join(', ')}`),
    el('p', { class: 'small soft' }, filters.length ? `for names that ${filters.join(' and ')}` : 'for all names'),
  ];
}

/**
 * @param {string[]} webhooks
 * @param {Json} [rule]
 * @returns {Form}
 */
function form(webhooks, rule = { Events: ['s3:ObjectCreated:*', 's3:ObjectRemoved:*'] }) {
  const webhook = select(webhooks.map(name => [name, name]), webhookOf(rule));
  const boxes = [...families].map(([event, label]) => ({ event, label, box: checkbox({ checked: rule.Events.includes(event) }) }));
  const prefix = textInput({ value: filterOf(rule, 'prefix'), placeholder: 'photos/' }), suffix = textInput({ value: filterOf(rule, 'suffix'), placeholder: '.jpg' });

  function read() {
    const FilterRules = [{ Name: 'prefix', Value: encodeFilter(prefix.value) }, { Name: 'suffix', Value: encodeFilter(suffix.value) }].filter(filter => filter.Value);
    return [{
      Id: rule.Id, QueueArn: webhook.value === webhookOf(rule) && rule.QueueArn || `arn:aws:sqs:::${webhook.value}`,
      Events: boxes.filter(({ box }) => box.checked).map(({ event }) => event), Filter: FilterRules.length ? { Key: { FilterRules } } : undefined,
    }];
  }

  return {
    fields: [
      field('Webhook', webhook),
      fieldSet('When an object is', el('div', { class: 'choices' }, boxes.map(({ label, box }) => option(label, box)))),
      field('Prefix', prefix), field('Suffix', suffix),
    ],
    read,
  };
}

/** @type {Setting} */
export const targets = {
  title: 'Targets', about: 'What its webhooks, mirrors and replicas have yet to get. A webhook may also serve other buckets.',
  async draw(page) {
    if (!may.watch) return { state: soft('Only those who may see the page Cluster may see this.') };
    const [view, { rules }] = await Promise.all([readCluster('cluster/view', { limit: 0 }), readRules(page)]), webhooks = rules.map(webhookOf);
    /** @type {Json[]} */
    const all = view.s3?.targets ?? [];
    const own = all.filter(target => target.bucket === page.bucket && !target.bucket_gone || webhooks.includes(target.name));
    return { state: own.length ? el('ul', { class: 'rules' }, own.map(target => el('li', {}, el('div', {}, describeTarget(target))))) : soft('None') };
  },
};

/** @param {Json} target */
function describeTarget(target) {
  const backlog = target.backlog ? `lacks ${count(target.backlog, 'change')}, the oldest for ${duration(target.oldest_seconds)}` : 'no backlog';
  return [el('p', {}, el('b', {}, target.name), ` (${target.kind}): ${backlog}`), targetTroubles(target)];
}

/** @param {Json} target */
export function targetTroubles(target) {
  const troubles = [
    target.incomplete && 'A failover may lose more, until its first copy or comparison has finished.', target.dropped && `${count(target.dropped, 'event')} dropped.`,
    target.paused && `Paused ${target.paused}.`, target.last_error && `Last error: ${visible(target.last_error)}`,
  ];
  return troubles.filter(Boolean).map(text => el('p', { class: 'small warn name' }, text));
}
