// Temporary sessions, which a person gets for a key or from a provider of OpenID Connect.
// A session is kept in the storage of its tab, which no other origin reads and no request carries. A key's secret never is.
import { addressOf, noResponse, refusalOf, send } from './relay.js';
import { Client } from './s3.js';

/** @import { Signer } from './signer.js' */
/** @typedef {{person?: string, keyName: string, admin?: boolean, accessKey: string, secret: string, token: string, expires: number}} Session */

const sessionItem = 'weedd-session', attemptItem = 'weedd-sign-in', helperItem = 'weedd-helper';
const pagePath = addressOf('ui/files').pathname;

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

/**
 * sessionOfKey proves the key by a signature. While a master is too old for a session, the result has no token.
 * @param {Signer} key @returns {Promise<Session>}
 */
export async function sessionOfKey(key) {
  try {
    const { bytes } = await send(key, { method: 'POST', path: '/ui/files/session', relay: 'session', raw: true });
    return JSON.parse(new TextDecoder().decode(bytes));
  } catch (error) {
    if (![401, 405].includes(/** @type {{status: number}} */ (error).status)) throw error; // how 0.4.0 refuses the route
    const { keyName } = await new Client(key).listBuckets();
    return { keyName, accessKey: '', secret: '', token: '', expires: 0 };
  }
}

/** @param {string} issuer @returns {Promise<string>} where the person signs in */
async function beginAttempt(issuer) {
  const attempt = await call({ issuer, redirect: location.origin + pagePath });
  sessionStorage.setItem(attemptItem, JSON.stringify({ ...attempt, hash: location.hash }));
  return attempt.url;
}

/** leaveFor sends the person to a provider, which sends them back to this page. @param {string} issuer */
export async function leaveFor(issuer) { location.assign(await beginAttempt(issuer)); }

/**
 * visit is leaveFor in a second tab, so that this one keeps its uploads.
 * @param {string} issuer @param {() => void} onAnswer is called when sessionsAtHand has something to say
 */
export async function visit(issuer, onAnswer) {
  const helper = open('');
  if (!helper) throw new Error('The browser has blocked the tab for the sign-in. Allow it, so that your uploads can go on.');
  const url = await beginAttempt(issuer).catch(error => {
    helper.close();
    throw error;
  });
  const { state } = read(attemptItem);
  new BroadcastChannel(state).onmessage = ({ data }) => {
    answer = new URLSearchParams(data);
    onAnswer();
  };
  helper.sessionStorage.setItem(helperItem, JSON.stringify(state));
  helper.opener = null; // the provider must not steer this tab
  helper.location.assign(url);
}

/** isBack reports whether a provider has sent an answer that sessionsAtHand has not taken yet. */
export const isBack = () => answer.has('state');

/** @returns {Session | null} */
export const keptSession = () => isBack() ? null : read(sessionItem);

/**
 * sessionsAtHand returns those of a person who is back from a provider.
 * @returns {Promise<Session[]>}
 */
export async function sessionsAtHand() {
  const brought = answer;
  answer = new URLSearchParams();
  const attempt = take(attemptItem);
  if (attempt?.state !== brought.get('state') || (brought.get('iss') ?? attempt.issuer) !== attempt.issuer) {
    throw new Error('This sign-in was not begun in this tab. Sign in again.');
  }
  history.replaceState(null, '', pagePath + attempt.hash);
  const code = brought.get('code');
  if (!code) throw new Error(`${providers[attempt.issuer]} has not signed you in: ${brought.get('error_description') ?? brought.get('error')}`);
  return call({ ...attempt, code });
}

/** keep lets a session survive a reload. @param {Session} session */
export function keep(session) {
  try {
    if (session.token) sessionStorage.setItem(sessionItem, JSON.stringify(session));
  } catch { /* the browser allows no storage, so a reload signs out */ }
}

export const forget = () => take(sessionItem);

/** signOut forgets the session, the key and the token. */
export function signOut() {
  forget();
  location.reload();
}

if (answer.has('state') && take(helperItem) === answer.get('state')) { // this is the second tab of visit
  new BroadcastChannel(answer.get('state') ?? '').postMessage(String(answer));
  answer = new URLSearchParams();
  close();
}
