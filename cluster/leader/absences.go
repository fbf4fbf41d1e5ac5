package leader

import (
	"sync"
	"time"

	"weedd/cluster"
	"weedd/volume"
)

// longAbsence is how long a host is down before the status says how to give it up. A reboot
// takes less.
const longAbsence = 5 * time.Minute

// absences times the nodes that gossip does not see. It is safe for concurrent use.
type absences struct {
	mu          sync.Mutex
	lastAliveAt map[volume.NodeID]time.Time // when each was last alive
}

func (a *absences) noteAlive(members []cluster.Node, now time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, n := range members {
		if n.Alive {
			a.lastAliveAt[n.ID] = now
		}
	}
}

// longAbsent says for each volume server and master of v whether gossip has not seen it for longAbsence. It leaves
// out the nodes on a host's disks, which are given up by other commands. It returns nil while the term is too young
// to know.
func (a *absences) longAbsent(v *cluster.View, termBegan, now time.Time) map[volume.NodeID]bool {
	if now.Sub(termBegan) < longAbsence {
		return nil
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	absent := map[volume.NodeID]bool{}
	for _, n := range v.Nodes {
		absent[n.ID] = now.Sub(a.lastAliveAt[n.ID]) >= longAbsence
	}
	for _, m := range v.Masters {
		absent[m.ID] = now.Sub(a.lastAliveAt[m.ID]) >= longAbsence
	}
	for _, d := range v.Disks.Members() {
		delete(absent, d.Node)
	}
	return absent
}

// withGiveUpHint adds to p the command that gives up the node called name, in case it never returns.
func withGiveUpHint(p cluster.ViewProblem, command, name string) cluster.ViewProblem {
	p.What += "; if it is permanently lost, run " + command + " " + volume.ShellQuote(name)
	return p
}
