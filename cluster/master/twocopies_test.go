package master_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"weedd/cluster"
	"weedd/cluster/master"
	"weedd/cluster/master/mastertest"
	"weedd/cluster/placement"
	"weedd/volume"
	"weedd/volume/needle"
)

// pairs is a master above three nodes in one rack, with one volume of two copies: on a, its primary, and on b.
type pairs struct {
	*mastertest.Cluster
	t      *testing.T
	m      *master.Master
	first  volume.ID
	stored tries
	asked  int // requests for two copies
	lone   int // as the master has counted them
}

// Learn and Leads implement master.Decisions.
func (p *pairs) Learn(context.Context) (time.Time, error) { return time.Now(), nil }

func (p *pairs) Leads() volume.NodeID {
	if p.Leading() {
		return "leader"
	}
	return ""
}

// withPairs runs a test in which the leader calls place for each request for two copies.
func withPairs(t *testing.T, place func(*pairs, context.Context) error, test func(*pairs)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p := &pairs{t: t, Cluster: mastertest.New(mastertest.Node("a", "", ""), mastertest.Node("b", "", ""), mastertest.Node("c", "", ""))}
		p.first = p.Make(twoCopies, "a", "b")
		p.OnPut = func(_ context.Context, _ volume.Node, id volume.FileID) error { p.stored.add(id); return nil }
		p.OnGrow = func(ctx context.Context, req placement.GrowRequest) error {
			if !req.TwoCopies {
				return nil
			}
			p.asked++
			return place(p, ctx)
		}
		p.m = master.New(master.Options{Log: p, Gossip: p, Leader: p, Volumes: p, Decisions: p, Self: "a", Logger: slog.New(slog.DiscardHandler), OnLoneWrite: func() { p.lone++ }})
		defer p.m.Close()
		assign(t, p.m, master.Request{Spec: twoCopies}) // reserves keys while there is a leader
		test(p)
	})
}

func hasPlace(*pairs, context.Context) error { return nil }

func hasNoPlace(*pairs, context.Context) error {
	return fmt.Errorf("%w now: b is down", volume.ErrUnsatisfiable)
}

func (p *pairs) dropFollower() {
	p.Change(p.first, func(e *volume.Entry) { e.InSync, e.Joining = e.InSync[:1], e.InSync[1:] })
}

func (p *pairs) addFollower() {
	p.Change(p.first, func(e *volume.Entry) { e.InSync, e.Joining = slices.Concat(e.InSync, e.Joining), nil })
}

// submit uploads a file, and checks that it is then stored under the returned id and under no other.
func (p *pairs) submit() (id volume.FileID, took time.Duration, err error) {
	p.t.Helper()
	began, before, n := time.Now(), len(p.stored.ids), &needle.Needle{Data: []byte("x")}
	a, _, err := p.m.Submit(context.Background(), master.Request{Spec: twoCopies}, n)
	took = time.Since(began)
	synctest.Wait() // for the deletions
	for _, id := range p.stored.ids[before:] {
		if exists := p.Has(context.Background(), volume.Node{}, id) == nil; exists != (id == a.ID) {
			p.t.Errorf("the answer was %v, %v; %v exists: %v", a.ID, err, id, exists)
		}
	}
	if err == nil && (n.Key != a.ID.Key || n.Cookie != a.ID.Cookie) {
		p.t.Errorf("the answer was %v, and the needle has the key %v", a.ID, n.Key)
	}
	return a.ID, took, err
}

func TestALoneFileIsStoredAgainOnTwoNodes(t *testing.T) {
	withPairs(t, hasPlace, func(p *pairs) {
		p.dropFollower()
		id, _, err := p.submit()
		cat, _ := p.Catalog()
		if e, _ := cat.Volume(id.Volume); err != nil || len(e.InSync) != 2 || p.lone != 0 {
			t.Errorf("stored in %+v, %v; %d lone writes", e, err, p.lone)
		}
	})
}

func TestTheSecondAttemptAvoidsTheNodeThatFellBehind(t *testing.T) {
	withPairs(t, hasPlace, func(p *pairs) {
		p.OnPut = func(_ context.Context, _ volume.Node, id volume.FileID) error {
			if p.stored.add(id) == 1 {
				p.dropFollower()
				p.Make(twoCopies, "a", "b")
				p.Make(twoCopies, "a", "c")
			}
			return nil
		}
		if id, _, err := p.submit(); err != nil || id.Volume != p.first+2 || p.asked != 0 {
			t.Errorf("stored as %v after %d requests to the leader: %v", id, p.asked, err)
		}
	})
}

func TestALoneFileStaysIfItsVolumeGainsACopy(t *testing.T) {
	withPairs(t, func(p *pairs, _ context.Context) error { p.addFollower(); return nil }, func(p *pairs) {
		p.dropFollower()
		if _, _, err := p.submit(); err != nil || len(p.stored.ids) != 1 || p.lone != 0 {
			t.Errorf("stored as %v, %v; %d lone writes", p.stored.ids, err, p.lone)
		}
	})
}

