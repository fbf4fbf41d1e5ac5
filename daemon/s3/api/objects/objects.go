// Package objects answers the operations of S3 on objects, multipart uploads included. It keeps no
// state of its own: the metadata decides rights and conditions, and the blobs hold the bytes.
package objects

import (
	"cmp"
	"net/http"

	"weedd/daemon/s3/access/policy"
	"weedd/daemon/s3/api/s3request"
	"weedd/daemon/s3/data/blobs"
	"weedd/daemon/s3/data/md5lanes"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/upkeep/lifecycle"
	"weedd/volume/base/membudget"
)

// Handlers has one s3request.Handler for each operation. It is safe for concurrent use.
type Handlers struct {
	metadata metadata.Store
	blobs    blobs.Store
	pictures Resizer
	archives *membudget.Gate
	lanes    *md5lanes.Lanes
}

// New returns the handlers for these stores.
func New(nameStore metadata.Store, blobStore blobs.Store, resizer Resizer) *Handlers {
	return &Handlers{metadata: nameStore, blobs: blobStore, pictures: resizer, archives: membudget.NewGate(archiveMemory, 0, nil), lanes: md5lanes.New()}
}

// ask sends a query about the bucket of r, for its caller.
func (h *Handlers) ask(r *s3request.Request, q metadata.Query) (metadata.Answer, error) {
	q.Caller, q.Bucket = r.Caller, r.BucketRef()
	return h.metadata.Ask(r.Context(), q)
}

// do sends a command for the caller of r.
func (h *Handlers) do(r *s3request.Request, bucket metadata.BucketRef, c metadata.Command) (metadata.Result, error) {
	c.Caller, c.Bucket = r.Caller, bucket
	return h.metadata.Do(r.Context(), c)
}

// writableBucket returns the bucket of r if its caller may do act there; the key is "" if it is not
// known yet. A handler calls it before it reads a large body, and so before the client is told to continue.
func (h *Handlers) writableBucket(r *s3request.Request, act policy.Action, key string) (*metadata.Bucket, error) {
	answer, err := h.ask(r, metadata.Query{Precheck: &metadata.Precheck{Action: act, Key: key}})
	return answer.Bucket, err
}

// bucketFor returns the bucket of r, if its caller may put the object there, and if the object would get
// the encryption and the lock that it asks for. It sets put.customerKey.
func (h *Handlers) bucketFor(r *s3request.Request, put *putRequest) (*metadata.Bucket, error) {
	b, err := h.writableBucket(r, policy.PutObject, put.Key)
	if err != nil {
		return nil, err
	}
	put.customerKey, err = h.admitEncryption(r, b, put.Key, put.header)
	return b, cmp.Or(err, s3request.CheckLock(b, put.Meta.Lock))
}

// exactBucket names b, and no later bucket of the same name.
func exactBucket(b *metadata.Bucket) metadata.BucketRef {
	return metadata.BucketRef{Name: b.Name, ID: b.ID}
}

// setNewVersion sets the headers that give the version id and the expiry of an object that was just
// written. As at Amazon, they do not name the null version.
func setNewVersion(header http.Header, object *metadata.Object) {
	lifecycle.SetExpiration(header, object.Expires)
	if object.Version != metadata.NullVersion {
		s3request.SetVersion(header, object.Version)
	}
}

// noParts is for a query that needs none of the parts of an object.
func noParts() *metadata.Span { return &metadata.Span{} }

// setETag spells the header as Amazon does, since some clients find it in no other spelling.
func setETag(header http.Header, etag string) { header["ETag"] = []string{quote(etag)} }

func quote(etag string) string { return `"` + etag + `"` }
