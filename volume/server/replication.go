package server

import (
	"context"
	"errors"
	"maps"
	"time"

	"weedd/volume"
)

// replicationCheckEvery is how often the replication in the files of copies is compared with
// the decided one. That is also done when entries come. A write that failed, as on a full
// disk, is retried then.
const replicationCheckEvery = 5 * time.Second

// replicationWriter records the replication of each volume in the files of its copy here.
// The cluster itself does not read that: it is for a SeaweedFS that gets the files.
type replicationWriter struct {
	*env
	volumes servedCopies
	wakeup  signal // entries have come
}

// run compares the files with the entries, until ctx ends.
func (rw *replicationWriter) run(ctx context.Context) {
	tick := time.NewTicker(replicationCheckEvery)
	defer tick.Stop()
	logged := map[volume.ID]bool{} // volumes whose failure was logged
	for {
		select {
		case <-ctx.Done():
			return
		case <-rw.wakeup:
		case <-tick.C:
		}
		for _, r := range rw.volumes.copies() {
			e := r.Entry()
			v, err := rw.opts.Store.Volume(e.Volume)
			if err != nil || v.Spec().Placement == e.Spec.Placement || v.Health().Fenced != nil || ctx.Err() != nil {
				continue
			}
			err = rw.opts.Store.SetReplication(e.Volume, v.CopyID(), e.Spec.Placement)
			failed := err != nil && !errors.Is(err, volume.ErrStale) && !errors.Is(err, volume.ErrNoVolume)
			if failed && !logged[e.Volume] {
				rw.log.Warn("cannot write the new replication to the volume info yet", "volume", e.Volume, "err", err)
			}
			logged[e.Volume] = failed
		}
		maps.DeleteFunc(logged, func(id volume.ID, failed bool) bool { return !failed || rw.volumes.copy(id) == nil })
	}
}
