package metadata

import (
	"slices"

	"weedd/daemon/s3/access/policy"
	"weedd/daemon/s3/api/s3error"
)

// An admin key manages keys and quotas, in calls that have Caller.Manages. In all other calls it is an ordinary key,
// and every denial applies to it. This file has all that it may do, and all that may be done to it (rule N25).

// checkManages refuses a call with Manages, unless an admin key has signed it, or the console's session of one.
func (c Caller) checkManages(key Key) error {
	switch {
	case !c.Manages:
	case !key.Terms.IsZero():
		return ErrTermsNoAdmin()
	case !key.Admin:
		return s3error.New(s3error.AccessDenied, "Access denied: key %q is no admin key. An admin can add one with weedd s3 key add NAME --admin.", key.Name)
	case c.Session != nil && !c.Session.Admin:
		return s3error.New(s3error.AccessDenied, "Access denied: temporary credentials are never an admin. Sign with the admin key itself.")
	}
	return nil
}

// executeForAdminKey carries out a command that manages keys or quotas, and refuses any other.
func executeForAdminKey(w *writer, c *Command, kind commandKind) (Result, error) {
	update := c.UpdateBucket
	setsOnlyQuotaOrOwner := update != nil && *update == UpdateBucket{Quota: update.Quota, Owner: update.Owner}
	switch {
	case !kind.managed && !setsOnlyQuotaOrOwner:
		return Result{}, needsToken()
	case kind.inStore != nil:
		return kind.inStore(w, c)
	}
	a, err := openBucket(w.reader, w.who, c.Bucket)
	if err != nil {
		return Result{}, err
	}
	return kind.inBucket(w, &a, c)
}

// isForAdminKeys reports whether q may be asked with Caller.Manages.
func (q *Query) isForAdminKeys() bool {
	return q.ListKeys != nil || q.GetKey != nil || q.LastUse != nil || q.Secret != nil || q.Explain != nil ||
		q.ListBuckets != nil || orZero(q.GetBucket) == policy.GetBucketACL || q.Summary != nil || q.Targets != nil ||
		q.NamedPolicies != nil || q.Groups != nil || q.DeniedIn != nil
}

func needsToken() error {
	return s3error.New(s3error.AccessDenied, "Access denied: an admin key manages only keys and quotas. This needs the admin token.")
}

// checkAdminKeyChange refuses a change from old to key by which somebody could become an admin for good. old is zero
// for a new key. No key is promoted, because a session may have chosen one of its secrets while it was ordinary.
func checkAdminKeyChange(by *Caller, old, key Key) error {
	switch {
	case !key.Admin:
	case !old.Admin && !by.Admin:
		return s3error.New(s3error.AccessDenied, "Access denied: only the admin token or the configuration can make an admin key.")
	case !old.Admin && old.Name != "":
		return ErrNoPromotion(key.Name)
	case by.Session != nil && gainsSecret(old, key):
		return s3error.New(s3error.AccessDenied, "Access denied: a session cannot give an admin key a secret, or let one work again. Use the admin token, or sign with an admin key itself.")
	}
	return nil
}

// ErrTermsNoAdmin refuses an access key that has terms. It could otherwise give itself one without.
func ErrTermsNoAdmin() error {
	return s3error.New(s3error.AccessDenied, "Access denied: a service account, or an access key with an end or a policy, is never an admin.")
}

// ErrNoPromotion refuses to make an existing key an admin key.
func ErrNoPromotion(name string) error {
	return s3error.New(s3error.InvalidRequest, "Key %q exists, and cannot become an admin key. Add a new one with weedd s3 key add NAME --admin.", name)
}

// gainsSecret reports whether a secret can sign for key that could not for old: it is new or activated, or the key is
// enabled. Hidden access keys do not count. They sign only the sessions of trust rules, which no admin key has.
func gainsSecret(old, key Key) bool {
	before := old.AccessKeys()
	isGained := func(a AccessKey) bool {
		return !slices.ContainsFunc(before, func(b AccessKey) bool {
			return a.ID == b.ID && a.Secret == b.Secret && a.Sealed == b.Sealed && (a.Inactive || !b.Inactive)
		})
	}
	return old.Disabled && !key.Disabled || slices.ContainsFunc(key.AccessKeys(), isGained)
}
