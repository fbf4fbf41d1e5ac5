package leader_test

import (
	"testing"
	"time"

	"weedd/cluster"
	"weedd/cluster/catalog"
	"weedd/volume"
)

// Recovered masters may have the entry of a volume that was just being created when the
// others were lost. No node has a copy of it, and nothing waits for one.
func TestAVolumeThatWasBeingMadeEndsWithARecovery(t *testing.T) {
	in(t, func(t *testing.T) {
		l := grown(t, 0, "a", "b")
		stay := len(l.cat().Volumes())
		half := catalog.NewVolume{Primary: "a", Holders: []volume.Holder{{Node: "a", Copy: volume.NewCopyID()}}}
		next, res := l.cat().Apply(catalog.Command{Grow: &catalog.Grow{Volumes: []catalog.NewVolume{half}}})
		if res.Err != nil {
			t.Fatal(res.Err)
		}
		next, err := next.Recovered(nil)
		if err != nil {
			t.Fatal(err)
		}
		l.end() // or the volume would be made
		l.log.set(next)
		l.elect()
		l.within(time.Minute, "no volume is unsure any more", func() bool {
			return l.all(func(e *volume.Entry) bool { return !e.Unsure })
		})
		if n := len(l.cat().Volumes()); n != stay {
			t.Errorf("%d volumes, %d are to stay", n, stay)
		}
	})
}

func TestAPromotionEndsTheWaitOfACopyThatWasCatchingUp(t *testing.T) {
	in(t, func(t *testing.T) {
		l := grown(t, 1, "a", "b")
		l.end()
		e := l.cat().Volumes()[0]
		lost, behind := e.InSync[0], e.InSync[1]
		next := *e
		next.Primary, next.InSync, next.Joining = lost.Node, []volume.Holder{lost}, []volume.Holder{behind}
		cat, res := l.cat().Apply(catalog.Command{Change: &catalog.Batch{Changes: []catalog.Change{{Version: e.Version, Next: next}}}})
		if res.Err != nil {
			t.Fatal(res.Err)
		}
		l.log.set(cat)
		l.kill(lost.Node)
		l.recoverWithout(lost.Node)
		l.sees("it waits for an operator", advises("weedd promote "+e.Volume.String()))
		l.operate(cluster.Operation{Promote: &cluster.Promote{Volume: e.Volume, Node: string(behind.Node)}})
		if now, _ := l.cat().Volume(e.Volume); now.Unsure || now.Primary != behind.Node {
			t.Errorf("after the promotion: %+v", now)
		}
	})
}

func TestAHostThatWasGivenUpIsNotToBeStartedWithItsMaster(t *testing.T) {
	in(t, func(t *testing.T) {
		l := grown(t, 1, "a", "b")
		l.kill("b")
		l.recoverWithout("b")
		l.sees("raft must go first", advises("move raft out of its data directory"))
	})
}
