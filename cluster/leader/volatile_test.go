package leader_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"weedd/cluster"
	"weedd/volume"
)

// memo sends a request to the leader and returns the holder of the lock that it is about,
// "" for nobody.
func (l *lab) memo(m cluster.MemoryRequest) (holder string, proof cluster.LockProof) {
	l.t.Helper()
	out, err := l.current().Memo(context.Background(), m)
	if err != nil {
		l.t.Fatal(err)
	}
	if out.Holder == nil {
		return "", proof
	}
	return out.Holder.Client, out.Holder.LockProof
}

func lease(client string, token int64, had cluster.LockProof) cluster.MemoryRequest {
	return cluster.MemoryRequest{Lease: &cluster.Lease{Lock: "shell", Had: had, Wanted: cluster.LockHolder{LockProof: cluster.LockProof{Token: token}, Client: client}}}
}

func TestLocksOfOperators(t *testing.T) {
	in(t, func(t *testing.T) {
		l, none := newLab(t), cluster.LockProof{}
		who := cluster.MemoryRequest{Lock: new(string)}
		*who.Lock = "shell"
		if h, _ := l.memo(who); h != "" {
			t.Errorf("nobody has asked, and %s has it", h)
		}
		_, first := l.memo(lease("ann", 1, none))
		if h, p := l.memo(lease("bob", 2, none)); h != "ann" || p != first {
			t.Errorf("bob asks while ann has it: %s has", h)
		}
		if h, p := l.memo(lease("ann", 1, none)); h != "ann" || p != first {
			t.Errorf("the answer was lost and ann asks again: %s has it, with %v", h, p)
		}
		time.Sleep(8 * time.Second)
		_, second := l.memo(lease("ann", 3, first))
		time.Sleep(8 * time.Second)
		if h, p := l.memo(who); h != "ann" || p != second || second.Token != 3 {
			t.Errorf("renewed with %v: %s has it, with %v", second, h, p)
		}
		if h, _ := l.memo(cluster.MemoryRequest{Release: &cluster.Lease{Lock: "shell", Had: first}}); h != "ann" {
			t.Errorf("released with an old proof: %q has it", h)
		}
		time.Sleep(2 * time.Second)
		if h, _ := l.memo(lease("bob", 4, none)); h != "bob" {
			t.Errorf("not renewed, and %s still has it", h)
		}
		l.elect()
		if h, p := l.memo(lease("ann", 5, second)); h != "ann" {
			t.Errorf("the first at a new leader is ann, and %s has it", h)
		} else if h, _ := l.memo(cluster.MemoryRequest{Release: &cluster.Lease{Lock: "shell", Had: p}}); h != "" {
			t.Errorf("released, and %s has it", h)
		}
		l.mu.Lock()
		l.doubt = volume.ErrUnavailable
		l.mu.Unlock()
		if _, err := l.current().Memo(context.Background(), lease("bob", 6, none)); !errors.Is(err, volume.ErrUnavailable) {
			t.Errorf("given away by who may not lead: %v", err)
		}
	})
}

// Volumes are compacted again once an operator switches that on. weed admin has no say: its
// workers cannot compact.
func TestCompactionIsSwitchedOff(t *testing.T) {
	in(t, func(t *testing.T) {
		l := grown(t, 1, "n1", "n2")
		l.garbage = 0.3
		l.elect()
		vacuum := func(off, plugin bool) {
			l.memo(cluster.MemoryRequest{Vacuum: &cluster.Vacuum{Off: off, ByPlugin: plugin}})
		}
		said := func() bool {
			v, err := l.current().View()
			if err != nil {
				t.Fatal(err)
			}
			return slices.ContainsFunc(v.Problems, func(p cluster.ViewProblem) bool {
				return strings.HasPrefix(p.What, "automatic compaction is off")
			})
		}
		l.memo(cluster.MemoryRequest{Lease: &cluster.Lease{Lock: "admin-server", Wanted: cluster.LockHolder{LockProof: cluster.LockProof{Token: 1}}}})
		vacuum(true, false)
		vacuum(false, true)
		l.litter(500)
		time.Sleep(8 * time.Second)
		if n, _ := l.ordered(); n > 0 || !said() {
			t.Errorf("%d volumes compacted while an operator has switched that off; said: %t", n, said())
		}
		vacuum(false, false)
		vacuum(true, true)
		if said() {
			t.Error("it is said to be off")
		}
		l.within(time.Minute, "all volumes are compacted", func() bool { return l.compacted() == len(l.cat().Volumes()) })
	})
}
