package leader

import (
	"sync/atomic"
	"time"

	"weedd/volume"
)

// repairCounters counts copies made for volumes that lacked some, or to replace lost copies. done
// counts those that got in sync, failed those that failed first.
type repairCounters struct{ done, failed atomic.Int64 }

// countRepairs counts, for the metrics, the joining copies that a change of an entry from was
// to next has brought in sync, or has removed because they failed.
func (t *term) countRepairs(was, next *volume.Entry) {
	if was.State == volume.StateNew || len(was.Leaving) > 0 {
		return // the volume is being made, or moves
	}
	for _, h := range was.Joining {
		switch inSync, named := next.Names(h); {
		case inSync:
			t.repairs.done.Add(1)
		case !named:
			cat, _ := t.opt.Log.Catalog()
			if _, vol := t.topo.VolumeView(cat, was, time.Now()); vol.WhyBad(h) != "" {
				t.repairs.failed.Add(1)
			}
		}
	}
}
