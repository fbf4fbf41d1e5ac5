'use strict';
// A browser that page_test.go drives: each line that comes in is a command in JSON, as
// {"do":"open","with":"http://..."}, and each is answered by a line with "result" or "error".
const { chromium } = require('playwright-core');
const axe = require('axe-core');

const troubles = []; // of which no page should have any
let page;

// What a keyboard has to reach.
const usable = 'a[href], button:not([disabled]), input:not([type=hidden]), select, textarea, summary, [tabindex="0"]';

const commands = {
  // open shows a page. All requests have to go to hosts that begin with its first bytes.
  async open(url) {
    await page?.close();
    page = await browser.newPage();
    const cluster = new URL(url).hostname.replace(/\d+$/, '');
    page.on('console', said => ['error', 'warning'].includes(said.type()) && troubles.push(`console: ${said.text()} (${said.location().url})`));
    page.on('pageerror', error => troubles.push(`script: ${error}`));
    page.on('request', request => {
      const { protocol, hostname } = new URL(request.url());
      if (protocol.startsWith('http') && !hostname.startsWith(cluster)) troubles.push(`request to another host: ${request.url()}`);
    });
    await page.goto(url);
    await page.evaluate(() => { window.sameSince = 'open'; });
  },

  // visit shows a page that is not weedd's. The browser may complain about it.
  async visit(url) {
    await page?.close();
    page = await browser.newPage();
    await page.goto(url);
  },

  evaluate: expression => page.evaluate(expression),

  // look gives what the page shows, by its marks for that.
  look: () => page.evaluate(() => {
    const all = (selector, within = document) => [...within.querySelectorAll(selector)];
    const number = (node, name) => Number(node.dataset[name]);
    return {
      health: document.querySelector('#health h1').innerText.trim(),
      problems: all('#problems li[data-severity]').map(li => `${li.dataset.severity}: ${li.innerText}`),
      alive: Object.fromEntries(all('#nodes [data-node]').map(node => [node.dataset.node, node.dataset.alive === 'true'])),
      free: Object.fromEntries(all('#nodes [data-node]').map(node => [node.dataset.node,
        Object.fromEntries(all('[data-disk]', node).map(disk => [disk.dataset.disk, number(disk, 'free')]))])),
      collections: Object.fromEntries(all('#collections [data-collection]').map(row => [row.dataset.collection,
        { files: number(row, 'files'), bytes: number(row, 'bytes'), volumes: number(row, 'volumes') }])),
      volumes: number(document.querySelector('#volumes'), 'count'),
    };
  }),

  // until waits until an expression is true on the page, which must not have been loaded anew.
  async until(expression) {
    for (const end = Date.now() + 60000; !await page.evaluate(expression); await page.waitForTimeout(100)) {
      if (Date.now() > end) throw new Error('60 s were not enough');
    }
    if (await page.evaluate(() => window.sameSince) !== 'open') throw new Error('the page was loaded anew');
  },

  // upload gives a file to the page, and tells where the page says that it is.
  async upload(file) {
    await page.setInputFiles('form#upload input[type=file]', file);
    const submit = page.locator('form#upload button, form#upload [type=submit]');
    if (await submit.count() && await submit.first().isVisible()) await submit.first().click();
    await page.waitForSelector('a#uploaded[href]');
    return page.evaluate(() => document.querySelector('a#uploaded').href);
  },

  // find looks a file up, and waits for its picture.
  async find(fid) {
    await page.fill('form#lookup input[name=fid]', fid);
    await page.press('form#lookup input[name=fid]', 'Enter');
    await page.waitForFunction(() => document.querySelector('#found img')?.naturalWidth > 0);
    return page.evaluate(() => document.querySelector('#found').innerText);
  },

  click: selector => page.click(selector),

  // forms counts the forms of the page and its frames.
  forms: async () => (await Promise.all(page.frames().map(frame => frame.locator('form').count()))).reduce((a, b) => a + b),

  screenshot: async path => { await page.screenshot({ path }); },

  // search looks for files by name in the collection that is listed.
  async search(pattern) {
    await page.fill('#pattern', pattern);
    await page.press('#pattern', 'Enter');
  },

  // refuse clicks the link of a collection, and answers the page as a master answers whoever is no admin.
  async refuse(selector) {
    await page.route('**/cluster/files', route => route.fulfill({ status: 401, json: { error: 'unauthorized' } }), { times: 1 });
    const before = troubles.length;
    await page.click(selector);
    await page.waitForSelector('#stored .warn');
    troubles.push(...troubles.splice(before).filter(trouble => !trouble.includes('status of 401')));
  },

  // audit looks for what makes the page hard to use, on small and large screens, by day and
  // by night.
  async audit() {
    const found = new Set();
    await page.setViewportSize({ width: 1024, height: 900 }); // the narrowest with two columns
    if (await page.evaluate(() => document.querySelector('#health h1')?.clientWidth) < 300) found.add('1024 px: the figures squeeze the headline');
    for (const width of [400, 1400]) {
      for (const colorScheme of ['light', 'dark']) {
        await page.setViewportSize({ width, height: 900 });
        await page.emulateMedia({ colorScheme });
        const at = `${width} px, ${colorScheme}`;
        const wide = await page.evaluate(() => document.documentElement.scrollWidth);
        if (wide > width) found.add(`${at}: the page is ${wide} px wide`);
        for (const wrong of await page.evaluate(() => [...document.querySelectorAll('[data-disk]:has(.used)')].flatMap(disk => {
          const width = node => node.getBoundingClientRect().width;
          const drawn = 100 * [...disk.querySelectorAll('.bar rect')].reduce((sum, part) => sum + width(part), 0) / width(disk.querySelector('.bar'));
          const said = parseFloat(disk.querySelector('.used').textContent);
          return Math.abs(drawn - said) <= 1 ? [] : [`the bar of ${disk.dataset.disk} shows ${drawn} %, its text ${said} %`];
        }))) found.add(`${at}: ${wrong}`);
        await page.evaluate(axe.source);
        const { violations } = await page.evaluate(() => window.axe.run(document, { resultTypes: ['violations'] }));
        for (const { id, nodes } of violations) found.add(`${at}: ${id}: ${nodes[0].failureSummary} ${nodes[0].html}`);
      }
    }
    return [...found];
  },

  // keyboard goes through the page with the Tab key, and lists what it does not reach, or
  // reaches without a sign of it. The page refreshes itself meanwhile, so only what was there
  // from the beginning to the end counts.
  async keyboard() {
    await page.evaluate(usable => {
      document.activeElement.blur();
      getSelection().removeAllRanges();
      window.reached = new Map();
      window.wanted = [...document.querySelectorAll(usable)].filter(node => node.checkVisibility());
    }, usable);
    for (let i = 0; i < await page.locator(usable).count() + 5; i++) {
      await page.keyboard.press('Tab');
      await page.evaluate(() => {
        const at = document.activeElement, { outlineStyle, boxShadow } = getComputedStyle(at);
        window.reached.set(at, outlineStyle !== 'none' || boxShadow !== 'none');
      });
    }
    return page.evaluate(() => window.wanted
      .filter(node => node.checkVisibility() && !window.reached.get(node))
      .map(node => `${window.reached.has(node) ? 'no sign of the focus' : 'not reached'}: ${node.outerHTML.slice(0, 200)}`));
  },

  troubles: () => troubles,
};

let browser;
(async () => {
  browser = await chromium.launch({
    executablePath: process.argv[2],
    // The test's own rules come first. The last ones stop what it would ask for itself.
    args: [`--host-resolver-rules=${[...process.argv.slice(3), 'MAP * ~NOTFOUND', 'EXCLUDE 127.*'].join(', ')}`],
  });
  for await (const line of require('node:readline').createInterface({ input: process.stdin })) {
    const command = JSON.parse(line);
    let answer;
    try {
      answer = { result: await commands[command.do](command.with) };
    } catch (error) {
      answer = { error: String(error) };
    }
    console.log(JSON.stringify(answer));
  }
  await browser.close();
})();
