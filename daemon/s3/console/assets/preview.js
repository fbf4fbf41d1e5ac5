// The preview of an object. What is no picture, video or sound is shown as text, also HTML and SVG.
import { el } from './dom.js';
import { bytes } from './format.js';
import { mediaType } from './mediatype.js';

const maxText = 64 << 10, maxMedia = 32 << 20;

// The gateway scales down pictures of these types. That pays off above a size.
const scalable = ['image/jpeg', 'image/png'], scaleAbove = 1 << 20;

const none = text => el('p', { class: 'soft small' }, text);

export async function preview(client, object, headers, signal) {
  const size = Number(headers.get('content-length')), type = mediaType(object.key, headers.get('content-type'));
  if (!size) return none('The object is empty.');
  if (!type) return textPreview(await client.read(object, { headers: { range: `bytes=0-${maxText - 1}` } }), size);
  if (size > maxMedia) return none(`No preview above ${bytes(maxMedia)}. “Open” shows it in a tab of its own.`);
  const scaled = scalable.includes(type) && size > scaleAbove && await client.read(object, { query: { width: 960 } }).catch(() => null);
  return mediaPreview(scaled || await client.read(object), type, signal);
}

function textPreview(start, size) {
  const text = new TextDecoder().decode(start, { stream: true }); // the last character may be incomplete
  if (/[\0\ufffd]/.test(text)) return none('No preview for this kind of file.');
  return [el('pre', { tabindex: 0, role: 'group', 'aria-label': 'Content' }, text), size > maxText && none(`These are the first ${bytes(maxText)}.`)];
}

// mediaPreview makes a blob, which has this page's origin. So its type must be one of mediatype.js.
function mediaPreview(content, type, signal) {
  signal.throwIfAborted();
  const src = URL.createObjectURL(new Blob([content], { type })), kind = type.split('/')[0];
  signal.addEventListener('abort', () => URL.revokeObjectURL(src));
  const onerror = event => event.target.replaceWith(none('The browser cannot show this file.'));
  return kind === 'image' ? el('img', { src, alt: 'Preview', onerror }) : el(kind, { src, controls: true, 'aria-label': 'Preview', onerror });
}
