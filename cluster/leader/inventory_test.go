package leader_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"weedd/cluster"
	"weedd/volume"
)

func (l *lab) inventory(ids ...volume.ID) *cluster.Inventory {
	l.t.Helper()
	return l.operate(cluster.Operation{Inventory: &cluster.InventoryQuery{Volumes: ids}}).Inventory
}

func TestAnInventoryComesFromALeaderThatIsSureToLead(t *testing.T) {
	in(t, func(t *testing.T) {
		l := grown(t, 1, "a", "b")
		before := l.log.count()
		if inv := l.inventory(); len(inv.Volumes) != 6 || inv.More || inv.Cluster != "test" || inv.Volumes[0].Entry.Origin != "test" || inv.Names["a"] == "" || l.log.count() != before {
			t.Errorf("inventory %+v", inv)
		}
		l.mu.Lock()
		l.doubt = &cluster.NotLeaderError{}
		l.mu.Unlock()
		if _, err := l.current().Operate(t.Context(), cluster.Operation{Inventory: &cluster.InventoryQuery{Volumes: []volume.ID{1}}}); !errors.Is(err, volume.ErrNotLeader) {
			t.Errorf("a deposed leader responds with %v", err)
		}
	})
}

func TestAnInventoryNamesTheCopiesThatHaveAllFiles(t *testing.T) {
	in(t, func(t *testing.T) {
		l := grown(t, 1, "a", "b")
		l.editCopies(1, func(c *volume.CopyReport) { c.Size, c.DeletedB, c.Files, c.Deleted = 500, 100, 5, 1 })
		l.operate(cluster.Operation{ReadOnly: &cluster.ReadOnly{Volumes: []volume.ID{1}}})
		l.fork(2)
		got := l.inventory(99, 2, 1).Volumes
		if v := got[0]; len(got) != 2 || len(v.Readers) != 2 || v.Readers[0] != v.Entry.Primary || !v.Marked || v.Size != 400 || v.Files != 4 {
			t.Errorf("volumes %+v", got)
		}
		if v := got[1]; len(v.Readers) != 1 || v.Marked {
			t.Errorf("forked: %+v", v)
		}
		l.kill("a")
		time.Sleep(2 * time.Second)
		if v := l.inventory(3).Volumes[0]; !slices.Equal(v.Readers, []volume.NodeID{"b"}) {
			t.Errorf("with a node down: %+v", v)
		}
		l.recoverWithout()
		if inv := l.inventory(3); len(inv.Volumes[0].Readers) > 0 {
			t.Errorf("unsure: %+v", inv)
		}
		time.Sleep(2 * time.Second)
		if got := l.inventory().Unheard; !slices.Equal(got, []string{"a:8080 is down"}) {
			t.Errorf("unheard: %q", got)
		}
	})
}

func TestANewClusterDoesNotKnowThatItIsEmptyUntilAVolumeServerReports(t *testing.T) {
	in(t, func(t *testing.T) {
		l := newLab(t)
		l.gossip("m", func(n *cluster.Node) { n.Roles = cluster.RoleMaster })
		if got := l.inventory().Unheard; len(got) != 1 {
			t.Errorf("without volume servers: %q", got)
		}
		l.start("a")
		l.within(5*time.Second, "the inventory is complete", func() bool { return len(l.inventory().Unheard) == 0 })
	})
}

func TestRecoveredMastersKnowThatTheyMayHaveForgottenVolumes(t *testing.T) {
	in(t, func(t *testing.T) {
		l := grown(t, 0, "a")
		l.inherit("a", 99)
		if got := l.inventory().Unheard; len(got) != 0 {
			t.Errorf("with the disk of another cluster: %q", got)
		}
		l.recoverWithout()
		time.Sleep(2 * time.Second)
		if got := l.inventory().Unheard; len(got) != 1 || !strings.Contains(got[0], "weedd takeover") {
			t.Errorf("after a recovery: %q", got)
		}
	})
}

func TestAClusterInUseKnowsOfTheServersOfAnEarlierOne(t *testing.T) {
	in(t, func(t *testing.T) {
		l := grown(t, 0, "a")
		l.start("b")
		l.gossip("b", func(n *cluster.Node) { n.ClusterID = "earlier" })
		time.Sleep(2 * time.Second)
		if got := l.inventory().Unheard; len(got) != 1 || !strings.Contains(got[0], "weedd takeover") {
			t.Errorf("unheard: %q", got)
		}
	})
}

