// Signs the cases that console_test.go has signed.
import assert from 'node:assert/strict';
import { createHash, randomBytes } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { hex, sha256OfBlob } from '../../../../s3/console/assets/sha256.js';
import { Signer } from '../../../../s3/console/assets/signer.js';

const cases = JSON.parse(readFileSync(0));
assert.ok(cases.length);
for (const { secret, millis, host, path, query, type, body, authorization, linkQuery } of cases) {
  const signer = new Signer('KEY', secret), payloadHash = hex(await sha256OfBlob(new Blob([Buffer.from(body, 'base64')])));
  assert.equal(signer.sign({ method: 'PUT', host, path, query, headers: { 'content-type': type } }, payloadHash, millis).headers.authorization, authorization, path);
  const link = new URL(`http://${host}${signer.presign({ method: 'GET', host, path, query }, 3600, millis)}`);
  assert.deepEqual([decodeURIComponent(link.pathname), link.search], [path, '?' + linkQuery]);
}
for (const size of [1 << 20, (2 << 20) + 57]) {
  const body = randomBytes(size);
  assert.equal(hex(await sha256OfBlob(new Blob([body]))), createHash('sha256').update(body).digest('hex'));
}
