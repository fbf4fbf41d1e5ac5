package metadata

import (
	"cmp"
	"slices"

	"weedd/daemon/s3/access/policy"
	"weedd/daemon/s3/access/rights"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/data/customerkey"
)

// This file says which actions each command and each query needs. Package rights decides them.

// authorizeCommand checks a command in a bucket, as far as no stored object matters. A command that
// is not named here is for admins.
func (a *access) authorizeCommand(c *Command) error {
	switch {
	case c.PutObject != nil:
		put := c.PutObject
		return cmp.Or(a.requireWrite(put.Key, &put.Meta, put.Content.Customer.Check, writeIf(put.Condition)), a.requireCondition(put.Key, put.Condition))
	case c.CreateUpload != nil:
		create := c.CreateUpload
		return cmp.Or(a.requireWrite(create.Key, &create.Meta, create.KeyCheck, policy.WritesNothing), a.requireCondition(create.Key, create.Condition))
	case c.PutPart != nil: // its ACL and its tags were checked when the upload began
		return a.Require(rights.Attempt{Action: policy.PutObject, Key: c.PutPart.Upload.Key, Incomplete: true})
	case c.CompleteUpload != nil: // requireCompletion decides again, with the upload
		key := c.CompleteUpload.Upload.Key
		return cmp.Or(a.Require(rights.Attempt{Action: policy.PutObject, Key: key, Incomplete: true}), a.requireCondition(key, c.CompleteUpload.Condition))
	case c.AbortUpload != nil:
		return a.Require(rights.Attempt{Action: policy.AbortMultipartUpload, Key: c.AbortUpload.Key})
	case c.DeleteObjects != nil: // requireDeletion decides each key
		err := a.precheck(Precheck{Action: policy.DeleteObject})
		a.ExpectManyKeys()
		return err
	case c.UpdateObject != nil: // requireUpdate decides it
		return nil
	case c.Replicate != nil:
		return a.Require(rights.Attempt{Action: policy.ReplicateObject, Key: c.Replicate.Object.Key})
	case c.UpdateBucket != nil:
		return a.requireSettings(c.UpdateBucket)
	case c.DeleteBucket != nil:
		return a.Require(rights.Attempt{Action: policy.DeleteBucket})
	case !a.Who.Admin:
		return adminsOnly()
	}
	return nil
}

// requireCreation checks the creation of a bucket; see rights.NewAccessOutside for entitled. As at Amazon, each setting
// that it brings needs the action that would set it later.
func requireCreation(who rights.Principal, name string, c *CreateBucket, entitled bool) error {
	a := access{Access: *rights.NewAccessOutside(who, name, entitled)}
	return cmp.Or(
		a.requireIf(true, policy.CreateBucket, rights.Attempt{}),
		a.requireIf(c.ACL != rights.Private, policy.PutBucketACL, rights.Attempt{ACL: c.ACL}),
		a.requireIf(c.Lock, policy.PutBucketObjectLockConfiguration, rights.Attempt{}),
		a.requireIf(c.Lock, policy.PutBucketVersioning, rights.Attempt{}),
		a.requireIf(c.Ownership != "", policy.PutBucketOwnershipControls, rights.Attempt{}),
		a.requireIf(len(c.Tags) > 0, policy.PutBucketTagging, rights.Attempt{}),
	)
}

// requireWrite checks the write of a new object. As at Amazon, each setting that it brings needs
// the action that would set it later.
func (a *access) requireWrite(key string, meta *Meta, customer customerkey.Check, write policy.Write) error {
	days := a.daysOf(meta.Lock.Retention)
	try := rights.Attempt{Key: key, Tags: meta.Tags, ACL: meta.ACL, Creates: true, Write: write, RetentionDays: days, CustomerKey: !customer.IsZero()}
	return cmp.Or(
		a.requireIf(true, policy.PutObject, try),
		a.requireIf(meta.ACL != rights.Private, policy.PutObjectACL, try),
		a.requireFurtherIf(len(meta.Tags) > 0, policy.PutObjectTagging, try),
		a.requireIf(meta.Lock.Retention.Mode != "", policy.PutObjectRetention, rights.Attempt{Key: key, RetentionDays: days}),
		a.requireIf(orZero(meta.Lock.LegalHold), policy.PutObjectLegalHold, rights.Attempt{Key: key}),
		a.checkACLsOn(meta.ACL != rights.Private),
	)
}

