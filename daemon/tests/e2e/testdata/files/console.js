'use strict';
// An owner manages a bucket in the console. console_test.go starts the cluster, and gives its addresses as input.
// If that names a Firefox, the steps run there, over WebDriver BiDi.
const assert = require('node:assert/strict');
const { execFileSync } = require('node:child_process');
const fs = require('node:fs');
const http = require('node:http');
const path = require('node:path');
const { launch, runSteps } = require('./steps.js');
const { Tab, clientOf, desktop, phone, request } = require('./tools.js');

const setup = JSON.parse(fs.readFileSync(0));
const bucket = setup.firefox ? 'fox' : 'team', everyView = Boolean(process.env.E2E_EVERY_VIEW);
const master = `http://${setup.plain}:9333`, port = `http://${setup.plain}:9000`, downloads = path.join(setup.directory, `downloads-${bucket}`);
const markup = '<img src=x onerror="window.ran=1">';
let tab, s3;

const put = (key, body = key, headers) => s3('PUT', `/${bucket}/${key}`, { body, headers });
const setting = async name => (await s3('GET', `/${bucket}`, { query: { [name]: '' } })).text;
const setSetting = (name, body, headers) => s3('PUT', `/${bucket}`, { query: { [name]: '' }, body, headers });
const anonymous = async key => (await request(setup.plain, 9000, 'GET', `/${bucket}/${key}`)).status;
const rowShows = (title, text) => tab.shows(text, `.setting[aria-label="${title}"] .value`);
const refuses = async (action, text) => {
  await tab.button(action).click();
  await tab.shows(text, 'dialog [role=alert]');
};

async function admin(route, change) {
  const response = await request(setup.plain, 9333, 'POST', `/cluster/s3/${route}`, {}, JSON.stringify(change));
  assert.equal(response.status, 200, response.text);
}

// audit checks a view in the given sizes. That takes long, so CI leaves the others out, and all in Firefox.
async function audit(view, ...sizes) {
  if (everyView) await tab.audit(`${bucket}-${view}`, phone, desktop);
  else if (sizes.length && !setup.firefox) await tab.audit(view, ...sizes);
}

async function chooseTime(time) {
  const local = await tab.page.evaluate(millis => new Date(millis - new Date(millis).getTimezoneOffset() * 60000).toISOString().slice(0, 19), Number(time));
  await tab.input(/^As it was at/).fill(local.replace(/:00$/, '')); // the browser leaves out zero seconds
}

// download presses a button, and returns the browser's download once that has begun.
async function download(button) {
  const begun = new Promise(resolve => {
    tab.page.once('download', resolve);
    tab.context.once('page', opened => opened.once('download', resolve));
  });
  await tab.button(button).click();
  return begun;
}

// archive presses a button, and returns the name and the files of the ZIP file that the browser has saved.
async function archive(button) {
  fs.rmSync(downloads, { recursive: true, force: true });
  fs.mkdirSync(downloads);
  if (setup.firefox) await tab.button(button).click(); // it does not report a download in a new tab
  else await download(button).then(file => file.saveAs(path.join(downloads, file.suggestedFilename())));
  const isWhole = name => name.endsWith('.zip') && fs.statSync(path.join(downloads, name), { throwIfNoEntry: false })?.size > 0;
  await tab.until(() => fs.readdirSync(downloads).map(isWhole), [true]);
  const [name] = fs.readdirSync(downloads);
  const read = 'import json, sys, zipfile; z = zipfile.ZipFile(sys.argv[1]); print(json.dumps({n: z.read(n).decode() for n in z.namelist()}))';
  return [name, JSON.parse(execFileSync('python3', ['-c', read, path.join(downloads, name)]))];
}

