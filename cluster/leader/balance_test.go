package leader_test

import (
	"testing"
	"time"

	"weedd/volume"
)

// disks gives every node a disk of that size, and copies of 200 bytes.
func (l *lab) disks(size int64, nodes ...volume.NodeID) {
	for _, id := range nodes {
		s := l.server(id)
		s.mu.Lock()
		s.disk, s.size = size, 200
		s.mu.Unlock()
	}
}

func TestANewNodeTakesItsShareAndThenNothingMoves(t *testing.T) {
	inLong(t, func(t *testing.T) {
		l := grown(t, 1, "a", "b")
		l.disks(10_000, "a", "b")
		l.start("c")
		l.disks(10_000, "c")
		l.within(2*time.Minute, "c has its share", func() bool { return len(l.on("c")) >= 4 && l.whole() })
		time.Sleep(2 * leadsWait) // until it leads its share
		before := l.log.count()
		time.Sleep(2 * moveRest)
		if n := l.log.count() - before; n > 0 {
			t.Errorf("%d proposals while nothing is to be done", n)
		}
	})
}

// After a restart, others lead what the node led before. When all has been well for a
// while, it gets its share back, one volume after the other. Then no more are handed over.
func TestNodesComeToLeadEquallyManyVolumes(t *testing.T) {
	inLong(t, func(t *testing.T) {
		l := grown(t, 1, "a", "b", "c")
		l.kill("a")
		led := func() (n map[volume.NodeID]int) {
			n = map[volume.NodeID]int{}
			for _, e := range l.cat().Volumes() {
				n[e.Primary]++
			}
			return n
		}
		l.within(10*time.Second, "others lead", func() bool { return led()["a"] == 0 })
		l.start("a")
		time.Sleep(leadsWait / 2)
		if n := led(); n["a"] != 0 {
			t.Errorf("a leads again at once: %v", n)
		}
		l.within(2*leadsWait, "a leads its part", func() bool { n := led(); return n["a"] == 2 && n["b"] == 2 && n["c"] == 2 })
		before := l.log.count()
		time.Sleep(2 * moveRest)
		if n := l.log.count() - before; n > 0 {
			t.Errorf("%d proposals while nothing is to be done", n)
		}
	})
}

// The same values as in package leader.
const (
	leadsWait = time.Minute
	moveRest  = 10 * time.Minute
)
