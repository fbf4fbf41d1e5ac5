package leader_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"weedd/cluster"
	"weedd/cluster/leader"
	"weedd/volume"
)

func TestACollectionIsDeletedOnceEveryNodeInSightKnowsIt(t *testing.T) {
	for _, c := range []struct {
		name          string
		trouble       func(l *lab)
		away          []string
		atLeast, most time.Duration
	}{
		{"all are there", func(*lab) {}, nil, 0, 100 * time.Millisecond},
		{"a node is frozen", func(l *lab) { l.freeze("n2") }, []string{"n2:8080"}, time.Second, 2 * time.Second},
		{"a node has died", func(l *lab) { l.kill("n2"); time.Sleep(2 * time.Second) }, []string{"n2:8080"}, 0, 100 * time.Millisecond},
		{"a master is away", func(l *lab) { l.away = []string{"m2"} }, []string{"m2"}, 0, 100 * time.Millisecond},
		{"a node is of the first release", func(l *lab) {
			l.kill("n2")
			l.server("n2").old = true
			l.start("n2")
			time.Sleep(time.Second)
		}, nil, 0, 100 * time.Millisecond},
	} {
		t.Run(c.name, func(t *testing.T) {
			in(t, func(t *testing.T) {
				l := newLab(t, "n1", "n2", "n3")
				if _, err := l.current().Grow(context.Background(), leader.GrowRequest{Spec: volume.Spec{Collection: "gone"}, Count: 3}); err != nil {
					t.Fatal(err)
				}
				c.trouble(l)
				began := time.Now()
				away, err := l.current().DeleteCollection(context.Background(), "gone")
				if took := time.Since(began); err != nil || !slices.Equal(away, c.away) || took < c.atLeast || took > c.most {
					t.Errorf("after %v: away %v, want %v, %v", took, away, c.away, err)
				}
				if l.told == 0 || l.told > l.log.Applied() {
					t.Errorf("the other masters were told of decision %d of %d", l.told, l.log.Applied())
				}
				for _, s := range []*server{l.server("n1"), l.server("n3")} {
					s.mu.Lock()
					if s.knows < l.told {
						t.Errorf("%s has been told of decision %d, the masters of %d", s.id, s.knows, l.told)
					}
					s.mu.Unlock()
				}
			})
		})
	}
}

func TestVolumesAskedForByNumberAreMadeOnceWhoeverLeads(t *testing.T) {
	in(t, func(t *testing.T) {
		l := newLab(t, "n1", "n2")
		req := leader.GrowRequest{Spec: volume.Spec{Collection: "c", Placement: 1}, Count: 3, Token: 17}
		time.Sleep(time.Second)
		l.server("n2").mu.Lock()
		l.server("n2").frozen = true // makes no copies, so that the volumes are not open yet
		l.server("n2").mu.Unlock()
		asked := make(chan error, 1)
		go func() {
			_, err := l.current().Grow(context.Background(), req)
			asked <- err
		}()
		l.within(time.Second, "new volumes", func() bool { return len(l.cat().Volumes()) == 3 })
		was := l.current()
		l.elect()
		if err := <-asked; !errors.Is(err, volume.ErrNotLeader) || was == l.current() {
			t.Fatalf("the leader of before: %v", err)
		}
		l.server("n2").mu.Lock()
		l.server("n2").frozen = false
		l.server("n2").mu.Unlock()
		for range 2 {
			es, err := l.current().Grow(context.Background(), req)
			if err != nil || len(es) != 3 || es[0].Volume != 1 || es[2].Volume != 3 {
				t.Fatalf("asked again: %v, %v", es, err)
			}
		}
	})
}

func TestAnOperationSaysWhoDoesNotKnowOfIt(t *testing.T) {
	for name, op := range map[string]cluster.Operation{
		"readonly": {ReadOnly: &cluster.ReadOnly{Volumes: []volume.ID{1}}},
		"drain":    {Drain: &cluster.Drain{Node: "n2"}},
		"forget":   {Forget: &cluster.Forget{Volumes: []volume.ID{1}}},
		"remove":   {Remove: &cluster.RemoveVoter{Master: "m3"}},
	} {
		t.Run(name, func(t *testing.T) {
			in(t, func(t *testing.T) {
				l := newLab(t, "n1", "n2")
				if _, err := l.current().Grow(context.Background(), leader.GrowRequest{Count: 1}); err != nil {
					t.Fatal(err)
				}
				lone := l.cat().Volumes()[0].Primary
				other := map[volume.NodeID]volume.NodeID{"n1": "n2", "n2": "n1"}[lone]
				if name == "forget" {
					l.kill(lone)
					time.Sleep(3 * time.Second)
					lone, other = other, lone
				}
				before := l.log.Applied()
				l.away = []string{"m2"}
				out, err := l.current().Operate(context.Background(), op)
				if want := []string{"m2"}; err != nil || name != "forget" && !slices.Equal(out.Away, want) || name == "forget" && !slices.Equal(out.Away, append(want, string(other)+":8080")) {
					t.Errorf("away: %v, %v", out.Away, err)
				}
				s := l.server(lone)
				s.mu.Lock()
				defer s.mu.Unlock()
				if l.told <= before || s.knows < l.told {
					t.Errorf("decision %d, the masters know %d, %s knows %d", before+1, l.told, lone, s.knows)
				}
			})
		})
	}
}

// The removed copy may be cut off and still serve what the waiting write replaces.
func TestACopyIsDroppedOnceTheOtherNodesKnowIt(t *testing.T) {
	in(t, func(t *testing.T) {
		l := grown(t, 1, "n1", "n2", "n3", "n4")
		e := l.cat().Volumes()[0]
		from, _, _ := e.Holder(e.Primary)
		ask := volume.Request{Kind: volume.RequestRemove, Volume: e.Volume, Epoch: e.Epoch, From: from}
		for _, h := range e.InSync {
			if h != from {
				ask.Copies = append(ask.Copies, h)
				l.freeze(h.Node)
			}
		}
		began := time.Now()
		if _, err := l.current().HandleRequest(context.Background(), ask); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(began); took > 50*time.Millisecond {
			t.Errorf("the write waited %v", took)
		}
		for _, id := range []volume.NodeID{"n1", "n2", "n3", "n4"} {
			s := l.server(id)
			s.mu.Lock()
			if !s.frozen && s.knows < l.told {
				t.Errorf("%s has been told of decision %d, the masters of %d", id, s.knows, l.told)
			}
			s.mu.Unlock()
		}
		if l.told != l.log.Applied() {
			t.Errorf("the other masters were told of decision %d of %d", l.told, l.log.Applied())
		}
	})
}