func TestWithoutAPlaceLoneFilesAreCountedAndTheLeaderIsAskedOnceASecond(t *testing.T) {
	withPairs(t, hasNoPlace, func(p *pairs) {
		p.dropFollower()
		for range 20 {
			if _, took, err := p.submit(); err != nil || took > 0 {
				t.Errorf("after %v: %v", took, err)
			}
			time.Sleep(100 * time.Millisecond)
		}
		if p.lone != 20 || len(p.stored.ids) != 20 || p.asked != 2 {
			t.Errorf("%d lone writes, %d stored, %d requests to the leader", p.lone, len(p.stored.ids), p.asked)
		}
	})
}

func TestOnlyTheFirstLoneFileWaitsForALeader(t *testing.T) {
	withPairs(t, hasPlace, func(p *pairs) {
		p.dropFollower()
		p.SetLeading(false)
		for _, want := range []time.Duration{3 * time.Second, 0, 0} {
			if _, took, err := p.submit(); err != nil || took != want {
				t.Errorf("after %v, not %v: %v", took, want, err)
			}
			time.Sleep(time.Minute)
		}
		p.SetLeading(true)
		if id, _, err := p.submit(); err != nil || id.Volume == p.first || p.lone != 3 {
			t.Errorf("with a leader: %v, %v; %d lone writes", id, err, p.lone)
		}
	})
}

func TestAnUploadFailsIfAPlaceIsNotReadyInTime(t *testing.T) {
	withPairs(t, func(_ *pairs, ctx context.Context) error { <-ctx.Done(); return ctx.Err() }, func(p *pairs) {
		p.dropFollower()
		if _, _, err := p.submit(); !errors.Is(err, volume.ErrUnavailable) || p.lone != 0 {
			t.Errorf("%v; %d lone writes", err, p.lone)
		}
	})
}

func TestAnOlderMasterIsNotAskedForTwoCopies(t *testing.T) {
	withPairs(t, hasPlace, func(p *pairs) {
		p.SetNode(cluster.Node{ID: "m", Roles: cluster.RoleMaster, Version: 4, Alive: true})
		p.dropFollower()
		if _, _, err := p.submit(); err != nil || p.asked != 0 || p.lone != 1 {
			t.Errorf("%v; %d requests to the leader, %d lone writes", err, p.asked, p.lone)
		}
	})
}

func TestTheSettingRefusesLoneFiles(t *testing.T) {
	withPairs(t, hasNoPlace, func(p *pairs) {
		p.m.RequireTwoCopies(true)
		p.OnPut = func(_ context.Context, _ volume.Node, id volume.FileID) error {
			if p.stored.add(id) == 1 {
				p.dropFollower()
			}
			return nil
		}
		for range 2 { // the first loses its follower on the way, and the second is not stored at all
			_, _, err := p.submit()
			if volume.Code(err) != volume.Code(volume.ErrUnavailable) || !strings.Contains(err.Error(), "require_two_copies") || len(p.stored.ids) != 1 {
				t.Errorf("stored as %v: %v", p.stored.ids, err)
			}
		}
		if _, _, err := p.m.Submit(context.Background(), master.Request{}, &needle.Needle{Data: []byte("x")}); err != nil || p.lone != 0 {
			t.Errorf("with replication 000: %v; %d lone writes", err, p.lone)
		}
	})
}

func TestAFileWithTwoOfThreeCopiesIsStoredAgainIfThreeHaveAPlace(t *testing.T) {
	for name, want := range map[string]int{"there is a place": 3, "there is none": 2} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				spec := volume.Spec{Placement: cluster.ThreeDisks}
				c := mastertest.New(mastertest.Node("a", "", ""), mastertest.Node("b", "", ""), mastertest.Node("c", "", ""), mastertest.Node("d", "", ""))
				c.Change(c.Make(spec, "a", "b", "c"), func(e *volume.Entry) { e.InSync, e.Joining = e.InSync[:2], e.InSync[2:] })
				c.OnGrow = func(ctx context.Context, req placement.GrowRequest) error {
					if req.ThreeCopies && want == 2 {
						return hasNoPlace(nil, ctx)
					}
					return nil
				}
				m := master.New(master.Options{Log: c, Gossip: c, Leader: c, Volumes: c, Self: "a", Logger: slog.New(slog.DiscardHandler)})
				defer m.Close()
				m.RequireTwoCopies(true)
				a, _, err := m.Submit(t.Context(), master.Request{Spec: spec}, &needle.Needle{Data: []byte("x")})
				cat, _ := c.Catalog()
				if e, _ := cat.Volume(a.ID.Volume); err != nil || len(e.InSync) != want {
					t.Errorf("stored in %+v, %v", e, err)
				}
			})
		})
	}
}
