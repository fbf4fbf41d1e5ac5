package placement

import (
	"cmp"
	"fmt"

	"weedd/cluster"
	"weedd/volume"
)

// This file is about a volume while it is being filled from a backup (rule R27). It is read-only, which
// keeps compactions, shards, expiry and new file ids away from it.

// restoreCreationFactor is how much longer than usual its copies may take to be created. A restore
// creates all its volumes at once.
const restoreCreationFactor = 12

// understands reports whether the build of s can hold a copy of e, which may be of S3 or being restored.
func (s *candidate) understands(e *volume.Entry) bool {
	return (e.Restoring == nil || s.SupportsRestore) && s.mayHold(e.Spec)
}

// finalBytes returns how many bytes copy h will have in the end, including what a restore has yet to append.
func (vol *Volume) finalBytes(h volume.Holder) int64 {
	if r := vol.Entry.Restoring; r != nil {
		return r.Log.End
	}
	return vol.expectedBytes(h)
}

// RestoredBytes returns how much of its log a volume that is being restored has, as its primary reports.
func (vol *Volume) RestoredBytes() int64 {
	h, _, _ := vol.Entry.Holder(vol.Entry.Primary)
	if r := vol.exactReport(h); r != nil {
		return min(r.Committed, vol.Entry.Restoring.Log.End)
	}
	return 0
}

// IsFilled reports whether a volume is being restored, and every copy in sync has its whole log. The primary's report
// shows that, because committed bytes are on all of them.
func (vol *Volume) IsFilled() bool {
	e := vol.Entry
	if e.Restoring == nil || e.State == volume.StateNew {
		return false
	}
	h, _, _ := e.Holder(e.Primary)
	r := vol.exactReport(h)
	return r != nil && !vol.isBad(h) && r.Committed >= e.Restoring.Log.End
}

// finishRestore returns the step that ends the restore of a volume whose copies have all bytes of the backup. The
// volume becomes full or read-only. A full one is opened for new files if at least a quarter of its size limit is free
// and nothing keeps it closed; otherwise small, closed volumes would take up all slots.
func (p *planner) finishRestore(vol *Volume) (Step, bool) {
	d, r := p.draftOf(vol), vol.Entry.Restoring
	endRestoring(&d.next)
	d.addReason("it has all %d bytes of the backup", r.Log.End)
	hasExpiringFiles := !d.next.Spec.TTL.IsZero() && r.Log.End > superBlockSize // new files would delay their removal
	staysClosed := r.Adopted || hasExpiringFiles || d.next.Form == volume.FormShards
	hasRoom := r.Log.End <= p.settings.VolumeLimit/4*3
	if d.next.State == volume.StateFull && !staysClosed && hasRoom {
		d.next.State = volume.StateOpen
		d.updateSpaceState()
	}
	return d.toStep()
}

// endRestoring ends the restore of e. The volume becomes full, or read-only if it was so in the backup. Unless it is in
// shards or has a Form already, it gets the backup's Form: the operator's wish for shards or whole copies.
func endRestoring(e *volume.Entry) {
	r := e.Restoring
	e.Restoring, e.State = nil, volume.StateFull
	if r.ReadOnly {
		e.State = volume.StateReadOnly
	}
	if e.Coding == nil && !(r.ReadOnly && r.Form == volume.FormShards) { // a read-only volume cannot go into shards
		e.Form = cmp.Or(e.Form, r.Form)
	}
}

// recoverRestoring sets the state of next, the recovered entry of a volume that was being restored by the entry old.
// The masters may have lost the decision that ended the restore. So the restore ends if the newest copy has since been
// compacted, put into shards or written to.
func recoverRestoring(next, old *volume.Entry, newest *volume.CopyReport) {
	next.State = volume.StateReadOnly
	if next.Generation != old.Generation || next.Coding != nil || newest.Size > old.Restoring.Log.End {
		endRestoring(next)
	}
}

// IsPartial reports whether r proves that one of the restores has left its copy incomplete. Only a
// healthy copy knows its length.
func IsPartial(abandoned volume.AbandonedRestores, r *volume.CopyReport) bool {
	return r.State == volume.CopyHealthy && r.Shards.Data == 0 && abandoned.LeftPartial(r.Copy, r.Generation, r.Size)
}

func (vol *Volume) describeRestore() string {
	return fmt.Sprintf("it is being restored from a backup, and serves no files until that has ended: "+
		"%s of %s have arrived; if no weedd restore is running, repeat it",
		cluster.Bytes(vol.RestoredBytes()), cluster.Bytes(vol.Entry.Restoring.Log.End))
}
