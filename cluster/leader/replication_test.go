package leader_test

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	"weedd/cluster"
	"weedd/cluster/catalog"
	"weedd/cluster/leader"
	"weedd/volume"
)

func TestAReplicationWaitsForVolumeServersThatKnowItAndEndsWithItsCollection(t *testing.T) {
	in(t, func(t *testing.T) {
		l, ctx, two := newLab(t, "n1", "n2"), context.Background(), volume.Placement(1)
		version := func(v uint8) {
			for _, n := range []volume.NodeID{"n1", "n2"} {
				l.gossip(n, func(n *cluster.Node) { n.Version = v })
			}
		}
		grow := func(usual bool) volume.Placement {
			es, err := l.current().Grow(ctx, leader.GrowRequest{Spec: volume.Spec{Collection: "c"}, Usual: usual, Count: 1})
			if err != nil {
				t.Fatal(err)
			}
			return es[0].Spec.Placement
		}
		grow(true)
		op := cluster.Operation{Replication: &cluster.Replication{Collection: "c", Placement: &two}}
		version(1)
		if _, err := l.current().Operate(ctx, op); !errors.Is(err, volume.ErrUnavailable) || !strings.Contains(err.Error(), "upgrade of volume server n") {
			t.Fatalf("with volume servers of before: %v", err)
		}
		version(2)
		out, err := l.current().Operate(ctx, op)
		if err != nil || *out.Replication.New != two || out.Replication.Has[0].Placement != two {
			t.Fatalf("%+v, %v", out.Replication, err)
		}
		if usual, named := grow(true), grow(false); usual != two || named != 0 {
			t.Errorf("new volumes have replication %s where none is named, and %s where 000 is", usual, named)
		}
		if _, err := l.current().DeleteCollection(ctx, "c"); err != nil || len(l.cat().Replications()) > 0 {
			t.Errorf("deleted: %v, %+v", err, l.cat().Replications())
		}
	})
}

// The leader creates volumes ahead of need just when their collection gets another
// replication. None of them keeps the old one.
func TestVolumesThatAreMadeMeanwhileGetTheNewReplication(t *testing.T) {
	in(t, func(t *testing.T) {
		l, ctx, two := newLab(t, "n1", "n2"), context.Background(), volume.Placement(1)
		es, err := l.current().Grow(ctx, leader.GrowRequest{Spec: volume.Spec{Collection: "c"}, Usual: true, Count: 1})
		if err != nil {
			t.Fatal(err)
		}
		var once sync.Once
		changed := make(chan error, 1)
		l.log.mu.Lock()
		l.log.before = func(cmd catalog.Command) {
			if cmd.Grow == nil {
				return
			}
			once.Do(func() {
				go func() {
					_, err := l.current().Operate(ctx, cluster.Operation{Replication: &cluster.Replication{Collection: "c", Placement: &two}})
					changed <- err
				}()
				time.Sleep(100 * time.Millisecond)
			})
		}
		l.log.mu.Unlock()
		full := es[0].InSync[0]
		l.server(full.Node).set(volume.CopyReport{Volume: es[0].Volume, Copy: full.Copy, State: volume.CopyHealthy, Size: 1000})
		select {
		case err := <-changed:
			if err != nil {
				t.Fatal(err)
			}
		case <-time.After(time.Minute):
			t.Fatal("no volume was made in place of the full one")
		}
		l.within(10*time.Second, "all have it", func() bool {
			return l.all(func(e *volume.Entry) bool { return e.Spec.Placement == two }) && len(l.cat().Volumes()) > 1
		})
	})
}

func TestADryRunOfAReplicationNamesAnUnknownVolume(t *testing.T) {
	in(t, func(t *testing.T) {
		l := grown(t, 0, "n1", "n2")
		r := cluster.Replication{Volumes: []volume.ID{99}, Placement: new(volume.Placement(1)), DryRun: true}
		if _, err := l.current().Operate(t.Context(), cluster.Operation{Replication: &r}); !errors.Is(err, volume.ErrNoVolume) {
			t.Error(err)
		}
	})
}

// An undo changes no volume, so it does not depend on the volume servers.
func TestAReplicationIsUndoneWhateverTheServersKnow(t *testing.T) {
	in(t, func(t *testing.T) {
		l := grown(t, 0, "n1", "n2")
		l.operate(cluster.Operation{Replication: &cluster.Replication{Placement: new(volume.Placement(1))}})
		l.gossip("n2", func(n *cluster.Node) { n.Version = 1 })
		l.operate(cluster.Operation{Replication: &cluster.Replication{Undo: true}})
		if left := l.cat().Replications(); len(left) > 0 {
			t.Errorf("left: %+v", left)
		}
	})
}
