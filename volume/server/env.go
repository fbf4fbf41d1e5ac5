package server

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"weedd/volume"
	"weedd/volume/base/pace"
	"weedd/volume/replica"
	"weedd/volume/server/holders"
	"weedd/volume/server/scrub"
	"weedd/volume/store"
)

// env is what all parts of a Server share. Its fields do not change after New.
type env struct {
	opts       Options
	log        *slog.Logger
	metrics    *metrics
	freeable   atomic.Pointer[freeable]
	pressed    atomic.Bool       // by the last orders
	throttle   *replica.Throttle // limits repairs, backups and the work on shards together
	ctx        context.Context   // ends at Close
	startedAt  time.Time
	fullOrders chan struct{} // closed after the first full orders of a leader
	sweepSize  int           // how many volumes a loop examines in each round, although nothing says that they have changed

	volumes       *volumeTable
	router        *holders.Router
	holders       *holders.Client
	foreignShards *holders.ForeignShards
	scrubber      *scrub.Scrubber
}

// hasFullOrders reports whether a leader has sent full orders since this process started.
func (ev *env) hasFullOrders() bool { return pace.IsClosed(ev.fullOrders) }

// isUrgent reports whether the shards of e are made at the rate of rebuilds: they bring back lost redundancy, or uploads
// need the room that they free.
func (ev *env) isUrgent(e volume.Entry) bool {
	return e.JoinsRebuild() || ev.pressed.Load() && e.Coding != nil && e.Coding.Stage == volume.CodingBegun
}

// newSweep returns a sweep that goes round the volumes of this node, a few at a time. A loop examines
// these besides the volumes that were marked for it, so that a forgotten mark only causes a delay.
func (ev *env) newSweep() *pace.Sweep[volume.ID] {
	return &pace.Sweep[volume.ID]{List: ev.servedIDs}
}

func (ev *env) servedIDs() (ids []volume.ID) {
	for _, v := range ev.opts.Store.AllServed() {
		ids = append(ids, v.ID())
	}
	return ids
}

// health returns the state of the directory that a volume's files are in; the zero value without files.
func (ev *env) health(id volume.ID) store.Health {
	if v, err := ev.opts.Store.Served(id); err == nil {
		return v.Health()
	}
	return store.Health{}
}

// dir returns the directory that a volume's files are in.
func (ev *env) dir(id volume.ID) string {
	if v, err := ev.opts.Store.Served(id); err == nil {
		return v.Dir()
	}
	return ""
}

// besideCopy returns the files of a copy that this node has in addition to the one that it serves, as during a
// move between directories. It returns nil if there is no such copy.
func (ev *env) besideCopy(id volume.ID, copy volume.CopyID) *store.Volume {
	for _, v := range ev.opts.Store.Beside() {
		if v.ID() == id && v.CopyID() == copy {
			return v
		}
	}
	return nil
}

// listAside lists what is not served, sorted.
func (ev *env) listAside() []volume.SetAside {
	list := slices.Clone(ev.opts.Store.Aside())
	slices.SortFunc(list, func(a, b volume.SetAside) int { return cmp.Compare(a.Path, b.Path) })
	return list
}

// primaryToRescue returns the copy on this node if e makes it the primary although it cannot lead: its
// disk is read-only, or it has failed and no other copy is in sync. A successor then has no stream to
// follow, and must be filled from the files. In all other cases the result is nil.
func (ev *env) primaryToRescue(e volume.Entry) *store.Volume {
	v, err := ev.opts.Store.Volume(e.Volume)
	if err != nil || e.Coding != nil {
		return nil
	}
	isPrimary := e.Primary == ev.opts.Node && slices.Contains(e.InSync, volume.Holder{Node: ev.opts.Node, Copy: v.CopyID()})
	if isPrimary && (v.Frozen() || v.Failed() != nil && len(e.InSync) == 1) {
		return v
	}
	return nil
}

// isSuccessor reports whether h is to replace the copy on this node, as the volume moves to another directory.
func (ev *env) isSuccessor(e volume.Entry, h volume.Holder) bool {
	next, moves := e.Successor(ev.opts.Node)
	return moves && next == h
}

// localSpec returns the spec with which this node creates a copy of e. If it has no directory of
// the volume's type, a joining copy goes to one of another type. The masters order that only
// if the type of the volume's directories was changed.
func (ev *env) localSpec(e volume.Entry) volume.Spec {
	spec, disks := e.Made(), ev.opts.Store.Disks()
	if e.State == volume.StateNew || slices.ContainsFunc(disks, func(d volume.DiskReport) bool { return d.Disk == spec.Disk }) {
		return spec
	}
	if i := slices.IndexFunc(disks, func(d volume.DiskReport) bool { return d.Fenced == "" && d.Used < d.Max }); i >= 0 {
		spec.Disk = disks[i].Disk
	}
	return spec
}