// writeIf describes a write that has some conditions. If-None-Match with an ETag would let it replace an object, so only * counts.
func writeIf(conditions ...Condition) policy.Write {
	if slices.ContainsFunc(conditions, func(c Condition) bool { return c.IfNoneMatch == "*" }) {
		return policy.WritesIfAbsent
	}
	return policy.Writes
}

// daysOf returns for how many days a retention lasts, rounded up, or 0 if it is none.
func (a *access) daysOf(r Retention) int64 {
	const day = 24 * 60 * 60
	if !r.isSet() {
		return 0
	}
	return max((r.Until.Unix()-a.now.Unix()+day-1)/day, 1)
}

// requireCompletion checks the completion of an upload as it began. So a public
// access block or a denial that was set during the upload applies. The attempt is incomplete, because
// an upload does not remember which of the private ACLs it named.
func (a *access) requireCompletion(key string, u *uploadRow, write policy.Write) error {
	return a.Require(rights.Attempt{Action: policy.PutObject, Key: key, Tags: u.Meta.Tags, ACL: u.Meta.ACL, CustomerKey: !u.KeyCheck.IsZero(),
		Incomplete: true, TagsKnown: !a.Who.Unrevised, CustomerKeyKnown: true, Write: write})
}

// requireCondition checks that the caller may use a condition on an ETag. Such a condition tests a
// guess at the content, so as at Amazon it needs GetObject. Without a policy it needs nothing, since
// whoever may write may also list the ETags.
func (a *access) requireCondition(key string, c Condition) error {
	return a.requireFurtherIf(a.HasPolicy() && c.namesETag(), policy.GetObject, rights.Attempt{Key: key, Incomplete: true})
}

// requireConditionOn repeats the check of requireCondition once the compared version o is known,
// because the policy may depend on its tags.
func (a *access) requireConditionOn(key string, c Condition, o *object) error {
	if a.Who.Unrevised || !a.HasPolicy() || !c.namesETag() || o.present() == nil {
		return nil
	}
	return a.requireFurtherIf(true, policy.GetObject, rights.Attempt{Key: key, Stored: rights.Object{Exists: true, Tags: o.Meta.Tags}})
}

func (c Condition) namesETag() bool {
	return c.IfMatch != "" && c.IfMatch != "*" || c.IfNoneMatch != "" && c.IfNoneMatch != "*"
}

func (a *access) requireIf(needed bool, act policy.Action, try rights.Attempt) error {
	if !needed {
		return nil
	}
	try.Action = act
	return a.Require(try)
}

// requireUndeniedIf refuses an action that is needed only if a policy denies it. Nothing has to allow it.
func (a *access) requireUndeniedIf(needed bool, act policy.Action, try rights.Attempt) error {
	try.Action = act
	return a.requireIf(needed && a.IsDenied(try), act, try)
}

// requireFurtherIf checks an action that Amazon demands beside a request's own, and MinIO does not. In a bucket like
// MinIO, only a denial of it counts.
func (a *access) requireFurtherIf(needed bool, act policy.Action, try rights.Attempt) error {
	if a.bucket.LikeMinIO {
		return a.requireUndeniedIf(needed, act, try)
	}
	return a.requireIf(needed, act, try)
}

// requireACLChangeIf checks that the caller may put an object's ACL. In a bucket like MinIO, whoever may write the object may.
func (a *access) requireACLChangeIf(needed bool, try rights.Attempt) error {
	if a.bucket.LikeMinIO && a.Allows(policy.PutObject, rights.Attempt{Key: try.Key}) {
		return a.requireUndeniedIf(needed, policy.PutObjectACL, try)
	}
	return a.requireIf(needed, policy.PutObjectACL, try)
}

