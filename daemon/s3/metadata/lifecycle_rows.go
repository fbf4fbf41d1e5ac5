package metadata

import (
	"bytes"
	"time"

	"weedd/daemon/s3/api/s3rules"
)

// Lifecycle is the state of a bucket that has lifecycle rules.
type Lifecycle struct {
	Bucket   BucketRef
	Changed  uint64 // the log index at which it got its rules
	Progress ScanProgress
}

// ScanProgress says how far a long pass over a bucket has come, so that the next leader continues
// it.
type ScanProgress struct {
	Day  time.Time   // on which the pass began; zero if none was noted
	Next *ScanCursor // nil if the pass is complete
}

// lifecycleTotals lets the scan learn from one row whether there are rules, and whether they changed.
type lifecycleTotals struct {
	Buckets int64
	Changed uint64 // the log index of the last change
}

func ruleKey(bucket BucketID, prefix string) []byte {
	return append(idKey(ruleTable, bucket), prefix...)
}

// setLifecycle replaces the rules of a bucket, which have passed CheckLifecycle.
func setLifecycle(w *writer, b *bucket, rules []s3rules.LifecycleRule) {
	w.rules = ruleCache{} // it may hold the old rules
	totals := &w.state.Lifecycle
	if b.HasLifecycle {
		for key := range w.under(ruleKey(b.ID, "")...) {
			w.batch.Delete(bytes.Clone(key))
		}
		w.batch.Delete(textKey(lifecycleTable, b.name))
		totals.Buckets--
		totals.Changed = w.state.Index
	}
	b.HasLifecycle = len(rules) > 0
	if b.HasLifecycle {
		for _, g := range s3rules.GroupByPrefix(rules) {
			put(w, ruleKey(b.ID, g.Prefix()), g)
		}
		put(w, textKey(lifecycleTable, b.name), Lifecycle{Bucket: BucketRef{b.name, b.ID}, Changed: w.state.Index})
		totals.Buckets++
		totals.Changed = w.state.Index
	}
	w.putBucket(b)
}

// ruleGroups returns all rules of a bucket, by prefix.
func ruleGroups(r *reader, bucket BucketID) (groups []s3rules.Group) {
	for key, value := range r.under(ruleKey(bucket, "")...) {
		g := decode[s3rules.Group](r, key, value)
		if len(g.Rules) == 0 || len(g.Rules) != len(g.Places) || g.Prefix() != string(afterID(key)) {
			r.damaged(key, "it has no rules of this prefix")
			return nil
		}
		groups = append(groups, g)
	}
	return groups
}

// lifecycleRules returns the rules of a bucket in the order in which they were put.
func lifecycleRules(r *reader, b *bucket) (rules []s3rules.LifecycleRule) {
	if !b.HasLifecycle {
		return nil
	}
	byPlace := map[int]s3rules.LifecycleRule{}
	for _, g := range ruleGroups(r, b.ID) {
		for i, place := range g.Places {
			byPlace[place] = g.Rules[i]
		}
	}
	for place := range len(byPlace) {
		rules = append(rules, byPlace[place])
	}
	return rules
}

// withStoredRules calls use with an index of the bucket's lifecycle rules, unless it has none. The index
// reads through a cursor, so it decodes only the rules that use asks for, and is valid only during the call.
func withStoredRules(r *reader, b *bucket, use func(s3rules.Index)) {
	if !b.HasLifecycle {
		return
	}
	lower := ruleKey(b.ID, "")
	r.cursor(lower, prefixEnd(lower), func(c Cursor) {
		rules := func() []s3rules.LifecycleRule { return r.rules.rulesOf(r, c.Key(), c.Value()) }
		use(func(from string) (string, func() []s3rules.LifecycleRule, bool) {
			if !c.Seek(ruleKey(b.ID, from)) {
				return "", nil, false
			}
			return string(c.Key()[len(lower):]), rules, true
		})
	})
}

// storedDue returns when the stored rules of a bucket delete c, or nil if they never do.
func storedDue(r *reader, b *bucket, c s3rules.Candidate) (first *s3rules.Due) {
	withStoredRules(r, b, func(rules s3rules.Index) { first = s3rules.FirstDue(rules, c) })
	return first
}

// listLifecycles returns a page of the buckets that have rules, by name. Those of an importing bucket rest.
func listLifecycles(r *reader, p Page) (a Answer) {
	for key, value := range r.between(successor(textKey(lifecycleTable, p.After)), tableEnd(lifecycleTable)) {
		if b, _ := r.bucket(string(key[1:])); b.Import.IsOpen() {
			continue
		}
		a.More = len(a.Lifecycles) == limitOrMax(p.Limit)
		if a.More {
			break
		}
		a.Lifecycles = append(a.Lifecycles, decode[Lifecycle](r, key, value))
	}
	return a
}

// verifyLifecycle checks the rows of a bucket's lifecycle rules, and notes them as reached.
func verifyLifecycle(v *verifier, b *bucket) {
	if !b.HasLifecycle {
		return
	}
	state := need[Lifecycle](v.reader, v.reach(textKey(lifecycleTable, b.name)))
	for _, g := range ruleGroups(v.reader, b.ID) {
		v.reach(ruleKey(b.ID, g.Prefix()))
	}
	rules := lifecycleRules(v.reader, b)
	v.expect(state.Bucket == BucketRef{b.name, b.ID} && len(rules) > 0 && s3rules.CheckLifecycle(rules) == nil, "the rows disagree on the lifecycle rules of bucket %q", b.name)
}
