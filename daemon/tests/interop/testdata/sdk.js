// Does with an S3 gateway what programs do that use the AWS SDK: node sdk.js http://host:port
const assert = require('node:assert/strict');
const crypto = require('node:crypto');
const { S3Client, CreateBucketCommand, PutObjectCommand, GetObjectCommand, HeadObjectCommand, CopyObjectCommand, ListObjectsV2Command,
  DeleteObjectsCommand, DeleteBucketCommand, paginateListObjectsV2 } = require('@aws-sdk/client-s3');
const { Upload } = require('@aws-sdk/lib-storage');
const { getSignedUrl } = require('@aws-sdk/s3-request-presigner');

const Bucket = 'sdk';
const s3 = new S3Client({ endpoint: process.argv[2], forcePathStyle: true });
const bytes = async (Key) => Buffer.from(await (await s3.send(new GetObjectCommand({ Bucket, Key }))).Body.transformToByteArray());

async function main() {
  await s3.send(new CreateBucketCommand({ Bucket }));

  const small = Buffer.from('a small file');
  await s3.send(new PutObjectCommand({ Bucket, Key: 'a/small', Body: small, ContentType: 'text/plain', Metadata: { owner: 'someone' } }));
  assert.deepEqual(await bytes('a/small'), small);
  const head = await s3.send(new HeadObjectCommand({ Bucket, Key: 'a/small' }));
  assert.equal(head.ContentType, 'text/plain');
  assert.equal(head.Metadata.owner, 'someone');

  const large = crypto.randomBytes(23 << 20);
  await new Upload({ client: s3, partSize: 5 << 20, queueSize: 4, params: { Bucket, Key: 'large', Body: large } }).done();
  assert.ok((await bytes('large')).equals(large));
  const part = await s3.send(new GetObjectCommand({ Bucket, Key: 'large', Range: 'bytes=5242870-5242890' }));
  assert.ok(Buffer.from(await part.Body.transformToByteArray()).equals(large.subarray(5242870, 5242891)));

  await s3.send(new CopyObjectCommand({ Bucket, Key: 'copy', CopySource: `${Bucket}/large` }));
  assert.ok((await bytes('copy')).equals(large));

  const keys = Array.from({ length: 60 }, (_, i) => `many/${String(i).padStart(3, '0')}`);
  await Promise.all(keys.map((Key) => s3.send(new PutObjectCommand({ Bucket, Key, Body: Key }))));
  const listed = [];
  for await (const page of paginateListObjectsV2({ client: s3, pageSize: 25 }, { Bucket, Prefix: 'many/' })) {
    listed.push(...page.Contents.map((o) => o.Key));
  }
  assert.deepEqual(listed, keys);

  // By default the URL would demand the checksum of an empty body.
  const signer = new S3Client({ endpoint: process.argv[2], forcePathStyle: true, requestChecksumCalculation: 'WHEN_REQUIRED' });
  const put = await getSignedUrl(signer, new PutObjectCommand({ Bucket, Key: 'signed' }), { expiresIn: 60 });
  assert.equal((await fetch(put, { method: 'PUT', body: 'by a signed URL' })).status, 200);
  const get = await getSignedUrl(s3, new GetObjectCommand({ Bucket, Key: 'signed' }), { expiresIn: 60 });
  assert.equal(await (await fetch(get)).text(), 'by a signed URL');

  const all = (await s3.send(new ListObjectsV2Command({ Bucket }))).Contents.map(({ Key }) => ({ Key }));
  assert.equal(all.length, keys.length + 4);
  const deleted = await s3.send(new DeleteObjectsCommand({ Bucket, Delete: { Objects: all } }));
  assert.equal(deleted.Deleted.length, all.length);
  assert.equal((await s3.send(new ListObjectsV2Command({ Bucket }))).KeyCount, 0);
  await s3.send(new DeleteBucketCommand({ Bucket }));
}

main().then(() => console.log('all as it should be'), (err) => { console.error(err); process.exit(1); });