// requireUpdate checks that the caller may make each change that c asks of an object that has this metadata.
// conceal keeps a refusal from revealing that the object exists. Setting an ACL also needs a bucket with ACLs enabled.
func (a *access) requireUpdate(c *UpdateObject, meta *Meta) error {
	try := rights.Attempt{Key: c.Key, OnVersion: c.Version != "", Stored: meta.stored(), Tags: orZero(c.Tags), ACL: orZero(c.ACL), RetentionDays: a.daysOf(orZero(c.Retention))}
	if c.Meta != nil {
		// A copy onto itself needs GetObject too. Else whoever may write could publish a private object.
		if err := cmp.Or(a.conceal(c.Key, a.requireIf(true, policy.GetObject, try)), a.requireWrite(c.Key, c.Meta, customerkey.Check{}, writeIf(c.Condition))); err != nil {
			return err
		}
	}
	changesNothing := c.Meta == nil && c.Tags == nil && c.ACL == nil && c.Retention == nil && c.LegalHold == nil
	deletesTags := c.Tags != nil && len(try.Tags) == 0 && !c.PutsNoTags
	refusal := cmp.Or(
		a.requireIf(changesNothing, policy.PutObject, try), // or it would need no right at all
		a.requireIf(len(try.Tags) > 0 || c.PutsNoTags, policy.PutObjectTagging, try),
		a.requireIf(deletesTags, policy.DeleteObjectTagging, try),
		a.requireUndeniedIf(c.PutsNoTags, policy.DeleteObjectTagging, try), // putting no tags deletes them, so a Deny of that counts
		a.requireACLChangeIf(c.ACL != nil, try),
		a.requireIf(c.Retention != nil, policy.PutObjectRetention, try),
		a.requireIf(c.LegalHold != nil, policy.PutObjectLegalHold, try),
	)
	return cmp.Or(a.conceal(c.Key, refusal), a.checkACLsOn(c.ACL != nil), a.checkACLCounts(c.ACL))
}

// requireDeletion checks one key of a DeleteObjects.
func (a *access) requireDeletion(d Deletion) error {
	return cmp.Or(a.Require(rights.Attempt{Action: policy.DeleteObject, Key: d.Key, OnVersion: d.Version != ""}), a.requireCondition(d.Key, d.Condition))
}

// mayBypassGovernance reports whether the caller may end a retention in governance mode.
func (a *access) mayBypassGovernance(key string) bool {
	return a.Allows(policy.BypassGovernanceRetention, rights.Attempt{Key: key})
}

// authorizeQuery checks a query about a bucket, as far as no stored object matters. A query that is
// not named here is for admins.
func (a *access) authorizeQuery(q *Query) error {
	switch {
	case q.CORS != nil, q.GetObject != nil: // requireRead decides the latter
		return nil
	case q.Precheck != nil:
		return a.precheck(*q.Precheck)
	case q.GetBucket != nil:
		anyListing := rights.Attempt{AnyListing: true}
		return cmp.Or(
			a.Require(rights.Attempt{Action: *q.GetBucket, Incomplete: true}),
			a.requireUndeniedIf(q.NothingHidden, policy.ListBucket, anyListing),
			a.requireUndeniedIf(q.NothingHidden, policy.ListBucketVersions, anyListing),
			a.requireUndeniedIf(q.NothingHidden, policy.ListBucketMultipartUploads, anyListing),
		)
	case q.ListObjects != nil:
		return a.Require(listing(policy.ListBucket, *q.ListObjects))
	case q.ListVersions != nil:
		return a.Require(listing(policy.ListBucketVersions, q.ListVersions.Page))
	case q.ListUploads != nil:
		return a.Require(listing(policy.ListBucketMultipartUploads, q.ListUploads.Page))
	case q.GetUpload != nil:
		return a.Require(rights.Attempt{Action: policy.PutObject, Key: q.GetUpload.Key, Incomplete: true})
	case q.ListParts != nil:
		return a.Require(rights.Attempt{Action: policy.ListMultipartUploadParts, Key: q.ListParts.Upload.Key})
	case !a.Who.Admin:
		return adminsOnly()
	}
	return nil
}

