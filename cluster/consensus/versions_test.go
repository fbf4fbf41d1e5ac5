package consensus

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"weedd/cluster"
	"weedd/volume"
)

// builds are the protocol versions of members as the others see them, by raft id.
type builds struct {
	mu   sync.Mutex
	seen map[string]uint8
}

func (b *builds) of(raftID, _ string) uint8 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.seen[raftID]
}

func (b *builds) see(p *peer, version uint8) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.seen[p.RaftID()] = version
}

func TestWhatIsNewWaitsForTheLastMember(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := &builds{seen: map[string]uint8{}}
		peers := newGroup(t, 3, func(o *Options) { o.Version = b.of })
		leader := leaderOf(t, peers)
		others := without(peers, leader)
		refused := func(by string, names ...*peer) {
			t.Helper()
			_, err := leader.Propose(t.Context(), 2, []byte("version 2: dance"))
			var wait *cluster.UpgradeError
			if !errors.As(err, &wait) || !errors.Is(err, volume.ErrUnavailable) || len(wait.Masters) != len(names) {
				t.Fatalf("%s: %v", by, err)
			}
			for i, p := range names {
				if !strings.HasPrefix(wait.Masters[i], p.addr) && len(names) == 1 {
					t.Errorf("%s: it waits for %v", by, wait.Masters)
				}
			}
			if leader.Allows(2) == nil {
				t.Errorf("%s: it would be allowed", by)
			}
		}
		refused("nobody was seen", peers...)
		b.see(leader, 2)
		b.see(others[0], 2)
		refused("one was not seen", others[1])
		if err := leader.Allows(2); strings.Contains(err.Error(), "upgrade") {
			t.Errorf("a master that may be new enough is said to need an upgrade: %v", err)
		}
		b.see(others[1], 1)
		others[1].stop()
		refused("one is old and away", others[1])
		if err := leader.Allows(2); !strings.Contains(err.Error(), "the upgrade of master "+others[1].addr) {
			t.Errorf("the old master is not named: %v", err)
		}
		propose(t, peers, "what all know")

		b.see(others[1], 2) // it was upgraded and seen, and is away again
		if err := leader.Allows(2); err != nil {
			t.Errorf("all are new: %v", err)
		}
		if _, err := leader.Propose(t.Context(), 2, []byte("version 2: dance")); err != nil {
			t.Fatalf("all are new: %v", err)
		}
		agree(t, []*peer{leader, others[0]}, "what all know", "version 2: dance")
		others[1].start()
		agree(t, peers, "what all know", "version 2: dance")

		old := newPeer(t, func(o *Options) { o.Version = b.of })
		b.see(old, 1)
		if err := leader.Admit(t.Context(), old.seat()); err == nil || !strings.Contains(err.Error(), "upgrade it") {
			t.Errorf("an old one was admitted: %v", err)
		}
		if err := leader.Allows(2); err != nil {
			t.Errorf("what is in the log is allowed for ever: %v", err)
		}
		b.see(old, 2)
		if err := leader.Admit(t.Context(), old.seat()); err != nil {
			t.Errorf("upgraded: %v", err)
		}
		agree(t, []*peer{old}, "what all know", "version 2: dance")
	})
}

// A proposal and an admission that run at the same time must take notice of each other.
func TestNobodyOldIsAdmittedWhileSomethingNewIsProposed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := &builds{seen: map[string]uint8{}}
		p := newGroup(t, 1, func(o *Options) { o.Version = b.of })[0]
		leaderOf(t, []*peer{p})
		b.see(p, 2)
		old := Member{RaftID: "old", Addr: "127.0.0.1:1", Voter: true}
		done, err := p.addJoining(old)
		if err != nil {
			t.Fatal(err)
		}
		if err := p.Allows(2); err == nil {
			t.Error("something new is allowed while an old member joins")
		}
		done()
		ctx, cancel := context.WithCancel(t.Context())
		cancel() // the outcome remains unknown
		if err := p.useVersion(2); err != nil {
			t.Fatal(err)
		}
		if _, err := p.Propose(ctx, 2, []byte("version 2: dance")); err == nil {
			t.Fatal("proposed without time")
		}
		if _, err := p.addJoining(old); err == nil {
			t.Error("an old member joins though something new may be in the log")
		}
	})
}
