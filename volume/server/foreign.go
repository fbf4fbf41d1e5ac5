package server

import (
	"fmt"

	"weedd/volume"
	"weedd/volume/store"
	"weedd/volume/store/foreign"
)

// foreignReason says why a foreign volume is read-only.
const foreignReason = "created or changed by a program other than weedd: served for reads only"

// changedReason is reported for a copy in sync whose .dat another program has changed.
// After a time under SeaweedFS, which compacts volumes, every copy may be like that.
const changedReason = "another program has written to its files; they are served for reads only"

// errForeign refuses to change a volume that is only read.
func errForeign(id volume.ID) error {
	return fmt.Errorf("%w: volume %d was %s", volume.ErrReadOnly, id, foreignReason)
}

// readOnlyReason is foreignReason with what is special about v.
func readOnlyReason(v *foreign.Volume) string {
	if v.IsErasureCoded() {
		s, also := v.Shards(), " and deletions"
		if v.MarkedReadOnly() {
			also = ", because it is marked read-only in SeaweedFS"
		}
		return fmt.Sprintf("erasure-coded by SeaweedFS: served for reads only%s; shards %v of %d are here", also, volume.ShardNumbers(s.Here), s.Data+s.Parity)
	}
	if fixed := v.Unconvertible(); fixed != "" {
		return foreignReason + "; " + fixed
	}
	if v.MarkedReadOnly() {
		return foreignReason + "; it is marked read-only in SeaweedFS"
	}
	return foreignReason
}

// foreignReport describes a volume that is only read. It has no copy id.
func foreignReport(v *foreign.Volume) volume.CopyReport {
	stats := v.Stats()
	return volume.CopyReport{
		Volume: v.ID(), Spec: v.Spec(), State: volume.CopyHealthy, Reason: readOnlyReason(v), Committed: stats.Size,
		Version:  int(v.Version()),
		ReadOnly: true, Adoptable: v.CheckAdoptable() == nil, Marked: v.MarkedReadOnly() && (v.Unconvertible() == "" || v.IsErasureCoded()) && !v.Disowned(), Changed: v.Disowned(), Dir: v.Dir(), Shards: v.Shards(),
	}.With(stats)
}

// foreignCopy finds the foreign copy with this fingerprint.
func (ev *env) foreignCopy(id volume.ID, fingerprint uint64) (*foreign.Volume, error) {
	served, err := ev.opts.Store.Served(id)
	v, ok := served.(*foreign.Volume)
	switch {
	case err != nil:
		return nil, err
	case !ok || foreignReport(v).Print() != fingerprint:
		return nil, fmt.Errorf("%w: volume %d on this node is not the requested foreign copy", volume.ErrStale, id)
	}
	return v, nil
}

// adoptedFrom reports whether the volume of e was adopted from the foreign copy v.
func (ev *env) adoptedFrom(e volume.Entry, v store.Served) bool {
	f, ok := v.(*foreign.Volume)
	return ok && e.From(ev.opts.Node, foreignReport(f))
}
