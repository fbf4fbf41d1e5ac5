package api

import (
	"time"

	"weedd/daemon/s3/access/signature"
	"weedd/daemon/s3/access/sts"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/api/s3request"
	"weedd/daemon/s3/metadata"
)

// claimant is who a request says that it comes from: a key, a session of a key, or nobody.
type claimant struct {
	claim *signature.Claim
	token *sts.Token // nil unless it is a session
}

// newClaimant refuses a session that has expired. That is checked only here, when a request begins, so that a
// long upload can finish.
func newClaimant(claim *signature.Claim, now time.Time) (claimant, error) {
	text := claim.SessionToken()
	switch {
	case text == "":
		return claimant{claim: claim}, nil
	case claim.AccessKey == "":
		return claimant{}, s3error.New(s3error.InvalidToken, "The request has a session token, but no signature.")
	}
	token, err := sts.ParseToken(text, now)
	return claimant{claim, token}, err
}

// accessKey returns that of the stored key, also for a session. It is "" for an anonymous request.
func (c claimant) accessKey() string {
	if c.token != nil {
		return c.token.AccessKey
	}
	return c.claim.AccessKey
}

// prove makes the claimant the caller of r, if the request is signed by key or by a session that key has made.
// It refuses an access key that has expired, and with it its sessions and its presigned URLs (rule N26).
func (c claimant) prove(r *s3request.Request, key *metadata.Key) (err error) {
	secret := key.Secret
	if c.token != nil {
		if secret, err = c.token.Secret(key, c.claim.AccessKey); err != nil {
			return err
		}
	}
	if err := c.claim.Verify(secret); err != nil {
		return err
	}
	if err := key.Terms.CheckTime(r.Now()); err != nil {
		return err
	}
	r.Caller.AccessKey, r.Caller.Serial, r.CallerName = key.AccessKey, key.Serial, key.Name
	r.Caller.Session, r.Holder = nil, s3request.Holder{} // a form may have another signer than its request
	if c.token != nil {
		r.Caller.Session, r.Holder = &c.token.Session, c.token.Holder
	}
	return nil
}
