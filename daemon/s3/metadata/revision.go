package metadata

import (
	"slices"

	"weedd/daemon/s3/access/policy"
)

// RevisedVersion is the protocol version that has corrected some decisions of Apply. A command asks
// for them with Command.Revised, so older entries are decided as before. Queries always get them.
const RevisedVersion = 4

// Dependence says whether Command.Revised can change the outcome of a command. A cluster's first
// revised command ends its way back to an older release, so only those that depend on it ask for it.
type Dependence uint8

// The kinds of dependence.
const (
	Independent       Dependence = iota
	DiffersWithPolicy            // only if its bucket has a policy
	Differs
	NeedsRevision // it would be refused without
)

// Dependence says how the outcome of c depends on Command.Revised. That flag asks for the decisions as protocol version
// RevisedVersion has corrected them. Without it, c is decided as older releases would.
func (c *Command) Dependence() Dependence {
	switch {
	case c.Caller.Session != nil: // older releases have no sessions
		return NeedsRevision
	case c.Import != nil: // it may bring any policy
		return NeedsRevision
	case c.UpdateBucket != nil && isLaterPolicy(c.Bucket.Name, orZero(c.UpdateBucket.Policy)): // older releases refuse this policy
		return NeedsRevision
	case c.PutKey != nil && isLaterAccessKey(c.PutKey.Key): // and this form of access key
		return NeedsRevision
	case c.PutKey != nil && c.Version() > RevisedVersion: // Unrevised would drop some of it
		return NeedsRevision
	case c.hasDeletion(func(d Deletion) bool { return d.Condition.IfMatch != "" }): // only a revised one fails if the object is missing
		return Differs
	case !c.Caller.Admin && c.meetsRevisedRights() && c.inBucket(): // no policy applies to an admin
		return DiffersWithPolicy
	}
	return Independent
}

// isLaterPolicy reports whether a policy is valid only since RevisedVersion.
func isLaterPolicy(bucket, document string) bool {
	_, before := policy.ParseVersion3(bucket, document)
	_, now := policy.Parse(bucket, document)
	return before != nil && now == nil
}

func isLaterAccessKey(k Key) bool { return !isPlainAccessKey(k.AccessKey) && CheckAccessKey(k) == nil }

// meetsRevisedRights reports whether the revised decisions could show a bucket's policy something of c
// that the older ones did not: a referer, tags, or the id of the null version.
func (c *Command) meetsRevisedRights() bool {
	switch {
	case c.Caller.Referer != "", c.UpdateObject != nil, c.CompleteUpload != nil:
		return true
	case c.PutObject != nil:
		return len(c.PutObject.Meta.Tags) > 0 || c.PutObject.Condition.namesETag()
	case c.CreateUpload != nil:
		return len(c.CreateUpload.Meta.Tags) > 0
	}
	return c.hasDeletion(func(d Deletion) bool { return d.Version == NullVersion || d.Condition.namesETag() })
}

func (c *Command) hasDeletion(is func(Deletion) bool) bool {
	return c.DeleteObjects != nil && slices.ContainsFunc(c.DeleteObjects.Objects, is)
}

// Unrevised returns a copy of c without Command.Revised, and without the fields that only the revised decisions read.
func (c Command) Unrevised() Command {
	c.Revised, c.Caller.Referer, c.Via = false, "", 0
	if c.UpdateObject != nil {
		update := *c.UpdateObject
		update.PutsNoTags = false
		c.UpdateObject = &update
	}
	if c.PutKey != nil {
		c.PutKey = &PutKey{Key: c.PutKey.Key, Replace: c.PutKey.Replace}
	}
	return c
}
