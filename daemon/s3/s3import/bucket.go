package s3import

import (
	"slices"
	"time"

	"weedd/daemon/s3/admin/admincall"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/upkeep/lifecycle"
)

// State says how far the import of a bucket is.
type State string

// The states. A bucket is left alone if weedd has another of its name, or cannot have that name.
const (
	New       State = "new"
	Importing State = "importing"
	Finished  State = "finished"
	Aborted   State = "aborted"
	LeftAlone State = "left alone"
)

// Bucket is what an Import knows of one bucket.
type Bucket struct {
	Name     string    `json:"name"`
	State    State     `json:"state"`
	Finished time.Time `json:"finished,omitzero"`
	Error    string    `json:"error,omitempty"` // why it is left alone, or why the latest step has failed

	Settings []string `json:"settings,omitempty"` // the topics of the settings that are imported
	Notes    []Note   `json:"notes,omitempty"`
	// VisitorLosses says what its policy allows to everybody only at the source.
	VisitorLosses []string `json:"-"`
	TestsTLS      bool     `json:"-"` // its policy does
	IsLocked      bool     `json:"-"` // it has object lock

	// Counts are those of the latest pass, except that those of changes add up all passes. In a dry run
	// these say what would change. Before any pass, the counts say what weedd has.
	Counts
	Findings []Findings `json:"findings,omitempty"`
	// EarlierCount is the latest count of MinIO that an earlier run has found too high, as a sentence.
	EarlierCount string `json:"earlier_count,omitempty"`

	Locks // known after a thorough pass, and after Import.Preview

	// Expiring is what its rules delete once it is finished; see Import.Preview.
	Expiring lifecycle.Totals `json:"expiring,omitempty"`

	created           time.Time                 // at the source; may be zero
	stored            *admincall.ImportedBucket // nil until it is opened
	applied           *metadata.Bucket          // the settings that this run has last given it; may be nil
	done              Counts                    // the sums of all passes
	lastPass          time.Duration
	isMeasured        bool      // lastPass is known
	isCopied          bool      // a pass of this run has changed it, and has reached its end
	hasLocks          bool      // Locks is known
	finishedElsewhere time.Time // if it was imported from another address
	isForeign         bool      // weedd's bucket has no mark of an import
	isLost            bool      // the source no longer has the bucket that was copied

	// These are about its record.
	isRecalled  bool
	needsRecord bool // it is empty or was restored, so a missing record does not only mean that 0.5.0 has copied it
	saved       string
	isWhole     bool
	problems    []Check
	behind      int64
	lacking     []string
	sizes       sizes
	surplus     string // the EarlierCount of later runs
}

// newBucket returns a bucket in its first state. stored is the bucket that weedd has under that name, or nil.
func newBucket(name string, created time.Time, stored *metadata.Bucket, source string) *Bucket {
	b := &Bucket{Name: name, State: New, created: created}
	switch err := metadata.CheckBucketName(name); {
	case err != nil:
		b.leaveAlone(reason(err))
	case stored == nil:
	case stored.Import.Source == "":
		b.isForeign = true
		b.leaveAlone("weedd has a bucket of this name, and an import writes only to those that it has created; " +
			"if it is empty, remove it: weedd s3 bucket remove " + name)
	case stored.Import.Source != source:
		b.finishedElsewhere = stored.Import.Finished
		b.leaveAlone("weedd's bucket of this name is from another source, " + stored.Import.Source)
	default:
		b.takeStateOf(stored)
	}
	return b
}

func (b *Bucket) takeStateOf(stored *metadata.Bucket) {
	b.Finished, b.IsLocked = stored.Import.Finished, stored.Lock != nil
	b.takeUsage(stored.Usage)
	if !stored.Import.IsOpen() {
		b.State = Finished
		return
	}
	b.State = Importing
	// 0.5.0 kept no record of its runs, so a bucket without one is excused, unless it is empty or restored (AddsOnly).
	isEmpty := b.Versions+b.Markers == 0
	b.needsRecord = stored.Import.AddsOnly || isEmpty
}

