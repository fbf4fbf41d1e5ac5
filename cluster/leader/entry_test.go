package leader_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"weedd/cluster"
	"weedd/cluster/catalog"
	"weedd/volume"
)

// foreignCopy is a node's report on files of SeaweedFS that cannot be adopted.
func foreignCopy(id volume.ID) volume.CopyReport {
	return volume.CopyReport{Volume: id, Spec: volume.Spec{Collection: "old"}, State: volume.CopyHealthy, ReadOnly: true, Size: 100, Committed: 100}
}

func TestTheLeaderKnowsVolumesThatAreNotTheClusters(t *testing.T) {
	in(t, func(t *testing.T) {
		l := grown(t, 1, "a", "b", "c")
		ctx := context.Background()
		one, _ := l.cat().Volume(1)
		for _, n := range []volume.NodeID{"a", "b", "c"} {
			if _, _, ok := one.Holder(n); !ok {
				l.server(n).set(foreignCopy(1))
			}
			if n != "a" {
				l.server(n).set(foreignCopy(500))
			}
		}
		l.within(time.Second, "both have told", func() bool { e, _ := l.current().Entry(ctx, 500); return len(e.InSync) == 2 })
		e, err := l.current().Entry(ctx, 500)
		if err != nil || !e.Foreign() || e.State != volume.StateReadOnly || e.Primary != "" || e.Spec.Collection != "old" ||
			!slices.Equal(e.InSync, []volume.Holder{{Node: "b"}, {Node: "c"}}) {
			t.Errorf("%+v, %v", e, err)
		}
		if e, err := l.current().Entry(ctx, 1); err != nil || e.Foreign() {
			t.Errorf("the catalog has another volume of that number: %+v, %v", e, err)
		}
		l.kill("b")
		l.kill("c")
		if e, err := l.current().Entry(ctx, 500); err != nil || len(e.InSync) != 2 {
			t.Errorf("the nodes have gone away: %+v, %v", e, err)
		}
		if _, err := l.log.Propose(ctx, catalog.Command{Delete: &catalog.Delete{Volumes: []volume.ID{1}}}); err != nil {
			t.Fatal(err)
		}
		if e, err := l.current().Entry(ctx, 1); !errors.Is(err, volume.ErrNoVolume) {
			t.Errorf("files are left of a volume that was deleted: %+v, %v", e, err)
		}
	})
}

// The leader does not say that a volume does not exist while it may be on a node that has
// not reported.
func TestAVolumeIsUnknownOnceEveryNodeHasTold(t *testing.T) {
	in(t, func(t *testing.T) {
		l := newLab(t, "a", "b")
		l.repairSoon()
		ctx := context.Background()
		ask := func(id volume.ID) error { _, err := l.current().Entry(ctx, id); return err }
		l.server("b").set(foreignCopy(500))
		l.within(time.Second, "it is told", func() bool { return ask(500) == nil })
		if err := ask(9); !errors.Is(err, volume.ErrNoVolume) {
			t.Errorf("all have told: %v", err)
		}

		l.kill("b")
		l.elect()
		for _, id := range []volume.ID{9, 500} {
			if err := ask(id); !errors.Is(err, volume.ErrUnreported) {
				t.Errorf("a new leader, which node b has told nothing: volume %d: %v", id, err)
			}
		}
		time.Sleep(2 * shortWait)
		if err := ask(500); !errors.Is(err, volume.ErrUnreported) {
			t.Errorf("node b stays away: %v", err)
		}
		if !slices.ContainsFunc(l.view().Problems, func(p cluster.ViewProblem) bool {
			return strings.Contains(p.What, "503") && strings.Contains(p.What, "b:8080 is down")
		}) {
			t.Errorf("the view does not say so: %v", l.view().Problems)
		}
		found := make(chan error)
		go func() { found <- ask(500) }()
		l.start("b")
		if err := <-found; err != nil {
			t.Errorf("who asked when it came back: %v", err)
		}

		l.kill("b")
		l.elect()
		l.operate(cluster.Operation{Drain: &cluster.Drain{Node: "b"}})
		time.Sleep(5 * time.Second)
		if err := ask(9); !errors.Is(err, volume.ErrNoVolume) {
			t.Errorf("node b was given up: %v", err)
		}
	})
}
