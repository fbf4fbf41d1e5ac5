'use strict';
// Keys and the token sign in to a store with S3 alone, which a proxy serves below /storage/. signin_test.go starts it.
const assert = require('node:assert/strict');
const { execFileSync } = require('node:child_process');
const { once } = require('node:events');
const fs = require('node:fs');
const http = require('node:http');
const { Tab, clientOf, desktop, troubles } = require('./tools.js');

const setup = JSON.parse(fs.readFileSync(0, 'utf8'));
const { chromium, firefox } = require(setup.firefox ? 'playwright-for-esr' : 'playwright-core');
const root = `http://${setup.beside}:9001/storage/`, phone = { width: 390, height: 800 }, suffix = setup.firefox ? 'firefox' : 'chromium';
const sizes = process.env.E2E_EVERY_VIEW ? [phone, desktop] : [phone];
let tab, isOldMaster = false, onPart = () => {};

/** @param {...string} args */
const weedd = (...args) => execFileSync(setup.binary, [...args, '--master', `${setup.master}:9333`], { encoding: 'utf8', stdio: 'pipe' });

/** @param {...string} args */
function addKey(...args) {
  const [, accessKey, secret] = weedd('s3', 'key', 'add', ...args).match(/ID=(\S+)\n.*KEY=(\S+)/);
  return { accessKey, secret };
}

const names = { app: `app-${suffix}`, boss: `boss-${suffix}`, bucket: `films-${suffix}` };
const app = addKey(names.app), boss = addKey(names.boss, '--admin');

async function startProxy() {
  const server = http.createServer((req, res) => {
    if (req.url === '/favicon.ico') return res.end();
    if (!req.url.startsWith('/storage/')) troubles.push(`a request leaves the proxy's path: ${req.url}`);
    if (isOldMaster && req.url.endsWith('/session')) return res.writeHead(405).end();
    if (req.headers['weedd-request']?.includes('partNumber=')) onPart();
    req.pipe(http.request({ host: setup.master, port: 9333, method: req.method, path: req.url.slice('/storage'.length), headers: req.headers }, answer => {
      if (answer.headers['www-authenticate']?.includes('Basic')) troubles.push(`${req.url} makes the browser ask for a password`);
      answer.pipe(res.writeHead(answer.statusCode, answer.headers));
    }).on('error', () => res.destroy()));
  });
  await once(server.listen(9001, setup.beside), 'listening');
}

const stored = () => tab.page.evaluate(() => JSON.stringify([{ ...sessionStorage }, { ...localStorage }, document.cookie]));
const hasTabs = (...labels) => tab.until(async () => (await tab.page.locator('.top nav a').allTextContents()).filter(label => /Files|Keys|Cluster/.test(label)), labels);
const frameShows = text => tab.until(() => tab.page.evaluate(text => document.querySelector('iframe')?.contentDocument.body?.innerText.includes(text), text), true);
const audit = view => tab.audit(`${view}-${suffix}`, ...sizes);

async function signOut() {
  await tab.button('Sign out').click();
  await tab.shows('Sign in', 'h1');
  assert.equal(await stored(), '[{},{},""]');
}

