package lifecycle

import (
	"encoding/base64"
	"errors"
	"net/http"

	"weedd/daemon/s3/access/policy"
	"weedd/daemon/s3/access/signature"
	"weedd/daemon/s3/api/s3request"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/metadata/positional"
	"weedd/volume"
)

// DryRun answers one step of a dry run for the owner of a bucket. The body may have rules to try instead
// of the bucket's. The parameter at is the time, and from is the Next of the step before.
func (h *Handlers) DryRun(w http.ResponseWriter, r *s3request.Request) error {
	bucket, err := h.fullyListedBucket(r)
	if err != nil {
		return err
	}
	scan, err := readScan(r)
	if err != nil {
		return err
	}
	found, next, err := PreviewStep(r.Context(), h.metadata, bucket, scan)
	if err != nil {
		return err
	}
	d := s3request.NewDocument("DryRunResult").Int("Examined", found.Examined).Int("Stored", found.Stored)
	for _, item := range found.Due {
		d.Open("Due").Text("Key", s3request.KeyEncoding("url").Encode(item.Key)).Text("Rule", item.Rule).Text("Kind", string(item.Kind))
		d.Int("Size", item.Bytes).Bool("Locked", item.Locked).Close()
	}
	if next != nil {
		d.Text("Next", base64.RawURLEncoding.EncodeToString(positional.Append(nil, next)))
	}
	return d.Send(w, http.StatusOK)
}

// fullyListedBucket returns the bucket of r, if the caller may try rules and may list all of it. The scan runs with an
// admin's rights, and even its counts would reveal a hidden name to whoever chooses the prefixes of the rules.
func (h *Handlers) fullyListedBucket(r *s3request.Request) (metadata.BucketRef, error) {
	q := metadata.Query{Caller: r.Caller, Bucket: r.BucketRef()}
	for _, act := range []policy.Action{policy.PutLifecycleConfiguration, policy.ListBucketVersions, policy.ListBucketMultipartUploads} {
		q.GetBucket = &act
		a, err := h.metadata.Ask(r.Context(), q)
		if err != nil {
			return q.Bucket, err
		}
		q.Bucket.ID = a.Bucket.ID
	}
	q.NothingHidden = true
	_, err := h.metadata.Ask(r.Context(), q)
	if errors.Is(err, volume.ErrBadRequest) { // a leader before 0.6.0 cannot tell
		return q.Bucket, nil
	}
	return q.Bucket, err
}

func readScan(r *s3request.Request) (scan metadata.Scan, err error) {
	if scan.At, err = ParseTime(r.Query.Get("at")); err != nil {
		return scan, s3request.InvalidArgument("at", r.Query.Get("at"), "must be a date or a time, such as 2030-01-31")
	}
	from, err := base64.RawURLEncoding.DecodeString(r.Query.Get("from"))
	if err != nil || len(from) > 0 && positional.Decode(from, &scan.From) != nil {
		return scan, s3request.InvalidArgument("from", r.Query.Get("from"), "must be the Next of an earlier step")
	}
	document, err := r.Document(maxDocumentSize, signature.BodyOptions{})
	if err == nil && len(document) > 0 {
		scan.Rules, err = ParseFile(document)
	}
	return scan, err
}
