package backup

import (
	"slices"
	"time"
)

// DefaultProveDays is the Proof.Days of a directory that was never told another.
const DefaultProveDays = 30

// Proof says how far a run knows that the directory is intact. Its JSON is part of the format.
//
// Each stored part is due once in Days, at a moment that follows from its checksum. The first run after that moment reads it.
type Proof struct {
	Days   int       `json:"days"`            // 0 if runs read no share
	Since  time.Time `json:"since"`           // when runs began to go by these Days
	At     time.Time `json:"at"`              // the parts that became due up to this time have been read
	Proved time.Time `json:"proved,omitzero"` // all that was stored then has been read since; zero if there is no such time yet
	Read   int64     `json:"read,omitempty"`  // the bytes of the files that this run has read whole
	// Found counts the missing and damaged parts that earlier runs needed when this one began.
	Found int `json:"found,omitempty"`
	// Hurt are the numbers of the runs that still needed such a part when it ended.
	Hurt []uint64 `json:"hurt,omitempty"`
}

// ProveOptions select what a run reads.
type ProveOptions struct {
	Days *int // nil for those of the last run
	All  bool // read everything now
}

func (p Proof) period() time.Duration { return time.Duration(p.Days) * 24 * time.Hour }

// next returns the proof that follows p, and which parts must be read for it. A part is known by a
// checksum of its content, which spreads the moments evenly.
func (p Proof) next(now time.Time, o ProveOptions) (next Proof, isDue func(sum uint32) bool) {
	next = Proof{Days: p.Days, Since: p.Since, At: now, Proved: p.Proved}
	if o.Days != nil {
		next.Days = *o.Days
	}
	if p.Proved.After(now) { // the clocks were ahead
		next.Proved = time.Time{}
	}
	from := p.At
	if from.IsZero() || from.After(now) || next.Days != p.Days {
		next.Since, from = now, now
	}
	period := next.period()
	switch turnBegan := now.Add(-period); {
	case o.All, period > 0 && !from.After(turnBegan):
		next.Proved = now
		return next, func(uint32) bool { return true }
	case period == 0:
		return next, func(uint32) bool { return false }
	case !next.Since.After(turnBegan) && turnBegan.After(next.Proved):
		next.Proved = turnBegan
	}
	turn := func(t time.Time, sum uint32) int64 { return (t.Unix() + int64(sum)) / int64(period/time.Second) }
	return next, func(sum uint32) bool { return turn(from, sum) != turn(now, sum) }
}

// Due returns when everything should have been read again; zero if runs read no share.
func (p Proof) Due() time.Time {
	if p.Days == 0 {
		return time.Time{}
	}
	return slices.MaxFunc([]time.Time{p.Since, p.Proved}, time.Time.Compare).Add(p.period())
}

// KnownHurt returns the numbers of the runs that were damaged when a run last looked.
func KnownHurt(runs []Run) []uint64 {
	for _, r := range slices.Backward(runs) {
		if r.Proof != nil {
			return r.Proof.Hurt
		}
	}
	return nil
}
