package server

import (
	"context"
	"maps"
	"slices"
	"time"

	"weedd/volume"
	"weedd/volume/base/pace"
)

// replicationRetryEvery is how often a write is retried that failed, as on a full disk.
const replicationRetryEvery = 5 * time.Second

// replicationWriter records the replication of each volume in the files of its copy here.
// The cluster itself does not read that: it is for a SeaweedFS that gets the files.
type replicationWriter struct {
	*env
	due *pace.Worklist[volume.ID] // their entries have come
}

// run writes each volume's replication setting from its entry into its volume info (.vif), until ctx ends. It checks a
// volume when an entry for it arrives. A volume whose setting differed is checked again every replicationRetryEvery,
// even after a successful write, until a check finds that it agrees.
func (rw *replicationWriter) run(ctx context.Context) {
	recheck := map[volume.ID]error{} // with the error of the last write, or nil
	for {
		select {
		case <-ctx.Done():
			return
		case <-rw.due.Added():
		case <-retryIf(len(recheck) > 0, replicationRetryEvery):
		}
		again := slices.Sorted(maps.Keys(recheck))
		for _, id := range rw.due.Pop(again...) { // the volumes with new entries, and then those of again
			differed, err := rw.record(ctx, id)
			if !differed {
				delete(recheck, id)
				continue
			}
			if err != nil && recheck[id] == nil { // only the first failure in a row is logged
				rw.log.Warn("cannot write the new replication to the volume info yet", "volume", id, "err", err)
			}
			recheck[id] = err
		}
	}
}

// record writes the replication setting of a volume's entry into the volume info of its copy here, if the two differ.
// It reports whether they differed. An unwritable disk, or a copy that is replaced meanwhile, leaves the file as it is
// without an error.
func (rw *replicationWriter) record(ctx context.Context, id volume.ID) (differed bool, err error) {
	r := rw.volumes.Copy(id)
	v, err := rw.opts.Store.Volume(id)
	if r == nil || err != nil || !r.Entry().Decided() || v.Spec().Placement == r.Entry().Spec.Placement || ctx.Err() != nil {
		return false, nil
	}
	if v.Health().Fenced != nil {
		return true, nil
	}
	err = rw.opts.Store.SetReplication(id, v.CopyID(), r.Entry().Spec.Placement)
	if volume.IsAny(err, volume.ErrStale, volume.ErrNoVolume) {
		return true, nil
	}
	return true, err
}
