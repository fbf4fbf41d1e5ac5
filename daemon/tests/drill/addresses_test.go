//go:build e2e

package drill

import (
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"time"

	"weedd/cluster"
	"weedd/volume"
)

// This file has the steps in which addresses pass from one host to another (R28).

// checkIdentity fails if a host is taken for another one, or is not recognized.
const checkIdentity = "identity"

// fixedSeeds is how many seeds make drill runs. Their stories stay as they were measured.
const fixedSeeds = 60

// addAddresses moves addresses in a third of the further seeds, half of them with names.
func addAddresses(seed uint64, s story) story {
	if seed <= fixedSeeds || seed%3 != 1 {
		return s
	}
	r, hosts := rand.New(rand.NewPCG(seed, 8)), strings.Count(s.shape.hosts, ",")+1
	s.shape.names = r.IntN(2) == 0
	first := 0
	if s.shape.small { // see addSmallDisks
		first = 2
	}
	for range 1 + r.IntN(3) {
		next := step{verb: oneOf(r, "swap-addresses", "rotate-addresses", "take-address", "wipe-and-move"), host: r.IntN(hosts + 1), pick: r.IntN(1000)}
		next.lasts = oneOf(r, 100*time.Millisecond, time.Second, 8*time.Second)
		s.steps = insertStep(r, s.steps, first+r.IntN(len(s.steps)-first+1), next)
	}
	return s
}

// other returns a host that is not h; nil if there is none.
func (w *world) other(h *host, pick int) *host {
	others := slices.DeleteFunc(w.present(), func(o *host) bool { return o == h })
	if len(others) == 0 {
		return nil
	}
	return choose(pick, others...)
}

// move ends the hosts, as planned or not, and gives them those addresses.
func (w *world) move(hosts []*host, ips []netip.Addr, planned bool) {
	for _, h := range hosts {
		w.blame(stopped | died | partitioned)
		if planned {
			h.stop()
		}
		h.kill()
		w.net.Host(h.ip).PowerOff()
	}
	for i, h := range hosts {
		h.ip = ips[i]
	}
	w.announce()
}

// rotate gives each host the address of the next one, and starts them one after another.
func (w *world) rotate(hosts []*host, s step) {
	var ips []netip.Addr
	for i := range hosts {
		ips = append(ips, hosts[(i+1)%len(hosts)].ip)
	}
	w.move(hosts, ips, s.pick%2 == 0)
	for i, h := range hosts {
		w.startLater(time.Duration(i)*s.lasts, h)
	}
}

func swapAddresses(w *world, h *host, s step) {
	if other := w.other(h, s.pick/2); other != nil {
		w.rotate([]*host{h, other}, s)
	}
}

func rotateAddresses(w *world, _ *host, s step) { w.rotate(w.present(), s) }

// takeAddress starts another host at the address of h, which returns later at a new one. Meanwhile
// h must keep its copies and its vote.
func takeAddress(w *world, h *host, s step) {
	taker := w.other(h, s.pick/2)
	if taker == nil {
		return
	}
	id := cluster.NodeID(h.nodeID())
	before, _ := w.operator.status()
	mustKeepCopies := hasCopies(before, id) && w.shape.repairAfter > time.Minute && !w.chapter.has(^moved)
	w.move([]*host{h, taker}, []netip.Addr{w.newIP(), h.ip}, s.pick%2 == 0)
	taker.start()
	w.sleep(noticeTime)
	if after, ok := w.identityView(); ok {
		if hasMaster(before, id) && !hasMaster(after, id) {
			w.fail(checkIdentity, "%s is no master any more, since %s has its address", h, taker)
		}
		replaced := slices.ContainsFunc(after.Nodes, func(n cluster.ViewNode) bool { return n.ID == id && n.ReplacedBy != "" })
		if replaced || mustKeepCopies && !hasCopies(after, id) {
			w.fail(checkIdentity, "%s counts as replaced, since %s has its address", h, taker)
		}
	}
	w.startLater(s.lasts, h)
}

// wipeAndMove installs h anew at another address. With a name it must succeed its old id.
func wipeAndMove(w *world, h *host, s step) {
	old, calm := cluster.NodeID(h.nodeID()), !w.chapter.has(^(operated | moved))
	w.blame(died | partitioned | damaged | stateLost)
	wipeHost(w, h, s)
	w.move([]*host{h}, []netip.Addr{w.newIP()}, false)
	if !w.shape.names || !calm {
		return
	}
	w.sleep(s.lasts + noticeTime)
	view, _ := w.operator.status()
	waitsForIt := slices.ContainsFunc(view.Nodes, func(n cluster.ViewNode) bool { return n.ID == old && n.ReplacedBy == "" })
	if view.Leader.Address != "" && (hasMaster(view, old) || waitsForIt) {
		w.fail(checkIdentity, "%s has not succeeded its old id %s", h, old)
	}
}

// identityView returns the leader's view, unless there is none, or a host may have had a new id.
func (w *world) identityView() (cluster.View, bool) {
	view, _ := w.operator.status()
	return view, view.Leader.Address != "" && !w.chapter.has(stateLost|restored) // no excuse: such a host rightly has another id
}

// hasCopies reports whether the node has a copy that does not expire.
func hasCopies(view cluster.View, id cluster.NodeID) bool {
	return slices.ContainsFunc(view.Volumes, func(v cluster.ViewVolume) bool {
		holds := slices.ContainsFunc(v.Copies, func(c cluster.ViewCopy) bool { return c.Node == id })
		return holds && v.Entry.Spec.TTL == volume.TTL{}
	})
}

func hasMaster(view cluster.View, id cluster.NodeID) bool {
	return slices.ContainsFunc(view.Masters, func(m cluster.ViewMaster) bool { return m.ID == id })
}