const steps = {
  async 'the address of the master leads to the sign-in, and a key stays signed in'() {
    await tab.open(root);
    await tab.shows('Sign in', 'h1');
    await hasTabs();
    for (const name of [names.app, 'nobody', 'a,b/c', 'Jürgen M']) {
      await tab.page.reload();
      await tab.signIn({ ...app, accessKey: name });
      await tab.shows('Give the access key, and not the key’s name', '[role=alert]');
    }
    await tab.shows('give the token from weedd token', 'main');
    await audit('one-sign-in');
    await tab.signIn(app);
    await tab.shows(`Key ${names.app}`, '#account');
    await tab.page.reload();
    await tab.link(names.bucket).waitFor();
    await hasTabs('Files');
    assert.ok(!(await stored()).includes(app.secret));
    await audit('ordinary-key');
    await tab.link('Manage keys as an admin').click();
    await tab.shows('weedd s3 key add NAME --admin', 'main');
    await audit('no-admin');
  },

  async 'an upload goes on after a new sign-in'() {
    await tab.go(`#/${names.bucket}/`);
    onPart = () => {
      onPart = () => {};
      for (const change of ['disable', 'enable']) weedd('s3', 'key', change, names.app); // which ends its sessions
    };
    await tab.page.evaluate(() => { // playwright cannot answer Firefox's dialog for files
      HTMLInputElement.prototype.click = function () {
        const chosen = new DataTransfer();
        chosen.items.add(new File([new Uint8Array(8 << 20), 'end'], 'film.bin'));
        this.files = chosen.files;
        this.dispatchEvent(new Event('change'));
      };
    });
    await tab.button('Upload').click();
    await tab.shows('Your session has ended. Sign in again, and your uploads go on.', '[role=alert]');
    await audit('session-ended');
    await tab.signIn(app);
    await tab.shows('1 file uploaded', '#uploads');
    await tab.lists('film.bin');
    assert.equal(tab.sent.filter(request => request.includes('film.bin?uploads=')).length, 1);
    await signOut();
  },

  async 'an admin key sees the keys and the cluster, until it is disabled'() {
    await tab.signIn(boss);
    await hasTabs('Files', 'Keys', 'Cluster');
    await tab.link('Keys').click();
    await tab.shows(names.app, 'tr');
    await audit('admin-keys');
    await tab.link('Cluster').click();
    await frameShows(names.bucket);
    await tab.page.reload();
    await frameShows(names.bucket);
    await audit('admin-cluster');
    await tab.page.evaluate(name => [...document.querySelector('iframe').contentDocument.links].find(link => link.text === name).click(), names.bucket);
    await tab.shows('AccessDenied', '#listing');
    await tab.link('Files').click();
    await tab.button(`Let this key read ${names.bucket}`).waitFor();
    await audit('closed-bucket');
    await tab.button(`Let this key read ${names.bucket}`).click();
    await tab.lists('film.bin');
    assert.match(weedd('events'), new RegExp(`${names.bucket}.*in the console, with admin key "${names.boss}"`));
    weedd('s3', 'key', 'disable', names.boss);
    await tab.link('Keys').click();
    await tab.shows('Your session has ended', '[role=alert]');
    await hasTabs();
  },

  async 'the token goes into the same form, and is stored nowhere'() {
    await tab.signIn({ accessKey: '', secret: `weedd-admin-${'0'.repeat(64)}` });
    await tab.shows('The master does not accept this token', '[role=alert]');
    await tab.signIn({ accessKey: '', secret: weedd('token').trim() });
    await tab.shows(names.app, 'tr');
    await tab.link('Cluster').click();
    await frameShows(names.bucket);
    assert.equal(await stored(), '[{},{},""]');
  },

  async 'the token makes an admin key for the files, after a warning'() {
    await tab.link('Files').click();
    await tab.shows('only keys have rights on files', 'main');
    await audit('token-files');
    await tab.page.route('**/cluster/s3/keys', route => route.request().headers()['weedd-keep-way-back'] ? route.fulfill({ status: 428 }) : route.continue());
    await tab.button('Make an admin key, and sign in').click();
    await tab.shows('cannot be downgraded', 'dialog');
    await tab.button('Make the key').click();
    await tab.shows('The secret of admin', 'dialog');
    await tab.shows('Admin key admin', '#account');
    assert.equal(await tab.page.evaluate(() => document.activeElement.ariaLabel), 'Secret');
    await audit('new-admin-key');
    await tab.confirm('Close');
    await tab.button(`Let this key read ${names.bucket}`).waitFor();
    await signOut();
  },

  async 'a bucket shows its unfinished uploads'() {
    await (await clientOf(setup.master, app))('POST', `/${names.bucket}/half <b>.bin`, { query: { uploads: '' } });
    await tab.go(`#/${names.bucket}/`);
    await tab.signIn(app);
    await tab.button('1 unfinished upload').click();
    await tab.shows('half <b>.bin', 'dialog tr');
    await audit('unfinished');
    await tab.button('Abort half <b>.bin').click();
    await tab.confirm('Abort');
    await tab.button('1 unfinished upload').waitFor({ state: 'detached' });
    await signOut();
  },

  async 'at a master without sessions, the key signs by itself'() {
    isOldMaster = true;
    await tab.go(`#/${names.bucket}/`);
    await tab.signIn(app);
    await tab.lists('film.bin');
    assert.equal(await stored(), '[{},{},""]');
  },

  async 'the port of S3 leads to the console'() {
    tab.context.removeAllListeners('request'); // it leaves the origin
    await tab.open(`http://${setup.master}:9000/`);
    await tab.shows('Sign in', 'h1');
    assert.equal(tab.page.url(), `http://${setup.master}:9333/ui/files`);
  },

  async 'where only the console is served, an admin is advised to make a key'() {
    await tab.page.route('**/cluster/**', route => route.fulfill({ status: 404 }));
    await tab.page.reload();
    await tab.shows('run weedd s3 key add NAME --admin', 'main');
    await tab.signIn({ accessKey: '', secret: weedd('token').trim() });
    await tab.shows('This address takes only keys', '[role=alert]');
  },
};

(async () => {
  await startProxy();
  await (await clientOf(setup.master, app))('PUT', `/${names.bucket}`);
  const browser = await (setup.firefox
    ? firefox.launch({ channel: 'moz-firefox', executablePath: setup.firefox, firefoxUserPrefs: { 'network.dns.disabled': true, 'network.proxy.type': 0 } })
    : chromium.launch({ executablePath: setup.chromium, args: ['--disable-gpu', '--no-proxy-server', '--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.*'] }));
  tab = await Tab.create(browser);
  for (const [name, step] of Object.entries(steps)) {
    try {
      await step();
    } catch (error) {
      troubles.push(`${name}: ${error.stack}\nThe page shows:\n${await tab.page.innerText('body')}`);
      break;
    }
  }
  await browser.close();
  const ours = troubles.filter(trouble => !(setup.firefox && process.env.E2E_SCREENSHOTS && trouble.includes('inline style'))); // playwright adds one
  for (const trouble of ours) console.error(trouble);
  process.exit(ours.length ? 1 : 0);
})();
