// The form that asks for a key.
import { el, errorBox, field, fill, heading, textInput } from './dom.js';

export function signInView(signIn) {
  // The inputs have no names, so no form can ever send them.
  const accessKey = textInput({ id: 'access-key', autocomplete: 'username', required: true, autofocus: true, pattern: '\\s*[!-~]+\\s*' });
  const secret = textInput({ id: 'secret', type: 'password', autocomplete: 'current-password', required: true });
  const submit = el('button', { class: 'primary' }, 'Sign in'), problem = el('div', {});

  async function onsubmit(event) {
    event.preventDefault();
    submit.disabled = true;
    fill(problem);
    await signIn(accessKey.value.trim(), secret.value.trim()).catch(error => fill(problem, errorBox(error)));
    submit.disabled = false;
  }

  const node = el('section', { class: 'narrow' }, heading('Sign in'),
    el('form', { onsubmit }, field('Access key', accessKey), field('Secret', secret, 'It stays in this tab, and is forgotten when you reload or close it.'), problem, submit),
    el('p', { class: 'small soft' }, 'No key yet? An admin adds one under ', el('a', { href: '#keys' }, 'Keys'), ', or on a master’s host with ', el('code', {}, 'weedd s3 key add NAME'), '.'));
  return { node, title: 'Sign in' };
}
