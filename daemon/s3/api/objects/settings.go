package objects

import (
	"cmp"
	"net/http"
	"slices"

	"weedd/daemon/s3/access/policy"
	"weedd/daemon/s3/access/rights"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/api/s3request"
	"weedd/daemon/s3/metadata"
)

// GetTags answers GetObjectTagging.
func (h *Handlers) GetTags(w http.ResponseWriter, r *s3request.Request) error {
	answer, err := h.askSettings(w, r, policy.GetObjectTagging)
	if err != nil {
		return err
	}
	byName := func(a, b metadata.Pair) int { return cmp.Compare(a.Name, b.Name) }
	return s3request.TagsDocument(slices.SortedFunc(slices.Values(answer.Object.Meta.Tags), byName)).Send(w, http.StatusOK)
}

// PutTags answers PutObjectTagging.
func (h *Handlers) PutTags(w http.ResponseWriter, r *s3request.Request) error {
	tags, err := r.ReadTags()
	if err != nil {
		return err
	}
	return h.update(w, r, r.BucketRef(), metadata.UpdateObject{Tags: &tags, PutsNoTags: len(tags) == 0}, http.StatusOK)
}

// DeleteTags answers DeleteObjectTagging.
func (h *Handlers) DeleteTags(w http.ResponseWriter, r *s3request.Request) error {
	return h.update(w, r, r.BucketRef(), metadata.UpdateObject{Tags: new([]metadata.Pair)}, http.StatusNoContent)
}

// GetACL answers GetObjectAcl.
func (h *Handlers) GetACL(w http.ResponseWriter, r *s3request.Request) error {
	answer, err := h.askSettings(w, r, policy.GetObjectACL)
	if err != nil {
		return err
	}
	return s3request.ACLDocument(answer.Object.Meta.ACL, ownerOf(answer)).Send(w, http.StatusOK)
}

// PutACL answers PutObjectAcl.
func (h *Handlers) PutACL(w http.ResponseWriter, r *s3request.Request) error {
	answer, err := h.askSettings(w, r, policy.PutObjectACL)
	if err != nil {
		return err
	}
	acl, err := r.ReadACL(ownerOf(answer))
	if err != nil {
		return err
	}
	err = h.update(w, r, exactBucket(answer.Bucket), metadata.UpdateObject{ACL: &acl}, http.StatusOK)
	if changesNothing := acl == rights.Private && answer.Object.Meta.ACL == acl; changesNothing && s3error.CodeOf(err) == s3error.AccessDenied {
		w.WriteHeader(http.StatusOK) // the query has allowed that much
		return nil
	}
	return err
}

// askSettings returns the version that r is about, without its parts, if the caller may do act. It
// puts the version's id into the response's headers.
func (h *Handlers) askSettings(w http.ResponseWriter, r *s3request.Request, act policy.Action) (metadata.Answer, error) {
	answer, err := h.ask(r, metadata.Query{GetObject: &metadata.GetObject{Key: r.Key, Version: r.Version(), Action: act, Only: noParts()}})
	if err == nil {
		s3request.SetVersion(w.Header(), answer.Object.Version)
	}
	return answer, err
}

// ownerOf returns the owner of an object. What an anonymous client has written is the bucket's.
func ownerOf(answer metadata.Answer) string { return cmp.Or(answer.Object.Owner, answer.Bucket.Owner) }

// update changes a setting of the version that r names, and answers with status.
func (h *Handlers) update(w http.ResponseWriter, r *s3request.Request, bucket metadata.BucketRef, update metadata.UpdateObject, status int) error {
	update.Key, update.Version = r.Key, r.Version()
	result, err := h.do(r, bucket, metadata.Command{UpdateObject: &update})
	if err != nil {
		return err
	}
	s3request.SetVersion(w.Header(), result.Object.Version)
	w.WriteHeader(status)
	return nil
}
