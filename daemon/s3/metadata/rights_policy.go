package metadata

import (
	"bytes"
	"cmp"

	"weedd/daemon/s3/access/policy"
	"weedd/daemon/s3/access/rights"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata/positional"
)

// PublicBy returns "policy" or "acl" if that opens b to everybody, or else "". It heeds the public
// access block. It knows nothing of the ACLs of objects.
func (b *Bucket) PublicBy() string {
	switch block := orZero(b.PublicAccess); {
	case b.PublicPolicy && !block.RestrictPublicBuckets:
		return "policy"
	case b.ACL.IsPublic() && !block.IgnorePublicACLs && !b.LikeMinIO:
		return "acl"
	}
	return ""
}

// accessRow is the part of a bucket's row that decides requests. The policy has rows of its own,
// which a bucket without one never reads.
type accessRow struct {
	HasPolicy, PublicPolicy bool
	Block                   *rights.PublicAccessBlock
	Ownership               rights.Ownership
}

// maxRestoredPolicy leaves room for the marks of deleted keys in a policy of the greatest size.
const maxRestoredPolicy = 4 * policy.MaxSize

// accessChange is the checked part of an UpdateBucket that changes who may use the bucket.
type accessChange struct {
	row      accessRow
	document *string // nil if the policy stays
	parsed   *policy.Policy
}

// checkAccessChange checks what c changes of a bucket's public access block, ownership and policy,
// each against the others as they will be. It stores nothing; accessChange.store does.
func checkAccessChange(w *writer, a *access, c *UpdateBucket) (change accessChange, err error) {
	row, acl := a.bucket.Access, a.bucket.ACL
	if c.PublicAccess != nil {
		row.Block = c.PublicAccess.Block
	}
	if c.Ownership != nil {
		row.Ownership = *c.Ownership
	}
	if c.ACL != nil {
		acl = *c.ACL
	}
	change.document = c.Policy // nil keeps the policy, and "" deletes it
	if orZero(c.Policy) != "" {
		if change.document, change.parsed, err = checkPolicy(w, a, *c.Policy); err != nil {
			return change, err
		}
	}
	if c.Policy != nil {
		row.HasPolicy = change.parsed != nil
		row.PublicPolicy = row.HasPolicy && change.parsed.IsPublic()
		if row.PublicPolicy && orZero(row.Block).BlockPublicPolicy && !a.Who.Admin {
			return change, s3error.New(s3error.AccessDenied, "Access denied: the policy is public, and bucket %q has BlockPublicPolicy.", a.bucket.name)
		}
	}
	change.row = row
	return change, row.Ownership.Check(acl)
}

// checkPolicy parses a policy, and returns the document to store with its parsed form. Each key that
// it names must exist, so that a misspelled name is noticed. But an admin may restore a policy without
// its keys, and these are then marked as deleted in the document.
func checkPolicy(w *writer, a *access, document string) (*string, *policy.Policy, error) {
	if len(document) > policy.MaxSize && !a.Who.Admin || len(document) > maxRestoredPolicy { // marks of deleted keys may have lengthened a restored one
		return nil, nil, s3error.New(s3error.MalformedPolicy, "The policy has %d bytes; the limit is %d.", len(document), policy.MaxSize)
	}
	version := w.policyVersion
	if a.Who.Unrevised { // the command is decided as before RevisedVersion
		version = FirstVersion
	}
	parsed, err := policy.ParseAs(version, a.bucket.name, document)
	if err != nil {
		return nil, nil, err
	}
	gone := func(name string) bool { return !w.has(textKey(keyNameTable, name)) }
	for _, name := range parsed.Keys() {
		if !gone(name) {
			continue
		}
		if a.Who.Admin {
			return withoutKeys(a.bucket.name, document, gone)
		}
		return nil, nil, s3error.New(s3error.MalformedPolicy, "Invalid principal in policy: there is no key named %.64q.", name)
	}
	return &document, parsed, nil
}

// withoutKeys returns a policy, as a document and parsed, in which the keys that are gone are marked as deleted.
func withoutKeys(bucket, document string, gone func(name string) bool) (*string, *policy.Policy, error) {
	document, err := policy.WithoutKeys(bucket, document, func(name string, _ bool) bool { return gone(name) })
	if err != nil {
		return nil, nil, err
	}
	parsed, err := policy.Parse(bucket, document)
	return &document, parsed, err
}

// store writes the change. A policy gets a row for each key that it names, by which deletePrincipal finds it.
func (c accessChange) store(w *writer, b *bucket) {
	if c.document != nil {
		deletePolicy(w, b)
	}
	if c.parsed != nil {
		put(w, idKey(policyTable, b.ID), *c.parsed)
		put(w, idKey(policyTextTable, b.ID), *c.document)
		for _, name := range c.parsed.Keys() {
			put(w, principalKey(name, b.name), true)
		}
	}
	if c.row != b.Access {
		b.Access = c.row
		w.putBucket(b)
	}
}

// deletePolicy deletes the rows of a policy. The caller changes the bucket's row.
func deletePolicy(w *writer, b *bucket) {
	if !b.Access.HasPolicy {
		return
	}
	for _, name := range w.policy(b).Keys() {
		w.batch.Delete(principalKey(name, b.name))
	}
	w.batch.Delete(idKey(policyTable, b.ID))
	w.batch.Delete(idKey(policyTextTable, b.ID))
}

