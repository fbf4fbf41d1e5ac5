package metadata

import (
	"slices"

	"weedd/daemon/s3/access/rights"
	"weedd/daemon/s3/api/s3rules"
)

// FirstVersion is the protocol version that introduced the metadata.
const FirstVersion = 3

// feature is a field, at any depth of Command, that was added after FirstVersion. An older member
// stops when it reads one, so it is sent only once all masters know it.
type feature struct {
	field   string // with its type: "Key.Trust"; it covers the fields of a new type inside it
	version uint8  // the protocol version that introduced it
	usedBy  func(*Command) bool
}

// laterFeatures lists those that are no operations, since commandKinds has the versions of these. A test compares
// both with the fields that FirstVersion had.
var laterFeatures = append(laterSettings(), []feature{
	{"CreateBucket.Tags", 4, func(c *Command) bool { return c.CreateBucket != nil && len(c.CreateBucket.Tags) > 0 }},
	{"LifecycleRule.Spelling", 4, hasSpelledRule},
	{"Command.Revised", 4, func(c *Command) bool { return c.Revised }},
	{"Caller.Referer", 4, func(c *Command) bool { return c.Caller.Referer != "" }},
	{"UpdateObject.PutsNoTags", 4, func(c *Command) bool { return c.UpdateObject != nil && c.UpdateObject.PutsNoTags }},
	{"Key.Disabled", 4, func(c *Command) bool { return c.PutKey != nil && c.PutKey.Key.Disabled }},
	{"PutKey.Was", 4, func(c *Command) bool { return c.PutKey != nil && c.PutKey.Was != nil }},
	{"Key.AllBuckets", 4, func(c *Command) bool { return c.PutKey != nil && c.PutKey.Key.AllBuckets != rights.None }},
	{"Key.BucketLimit", 4, func(c *Command) bool { return c.PutKey != nil && c.PutKey.Key.BucketLimit != 0 }},
	{"Command.UndoableTo", 4, func(c *Command) bool { return !c.UndoableTo.IsZero() }},
	{"Key.Trust", 4, func(c *Command) bool { return c.PutKey != nil && len(c.PutKey.Key.Trust) > 0 }},
	{"Key.Generation", 4, func(c *Command) bool { return c.PutKey != nil && c.PutKey.Key.Generation != 0 }},
	{"Caller.Session", 4, func(c *Command) bool { return c.Caller.Session != nil }},
	{"Command.KeyMark", 4, func(c *Command) bool { return c.KeyMark != "" }},
	{"Key.Sealed", 4, func(c *Command) bool { return c.PutKey != nil && c.PutKey.Key.Sealed != "" }},
	{"Blob.Seal", 4, hasSealedBlob},
	{"Part.Sealed", 4, hasSealedPart},
	{"Object.Sealed", 4, func(c *Command) bool { return c.RestoreObject != nil && c.RestoreObject.Object.Sealed }},
	{"Caller.Encryption", 4, func(c *Command) bool { return c.Caller.Encryption != "" }},
	{"Command.Via", 4, func(c *Command) bool { return c.Via != 0 }},
	{"Command.DeclaredAccess", 5, func(c *Command) bool {
		return c.DeclaredAccess.ByName || len(c.DeclaredAccess.Rights)+len(c.DeclaredAccess.Policies) > 0
	}},
	{"DeclareBucket.Versioning", 5, func(c *Command) bool { return orZero(c.DeclareBucket).Versioning }},
	{"DeclareBucket.CORS", 5, func(c *Command) bool { return len(orZero(c.DeclareBucket).CORS) > 0 }},
	{"PutTarget.WithRules", 5, func(c *Command) bool { return c.PutTarget != nil && c.PutTarget.WithRules }},
	{"Target.Buckets", 5, func(c *Command) bool { return len(c.target().Buckets) > 0 }},
	{"Target.Exact", 5, func(c *Command) bool { return c.target().Exact }},
	{"Target.OverlapUntil", 5, func(c *Command) bool { return !c.target().OverlapUntil.IsZero() }},
	{"Key.Policies", 5, hasKey(func(k *Key) bool { return len(k.Policies.Names) > 0 })},
	{"PutKey.Policies", 5, func(c *Command) bool { return c.PutKey != nil && len(c.PutKey.Policies) > 0 }},
	{"Session.Claims", 5, func(c *Command) bool { return c.Caller.Session != nil && len(c.Caller.Session.Claims) > 0 }},
	{"Change.Headers", 5, requeues(func(c Change) bool { return len(c.Headers) > 0 })},
	{"Change.InReserve", FeedLimitVersion, requeues(func(c Change) bool { return c.InReserve })},
	{"Key.Admin", 5, hasKey(func(k *Key) bool { return k.Admin })},
	{"Key.Path", 5, hasKey(func(k *Key) bool { return k.Path != "" })},
	{"Key.Tags", 5, hasKey(func(k *Key) bool { return len(k.Tags) > 0 })},
	{"Key.Hidden", 5, hasKey(func(k *Key) bool { return k.Hidden })},
	{"Key.Inactive", 5, hasKey(func(k *Key) bool { return k.Inactive })},
	{"Key.Further", 5, hasKey(func(k *Key) bool { return len(k.Further) > 0 })},
	{"Key.OwnerlessBuckets", 5, hasKey(func(k *Key) bool { return k.OwnerlessBuckets })},
	{"PutKey.Whole", 5, func(c *Command) bool { return c.PutKey != nil && c.PutKey.Whole }},
	{"PutKey.Alone", 5, func(c *Command) bool { return c.PutKey != nil && c.PutKey.Alone }},
	{"Caller.Manages", 5, func(c *Command) bool { return c.Caller.Manages }},
	{"Session.Admin", 5, func(c *Command) bool { return c.Caller.Session != nil && c.Caller.Session.Admin }},
	{"CreateBucket.Import", 5, func(c *Command) bool { return c.CreateBucket != nil && c.CreateBucket.Import != ImportMark{} }},
	{"Object.SourceID", 5, func(c *Command) bool { return c.object().SourceID != "" }},
	{"CreateBucket.LikeMinIO", 6, func(c *Command) bool { return orZero(c.CreateBucket).LikeMinIO }},
	{"CreateBucket.NamedOriginsOnly", 6, func(c *Command) bool { return orZero(c.CreateBucket).NamedOriginsOnly }},
	{"DeclareBucket.LikeMinIO", 6, func(c *Command) bool { return orZero(c.DeclareBucket).LikeMinIO }},
	{"CreateUpload.Condition", 6, func(c *Command) bool { return c.CreateUpload != nil && c.CreateUpload.Condition != Condition{} }},
	{"Key.Attached", SharedVersion, hasKey(func(k *Key) bool { return len(k.Attached) > 0 })},
	{"Key.Groups", SharedVersion, hasKey(func(k *Key) bool { return len(k.Groups) > 0 })},
	{"Key.Terms", SharedVersion, hasKey(func(k *Key) bool { return !k.Terms.IsZero() })},
	{"AccessKey.Terms", SharedVersion, hasTerms},
	{"Content.Customer", CustomerKeyVersion, func(c *Command) bool { return !c.content().Customer.IsZero() }},
	{"Part.Customer", CustomerKeyVersion, hasCustomerPart},
	{"Object.KeyCheck", CustomerKeyVersion, func(c *Command) bool { return c.object().NeedsCustomerKey() }},
	{"CreateUpload.KeyCheck", CustomerKeyVersion, func(c *Command) bool { return c.CreateUpload != nil && !c.CreateUpload.KeyCheck.IsZero() }},
	{"Import.Record", 6, func(c *Command) bool {
		return c.Import != nil && (c.Import.Record != "" || c.Import.Step == SaveImportRecord)
	}},
	{"NamedPolicy.Version", 7, func(c *Command) bool { return orZero(c.ChangePolicy).Policy.Version != 0 }},
	{"NamedPolicy.Draft", 7, func(c *Command) bool { return orZero(c.ChangePolicy).Policy.Draft != PolicyDraft{} }},
	{"DeclareBucket.Expect", 7, func(c *Command) bool { return orZero(c.DeclareBucket).Expect != Expectation{} }},
}...)

