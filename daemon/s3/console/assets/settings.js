// The view of a bucket's settings. Each has a row that says how it is, and dialogs that change it.
/** @import { Client } from './s3.js' */
import { acl, ownership, publicAccessBlock, website } from './access.js';
import { cors } from './cors.js';
import { ask } from './dialog.js';
import { el, errorBox, fill, heading, showWhenReady } from './dom.js';
import { lock, removal, tags, usage, versioning } from './general.js';
import { group, settingFrame, settingValue } from './inputs.js';
import { lifecycle } from './lifecycle.js';
import { notifications, targets } from './notifications.js';
import { policy } from './policy.js';
import { href } from './route.js';
import { publicBadge, replicaBadge } from './usage.js';

/** @typedef {{title: string, body: unknown, action?: string, isDangerous?: boolean, run: (signal: AbortSignal) => Promise<unknown>}} Dialog */

/**
 * A Page is what a setting gets to draw its row.
 * @typedef {object} Page
 * @property {Client} client
 * @property {string} bucket
 * @property {Promise<Record<string, any>>} facts is the result of Client.usage
 * @property {(dialog: Dialog) => Promise<void>} edit shows a dialog, and then draws all rows again
 */

/** @typedef {{title: string, about: string, draw: (page: Page) => Promise<{state: unknown, actions?: unknown}>}} Setting */

/** @type {[string, Setting[]][]} */
const groups = [
  ['Data', [usage, versioning, lock, lifecycle, tags]],
  ['Access', [policy, website, cors, acl, ownership, publicAccessBlock]],
  ['Events and copies', [notifications, targets]],
  ['Removal', [removal]],
];

/**
 * @param {Client} client
 * @param {string} bucket
 */
export function settingsView(client, bucket) {
  const mark = el('span', {}), bodies = new Map(groups.flatMap(([, settings]) => settings).map(setting => [setting, el('div', { class: 'value' })]));

  /** @param {(body: HTMLElement, content: Promise<unknown>) => unknown} show */
  function drawAll(show) {
    const facts = client.usage(bucket);
    facts.then(({ publicBy, isReplica }) => fill(mark, publicBadge(publicBy), replicaBadge(isReplica)), () => {}); // the row of the usage shows the error
    return Promise.all([...bodies].map(([setting, body]) => show(body, drawRow(setting, { client, bucket, facts, edit: dialog => edit(body, dialog) }))));
  }

  const redraw = () => drawAll(async (body, content) => fill(body, await content.catch(errorBox)));

  /**
   * @param {HTMLElement} body
   * @param {Dialog} dialog
   */
  async function edit(body, { title, body: fields, action = 'Save', isDangerous = false, run }) {
    await ask({
      title, body: fields, action, isDangerous,
      /** @param {AbortSignal} signal */
      async run(signal) {
        try {
          await run(signal);
        } catch (/** @type {any} */ error) {
          if (error.status !== 0) await redraw(); // the setting may have changed all the same, but a master that is down would only delay the error
          throw error;
        }
        await redraw();
      },
    });
    if (document.activeElement === document.body) /** @type {HTMLElement | null} */ (body.querySelector('.actions button'))?.focus({ preventScroll: true });
  }

  const slash = () => el('span', { 'aria-hidden': 'true' }, '/');
  const path = el('nav', { class: 'path', 'aria-label': 'Path' },
    el('a', { href: href({ bucket: '' }) }, 'Buckets'), slash(), el('a', { href: href({ bucket }) }, bucket), slash(), heading('Settings'), mark);
  /** @param {Setting} setting */
  const row = setting => settingFrame(setting.title, setting.about, bodies.get(setting));
  drawAll(showWhenReady);
  const node = el('section', { id: 'settings' }, el('header', {}, path), groups.map(([title, settings]) => [group(title), settings.map(row)]));
  return { node, title: `Settings of ${bucket}` };
}

/**
 * @param {Setting} setting
 * @param {Page} page
 */
async function drawRow(setting, page) {
  try {
    const { state, actions } = await setting.draw(page);
    return settingValue(state, actions);
  } catch (/** @type {any} */ error) {
    if (error.code !== 'AccessDenied') throw error;
    return el('p', { class: 'soft' }, 'This key may not see it.');
  }
}
