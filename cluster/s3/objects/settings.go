package objects

import (
	"cmp"
	"net/http"
	"slices"

	"weedd/cluster/names"
	"weedd/cluster/names/action"
	"weedd/cluster/s3/s3request"
)

// GetTags answers GetObjectTagging.
func (h *Handlers) GetTags(w http.ResponseWriter, r *s3request.Request) error {
	answer, err := h.ask(r, names.Query{GetObject: &names.GetObject{Key: r.Key, Action: action.GetObjectTagging, Only: noParts()}})
	if err != nil {
		return err
	}
	byName := func(a, b names.Pair) int { return cmp.Compare(a.Name, b.Name) }
	return s3request.TagsDocument(slices.SortedFunc(slices.Values(answer.Object.Meta.Tags), byName)).Send(w, http.StatusOK)
}

// PutTags answers PutObjectTagging.
func (h *Handlers) PutTags(w http.ResponseWriter, r *s3request.Request) error {
	tags, err := r.ReadTags()
	if err != nil {
		return err
	}
	return h.update(w, r, r.BucketRef(), names.UpdateObject{Tags: &tags}, http.StatusOK)
}

// DeleteTags answers DeleteObjectTagging.
func (h *Handlers) DeleteTags(w http.ResponseWriter, r *s3request.Request) error {
	return h.update(w, r, r.BucketRef(), names.UpdateObject{Tags: new([]names.Pair)}, http.StatusNoContent)
}

// GetACL answers GetObjectAcl.
func (h *Handlers) GetACL(w http.ResponseWriter, r *s3request.Request) error {
	answer, err := h.ask(r, names.Query{GetObject: &names.GetObject{Key: r.Key, Action: action.GetObjectACL, Only: noParts()}})
	if err != nil {
		return err
	}
	return s3request.ACLDocument(answer.Object.Meta.ACL, ownerOf(answer)).Send(w, http.StatusOK)
}

// PutACL answers PutObjectAcl.
func (h *Handlers) PutACL(w http.ResponseWriter, r *s3request.Request) error {
	answer, err := h.ask(r, names.Query{GetObject: &names.GetObject{Key: r.Key, Action: action.PutObjectACL, Only: noParts()}})
	if err != nil {
		return err
	}
	acl, err := r.ReadACL(ownerOf(answer))
	if err != nil {
		return err
	}
	return h.update(w, r, exactBucket(answer), names.UpdateObject{ACL: &acl}, http.StatusOK)
}

// ownerOf returns the owner of an object. What an anonymous client has written is the bucket's.
func ownerOf(answer names.Answer) string { return cmp.Or(answer.Object.Owner, answer.Bucket.Owner) }

// update changes a setting of the object of r, and answers with status.
func (h *Handlers) update(w http.ResponseWriter, r *s3request.Request, bucket names.BucketRef, update names.UpdateObject, status int) error {
	update.Key = r.Key
	if _, err := h.do(r, bucket, names.Command{UpdateObject: &update}); err != nil {
		return err
	}
	w.WriteHeader(status)
	return nil
}
