package holders

import (
	"errors"
	"fmt"
	"slices"

	"weedd/volume"
	"weedd/volume/store/format"
)

// errDiffers says that the copies that stay are healthy, and have other bytes than the copy
// to be dropped.
var errDiffers = errors.New("this copy differs from the remaining copies")

// errOneDiffers says that a copy in sync has other bytes, and too few have responded for errDiffers.
var errOneDiffers = errors.New("this copy differs from a remaining copy")

// ErrOthersDamaged says that the copies that stay had the bytes of the copy to be dropped, and have lost some.
var ErrOthersDamaged = errors.New("the remaining copies have damaged files, of which this copy may have the only good bytes")

// missedCompaction tells an operator whether such a copy is worth keeping.
const missedCompaction = "it missed a compaction, so its bytes cannot be compared. The volume has all its files, " +
	"unless data was restored from a snapshot or given up by a command while this copy was away, or the disk is from another cluster"

// RedundancyCheck is the decision on one copy. The entry must be
// of the order's epoch or later, and must not name the copy. As many copies in sync as the
// placement requires must confirm now that they have reached that epoch and have the same
// bytes. They must be whole copies or, if the volume is in shards, have every shard between
// them. It does no I/O, and is not safe for concurrent use.
type RedundancyCheck struct {
	want         Verification
	leftover     bool // the copy consists of SeaweedFS's files, whose bytes are not compared
	holders      []volume.Holder
	missing      int // how many more copies must have the same bytes
	coding       *volume.Coding
	shards       uint32 // that the copies with the same bytes have together
	missingWhole int    // how many more of them must have the prefix whole; with coding, all shards together do as well
	differing    int    // copies that answered and have other bytes
	damaged      int    // copies whose damage prevents the comparison
	repairing    bool   // one of the others may yet need the copy for a repair
	intact       bool   // one of the copies with the same bytes knows of no damaged file
	errs         []error

	compactedTo uint32 // a generation that was compacted from the copy's bytes; 0 if none is known
	compacted   bool   // one of the others is of a later generation
}

// NewRedundancyCheck begins to decide whether node self may delete the copy that the order d names (rule R14). e is the
// newest entry known, and mine describes that copy. The check lists the copies to ask: those that d says remain and
// that e has in sync. As many of them must confirm as the placement requires. An error means that e alone forbids the
// deletion for now.
//
// The copy may be a leftover: SeaweedFS's files, which the volume no longer needs. A leftover is only set aside, so the
// volume's shards do not matter, but the volume must have no copy on this node.
func NewRedundancyCheck(d volume.Drop, self volume.NodeID, e volume.Entry, mine Verification) (*RedundancyCheck, error) {
	_, _, hasCopyHere := e.Holder(self)
	_, stillNamed := e.Names(volume.Holder{Node: self, Copy: d.Copy})
	need, leftover := e.Wholes(), d.Copy == volume.ForeignCopy
	if leftover { // the copies that d lists are enough, since the cluster may have no place for more
		need = max(len(d.Remaining), 1)
	}
	switch {
	case e.Epoch < d.Epoch:
		return nil, fmt.Errorf("%w: the newest known entry, of epoch %d, is older than the order", volume.ErrStale, e.Epoch)
	case e.Unsure:
		return nil, fmt.Errorf("%w: the masters do not know yet which copies of the volume are the newest", volume.ErrUnavailable)
	case stillNamed, leftover && hasCopyHere:
		return nil, fmt.Errorf("%w: the entry of epoch %d lists a copy on this node", volume.ErrStale, e.Epoch)
	case len(e.InSync) < need:
		return nil, fmt.Errorf("%w: %s in sync, %d needed", volume.ErrUnavailable, volume.Count(len(e.InSync), "copy"), need)
	}
	s := &RedundancyCheck{want: mine, leftover: leftover, missing: need, missingWhole: need}
	if !leftover {
		s.coding = e.Coding
	}
	s.want.Epoch = d.Epoch // a copy confirms only once it has reached the epoch of the order
	for _, staying := range d.Remaining {
		if (staying.Node != self || !leftover) && slices.Contains(e.InSync, staying) {
			s.holders = append(s.holders, staying)
		}
	}
	return s, nil
}

// ToVerify lists the copies to ask for a Verification up to the committed length.
func (s *RedundancyCheck) ToVerify() []volume.Holder { return s.holders }

// LastCopy returns the copy that alone has the files once this one is gone, if there is such a copy.
func (s *RedundancyCheck) LastCopy() (volume.Holder, bool) {
	if len(s.holders) != 1 || s.coding != nil || s.isEmpty() {
		return volume.Holder{}, false
	}
	return s.holders[0], true
}

// replacedBy reports whether any copy of this generation has everything of the one to be deleted, so
// that their bytes need no comparison.
func (s *RedundancyCheck) replacedBy(generation uint32) bool {
	compactedFromIt := s.compactedTo != 0 && generation == s.compactedTo
	rewritten := s.want.Shed && generation > s.want.Generation // a rewrite drops the copies in shards (rule R23)
	return s.isEmpty() || compactedFromIt || rewritten
}

