// Names, numbers and times as people read them.

const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB'];

export function bytes(n) {
  let unit = 0;
  for (; n >= 1000 && unit < units.length - 1; unit++) n /= 1024;
  return `${Number(n.toPrecision(3))}\u00a0${units[unit]}`;
}

export const number = n => n.toLocaleString('en');
export const count = (n, noun) => `${number(n)} ${noun}${n === 1 ? '' : 's'}`;

export function duration(seconds) {
  if (seconds < 120) return count(seconds, 'second');
  if (seconds >= 3 * 86400) return count(Math.floor(seconds / 86400), 'day');
  return seconds < 7200 ? count(Math.round(seconds / 60), 'minute') : count(Math.round(seconds / 3600), 'hour');
}

// time returns a time in the browser's zone, to the minute or to the second.
export function time(date, withSeconds) {
  const local = new Date(date - date.getTimezoneOffset() * 60000).toISOString();
  return local.slice(0, withSeconds ? 19 : 16).replace('T', ' ');
}

// visible spells out what would hide in a name or reorder it: control characters, marks of direction,
// and spaces at its ends.
export function visible(name) {
  const code = c => `‹U+${c.codePointAt(0).toString(16).toUpperCase().padStart(4, '0')}›`;
  return name.replace(/[\p{Cc}\p{Bidi_Control}\u200b\u2028\u2029\ufeff]/gu, code).replace(/^ +| +$/g, spaces => '␣'.repeat(spaces.length)) || '(no name)';
}

// baseName returns what follows the last slash of a key.
export const baseName = key => key.slice(key.lastIndexOf('/') + 1);
