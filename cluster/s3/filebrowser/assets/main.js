// The console. This module shows the view that the address names.
//
//   the client of S3   s3.js, relay.js, session.js, signer.js, sha256.js, xml.js, upload.js
//   views              signin.js, buckets.js, folder.js with listing.js, entries.js and selection.js, object.js with preview.js and versions.js
//   a bucket's view    settings.js with general.js, access.js, policy.js, lifecycle.js, cors.js, notifications.js, rules.js, documents.js, inputs.js
//   views for admins   admin.js, keys.js, quotas.js
//   dialogs            archive.js, bucketsettings.js, delete.js, rewind.js, share.js
//   parts              dom.js, dialog.js, files.js, format.js, mediatype.js, pagedtable.js, route.js, slots.js, tally.js, uploads.js, usage.js
//
// A view is {node, title}, with move(place) if it can show another place without being made anew.
import { bucketsView } from './buckets.js';
import { button, el, fill } from './dom.js';
import { keepPageOnDrop } from './files.js';
import { folderView } from './folder.js';
import { keysView } from './keys.js';
import { quotasView } from './quotas.js';
import { currentPlace } from './route.js';
import { Client } from './s3.js';
import { signOut } from './session.js';
import { settingsView } from './settings.js';
import { Signer } from './signer.js';
import { signInView } from './signin.js';
import { Uploads } from './uploads.js';

// The key is in this variable alone. Any page of the same origin could read it from the browser's storage.
let session;
let view, leaving;

async function signIn(accessKey, secret, temporary) {
  const client = new Client(new Signer(accessKey, secret, temporary));
  const { keyName } = await client.listBuckets();
  session = { client, uploads: new Uploads(client) };
  document.body.append(session.uploads.node);
  fill(document.querySelector('#account'), el('span', {}, temporary ? `${temporary.person} as ` : 'Key ', el('b', {}, keyName)), button('Sign out', signOut));
  if (!client.expires) document.querySelector('#cluster').target = '_blank'; // in this tab it would sign a key out
  if (currentPlace().page) location.hash = '#/';
  else show();
}

function makeView(place, signal) {
  if (place.page === 'keys') return keysView(session ? null : signIn);
  if (place.page === 'quotas') return quotasView();
  if (!session) return signInView(signIn);
  const client = session.client.until(signal);
  if (!place.bucket) return bucketsView(client);
  return place.settings ? settingsView(client, place.bucket) : folderView(client, session.uploads, place, signal);
}

function show() {
  const place = currentPlace();
  if (view?.move?.(place)) return;
  leaving?.abort();
  leaving = new AbortController();
  view = makeView(place, leaving.signal);
  document.title = `${view.title} – weedd`;
  for (const link of document.querySelectorAll('.top nav a')) link.setAttribute('aria-current', link.hash === `#${place.page ?? '/'}` ? 'page' : 'false');
  fill(document.querySelector('main'), view.node);
  (view.node.querySelector('[autofocus]') ?? view.node.querySelector('h1')).focus({ preventScroll: true });
  scrollTo(0, 0);
}

keepPageOnDrop();
addEventListener('hashchange', show);
show();