// deniedIn answers Query.DeniedIn.
func deniedIn(r *reader, keyName string) (a Answer) {
	prefix := principalKey(keyName, "")
	for row := range r.under(prefix...) {
		name := string(row[len(prefix):])
		b := need[bucketRow](r, textKey(bucketTable, name))
		if need[policy.Policy](r, idKey(policyTable, b.ID)).DeniesByName(keyName) {
			a.Buckets = append(a.Buckets, Bucket{Name: name})
		}
	}
	return a
}

// deletePrincipal takes a deleted key out of all policies, so that a later key of its name inherits
// nothing.
func deletePrincipal(w *writer, keyName string) {
	var buckets []string
	prefix := principalKey(keyName, "")
	for row := range w.under(prefix...) {
		buckets = append(buckets, string(row[len(prefix):]))
	}
	for _, name := range buckets {
		b := &bucket{name, need[bucketRow](w.reader, textKey(bucketTable, name))}
		row := idKey(policyTextTable, b.ID)
		document, parsed, err := withoutKeys(name, need[string](w.reader, row), func(other string) bool { return other == keyName })
		if err != nil {
			w.damaged(row, err)
			return
		}
		accessChange{row: b.Access, document: document, parsed: parsed}.store(w, b)
	}
}

func principalKey(keyName, bucket string) []byte {
	return textKey(principalTable, keyName+"\x00"+bucket)
}

// policy returns the parsed policy of a bucket that has one.
func (r *reader) policy(b *bucket) *policy.Policy {
	return new(need[policy.Policy](r, idKey(policyTable, b.ID)))
}

func (r *reader) policyText(id BucketID) string {
	document, _ := get[string](r, idKey(policyTextTable, id))
	return document
}

// policyOf checks that the parsed policy of a bucket agrees with its document, and that its keys exist.
func (v *verifier) policyOf(b *bucket) {
	if !b.Access.HasPolicy {
		return
	}
	stored := need[policy.Policy](v.reader, v.reach(idKey(policyTable, b.ID)))
	parsed, err := policy.Parse(b.name, need[string](v.reader, v.reach(idKey(policyTextTable, b.ID))))
	agree := err == nil && bytes.Equal(positional.Append(nil, parsed), positional.Append(nil, &stored)) && parsed.IsPublic() == b.Access.PublicPolicy
	v.expect(agree, "the rows of the policy of bucket %q disagree", b.name)
	for _, name := range stored.Keys() {
		v.reach(principalKey(name, b.name))
		v.expect(v.has(textKey(keyNameTable, name)), "the policy of bucket %q names the missing key %q", b.name, name)
	}
}

// ownerOfNew returns the owner of an object that the caller writes.
func (a *access) ownerOfNew() string {
	o := a.bucket.Access.Ownership
	if o == rights.BucketOwnerEnforced || o == rights.BucketOwnerPreferred && a.Who.CannedACL == "bucket-owner-full-control" {
		return cmp.Or(a.bucket.Owner, a.Who.Name)
	}
	return a.Who.Name
}

// checkACLsOn refuses a request that sets an ACL in a bucket whose ACLs are off. An admin restores
// the ACLs that objects had before.
func (a *access) checkACLsOn(setsACL bool) error {
	if setsACL && a.bucket.Access.Ownership == rights.BucketOwnerEnforced && !a.Who.Admin {
		return s3error.New(s3error.AccessControlListNotSupported, "Bucket %q does not allow ACLs, because it has BucketOwnerEnforced.", a.bucket.name)
	}
	return nil
}

// redact removes an object's retention, legal hold and tags from an answer, unless the caller may read them. In a
// bucket with BucketOwnerEnforced it also shows each object as private and as the bucket owner's, except to an admin.
// A bucket like MinIO shows its objects as private too.
func (a *access) redact(q *Query, answer *Answer) {
	if o := answer.Object; o != nil && q.GetObject != nil {
		try := rights.Attempt{Key: o.Key, OnVersion: q.GetObject.Version != "", Stored: o.Meta.stored()}
		if o.Meta.Lock.Retention.isSet() && !a.Allows(policy.GetObjectRetention, try) {
			o.Meta.Lock.Retention = Retention{}
		}
		if o.Meta.Lock.LegalHold != nil && !a.Allows(policy.GetObjectLegalHold, try) {
			o.Meta.Lock.LegalHold = nil
		}
		if a.bucket.LikeMinIO && !a.Who.Admin {
			o.Meta.ACL = rights.Private
		}
		showsTags := len(o.Meta.Tags) == 0 || q.GetObject.copiesTags() // requireRead has decided a copy
		if !showsTags && !a.Allows(policy.GetObjectTagging, try) {     // last, since conditions read them
			o.Meta.Tags = nil
		}
	}
	if a.bucket.Access.Ownership != rights.BucketOwnerEnforced || a.Who.Admin {
		return
	}
	if o := answer.Object; o != nil {
		o.Owner, o.Meta.ACL = a.bucket.Owner, rights.Private
	}
	for i := range answer.Objects {
		answer.Objects[i].Owner = a.bucket.Owner
	}
}
