// What the person at this page may use, and the way to the master's own routes. The masters decide each request anew.
import { credentials } from './credentials.js';
import { addressOf, noResponse, Refusal, refusalOf, send } from './relay.js';

/** @import { Session } from './session.js' */
/** @typedef {{query?: Record<string, string | number>, body?: string, signal?: AbortSignal, headers?: Record<string, string>}} Call */

// The token cannot be revoked, so it is in this variable alone.
let token = '';
/** @type {Session | undefined} */
let session;
// What the token or the browser's address gives.
let isOperator = false, isMonitor = false;
// The console's own port or a proxy may lack the routes for a token.
let isTokenAsked = false;

export const may = {
  get files() { return session !== undefined; },
  /** Keys and quotas, and a look at targets and backups. */
  get manage() { return isOperator || session?.admin === true; },
  /** What only the token or an admin's address may. */
  get operate() { return isOperator; },
  get giveToken() { return isTokenAsked; },
  get watch() { return isMonitor || this.manage; },
};

/** person tells of each change of may by the event "change". */
export const person = new EventTarget();
/** Without access.s3_only, weedd token prints none, and a token is one that the operator has signed. */
export const printsToken = document.body.dataset.hasToken === 'true';
export const holdsToken = () => token !== '';

/** @param {Session} [next] */
export function useSession(next) {
  session = next;
  person.dispatchEvent(new Event('change'));
}

/** @param {string} method @param {string} path @param {Call} call */
function fetchUnsigned(method, path, { query = {}, body, signal, headers: more }, bearer = token) {
  const address = addressOf(path), headers = { 'content-type': 'application/json', ...more, ...bearer && { authorization: `Bearer ${bearer}` } };
  for (const [name, value] of Object.entries(query)) address.searchParams.set(name, String(value));
  return fetch(address, { method, headers, body, signal }).catch(() => Promise.reject(signal?.reason ?? noResponse()));
}

// askAsAdmin sends an empty question, which needs no leader. Only an admin gets far enough to be told that it is bad.
/** @param {string} bearer */
const askAsAdmin = bearer => fetchUnsigned('POST', 'cluster/s3/explain', { body: '{}' }, bearer);
const admitted = 400;

/** learnRightsOfAddress tries the routes themselves, because a proxy may pass only some. */
export async function learnRightsOfAddress() {
  const [asAdmin, asMonitor] = await Promise.all([askAsAdmin(''), fetchUnsigned('GET', 'cluster/status', {})].map(call => call.catch(() => null)));
  isOperator = asAdmin?.status === admitted;
  isTokenAsked = asAdmin?.status === 401;
  isMonitor = asMonitor?.headers.get('content-type')?.includes('json') === true && asMonitor.ok;
}

/** useToken fails unless the master accepts the token. @param {string} text */
export async function useToken(text) {
  const bearer = text.trim().replace(/^Bearer /, ''), response = await askAsAdmin(bearer);
  if (response.status === 401) throw new Refusal('The master does not accept this token.', 401);
  if (response.status === 404) throw new Refusal('This address takes only keys. On a master’s host, weedd s3 key add NAME --admin makes one for an admin.', 404);
  if (response.status !== admitted) throw refusalOf(response.status, await response.text());
  token = bearer;
  isOperator = true;
  person.dispatchEvent(new Event('change'));
}

/**
 * callMaster returns the text that a route of the master's port answers.
 * @param {string} method @param {string} path without its first slash @param {Call} call
 */
export async function callMaster(method, path, call) {
  if (session?.admin && !isOperator) {
    const { bytes } = await send(credentials, { ...call, method, path: `/${path}`, relay: 'admin', raw: true });
    return new TextDecoder().decode(bytes);
  }
  const response = await fetchUnsigned(method, path, call), text = await response.text();
  if (!response.ok) throw refusalOf(response.status, text);
  return text;
}
