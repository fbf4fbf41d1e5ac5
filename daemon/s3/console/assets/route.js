// The part of the address after "#". It says what the page shows, so links and the back button work.
// A place is {bucket, prefix, filter, deleted, deep, sort, key, version} or {bucket, settings}, as in #/photos/2026/?name=cat.jpg.

export function href({ bucket, prefix = '', filter = '', deleted = false, deep = false, sort = '', settings = false, key = undefined, version = undefined }) {
  if (!bucket) return '#/';
  const query = new URLSearchParams();
  if (filter) query.set('filter', filter);
  if (deleted) query.set('deleted', '1');
  if (deep) query.set('deep', '1');
  if (sort) query.set('sort', sort);
  if (settings) query.set('settings', '1');
  if (key !== undefined) query.set('name', key.slice(prefix.length));
  if (key !== undefined && version) query.set('version', version);
  const path = encodeURIComponent(`${bucket}/${prefix}`).replaceAll('%2F', '/');
  return `#/${path}${String(query) && '?' + query}`;
}

// currentPlace returns the place in the address, or {page, name} for a page of admins.
export function currentPlace() {
  const [, page, bucket, path = '', search] = location.hash.match(/^#?([^/?]*)\/?([^/?]*)\/?([^?]*)\??(.*)$/s);
  if (page) return { page, name: decode(bucket) };
  const query = new URLSearchParams(search), prefix = decode(path && !path.endsWith('/') ? path + '/' : path);
  return {
    bucket: decode(bucket).split('/')[0], prefix, filter: query.get('filter') ?? '', deleted: query.has('deleted'),
    deep: query.has('deep'), sort: query.get('sort') ?? '', settings: query.has('settings'),
    key: query.has('name') && prefix + query.get('name') || undefined, version: query.get('version') ?? undefined,
  };
}

// decode leaves a text as it is if somebody has typed a bare percent sign into it.
function decode(text) {
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
}

export function go(place) { location.hash = href(place); }
