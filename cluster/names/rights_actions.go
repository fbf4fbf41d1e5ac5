package names

import (
	"cmp"

	"weedd/cluster/names/action"
	"weedd/cluster/names/policy"
	"weedd/cluster/s3/s3error"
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
		return a.require(attempt{action: action.PutObject, key: c.PutPart.Upload.Key, incomplete: true})
	case c.CompleteUpload != nil: // requireCompletion decides again, with the upload
		key := c.CompleteUpload.Upload.Key
		return cmp.Or(a.require(attempt{action: action.PutObject, key: key, incomplete: true}), a.requireCondition(key, c.CompleteUpload.Condition))
	case c.AbortUpload != nil:
		return a.require(attempt{action: action.AbortMultipartUpload, key: c.AbortUpload.Key})
	case c.DeleteObjects != nil: // requireDeletion decides each key
		err := a.precheck(Precheck{Action: action.DeleteObject})
		if a.policy != nil {
			a.memo = policy.Memo{}
		}
		return err
	case c.UpdateObject != nil: // requireUpdate decides it
		return nil
	case c.UpdateBucket != nil:
		return a.requireSettings(c.UpdateBucket)
	case c.DeleteBucket != nil:
		return a.require(attempt{action: action.DeleteBucket})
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
		a.requireIf(true, action.PutObject, try),
		a.requireIf(meta.ACL != Private, action.PutObjectACL, try),
		a.requireIf(len(meta.Tags) > 0, action.PutObjectTagging, try),
		a.requireIf(meta.Lock.Retention.Mode != "", action.PutObjectRetention, attempt{key: key}),
		a.requireIf(orZero(meta.Lock.LegalHold), action.PutObjectLegalHold, attempt{key: key}),
		a.checkACLsOn(meta.ACL != Private),
	)
}

// requireCompletion checks the completion of an upload that began with this metadata. A block or a
// denial that has come since then holds. The upload does not remember which private ACL it named.
func (a *access) requireCompletion(key string, meta *Meta) error {
	return a.require(attempt{action: action.PutObject, key: key, tags: meta.Tags, acl: meta.ACL, incomplete: true, tagsKnown: !a.who.unrevised})
}

// requireCondition checks a condition on an ETag, which tests a guess at the content. As at Amazon, it
// needs GetObject. Without a policy, whoever may write may also list the ETags.
func (a *access) requireCondition(key string, c Condition) error {
	return a.requireIf(a.policy != nil && c.namesETag(), action.GetObject, attempt{key: key, incomplete: true})
}

// requireConditionOn decides that again, with the tags of the version that is compared.
func (a *access) requireConditionOn(key string, c Condition, o *object) error {
	if a.who.unrevised || a.policy == nil || !c.namesETag() || o.present() == nil {
		return nil
	}
	return a.require(attempt{action: action.GetObject, key: key, stored: &Meta{Tags: o.Meta.Tags}})
}

func (c Condition) namesETag() bool {
	return c.IfMatch != "" && c.IfMatch != "*" || c.IfNoneMatch != "" && c.IfNoneMatch != "*"
}

func (a *access) requireIf(needed bool, act action.Action, try attempt) error {
	if !needed {
		return nil
	}
	try.action = act
	return a.require(try)
}

// requireUndeniedIf is requireIf for an action that nothing has to allow.
func (a *access) requireUndeniedIf(needed bool, act action.Action, try attempt) error {
	try.action = act
	return a.requireIf(needed && a.decide(try).reason == deniedByPolicy, act, try)
}

// requireUpdate checks the change of a stored object that has this metadata.
func (a *access) requireUpdate(c *UpdateObject, stored *Meta) error {
	try := attempt{key: c.Key, version: c.Version, stored: stored, tags: orZero(c.Tags), acl: orZero(c.ACL)}
	if c.Meta != nil {
		// A bucket that anybody may write must not let them publish its private objects.
		if err := cmp.Or(a.conceal(c.Key, a.requireIf(true, action.GetObject, try)), a.requireWrite(c.Key, c.Meta)); err != nil {
			return err
		}
	}
	refusal := cmp.Or(
		a.requireIf(c.Meta == nil && c.Tags == nil && c.ACL == nil && c.Retention == nil && c.LegalHold == nil, action.PutObject, try),
		a.requireIf(len(try.tags) > 0 || c.PutsNoTags, action.PutObjectTagging, try),
		a.requireIf(c.Tags != nil && len(try.tags) == 0 && !c.PutsNoTags, action.DeleteObjectTagging, try),
		a.requireUndeniedIf(c.PutsNoTags, action.DeleteObjectTagging, try), // since it has that effect
		a.requireIf(c.ACL != nil, action.PutObjectACL, try),
		a.requireIf(c.Retention != nil, action.PutObjectRetention, try),
		a.requireIf(c.LegalHold != nil, action.PutObjectLegalHold, try),
	)
	return cmp.Or(a.conceal(c.Key, refusal), a.checkACLsOn(c.ACL != nil))
}

