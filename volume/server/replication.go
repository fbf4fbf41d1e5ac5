package server

import (
	"context"
	"errors"
	"time"

	"weedd/volume"
)

// replicationAgain is how often the replication in the files of copies is compared with
// the decided one. That is also done when entries come. A write that failed, as on a full
// disk, is retried then.
const replicationAgain = 5 * time.Second

func (s *Server) wakeReplication() {
	select {
	case s.replicationNow <- struct{}{}:
	default:
	}
}

// replicationLoop records the replication of each volume in the files of its copy here.
// The cluster itself does not read that: it is for a SeaweedFS that gets the files.
func (s *Server) replicationLoop(ctx context.Context) {
	tick := time.NewTicker(replicationAgain)
	defer tick.Stop()
	told := map[volume.ID]bool{} // volumes whose failure was logged
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.replicationNow:
		case <-tick.C:
		}
		s.mu.Lock()
		copies := s.allLocked()
		s.mu.Unlock()
		for _, r := range copies {
			e := r.Entry()
			v, err := s.opts.Store.Volume(e.Volume)
			if err != nil || foreign(v) || v.Spec().Placement == e.Spec.Placement || v.Reach().Fenced != nil || ctx.Err() != nil {
				continue
			}
			err = s.opts.Store.Replicate(e.Volume, v.CopyID(), e.Spec.Placement)
			failed := err != nil && !errors.Is(err, volume.ErrStale) && !errors.Is(err, volume.ErrNoVolume)
			if failed && !told[e.Volume] {
				s.log.Warn("cannot write the new replication to the volume info yet", "volume", e.Volume, "err", err)
			}
			told[e.Volume] = failed
		}
	}
}
