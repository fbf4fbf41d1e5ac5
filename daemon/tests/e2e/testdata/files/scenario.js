'use strict';
// A day with the console. console_test.go starts the cluster, and gives its addresses as input.
const assert = require('node:assert/strict');
const { randomBytes } = require('node:crypto');
const fs = require('node:fs');
const path = require('node:path');
const { chromium } = require('playwright-core');
const { Tab, clientOf, desktop, phone, request, troubles } = require('./tools.js');

const setup = JSON.parse(fs.readFileSync(0));
// A browser trusts loopback addresses as it does TLS. It does not trust this name, which it resolves to the first node.
const host = 'files.weedd.lan';
const page = `http://${host}:9333/ui/files`, port = `http://${host}:9000`;
const large = randomBytes(9 << 20);
const wavHeader = '52494646641f000057415645666d74201000000001000100401f0000401f00000100080064617461401f0000'; // of one second
let browser, tab, s3;

const stored = async key => (await s3('GET', `/photos/${key}`)).bytes;
const follow = link => {
  const url = new URL(link); // it changes the path as a browser does
  return request(url.hostname === host ? setup.plain : url.hostname, url.port, 'GET', url.pathname + url.search, { host: url.host });
};

function write(name, content) {
  const file = path.join(setup.directory, name);
  fs.mkdirSync(path.dirname(file), { recursive: true });
  fs.writeFileSync(file, content);
  return file;
}

