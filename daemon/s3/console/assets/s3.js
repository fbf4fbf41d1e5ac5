// The operations of S3 that the page uses. An object is named by {bucket, key, version}.
import { now, Refusal, send } from './relay.js';
import { escape, escapePath } from './signer.js';
import { fitsXML, tag } from './xml.js';

const { port, publicUrl } = document.body.dataset;
const endpoint = new URL(publicUrl || `${location.protocol}//${location.hostname}:${port}`);

// address is where browsers and other clients reach S3.
export const address = endpoint.origin;

const pathOf = ({ bucket = '', key }) => key === undefined ? `/${bucket}` : `/${bucket}/${key}`;
const decodeKey = text => text && decodeURIComponent(text);
const foldersOf = xml => xml.all('CommonPrefixes').map(e => ({ key: decodeKey(e.text('Prefix')), isFolder: true }));

const entryOf = e => ({
  key: decodeKey(e.text('Key')), size: Number(e.text('Size') ?? 0), modified: new Date(e.text('LastModified')),
  version: e.text('VersionId'), isLatest: e.text('IsLatest') === 'true', isDeleted: e.name === 'DeleteMarker',
});

export class Client {
  #signer;
  #signal;

  constructor(signer, signal) {
    this.#signer = signer;
    this.#signal = signal;
  }

  // expires is when the session ends, in milliseconds; undefined for a key.
  get expires() { return this.#signer.expires; }

  // until returns a client whose requests end with a signal; without one, they never do.
  until(signal) { return new Client(this.#signer, signal); }

  send(method, target, { query, ...rest } = {}) {
    return send(this.#signer, { method, path: pathOf(target), query: { versionId: target.version, ...query }, signal: this.#signal, ...rest });
  }

  async #get(target, query) { return (await this.send('GET', target, { query })).xml; }

  // listBuckets gives a bucket folders if the key may list only those.
  async listBuckets(prefix) {
    const xml = await this.#get({}, { 'x-weedd-public-by': '', prefix });
    const buckets = xml.all('Buckets').flatMap(e => e.all('Bucket'))
      .map(e => ({ name: e.text('Name'), created: new Date(e.text('CreationDate')), publicBy: e.text('PublicBy'), folders: e.all('Folder').map(folder => decodeKey(folder.content)) }));
    return { keyName: xml.text('Owner', 'DisplayName'), buckets, mayNotCreate: xml.text('MayNotCreate') === 'true' };
  }

  async folders(bucket) { return (await this.listBuckets(bucket)).buckets.find(({ name }) => name === bucket)?.folders ?? []; }

  // usage is that of the whole bucket. It needs the right to list the bucket, or the folder if one is given.
  async usage(bucket, folder = '') {
    const { headers } = await this.send('HEAD', { bucket }, { query: { 'x-weedd-folder': folder || null } });
    const number = name => Number(headers.get('x-weedd-' + name) ?? 0);
    return {
      objects: number('objects'), oldVersions: number('old-versions'), uploads: number('uploads'), bytes: number('bytes'),
      quotaBytes: number('quota-bytes'), quotaObjects: number('quota-objects'),
      publicBy: headers.get('x-weedd-public-by'), websiteURL: headers.get('x-weedd-website-url'), isReplica: headers.has('x-weedd-replica'),
    };
  }

  createBucket(bucket, withLock) {
    return this.send('PUT', { bucket }, { headers: { 'x-amz-bucket-object-lock-enabled': withLock ? 'true' : null } });
  }

  // versioning returns "Enabled", "Suspended" or "".
  async versioning(bucket) { return (await this.#get({ bucket }, { versioning: '' })).text('Status') ?? ''; }

  setVersioning(bucket, status) {
    return this.send('PUT', { bucket }, { query: { versioning: '' }, body: tag('VersioningConfiguration', [tag('Status', status)]) });
  }

  // defaultLock fails for a bucket without object lock.
  async defaultLock(bucket) {
    const xml = await this.#get({ bucket }, { 'object-lock': '' });
    const field = name => xml.text('Rule', 'DefaultRetention', name);
    return { mode: field('Mode'), days: field('Days'), years: field('Years') };
  }

  // listObjects returns a page of entries. If there are more, next has the parameters that ask for them.
  async listObjects(bucket, query) {
    const xml = await this.#get({ bucket }, { 'list-type': 2, 'encoding-type': 'url', ...query });
    const token = xml.text('NextContinuationToken');
    return { entries: [...foldersOf(xml), ...xml.all('Contents').map(entryOf)], next: token && { 'continuation-token': token } };
  }

  // listVersions is listObjects with all versions and delete markers.
  async listVersions(bucket, query) {
    const xml = await this.#get({ bucket }, { versions: '', 'encoding-type': 'url', ...query });
    const next = xml.text('IsTruncated') === 'true' && { 'key-marker': decodeKey(xml.text('NextKeyMarker')), 'version-id-marker': xml.text('NextVersionIdMarker') };
    return { entries: [...foldersOf(xml), ...xml.all('Version', 'DeleteMarker').map(entryOf)], next };
  }

  // listUploads returns the first multipart uploads that are neither completed nor aborted.
  async listUploads(bucket, prefix) {
    const xml = await this.#get({ bucket }, { uploads: '', prefix, 'encoding-type': 'url', 'max-uploads': 100 });
    const uploads = xml.all('Upload').map(e => ({ key: decodeKey(e.text('Key')), uploadId: e.text('UploadId'), begun: new Date(e.text('Initiated')) }));
    return { uploads, hasMore: xml.text('IsTruncated') === 'true' };
  }

  async head(object) {
    const { headers } = await this.send('HEAD', object).catch(async error => {
      if (error.status === 400) await this.read(object, { headers: { range: 'bytes=0-0' } }); // only its refusal has words, as for an object with a client's key
      throw error;
    });
    return headers;
  }

  async read(object, options) { return (await this.send('GET', object, { ...options, raw: true })).bytes; }

  // restore makes a copy of a version the current one.
  restore({ bucket, key, version }) {
    return this.send('PUT', { bucket, key }, { headers: { 'x-amz-copy-source': `${escapePath(`${bucket}/${key}`)}?versionId=${escape(version)}` } });
  }

  // delete deletes a bucket, an object or a version.
  delete(target) { return this.send('DELETE', target); }

  // deleteMany deletes up to 1,000 {key, version}, and returns {key, error} for each that stays.
  async deleteMany(bucket, all) {
    const refused = [], objects = all.filter(({ key }) => fitsXML(key)).map(({ key, version }) => tag('Object', [tag('Key', key), version ? tag('VersionId', version) : '']));
    if (objects.length) {
      const { xml } = await this.send('POST', { bucket }, { query: { delete: '' }, body: tag('Delete', [tag('Quiet', true), ...objects]) });
      refused.push(...xml.all('Error').map(e => ({ key: e.text('Key'), error: new Refusal(e.text('Message'), 200, e.text('Code')) })));
    }
    for (const { key, version } of all.filter(({ key }) => !fitsXML(key))) {
      await this.delete({ bucket, key, version }).catch(error => refused.push({ key, error }));
    }
    return refused;
  }

  // link returns an address at the port of S3 that is valid for some seconds.
  link(object, seconds, query) {
    const request = { method: 'GET', host: endpoint.host, path: pathOf(object), query: { versionId: object.version, ...query } };
    return address + this.#signer.presign(request, seconds, now());
  }
}
