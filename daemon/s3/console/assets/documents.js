// The settings of a bucket as documents. The page works on the JSON that the aws command has for them, and S3 takes XML.
/** @import { Client } from './s3.js' */
import { parse, tag } from './xml.js';

/** @typedef {Record<string, any>} Json */
/** @typedef {{name: string, content: string, children: XmlElement[]}} XmlElement */

// These elements may be repeated in their parent. JSON has them in a list, whose name ends with an s.
const repeated = new Set([
  'LifecycleConfiguration/Rule', 'And/Tag', 'TagSet/Tag', 'AccessControlList/Grant',
  'CORSConfiguration/CORSRule', 'CORSRule/AllowedOrigin', 'CORSRule/AllowedMethod', 'CORSRule/AllowedHeader', 'CORSRule/ExposeHeader',
  ...['Queue', 'Topic', 'CloudFunction'].flatMap(kind => [`NotificationConfiguration/${kind}Configuration`, `${kind}Configuration/Event`]), 'S3Key/FilterRule',
]);
const numbers = /Days|Years|Seconds|ObjectSize|NewerNoncurrentVersions/;
const flags = /^(Block|Ignore|Restrict)Public|^ExpiredObjectDeleteMarker$/;

/**
 * @param {XmlElement} element
 * @returns {any}
 */
function fromXML({ name, content, children }) {
  if (!children.length && name !== 'Filter') {
    if (flags.test(name)) return content === 'true';
    return numbers.test(name) && Number.isSafeInteger(Number(content)) ? Number(content) : content;
  }
  /** @type {Json} */
  const object = {};
  for (const child of children) {
    if (repeated.has(`${name}/${child.name}`)) (object[child.name + 's'] ??= []).push(fromXML(child));
    else object[child.name] = fromXML(child);
  }
  return object;
}

/**
 * toXML writes every field, also those that the page does not know. S3 then refuses what it does not know either.
 * @param {string} name
 * @param {unknown} value
 * @returns {string}
 */
export function toXML(name, value) {
  if (!/^[a-z]\w*$/i.test(name)) throw new Error(`S3 has no field “${name}”.`);
  if (value == null) return '';
  if (Array.isArray(value)) return value.map(item => toXML(name.replace(/s$/, ''), item)).join('');
  return tag(name, typeof value === 'object' ? Object.entries(value).map(([field, inner]) => toXML(field, inner)) : value);
}

/**
 * parseJSON reads an object that somebody has typed.
 * @param {string} text
 * @returns {Json}
 */
export function parseJSON(text) {
  let value;
  try {
    value = JSON.parse(text);
  } catch (error) {
    throw new Error(`This is not valid JSON. ${/** @type {Error} */ (error).message}.`, { cause: error });
  }
  if (value?.constructor !== Object) throw new Error('The JSON must be one object, in { and }.');
  return value;
}

/** @param {unknown} value */
export const formatJSON = value => JSON.stringify(value, null, 2);

/**
 * A Stored is a setting as it was read.
 * @typedef {object} Stored
 * @property {string} text is empty if the bucket lacks the setting
 * @property {Json} json is the text read as XML
 * @property {Map<string, string>} headers
 * @property {(body: string | null, headers?: Json) => Promise<void>} save replaces the setting; null deletes it
 */

/**
 * @param {Client} client
 * @param {string} bucket
 * @param {string} resource is the parameter that names the setting, such as "cors"
 * @param {{key: string, version?: string}} [object] has the setting, in place of the bucket
 * @returns {Promise<Stored>}
 */
export async function readSetting(client, bucket, resource, object) {
  const query = { [resource]: '' }, target = { bucket, ...object };

  async function get() {
    try {
      const { bytes, headers } = await client.send('GET', target, /** @type {Json} */ ({ query, raw: true }));
      return { text: new TextDecoder().decode(bytes), headers };
    } catch (/** @type {any} */ error) {
      if (error.status !== 404 || !error.code || error.code === 'NoSuchBucket') throw error;
      return { text: '', headers: new Map() };
    }
  }

  const { text, headers } = await get();
  return {
    text, headers, json: fromXML(parse(text)) || {},
    async save(body, sent) {
      // S3 replaces a setting as a whole and without a condition, so a form that was open for long would undo the work of others.
      if ((await get()).text !== text) throw new Error('Somebody has changed this setting meanwhile. Cancel to see how it is now.');
      await client.until().send(body === null ? 'DELETE' : 'PUT', target, /** @type {Json} */ ({ query, body, headers: sent }));
    },
  };
}
