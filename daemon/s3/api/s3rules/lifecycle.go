package s3rules

import (
	"cmp"
	"time"
	"unicode/utf8"

	"weedd/daemon/s3/api/s3error"
)

// The limits of a bucket's lifecycle rules.
const (
	MaxLifecycleRules  = 1000
	MaxLifecycleSize   = 256 << 10 // bytes of their ids, prefixes and tags
	maxRuleIDLength    = 255       // characters
	maxKeptOldVersions = 100
	maxRuleDays        = 1<<31 - 1
)

// LifecycleRule says when the leader deletes some of a bucket's versions and uploads. A zero
// number of days, or a zero date, means never.
type LifecycleRule struct {
	ID       string
	Disabled bool

	// The rule applies to what matches all of these.
	Prefix                  string
	Tags                    []Pair
	LargerThan, SmallerThan *int64
	WithoutFilter           bool // its document had the prefix in the old form, outside a filter

	ExpireDays        int // current versions, since they were written
	ExpireDate        time.Time
	ExpireMarkers     bool // delete markers that are their key's only version
	OldVersionDays    int  // since they were replaced
	KeptOldVersions   int  // the newest old versions, which stay whatever their age
	AbortUploadsAfter int  // days since they began

	Spelling RuleSpelling
}

// RuleSpelling records details of a rule's document that have no effect. They are kept because tools
// compare the document that they read with the one that they have put.
type RuleSpelling struct {
	EmptyFilter    bool // a filter without conditions had no empty Prefix
	EmptyPrefix    bool // an And had an empty Prefix beside other conditions
	NeedlessAnd    bool // an And had fewer than two conditions
	KeepsMarkers   bool // ExpiredObjectDeleteMarker was false, beside another action
	MinimumByClass bool // the least size for transitions was varies_by_storage_class
}

// CheckLifecycle refuses rules that S3 does not allow.
func CheckLifecycle(rules []LifecycleRule) error {
	if len(rules) > MaxLifecycleRules {
		return s3error.New(s3error.InvalidRequest, "There are %d lifecycle rules; the limit is %d.", len(rules), MaxLifecycleRules)
	}
	size, ids := 0, map[string]bool{}
	for _, r := range rules {
		if r.ID == "" || utf8.RuneCountInString(r.ID) > maxRuleIDLength {
			return s3error.New(s3error.InvalidArgument, "The ID of a rule must have 1 to %d characters.", maxRuleIDLength)
		}
		if ids[r.ID] {
			return s3error.New(s3error.InvalidArgument, "Two rules have the ID %q.", r.ID)
		}
		if err := cmp.Or(r.checkFilter(), r.checkActions()); err != nil {
			return err
		}
		ids[r.ID] = true
		size += len(r.ID) + len(r.Prefix)
		for _, tag := range r.Tags {
			size += len(tag.Name) + len(tag.Value)
		}
	}
	if size > MaxLifecycleSize {
		return s3error.New(s3error.InvalidRequest, "The IDs, prefixes and tags of the rules have %d bytes; the limit is %d.", size, MaxLifecycleSize)
	}
	return nil
}

func (r *LifecycleRule) checkFilter() error {
	switch {
	case len(r.Prefix) > MaxKeyLength:
		return r.refusal(s3error.InvalidRequest, "its prefix is longer than any key")
	case r.LargerThan != nil && *r.LargerThan < 0 || r.SmallerThan != nil && *r.SmallerThan <= 0:
		return r.refusal(s3error.InvalidArgument, "ObjectSizeGreaterThan must not be negative, and ObjectSizeLessThan must be positive")
	case r.LargerThan != nil && r.SmallerThan != nil && *r.LargerThan >= *r.SmallerThan:
		return r.refusal(s3error.InvalidRequest, "ObjectSizeLessThan must be greater than ObjectSizeGreaterThan")
	}
	return CheckTags(r.Tags, MaxObjectTags)
}

func (r *LifecycleRule) checkActions() error {
	onlyByPrefix := len(r.Tags) == 0 && r.LargerThan == nil && r.SmallerThan == nil
	switch {
	case min(r.ExpireDays, r.OldVersionDays, r.AbortUploadsAfter) < 0 || max(r.ExpireDays, r.OldVersionDays, r.AbortUploadsAfter) > maxRuleDays:
		return r.refusal(s3error.InvalidArgument, "a number of days must be a positive integer of 32 bits")
	case r.KeptOldVersions < 0 || r.KeptOldVersions > maxKeptOldVersions:
		return r.refusal(s3error.InvalidArgument, "NewerNoncurrentVersions must be between 1 and 100")
	case r.KeptOldVersions > 0 && r.WithoutFilter:
		return r.refusal(s3error.InvalidRequest, "NewerNoncurrentVersions needs a Filter")
	case r.AbortUploadsAfter > 0 && !onlyByPrefix:
		return r.refusal(s3error.InvalidRequest, "AbortIncompleteMultipartUpload cannot be specified with tags or sizes")
	case r.ExpireMarkers && !onlyByPrefix:
		return r.refusal(s3error.InvalidRequest, "ExpiredObjectDeleteMarker cannot be specified with tags or sizes")
	}
	return nil
}

func (r *LifecycleRule) refusal(code s3error.Code, why string) error {
	return s3error.New(code, "Rule %q is not valid: %s.", r.ID, why)
}
