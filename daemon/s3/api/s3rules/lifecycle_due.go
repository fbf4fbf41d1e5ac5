package s3rules

import (
	"slices"
	"strings"
	"time"
)

// ExpiryKind says what a lifecycle rule deletes.
type ExpiryKind string

// The kinds.
const (
	CurrentExpiry ExpiryKind = "current" // a current version; with versioning it becomes an old one
	OldExpiry     ExpiryKind = "old"     // an old version, which may be a delete marker
	MarkerExpiry  ExpiryKind = "marker"  // a delete marker that is its key's only version
	UploadExpiry  ExpiryKind = "upload"  // an open multipart upload
)

// Due says from when a rule deletes something.
type Due struct {
	At   time.Time
	Rule string // its id
}

// Candidate is what rules may ask about a version or an upload.
type Candidate struct {
	Kind  ExpiryKind
	Key   string
	Size  int64
	Tags  []Pair
	Since time.Time // when it was written or begun; for an old version, when it was replaced
	Newer int       // of an old version: its key's newer old versions
}

// FirstDue returns the earliest time at which one of the rules deletes c, and that rule, or nil if none does.
// The scan, the dry run, the headers of responses and Apply all use it, so they cannot disagree (rule N13).
func FirstDue(rules Index, c Candidate) (first *Due) {
	for rule := range rules.Matching(c.Key) {
		if rule.Disabled || !rule.selects(c) {
			continue
		}
		if at, ok := rule.dueAt(c); ok && (first == nil || at.Before(first.At)) {
			first = &Due{At: at, Rule: rule.ID}
		}
	}
	return first
}

// IsReached reports whether d is set, and has come.
func (d *Due) IsReached(now time.Time) bool { return d != nil && !now.Before(d.At) }

// selects reports whether c passes the rule's filters of size and tags. The caller has matched the prefix.
func (r *LifecycleRule) selects(c Candidate) bool {
	if r.LargerThan != nil && c.Size <= *r.LargerThan || r.SmallerThan != nil && c.Size >= *r.SmallerThan {
		return false
	}
	return !slices.ContainsFunc(r.Tags, func(tag Pair) bool { return !slices.Contains(c.Tags, tag) })
}

// dueAt returns when the rule deletes a candidate that it selects, and false if it never does.
func (r *LifecycleRule) dueAt(c Candidate) (time.Time, bool) {
	switch {
	case c.Kind == UploadExpiry:
		return midnightAfter(c.Since, r.AbortUploadsAfter)
	case c.Kind == OldExpiry:
		at, ok := midnightAfter(c.Since, r.OldVersionDays)
		return at, ok && c.Newer >= r.KeptOldVersions
	case c.Kind == MarkerExpiry && r.ExpireMarkers:
		return c.Since, true
	case c.Kind == CurrentExpiry && !r.ExpireDate.IsZero():
		return r.ExpireDate, true
	}
	return midnightAfter(c.Since, r.ExpireDays) // as at Amazon, for a lone marker too
}

// midnightAfter returns the first midnight in UTC after the given days have passed. It reports false
// for 0 days, which in a rule mean never.
func midnightAfter(since time.Time, days int) (time.Time, bool) {
	year, month, day := since.UTC().Date()
	return time.Date(year, month, day+days+1, 0, 0, 0, 0, time.UTC), days > 0
}

// Group is the rules that have one prefix.
type Group struct {
	Rules  []LifecycleRule
	Places []int // of each in the bucket's list
}

// Index seeks in a bucket's rules, which are sorted by prefix. It returns the least prefix that is not
// below from, and a function that loads the rules of that prefix. It reports whether there is such a prefix.
type Index func(from string) (prefix string, rules func() []LifecycleRule, found bool)

// Matching yields the rules whose prefix is a prefix of key, the shortest first. It avoids a seek for every length
// of key. Each round seeks the first rule prefix that sorts at or after key[:length], and moves length to the end of
// what that prefix shares with key. The lengths in between can have no rule, because the seek would have found it
// first.
func (seek Index) Matching(key string) func(yield func(*LifecycleRule) bool) {
	return func(yield func(*LifecycleRule) bool) {
		for length := 0; length <= len(key); length++ {
			prefix, loadRules, found := seek(key[:length])
			if !found || prefix > key { // every prefix of key sorts at or before key
				return
			}
			for length < len(prefix) && prefix[length] == key[length] {
				length++
			}
			if length < len(prefix) { // the key does not begin with this prefix
				continue
			}
			rules := loadRules()
			for i := range rules {
				if !yield(&rules[i]) {
					return
				}
			}
		}
	}
}

// GroupByPrefix returns the groups of rules by prefix, in the order of the prefixes.
func GroupByPrefix(rules []LifecycleRule) (groups []Group) {
	places := make([]int, len(rules))
	for i := range places {
		places[i] = i
	}
	slices.SortStableFunc(places, func(a, b int) int { return strings.Compare(rules[a].Prefix, rules[b].Prefix) })
	for _, place := range places {
		if len(groups) == 0 || groups[len(groups)-1].Prefix() != rules[place].Prefix {
			groups = append(groups, Group{})
		}
		g := &groups[len(groups)-1]
		g.Rules = append(g.Rules, rules[place])
		g.Places = append(g.Places, place)
	}
	return groups
}

// Prefix returns the prefix that the rules share.
func (g Group) Prefix() string { return g.Rules[0].Prefix }

// IndexOf returns the index of groups that are sorted by prefix.
func IndexOf(groups []Group) Index {
	return func(from string) (string, func() []LifecycleRule, bool) {
		i, _ := slices.BinarySearchFunc(groups, from, func(g Group, from string) int { return strings.Compare(g.Prefix(), from) })
		if i == len(groups) {
			return "", nil, false
		}
		return groups[i].Prefix(), func() []LifecycleRule { return groups[i].Rules }, true
	}
}

// CoveringPrefixes returns, in order, the prefixes of the enabled rules for which wanted is true. It
// leaves out a prefix that begins with another of them, so a scan of these prefixes visits no key twice.
func CoveringPrefixes(groups []Group, wanted func(*LifecycleRule) bool) (prefixes []string) {
	for _, g := range groups {
		covered := len(prefixes) > 0 && strings.HasPrefix(g.Prefix(), prefixes[len(prefixes)-1])
		if !covered && slices.ContainsFunc(g.Rules, func(r LifecycleRule) bool { return !r.Disabled && wanted(&r) }) {
			prefixes = append(prefixes, g.Prefix())
		}
	}
	return prefixes
}
