// Modal dialogs.
import { button, el, errorBox, fill, textInput } from './dom.js';

// ask shows a form, and resolves when it is closed. Its action calls run with a signal that ends on
// closing. An error of run keeps the form open. Without an action the dialog only informs. It
// replaces one that is open.
export function ask({ title, body, action, isDangerous, run, dismissal = action ? 'Cancel' : 'Close' }) {
  const closing = new AbortController(), problem = el('div', {});
  const submit = action && el('button', { class: isDangerous ? 'danger' : 'primary' }, action);
  const cancel = button(dismissal, () => dialog.close(), { autofocus: isDangerous });
  const dialog = el('dialog', { 'aria-label': title }, el('form', { onsubmit }, el('h2', {}, title), body, problem, el('div', { class: 'actions' }, cancel, submit)));

  async function onsubmit(event) {
    event.preventDefault();
    if (!submit) return;
    submit.disabled = true;
    fill(problem);
    try {
      await run(closing.signal);
      dialog.close();
    } catch (error) {
      fill(problem, errorBox(error));
      submit.disabled = false;
      submit.focus();
    }
  }

  document.querySelector('dialog[open]')?.close();
  document.body.append(dialog);
  dialog.showModal();
  addEventListener('hashchange', () => dialog.close(), { signal: closing.signal });
  return new Promise(resolve => dialog.addEventListener('close', () => {
    closing.abort();
    dialog.remove();
    resolve();
  }));
}

// copyField shows a text with a button that copies it. Its input may be given another value.
export function copyField(label, value, autofocus = false) {
  const input = textInput({ readonly: true, value, autofocus, 'aria-label': label, onfocus: () => input.select() }), result = el('span', { class: 'small fine', role: 'status' });
  async function copy() {
    input.focus();
    input.select();
    // A page that came over plain HTTP has no navigator.clipboard.
    const copied = await navigator.clipboard?.writeText(input.value).then(() => true, () => false) || document.execCommand('copy');
    result.textContent = copied ? 'Copied.' : 'The browser does not let the page copy. The text is selected: copy it yourself.';
  }
  const node = el('div', { class: 'field' }, el('span', {}, label), el('div', { class: 'joined' }, input, button('Copy', copy, { 'aria-label': `Copy ${label.toLowerCase()}` })), result);
  return {
    node,
    set(text) {
      input.value = text;
      result.textContent = '';
    },
  };
}
