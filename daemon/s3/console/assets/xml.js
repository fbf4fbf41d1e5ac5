// The XML of S3. DOMParser would refuse the control characters that a key may have, and the page's
// policy forbids it.

const entities = { lt: '<', gt: '>', amp: '&', quot: '"', apos: "'" };

const decode = text => text.replace(/&(?:#(x?)([\da-f]+)|(\w+));/gi, (all, isHex, number, name) =>
  name ? entities[name] ?? all : String.fromCodePoint(parseInt(number, isHex ? 16 : 10)));

class Element {
  children = [];
  content = '';

  constructor(name) { this.name = name; }

  all(...names) { return this.children.filter(child => names.includes(child.name)); }

  // text returns the content of the first element on a path of names; undefined if there is none.
  text(name, ...rest) { return name ? this.all(name)[0]?.text(...rest) : this.content; }
}

// parse returns the root of a document; an element without a name if there is none.
export function parse(text) {
  const open = [new Element('')];
  for (const [, closes, name, rest, content] of text.matchAll(/<(\/?)([^\s<>/]+)([^<>]*)>|([^<]+)/g)) {
    if (content) {
      open.at(-1).content += decode(content);
    } else if (closes) {
      if (open.length > 1) open.pop();
    } else if (!/^[?!]/.test(name)) {
      const element = new Element(name);
      open.at(-1).children.push(element);
      if (!rest.endsWith('/')) open.push(element);
    }
  }
  return open[0].children[0] ?? open[0];
}

// tag returns an element with a text, or with a list of elements.
export function tag(name, content) {
  const inner = Array.isArray(content) ? content.join('') : String(content).replace(/[<>&\t\n\r]/g, c => `&#${c.charCodeAt(0)};`);
  return `<${name}>${inner}</${name}>`;
}

// fitsXML reports whether a document can carry a text.
export const fitsXML = text => !/[\0-\x08\x0b\x0c\x0e-\x1f\ufffe\uffff]/.test(text);
