package backup

import (
	"maps"
	"slices"
	"time"

	"weedd/daemon/s3/admin/s3backup"
)

const (
	// SpareFor is how long a prune keeps the last run from before a Shrinkage.
	SpareFor = 30 * 24 * time.Hour
	// leastObjects is the smallest bucket whose shrinkage counts.
	leastObjects = 100
	// shrinkSpan is how far a run looks back beyond the last one, since a deletion may outlast several hourly runs.
	shrinkSpan = 24 * time.Hour
)

// Shrinkage says that a bucket has at most a third of the bytes, or of the objects, that it had in an earlier run. An
// ordinary prune of a backup program leaves more. If Is has a LossBegan, the bytes may have been overwritten instead.
// Its JSON is part of the format.
type Shrinkage struct {
	Bucket  string        `json:"bucket,omitempty"` // "" for the whole store, if one of the runs lacks Sizes
	Backup  uint64        `json:"backup"`           // the number of the earlier run
	Was     s3backup.Size `json:"was"`
	Is      s3backup.Size `json:"is"`
	Noticed time.Time     `json:"noticed"` // when the run began that has found it
}

// NoteShrinkage sets n.Shrunk and n.ShrunkBefore, and reduces n.Sizes from all buckets to those that the next run
// compares. earlier are the runs of the directory, oldest first, and now is when n's run began.
func (n *Metadata) NoteShrinkage(earlier []Run, now time.Time) {
	n.ShrunkBefore = recentShrinkages(earlier, now)
	told := map[string]time.Time{}
	for _, s := range n.ShrunkBefore {
		told[s.Bucket] = s.Noticed
	}
	n.noteLessOf(bytesOf, earlier, told, now)
	n.noteLessOf(objectsOf, earlier, told, now)
	n.noteOverwrites(earlier, told, now)
	maps.DeleteFunc(n.Sizes, func(_ string, s s3backup.Size) bool { return s.Objects < leastObjects || s.NoTrash })
}

// measure is one way to tell how much a bucket has.
type measure func(s3backup.Size) int64

func bytesOf(s s3backup.Size) int64   { return s.Bytes }
func objectsOf(s s3backup.Size) int64 { return s.Objects }

// noteLessOf adds the buckets that have shrunk by one measure. told says when a run has last noticed a loss in each bucket.
func (n *Metadata) noteLessOf(amount measure, earlier []Run, told map[string]time.Time, now time.Time) {
	largest := map[string]Shrinkage{}
	for _, r := range n.recentRuns(earlier, now) {
		sizes := n.sizesLike(r.Metadata)
		for bucket, was := range r.Metadata.sizesLike(n) {
			// The later run is the better one to keep, unless the deletion had begun by then.
			later := amount(largest[bucket].Was)
			if !r.Began.Before(told[bucket]) && amount(was) > later+later/10 {
				largest[bucket] = Shrinkage{Bucket: bucket, Backup: r.Number, Was: was, Is: sizes[bucket], Noticed: now}
			}
		}
	}
	for _, bucket := range slices.Sorted(maps.Keys(largest)) {
		if s := largest[bucket]; s.Was.Objects >= leastObjects && s.isSmallerIn(amount) && !s.Is.NoTrash {
			n.note(s)
		}
	}
}

// note adds s to n.Shrunk, unless that names the same bucket and run already.
func (n *Metadata) note(s Shrinkage) {
	if !slices.ContainsFunc(n.Shrunk, func(o Shrinkage) bool { return o.Bucket == s.Bucket && o.Backup == s.Backup }) {
		n.Shrunk = append(n.Shrunk, s)
	}
}

// IsSmaller reports whether the bucket has lost its bytes or its objects, and has not got others in their place.
func (s Shrinkage) IsSmaller() bool { return s.isSmallerIn(bytesOf) || s.isSmallerIn(objectsOf) }

func (s Shrinkage) isSmallerIn(amount measure) bool { return 3*amount(s.Is) <= amount(s.Was) }

// noteOverwrites adds the buckets that have had an accident, whether they have shrunk or not. It names the last run
// from before the accident began. That beginning may be too early, or that of an earlier accident. So it also names
// the last run of all, if the bucket has lost much since.
func (n *Metadata) noteOverwrites(earlier []Run, told map[string]time.Time, now time.Time) {
	isOfOtherStore := func(r Run) bool { return r.Metadata == nil || r.Metadata.Store != n.Store }
	runs := slices.DeleteFunc(slices.Clone(earlier), isOfOtherStore)
	for _, bucket := range slices.Sorted(maps.Keys(n.Sizes)) {
		is := n.Sizes[bucket]
		if is.LossBegan.IsZero() || len(runs) == 0 {
			continue
		}
		name := func(r Run) {
			was := r.Metadata.Sizes[bucket]
			if hadData := was.Objects > 0 || r.Metadata.Sizes == nil; hadData {
				n.note(Shrinkage{Bucket: bucket, Backup: r.Number, Was: was, Is: is, Noticed: now})
			}
		}
		last := runs[len(runs)-1]
		if was := last.Metadata.Sizes[bucket]; is.LostEver-was.LostEver >= max(was.Objects/4, leastObjects) {
			name(last)
		}
		firstAfter, _ := slices.BinarySearchFunc(runs, is.LossBegan, func(r Run, t time.Time) int { return r.Began.Compare(t) })
		if firstAfter > 0 && is.LossBegan.After(told[bucket]) {
			name(runs[firstAfter-1])
		}
	}
}

// recentRuns returns the last run of n's store, and the others within shrinkSpan, the newest first.
func (n *Metadata) recentRuns(runs []Run, now time.Time) (recent []Run) {
	for _, r := range slices.Backward(runs) {
		isOfStore := r.Metadata != nil && r.Metadata.Store == n.Store
		if isOfStore && (len(recent) == 0 || now.Sub(r.Began) <= shrinkSpan) {
			recent = append(recent, r)
		}
	}
	return recent
}

// sizesLike returns the sizes of n that can be compared with those of other.
func (n *Metadata) sizesLike(other *Metadata) map[string]s3backup.Size {
	if n.Sizes != nil && other.Sizes != nil {
		return n.Sizes
	}
	return map[string]s3backup.Size{"": {Objects: n.Objects, Bytes: n.Bytes}}
}

// recentShrinkages returns those that the last run with metadata knows, and that are younger than SpareFor, oldest first.
func recentShrinkages(runs []Run, now time.Time) []Shrinkage {
	for _, r := range slices.Backward(runs) {
		if r.Metadata != nil {
			isOver := func(s Shrinkage) bool { return now.Sub(s.Noticed) >= SpareFor }
			return slices.DeleteFunc(slices.Concat(r.Metadata.ShrunkBefore, r.Metadata.Shrunk), isOver)
		}
	}
	return nil
}

// sparedUntil returns until when each run stays because a later one has far less; zero if it need not. If such a run is
// not good, the last good one before it stays too. The time is that of the newest run, since a prune asks no cluster.
func sparedUntil(runs []Run, backups []Candidate) []time.Time {
	if len(runs) == 0 {
		return nil
	}
	until := make([]time.Time, len(runs))
	for _, s := range recentShrinkages(runs, runs[len(runs)-1].Began) {
		for i := slices.IndexFunc(runs, func(r Run) bool { return r.Number == s.Backup }); i >= 0; i-- {
			if runs[i].Number == s.Backup || backups[i].Good {
				until[i] = s.Noticed.Add(SpareFor)
			}
			if backups[i].Good {
				break
			}
		}
	}
	return until
}
