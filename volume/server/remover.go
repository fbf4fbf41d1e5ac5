package server

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"weedd/volume"
	"weedd/volume/server/holders"
	"weedd/volume/store"
	"weedd/volume/store/format"
)

// errCreatedElsewhere says that no entry has named this node's copy of a deleted volume. The copy came
// with a disk, perhaps from another cluster that uses the same volume number.
var errCreatedElsewhere = errors.New("the volume was deleted, and this copy was not created on this node")

// errForgotten says that a copy came back after its volume was declared lost.
var errForgotten = errors.New("the volume was declared lost (weedd forget) before this copy came back")

// remover decides whether a copy may go, and deletes its files or sets them aside (rule R14).
type remover struct {
	*env
}

// finalEntry returns the final entry of a volume that was deleted: it names no copy, and no
// version is newer.
func finalEntry(id volume.ID) volume.Entry { return volume.Entry{Volume: id, Version: math.MaxUint64} }

// chooseRemoval decides what the order d does to the copy v. It returns a function that either deletes the files or, if
// they may have data that exists nowhere else, sets them aside. e is the entry on which the decision rests; for a
// volume that is gone, it is one that names no copy. After an error the copy stays for now, and remove must not be
// called.
func (rm *remover) chooseRemoval(ctx context.Context, d volume.Drop, v *store.Volume) (e volume.Entry, remove func(volume.Drop) error, err error) {
	switch {
	case d.Forgotten: // all copies were declared lost, so this one may be the last
		return finalEntry(d.Volume), rm.setAside(errForgotten), nil
	case d.Deleted && !rm.opts.Ledger.IsOfCluster(d.Volume, d.Copy):
		return finalEntry(d.Volume), rm.setAside(errCreatedElsewhere), nil
	case d.Deleted:
		return finalEntry(d.Volume), rm.remove, nil
	}
	e, err = rm.checkRedundant(ctx, d, v)
	_, _, namesThisNode := e.Holder(rm.opts.Node)
	switch {
	case holders.Differs(err) && !namesThisNode && rm.contest(e, v): // contest makes v object to its removal
		return e, nil, fmt.Errorf("%w: it has committed data that the other copies lack, and is to join them again", volume.ErrStale)
	case holders.MustSetAside(err):
		return e, rm.setAside(err), nil
	}
	return e, rm.remove, err
}

// remove deletes the files of the copy that d names.
func (rm *remover) remove(d volume.Drop) error {
	if err := rm.opts.Store.Remove(d.Volume, d.Copy); err != nil {
		return fmt.Errorf("remove its files: %w", err)
	}
	rm.log.Info("copy dropped", "volume", d.Volume, "copy", d.Copy, "epoch", d.Epoch, "deleted", d.Deleted)
	return nil
}

// setAside returns a function that sets a copy's files aside instead of deleting them. It
// is for unwanted copies whose content may exist nowhere else.
func (rm *remover) setAside(why error) func(volume.Drop) error {
	return func(d volume.Drop) error {
		if err := rm.opts.Store.SetAsideCopy(d.Volume, d.Copy, why.Error()); err != nil {
			return fmt.Errorf("set its files aside: %w", err)
		}
		rm.log.Warn("copy set aside instead of deleted", "volume", d.Volume, "copy", d.Copy, "epoch", d.Epoch, "err", why)
		return nil
	}
}

// checkRedundant returns nil if d may delete the copy v (rule R14): the copies that stay have all its data, or an
// abandoned restore has left v incomplete. It gets the volume's entry, and has those copies compare their checksums
// with that of v. If only one copy stays, that one must also read all its bytes. Last, pending records of v that no
// other copy has are saved aside. e is the newest entry found, and is returned with an error, too.
func (rm *remover) checkRedundant(ctx context.Context, d volume.Drop, v *store.Volume) (e volume.Entry, err error) {
	e, _, err = rm.opts.Master.Locate(ctx, d.Volume, 0)
	if err != nil {
		return e, fmt.Errorf("get the volume's entry: %w", err)
	}
	if isPartial(e, v) {
		return e, nil
	}
	mine := holders.Verification{Committed: v.Committed(), Size: v.End(), Generation: store.NewestGeneration(v)}
	if r := rm.volumes.Copy(d.Volume); r != nil { // the running copy may know more than the masters' response and the files
		if known := r.Entry(); known.Version > e.Version {
			e = known
		}
		if r.Self().Copy == d.Copy {
			mine.Generation = r.Report().Generation
		}
	}
	mine.At = mine.Committed // the checksums cover this many bytes
	// Shed lets a later generation confirm without a comparison: it is a rewrite of the shards that v is part of.
	mine.Shed = isCoded(v.Coding()) && rm.opts.Ledger.IsOfCluster(d.Volume, d.Copy)
	mine.Checksum, err = v.Checksum(mine.At)
	if err != nil && !errors.Is(err, volume.ErrCorrupt) { // damaged bytes match no other copy, so the comparison below fails by itself
		return e, fmt.Errorf("checksum of its first %d bytes: %w", mine.At, err)
	}
	check, err := holders.NewRedundancyCheck(d, rm.opts.Node, e, mine)
	if err != nil {
		return e, err
	}
	rm.askOthers(ctx, check, v, mine)
	if err := check.Verdict(); err != nil {
		return e, err
	}
	if last, ok := check.LastCopy(); ok {
		if err := rm.checkReadable(ctx, d.Volume, last); err != nil {
			return e, err
		}
	}
	return e, rm.savePending(ctx, v, mine, check.ToVerify())
}

