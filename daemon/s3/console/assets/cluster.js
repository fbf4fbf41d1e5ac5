// The master's page, in a frame. Its script asks the frame's element for each rendering, which this module fetches as the person.
import { el, errorBox, fill, heading } from './dom.js';
import { callMaster } from './person.js';
import { addressOf } from './relay.js';

export function clusterView() {
  const title = heading('Cluster'), problem = el('div', {});
  const frame = el('iframe', { title: 'The state of the cluster', src: addressOf('ui/files/cluster'), onload });

  /** @param {string} search @param {AbortSignal} signal */
  frame.fetchPage = async (search, signal) => {
    try {
      const page = await callMaster('GET', 'ui/index.html', { query: Object.fromEntries(new URLSearchParams(search)), signal });
      fill(problem);
      return page;
    } catch (error) {
      fill(problem, errorBox(error));
      throw error;
    }
  };

  function onload() {
    const { body } = frame.contentDocument;
    new ResizeObserver(() => { frame.height = Math.ceil(body.getBoundingClientRect().height); }).observe(body); // so the two scroll as one
    body.addEventListener('click', leadOutOfFrame);
  }

  title.className = 'unseen';
  return { node: el('div', { id: 'cluster' }, title, problem, frame), title: 'Cluster' };
}

/** leadOutOfFrame shows the target of a link to the console in this page, and that of a link to elsewhere in a new tab. @param {Event} event */
function leadOutOfFrame(event) {
  const link = /** @type {Element} */ (event.target).closest('a');
  if (!link || link.pathname === addressOf('ui/files/cluster').pathname) return;
  if (link.origin === location.origin && link.pathname === '/ui/files') {
    event.preventDefault();
    location.hash = link.hash;
  } else {
    link.target = '_blank';
  }
}
