// The view that asks for a key or the admin's token, or sends a person to a provider.
import { offerAdminKey } from './adminkey.js';
import { button, el, errorBox, field, fill, heading, textInput } from './dom.js';
import { holdsToken, may, printsToken, useToken } from './person.js';
import { isBack, leaveFor, providers, sessionsAtHand, visit } from './session.js';

/** @import { Session } from './session.js' */

// A token is that of a store with S3 alone, or a JWT.
const tokenPrefix = 'weedd-admin-', tokenForm = /^(Bearer )?(weedd-admin-[0-9a-f]{64}|[\w-]+\.[\w-]+\.[\w-]+)$/;

const accessKeyForm = /^[!-~]+$/;
const unknownAccessKey = 'No key has this access key. Give the access key, and not the key’s name; weedd s3 key list shows both.';

/** A name with a comma or a slash makes the signature unreadable. @param {{code?: string, message: string}} error */
const isUnknown = ({ code, message }) => code === 'AuthorizationHeaderMalformed' || code === 'InvalidAccessKeyId' && message.includes('does not exist');

/**
 * @typedef {object} SignIn
 * @property {(accessKey: string, secret: string) => Promise<void>} withKey
 * @property {(session: Session) => void} withSession
 * @property {() => void} withToken is called when the master has accepted it
 * @property {boolean} hasEnded says that a session came before
 * @property {boolean} isUploading
 */

/** @param {SignIn} signIn */
export function signInView({ withKey, withSession, withToken, hasEnded, isUploading }) {
  // The inputs have no names, so no form can ever send them.
  const hasProviders = Object.keys(providers).length > 0;
  const accessKey = textInput({ id: 'access-key', autocomplete: 'username', autofocus: !hasProviders });
  const secret = textInput({ id: 'secret', type: 'password', autocomplete: 'current-password', required: true });
  const ended = `Your session has ended. Sign in again${isUploading ? ', and your uploads go on' : ''}.`;
  const problem = el('div', {}, hasEnded && el('p', { role: 'alert' }, ended)), body = el('fieldset', { class: 'stack' });

  /** run does some work, while nothing else can be pressed. @param {() => Promise<unknown>} work */
  async function run(work) {
    const focused = /** @type {HTMLElement} */ (document.activeElement);
    body.disabled = true;
    fill(problem);
    await work().catch(error => {
      if (!body.contains(accessKey)) fill(body, choices);
      fill(problem, errorBox(error));
    });
    body.disabled = false;
    if (body.contains(focused)) focused.focus();
  }

  /** @param {SubmitEvent} event */
  function onsubmit(event) {
    event.preventDefault();
    run(async () => {
      const id = accessKey.value.trim(), text = secret.value.trim();
      if (tokenForm.test(text) && (!id || text.startsWith(tokenPrefix))) return useToken(text).then(withToken);
      if (!id) throw new Error('Give the access key too. Only the admin’s token needs none.');
      if (!accessKeyForm.test(id)) throw new Error(unknownAccessKey);
      return withKey(id, text).catch(error => Promise.reject(isUnknown(error) ? new Error(unknownAccessKey) : error));
    });
  }

  async function resume() {
    fill(body, el('p', { class: 'soft loading' }, 'Signing in…'));
    const sessions = await sessionsAtHand();
    if (sessions.length === 1) return withSession(sessions[0]);
    fill(body, el('p', {}, 'Several keys admit ', el('b', {}, sessions[0].person), '. Choose one:'),
      sessions.map(session => button(session.keyName, () => withSession(session), {})));
  }

  const offersKey = holdsToken() || may.operate && !hasEnded;
  const howToBegin = may.giveToken && printsToken ? ['give the token from ', el('code', {}, 'weedd token'), ' as the secret.']
    : ['run ', el('code', {}, 'weedd s3 key add NAME --admin'), ' on a master’s host or in its container.'];
  const choices = [
    offersKey && offerAdminKey(withKey, run),
    Object.entries(providers).map(([issuer, name]) => button(`Sign in with ${name}`, () => run(() => isUploading ? visit(issuer, () => run(resume)) : leaveFor(issuer)), { class: 'primary' })),
    hasProviders && el('p', { class: 'small soft or' }, 'or with a key'),
    el('form', { onsubmit }, field('Access key', accessKey), field('Secret', secret, 'It is never stored.'),
      el('button', { class: !hasProviders && !offersKey && 'primary' }, 'Sign in')),
    el('p', { class: 'small soft' }, may.manage ? ['Keys for applications are under ', el('a', { href: '#keys' }, 'Keys'), '.']
      : ['No key yet? Ask an admin. If that is you, ', howToBegin]),
  ];
  if (isBack()) run(resume);
  else fill(body, choices);
  return { node: el('section', { class: 'narrow' }, heading('Sign in'), problem, body), title: 'Sign in' };
}