// savePending saves the records that v has not committed, unless one of others has them. mine describes v. An
// error means that the disk accepts no writes, so that nothing can be saved or removed there.
func (rm *remover) savePending(ctx context.Context, v *store.Volume, mine holders.Verification, others []volume.Holder) error {
	if unwritable := v.Health().Fenced; unwritable != nil {
		if v.Frozen() { // it was opened read-only: its files stay, and are checked again when the disk accepts writes
			return nil
		}
		return unwritable
	}
	if mine.Size > mine.Committed && !rm.othersHavePending(ctx, v, mine, others) {
		v.SaveTail(mine.Committed)
	}
	return nil
}

// askOthers adds to check the responses of the copies that stay. mine describes v, the copy to be
// deleted. All responses are collected first, because a compaction that one shows counts for all.
func (rm *remover) askOthers(ctx context.Context, check *holders.RedundancyCheck, v *store.Volume, mine holders.Verification) {
	others := check.ToVerify()
	got, errs := make([]holders.Verification, len(others)), make([]error, len(others))
	for i, h := range others {
		got[i], errs[i] = rm.verifyAndOffer(ctx, v, h, mine.At)
		if errs[i] == nil && compactedFrom(got[i], mine, v) {
			check.NoteCompaction(got[i].Generation)
		}
	}
	for i, h := range others {
		check.Add(h, got[i], errs[i])
	}
}

// verifyAndOffer asks the copy h for its Verification. h first repairs its damaged records from v, if that can be
// done (rule R32). A copy of another cluster offers nothing, because its epochs prove nothing.
func (rm *remover) verifyAndOffer(ctx context.Context, v *store.Volume, h volume.Holder, at int64) (holders.Verification, error) {
	req := holders.VerifyRequest{Volume: v.ID(), Copy: h.Copy, At: at}
	if rm.opts.Ledger.IsOfCluster(v.ID(), v.CopyID()) && v.End() > format.SuperBlockSize {
		req.Offer = &holders.Offer{From: volume.Holder{Node: rm.opts.Node, Copy: v.CopyID()}, Epochs: v.Epochs(), End: v.End()}
	}
	return rm.holders.VerifyAt(ctx, h.Node, req)
}

// checkReadable makes the copy h read all its bytes, before it becomes the only copy. Equal checksums are
// not enough: they were computed when the bytes were written, and do not show damage since then.
func (rm *remover) checkReadable(ctx context.Context, id volume.ID, h volume.Holder) error {
	got, err := rm.holders.VerifyAt(ctx, h.Node, holders.VerifyRequest{Volume: id, Copy: h.Copy, Read: true})
	switch {
	case err != nil:
		return fmt.Errorf("have the last copy read: %w", err)
	case got.BadFiles:
		return holders.ErrOthersDamaged
	}
	return nil
}

// isPartial reports whether a restore that e lists as abandoned has left the copy v incomplete (rule R27).
func isPartial(e volume.Entry, v *store.Volume) bool {
	return v.Failed() == nil && !isCoded(v.Coding()) && e.Abandoned.LeftPartial(v.CopyID(), store.NewestGeneration(v), v.End())
}

// othersHavePending reports whether one of others has committed the pending records of v, which
// mine describes. After a power cut these may have been acknowledged (rule R25).
func (rm *remover) othersHavePending(ctx context.Context, v *store.Volume, mine holders.Verification, others []volume.Holder) bool {
	sum, err := v.Checksum(mine.Size)
	if err != nil {
		return false
	}
	withPending := mine
	withPending.Committed = mine.Size
	return slices.ContainsFunc(others, func(h volume.Holder) bool {
		got, err := rm.holders.Verify(ctx, v.ID(), h, mine.Size)
		sameBytes := got.Generation == mine.Generation && got.At == mine.Size && got.Checksum == sum
		return err == nil && (sameBytes || compactedFrom(got, withPending, v))
	})
}

// compactedFrom reports whether the files of another copy were compacted from a log that had
// all committed bytes of v, which mine describes.
func compactedFrom(other, mine holders.Verification, v *store.Volume) bool {
	return slices.ContainsFunc(other.Former, func(p store.Prefix) bool {
		if p.Generation != mine.Generation || p.Length < mine.Committed {
			return false
		}
		sum, err := v.Checksum(p.Length) // it fails if v is shorter
		return err == nil && sum == p.Checksum
	})
}

// contest is called when the copy v is to be removed although it has committed bytes that the copies of e lack.
// These copies may have gone back in time (rule R25). contest makes v report an objection, and returns true if
// it does. v then stays, and the leader lets it join again, so that the primary compares the two logs.
//
// v does not object if it could not join, because it or the volume is in shards. Nor does it if its bytes prove
// nothing: it is of another cluster, volume or generation, or an operator has overruled it.
func (rm *remover) contest(e volume.Entry, v *store.Volume) bool {
	r := rm.volumes.Copy(e.Volume)
	if r == nil || r.Self().Copy != v.CopyID() || e.Coding != nil {
		return false
	}
	if isShed(v.Coding()) {
		return false
	}
	ours := rm.opts.Ledger.IsOfCluster(e.Volume, v.CopyID()) && e.Spec.MayBeSameVolume(v.Spec())
	if !ours || store.NewestGeneration(v) != e.Generation || store.NewestEpoch(v).Overruled(e.Epoch) {
		return false
	}
	return r.Contest()
}
