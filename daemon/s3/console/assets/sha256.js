// SHA-256 and its HMAC. A page that came over plain HTTP has no crypto.subtle.

const primes = [];
for (let n = 2; primes.length < 64; n++) {
  if (primes.every(p => n % p)) primes.push(n);
}

// fraction returns the first 32 bits after the point of a root of n. Math.cbrt need not be exact.
function fraction(n, degree) {
  const scaled = BigInt(n) << (32n * degree);
  let root = 0n;
  for (let bit = 1n << 40n; bit; bit >>= 1n) {
    if ((root | bit) ** degree <= scaled) root |= bit;
  }
  return Number(root & 0xffffffffn);
}

const initial = Int32Array.from(primes.slice(0, 8), p => fraction(p, 2n));
const constants = Int32Array.from(primes, p => fraction(p, 3n));
const words = new Int32Array(64);
const rotate = (x, n) => x >>> n | x << 32 - n;

// compress adds the 64 bytes at an offset to the state.
function compress(state, view, offset) {
  for (let i = 0; i < 16; i++) words[i] = view.getInt32(offset + 4 * i);
  for (let i = 16; i < 64; i++) {
    const x = words[i - 15], y = words[i - 2];
    words[i] = words[i - 16] + (rotate(x, 7) ^ rotate(x, 18) ^ x >>> 3) + words[i - 7] + (rotate(y, 17) ^ rotate(y, 19) ^ y >>> 10) | 0;
  }
  let a = state[0], b = state[1], c = state[2], d = state[3], e = state[4], f = state[5], g = state[6], h = state[7];
  for (let i = 0; i < 64; i++) {
    const first = h + (rotate(e, 6) ^ rotate(e, 11) ^ rotate(e, 25)) + (e & f ^ ~e & g) + constants[i] + words[i] | 0;
    const second = (rotate(a, 2) ^ rotate(a, 13) ^ rotate(a, 22)) + (a & b ^ a & c ^ b & c) | 0;
    h = g; g = f; f = e; e = d + first | 0; d = c; c = b; b = a; a = first + second | 0;
  }
  state[0] += a; state[1] += b; state[2] += c; state[3] += d; state[4] += e; state[5] += f; state[6] += g; state[7] += h;
}

// addBlocks adds the whole blocks of bytes to the state, and returns the rest.
function addBlocks(state, bytes) {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  let offset = 0;
  for (; offset + 64 <= bytes.length; offset += 64) compress(state, view, offset);
  return bytes.subarray(offset);
}

// finish adds the rest of a message that has length bytes in all, and returns its digest.
function finish(state, rest, length) {
  const padded = new Uint8Array(rest.length < 56 ? 64 : 128);
  padded.set(rest);
  padded[rest.length] = 0x80;
  new DataView(padded.buffer).setBigUint64(padded.length - 8, BigInt(length) * 8n);
  addBlocks(state, padded);
  const digest = new DataView(new ArrayBuffer(32));
  state.forEach((word, i) => digest.setInt32(4 * i, word));
  return new Uint8Array(digest.buffer);
}

const bytesOf = data => typeof data === 'string' ? new TextEncoder().encode(data) : data;

export function sha256(data) {
  const bytes = bytesOf(data), state = initial.slice();
  return finish(state, addBlocks(state, bytes), bytes.length);
}

// sha256OfBlob reads a megabyte at a time, so the page stays usable meanwhile.
export async function sha256OfBlob(blob, signal) {
  const state = initial.slice(), step = 1 << 20;
  let rest = new Uint8Array();
  for (let offset = 0; offset < blob.size; offset += step) {
    signal?.throwIfAborted();
    rest = addBlocks(state, new Uint8Array(await blob.slice(offset, offset + step).arrayBuffer()));
  }
  return finish(state, rest, blob.size);
}

export function hmac(secret, text) {
  const bytes = bytesOf(secret), key = new Uint8Array(64);
  key.set(bytes.length > 64 ? sha256(bytes) : bytes);
  const hashAfterKey = (pad, data) => sha256(Uint8Array.of(...key.map(byte => byte ^ pad), ...data));
  return hashAfterKey(0x5c, hashAfterKey(0x36, bytesOf(text)));
}

export const hex = bytes => Array.from(bytes, byte => byte.toString(16).padStart(2, '0')).join('');
