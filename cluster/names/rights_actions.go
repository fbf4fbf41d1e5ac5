package names

import (
	"cmp"

	"weedd/cluster/names/policy"
	"weedd/cluster/names/s3error"
)

// This file says which actions each command and each query needs. access.decide decides them.

// authorizeCommand checks a command in a bucket, as far as no stored object matters. A command that
// is not named here is for admins.
func (a *access) authorizeCommand(c *Command) error {
	switch {
	case c.PutObject != nil:
		return cmp.Or(a.requireWrite(c.PutObject.Key, &c.PutObject.Meta), a.requireCondition(c.PutObject.Key, c.PutObject.Condition))
	case c.CreateUpload != nil:
		return a.requireWrite(c.CreateUpload.Key, &c.CreateUpload.Meta)
	case c.PutPart != nil: // its ACL and its tags were checked when the upload began
		return a.require(attempt{action: policy.PutObject, key: c.PutPart.Upload.Key, incomplete: true})
	case c.CompleteUpload != nil: // requireCompletion decides again, with the upload
		key := c.CompleteUpload.Upload.Key
		return cmp.Or(a.require(attempt{action: policy.PutObject, key: key, incomplete: true}), a.requireCondition(key, c.CompleteUpload.Condition))
	case c.AbortUpload != nil:
		return a.require(attempt{action: policy.AbortMultipartUpload, key: c.AbortUpload.Key})
	case c.DeleteObjects != nil: // requireDeletion decides each key
		err := a.precheck(Precheck{Action: policy.DeleteObject})
		if a.hasPolicy() {
			a.memo, a.sessionMemo = policy.Memo{}, policy.Memo{} // so the statements are matched once for all keys
		}
		return err
	case c.UpdateObject != nil: // requireUpdate decides it
		return nil
	case c.Replicate != nil:
		return a.require(attempt{action: policy.ReplicateObject, key: c.Replicate.Object.Key})
	case c.UpdateBucket != nil:
		return a.requireSettings(c.UpdateBucket)
	case c.DeleteBucket != nil:
		return a.require(attempt{action: policy.DeleteBucket})
	case !a.who.admin:
		return adminsOnly()
	}
	return nil
}

// requireWrite checks the write of a new object. As at Amazon, each setting that it brings needs
// the action that would set it later.
func (a *access) requireWrite(key string, meta *Meta) error {
	try := attempt{key: key, tags: meta.Tags, acl: meta.ACL, creates: true}
	return cmp.Or(
		a.requireIf(true, policy.PutObject, try),
		a.requireIf(meta.ACL != Private, policy.PutObjectACL, try),
		a.requireIf(len(meta.Tags) > 0, policy.PutObjectTagging, try),
		a.requireIf(meta.Lock.Retention.Mode != "", policy.PutObjectRetention, attempt{key: key}),
		a.requireIf(orZero(meta.Lock.LegalHold), policy.PutObjectLegalHold, attempt{key: key}),
		a.checkACLsOn(meta.ACL != Private),
	)
}

// requireCompletion checks the completion of an upload that began with this metadata. So a public
// access block or a denial that was set during the upload applies. The attempt is incomplete, because
// an upload does not remember which of the private ACLs it named.
func (a *access) requireCompletion(key string, meta *Meta) error {
	return a.require(attempt{action: policy.PutObject, key: key, tags: meta.Tags, acl: meta.ACL, incomplete: true, tagsKnown: !a.who.unrevised})
}

// requireCondition checks that the caller may use a condition on an ETag. Such a condition tests a
// guess at the content, so as at Amazon it needs GetObject. Without a policy it needs nothing, since
// whoever may write may also list the ETags.
func (a *access) requireCondition(key string, c Condition) error {
	return a.requireIf(a.hasPolicy() && c.namesETag(), policy.GetObject, attempt{key: key, incomplete: true})
}

