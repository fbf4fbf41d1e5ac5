// The elements that all views are made of. A string always becomes text, never markup.

// el makes an element. An attribute named on... is a listener. Empty attributes and children are left out.
export function el(name, attributes, ...children) {
  const node = document.createElement(name);
  for (const [key, value] of Object.entries(attributes)) {
    if (key.startsWith('on')) node.addEventListener(key.slice(2), value);
    else if (value !== false && value != null) node.setAttribute(key, value === true ? '' : value);
  }
  return fill(node, children);
}

// fill replaces the children of a node.
export function fill(node, ...children) {
  node.replaceChildren(...children.flat(Infinity).filter(Boolean));
  return node;
}

// arrange is fill for lists that change. A child that stays is not touched, so it keeps the focus and a click.
export function arrange(node, children) {
  const wanted = new Set(children);
  for (const child of [...node.children]) if (!wanted.has(child)) child.remove();
  let next = node.firstChild;
  for (const child of children) {
    if (child === next) next = next.nextSibling;
    else node.insertBefore(child, next);
  }
}

const outlines = {
  bucket: 'M4 7c0-4 16-4 16 0s-16 4-16 0l2 12c1 2.6 11 2.6 12 0l2-12',
  folder: 'M3 5h6l2 3h10v11H3Z',
  file: 'M6 3h8l5 5v13H6ZM14 3v5h5',
  image: 'M4 5h16v14H4ZM4 16l5-5 4 4 2-2 5 5M15.5 9h.01',
  video: 'M4 5h16v14H4ZM10 9l5 3-5 3Z',
  audio: 'M9 18V6l10-2v12M9 18a2 2 0 1 1 0-.01M19 16a2 2 0 1 1 0-.01',
  upload: 'M12 16V4M7 9l5-5 5 5M4 20h16',
  download: 'M12 4v12M7 11l5 5 5-5M4 20h16',
  lock: 'M5 11h14v9H5ZM8 11V8a4 4 0 0 1 8 0v3',
  trash: 'M4 7h16M9 7V4h6v3M6 7l1 13h10l1-13',
  refresh: 'M19.5 14a8 8 0 1 1-1-6.5M19 3v5h-5',
  rewind: 'M4.5 14a8 8 0 1 0 1-6.5M5 3v5h5M12.5 8.5V12l2.5 2',
  edit: 'M4 20l1-4L16 5l3 3L8 19ZM14 7l3 3',
  arrow: 'M12 18V6M7 11l5-5 5 5',
  close: 'M6 6l12 12M18 6 6 18',
};

export function icon(name) {
  const [svg, path] = ['svg', 'path'].map(tag => document.createElementNS('http://www.w3.org/2000/svg', tag));
  svg.setAttribute('viewBox', '0 0 24 24');
  svg.setAttribute('class', `icon ${name}`);
  svg.setAttribute('aria-hidden', 'true');
  path.setAttribute('d', outlines[name]);
  return fill(svg, path);
}

export const button = (label, onclick, attributes) => el('button', { type: 'button', onclick, ...attributes }, label);
export const iconButton = (name, label, onclick) => button(icon(name), onclick, { class: 'plain', title: label, 'aria-label': label });
export const heading = (...children) => el('h1', { tabindex: -1 }, children);
export const textInput = attributes => el('input', { type: 'text', autocomplete: 'off', autocapitalize: 'none', spellcheck: 'false', ...attributes });
export const hint = text => text && el('span', { class: 'small soft' }, text);
export const field = (label, input, help) => el('label', { class: 'field' }, el('span', {}, label), input, hint(help));
export const option = (label, input, help) => el('label', { class: 'option' }, input, el('span', {}, label, hint(help)));
export const checkbox = attributes => el('input', { type: 'checkbox', ...attributes });
export const empty = (title, ...advice) => el('div', { class: 'empty' }, el('p', {}, el('b', {}, title)), el('p', { class: 'soft' }, advice));

// select offers a list of [value, label].
export const select = (choices, chosen, attributes) =>
  el('select', { ...attributes }, choices.map(([value, label]) => el('option', { value, selected: value === chosen }, label)));

// table takes its columns as [heading, class].
export const table = (columns, body) =>
  el('table', {}, el('thead', {}, el('tr', {}, columns.map(([label, kind]) => el('th', { scope: 'col', class: kind }, label)))), body);

// unseen is a text for screen readers alone.
export const unseen = text => el('span', { class: 'unseen' }, text);

export const errorText = error => typeof error.code === 'string' ? `${error.message} (${error.code})` : error.message;

// errorBox shows an error. A request that the page has ended itself is none.
export const errorBox = error => error.name !== 'AbortError' && el('p', { class: 'alert', role: 'alert' }, errorText(error));

// showWhenReady fills a node with the result of a promise, or with its error.
export function showWhenReady(node, promise) {
  promise.then(content => fill(node, content), error => fill(node, errorBox(error)));
  return fill(node, el('p', { class: 'soft loading' }, 'Loading…'));
}
