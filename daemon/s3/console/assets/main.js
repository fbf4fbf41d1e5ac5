// The console. This module shows the view that the address names.
//
//   the client of S3   s3.js, relay.js, credentials.js, session.js, signer.js, sha256.js, xml.js, upload.js
//   views              signin.js, buckets.js, folder.js with listing.js, entries.js and selection.js, object.js with preview.js and versions.js
//   a bucket's view    settings.js with general.js, access.js, policy.js, lifecycle.js, cors.js, notifications.js, rules.js, documents.js, inputs.js
//   views for admins   admin.js, adminkey.js, person.js, cluster.js, keys.js, key.js with keypolicies.js, shared.js,
//                      quotas.js, backups.js with expected.js
//   dialogs            archive.js, bucketsettings.js, delete.js, rename.js, rewind.js, share.js, tags.js, targets.js, unfinished.js
//   parts              dom.js, dialog.js, files.js, format.js, mediatype.js, pagedtable.js, route.js, slots.js, tally.js, uploads.js, usage.js
//
// A view is {node, title}, with move(place) if it can show another place without being made anew.
import { forAdminsView } from './admin.js';
import { backupsView } from './backups.js';
import { bucketsView } from './buckets.js';
import { clusterView } from './cluster.js';
import { credentials } from './credentials.js';
import { button, el, fill } from './dom.js';
import { keepPageOnDrop } from './files.js';
import { folderView } from './folder.js';
import { keyView } from './key.js';
import { keysView } from './keys.js';
import { holdsToken, learnRightsOfAddress, may, person, useSession } from './person.js';
import { quotasView } from './quotas.js';
import { currentPlace } from './route.js';
import { Client } from './s3.js';
import { keep, keptSession, sessionOfKey, signOut } from './session.js';
import { settingsView } from './settings.js';
import { sharedView } from './shared.js';
import { Signer } from './signer.js';
import { signInView } from './signin.js';
import { Uploads } from './uploads.js';

// The pages beside Files. Each needs a right of may.
const pages = {
  keys: { label: 'Keys', needs: 'manage', view: ({ name }) => name ? keyView(name) : keysView(may.files ? null : signInWithNewKey) },
  policies: { label: 'Policies', needs: 'manage', view: sharedView },
  quotas: { label: 'Quotas', needs: 'manage', view: quotasView },
  backups: { label: 'Backups', needs: 'manage', view: backupsView },
  cluster: { label: 'Cluster', needs: 'watch', view: clusterView },
};

const client = new Client(credentials), uploads = new Uploads(client);
let session; // the latest one, also after its end
let view, leaving;

function withSession(next, key) {
  if (next.keyName !== session?.keyName || next.person !== session.person) uploads.clear(); // they were somebody else's
  session = next;
  keep(session);
  credentials.begin(session, key);
  useSession(session);
  showAnew();
}

async function withKey(accessKey, secret) {
  const key = new Signer(accessKey, secret);
  withSession(await sessionOfKey(key), key);
}

async function signInWithNewKey(accessKey, secret) {
  await withKey(accessKey, secret);
  location.hash = '#/';
}

function withToken() {
  if (pageOf(currentPlace())) showAnew();
  else location.hash = '#keys';
}

const pageOf = place => Object.hasOwn(pages, place.page) ? pages[place.page] : undefined;

// withAdvice tells the holder of an ordinary key where the keys are. A container's first key is one.
function withAdvice(buckets) {
  if (may.manage || session.person) return buckets;
  const advice = el('p', { class: 'small soft' }, 'Do you run this store? ', el('a', { href: '#keys' }, 'Manage keys as an admin'), '.');
  return { ...buckets, node: el('div', { class: 'stack' }, buckets.node, advice) };
}

function makeView(place, signal) {
  const page = pageOf(place);
  if (page && may[page.needs]) return page.view(place);
  if (!may.files) return signInView({ withKey, withSession, withToken, hasEnded: session !== undefined, isUploading: uploads.isBusy });
  if (page) return forAdminsView(page.label, showAnew);
  if (!place.bucket) return withAdvice(bucketsView(client.until(signal), session.admin && session.keyName));
  return place.settings ? settingsView(client.until(signal), place.bucket) : folderView(client.until(signal), uploads, place, signal);
}

function drawHeader() {
  const current = currentPlace().page ?? '/';
  const link = (name, label) => el('a', { href: `#${name}`, 'aria-current': name === current && 'page' }, label);
  const links = Object.entries(pages).filter(([, page]) => may[page.needs]).map(([name, page]) => link(name, page.label));
  fill(document.querySelector('.top nav'), (may.files || links.length > 0) && link('/', 'Files'), links);

  const keyName = may.files && el('b', {}, session.keyName);
  const who = may.files ? [session.person ? `${session.person} as ` : session.admin ? 'Admin key ' : 'Key ', keyName] : 'Admin’s token';
  fill(document.querySelector('#account'), (may.files || holdsToken()) && [el('span', {}, who), button('Sign out', signOut)]);
}

function showAnew() {
  view = undefined;
  show();
}

function show() {
  const place = currentPlace();
  if (view?.move?.(place)) return;
  leaving?.abort();
  leaving = new AbortController();
  view = makeView(place, leaving.signal);
  document.title = `${view.title} – weedd`;
  drawHeader();
  fill(document.querySelector('main'), view.node);
  (view.node.querySelector('[autofocus]') ?? view.node.querySelector('h1')).focus({ preventScroll: true });
  scrollTo(0, 0);
}

credentials.addEventListener('ended', () => {
  document.querySelector('dialog[open]')?.close();
  useSession();
  showAnew();
});
person.addEventListener('change', drawHeader);
document.body.append(uploads.node);
keepPageOnDrop();
await learnRightsOfAddress();
const kept = keptSession();
addEventListener('hashchange', show);
if (kept) withSession(kept);
else show();