// requireRead checks a query for a stored object that has this metadata. Whatever action the query
// names, reading the object's blobs or attributes needs GetObject too.
func (a *access) requireRead(q *GetObject, meta *Meta) error {
	try := rights.Attempt{Action: cmp.Or(q.Action, policy.GetObject), Key: q.Key, OnVersion: q.Version != "", Stored: meta.stored()}
	switch {
	case q.copiesTags():
		return a.conceal(q.Key, cmp.Or(a.requireFurtherIf(len(meta.Tags) > 0, q.Action, try), a.requireIf(true, policy.GetObject, try)))
	case q.Action == policy.PutObjectACL && !q.Blobs && a.mayConfirmPrivate(try):
		return nil
	case q.Action == policy.PutObjectACL && !q.Blobs:
		return a.conceal(q.Key, a.requireACLChangeIf(true, try))
	}
	alsoReads := q.Action == policy.GetObjectAttributes || q.Blobs && try.Action != policy.GetObject
	return a.conceal(q.Key, cmp.Or(a.Require(try), a.requireIf(alsoReads, policy.GetObject, try)))
}

// mayConfirmPrivate reports whether the caller may put the ACL private on an object that has it, as s3cmd does after each
// copy. That changes nothing, and tells nothing to one who may write the object and read its ACL. No command gets this right.
func (a *access) mayConfirmPrivate(try rights.Attempt) bool {
	reading := try
	reading.Action = policy.GetObjectACL
	return try.Stored.ACL == rights.Private && !a.IsDenied(try) &&
		a.Allows(policy.PutObject, rights.Attempt{Key: try.Key}) && a.Require(reading) == nil
}

// copiesTags reports whether q asks for the source of a copy that keeps the tags.
func (q *GetObject) copiesTags() bool { return q.Action == policy.GetObjectTagging && q.Blobs }

// requireListed checks that the caller may learn whether a key exists, which is so if it may list that
// key. The refusal has the same words for a missing object as for a forbidden one.
func (a *access) requireListed(key string) error {
	switch {
	case a.Allows(policy.ListBucket, listing(policy.ListBucket, Page{Prefix: key})):
		return nil
	case !a.Who.HasKey():
		return s3error.New(s3error.AccessDenied, "Access denied: bucket %q has no such object, or does not allow this without a signature.", a.bucket.name)
	}
	return s3error.New(s3error.AccessDenied, "Access denied: bucket %q has no such object, or does not allow this to key %q. An admin can ask weedd s3 explain.", a.bucket.name, a.Who.Name)
}

// mayReadAny reports whether the caller could read an object of this key, whatever its ACL and its tags. Such a
// caller learns from a refusal that there is none, so saying that reveals nothing.
func (a *access) mayReadAny(key string, version VersionID) bool {
	return a.Allows(policy.GetObject, rights.Attempt{Key: key, OnVersion: version != currentVersion, AnyStoredTags: true})
}

// conceal replaces the refusal of an action on a stored object by that of requireListed, if the caller
// may not learn that the object exists.
func (a *access) conceal(key string, refusal error) error {
	if refusal == nil {
		return nil
	}
	return cmp.Or(a.requireListed(key), refusal)
}

// Precheck asks whether a write can be allowed, before its body is read. It passes whatever Apply
// might allow, and only Apply decides.
type Precheck struct {
	Action policy.Action // "" asks only for the bucket. It includes its variant for versions.
	Key    string        // "" if it is not known yet

	LacksCustomerKey bool // the write is known to bring no usable key of its client
}

// precheck refuses an action only if it is certain to be refused, whatever the rest of the request is.
// In a bucket with versioning, the action's variant for versions is enough.
func (a *access) precheck(p Precheck) error {
	try := rights.Attempt{Action: p.Action, Key: p.Key, Incomplete: true, CustomerKeyKnown: p.LacksCustomerKey}
	if p.Action == "" || a.Allows(p.Action, try) || a.bucket.Versioning != Unversioned && a.Allows(p.Action.OnVersion(), try) {
		return nil
	}
	return a.Require(try)
}
