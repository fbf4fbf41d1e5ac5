// What signs the page's requests. When a session ends, they wait for the next one, so an upload goes on after a sign-in.
import { now } from './relay.js';
import { forget } from './session.js';
import { Signer } from './signer.js';

/** @import { Session } from './session.js' */

/** Credentials stands in for a Signer. Its event "ended" asks for a new sign-in. */
class Credentials extends EventTarget {
  /** @type {Signer | undefined} */
  #signer;
  /** The key itself, so that a link can outlast the session. It is in this variable alone. @type {Signer | undefined} */
  #key;

  /** @param {Session} session @param {Signer} [key] if the person has typed it since the page was loaded */
  begin(session, key) {
    const signer = session.token ? new Signer(session.accessKey, session.secret, session) : key;
    this.#signer = signer;
    this.#key = key;
    if (session.token) setTimeout(() => this.end(signer), Math.max(session.expires - now(), 0)); // a delay far in the past would overflow
    this.dispatchEvent(new Event('begun'));
  }

  /** end does nothing if another session has followed that of signer. @param {Signer | undefined} signer */
  end(signer) {
    if (signer !== this.#signer) return;
    this.#signer = this.#key = undefined;
    forget();
    this.dispatchEvent(new Event('ended'));
  }

  /** ready waits for a session. @param {AbortSignal} [signal] @returns {Promise<Signer>} */
  async ready(signal) {
    while (!this.#signer) {
      signal?.throwIfAborted();
      await new Promise(resolve => {
        this.addEventListener('begun', resolve, { once: true });
        signal?.addEventListener('abort', resolve, { once: true });
      });
    }
    return this.#signer;
  }

  /** expires is when links end at the latest, in milliseconds; undefined while the key signs them. */
  get expires() { return (this.#key ?? this.#signer)?.expires; }

  /** @param {object} request @param {number} seconds @param {number} millis */
  presign(request, seconds, millis) { return (this.#key ?? this.#signer)?.presign(request, seconds, millis); }
}

export const credentials = new Credentials();
