'use strict';
// What scenario.js works with: tabs of the console, and a client of S3 beside them.
const assert = require('node:assert/strict');
const http = require('node:http');
const path = require('node:path');
const axe = require('axe-core');

const troubles = []; // of which no tab should have any
const desktop = { width: 1280, height: 800 }, phone = { width: 375, height: 740 };

// Tab is a page of the console.
class Tab {
  static async create(browser) {
    const context = await browser.newContext({ viewport: desktop, ignoreHTTPSErrors: true }); // the node has signed its own certificate
    context.setDefaultTimeout(60000);
    const tab = Object.assign(new Tab(), { page: await context.newPage(), context, sent: [] });
    context.on('request', request => {
      const { origin } = new URL(request.url()), [own, s3] = tab.origins;
      if (origin !== own && !(origin === s3 && request.isNavigationRequest())) troubles.push(`request to another host: ${request.url()}`);
      tab.sent.push(request.url() + JSON.stringify(request.headers()));
    });
    tab.page.on('pageerror', error => troubles.push(`script: ${error.stack}`));
    tab.page.on('console', said => said.type() === 'error' && !said.text().startsWith('Failed to load resource') && troubles.push(`console: ${said.text()}`));
    await tab.page.addInitScript(() => { // the clock is three days behind
      const now = Date.now;
      window.clockError = -3 * 86400e3;
      Date.now = () => now() + window.clockError;
    });
    return tab;
  }

  // open shows an address, signed out. The page may ask only its own origin, and tabs that it opens only s3.
  async open(address, s3) {
    if (this.origins) await this.page.evaluate(() => sessionStorage.removeItem('weedd-session'));
    await this.page.goto('about:blank'); // the page before has then sent its last request
    this.origins = [new URL(address).origin, s3];
    await this.page.goto(address);
  }

  // within is the dialog if one is open, and else the page.
  get within() { return this.page.locator('dialog[open], body:not(:has(dialog[open]))'); }

  button(name) { return this.within.getByRole('button', { name, exact: typeof name === 'string' }); }
  link(name) { return this.page.getByRole('link', { name, exact: true }); }
  input(label) { return this.within.getByLabel(label, { exact: typeof label === 'string' }); }
  shows(text, selector = 'body') { return this.page.locator(selector).filter({ hasText: text }).first().waitFor(); }
  go(hash) { return this.page.evaluate(hash => { location.hash = hash; }, hash); }

  // confirm presses a button of the dialog, and waits until that has closed.
  async confirm(name) {
    await this.page.locator('dialog[open]').getByRole('button', { name, exact: true }).click();
    await this.page.locator('dialog').waitFor({ state: 'detached' });
  }

  async signIn({ accessKey, secret }) {
    await this.page.fill('#access-key', accessKey);
    await this.page.fill('#secret', secret);
    await this.page.keyboard.press('Enter');
  }

  // until waits until get returns what is wanted.
  async until(get, wanted) {
    for (const end = Date.now() + 60000; ; await this.page.waitForTimeout(30)) {
      try {
        return assert.deepEqual(await get(), wanted);
      } catch (error) {
        if (Date.now() > end) throw error;
      }
    }
  }

  names() { return this.page.locator('#listing .name').allTextContents(); }
  lists(...names) { return this.until(() => this.names(), names); }

  async upload(name, buffer, mimeType = 'text/plain') {
    const [chooser] = await Promise.all([this.page.waitForEvent('filechooser'), this.button('Upload').click()]);
    await chooser.setFiles(buffer ? { name, mimeType, buffer: Buffer.from(buffer) } : name);
  }

  // drop drags files and folders of the disk onto the page.
  async drop(...files) {
    const session = await this.context.newCDPSession(this.page);
    for (const type of ['dragEnter', 'dragOver', 'drop']) {
      await session.send('Input.dispatchDragEvent', { type, x: 300, y: 300, data: { items: [], files, dragOperationsMask: 1 } });
    }
  }

  // sharedLink returns the link to the open object.
  async sharedLink() {
    await this.button('Share').click();
    const link = await this.input('Link').inputValue();
    await this.confirm('Close');
    return link;
  }

  // audit looks for what makes the view hard to use, on a phone by night or on a desktop by day.
  async audit(view, ...sizes) {
    const { page } = this;
    if (!await page.evaluate(() => 'axe' in window)) await page.evaluate(axe.source);
    for (const size of sizes) {
      await page.setViewportSize(size);
      await page.emulateMedia({ colorScheme: size === phone ? 'dark' : 'light' });
      const at = `${view}-${size.width}`, width = await page.evaluate(() => document.documentElement.scrollWidth);
      if (width > size.width) troubles.push(`${at}: the page is ${width} px wide`);
      const { violations } = await page.evaluate(() => window.axe.run(document, { resultTypes: ['violations'], preload: false }));
      for (const { id, nodes } of violations) troubles.push(`${at}: ${id}: ${nodes[0].failureSummary} ${nodes[0].html}`);
      if (process.env.E2E_SCREENSHOTS) await page.screenshot({ path: path.join(process.env.E2E_SCREENSHOTS, `${at}.png`), caret: 'initial' });
    }
  }
}

// request sends its path as it is, unlike fetch.
function request(host, port, method, path, headers, body) {
  return new Promise((resolve, reject) => http.request({ host, port, method, path, headers }, async response => {
    const bytes = Buffer.concat(await response.toArray());
    resolve({ status: response.statusCode, headers: response.headers, bytes, text: bytes.toString() });
  }).on('error', reject).end(body));
}

// clientOf returns a function that sends a signed request to the port of S3, which must succeed.
async function clientOf(host, { accessKey, secret }) {
  const { Signer } = await import('../../../../s3/console/assets/signer.js');
  const signer = new Signer(accessKey, secret);
  return async (method, path, { query, headers, body } = {}) => {
    const signed = signer.sign({ method, host: `${host}:9000`, path, query, headers }, 'UNSIGNED-PAYLOAD', Date.now());
    const response = await request(host, 9000, method, signed.target, signed.headers, body);
    assert.ok(response.status < 300, `${method} ${path}: ${response.text}`);
    return response;
  };
}

module.exports = { Tab, clientOf, phone, desktop, request, troubles };
