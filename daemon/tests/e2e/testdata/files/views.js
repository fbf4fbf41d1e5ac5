'use strict';
// An admin gives a person a folder, and looks after the copies. The person then works in that folder.
// views_test.go starts the node, and gives its address as input.
const assert = require('node:assert/strict');
const { execFileSync } = require('node:child_process');
const fs = require('node:fs');
const path = require('node:path');
const { launch, runSteps } = require('./steps.js');
const { Tab, clientOf, desktop, phone, request } = require('./tools.js');

const setup = JSON.parse(fs.readFileSync(0, 'utf8'));
const token = fs.readFileSync(setup.tokenFile, 'utf8').trim(), everyView = Boolean(process.env.E2E_EVERY_VIEW);
const master = `http://${setup.plain}:9333`, port = `http://${setup.plain}:9000`, narrow = { width: 390, height: 844 };
const owner = { accessKey: 'OWNER', secret: 'the secret of the owner' }, boss = { accessKey: 'BOSS', secret: 'the secret of the boss' };
const longName = 'scans-of-the-accounting-department-2026', odd = 'a+b %41?versionId=1 <i>ä.txt';
let tab, s3, ann;

const put = (key, body, headers) => s3('PUT', `/home/${key}`, { body, headers });
const get = (key, query) => s3('GET', `/home/${key}`, { query });
const rowShows = (title, text) => tab.shows(text, `.setting[aria-label="${title}"]`);
const refuses = async (action, text) => {
  await tab.button(action).click();
  await tab.shows(text, 'dialog [role=alert]');
};

async function admin(route, change) {
  const response = await request(setup.plain, 9333, 'POST', `/cluster/s3/${route}`, { authorization: `Bearer ${token}` }, JSON.stringify(change));
  assert.equal(response.status, 200, response.text);
  return JSON.parse(response.text);
}

// audit takes long, so CI does it only for views that name a size.
async function audit(view, ...sizes) {
  await tab.audit(`${setup.firefox ? 'fox' : 'views'}-${view}`, ...everyView ? [narrow, desktop] : sizes);
}

async function showsNoError() {
  await tab.until(() => tab.page.locator('.loading').count(), 0);
  assert.deepEqual(await tab.page.locator('.alert').allTextContents(), []);
}

async function beginRenaming(from, to) {
  await tab.go(`#/home/ann/?name=${encodeURIComponent(from)}`);
  await tab.shows(from, '#object h2');
  await tab.button('Rename').click();
  await tab.input('New name').fill(to);
}

/** before does something once, just before the page's next request that begins with a text. */
async function before(begin, act) {
  let done = false;
  await tab.page.unroute('**/s3');
  await tab.page.route('**/s3', async route => {
    if (!done && route.request().headers()['weedd-request'].startsWith(begin)) done = await act();
    await route.continue();
  });
}