// In CI Firefox does only these.
const firstSteps = {
  async 'sign in, and turn on versioning'() {
    await s3('PUT', `/${bucket}`);
    await Promise.all([put('docs/a.txt', 'a'), put('docs/b.txt', 'bbb'), put('docs/c.txt', 'cc'), put('docs/old/d.txt', 'd'), put('private.txt')]);
    await tab.open(`${master}/ui/files#/${bucket}/`, port);
    await tab.signIn(setup);
    await tab.button('Settings').click();
    await tab.button('Edit versioning').click();
    await tab.input(/^Keep old versions/).check();
    await tab.confirm('Save');
    await rowShows('Versioning', 'Old versions are kept.');
    await tab.until(() => tab.page.evaluate(() => document.activeElement.ariaLabel), 'Edit versioning');
  },

  async 'open a folder to everybody'() {
    await tab.button('Add a statement').click();
    await tab.input(/^Allow/).selectOption('*');
    await tab.input('List their names').check();
    await tab.input(/^Prefix/).fill('docs/');
    await audit('statement');
    await tab.confirm('Save');
    await tab.shows('public', '.path .badge');
    const listing = prefix => anonymous(`?list-type=2&prefix=${prefix}`);
    assert.deepEqual(await Promise.all([anonymous('docs/a.txt'), listing('docs/'), anonymous('private.txt'), listing('')]), [200, 200, 403, 403]);
  },

  async 'sort, search, select and download'() {
    await tab.go(`#/${bucket}/docs/`);
    await tab.shows('public', '#folder .facts');
    await tab.button('Size').click();
    await tab.lists('old', 'b.txt', 'c.txt', 'a.txt');
    await tab.input('Select old').click();
    await tab.input('Select c.txt').click({ modifiers: ['Shift'] });
    await audit('selection', phone);
    assert.deepEqual(await archive('Download 3 selected'), ['docs.zip', { 'b.txt': 'bbb', 'c.txt': 'cc', 'old/d.txt': 'd' }]);
    await tab.button('Clear the selection').click();
    await tab.input('Subfolders').check();
    await tab.lists('b.txt', 'c.txt', 'a.txt', 'old/d.txt');
    await tab.input('Search by prefix').fill('ol');
    await tab.lists('old/d.txt');
  },
};

