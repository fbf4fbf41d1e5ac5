package leader_test

import (
	"fmt"
	"testing"
	"time"

	"weedd/cluster"
	"weedd/volume"
)

func TestASilentHostOfALargeClusterIsFoundWithoutGossip(t *testing.T) {
	in(t, func(t *testing.T) {
		l := grown(t, 1, "a", "b", "c")
		for i := range 10 {
			l.gossip(volume.NodeID(fmt.Sprint("master", i)), func(n *cluster.Node) { n.Roles = cluster.RoleMaster })
		}
		time.Sleep(time.Minute)
		lost := l.cat().Volumes()[0].Primary
		s := l.server(lost)
		l.mu.Lock()
		l.deaf[lost] = true
		l.mu.Unlock()
		s.mu.Lock()
		s.frozen = true
		s.mu.Unlock()
		l.within(2600*time.Millisecond, "others are the primaries", func() bool {
			return l.all(func(e *volume.Entry) bool { return e.Primary != lost })
		})
	})
}
