// Signatures of version 4. A request is {method, host, path, query, headers, service}; its path is not escaped.
import { hex, hmac, sha256 } from './sha256.js';

const algorithm = 'AWS4-HMAC-SHA256';

export const escape = text => encodeURIComponent(text).replace(/[!'()*]/g, c => '%' + c.charCodeAt(0).toString(16).toUpperCase());
export const escapePath = path => escape(path).replaceAll('%2F', '/');

// sorted returns the entries of an object that have a value, by name.
const sorted = object => Object.entries(object ?? {}).filter(([, value]) => value != null).sort(([a], [b]) => a < b ? -1 : 1);

const canonicalQuery = query => sorted(query).map(([name, value]) => `${escape(name)}=${escape(value)}`).join('&');
const timestamp = millis => new Date(millis).toISOString().replace(/[-:]|\.\d+/g, '');
const scope = (time, service = 's3') => [time.slice(0, 8), 'us-east-1', service, 'aws4_request'];

// Signer is the only holder of the secret.
export class Signer {
  #accessKey;
  #secret;
  #token;

  // A temporary session has a token, and the time at which it expires.
  constructor(accessKey, secret, { token, expires } = {}) {
    this.#accessKey = accessKey;
    this.#secret = secret;
    this.#token = token;
    this.expires = expires;
  }

  // sign returns the target and the headers to send. The names of headers must be in lower case.
  sign(request, payloadHash, millis) {
    const time = timestamp(millis);
    const headers = Object.fromEntries(sorted({ ...request.headers, 'x-amz-date': time, 'x-amz-content-sha256': payloadHash, 'x-amz-security-token': this.#token }));
    const signed = sorted({ ...headers, host: request.host });
    const signature = this.#signature(request, signed, payloadHash, time);
    headers.authorization = `${algorithm} Credential=${this.#credential(time, request.service)}, SignedHeaders=${signed.map(([name]) => name).join(';')}, Signature=${signature}`;
    const query = canonicalQuery(request.query);
    return { target: escapePath(request.path) + (query && '?' + query), headers };
  }

  // presign returns the target of a link that is valid for some seconds.
  presign(request, seconds, millis) {
    const time = timestamp(millis);
    const query = {
      ...request.query, 'X-Amz-Algorithm': algorithm, 'X-Amz-Credential': this.#credential(time),
      'X-Amz-Date': time, 'X-Amz-Expires': seconds, 'X-Amz-SignedHeaders': 'host', 'X-Amz-Security-Token': this.#token,
    };
    const signature = this.#signature({ ...request, query }, [['host', request.host]], 'UNSIGNED-PAYLOAD', time);
    // A browser would resolve the segments "." and "..". With escaped slashes the path is one segment.
    const path = /\/\.\.?(\/|$)/.test(request.path) ? '/' + escape(request.path.slice(1)) : escapePath(request.path);
    return `${path}?${canonicalQuery(query)}&X-Amz-Signature=${signature}`;
  }

  #credential(time, service) {
    return [this.#accessKey, ...scope(time, service)].join('/');
  }

  #signature({ method, path, query, service }, headers, payloadHash, time) {
    const lines = headers.map(([name, value]) => `${name}:${String(value).trim().replace(/ +/g, ' ')}\n`).join('');
    const canonical = [method, escapePath(path), canonicalQuery(query), lines, headers.map(([name]) => name).join(';'), payloadHash].join('\n');
    const key = scope(time, service).reduce((key, step) => hmac(key, step), 'AWS4' + this.#secret);
    return hex(hmac(key, [algorithm, time, scope(time, service).join('/'), hex(sha256(canonical))].join('\n')));
  }
}