const otherSteps = {
  async 'an order says what it covers, and a selection goes beyond the rows'() {
    const names = Array.from({ length: 104 }, (_, i) => String(1000 + i));
    for (let i = 0; i < names.length; i += 8) await Promise.all(names.slice(i, i + 8).map(name => put(`many/${name}`, name === '1103' ? 'the largest' : '')));
    await tab.go(`#/${bucket}/many/`);
    await tab.lists(...names.slice(0, 100));
    await tab.page.route('**/s3', route => route.request().headers()['weedd-request'].includes('continuation-token')
      ? route.fulfill({ status: 403, json: { error: 'not now' } }) : route.continue());
    await tab.button('Size').click();
    await tab.shows('Only the first 100 by name are sorted.');
    await tab.page.unroute('**/s3');
    await tab.button('Load the rest').click();
    await tab.lists('1103', ...names.slice(0, 99));
    await tab.input('Select all').check();
    await tab.shows('100 selected');
    await tab.button('Select the whole folder').click();
    await tab.button('Delete 104 selected').click();
    await tab.confirm('Delete');
    await tab.shows('This folder is empty');
  },

  async 'rewind a folder, and undo that'() {
    await put('sync/kept', 'good');
    const { headers } = await put('sync/lost', 'good').then(() => s3('HEAD', `/${bucket}/sync/lost`)), good = new Date(headers['last-modified']);
    await tab.until(async () => new Date((await s3('HEAD', `/${bucket}`)).headers.date) - good >= 2000, true);
    await Promise.all([put('sync/kept', 'bad'), s3('DELETE', `/${bucket}/sync/lost`), put(`sync/${markup}`)]);
    await tab.go(`#/${bucket}/sync/`);
    await tab.lists(markup, 'kept');
    await tab.button('Rewind').click();
    await chooseTime(good);
    await audit('rewind');
    await tab.input(/^Use the trash too/).uncheck();
    await tab.button('Preview').click();
    await tab.shows(/older version: 1 object.*kept.*brought back: 1 object.*lost/s, 'dialog');
    await tab.page.getByText('Without a version that old: 1 object').click();
    await tab.shows(markup, 'dialog .trial li');
    await audit('preview');
    assert.equal((await s3('GET', `/${bucket}/sync/kept`)).text, 'bad');
    await tab.button('Rewind').click();
    await tab.shows('The folder is rewound', 'dialog');
    await tab.lists(markup, 'kept', 'lost');
    assert.equal((await s3('GET', `/${bucket}/sync/kept`)).text, 'good');
    await audit('rewound');
    await tab.button('Undo now…').click();
    await tab.button('Preview').click();
    await tab.button('Rewind').click();
    await tab.shows('Deleted again: 1 object', 'dialog');
    await tab.confirm('Close');
    await tab.lists(markup, 'kept');
    assert.equal((await s3('GET', `/${bucket}/sync/kept`)).text, 'bad');
  },

  async 'rewind from the trash, after the deletion of a version'() {
    const { headers } = await put('erased/only', 'good').then(() => s3('HEAD', `/${bucket}/erased/only`)), good = new Date(headers['last-modified']);
    await tab.until(async () => new Date((await s3('HEAD', `/${bucket}`)).headers.date) - good >= 2000, true);
    await s3('DELETE', `/${bucket}/erased/only`, { query: { versionId: headers['x-amz-version-id'] } });
    await tab.go(`#/${bucket}/erased/`);
    await tab.button('Rewind').click();
    await chooseTime(good);
    await tab.button('Preview').click();
    await tab.shows(/brought back: 1 object.*only/s, 'dialog');
    await tab.button('Rewind').click();
    await tab.shows('The folder is rewound', 'dialog');
    await tab.confirm('Close');
    await tab.lists('only');
    assert.equal((await s3('GET', `/${bucket}/erased/only`)).text, 'good');
  },

  async 'a form drops nothing of a policy, and undoes nobody’s change'() {
    const narrow = { Sid: 'Office', Effect: 'Allow', Principal: '*', Action: 's3:GetObject', Resource: `arn:aws:s3:::${bucket}/docs/*`, Condition: { IpAddress: { 'aws:SourceIp': '10.0.0.0/8' } } };
    const plain = { ...narrow, Sid: 'Docs', Condition: undefined }, whole = { Version: '2012-10-17', Id: 'mine', Statement: [narrow, plain] };
    await tab.go(`#/${bucket}/?settings=1`);
    await tab.button('Remove statement 1').click();
    await setSetting('policy', JSON.stringify(whole));
    await refuses('Remove', 'Somebody has changed this setting');
    await tab.confirm('Cancel');
    await rowShows('Policy', 'if aws:SourceIp IpAddress 10.0.0.0/8');
    await tab.button('Edit statement 1').click();
    assert.deepEqual(JSON.parse(await tab.input(/^JSON/).inputValue()), narrow);
    await tab.confirm('Cancel');
    await tab.button('Edit statement 2').click();
    await tab.input(/^Prefix/).fill('site/');
    await tab.confirm('Save');
    assert.deepEqual(JSON.parse(await setting('policy')), { ...whole, Statement: [narrow, { Sid: 'Docs', Effect: 'Allow', Principal: '*', Action: ['s3:GetObject'], Resource: `arn:aws:s3:::${bucket}/site/*` }] });
    await tab.button('Policy as JSON').click();
    await tab.input(/^JSON/).fill('{\n"Statement": [,]}');
    await refuses('Save', 'not valid JSON');
    await tab.input(/^JSON/).fill(JSON.stringify({ ...whole, Statement: { ...plain, Action: 's3:Fly' } }, null, 2));
    await refuses('Save', 's3:Fly');
    await audit('json');
    await tab.confirm('Cancel');
  },

  async 'try a lifecycle rule before it is saved'() {
    const minimum = 'x-amz-transition-default-minimum-object-size';
    const tagged = '<Rule><ID>tagged</ID><Filter><And><Prefix>tmp/</Prefix><Tag><Key>a</Key><Value>b</Value></Tag><ObjectSizeLessThan>9223372036854775807</ObjectSizeLessThan></And></Filter>' +
      '<Status>Disabled</Status><Expiration><Date>2040-01-01T00:00:00.000Z</Date></Expiration></Rule>';
    await tab.go('#/');
    await tab.shows(`${bucket} public`, 'tr');
    await audit('buckets');
    await setSetting('lifecycle', `<LifecycleConfiguration>${tagged}</LifecycleConfiguration>`, { [minimum]: 'varies_by_storage_class' });
    await tab.go(`#/${bucket}/?settings=1`);
    await tab.button('Add a lifecycle rule').click();
    await tab.input('Name').fill('tidy');
    await tab.input('Prefix').fill('docs/');
    await tab.input('Objects').fill('30');
    await tab.button('Try it').click();
    await tab.shows('would delete nothing', 'dialog');
    await tab.input('What would be deleted by').fill('2099-01-01');
    await tab.page.keyboard.press('Enter');
    await tab.page.getByText(/^tidy would delete 4 objects, 7/).click();
    await audit('lifecycle', phone);
    assert.ok(!(await setting('lifecycle')).includes('tidy'));
    await tab.confirm('Save');
    const { text, headers } = await s3('GET', `/${bucket}`, { query: { lifecycle: '' } });
    assert.ok(text.includes(`${tagged}<Rule><ID>tidy</ID><Filter><Prefix>docs/</Prefix></Filter><Status>Enabled</Status><Expiration><Days>30</Days>`), text);
    assert.equal(headers[minimum], 'varies_by_storage_class');
    await tab.button('Edit lifecycle rule 1').click();
    await tab.input(/^JSON/).fill('{"ID": "x", "Status": "Enabled", "Filter": {"Prefx": "tmp/"}, "Expiration": {"Days": 1}}');
    await refuses('Save', 'Filter has no element "Prefx"');
    await tab.confirm('Cancel');
  },

  async 'set CORS, tags, the web site and the lock'() {
    await tab.button('Add a CORS rule').click();
    await tab.input(/^Origins/).fill('https://a.example, https://b.example');
    await tab.input('PUT').check();
    await audit('cors');
    await tab.confirm('Save');
    const preflight = await request(setup.plain, 9000, 'OPTIONS', `/${bucket}/a`, { origin: 'https://b.example', 'access-control-request-method': 'PUT' });
    assert.equal(preflight.headers['access-control-allow-origin'], 'https://b.example');

    await tab.button('Edit tags').click();
    await tab.input('Name').fill('cost centre');
    await tab.input('Value').fill('42');
    await audit('tags');
    await tab.confirm('Save');
    assert.match(await setting('tagging'), /<Key>cost centre<\/Key><Value>42</);

    await tab.button('Edit the web site').click();
    await tab.input(/^Error document/).fill(markup);
    await audit('website');
    await tab.confirm('Save');
    await rowShows('Web site', `Folders show index.html. Errors show ${markup}.`);

    await tab.button('Edit object lock').click();
    await tab.input(/^Lock new versions/).selectOption('GOVERNANCE');
    await tab.input('Period').fill('2');
    await audit('lock');
    await tab.confirm('Turn on for good');
    await rowShows('Object lock', 'locked for 2 days, in governance mode');
    await audit('settings', desktop);
  },

  async 'a public bucket is marked for admins too, until its owner closes it'() {
    await tab.button('Policy as JSON').click();
    await tab.input(/^JSON/).fill('');
    await tab.confirm('Save');
    await tab.page.locator('.path .badge').waitFor({ state: 'detached' });
    await tab.button('Edit ACL').click();
    await tab.input('Everybody may list the bucket.').check();
    await audit('acl');
    await tab.confirm('Save');
    await tab.link('Quotas').click();
    await tab.shows(`${bucket} public`, 'tr');
    await tab.page.goBack();
    await tab.button('Edit the public access block').click();
    await tab.input(/^Ignore public ACLs/).check();
    await tab.confirm('Save');
    await tab.page.locator('.path .badge').waitFor({ state: 'detached' });
    assert.equal(await anonymous(''), 403);
  },

  async 'emptying the bucket leaves what is locked'() {
    await put('locked');
    await tab.button('Empty bucket…').click();
    await tab.input(/^Type the name/).fill(bucket);
    await refuses('Delete everything', '1 version could not be deleted. locked:');
    await tab.confirm('Cancel');
    assert.deepEqual((await setting('versions')).match(/<Key>.*?<\/Key>/g), ['<Key>locked</Key>']);
    assert.equal(await tab.page.evaluate(() => window.ran), undefined);
  },

  async 'send events to a webhook, and see what it lacks'() {
    const webhook = `hook-${bucket}`, receiver = http.createServer((_, response) => response.writeHead(503).end(markup));
    await new Promise(resolve => receiver.listen(0, setup.plain, resolve));
    const redraw = async () => {
      await tab.go(`#/${bucket}/`);
      await tab.button('Settings').click();
    };
    await rowShows('Notifications', 'An admin can add a webhook');
    await admin('targets', { action: 'add', name: webhook, kind: 'webhook', url: `http://${setup.plain}:${receiver.address().port}/` });
    await redraw();
    await tab.button('Add a notification rule').click();
    await tab.input('Prefix').fill('a b+*/');
    await tab.input('Suffix').fill('.jpg');
    await audit('notification', phone);
    await tab.confirm('Save');
    await rowShows('Notifications', `${webhook}: created, deletedfor names that begin with a b+*/ and end with .jpg`);
    await tab.button('Edit notification rule 1').click();
    await tab.input('deleted').uncheck();
    await tab.confirm('Save');
    assert.deepEqual((await setting('notification')).match(/<Event>.*?</g), ['<Event>s3:ObjectCreated:*<']);

    await put('a b+*/cat.jpg');
    await tab.until(async () => JSON.parse((await request(setup.plain, 9333, 'GET', '/cluster/view?limit=0')).text).s3.targets?.some(target => target.last_error), true);
    await redraw();
    await rowShows('Targets', /lacks 1 change, the oldest for \d+ seconds?Last error: .*503/);
    await tab.page.locator('.setting[aria-label="Targets"]').scrollIntoViewIfNeeded();
    await audit('targets', desktop);
    await tab.button('Remove notification rule 1').click();
    await tab.confirm('Remove');
    assert.doesNotMatch(await setting('notification'), /Queue/);
    await admin('targets', { action: 'remove', name: webhook, force: true });
    receiver.close();
  },

  async 'a replica offers no upload'() {
    const copy = `copy-${bucket}`;
    await s3('PUT', `/${copy}`);
    await admin('keys', { action: 'add', name: copy, access_key: `AK${bucket}`, secret: 'not in use' });
    await admin('replica', { action: 'accept', bucket: copy, key: copy });
    await tab.go(`#/${copy}/`);
    await tab.shows('read-only replica');
    assert.equal(await tab.button('Upload').count(), 0);
    await audit('replica', desktop);
  },

  async 'the page of the cluster has the same navigation'() {
    const navigation = () => tab.page.locator('.top nav a').evaluateAll(links => links.map(link => `${link.textContent} ${JSON.stringify(link.getBoundingClientRect())}`));
    await tab.page.evaluate(() => scrollTo(0, 0));
    const own = await navigation();
    await tab.open(`${master}/ui/index.html`);
    assert.deepEqual(await navigation(), own);
  },
};