// requireDeletion checks one key of a DeleteObjects.
func (a *access) requireDeletion(d Deletion) error {
	return cmp.Or(a.require(attempt{action: action.DeleteObject, key: d.Key, version: d.Version}), a.requireCondition(d.Key, d.Condition))
}

// mayBypassGovernance reports whether the caller may end a retention in governance mode.
func (a *access) mayBypassGovernance(key string) bool {
	return a.allows(action.BypassGovernanceRetention, attempt{key: key})
}

func (a *access) requireSettings(c *UpdateBucket) error {
	if !a.who.admin && (c.Owner != nil || c.Quota != nil || *c == UpdateBucket{}) {
		return adminsOnly()
	}
	return cmp.Or(
		a.requireIf(c.ACL != nil, action.PutBucketACL, attempt{acl: orZero(c.ACL)}),
		a.requireIf(c.CORS != nil, action.PutBucketCORS, attempt{}),
		a.requireIf(c.Tags != nil, action.PutBucketTagging, attempt{}),
		a.requireIf(c.Versioning != nil, action.PutBucketVersioning, attempt{}),
		a.requireIf(c.Lock != nil, action.PutBucketObjectLockConfiguration, attempt{}),
		a.requireIf(c.Lifecycle != nil, action.PutLifecycleConfiguration, attempt{}),
		a.requireIf(c.PublicAccess != nil, action.PutBucketPublicAccessBlock, attempt{}),
		a.requireIf(orZero(c.Policy) != "", action.PutBucketPolicy, attempt{}),
		a.requireIf(c.Policy != nil && *c.Policy == "", action.DeleteBucketPolicy, attempt{}),
		a.requireIf(c.Ownership != nil, action.PutBucketOwnershipControls, attempt{}),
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
		return a.require(attempt{action: action.ListBucket, page: q.ListObjects})
	case q.ListVersions != nil:
		return a.require(attempt{action: action.ListBucketVersions, page: &q.ListVersions.Page})
	case q.ListUploads != nil:
		return a.require(attempt{action: action.ListBucketMultipartUploads, page: &q.ListUploads.Page})
	case q.GetUpload != nil:
		return a.require(attempt{action: action.PutObject, key: q.GetUpload.Key, incomplete: true})
	case q.ListParts != nil:
		return a.require(attempt{action: action.ListMultipartUploadParts, key: q.ListParts.Upload.Key})
	case !a.who.admin:
		return adminsOnly()
	}
	return nil
}

// requireRead checks a query for a stored object that has this metadata. Its blobs always need GetObject.
func (a *access) requireRead(q *GetObject, stored *Meta) error {
	try := attempt{action: cmp.Or(q.Action, action.GetObject), key: q.Key, version: q.Version, stored: stored}
	if q.Action == action.GetObjectTagging && q.Blobs && len(stored.Tags) == 0 { // a copy that finds no tags
		try.action = action.GetObject
	}
	alsoReads := q.Action == action.GetObjectAttributes || q.Blobs && try.action != action.GetObject
	return a.conceal(q.Key, cmp.Or(a.require(try), a.requireIf(alsoReads, action.GetObject, try)))
}

// requireListed checks that the caller may learn whether a key exists, as a listing would tell. Its
// refusal fits an object that is missing, and one that is forbidden.
func (a *access) requireListed(key string) error {
	switch {
	case a.allows(action.ListBucket, attempt{page: &Page{Prefix: key}}):
		return nil
	case a.who.name == "":
		return s3error.New(s3error.AccessDenied, "Access denied: bucket %q has no such object, or does not allow this without a signature.", a.bucket.name)
	}
	return s3error.New(s3error.AccessDenied, "Access denied: bucket %q has no such object, or does not allow this to key %q. An admin can ask weedd s3 explain.", a.bucket.name, a.who.name)
}

// conceal replaces the refusal for a stored object, if its words would show that the object exists.
func (a *access) conceal(key string, refusal error) error {
	if refusal == nil {
		return nil
	}
	return cmp.Or(a.requireListed(key), refusal)
}

// Precheck asks whether a write can be allowed, before its body is read. It passes whatever Apply
// might allow, and only Apply decides.
type Precheck struct {
	Action action.Action // "" asks only for the bucket. It includes its variant for versions.
	Key    string        // "" if it is not known yet
}

func (a *access) precheck(p Precheck) error {
	try := attempt{action: p.Action, key: p.Key, incomplete: true}
	if p.Action == "" || a.allows(p.Action, try) || a.bucket.Versioning != Unversioned && a.allows(p.Action.OnVersion(), try) {
		return nil
	}
	return a.require(try)
}