// requireConditionOn repeats the check of requireCondition once the compared version o is known,
// because the policy may depend on its tags.
func (a *access) requireConditionOn(key string, c Condition, o *object) error {
	if a.who.unrevised || !a.hasPolicy() || !c.namesETag() || o.present() == nil {
		return nil
	}
	return a.require(attempt{action: policy.GetObject, key: key, stored: &Meta{Tags: o.Meta.Tags}})
}

func (c Condition) namesETag() bool {
	return c.IfMatch != "" && c.IfMatch != "*" || c.IfNoneMatch != "" && c.IfNoneMatch != "*"
}

func (a *access) requireIf(needed bool, act policy.Action, try attempt) error {
	if !needed {
		return nil
	}
	try.action = act
	return a.require(try)
}

// requireUndeniedIf refuses an action that is needed only if a policy denies it. Nothing has to allow it.
func (a *access) requireUndeniedIf(needed bool, act policy.Action, try attempt) error {
	try.action = act
	return a.requireIf(needed && a.decide(try).denied(), act, try)
}

// requireUpdate checks that the caller may make each change that c asks of an object whose present metadata is stored.
// conceal keeps a refusal from revealing that the object exists. Setting an ACL also needs a bucket with ACLs enabled.
func (a *access) requireUpdate(c *UpdateObject, stored *Meta) error {
	try := attempt{key: c.Key, version: c.Version, stored: stored, tags: orZero(c.Tags), acl: orZero(c.ACL)}
	if c.Meta != nil {
		// A copy onto itself needs GetObject too. Else whoever may write could publish a private object.
		if err := cmp.Or(a.conceal(c.Key, a.requireIf(true, policy.GetObject, try)), a.requireWrite(c.Key, c.Meta)); err != nil {
			return err
		}
	}
	changesNothing := c.Meta == nil && c.Tags == nil && c.ACL == nil && c.Retention == nil && c.LegalHold == nil
	deletesTags := c.Tags != nil && len(try.tags) == 0 && !c.PutsNoTags
	refusal := cmp.Or(
		a.requireIf(changesNothing, policy.PutObject, try), // or it would need no right at all
		a.requireIf(len(try.tags) > 0 || c.PutsNoTags, policy.PutObjectTagging, try),
		a.requireIf(deletesTags, policy.DeleteObjectTagging, try),
		a.requireUndeniedIf(c.PutsNoTags, policy.DeleteObjectTagging, try), // putting no tags deletes them, so a Deny of that counts
		a.requireIf(c.ACL != nil, policy.PutObjectACL, try),
		a.requireIf(c.Retention != nil, policy.PutObjectRetention, try),
		a.requireIf(c.LegalHold != nil, policy.PutObjectLegalHold, try),
	)
	return cmp.Or(a.conceal(c.Key, refusal), a.checkACLsOn(c.ACL != nil))
}

// requireDeletion checks one key of a DeleteObjects.
func (a *access) requireDeletion(d Deletion) error {
	return cmp.Or(a.require(attempt{action: policy.DeleteObject, key: d.Key, version: d.Version}), a.requireCondition(d.Key, d.Condition))
}

// mayBypassGovernance reports whether the caller may end a retention in governance mode.
func (a *access) mayBypassGovernance(key string) bool {
	return a.allows(policy.BypassGovernanceRetention, attempt{key: key})
}

