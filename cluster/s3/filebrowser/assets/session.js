// Temporary sessions, which a person gets from a provider of OpenID Connect. signin.go is the other end.
// A session is kept in the storage of its tab, which no other origin reads and no request carries. A key's secret never is.
import { noResponse, now, refusalOf } from './relay.js';

/** @typedef {{person: string, keyName: string, accessKey: string, secret: string, token: string, expires: number}} Session */

const sessionItem = 'weedd-session', attemptItem = 'weedd-sign-in', endedItem = 'weedd-ended';
const pagePath = '/ui/files';

/** The names of the providers, by their URLs. @type {Record<string, string>} */
export const providers = JSON.parse(document.body.dataset.providers || '{}');

// The provider's answer leaves the address at once. Otherwise it would be in the history, and in the Referer of requests.
let answer = new URLSearchParams(location.search);
if (answer.has('state')) history.replaceState(null, '', pagePath);

/** @param {string} item @returns {any} null if there is none, or if the browser allows no storage */
function read(item) {
  try {
    return JSON.parse(sessionStorage.getItem(item) ?? 'null');
  } catch {
    return null;
  }
}

/** take reads an item, and removes it. @param {string} item */
function take(item) {
  const value = read(item);
  if (value !== null) sessionStorage.removeItem(item);
  return value;
}

/** @param {object} attempt */
async function call(attempt) {
  const response = await fetch(`${pagePath}/signin`, { method: 'POST', body: JSON.stringify(attempt) }).catch(() => Promise.reject(noResponse()));
  if (!response.ok) throw refusalOf(response.status, await response.text());
  return response.json();
}

/** leaveFor sends the person to a provider, which sends them back to this page. @param {string} issuer */
export async function leaveFor(issuer) {
  const attempt = await call({ issuer, redirect: location.origin + pagePath });
  sessionStorage.setItem(attemptItem, JSON.stringify({ ...attempt, hash: location.hash }));
  location.assign(attempt.url);
}

/** isExpected reports whether sessionsAtHand will have something to say. */
export const isExpected = () => answer.has('state') || read(sessionItem) !== null || read(endedItem) !== null;

/**
 * sessionsAtHand returns the session that this tab has kept, or those of a person who is back from a provider.
 * @returns {Promise<Session[]>}
 */
export async function sessionsAtHand() {
  const brought = answer;
  answer = new URLSearchParams();
  if (take(endedItem)) throw new Error('Your session has ended. Sign in again.');
  if (!brought.has('state')) return [read(sessionItem)];
  const attempt = take(attemptItem);
  if (attempt?.state !== brought.get('state') || (brought.get('iss') ?? attempt.issuer) !== attempt.issuer) {
    throw new Error('This sign-in was not begun in this tab. Sign in again.');
  }
  history.replaceState(null, '', pagePath + attempt.hash);
  const code = brought.get('code');
  if (!code) throw new Error(`${providers[attempt.issuer]} has not signed you in: ${brought.get('error_description') ?? brought.get('error')}`);
  return call({ ...attempt, code });
}

/** keep lets a session survive a reload, until it expires or S3 refuses it. @param {Session} session */
export function keep(session) {
  sessionStorage.setItem(sessionItem, JSON.stringify(session));
  addEventListener('credentialsrefused', end);
  setTimeout(end, Math.max(session.expires - now(), 0)); // a delay far in the past would overflow
}

function end() {
  if (take(sessionItem) === null) return; // it has ended already, or the person has signed out
  sessionStorage.setItem(endedItem, 'true');
  location.reload();
}

/** signOut forgets the session, or the key. */
export function signOut() {
  take(sessionItem);
  location.reload();
}
