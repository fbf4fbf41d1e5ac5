package objects

import (
	"net/http"

	"weedd/daemon/s3/access/policy"
	"weedd/daemon/s3/access/signature"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/api/s3request"
	"weedd/daemon/s3/metadata"
)

// GetRetention answers GetObjectRetention.
func (h *Handlers) GetRetention(w http.ResponseWriter, r *s3request.Request) error {
	lock, err := h.objectLock(r, policy.GetObjectRetention)
	if err != nil {
		return err
	}
	if lock.Retention.Mode == "" {
		return s3error.New(s3error.NoSuchObjectLockConfiguration, "This version has no retention.")
	}
	return s3request.RetentionDocument(lock.Retention).Send(w, http.StatusOK)
}

// PutRetention answers PutObjectRetention.
func (h *Handlers) PutRetention(w http.ResponseWriter, r *s3request.Request) error {
	return h.updateLock(w, r, policy.PutObjectRetention, func(document []byte) (metadata.UpdateObject, error) {
		retention, err := s3request.ParseRetention(document)
		return metadata.UpdateObject{Retention: &retention, BypassGovernance: s3request.BypassesGovernance(r.HTTP.Header)}, err
	})
}

// GetLegalHold answers GetObjectLegalHold.
func (h *Handlers) GetLegalHold(w http.ResponseWriter, r *s3request.Request) error {
	lock, err := h.objectLock(r, policy.GetObjectLegalHold)
	if err != nil {
		return err
	}
	if lock.LegalHold == nil {
		return s3error.New(s3error.NoSuchObjectLockConfiguration, "This version has never had a legal hold.")
	}
	return s3request.LegalHoldDocument(*lock.LegalHold).Send(w, http.StatusOK)
}

// PutLegalHold answers PutObjectLegalHold.
func (h *Handlers) PutLegalHold(w http.ResponseWriter, r *s3request.Request) error {
	return h.updateLock(w, r, policy.PutObjectLegalHold, func(document []byte) (metadata.UpdateObject, error) {
		on, err := s3request.ParseLegalHold(document)
		return metadata.UpdateObject{LegalHold: &on}, err
	})
}

// objectLock returns the lock of the version that r names, if the caller may do act.
func (h *Handlers) objectLock(r *s3request.Request, act policy.Action) (metadata.Lock, error) {
	get := metadata.GetObject{Key: r.Key, Version: r.Version(), Action: act, Only: noParts()}
	answer, err := h.ask(r, metadata.Query{GetObject: &get})
	if err != nil {
		return metadata.Lock{}, err
	}
	if answer.Bucket.Lock == nil {
		return metadata.Lock{}, s3request.NoBucketLock()
	}
	return answer.Object.Meta.Lock, nil
}

// updateLock changes what parse finds in the body, of the version that r names. It reads the body
// only once it is known that the caller may do act.
func (h *Handlers) updateLock(w http.ResponseWriter, r *s3request.Request, act policy.Action, parse func([]byte) (metadata.UpdateObject, error)) error {
	b, err := h.writableBucket(r, act, r.Key)
	if err != nil {
		return err
	}
	document, err := r.Document(s3request.MaxSettingSize, signature.BodyOptions{})
	if err != nil {
		return err
	}
	update, err := parse(document)
	if err != nil {
		return err
	}
	return h.update(w, r, exactBucket(b), update, http.StatusOK)
}