// requireSettings checks the action of each setting that c changes. Only an admin may change the owner, the quota or the role.
func (a *access) requireSettings(c *UpdateBucket) error {
	if !a.who.admin && (c.Owner != nil || c.Quota != nil || c.Replica != nil || *c == UpdateBucket{}) {
		return adminsOnly()
	}
	return cmp.Or(
		a.requireIf(c.ACL != nil, policy.PutBucketACL, attempt{acl: orZero(c.ACL)}),
		a.requireIf(c.CORS != nil, policy.PutBucketCORS, attempt{}),
		a.requireIf(c.Tags != nil, policy.PutBucketTagging, attempt{}),
		a.requireIf(c.Versioning != nil, policy.PutBucketVersioning, attempt{}),
		a.requireIf(c.Lock != nil, policy.PutBucketObjectLockConfiguration, attempt{}),
		a.requireIf(c.Lifecycle != nil, policy.PutLifecycleConfiguration, attempt{}),
		a.requireIf(c.PublicAccess != nil, policy.PutBucketPublicAccessBlock, attempt{}),
		a.requireIf(orZero(c.Policy) != "", policy.PutBucketPolicy, attempt{}),
		a.requireIf(c.Policy != nil && *c.Policy == "", policy.DeleteBucketPolicy, attempt{}),
		a.requireIf(c.Encryption != nil, policy.PutEncryptionConfiguration, attempt{}),
		a.requireIf(c.Notifications != nil, policy.PutBucketNotification, attempt{}),
		a.requireIf(c.Ownership != nil, policy.PutBucketOwnershipControls, attempt{}),
		a.requireIf(c.Website != nil && *c.Website != Website{}, policy.PutBucketWebsite, attempt{}),
		a.requireIf(c.Website != nil && *c.Website == Website{}, policy.DeleteBucketWebsite, attempt{}),
		a.checkACLsOn(c.ACL != nil),
	)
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
		return a.require(attempt{action: *q.GetBucket, incomplete: true})
	case q.ListObjects != nil:
		return a.require(attempt{action: policy.ListBucket, page: q.ListObjects})
	case q.ListVersions != nil:
		return a.require(attempt{action: policy.ListBucketVersions, page: &q.ListVersions.Page})
	case q.ListUploads != nil:
		return a.require(attempt{action: policy.ListBucketMultipartUploads, page: &q.ListUploads.Page})
	case q.GetUpload != nil:
		return a.require(attempt{action: policy.PutObject, key: q.GetUpload.Key, incomplete: true})
	case q.ListParts != nil:
		return a.require(attempt{action: policy.ListMultipartUploadParts, key: q.ListParts.Upload.Key})
	case !a.who.admin:
		return adminsOnly()
	}
	return nil
}

// requireRead checks a query for a stored object that has this metadata. Whatever action the query
// names, reading the object's blobs or attributes needs GetObject too.
func (a *access) requireRead(q *GetObject, stored *Meta) error {
	try := attempt{action: cmp.Or(q.Action, policy.GetObject), key: q.Key, version: q.Version, stored: stored}
	if q.Action == policy.GetObjectTagging && q.Blobs && len(stored.Tags) == 0 { // a copy that finds no tags
		try.action = policy.GetObject
	}
	alsoReads := q.Action == policy.GetObjectAttributes || q.Blobs && try.action != policy.GetObject
	return a.conceal(q.Key, cmp.Or(a.require(try), a.requireIf(alsoReads, policy.GetObject, try)))
}

// requireListed checks that the caller may learn whether a key exists, which is so if it may list that
// key. The refusal has the same words for a missing object as for a forbidden one.
func (a *access) requireListed(key string) error {
	switch {
	case a.allows(policy.ListBucket, attempt{page: &Page{Prefix: key}}):
		return nil
	case !a.who.hasKey():
		return s3error.New(s3error.AccessDenied, "Access denied: bucket %q has no such object, or does not allow this without a signature.", a.bucket.name)
	}
	return s3error.New(s3error.AccessDenied, "Access denied: bucket %q has no such object, or does not allow this to key %q. An admin can ask weedd s3 explain.", a.bucket.name, a.who.name)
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
}

// precheck refuses an action only if it is certain to be refused, whatever the rest of the request is.
// In a bucket with versioning, the action's variant for versions is enough.
func (a *access) precheck(p Precheck) error {
	try := attempt{action: p.Action, key: p.Key, incomplete: true}
	if p.Action == "" || a.allows(p.Action, try) || a.bucket.Versioning != Unversioned && a.allows(p.Action.OnVersion(), try) {
		return nil
	}
	return a.require(try)
}
