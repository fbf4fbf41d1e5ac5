package master_test

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"weedd/cluster/master"
	"weedd/volume"
)

// word is what a master that may be cut off learns from the leader.
type word struct {
	mu     sync.Mutex
	leader volume.NodeID
	frozen time.Time     // when the leader froze; zero if it did not
	busy   time.Time     // until then the leader answers nothing, although it is heard from
	late   time.Duration // how long its decisions take to arrive here
	asked  int
}

func (w *word) Leads() volume.NodeID {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.frozen.IsZero() && time.Since(w.frozen) >= master.QueryTimeout {
		return ""
	}
	return w.leader
}

func (w *word) Learn(ctx context.Context) (time.Time, error) {
	w.mu.Lock()
	w.asked++
	leader, silent, late := w.leader, !w.frozen.IsZero() || time.Now().Before(w.busy), w.late
	w.mu.Unlock()
	if leader == "" {
		return time.Time{}, volume.ErrNotLeader
	}
	began := time.Now()
	if silent {
		time.Sleep(master.QueryTimeout)
		return began, volume.ErrUnavailable
	}
	select {
	case <-time.After(late):
		return began, nil
	case <-ctx.Done():
		return time.Time{}, errors.Join(volume.ErrUnavailable, ctx.Err())
	}
}

func (w *word) set(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f()
}

func TestAMasterThatWasAwayAsksBeforeItGivesOutIDs(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name  string
		begin func(w *word)
		then  func(w *word) // called after five seconds of that
		least time.Duration // how long a request waits then, at least
		most  time.Duration
	}{
		{"all is well", func(*word) {}, func(*word) {}, 0, 0},
		{"nobody leads for long", func(w *word) { w.leader = "" }, func(*word) {}, 0, 0},
		{"the leader is back", func(w *word) { w.leader = "" }, func(w *word) { w.leader, w.late = "m1", 70*time.Millisecond }, 70 * time.Millisecond, 100 * time.Millisecond},
		{"its decisions take long to come", func(w *word) { w.leader = "" }, func(w *word) { w.leader, w.late = "m1", 900*time.Millisecond }, 900 * time.Millisecond, 950 * time.Millisecond},
		{"the leader that is back is frozen", func(w *word) { w.leader = "" }, func(w *word) { w.leader, w.frozen = "m1", time.Now() }, master.QueryTimeout / 2, master.QueryTimeout + 50*time.Millisecond},
		{"the leader that is back has much to do", func(w *word) { w.leader = "" }, func(w *word) { w.leader, w.busy = "m1", time.Now().Add(700*time.Millisecond) }, 700 * time.Millisecond, 1100 * time.Millisecond},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				w := &word{leader: "m1"}
				cluster := three()
				m := master.New(master.Options{Log: cluster, Gossip: cluster, Leader: cluster, Volumes: cluster, Decisions: w, Logger: slog.New(slog.DiscardHandler)})
				defer m.Close()
				assign(t, m, master.Request{})
				w.set(func() { c.begin(w) })
				time.Sleep(5 * time.Second)
				w.set(func() { c.then(w) })
				began := time.Now()
				assign(t, m, master.Request{})
				if took := time.Since(began); took < c.least || took > c.most {
					t.Errorf("the first request took %v, want %v to %v", took, c.least, c.most)
				}
				began = time.Now()
				for range 10 {
					assign(t, m, master.Request{})
				}
				if took := time.Since(began); took != 0 {
					t.Errorf("the ones after it took %v", took)
				}
			})
		})
	}
}

func TestAMasterThatHasJustStartedAsksFirst(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := &word{}
		cluster := three()
		m := master.New(master.Options{Log: cluster, Gossip: cluster, Leader: cluster, Volumes: cluster, Decisions: w, Logger: slog.New(slog.DiscardHandler)})
		defer m.Close()
		began := time.Now()
		if _, err := m.Lookup(context.Background(), 1, ""); !errors.Is(err, volume.ErrNoVolume) {
			t.Fatal(err)
		}
		if took := time.Since(began); took < master.QueryTimeout || took > master.QueryTimeout+100*time.Millisecond {
			t.Errorf("with no leader in sight it went by what it has after %v", took)
		}
	})
}

func TestAnIdleMasterLeavesTheLeaderAloneAndAsksBeforeItsNextID(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const late = 30 * time.Millisecond
		w := &word{leader: "m1", late: late}
		cluster := three()
		m := master.New(master.Options{Log: cluster, Gossip: cluster, Leader: cluster, Volumes: cluster, Decisions: w, Logger: slog.New(slog.DiscardHandler)})
		defer m.Close()
		assignAfter := func(pause time.Duration) (took time.Duration) {
			time.Sleep(pause)
			began := time.Now()
			assign(t, m, master.Request{})
			return time.Since(began)
		}
		assignAfter(0)
		for range 2 {
			time.Sleep(15 * time.Second)
			w.set(func() { w.asked = 0 })
			time.Sleep(time.Hour)
			w.set(func() {
				if w.asked > 0 {
					t.Errorf("it asked %d times in an idle hour", w.asked)
				}
			})
			if took := assignAfter(0); took != late {
				t.Errorf("the first request took %v, and the leader's response %v", took, late)
			}
			for range 4 {
				if took := assignAfter(8 * time.Second); took != 0 {
					t.Errorf("a request soon after another took %v", took)
				}
			}
		}
	})
}
