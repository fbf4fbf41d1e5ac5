// The formats that the page shows as pictures, video or sound. None of them can contain a script.

const types = new Map(Object.entries({
  jpg: 'image/jpeg', jpeg: 'image/jpeg', png: 'image/png', gif: 'image/gif', webp: 'image/webp', avif: 'image/avif', bmp: 'image/bmp',
  mp4: 'video/mp4', m4v: 'video/mp4', webm: 'video/webm', mov: 'video/quicktime',
  mp3: 'audio/mpeg', m4a: 'audio/mp4', ogg: 'audio/ogg', opus: 'audio/ogg', wav: 'audio/wav', flac: 'audio/flac',
}));

// mediaType returns one of those types, by the stored type or else by the key; undefined for other files.
export function mediaType(key, storedType = '') {
  const stored = storedType.split(';')[0].trim().toLowerCase();
  return [...types.values()].find(type => type === stored) ?? types.get(key.match(/\.(\w+)$/)?.[1].toLowerCase());
}