const steps = {
  async 'an admin key gives a key its own folder'() {
    await admin('keys', { action: 'add', name: 'owner', access_key: owner.accessKey, secret: owner.secret });
    await admin('keys', { action: 'add', name: 'boss', access_key: boss.accessKey, secret: boss.secret, admin: true });
    await admin('keys', { action: 'add', name: 'ann', access_key: 'FIRST', secret: 'the first secret', create_buckets: false });
    for (const bucket of ['home', 'copy', longName]) await s3('PUT', `/${bucket}`);
    await s3('PUT', '/home', { query: { versioning: '' }, body: '<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>' });
    // A mirror will lose the one in the middle. The leader checks the oldest and the newest, and would send those again.
    for (const key of ['bob/agenda.txt', 'bob/diary.txt', 'bob/other.txt']) await put(key, 'private');
    await tab.open(`${master}/ui/files#keys`, port);
    await tab.signIn(boss);
    await tab.link('ann').click();
    await tab.button('Add a policy').click();
    await tab.input(/^The key may/).selectOption('folder');
    await tab.input(/^Bucket/).selectOption('home');
    await tab.shows('in home/ann/.', 'dialog');
    await audit('policy-form', phone);
    await tab.confirm('Save');
    await rowShows('Policies', 'folder-home');
  },

  async 'the editor begins with a form’s text, and undoes nobody’s change'() {
    const stored = async () => (await admin('key-policies', { action: 'show', key: 'ann' })).policies.custom;
    await tab.button('Add a policy').click();
    await tab.input(/^Bucket/).selectOption(longName);
    await tab.input(/^The key may/).selectOption('text');
    const text = await tab.input(/^JSON/).inputValue();
    await tab.input('Name of the policy').fill('folder-home');
    await refuses('Save', 'The key has a policy folder-home');
    await tab.input('Name of the policy').fill('');
    await tab.input(/^JSON/).fill(text.replace('s3:GetObject"', 's3:Fly"').replaceAll('Allow', 'Deny'));
    await refuses('Save', 's3:Fly');
    await audit('policy-text');
    await tab.input(/^JSON/).fill(text);
    await tab.confirm('Save');
    assert.equal(await stored(), text);
    await tab.button('Edit policy custom').click();
    await admin('key-policies', { action: 'set', key: 'ann', name: 'custom', document: `${text}\n` });
    await tab.input(/^JSON/).fill(`${text} `);
    await refuses('Save', 'Somebody has changed this policy');
    await tab.confirm('Cancel');
    await tab.button('Remove policy custom').click();
    await tab.confirm('Remove');
    assert.equal(await stored(), undefined);
    await tab.button('Add a policy').click();
    await tab.input(/^Bucket/).selectOption(longName);
    await tab.confirm('Save');
  },

  async 'a group shares a named policy, and an access key gets an end'() {
    const owned = await clientOf(setup.plain, { accessKey: 'FIRST', secret: 'the first secret' });
    await tab.link('Policies').click();
    await tab.button('Add policy').click();
    await tab.input('Name').fill('copies');
    await tab.input(/^JSON/).fill((await tab.input(/^JSON/).inputValue()).replaceAll('BUCKET', 'copy').replace('s3:GetObject', 's3:Fly'));
    await tab.button('Save').click();
    await tab.shows('no effect for "s3:Fly"', 'dialog');
    await tab.confirm('Close');
    await tab.button('Add group').click();
    await tab.input('Name').fill('staff');
    for (const choice of ['policy copies', 'key ann']) await tab.input(choice).check();
    await audit('group-form', phone);
    await tab.confirm('Save');
    await tab.shows(/staff.*policy copies.*key ann/, 'tr');
    await audit('policies', phone);
    await owned('GET', '/copy');
    await tab.button('Edit policy copies').click();
    await tab.button('Remove policy…').click();
    await refuses('Remove', 'attached to group "staff"');
    await tab.confirm('Cancel');
    await tab.link('Keys').click();
    await tab.link('ann').click();
    await rowShows('Shared', 'group staff');
    await tab.button('Edit named policies and groups').click();
    await tab.input('group staff').uncheck();
    await tab.confirm('Save');
    await assert.rejects(owned('GET', '/copy'), /AccessDenied/);
    await tab.button('Add an access key').click();
    await tab.input(/^End/).fill('2100-01-01T12:00');
    await audit('access-key-form');
    await tab.button('Add').click();
    await tab.shows('The secret of ann', 'dialog');
    const lent = await tab.input('Access key').inputValue();
    await tab.confirm('Close');
    await tab.shows(/expires.*2100/, '.rules li');
    await tab.button(`Remove ${lent}`).click();
    await tab.confirm('Remove');
  },

  async 'a secret is changed without a gap'() {
    const first = await clientOf(setup.plain, { accessKey: 'FIRST', secret: 'the first secret' });
    await first('GET', `/${longName}`);
    await tab.button('Add an access key').click();
    await tab.button('Add').click();
    await tab.shows('The secret of ann', 'dialog');
    ann = { accessKey: await tab.input('Access key').inputValue(), secret: await tab.input('Secret').inputValue() };
    await tab.confirm('Close');
    await tab.shows(/FIRST.*last used in the hour/, '.rules li');
    await tab.button('Deactivate FIRST').click();
    await tab.confirm('Deactivate');
    await assert.rejects(first('GET', '/'), /InvalidAccessKeyId/);
    await tab.page.getByText('folder-home').click();
    await audit('key', phone);
    await tab.button('Remove FIRST').click();
    await tab.confirm('Remove');
    assert.deepEqual(await tab.page.locator('.rules code').allTextContents(), [ann.accessKey]);
    await tab.link('Keys').click();
    await tab.shows(/ann.*2 policies/, 'tr');
    await audit('keys');
    await tab.link('boss').click();
    await rowShows('Access keys', 'Only the admin token can add one');
    await tab.button('Edit rights').click();
    await tab.input('Right on home').selectOption('read');
    await tab.confirm('Save');
    await rowShows('Rights', 'home: read');
  },

  async 'large quotas fit on a phone'() {
    await admin('buckets', { action: 'set', name: longName, acl: 'public-read', quota_bytes: 999 * 2 ** 40, quota_objects: 250_000_000 });
    await admin('buckets', { action: 'set', name: 'home', quota_bytes: 2 ** 30 });
    await tab.link('Quotas').click();
    await tab.shows('250,000,000');
    await audit('quotas', phone);
    await tab.page.setViewportSize(phone);
    assert.ok(await tab.page.locator('table').evaluate(table => table.offsetWidth <= table.parentNode.offsetWidth), 'the table is wider than its card');
  },

  async 'an admin key only looks at targets, and the token steers them'() {
    await admin('targets', { action: 'add', name: 'thumbs', kind: 'webhook', url: `${port}/events`, secret: 'not in use!' });
    await tab.link('Backups').click();
    await tab.shows('The masters know of no complete backup');
    await rowShows('thumbs', 'Backlognone');
    assert.equal(await tab.button(/^(Add target|Pause)/).count(), 0);
    await audit('backups-for-key');
    await tab.button('Enter the token…').click();
    await tab.input(/^Token/).fill(token);
    await tab.confirm('Use the token');
    await tab.button('Add target').click();
    await tab.input('Name').fill('offsite');
    await tab.input(/^Address/).fill(`${port}/copy`);
    await tab.input(/^Bucket to copy/).selectOption('home');
    await tab.input('Access key there').fill(owner.accessKey);
    await tab.input('Secret there').fill('a wrong secret');
    await refuses('Add', 'mirror offsite does not work');
    await audit('target');
    await tab.input('Secret there').fill(owner.secret);
    await tab.confirm('Add');
    await tab.until(async () => (await admin('list')).targets.some(target => target.incomplete || target.backlog), false);
    await s3('DELETE', '/copy/bob/diary.txt');
    await tab.button('Compare offsite').click();
    await tab.button('Compare').click();
    await tab.page.getByText('Missing: 1').click();
    await tab.shows('bob/diary.txt', 'dialog li');
    await audit('comparison');
    await tab.confirm('Send what it lacks');
    await tab.until(() => s3('GET', '/copy/bob/diary.txt').then(({ text }) => text, () => ''), 'private');
    await tab.button('Pause offsite').click();
    await tab.confirm('Pause');
    await put('bob/later.txt', 'later');
    execFileSync(setup.binary, ['backup', path.join(setup.directory, 'backup'), '--verify', '--master', `${setup.plain}:9333`, '--token-file', setup.tokenFile], { stdio: 'pipe' });
    await tab.button('Refresh').click();
    await rowShows('offsite', /Backlog1Oldest change\d+ seconds?Last compared2.*Paused by an operator/);
    await rowShows('Last good backup', /Age\d+ seconds?Begun2.*proof of all data2/);
    await tab.button('Expect uploads…').click();
    await tab.input(/^Bucket/).selectOption('home');
    await tab.input(/^Prefix/).fill('<b>/');
    await audit('expect');
    await tab.confirm('Save');
    await rowShows('home', /below <b>\/ once in 1 day.*none yetDue by2/);
    await audit('backups', phone);
    await tab.button('Edit what home expects').click();
    await tab.input('Once in').fill('0');
    await tab.confirm('Save');
    await rowShows('None', 'gets no upload in time');
    await tab.button('Resume offsite').click();
    await tab.confirm('Resume');
    await tab.until(() => s3('GET', '/copy/bob/later.txt').then(({ text }) => text, () => ''), 'later');
    await admin('targets', { action: 'remove', name: 'offsite', force: true });
    await tab.button('Add target').click();
    await tab.input('Name').fill('scans');
    await tab.input(/^Kind/).selectOption('webhook');
    await tab.input(/^Address/).fill(`${port}/scans`);
    await tab.button('Add').click();
    await tab.shows('The secret of scans', 'dialog');
    const secret = await tab.input('Secret').inputValue();
    assert.equal((await admin('targets', { action: 'add', name: 'scans', kind: 'webhook', url: `${port}/scans`, secret })).changed, false);
    await tab.confirm('Close');
    await tab.link('Cluster').click();
    await tab.page.frameLocator('iframe').getByText('Objects', { exact: true }).first().waitFor();
    await audit('cluster');
  },

  async 'a key with only a folder finds it, and sees no error'() {
    await admin('key-policies', { action: 'remove', key: 'ann', name: `read-${longName}` });
    await admin('buckets', { action: 'set', name: longName, acl: 'private' });
    await tab.button('Sign out').click();
    await tab.shows('Sign in', 'h1');
    await tab.go('#/');
    await tab.signIn(ann);
    await tab.link('home/ann/').waitFor();
    await audit('own-buckets');
    await tab.link('home/ann/').click();
    await tab.shows('This folder is empty');
    await tab.shows('one folder only');
    assert.equal(await tab.button('Settings').count(), 0);
    await tab.link('home').click();
    await tab.lists('ann');
    await showsNoError();
    assert.equal(await tab.button('Upload').count(), 0);
    await audit('passage');
    await tab.link('ann (folder)').click();
    await tab.button('New folder').click();
    await tab.input('Name').fill('drafts');
    await tab.confirm('Create');
    await tab.link('ann').click();
    await put('ann/a.txt', 'first', { 'content-type': 'text/x-note', 'x-amz-meta-colour': 'red', 'x-amz-website-redirect-location': '/b' });
    await tab.input('Show deleted').check();
    await tab.link('a.txt').click();
    await tab.shows('current', '#versions');
    await showsNoError();
  },

  async 'tags are edited, and stay with the metadata in a renaming'() {
    await tab.button('Edit tags').click();
    await tab.input('Name').fill('state');
    await tab.input('Value').fill('a + b');
    await tab.confirm('Save');
    await tab.shows('state: a + b', '#object');
    await audit('object', desktop);
    await beginRenaming('a.txt', odd);
    await audit('rename');
    await tab.confirm('Rename');
    await tab.shows(odd, '#object h2');
    await beginRenaming(odd, 'b.txt');
    await tab.confirm('Rename');
    await tab.lists('drafts', 'b.txt');
    const { text, headers } = await get('ann/b.txt');
    assert.deepEqual([text, headers['content-type'], headers['x-amz-meta-colour'], headers['x-amz-website-redirect-location']], ['first', 'text/x-note', 'red', '/b']);
    assert.match((await get('ann/b.txt', { tagging: '' })).text, /<Key>state<\/Key><Value>a \+ b</);
  },

  async 'a renaming loses nothing that it was not told to replace'() {
    await beginRenaming('b.txt', 'c.txt');
    await before('PUT', () => put('ann/c.txt', 'came first'));
    await refuses('Rename', 'The new name is taken');
    await tab.button('Rename').click();
    await tab.shows('Replace c.txt?', 'dialog');
    await audit('replace');
    await put('ann/c.txt', 'came second');
    await refuses('Replace', 'has just changed');
    assert.deepEqual([(await get('ann/b.txt')).text, (await get('ann/c.txt')).text], ['first', 'came second']);
    await tab.confirm('Cancel');
    await beginRenaming('b.txt', 'c.txt');
    await tab.button('Rename').click();
    await before('DELETE', () => put('ann/b.txt', 'newer'));
    await refuses('Replace', 'the old object was not deleted');
    assert.deepEqual([(await get('ann/b.txt')).text, (await get('ann/c.txt')).text], ['newer', 'first']);
    await tab.confirm('Cancel');
  },

  async 'an object above 5 GiB is not renamed'() {
    await beginRenaming('b.txt', 'd.txt');
    await tab.page.route('**/s3', route => route.request().headers()['weedd-request'] === 'HEAD /home/ann/b.txt'
      ? route.fulfill({ headers: { 'weedd-content-length': String(5 * 2 ** 30 + 1) }, body: '' }) : route.continue());
    await refuses('Rename', 'aws s3 mv');
    await tab.page.unroute('**/s3');
    await tab.confirm('Cancel');
    await tab.button('Close the object').click();
  },

  async 'that key rewinds, downloads and deletes its folder'() {
    await tab.button('Rewind').click();
    await tab.button('Preview').click();
    await tab.input(/^Delete these too/).check();
    await tab.button('Rewind').click();
    await tab.shows('The folder is rewound', 'dialog');
    await tab.confirm('Close');
    await put('ann/drafts/e.txt', 'e');
    await tab.button('Refresh').click();
    await tab.lists('drafts');
    await tab.page.evaluate(() => { window.open = link => { window.opened = link; }; });
    await tab.button('Download folder').click();
    const link = await tab.page.evaluate(() => window.opened), archive = await request(setup.plain, 9000, 'GET', link.slice(port.length));
    assert.ok(archive.status === 200 && archive.text.includes('drafts/e.txt'), archive.text);
    await tab.input('Select drafts').check();
    await tab.button('Delete 1 selected').click();
    await tab.confirm('Delete');
    await tab.shows('This folder is empty');
    await showsNoError();
  },

  async 'a key that may not list buckets names its folder'() {
    const document = JSON.stringify({ Version: '2012-10-17', Statement: { Effect: 'Deny', Action: 's3:ListAllMyBuckets', Resource: '*' } });
    await admin('key-policies', { action: 'set', key: 'ann', name: 'blind', document });
    await tab.link('Buckets').click();
    await tab.button('Open a bucket or folder…').click();
    await tab.input('Path').fill('home/ann');
    await tab.confirm('Open');
    await tab.shows('This folder is empty');
    await showsNoError();
  },
};

(async () => {
  s3 = await clientOf(setup.plain, owner);
  const browser = await launch(setup, setup.directory);
  tab = await Tab.create(browser);
  await runSteps(browser, tab, steps);
})();