const steps = {
  async 'sign in, with a wrong clock and without crypto.subtle'() {
    await tab.open(page, port);
    assert.deepEqual(await tab.page.evaluate(() => [!!crypto.subtle, !!navigator.clipboard]), [false, false]);
    await tab.signIn({ ...setup, secret: 'wrong' });
    await tab.shows('Check the secret key', '[role=alert]');
    await tab.audit('signin', desktop);
    await tab.signIn(setup);
    await tab.shows('This key has no buckets yet');
    await tab.page.evaluate(() => { window.clockError = 86400e3; });
  },

  async 'create a bucket'() {
    await tab.button('Create bucket').click();
    await tab.input(/^Name/).fill('No Good');
    await tab.button('Create').click();
    await tab.shows('InvalidBucketName', '[role=alert]');
    await tab.input(/^Name/).fill('photos');
    await tab.input(/^Keep old versions/).check();
    await tab.confirm('Create');
    await tab.shows('This bucket is empty');
    await tab.shows('keeps versions');
  },

  async 'drop a folder and a large file'() {
    const picture = await tab.page.evaluate(() => Object.assign(document.createElement('canvas'), { width: 1200, height: 20 }).toDataURL().split(',')[1]);
    write('trip/day 1/leaf.png', Buffer.concat([Buffer.from(picture, 'base64'), Buffer.alloc(1 << 20)])); // large enough to be scaled down
    write('trip/day 1/silence.wav', Buffer.concat([Buffer.from(wavHeader, 'hex'), Buffer.alloc(8000, 128)]));
    write('trip/notes.txt', 'first');
    write('trip/empty.txt', '');
    await tab.drop(path.join(setup.directory, 'trip'), write('large.bin', large));
    await tab.until(() => tab.page.textContent('#uploads h2'), '5 files uploaded');
    await tab.lists('trip', 'large.bin');
    assert.ok(large.equals(await stored('large.bin')));
    assert.match((await s3('HEAD', '/photos/large.bin')).headers.etag, /-2"$/);
    await tab.shows('5 objects, 10');
  },

  async 'cancel an upload, and repeat a request that fails'() {
    const openUploads = async () => (await s3('GET', '/photos', { query: { uploads: '' } })).text.includes('<UploadId>');
    let failures = 0;
    await tab.page.route('**/s3', route => {
      const line = route.request().headers()['weedd-request'];
      if (!line.includes('partNumber=2')) return route.continue();
      if (++failures === 1) return route.abort(); // the second attempt hangs
    });
    await tab.upload(write('unwanted.bin', large));
    await tab.until(async () => [failures, await openUploads(), await tab.page.locator('#uploads li progress').count()], [2, true, 1]);
    await tab.button('Cancel unwanted.bin').click();
    await tab.until(openUploads, false);
    await tab.page.unroute('**/s3');
  },

  async 'browse with the keyboard and the back button'() {
    await tab.link('trip (folder)').press('Enter');
    await tab.lists('day 1', 'empty.txt', 'notes.txt');
    await tab.link('day 1 (folder)').press('Enter');
    await tab.link('silence.wav').press('Enter');
    await tab.until(() => tab.page.evaluate(() => document.querySelector('.preview audio')?.duration), 1);
    await tab.link('leaf.png').press('Enter');
    await tab.until(() => tab.page.evaluate(() => document.querySelector('.preview img')?.naturalWidth), 960);
    await tab.page.keyboard.press('Escape');
    await tab.until(() => tab.page.evaluate(() => [document.activeElement.textContent, !document.querySelector('#object')]), ['leaf.png', true]);
    for (let i = 0; i < 4; i++) await tab.page.goBack();
    await tab.lists('day 1', 'empty.txt', 'notes.txt');
    await tab.input('Search by prefix').fill('no');
    await tab.lists('notes.txt');
    await tab.input('Search by prefix').fill('');
  },

  async 'replace an object, and restore its old version'() {
    await tab.upload('notes.txt', 'second');
    await tab.shows('An object with this name exists', '#uploads');
    assert.equal(String(await stored('trip/notes.txt')), 'first');
    await tab.button('Replace').click();
    await tab.shows('6 B, uploaded', '#uploads');
    await tab.shows('6 B', '#listing');
    await tab.link('notes.txt').click();
    await tab.shows('second', '.preview');
    await tab.shows('current', '#versions');
    await tab.audit('object', phone, desktop);
    await tab.button('Close').click();
    await tab.button(/^Restore/).click();
    await tab.shows('first', '.preview');
    await tab.until(() => tab.page.locator('#versions li').count(), 3);
  },

  async 'download, and copy a link'() {
    const download = new Promise(resolve => {
      tab.page.once('download', resolve);
      tab.context.once('page', opened => opened.once('download', resolve));
    });
    await tab.button('Download').click();
    const file = await download;
    assert.deepEqual([file.suggestedFilename(), fs.readFileSync(await file.path(), 'utf8')], ['notes.txt', 'first']);
    await tab.button('Share').click();
    await tab.input(/^Expires after/).selectOption('1 hour');
    await tab.button('Copy link').click();
    await tab.shows('Copied.');
    await tab.confirm('Close');
    await tab.button('New folder').click();
    await tab.input('Name').press('Control+V');
    const link = await tab.input('Name').inputValue();
    await tab.confirm('Cancel');
    assert.match(link, new RegExp(`^${port}/photos/trip/notes.txt\\?.*X-Amz-Expires=3600&`));
    assert.equal((await follow(link)).text, 'first');
  },

  async 'delete a folder and a file, and bring one back'() {
    await tab.input('Select day 1').check();
    await tab.input('Select notes.txt').check();
    await tab.button('Delete 2 selected').click();
    await tab.shows('Delete 1 object and 1 folder?');
    await tab.confirm('Delete');
    await tab.lists('empty.txt');
    await tab.shows('This object is deleted', '#object');
    await tab.input('Show deleted').check();
    await tab.lists('day 1', 'empty.txt', 'notes.txt');
    await tab.shows('notes.txt', 'tr.deleted');
    await tab.button(/^Restore/).nth(1).click();
    await tab.shows('second', '.preview');
    await tab.until(() => tab.page.locator('#versions li').count(), 5);
    await tab.button(/^Delete the version/).last().click();
    await tab.confirm('Delete');
    await tab.until(() => tab.page.locator('#versions li').count(), 4);
  },

  async 'page through a folder'() {
    await Promise.all(Array.from({ length: 8 }, async (_, worker) => {
      for (let i = worker; i < 103; i += 8) await s3('PUT', `/photos/many/${1000 + i}`);
    }));
    for (const query of ['', '?deleted=1']) {
      await tab.go(`#/photos/many/${query}`);
      await tab.until(async () => (await tab.names()).length, 100);
      await tab.page.click('#listing .more');
      await tab.lists(...Array.from({ length: 103 }, (_, i) => String(1000 + i)));
    }
  },

  async 'odd names work, and hostile objects stay text'() {
    const script = 'window.ran = 1', markup = `<img src=x onerror="${script}">`;
    const objects = [ // the key, the name that is shown, the type
      ['..', '..'], ['100% + #?&.txt', '100% + #?&.txt'], [markup, markup, 'text/html'], ['a\x01\u202etxt.exe', 'a‹U+0001›‹U+202E›txt.exe'],
      ['space ', 'space␣'], ['x.svg', 'x.svg', 'image/svg+xml'], ['日本語 🌱', '日本語 🌱'],
    ];
    const body = key => `<svg xmlns="http://www.w3.org/2000/svg" onload="${script}"><image href="http://other.invalid/"/></svg>${key}`;
    await s3('PUT', '/odd');
    for (const [key, , type] of objects) {
      await s3('PUT', `/odd/..//${key}`, { body: body(key), headers: { 'content-type': type, 'x-amz-meta-note': markup, 'content-disposition': 'inline' } });
    }
    await tab.go('#/odd/');
    await tab.link('.. (folder)').click();
    await tab.link('(no name) (folder)').click();
    await tab.lists(...objects.map(([, name]) => name));
    for (const [key, name] of objects) {
      await tab.page.locator('#listing').getByText(name, { exact: true }).click();
      await tab.until(() => tab.page.locator('.preview pre').allTextContents(), [body(key)]);
      if (key.includes('#')) assert.equal((await follow(await tab.sharedLink())).text, body(key));
    }
    await tab.shows(markup, '#object dd');
    await tab.input('Select all').check();
    await tab.button('Delete 7 selected').click();
    await tab.shows('This cannot be undone.', 'dialog');
    await tab.audit('delete', desktop);
    await tab.confirm('Delete');
    await tab.shows('This folder is empty');
    assert.equal(await tab.page.evaluate(() => window.ran), undefined);
    await tab.button('Settings').click();
    await tab.button('Delete bucket…').click();
    await tab.confirm('Delete bucket');
    await tab.shows('Buckets', 'h1');
  },

  async 'a locked version is shown, and stays'() {
    await tab.button('Create bucket').click();
    await tab.input(/^Name/).fill('vault');
    await tab.input(/^Allow object lock/).check();
    await tab.confirm('Create');
    const rule = '<Rule><DefaultRetention><Mode>COMPLIANCE</Mode><Days>30</Days></DefaultRetention></Rule>';
    await s3('PUT', '/vault', { query: { 'object-lock': '' }, body: `<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled>${rule}</ObjectLockConfiguration>` });
    await tab.upload('contract.txt', 'signed');
    await tab.link('contract.txt').click();
    await tab.shows('compliance, 30 days');
    await tab.shows('Locked until', '#object');
    await tab.button(/^Delete the version/).click();
    await tab.button('Delete').click();
    await tab.shows('AccessDenied', 'dialog [role=alert]');
    await tab.confirm('Cancel');
    await tab.button('Close').click();
  },

  async 'an admin sets a quota'() {
    await tab.link('Quotas').click();
    await tab.button('Edit vault').click();
    await tab.input(/^Quota of objects/).fill('1');
    await tab.input('Quota of size').fill('1.5');
    await tab.confirm('Save');
    await tab.shows('6 B of 1.5 GiB');
    await tab.audit('quotas', phone);
    await tab.link('Files').click();
    await tab.shows('1 of 1', 'tr');
    await tab.link('vault').click();
    await tab.upload('another.txt', 'too many');
    await tab.shows('QuotaExceeded', '#uploads');
    await tab.button('Close').click();
  },

  async 'the secret is neither sent nor stored'() {
    assert.ok(tab.sent.some(text => text.includes(setup.accessKey)) && !tab.sent.some(text => text.includes(setup.secret)));
    assert.deepEqual(await tab.page.evaluate(async () => [localStorage.length, sessionStorage.length, document.cookie, await indexedDB.databases()]), [0, 1, '', []]);
    assert.ok(!(await tab.page.evaluate(() => sessionStorage['weedd-session'])).includes(setup.secret));
    await tab.button('Sign out').click();
    await tab.shows('Sign in', 'h1');
  },

  async 'an admin adds a key, on a phone'() {
    await tab.link('Keys').last().click();
    await tab.button('Add key').click();
    await tab.input('Name').fill('viewer');
    await tab.input(/^Requests a second/).fill('500');
    await tab.input('May create buckets').uncheck();
    await tab.input('Right on photos').selectOption('read');
    await tab.audit('key', phone);
    await tab.button('Add').click();
    await tab.shows(/viewer.*photos: read500\/s/, 'tr');
    await tab.confirm('Sign in with this key');
    await tab.until(() => tab.page.locator('.entry').allTextContents(), ['photos']);
    assert.equal(await tab.button('Create bucket').count(), 0);
  },

  async 'that key may only read'() {
    await tab.go('#/photos/trip/?name=notes.txt');
    await tab.shows('second', '.preview');
    await tab.button('Delete').click();
    await tab.page.locator('dialog .danger').click();
    await tab.shows('AccessDenied', 'dialog [role=alert]');
    await tab.confirm('Cancel');
    await tab.button('Close the object').click();
    await tab.upload('new.txt', 'unwanted');
    await tab.shows('AccessDenied', '#uploads');
    await tab.lists('empty.txt', 'notes.txt');
    await tab.audit('folder', phone);
    await tab.go('#/vault/');
    await tab.shows('AccessDenied', '#listing');
  },

  async 'a key that is removed is signed out'() {
    await tab.link('Keys').click();
    await tab.button('Edit viewer').click();
    await tab.button('Remove key…').click();
    await tab.confirm('Remove');
    await tab.link('Files').click();
    await tab.shows('Your session has ended', '[role=alert]');
  },

  async 'a policy sees whether the browser uses TLS'() {
    const deny = { Effect: 'Deny', Principal: '*', Action: 's3:GetObject', Resource: 'arn:aws:s3:::vault/*', Condition: { Bool: { 'aws:SecureTransport': 'false' } } };
    await s3('PUT', '/vault', { query: { policy: '' }, body: JSON.stringify({ Version: '2012-10-17', Statement: [deny] }) });
    await tab.open(`${page}#/vault/?name=contract.txt`);
    await tab.signIn(setup);
    await tab.shows('AccessDenied', '#object');
    await tab.open(`https://${setup.secure}:9333/ui/files#/vault/?name=contract.txt`);
    await tab.signIn(setup);
    await tab.shows('signed', '.preview');
    assert.ok((await tab.sharedLink()).startsWith(`https://${setup.secure}:9000/vault/`));
  },

  async 'HAProxy passes the console, and nothing for admins'() {
    if (!setup.balancer) return;
    await tab.open(`http://${setup.balancer}:9001/#/photos/../`);
    await tab.signIn(setup);
    await tab.upload('far.txt', 'balanced');
    await tab.link('far.txt').click();
    const link = await tab.sharedLink();
    assert.ok(link.startsWith(`http://${setup.balancer}:9080/`), link);
    assert.equal((await follow(link)).text, 'balanced');
    await tab.go('#keys');
    await tab.shows('For admins', 'h1');
    assert.equal((await request(setup.balancer, 9001, 'GET', '/ui/files/../../cluster/s3/keys')).status, 404);
  },
};

(async () => {
  s3 = await clientOf(setup.plain, setup);
  browser = await chromium.launch({
    executablePath: setup.chromium, args: ['--disable-gpu', '--no-proxy-server', `--host-resolver-rules=MAP ${host} ${setup.plain}, MAP * ~NOTFOUND, EXCLUDE 127.*`],
  });
  tab = await Tab.create(browser);
  for (const [name, step] of Object.entries(steps)) {
    const began = Date.now();
    try {
      await step();
    } catch (error) {
      troubles.push(`${name}: ${error.stack}\nThe page shows:\n${await tab.page.innerText('body')}`);
      break;
    }
    console.log(`${name}: ${Date.now() - began} ms`);
  }
  await browser.close();
  for (const trouble of troubles) console.error(trouble);
  process.exit(troubles.length ? 1 : 0);
})();