// Version returns the lowest protocol version that knows all of c.
func (c *Command) Version() uint8 {
	version := max(FirstVersion, c.PolicyVersion, TargetKinds[c.target().Kind].since)
	for _, name := range operations(c) {
		version = max(version, commandKinds[name].since)
	}
	for _, f := range laterFeatures {
		if f.version > version && f.usedBy(c) {
			version = f.version
		}
	}
	return version
}

// hasKey returns a test of whether a command carries such a key.
func hasKey(is func(*Key) bool) func(*Command) bool {
	isSuch := func(k *Key) bool { return k != nil && is(k) }
	return func(c *Command) bool {
		return c.PutKey != nil && (is(&c.PutKey.Key) || isSuch(c.PutKey.Was)) || isSuch(c.DeclareKey) || isSuch(c.ResealSecret)
	}
}

// hasTerms reports whether c carries an access key that has terms.
func hasTerms(c *Command) bool {
	has := func(a AccessKey) bool { return !a.Terms.IsZero() }
	return has(orZero(c.AddAccessKey).AccessKey) || has(orZero(c.DeleteAccessKey).Hidden) ||
		hasKey(func(k *Key) bool { return slices.ContainsFunc(k.Further, has) })(c)
}

func requeues(is func(Change) bool) func(*Command) bool {
	return func(c *Command) bool { return c.Requeue != nil && slices.ContainsFunc(c.Requeue.Changes, is) }
}

// target returns the target that c carries, or the zero value.
func (c *Command) target() Target {
	if c.PutTarget != nil {
		return c.PutTarget.Target
	}
	return orZero(c.ResealTarget)
}

// hasSpelledRule reports whether c stores a lifecycle rule that has a RuleSpelling.
func hasSpelledRule(c *Command) bool {
	isSpelled := func(r s3rules.LifecycleRule) bool { return r.Spelling != s3rules.RuleSpelling{} }
	return c.UpdateBucket != nil && slices.ContainsFunc(orZero(c.UpdateBucket.Lifecycle), isSpelled)
}