func (b *Bucket) takeUsage(u metadata.Usage) {
	b.Versions, b.Markers, b.Bytes = u.Objects+u.OldVersions, u.DeleteMarkers, u.Bytes
}

func versionsAndMarkers(u metadata.Usage) int64 { return u.Objects + u.OldVersions + u.DeleteMarkers }

func (b *Bucket) leaveAlone(why string) { b.State, b.Error = LeftAlone, why }

// record notes the result of a pass in b. isWhole says that the pass has reached its end.
func (b *Bucket) record(r Result, round Round, isWhole bool) {
	b.recordCounts(r.Counts, round, isWhole)
	b.recordFindings(r.Findings, round, isWhole)
	if !isWhole {
		return
	}
	b.isCopied = b.isCopied || !round.onlyCounts()
	b.lastPass = r.LastPass + listingsOfFinish*r.Listing // about how long --finish will take for this bucket
	b.isMeasured = round != Survey
	if round.isThorough() {
		b.Locks, b.hasLocks = r.Locks, true
	}
}

// listingsOfFinish is how often --finish lists, apart from its thorough pass. It makes a quick pass before that one,
// and another after the operator's answer. Both only list, and so do its checks.
const listingsOfFinish = 4

// recordCounts takes the counts of a pass. In b, the counts of what was copied, removed and updated are sums over all
// passes. All other counts come from the latest whole pass. isWhole says that this pass has reached its end.
func (b *Bucket) recordCounts(counts Counts, round Round, isWhole bool) {
	if round != Survey { // the pass that follows a survey counts the same changes again
		b.done.add(counts)
	}
	if isWhole {
		b.Counts = counts
	}
	b.Copied, b.CopiedBytes = b.done.Copied, b.done.CopiedBytes
	b.Removed, b.RemovedBytes = b.done.Removed, b.done.RemovedBytes
	b.Updated = b.done.Updated
}

func (b *Bucket) recordFindings(found []Findings, round Round, isWhole bool) {
	if isWhole {
		b.Findings = slices.DeleteFunc(b.Findings, func(f Findings) bool { return isFoundAgain(f.Kind, round) })
	}
	if round == Survey { // the pass that copies follows, and would count such findings a second time
		found = slices.DeleteFunc(found, func(f Findings) bool { return f.Kind.isOfCopying() })
	}
	b.Findings = withFindings(b.Findings, found)
}

// withFindings returns the earlier findings together with those of a new pass. If both have a kind, only the earlier
// count, since both may be of the same versions. Kinds that arise from copying add up: each pass copies other versions.
func withFindings(earlier, found []Findings) []Findings {
	all := slices.Clone(earlier)
	for _, f := range found {
		i := slices.IndexFunc(all, func(old Findings) bool { return old.Kind == f.Kind })
		if i < 0 {
			all = append(all, f)
		} else if f.Kind.isOfCopying() {
			all[i].Count += f.Count
			all[i].Examples = firstFew(slices.Concat(all[i].Examples, f.Examples), maxExamples)
		}
	}
	return all
}

// firstFew returns the first n items, or all if there are fewer.
func firstFew[T any](items []T, n int) []T { return items[:min(n, len(items))] }

// Count returns the number of its findings of a kind.
func (b *Bucket) Count(kind Kind) int64 {
	if i := slices.IndexFunc(b.Findings, func(f Findings) bool { return f.Kind == kind }); i >= 0 {
		return b.Findings[i].Count
	}
	return 0
}

// isFoundAgain reports whether a whole pass of this round finds all versions of a kind anew, so that the earlier
// findings of that kind can be dropped.
func isFoundAgain(kind Kind, round Round) bool {
	switch kind {
	case OtherClass, Decrypted, OpaqueETag, EncodedMetadata: // these show in the details of a version
		return round.isThorough()
	}
	return !kind.isOfCopying() // no pass copies those versions again
}