func TestAVolumeWhoseLastCopyFailedIsNotMarked(t *testing.T) {
	in(t, func(t *testing.T) {
		l := grown(t, 0, "a")
		l.editCopies(1, func(c *volume.CopyReport) { c.State, c.Size = volume.CopyFailed, 100 })
		l.within(time.Second, "it is read-only", func() bool { return l.entryOf(1).State == volume.StateReadOnly })
		if v := l.inventory(1).Volumes[0]; v.Marked || len(v.Readers) != 1 {
			t.Errorf("%+v", v)
		}
	})
}

func TestAnInventoryListsForeignVolumes(t *testing.T) {
	in(t, func(t *testing.T) {
		l := readyLab(t, "a", "b")
		shards := func(here uint32) volume.Shards { return volume.Shards{Data: 2, Parity: 1, Here: here} }
		for node, copies := range map[volume.NodeID][]volume.CopyReport{
			"a": {{Volume: 1, Files: 3, Marked: true}, {Volume: 2, Files: 3}, {Volume: 3, Shards: shards(1)}, {Volume: 4, Shards: shards(1)}, {Volume: 5, State: volume.CopyFailed}, {Volume: 6}},
			"b": {{Volume: 1, Files: 4, Deleted: 1}, {Volume: 2, Files: 4}, {Volume: 3, Shards: shards(6)}, {Volume: 6, Shards: volume.Shards{Data: 2, Parity: 1, Here: 7, Deleted: 1}}},
		} {
			for _, c := range copies {
				if c.State == "" {
					c.State = volume.CopyHealthy
				}
				l.server(node).set(c)
			}
		}
		time.Sleep(100 * time.Millisecond)
		inv := l.inventory()
		if len(inv.Volumes) != 6 || inv.MaxVolume != 6 {
			t.Fatalf("inventory %+v", inv)
		}
		for i, want := range [][]volume.NodeID{{"a", "b"}, {"b", "a"}, {"a", "b"}, {}, {}, {"b"}} {
			if v := inv.Volumes[i]; !v.Entry.Foreign() || !slices.Equal(v.Readers, want) || v.Marked != (i == 0) {
				t.Errorf("volume %d: %+v", i+1, v)
			}
		}
	})
}

func TestAVolumeThatIsBeingAdoptedIsReadFromItsSources(t *testing.T) {
	in(t, func(t *testing.T) {
		l := readyLab(t, "a", "b")
		for _, node := range []volume.NodeID{"a", "b"} {
			l.with(node, func(s *server) { s.foreign = true }) // so that the adoption lasts
			l.server(node).set(volume.CopyReport{Volume: 1, State: volume.CopyHealthy, Adoptable: true, Files: 3, Size: 100})
		}
		l.within(10*time.Second, "the adoption", func() bool { return l.entryOf(1).Adopting() })
		if got := l.inventory().Volumes; len(got) != 1 || len(got[0].Readers) != 2 || got[0].Files != 3 {
			t.Errorf("volumes %+v", got)
		}
	})
}

func TestAnInventoryComesInPages(t *testing.T) {
	in(t, func(t *testing.T) {
		l := grown(t, 0, "a")
		l.operate(cluster.Operation{Replication: &cluster.Replication{Collection: "c", Placement: new(volume.Placement(0))}})
		l.reports("a", func(r *volume.Report) {
			for id := range volume.ID(2*cluster.InventoryPage - 7) {
				r.Copies = append(r.Copies, volume.CopyReport{Volume: id + 8, State: volume.CopyHealthy})
			}
		})
		time.Sleep(400 * time.Millisecond)
		first := l.inventory()
		second := l.operate(cluster.Operation{Inventory: &cluster.InventoryQuery{After: cluster.InventoryPage}}).Inventory
		all := slices.Concat(first.Volumes, second.Volumes)
		if !first.More || second.More || len(all) != 2*cluster.InventoryPage || len(first.Replications) != 1 || len(second.Replications) != 0 {
			t.Fatalf("pages of %d and %d volumes", len(first.Volumes), len(second.Volumes))
		}
		for i, v := range all {
			if v.Entry.Volume != volume.ID(i+1) {
				t.Fatalf("volume %d is at %d", v.Entry.Volume, i)
			}
		}
	})
}

func TestAllNodesKnowTheEndOfARestoreBeforeAClientDoes(t *testing.T) {
	in(t, func(t *testing.T) {
		l := restoringLab(t)
		l.finish(1)
		ended := l.log.Applied()
		l.inventory(1)
		l.with("c", func(s *server) {
			if s.knows < ended {
				t.Errorf("a node knows decision %d, not %d", s.knows, ended)
			}
		})
		l.freeze("c")
		l.grantKeys()
		began := time.Now()
		l.inventory(1)
		if time.Since(began) > 0 {
			t.Error("every inventory waits for the nodes")
		}
	})
}
