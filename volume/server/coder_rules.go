package server

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"weedd/volume"
	"weedd/volume/store"
)

// The beginning of a volume can be kept in shards; see volume.Coding. What a copy has to
// do for that follows only from the newest entry and from its own files. So work goes on
// after a restart, and steps that are lost, repeated or outdated do no harm.

const (
	codingPause = 50 * time.Millisecond // between two looks at all copies
	codingFirst = 250 * time.Millisecond
	codingMost  = 30 * time.Second // at most, before a failed step is retried
	codingWaits = 4 * time.Second  // at most, before a step that waits for other nodes is retried
	codingSteps = 4                // that one entry may call for; further ones are delayed as if they had failed
	// codingSpoiled is the longest pause before a step is retried that damaged shards have
	// ended. The leader has the volume rewritten long before, if it can.
	codingSpoiled = time.Hour
)

// CodingStep is what a copy has to do next.
type CodingStep string

const (
	CodingRests    CodingStep = ""
	CodingMakes    CodingStep = "make"
	CodingSheds    CodingStep = "give_up"
	CodingRestores CodingStep = "write_back"
	CodingRemoves  CodingStep = "remove"
	CodingJoins    CodingStep = "join" // the copy itself is made from shards of other copies
)

// codingWords describes the steps in reports and logs.
var codingWords = map[CodingStep]string{
	CodingMakes: "creating its shards", CodingSheds: "releasing the data that is now in shards", CodingRestores: "restoring the whole copy from shards",
	CodingRemoves: "removing its shards", CodingJoins: "fetching its shards",
}

// heavy reports whether a step reads or writes all of the beginning.
func (c CodingStep) heavy() bool { return c == CodingMakes || c == CodingRestores }

// NextCoding returns the next step of the copy self by e, for the present state of its
// files. An error means that the copy is of no more use.
func NextCoding(e volume.Entry, self volume.Holder, committed int64, st store.CodingState) (CodingStep, error) {
	h, _, _ := e.Holder(self.Node)
	c, marked := e.Coding, st.End != 0
	whole := st.Whole || !marked
	same := c != nil && st.End == c.End && st.Data == c.Data && st.Parity == c.Parity
	switch {
	case e.Version == 0 || e.Unsure || h != self:
		return CodingRests, nil
	case marked && !whole && st.Revision+1 == uint16(e.Generation):
		return CodingRests, nil // the volume was rewritten: the copy switches to its new files, or says that it has none (rule R13)
	case marked && !same && !whole:
		return CodingRests, fmt.Errorf("%w: this node has the first %d bytes of volume %d only as shards, but the entry has no such shards", volume.ErrStale, st.End, e.Volume)
	case marked && !same:
		return CodingRemoves, nil
	case c == nil:
		return CodingRests, nil
	}
	part, lost := c.Shards(self.Copy), st.Keep&^st.Here
	switch {
	case c.Stage == volume.CodingPlain && slices.Contains(c.Whole, self.Copy) && !whole:
		return CodingRestores, nil
	case part == 0, committed < c.End:
		return CodingRests, nil
	case c.Stage == volume.CodingPlain && (marked || len(c.Whole) < 2):
		return CodingRests, nil
	case c.Stage == volume.CodingPlain:
		return CodingMakes, nil // another copy may need them to restore the beginning
	case part != st.Keep: // it may have to take over shards from another copy, or leave some to it
		return CodingMakes, nil
	case lost != 0 && whole && c.Stage == volume.CodingBegun:
		return CodingRemoves, nil // nobody relies on them yet, and the beginning that they are made from is here
	case lost == 0 && whole && c.Stage == volume.CodingDone:
		return CodingSheds, nil
	}
	return CodingRests, nil
}

// errOvertaken ends a step that is not needed any more.
var errOvertaken = fmt.Errorf("%w: a newer entry no longer requires this step", volume.ErrStale)

// MayShed returns nil if copy self may give up the beginning that is in shards, and else
// the reason why not (rule R19). e is the newest entry known. Since it was learned, every
// holder in it must have said that it has all its shards and follows in the epoch of e.
// answers includes that of self.
func MayShed(e volume.Entry, self volume.Holder, answers map[volume.Holder]PartAnswer) error {
	c := e.Coding
	switch {
	case c == nil || c.Stage != volume.CodingDone || !slices.Contains(e.InSync, self):
		return errOvertaken
	case len(e.Joining) > 0:
		return fmt.Errorf("%w: a copy of volume %d is not in sync", volume.ErrUnavailable, e.Volume)
	}
	all := uint32(0)
	for _, h := range e.InSync {
		a, keep := answers[h], c.Shards(h.Copy)
		if a.Copy != h.Copy || a.Version != e.Version || a.Epoch < e.Epoch || !a.InSync || a.Shards&keep != keep {
			return fmt.Errorf("%w: volume %d: copy %s on node %s has shards %v at version %d in epoch %d, expected %v at version %d in epoch %d", volume.ErrUnavailable,
				e.Volume, h.Copy, h.Node, volume.ShardNames(a.Shards), a.Version, a.Epoch, volume.ShardNames(keep), e.Version, e.Epoch)
		}
		all |= keep
	}
	if all != c.All() {
		return fmt.Errorf("%w: volume %d: no copy in sync keeps shards %v", volume.ErrUnavailable, e.Volume, volume.ShardNames(c.All()&^all))
	}
	return nil
}

// ReportCoding adds to the report of a copy which shards it has, and whether it keeps the
// beginning whole by e, the newest entry that it knows. sheds says that it is giving the
// beginning up.
func ReportCoding(rep volume.CopyReport, e volume.Entry, st store.CodingState, sheds bool) volume.CopyReport {
	if st.End != 0 {
		rep.Shards = volume.Shards{Here: st.Here, Lost: st.Keep &^ st.Here, Data: st.Data, Parity: st.Parity, Length: st.Length, End: st.End}
	}
	if e.Coding != nil && !sheds && (st.Whole || st.End == 0) && e.Coding.Keeps(rep.Copy) {
		rep.Whole = e.Version
	}
	return rep
}

// waits reports whether err means that a step has to wait for other nodes.
func waits(err error) bool {
	return errors.Is(err, volume.ErrStale) || errors.Is(err, volume.ErrUnavailable)
}

// spoiled reports whether err says that too few shards could be read because some are damaged.
func spoiled(err error) bool {
	return errors.Is(err, volume.ErrUnavailable) && errors.Is(err, volume.ErrCorrupt)
}

// codingPauseAfter returns how long to wait after a step has ended with err for the nth time.
func codingPauseAfter(err error, n int) time.Duration {
	most := codingMost
	switch {
	case spoiled(err):
		most = codingSpoiled
	case waits(err):
		most = codingWaits
	}
	return min(codingFirst<<min(n, 20), most)
}
