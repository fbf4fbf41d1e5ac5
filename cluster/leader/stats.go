package leader

import (
	"sync/atomic"
	"time"

	"weedd/volume"
)

// repairCounters counts copies made for volumes that lacked some, or to replace lost copies. done
// counts those that got in sync, failed those that failed first.
type repairCounters struct{ done, failed atomic.Int64 }

// countRepairs updates the metrics of repairs after an entry has changed from before to after. A joining copy counts as
// done if it is in sync now, and as failed if it was removed for being bad.
func (t *term) countRepairs(before, after *volume.Entry) {
	if before.State == volume.StateNew || len(before.Leaving) > 0 {
		return // the copies of a new volume, or of a move, are no repairs
	}
	for _, h := range before.Joining {
		switch inSync, isStillListed := after.Names(h); {
		case inSync:
			t.repairs.done.Add(1)
		case !isStillListed:
			cat, _ := t.opt.Log.Catalog()
			if _, vol := t.topo.VolumeView(cat, before, time.Now()); vol.WhyBad(h) != "" {
				t.repairs.failed.Add(1)
			}
		}
	}
}
