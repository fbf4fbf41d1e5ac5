package leader

import (
	"cmp"
	"sync"
	"time"

	"weedd/cluster"
)

const (
	floatingUnheld  problemType = "floating-address-unheld"
	floatingShared  problemType = "floating-address-shared"
	floatingDiffers problemType = "floating-address-differs"
)

// floatingMoveTime is how long a floating address may have no holder, or several. keepalived leaves a
// frozen master within 8 s, and gossip takes some more to tell.
const floatingMoveTime = 15 * time.Second

// floatingMonitor times the floating addresses that have no holder, several, or a rival address. It is safe for
// concurrent use.
type floatingMonitor struct {
	mu         sync.Mutex
	wrongSince map[string]time.Time
}

// update notes since when each floating address has been wrong, and forgets those that are right. An address is right
// if the masters announce no other, and exactly one host holds it.
func (m *floatingMonitor) update(members []cluster.Node, now time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	since := map[string]time.Time{}
	addresses := cluster.FloatingAddresses(members)
	for _, f := range addresses {
		if len(f.Holders) != 1 || len(addresses) > 1 {
			since[f.Address] = cmp.Or(m.wrongSince[f.Address], now)
		}
	}
	m.wrongSince = since
}

// problems reports the floating addresses that have been wrong for longer than a move takes. These are only warnings,
// because an error would hold up the restarts by which a playbook repairs keepalived.
func (m *floatingMonitor) problems(addresses []cluster.ViewFloating, now time.Time) (out []cluster.ViewProblem) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, f := range addresses {
		switch {
		case now.Sub(cmp.Or(m.wrongSince[f.Address], now)) < floatingMoveTime: // keepalived may still be moving it
		case len(addresses) > 1: // all use one virtual router in VRRP, keepalived's protocol, so they conflict
			p := warnProblem(floatingDiffers,
				"the masters have different floating addresses, %s and %s: connections to both may break",
				addresses[0].Address, addresses[1].Address)
			p = withHeadline(p, "the floating addresses differ")
			return []cluster.ViewProblem{withFirstStep(p, "write the same master.floating_address on all masters, "+
				"and restart them one at a time; correct or remove /etc/weedd/floating.env where it has another")}
		case len(f.Holders) == 0:
			p := warnProblem(floatingUnheld, "the floating address %s: clients may not be able to connect", f)
			p = withHeadline(p, "the floating address has no holder")
			out = append(out, withFirstStep(p, "run systemctl enable --now weedd-floating on each master's host; "+
				"if that runs already, weedd doctor there names the cause"))
		case len(f.Holders) > 1:
			p := warnProblem(floatingShared, "the floating address %s: its clients' connections may break", f)
			p = withHeadline(p, "the floating address has several holders")
			out = append(out, withFirstStep(p, "let VRRP (IP protocol 112) pass between these hosts; "+
				"while a master has 0.5.0, also list all masters in /etc/weedd/floating.env on each"+
				cluster.Then+"run systemctl restart weedd-floating on each"))
		}
	}
	return out
}
