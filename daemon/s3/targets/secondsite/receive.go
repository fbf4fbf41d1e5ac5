package secondsite

import (
	"context"
	"crypto/md5"
	"errors"
	"io"
	"net/http"
	"slices"

	"weedd/cluster"
	"weedd/daemon/s3/access/policy"
	"weedd/daemon/s3/access/signature"
	"weedd/daemon/s3/api/objects"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/api/s3request"
	"weedd/daemon/s3/data/blobs"
	"weedd/daemon/s3/data/customerkey"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/metadata/positional"
)

// Receiver is the replica's end.
type Receiver struct {
	Metadata metadata.Store
	Blobs    blobs.Store
	Site     Site // with nil it proves nothing
}

// Serve answers the operation.
func (h Receiver) Serve(w http.ResponseWriter, r *s3request.Request) error {
	precheck := &metadata.Precheck{Action: policy.ReplicateObject, Key: r.Query.Get(KeyParameter)}
	allowed, err := h.Metadata.Ask(r.Context(), metadata.Query{Caller: r.Caller, Bucket: r.BucketRef(), Precheck: precheck})
	if err != nil {
		return err
	}
	body, err := r.Body(signature.BodyOptions{})
	if err != nil {
		return err
	}
	req, size, err := readRequest(body, body.Size(), r.Query.Get(digestParameter))
	if err != nil {
		return err
	}
	var resp response
	proves := h.Site != nil && r.Header(proofHeader) != ""
	if req.Change != nil {
		req.Change.Source, req.Change.Object.Key = req.Source, precheck.Key
		resp, err = h.change(r, allowed.Bucket, req.Change, body, size, proves)
	} else {
		resp, err = h.read(r.Context(), allowed.Bucket, req)
		if err == nil && proves {
			err = h.prove(r.Context(), allowed.Bucket, &resp)
		}
	}
	if err != nil {
		return err
	}
	w.Header().Set("Content-Type", contentType)
	_, err = w.Write(positional.Append(nil, &resp))
	return err
}

// ask asks about a bucket as an admin. The caller has checked the source's right.
func (h Receiver) ask(ctx context.Context, b *metadata.Bucket, q metadata.Query) (metadata.Answer, error) {
	q.Caller, q.Bucket = admin, metadata.BucketRef{Name: b.Name, ID: b.ID}
	return h.Metadata.Ask(ctx, q)
}

var admin = metadata.Caller{Admin: true}

// read answers a request that changes nothing. A promoted replica does so too, for the list of conflicts. It
// then answers any store that has the key: its former source may have been restored into a new one.
func (h Receiver) read(ctx context.Context, b *metadata.Bucket, req request) (response, error) {
	if err := b.Replica.CheckSource(b.Name, req.Source); err != nil && b.Replica.Promoted.IsZero() {
		return response{}, err
	}
	q := metadata.Query{FindVersions: &req.Find}
	if after := req.List; after != nil {
		q = metadata.Query{ListVersions: &metadata.ListVersions{Page: metadata.Page{After: after.Key, Limit: metadata.MaxFoundVersions}, AfterVersion: after.Version}}
	}
	a, err := h.ask(ctx, b, q)
	for i, o := range a.Objects { // the rest of its Meta never changes
		a.Objects[i].Meta = metadata.Meta{Tags: o.Meta.Tags, Lock: o.Meta.Lock}
		a.Objects[i].KeyCheck = customerkey.Check{} // which a source before 0.6.0 could not read
	}
	return response{Objects: a.Objects, More: a.More, Promoted: b.Replica.Promoted}, err
}

// change stores the size bytes that come with a change, and has the metadata carry it out.
func (h Receiver) change(r *s3request.Request, b *metadata.Bucket, c *metadata.Replicate, body io.Reader, size int64, proves bool) (resp response, err error) {
	if err := b.Replica.CheckWrite(b.Name, c.Source); err != nil { // before any bytes are stored
		return resp, err
	}
	if proves {
		resp, used, err := h.mend(r.Context(), b, c, body, size)
		if err != nil || used && c.Step == metadata.OfferVersion {
			return resp, err
		}
		if used { // the tags and the lock remain
			size = 0
		}
	}
	if c.Content.Blobs, err = h.store(r.Context(), b, c, body, size); err != nil {
		return resp, err
	}
	// A GET sends these headers, so a source must not choose others than an upload can.
	c.Object.Meta.Headers = slices.DeleteFunc(c.Object.Meta.Headers, func(p metadata.Pair) bool { return !objects.IsMetaHeader(p.Name) })
	result, err := h.Metadata.Do(r.Context(), metadata.Command{Caller: r.Caller, Bucket: metadata.BucketRef{Name: b.Name, ID: b.ID}, Replicate: c})
	if _, waits := errors.AsType[*cluster.UpgradeError](err); waits && c.Object.NeedsCustomerKey() { // so that the other versions go on
		h.Blobs.Discard(c.Content.Blobs) // the command has not left this master
		return resp, s3error.New(s3error.NotImplemented, "A version with a client's key waits for the upgrade of all masters.")
	}
	resp = response{Has: result.Object != nil, Upload: result.UploadID}
	if resp.Upload != "" && c.Object.PartCount > 0 {
		resp.Parts, err = h.storedParts(r.Context(), b, metadata.UploadRef{Key: c.Object.Key, ID: resp.Upload})
	}
	return resp, err
}

// store writes the bytes of a change as blobs, under this store's own key of encryption, and checks their MD5 (rule N1).
func (h Receiver) store(ctx context.Context, b *metadata.Bucket, c *metadata.Replicate, body io.Reader, size int64) ([]metadata.Blob, error) {
	if size == 0 {
		return nil, nil
	}
	room := metadata.Room{Key: c.Object.Key, Size: size, Upload: c.Upload, Part: c.Part}
	if size > maxUnoffered && !room.FitsInto(b) { // a small one may be a repeat, which needs no room
		if _, err := h.ask(ctx, b, metadata.Query{Room: &room}); err != nil {
			return nil, err
		}
	}
	sum := md5.New()
	origin := blobs.Origin{Bucket: b.Name, Key: c.Object.Key, Upload: c.Upload, Part: c.Part, SealWith: b.ActiveKey, Customer: c.Content.Customer}
	stored, err := h.Blobs.Write(ctx, origin, io.TeeReader(body, sum), size)
	if err == nil && [md5.Size]byte(sum.Sum(nil)) != c.Content.MD5 {
		h.Blobs.Discard(stored)
		return nil, s3error.New(s3error.BadDigest, "The bytes that have arrived do not have the MD5 of the version.")
	}
	return stored, err
}

func (h Receiver) storedParts(ctx context.Context, b *metadata.Bucket, upload metadata.UploadRef) (numbers []int, _ error) {
	for page := (metadata.ListParts{Upload: upload, Limit: metadata.MaxPage}); ; {
		a, err := h.ask(ctx, b, metadata.Query{ListParts: &page})
		for _, part := range a.Parts {
			numbers = append(numbers, part.Number)
			page.After = part.Number
		}
		if err != nil || !a.More {
			return numbers, err
		}
	}
}
