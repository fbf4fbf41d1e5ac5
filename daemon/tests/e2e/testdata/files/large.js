'use strict';
// Measures the console with a large folder, which console_test.go has filled. Object number n has n % 100 bytes.
const assert = require('node:assert/strict');
const { execFileSync } = require('node:child_process');
const fs = require('node:fs');
const { chromium } = require('playwright-core');
const { Tab, troubles } = require('./tools.js');

const setup = JSON.parse(fs.readFileSync(0));
const name = n => `photo-${String(n).padStart(6, '0')}.jpg`;

(async () => {
  const browser = await chromium.launch({ executablePath: setup.chromium, args: ['--disable-gpu', '--no-proxy-server', '--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.*'] });
  const tab = await Tab.create(browser), { page } = tab;
  tab.context.setDefaultTimeout(300000);
  await tab.open(`http://${setup.plain}:9333/ui/files`, `http://${setup.plain}:9000`);
  await tab.signIn(setup);
  await tab.shows('large', '.entry');
  await page.evaluate(() => new PerformanceObserver(tasks => {
    window.longest = Math.max(window.longest, ...tasks.getEntries().map(task => task.duration));
  }).observe({ type: 'longtask' }));

  const devTools = await tab.context.newCDPSession(page);
  await devTools.send('Performance.enable');
  const processorMillis = async () => 1000 * (await devTools.send('Performance.getMetrics')).metrics.find(metric => metric.name === 'ThreadTime').value;

  // The page itself acts and waits, since the locators of playwright take longer than most steps.
  async function measure(what, act, isDone) {
    const before = await processorMillis();
    const [millis, longest, heap] = await page.evaluate(`(async () => {
      const $ = selector => document.querySelector(selector), rows = () => [...document.querySelectorAll('#listing .name')].map(node => node.textContent);
      const began = performance.now();
      window.longest = 0;
      ${act};
      while (!(${isDone})) await new Promise(resolve => setTimeout(resolve, 10));
      await new Promise(resolve => requestAnimationFrame(() => setTimeout(resolve)));
      return [performance.now() - began, window.longest, performance.memory.usedJSHeapSize];
    })()`);
    const busy = Math.round(await processorMillis() - before);
    console.log(`${what}: ${Math.round(millis)} ms, ${busy} ms of the page's thread; longest task ${longest || 'under 50'} ms; heap ${Math.round(heap / 2 ** 20)} MiB`);
  }

  const search = text => `$('.tools input').value = '${text}'; $('.tools input').dispatchEvent(new Event('input'))`;
  const last = setup.objects - 1, sortBy = column => `$('#listing th:nth-child(${column}) .sort').click()`;
  await measure('first rows', `location.hash = '#/large/'`, 'rows().length === 100');
  await measure('more rows', `$('#listing .more').click()`, 'rows().length === 200');
  await measure('search, with the pause after typing', search(name(last)), 'rows().length === 1');
  await measure('end of the search', search(''), 'rows().length === 100');
  await measure('sort by size', sortBy(3), `rows()[99] === '${name(9999)}' && !$('#listing .note')`);
  await measure('sort by name, backwards', `${sortBy(2)}; ${sortBy(2)}`, `rows()[0] === '${name(last)}'`);
  await measure('select all', `$('#listing thead input').click(); $('#selection .link').click()`, `$('#selection b').textContent === '${setup.objects.toLocaleString('en')} selected'`);

  const began = Date.now(), saved = new Promise(resolve => {
    page.once('download', resolve);
    tab.context.once('page', opened => opened.once('download', resolve));
  });
  await tab.button(/^Download .* selected/).click();
  const file = await (await saved).path();
  console.log(`download all: ${Date.now() - began} ms`);
  const check = 'import sys, zipfile; z = zipfile.ZipFile(sys.argv[1]); print(len(z.namelist()), z.testzip())';
  assert.equal(String(execFileSync('python3', ['-c', check, file])), `${setup.objects} None\n`);
  await browser.close();
  assert.deepEqual(troubles, []);
})();
