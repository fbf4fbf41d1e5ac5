// The files of a collection are fetched only on request, and only by an admin: the page itself has no
// file id. Requests use POST, because over plain HTTP only then does a browser say which page calls.
// What users have stored becomes text or pixels, never markup.
(() => {
  const pageFiles = 50;
  const pictureSize = 96; // pixels, as the master sends them
  const pictureJobs = 4;
  const $ = selector => document.querySelector('#stored ' + selector);
  const section = () => document.querySelector('#stored');
  const button = name => $(`[data-go="${name}"]`);
  let query, cursors, next, loading; // cursors has the start of each page up to the one that is shown

  function element(tag, className, ...children) {
    const node = document.createElement(tag);
    node.className = className;
    node.append(...children);
    return node;
  }

  function formatBytes(n) {
    let unit = 0;
    for (; n >= 1000 && unit < 5; unit++) n /= 1024;
    return `${Number(n.toPrecision(3))} ${['B', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB'][unit]}`;
  }

  const formatTime = time => time.slice(0, 16).replace('T', ' ') + ' UTC';
  const escapeControls = text => text.replace(/[\p{Cc}\p{Bidi_Control}]/gu, c => '\\u' + c.charCodeAt(0).toString(16).padStart(4, '0'));
  const say = (text, problems = []) => $('[role="status"]').replaceChildren(
    element('p', 'soft', text), ...[...problems].map(problem => element('p', 'warn', problem)));

  function row(file) {
    const facts = file.fault ? [] : [formatBytes(file.size), file.time && formatTime(file.time), file.expires && 'expires ' + formatTime(file.expires)];
    const picture = element('span', 'picture');
    const item = element('li', '', picture, element('div', '',
      file.fault ? element('b', 'error', file.fault) : file.name ? element('bdi', 'name', escapeControls(file.name)) : element('span', 'soft', 'no name'),
      element('p', 'small soft', element('code', '', file.fid), ...facts.filter(Boolean).flatMap(fact => [' ', element('span', '', fact)]))));
    item.dataset.fid = file.fid;
    if (/^image\/(jpeg|png|gif|webp)\b/.test(file.type ?? '')) picture.dataset.wanted = file.fid;
    return item;
  }

  async function drawPicture(place, signal) {
    const response = await fetch('/cluster/thumbnail?' + new URLSearchParams({ fid: place.dataset.wanted }), { method: 'POST', signal });
    if (!response.ok) return;
    const image = await createImageBitmap(await response.blob());
    const canvas = element('canvas', '');
    const scale = Math.min(1, pictureSize / Math.max(image.width, image.height));
    canvas.width = Math.ceil(image.width * scale);
    canvas.height = Math.ceil(image.height * scale);
    canvas.getContext('2d').drawImage(image, 0, 0, canvas.width, canvas.height);
    canvas.setAttribute('aria-hidden', 'true'); // the name stands beside it
    image.close();
    place.append(canvas);
  }

  function drawPictures(signal) {
    const places = [...section().querySelectorAll('[data-wanted]')];
    const work = async () => {
      while (places.length && !signal.aborted) await drawPicture(places.shift(), signal).catch(() => {}); // the row does without
    };
    for (let i = 0; i < pictureJobs; i++) work();
  }

  async function fetchPage(cursor, limit, signal) {
    const response = await fetch('/cluster/files', { method: 'POST', body: new URLSearchParams({ ...query, cursor, limit }), signal });
    const page = await response.json().catch(() => ({}));
    if (response.status === 401) {
      throw new Error(`Only an admin may list files, because whoever has an id can read the file. The master says: ${page.error}`);
    }
    if (!response.ok) throw new Error(`The files cannot be listed: ${page.error ?? 'status ' + response.status}`);
    return page;
  }

  // showPage fetches the last page of cursors. A master may need several requests to fill it.
  async function showPage() {
    loading?.abort();
    const { signal } = loading = new AbortController();
    const list = $('.files');
    const problems = new Set();
    list.replaceChildren();
    button('previous').disabled = cursors.length === 1;
    button('next').disabled = true;
    say('Listing…');
    try {
      next = cursors.at(-1);
      do {
        const page = await fetchPage(next, pageFiles - list.children.length, signal);
        if (signal.aborted) return;
        const preparing = page.preparing !== undefined;
        button('chunks').hidden = !preparing;
        say(preparing ? `Finding the files that are stored in chunks: ${page.preparing}% of the volumes are done.` : 'Listing…');
        list.append(...page.files.map(row));
        page.problems?.forEach(problem => problems.add(problem));
        next = page.next;
      } while (next && list.children.length < pageFiles);
    } catch (error) {
      if (!signal.aborted) say('', [error.message]);
      return;
    }
    const first = (cursors.length - 1) * pageFiles;
    const count = list.children.length;
    say(count ? `Files ${first + 1} to ${first + count}${query.chunks ? ', with chunks as files' : ''}.` : first ? 'No more files.' : 'No files.', problems);
    button('next').disabled = !next;
    drawPictures(signal);
  }

  function begin(changes) {
    query = { ...query, ...changes };
    cursors = [''];
    button('chunks').hidden = true;
    showPage();
  }

  const actions = {
    previous() { cursors.pop(); showPage(); },
    next() { cursors.push(next); showPage(); },
    chunks() { begin({ chunks: 'true' }); },
    close() { loading?.abort(); $('.files').replaceChildren(); section().hidden = true; },
  };

  document.addEventListener('click', ({ target }) => {
    if (target.matches('#stored [data-go]')) {
      actions[target.dataset.go]();
      section().focus({ preventScroll: true }); // the button may be disabled now
      section().scrollIntoView();
    }
    if (!target.matches('a.browse')) return;
    section().hidden = false; // the link then leads there
    $('h2 span').textContent = target.textContent;
    $('#pattern').value = '';
    begin({ collection: target.closest('tr').dataset.collection, name: '', chunks: '' });
  });
  document.addEventListener('submit', event => {
    if (event.target.id === 'names') begin({ name: $('#pattern').value });
  });
})();
