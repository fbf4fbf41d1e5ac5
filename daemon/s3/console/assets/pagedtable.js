// A table of things with names, which has a filter and shows only some rows at a time.
import { button, el, empty, fill, table, textInput } from './dom.js';

const pageSize = 50, fewRows = 5;

// pagedTable calls row for each item when it is first shown. noMatch may return advice for a filter.
export function pagedTable({ items, noun, columns, row, noMatch }) {
  const body = el('tbody', {}), rest = el('div', {}), rows = new Map();
  let limit = pageSize;
  const filter = textInput({ type: 'search', placeholder: 'Filter by name', 'aria-label': `Filter ${noun.replace(/(?<=c)y$/, 'ie')}s by name`, oninput: draw });
  const more = button('Show more', () => {
    limit += pageSize;
    draw();
  }, { class: 'more' });

  function draw() {
    const text = filter.value.trim(), found = items.filter(item => item.name.toLowerCase().includes(text.toLowerCase()));
    fill(body, found.slice(0, limit).map(item => rows.get(item) ?? rows.set(item, row(item)).get(item)));
    fill(rest, !found.length && empty(`No ${noun} has “${text}” in its name.`, noMatch?.(text)));
    more.hidden = found.length <= limit;
  }

  draw();
  return [(noMatch || items.length > fewRows) && el('div', { class: 'tools' }, filter), table(columns, body), rest, more];
}
