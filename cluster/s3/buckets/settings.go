package buckets

import (
	"net/http"

	"weedd/cluster/names"
	"weedd/cluster/names/policy"
	"weedd/cluster/names/s3error"
	"weedd/cluster/names/s3rules"
	"weedd/cluster/s3/s3request"
	"weedd/cluster/s3/signature"
)

// update makes the change that read finds in the request, and answers with status, if the caller may do act.
func (h *Handlers) update(w http.ResponseWriter, r *s3request.Request, act policy.Action, status int, read func(*s3request.Request) (names.UpdateBucket, error)) error {
	return s3request.UpdateBucket(w, r, h.names, act, status, func(*names.Bucket) (names.UpdateBucket, error) { return read(r) })
}

// remove makes a change that deletes a setting, if the caller may do act.
func (h *Handlers) remove(w http.ResponseWriter, r *s3request.Request, act policy.Action, change names.UpdateBucket) error {
	return h.update(w, r, act, http.StatusNoContent, func(*s3request.Request) (names.UpdateBucket, error) { return change, nil })
}

// GetACL is GetBucketAcl. It leaves out the rights that an admin has given to other keys, since no
// ACL can change those.
func (h *Handlers) GetACL(w http.ResponseWriter, r *s3request.Request) error {
	b, err := h.get(r, policy.GetBucketACL)
	if err != nil {
		return err
	}
	return s3request.ACLDocument(b.ACL, b.Owner).Send(w, http.StatusOK)
}

// PutACL is PutBucketAcl.
func (h *Handlers) PutACL(w http.ResponseWriter, r *s3request.Request) error {
	return s3request.UpdateBucket(w, r, h.names, policy.PutBucketACL, http.StatusOK, func(b *names.Bucket) (names.UpdateBucket, error) {
		acl, err := r.ReadACL(b.Owner)
		return names.UpdateBucket{ACL: &acl}, err
	})
}

// GetTags is GetBucketTagging.
func (h *Handlers) GetTags(w http.ResponseWriter, r *s3request.Request) error {
	b, err := h.get(r, policy.GetBucketTagging)
	if err != nil {
		return err
	}
	if len(b.Tags) == 0 {
		return s3error.New(s3error.NoSuchTagSet, "The bucket has no tags.")
	}
	return s3request.TagsDocument(b.Tags).Send(w, http.StatusOK)
}

// PutTags is PutBucketTagging.
func (h *Handlers) PutTags(w http.ResponseWriter, r *s3request.Request) error {
	return s3request.UpdateBucket(w, r, h.names, policy.PutBucketTagging, http.StatusNoContent, func(*names.Bucket) (names.UpdateBucket, error) {
		tags, err := r.ReadTags()
		return names.UpdateBucket{Tags: &tags}, err
	})
}

// DeleteTags is DeleteBucketTagging.
func (h *Handlers) DeleteTags(w http.ResponseWriter, r *s3request.Request) error {
	return h.remove(w, r, policy.PutBucketTagging, names.UpdateBucket{Tags: new([]names.Pair)})
}

// GetCORS is GetBucketCors.
func (h *Handlers) GetCORS(w http.ResponseWriter, r *s3request.Request) error {
	b, err := h.get(r, policy.GetBucketCORS)
	if err != nil {
		return err
	}
	if len(b.CORS) == 0 {
		return s3error.New(s3error.NoSuchCORSConfiguration, "The bucket has no CORS configuration.")
	}
	return corsDocument(b.CORS).Send(w, http.StatusOK)
}

// PutCORS is PutBucketCors.
func (h *Handlers) PutCORS(w http.ResponseWriter, r *s3request.Request) error {
	return s3request.UpdateBucket(w, r, h.names, policy.PutBucketCORS, http.StatusOK, func(*names.Bucket) (names.UpdateBucket, error) {
		document, err := r.Document(s3request.MaxSettingSize, signature.BodyOptions{})
		if err != nil {
			return names.UpdateBucket{}, err
		}
		rules, err := parseCORS(document)
		return names.UpdateBucket{CORS: &rules}, err
	})
}

// DeleteCORS is DeleteBucketCors.
func (h *Handlers) DeleteCORS(w http.ResponseWriter, r *s3request.Request) error {
	return h.remove(w, r, policy.PutBucketCORS, names.UpdateBucket{CORS: new([]s3rules.CORSRule)})
}

// The handlers below are for settings that weedd lacks. Clients ask for them, so they answer as
// Amazon does for a bucket without them.

// GetMissing answers that the bucket has no such setting.
func (h *Handlers) GetMissing(code s3error.Code, setting string) s3request.Handler {
	return func(_ http.ResponseWriter, r *s3request.Request) error {
		if _, err := h.get(r, policy.ListBucket); err != nil {
			return err
		}
		return s3error.New(code, "The bucket has no %s; weedd does not support that.", setting).With("BucketName", r.Bucket)
	}
}

// GetDefault answers with a document that has only these elements.
func (h *Handlers) GetDefault(root string, elements ...names.Pair) s3request.Handler {
	return func(w http.ResponseWriter, r *s3request.Request) error {
		if _, err := h.get(r, policy.ListBucket); err != nil {
			return err
		}
		d := s3request.NewDocument(root)
		for _, e := range elements {
			d.Text(e.Name, e.Value)
		}
		return d.Send(w, http.StatusOK)
	}
}

// DeleteMissing deletes a setting that no bucket has.
func (h *Handlers) DeleteMissing(w http.ResponseWriter, r *s3request.Request) error {
	if _, err := h.get(r, policy.PutBucketACL); err != nil {
		return err
	}
	w.WriteHeader(http.StatusNoContent)
	return nil
}
