package backup

import (
	"slices"
	"time"
)

// Loss is a loss of S3's metadata that the operator had not accepted when a run began. Its JSON is part
// of the format.
type Loss struct {
	Store string    `json:"store"`       // that has lost metadata; an earlier one has lost all
	At    time.Time `json:"at,omitzero"` // up to which the metadata was whole; zero if that is not known
}

// follows reports whether the loss came after the run r, so that r still has the lost metadata: r is
// of the same store, does not list the loss itself, and began by the time up to which the metadata
// was whole.
func (l Loss) follows(r Run) bool {
	shown := slices.ContainsFunc(r.Losses, func(o Loss) bool { return o.Store == l.Store && o.At.Equal(l.At) })
	return r.Metadata != nil && r.Metadata.Store == l.Store && !shown && (l.At.IsZero() || !r.Began.After(l.At))
}

// BeforeLosses returns the last run before each loss of metadata that is still open, as far as the newest
// run with metadata knows. Both lists are oldest first.
func BeforeLosses(runs []Run) (before []Run) {
	var open []Loss
	for _, r := range runs {
		if r.Metadata != nil {
			open = slices.Clone(r.Losses)
		}
	}
	for _, r := range slices.Backward(runs) {
		if left := slices.DeleteFunc(open, func(l Loss) bool { return l.follows(r) }); len(left) < len(open) {
			before = append(before, r)
			open = left
		}
	}
	slices.Reverse(before)
	return before
}

// beforeLostBytes returns the runs that must stay because they have bytes of objects which the next
// run lacks. It goes back from the newest run, and stops at one that lacks nothing or whose loss
// was accepted. runs are oldest first.
func beforeLostBytes(runs []Run) (before []Run) {
	var later *Metadata
	for _, r := range slices.Backward(runs) {
		if r.Metadata == nil {
			continue
		}
		if later != nil && later.lacksOtherBytesThan(r.Metadata) {
			before = append(before, r)
		}
		if !r.Metadata.Missing.Any() || r.Accepted {
			break
		}
		later = r.Metadata
	}
	return before
}

// lacksOtherBytesThan reports whether n lacks the bytes of an object that other may have. Long lists are cut, so the counts matter too.
func (n *Metadata) lacksOtherBytesThan(other *Metadata) bool {
	otherMayHave := func(url string) bool { return !slices.Contains(other.Missing.Files, url) }
	return n.Missing.Count > other.Missing.Count || slices.ContainsFunc(n.Missing.Files, otherMayHave)
}
