package names

import (
	"cmp"
	"slices"

	"weedd/cluster/names/policy"
	"weedd/cluster/names/s3error"
)

// A session is a key for a while, perhaps narrowed. It has no row: the gateway checks its token and
// its expiry, and the names check with each call that the key still stands behind it (rule N18).

// Session is what a caller's token says beside its key.
type Session struct {
	Generation uint64         // that its key had when it began
	Rule       uint64         // the ID of the rule that has admitted it; 0 if the key itself asked for it
	Policy     *policy.Policy // it may do only what this allows too; nil for all that its key may
}

// TrustRule says whose tokens of OpenID Connect get a session of a key.
type TrustRule struct {
	Issuer, Audience string
	Claims           []Pair // the token must have each; a subject that ends with * is a prefix
	ID               uint64 // Apply draws it, so a rule that is removed and added again has another
}

// Equal reports whether two rules admit the same tokens, whatever their IDs.
func (t TrustRule) Equal(other TrustRule) bool {
	return t.Issuer == other.Issuer && t.Audience == other.Audience && slices.Equal(t.Claims, other.Claims)
}

// Each request of a key decodes its rules, so they are few and short.
const (
	maxTrustRules = 20
	maxTrustSize  = 4 << 10 // bytes of all their texts
)

// checkTrustSize refuses rules that a key has no room for.
func checkTrustSize(rules []TrustRule) error {
	size := 0
	for _, rule := range rules {
		size += len(rule.Issuer) + len(rule.Audience)
		for _, claim := range rule.Claims {
			size += 1 + len(claim.Name) + len(claim.Value) // so that empty texts count too
		}
	}
	if len(rules) > maxTrustRules || size > maxTrustSize {
		return s3error.New(s3error.InvalidArgument, "A key may have at most %d trust rules, with %d bytes in all. Admit a group instead of its members.", maxTrustRules, maxTrustSize)
	}
	return nil
}

// carrySessions decides which sessions of old go on with key, which replaces it. Disabling the key ends all of
// them. A rule keeps its sessions only if old has it too. What the command says of either counts for nothing.
func carrySessions(key *Key, old Key, request RequestID) {
	key.Generation = old.Generation
	if key.Disabled && !old.Disabled {
		key.Generation = newSerial(request)
	}
	key.Trust = slices.Clone(key.Trust) // the command's rules must not change
	for i := range key.Trust {
		rule := &key.Trust[i]
		rule.ID = newSerial(request) + uint64(i)
		if kept := slices.IndexFunc(old.Trust, rule.Equal); kept >= 0 {
			rule.ID = old.Trust[kept].ID
		}
	}
}

// check refuses a session that its key has ended.
func (s *Session) check(key Key) error {
	switch {
	case s.Generation != key.Generation:
		return s3error.New(s3error.InvalidAccessKeyID, "The session has ended, because its key was disabled.")
	case s.Rule != 0 && !slices.ContainsFunc(key.Trust, func(rule TrustRule) bool { return rule.ID == s.Rule }):
		return s3error.New(s3error.InvalidAccessKeyID, "The session has ended, because the rule that admitted it was removed.")
	}
	return nil
}

// narrow returns the verdict for a session, given the one for its key. It never turns a refusal into an allowance.
func (a *access) narrow(v verdict, try attempt) verdict {
	if a.who.session == nil || v.reason == deniedByPolicy {
		return v
	}
	switch i := a.evaluate(a.who.session, a.sessionMemo, try); {
	case isDenial(a.who.session, i):
		v.reason = deniedBySession
	case i == policy.NoStatement && v.allowed():
		v.reason = outsideSession
	}
	return v
}

// requireOfSession checks an action that no bucket decides, because it is about none or about a new one. A key
// needs no policy for it, but a narrowed session does.
func (who principal) requireOfSession(needed bool, bucketName string, try attempt) error {
	if !needed || who.session == nil {
		return nil
	}
	a := &access{who: who, bucket: &bucket{name: bucketName}}
	if !a.narrow(verdict{reason: byRight}, try).allowed() {
		return refusedBySession(try.action)
	}
	return nil
}

// requireCreationOfSession checks the creation of a bucket. As at Amazon, each setting that it brings needs the
// action that would set it later.
func (who principal) requireCreationOfSession(name string, c *CreateBucket) error {
	return cmp.Or(
		who.requireOfSession(true, name, attempt{action: policy.CreateBucket}),
		who.requireOfSession(c.ACL != Private, name, attempt{action: policy.PutBucketACL, acl: c.ACL}),
		who.requireOfSession(c.Lock, name, attempt{action: policy.PutBucketObjectLockConfiguration}),
		who.requireOfSession(c.Lock, name, attempt{action: policy.PutBucketVersioning}),
		who.requireOfSession(c.Ownership != "", name, attempt{action: policy.PutBucketOwnershipControls}),
		who.requireOfSession(len(c.Tags) > 0, name, attempt{action: policy.PutBucketTagging}),
	)
}

func refusedBySession(act policy.Action) error {
	return s3error.New(s3error.AccessDenied, "Access denied: the policy of this session does not allow %s to this request.", act)
}