// Tests in Go cover most of these, so CI leaves them out.
const rareSteps = {
  async 'download a folder with odd names'() {
    await tab.open(`${master}/ui/files`, port);
    await tab.signIn(setup);
    await Promise.all([put('odd/../../up', 'up'), put(`odd/${markup}`, 'markup')]);
    await tab.go(`#/${bucket}/odd/`);
    await tab.lists('..', markup);
    assert.deepEqual(await archive('Download folder'), ['odd.zip', { '._/._/up': 'up', '_img src=x onerror=_window.ran=1__': 'markup' }]);
  },

  async 'a download that breaks off has failed'() {
    if (setup.firefox) return;
    const deny = { Effect: 'Deny', Principal: '*', Action: 's3:GetObject', Resource: 'arn:aws:s3:::broken/2' };
    await s3('PUT', '/broken');
    await Promise.all([s3('PUT', '/broken/1', { body: Buffer.alloc(1 << 20) }), s3('PUT', '/broken/2')]);
    await s3('PUT', '/broken', { query: { policy: '' }, body: JSON.stringify({ Version: '2012-10-17', Statement: [deny] }) });
    await tab.go('#/broken/');
    await tab.lists('1', '2');
    assert.ok(await (await download('Download folder')).failure());
  },
};

(async () => {
  s3 = await clientOf(setup.plain, setup);
  const browser = await launch(setup, downloads);
  tab = await Tab.create(browser);
  await runSteps(browser, tab, { ...firstSteps, ...(!setup.firefox || everyView) && otherSteps, ...everyView && rareSteps });
})();
