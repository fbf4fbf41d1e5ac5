// The view that asks for a key, or sends a person to a provider. It also takes up a session that the tab has kept.
import { button, el, errorBox, field, fill, heading, textInput } from './dom.js';
import { isExpected, keep, leaveFor, providers, sessionsAtHand } from './session.js';

/** @import { Session } from './session.js' */

/** @param {(accessKey: string, secret: string, session?: Session) => Promise<void>} signIn */
export function signInView(signIn) {
  // The inputs have no names, so no form can ever send them.
  const hasProviders = Object.keys(providers).length > 0;
  const accessKey = textInput({ id: 'access-key', autocomplete: 'username', required: true, autofocus: !hasProviders, pattern: '\\s*[!-~]+\\s*' });
  const secret = textInput({ id: 'secret', type: 'password', autocomplete: 'current-password', required: true });
  const problem = el('div', {}), body = el('fieldset', { class: 'stack' });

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
    run(() => signIn(accessKey.value.trim(), secret.value.trim()));
  }

  /** @param {Session} session */
  function use(session) {
    keep(session);
    return signIn(session.accessKey, session.secret, session);
  }

  async function resume() {
    fill(body, el('p', { class: 'soft loading' }, 'Signing in…'));
    const sessions = await sessionsAtHand();
    if (sessions.length === 1) return use(sessions[0]);
    fill(body, el('p', {}, 'Several keys admit ', el('b', {}, sessions[0].person), '. Choose one:'),
      sessions.map(session => button(session.keyName, () => run(() => use(session)), {})));
  }

  const choices = [
    Object.entries(providers).map(([issuer, name]) => button(`Sign in with ${name}`, () => run(() => leaveFor(issuer)), { class: 'primary' })),
    hasProviders && el('p', { class: 'small soft or' }, 'or with a key'),
    el('form', { onsubmit }, field('Access key', accessKey), field('Secret', secret, 'It stays in this tab, and is forgotten when you reload or close it.'),
      el('button', { class: !hasProviders && 'primary' }, 'Sign in')),
    el('p', { class: 'small soft' }, 'No key yet? An admin adds one under ', el('a', { href: '#keys' }, 'Keys'), ', or on a master’s host with ', el('code', {}, 'weedd s3 key add NAME'), '.'),
  ];
  if (isExpected()) run(resume);
  else fill(body, choices);
  return { node: el('section', { class: 'narrow' }, heading('Sign in'), problem, body), title: 'Sign in' };
}
