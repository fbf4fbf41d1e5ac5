// The upload of one file, in parts if it is large.
import { Refusal } from './relay.js';
import { Slots } from './slots.js';
import { tag } from './xml.js';

const minPartSize = 8 << 20, maxParts = 10000;

// A browser opens six connections to a host. Uploads leave two of them for browsing.
export const parallelUploads = 4;
const connections = new Slots(parallelUploads);

// upload fails with the code PreconditionFailed if the object exists, unless it may replace it.
export async function upload(client, object, file, { replace, signal, onProgress }) {
  const type = { 'content-type': file.type || null }, condition = { 'if-none-match': replace ? null : '*' };
  if (file.size <= minPartSize) {
    await connections.run(() => client.send('PUT', object, { headers: { ...type, ...condition }, body: file, signal, onProgress }));
    return;
  }
  if (!replace && await client.head(object).catch(() => null)) { // this only saves sending the parts
    throw new Refusal('The object exists.', 412, 'PreconditionFailed');
  }
  // This request has no signal, since an upload whose id is lost cannot be aborted.
  const uploadId = (await client.send('POST', object, { query: { uploads: '' }, headers: type })).xml.text('UploadId');
  try {
    const parts = await uploadParts(client.until(signal), object, uploadId, file, onProgress);
    await client.send('POST', object, { query: { uploadId }, headers: condition, body: tag('CompleteMultipartUpload', parts), signal });
  } catch (error) {
    await client.send('DELETE', object, { query: { uploadId } }).catch(() => {}); // the first error says more
    throw error;
  }
}

// uploadParts returns the elements that name the parts. No request outlasts it.
async function uploadParts(client, object, uploadId, file, onProgress) {
  const size = Math.max(minPartSize, Math.ceil(file.size / maxParts)), count = Math.ceil(file.size / size);
  const parts = [];
  let started = 0, sent = 0, failure;

  async function uploadPart(partNumber) {
    let counted = 0;
    const { headers } = await client.send('PUT', object, {
      query: { uploadId, partNumber }, body: file.slice((partNumber - 1) * size, partNumber * size),
      onProgress(bytes) {
        onProgress(sent += bytes - counted);
        counted = bytes;
      },
    });
    parts[partNumber - 1] = tag('Part', [tag('PartNumber', partNumber), tag('ETag', headers.get('etag'))]);
  }

  await Promise.all(Array.from({ length: parallelUploads }, async () => {
    while (started < count && !failure) {
      const partNumber = ++started;
      await connections.run(() => failure || uploadPart(partNumber)).catch(error => { failure ??= error; });
    }
  }));
  if (failure) throw failure;
  return parts;
}
