// Amazon's SDK for JavaScript with its defaults, as a web application uses it.
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const path = require("node:path");
const { S3, GetObjectCommand, PutObjectCommand, UploadPartCommand } = require("@aws-sdk/client-s3");
const { Upload } = require("@aws-sdk/lib-storage");
const { createPresignedPost } = require("@aws-sdk/s3-presigned-post");
const { getSignedUrl } = require("@aws-sdk/s3-request-presigner");

const [one, two, secure] = ["ONE", "TWO", "SECURE"].map((node) => {
  assert.ok(process.env[node], `${node} names no endpoint`);
  return new S3({ endpoint: process.env[node], region: "us-east-1" });
});
const Bucket = "javascript";
const file = (name) => path.join(process.env.TREE, name);
const keys = fs.readdirSync(process.env.TREE, { recursive: true }).filter((name) => fs.statSync(file(name)).isFile());
const small = fs.readFileSync(file("small"));
const large = fs.readFileSync(file("large"));

async function answered(request, status, text = "") {
  const response = await request;
  const body = await response.text();
  assert.ok(response.status === status && body.includes(text), `${response.status}, want ${status} ${text}: ${body}`);
  return response;
}

// The SDK compares what it reads with the object's checksum.
async function stored(Key, want) {
  const object = await two.getObject({ Bucket, Key });
  assert.ok(want.equals(await object.Body.transformToByteArray()), `${Key} has other bytes`);
  return object;
}

async function streams(client) {
  for (const Key of keys) {
    await new Upload({ client, params: { Bucket, Key, Body: fs.createReadStream(file(Key)) } }).done();
    await stored(Key, fs.readFileSync(file(Key)));
  }
  await client.putObject({ Bucket, Key: "stream", Body: fs.createReadStream(file("large")) });
  await stored("stream", large);
  assert.equal((await client.getObject({ Bucket, Key: "empty", Range: "bytes=-10" })).ContentLength, 0);
}

async function urls(client) {
  for (const name of keys) {
    const Key = `url/${name}`;
    const body = fs.readFileSync(file(name));
    const url = await getSignedUrl(client, new PutObjectCommand({ Bucket, Key, Metadata: { colour: "green" } }));
    assert.equal(new URL(url).searchParams.get("x-amz-checksum-crc32"), "AAAAAA==", "the SDK signs no placeholder any more");
    await answered(fetch(url, { method: "PUT", body, headers: { "Content-Type": "image/png" } }), 200);
    const object = await stored(Key, body);
    assert.deepEqual([object.ContentType, object.Metadata], ["image/png", { colour: "green" }]);
    const download = await fetch(await getSignedUrl(client, new GetObjectCommand({ Bucket, Key })));
    assert.ok(body.equals(Buffer.from(await download.arrayBuffer())), `the URL of ${Key} gives other bytes`);
  }
  const bound = await getSignedUrl(client, new PutObjectCommand({ Bucket, Key: "bound", Body: "these bytes" }));
  await answered(fetch(bound, { method: "PUT", body: "other bytes" }), 400, "BadDigest");
  await answered(fetch(bound, { method: "PUT", body: "these bytes" }), 200);
}

async function partsByURL(client) {
  const Key = "parts";
  const { UploadId } = await client.createMultipartUpload({ Bucket, Key });
  const Parts = [];
  for (const body of [large.subarray(0, 5 << 20), large.subarray(5 << 20)]) {
    const PartNumber = Parts.length + 1;
    const url = await getSignedUrl(client, new UploadPartCommand({ Bucket, Key, UploadId, PartNumber }));
    const response = await answered(fetch(url, { method: "PUT", body }), 200);
    Parts.push({ PartNumber, ETag: response.headers.get("ETag") });
  }
  await two.completeMultipartUpload({ Bucket, Key, UploadId, MultipartUpload: { Parts } });
  await stored(Key, large);
}

async function forms(client) {
  const Conditions = [["content-length-range", 1, small.length]];
  const { url, fields } = await createPresignedPost(client, { Bucket, Key: "form/${filename}", Fields: { "Content-Type": "image/png" }, Conditions });
  const post = (bytes) => {
    const body = new FormData();
    Object.entries(fields).forEach(([name, value]) => body.append(name, value));
    body.append("file", new Blob([bytes]), "my ä.png");
    return fetch(url, { method: "POST", body });
  };
  await answered(post(small), 204);
  await answered(post(Buffer.concat([small, small])), 400, "EntityTooLarge");
  assert.equal((await stored("form/my ä.png", small)).ContentType, "image/png");
}

async function main() {
  await one.createBucket({ Bucket });
  for (const client of [one, secure]) {
    for (const step of [streams, urls, partsByURL, forms]) {
      await step(client);
    }
    const { Contents } = await two.listObjectsV2({ Bucket });
    await client.deleteObjects({ Bucket, Delete: { Objects: Contents.map(({ Key }) => ({ Key })) } });
  }
  await one.deleteBucket({ Bucket });
}

main().then(
  () => process.exit(0),
  (error) => {
    console.error(error);
    process.exit(1);
  },
);