// isEmpty reports whether the copy to be deleted has no records.
func (s *RedundancyCheck) isEmpty() bool { return s.want.Size == format.SuperBlockSize }

// NoteCompaction says that a generation was compacted from the bytes of the copy. It comes before Add.
func (s *RedundancyCheck) NoteCompaction(generation uint32) { s.compactedTo = generation }

// Add takes the response got of the remaining copy h, or the error of asking h. If h has reached the epoch of the order
// and has everything of the copy to be deleted, which s.want describes, h counts as a confirmation. Otherwise Add
// records why not, for Verdict.
//
// A copy of another generation counts as one with other bytes, unless that generation is known to replace the copy to
// be deleted. The latter may have writes that h lacks, or come from another cluster that uses the same volume number.
func (s *RedundancyCheck) Add(h volume.Holder, got Verification, err error) {
	want := s.want
	got.Former = nil // got is printed in an error below, and this list is too long for that
	reachedEpoch := got.Epoch >= want.Epoch
	s.repairing = s.repairing || got.Repairing
	hasStrayShards := got.Shed && s.coding == nil // h keeps data only as shards, but the entry knows of no shards
	switch {
	case err != nil:
		if errors.Is(err, volume.ErrCorrupt) {
			s.damaged++
		}
		s.errs = append(s.errs, fmt.Errorf("node %s: %w", h.Node, err))
	case reachedEpoch && s.leftover: // SeaweedFS's old files are only set aside, so no bytes are compared
		s.missing--
		s.intact = true
	case reachedEpoch && s.replacedBy(got.Generation) && !hasStrayShards: // no comparison is needed
		s.confirm(got)
	case reachedEpoch && (got.Generation != want.Generation || got.Lacks(want)):
		s.differing++
		s.compacted = s.compacted || got.Generation > want.Generation
		s.errs = append(s.errs, fmt.Errorf("node %s has other bytes", h.Node))
	case !reachedEpoch || got.Committed < want.Committed || got.At != want.At: // h may still catch up
		s.errs = append(s.errs, fmt.Errorf("%w: node %s has %+v, expected %+v", volume.ErrStale, h.Node, got, want))
	case hasStrayShards:
		s.errs = append(s.errs, fmt.Errorf("%w: node %s has the beginning of the volume only as shards", volume.ErrStale, h.Node))
	default:
		s.confirm(got)
	}
}

// confirm counts a copy that has everything of the one to be deleted.
func (s *RedundancyCheck) confirm(got Verification) {
	s.missing--
	s.intact = s.intact || !got.BadFiles
	s.shards |= got.Shards
	if !got.Shed {
		s.missingWhole--
	}
}

// Verdict returns nil if the copy may be deleted. That takes three things: enough remaining copies have confirmed that
// they have its bytes; for a volume in shards, enough of these are whole or they have every shard between them; and,
// unless the copy is empty, one of them has no damaged file. After errDiffers or ErrOthersDamaged the copy is set aside
// instead, and after any other error the order waits.
func (s *RedundancyCheck) Verdict() error {
	unconfirmed := s.missing > 0
	tooFewWhole := s.coding != nil && s.missingWhole > 0
	switch {
	case s.repairing:
		return fmt.Errorf("%w: a remaining copy has damage, and has not tried yet to repair it from this one", volume.ErrUnavailable)
	case unconfirmed && s.damaged >= s.missing: // waiting will not help
		return ErrOthersDamaged
	case unconfirmed && s.differing >= s.missing && s.compacted: // as the next case, and a differing copy was compacted since
		return fmt.Errorf("%w: %s", errDiffers, missedCompaction)
	case unconfirmed && s.differing >= s.missing: // the copies that should confirm have other bytes, so waiting will not help
		return fmt.Errorf("%w; it has %d bytes of generation %d", errDiffers, s.want.Committed, s.want.Generation)
	case unconfirmed && s.differing > 0:
		return fmt.Errorf("%w: %w, and %s must respond: %v", volume.ErrUnavailable, errOneDiffers, volume.Count(s.missing-s.differing, "more copy"), errors.Join(s.errs...))
	case unconfirmed:
		return fmt.Errorf("%w: %s must confirm having the same data: %v", volume.ErrUnavailable, volume.Count(s.missing, "more copy"), errors.Join(s.errs...))
	case tooFewWhole && s.shards&s.coding.All() != s.coding.All():
		return fmt.Errorf("%w: no remaining copy confirmed that it has shards %v: %v", volume.ErrUnavailable,
			volume.ShardNumbers(s.coding.All()&^s.shards), errors.Join(s.errs...))
	case !s.intact && !s.isEmpty(): // this copy may have the only good bytes of a file
		return ErrOthersDamaged
	}
	return nil
}

// MustSetAside reports whether a verdict says that the copy may leave, but may have bytes that no other has.
func MustSetAside(err error) bool {
	return errors.Is(err, errDiffers) || errors.Is(err, ErrOthersDamaged)
}

// Differs reports whether a verdict says that a healthy copy has other bytes than the copy to be deleted.
func Differs(err error) bool { return errors.Is(err, errDiffers) || errors.Is(err, errOneDiffers) }
