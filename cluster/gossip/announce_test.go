package gossip

import (
	"testing"
	"time"

	"weedd/cluster"
	"weedd/volume/base/vnet/faultnet"
)

func TestAChangeThatWasMissedIsAnnouncedAgain(t *testing.T) {
	inBubble(t, func(t *testing.T, network *faultnet.Network, host *faultnet.Host) {
		// No probes: one that fails would make the node announce itself, too.
		a := open(t, Options{Net: host, Self: node(1), ProbeEvery: time.Hour})
		b := open(t, Options{Net: host, Self: node(2), ProbeEvery: time.Hour}, a)
		sees(t, a, 1, 2)
		for _, ready := range []bool{true, false, true, false} {
			network.SetLink(host.IP(), host.IP(), faultnet.Link{Delay: time.Millisecond, Cut: true})
			a.SetSelf(func(n *cluster.Node) { n.Ready = ready })
			time.Sleep(500 * time.Millisecond) // the first announcement has ended
			network.SetLink(host.IP(), host.IP(), faultnet.Link{Delay: time.Millisecond})
			time.Sleep(2 * time.Second)
			if n, _ := b.Node(node(1).ID); n.Ready != ready {
				t.Errorf("the other node has missed the change to ready = %t", ready)
			}
		}
	})
}

func TestALeaveCountsAsPlannedWithoutAnEarlierAnnouncement(t *testing.T) {
	inBubble(t, func(t *testing.T, _ *faultnet.Network, host *faultnet.Host) {
		a := open(t, Options{Net: host, Self: node(1)})
		for _, isPlanned := range []bool{true, false} { // the farewell of the first process must not count for the second
			b := open(t, Options{Net: host, Self: node(2)}, a)
			sees(t, a, 1, 2)
			if isPlanned {
				if err := b.Leave(t.Context()); err != nil {
					t.Fatal(err)
				}
			}
			if err := b.Close(); err != nil {
				t.Fatal(err)
			}
			sees(t, a, 1)
			if n, _ := a.Node(node(2).ID); n.Stopping != isPlanned {
				t.Errorf("planned: %t, but the other node knows %+v", isPlanned, n)
			}
			time.Sleep(time.Second) // the next process has another start
		}
	})
}
