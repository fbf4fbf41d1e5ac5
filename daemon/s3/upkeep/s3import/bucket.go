package s3import

import (
	"fmt"
	"slices"
	"time"

	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/upkeep/admincall"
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

	// Counts are those of the latest pass, except that Copied, CopiedBytes, Removed and Updated add up all passes. In a dry run
	// these say what would change. Before any pass, the counts say what weedd has.
	Counts
	Findings []Findings `json:"findings,omitempty"`

	// These are known after a thorough pass.
	RetainedUntil time.Time         `json:"retained_until,omitzero"`
	RetentionMode metadata.LockMode `json:"retention_mode,omitempty"`
	LegalHolds    int64             `json:"legal_holds,omitempty"`

	Expiring lifecycle.Totals `json:"expiring,omitempty"` // what its rules delete once it is finished; see Import.Preview

	created    time.Time                 // at the source; may be zero
	stored     *admincall.ImportedBucket // nil until it is opened
	applied    *metadata.Bucket          // the settings that this run has last given it; may be nil
	done       Counts                    // the sums of all passes
	lastPass   time.Duration
	isMeasured bool // lastPass is known
}

// newBucket decides the state by what weedd has under the name, which may be nil.
func newBucket(name string, created time.Time, stored *metadata.Bucket, source string) *Bucket {
	b := &Bucket{Name: name, State: New, created: created}
	switch err := metadata.CheckBucketName(name); {
	case err != nil:
		b.leaveAlone(reason(err))
	case stored == nil:
	case stored.Import.Source == "":
		b.leaveAlone(fmt.Sprintf("weedd has a bucket of this name, and an import writes only to those that it has created; if it is empty, remove it: weedd s3 bucket remove %s", name))
	case stored.Import.Source != source:
		b.leaveAlone("weedd's bucket of this name is from another source, " + stored.Import.Source)
	default:
		u := stored.Usage
		b.State, b.Finished = Finished, stored.Import.Finished
		b.Counts = Counts{Versions: u.Objects + u.OldVersions, Markers: u.DeleteMarkers, Bytes: u.Bytes}
		if stored.Import.IsOpen() {
			b.State = Importing
		}
	}
	return b
}

func (b *Bucket) leaveAlone(why string) { b.State, b.Error = LeftAlone, why }

// record takes the result of a pass. isWhole says that it has reached the end.
func (b *Bucket) record(r Result, round Round, isWhole bool) {
	if round != Survey {
		b.done.add(r.Counts)
	}
	if isWhole {
		b.Counts = r.Counts
		// --finish makes a quick pass before the thorough one, and another after the operator's answer. Both only list.
		b.lastPass, b.isMeasured = r.LastPass+2*r.Listing, round != Survey
	}
	b.Copied, b.CopiedBytes, b.Removed, b.Updated = b.done.Copied, b.done.CopiedBytes, b.done.Removed, b.done.Updated
	b.Findings = slices.DeleteFunc(b.Findings, func(f Findings) bool { return isWhole && isFoundAgain(f.Kind, round) })
	for _, f := range r.Findings {
		i := slices.IndexFunc(b.Findings, func(old Findings) bool { return old.Kind == f.Kind })
		if i < 0 {
			b.Findings = append(b.Findings, f)
		} else if f.Kind == OtherParts || f.Kind == OtherETag { // each pass finds other versions of these kinds
			b.Findings[i].Count += f.Count
		}
	}
	if isWhole && round.isThorough() {
		b.RetainedUntil, b.RetentionMode, b.LegalHolds = r.LongestRetention.Until, r.LongestRetention.Mode, r.LegalHolds
	}
}

// isFoundAgain reports whether a whole pass of a round repeats each finding of a kind that still holds. Then the earlier findings
// of that kind can be dropped.
func isFoundAgain(kind Kind, round Round) bool {
	switch kind {
	case OtherParts, OtherETag:
		return false
	case OtherClass, Decrypted, EncodedMetadata:
		return round.isThorough()
	}
	return true
}
