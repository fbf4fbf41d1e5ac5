package fix

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"

	"weedd/cluster"
	"weedd/volume"
)

// A missing node is a master or a volume server that is down.
type missing struct {
	id       cluster.NodeID // "" for a master that was never met
	name     string
	address  string // host:port
	isMaster bool

	hasNeighbour bool // another node runs on its host
	hasSuccessor bool // that node has its address, as after a new installation
}

func hostOf(address string) string {
	host, _, _ := net.SplitHostPort(address)
	return host
}

// shortName is what a person calls the node's host.
func (m missing) shortName() string { return cmp.Or(m.name, hostOf(m.address), string(m.id)) }

func (m missing) String() string {
	if m.name == "" || m.address == "" {
		return m.shortName()
	}
	return fmt.Sprintf("%s (%s)", m.name, hostOf(m.address))
}

// key is the same for the nodes that one answer covers.
func (m missing) key() string {
	if m.hasNeighbour || m.address == "" {
		return cmp.Or(string(m.id), m.address)
	}
	return hostOf(m.address)
}

// missingNodes returns the voting masters and the volume servers that are down, apart from those on a host's disks.
func missingNodes(v cluster.View) (nodes []missing) {
	running := map[string]bool{} // by host, and by address
	for _, m := range v.Masters {
		if m.Alive {
			running[hostOf(m.Address)], running[m.Address] = true, true
		} else if m.Voter {
			nodes = append(nodes, missing{id: m.ID, name: m.Name, address: m.Address, isMaster: true})
		}
	}
	for _, n := range v.Nodes {
		if n.Alive {
			running[hostOf(n.URL)], running[n.URL] = true, true
		} else {
			nodes = append(nodes, missing{id: n.ID, name: n.Name, address: n.URL})
		}
	}
	for i, m := range nodes {
		nodes[i].hasNeighbour = running[hostOf(m.address)]
		// Of a master that was never met, only the internal address is known, which the status has of no other.
		nodes[i].hasSuccessor = running[m.address] || m.id == "" && nodes[i].hasNeighbour
	}
	return slices.DeleteFunc(nodes, func(m missing) bool {
		_, isOnDisk := v.FindDisk(m.id)
		return isOnDisk || v.IsOnlyDisks()
	})
}

// names lists the hosts of the nodes.
func names(nodes []missing, name func(missing) string) (all []string) {
	for _, m := range nodes {
		all = append(all, name(m))
	}
	return sortedSet(all)
}

// askGone asks whether a node is gone for good, once for each host. If it is not, it notes what to do instead.
func (r *run) askGone(s step, m missing) error {
	if isGone, wasAsked := r.gone[m.key()]; wasAsked && isGone {
		return nil
	} else if wasAsked {
		return errWait
	}
	q := Question{Topic: IsHostGone, Remedy: s.Remedy, Node: m.id, Host: hostOf(m.address)}
	switch {
	case m.hasSuccessor:
		r.say("A weedd runs on %s, but it lacks the state of the one that was there before.", m)
		q.Topic, q.Text = IsStateGone, "Is that state gone for good, as after a new installation?"
	case m.hasNeighbour:
		q.Text = fmt.Sprintf("Is the weedd that was at %s gone for good?", m.address)
	default:
		q.Text = fmt.Sprintf("Is %s gone for good?", m)
	}
	err := r.askOrWait(q)
	r.gone[m.key()] = err == nil
	if errors.Is(err, errWait) {
		r.toDo("Bring %s back, and start weedd there. If weedd does not start, run weedd fix there.", m)
	}
	return err
}

// askAllGone returns nil if all the nodes are gone for good.
func (r *run) askAllGone(s step, nodes []missing) error {
	for _, m := range nodes {
		if err := r.askGone(s, m); err != nil {
			return err
		}
	}
	return nil
}

// giveUpNodes takes the nodes out of the cluster that are gone for good. That loses nothing by itself.
func (r *run) giveUpNodes(s step) error {
	nodes := s.nodesToGiveUp(r.view)
	if slices.ContainsFunc(nodes, func(m missing) bool { return !r.gone[m.key()] }) {
		hosts := names(nodes, missing.String)
		r.begin("%s %s down.", strings.Join(hosts, " and "), volume.Agree(len(hosts), "is", "are"))
		r.tellWhatIsUnreadable()
		r.say("A host that comes back catches up by itself. One that is gone for good must be taken out of the store.")
	}
	var gone []missing
	var waiting error
	for _, m := range nodes {
		switch err := r.askGone(s, m); {
		case err == nil:
			gone = append(gone, m)
		case errors.Is(err, errWait):
			waiting = err
		default:
			return err
		}
	}
	if len(gone) == 0 {
		return waiting
	}
	if err := r.lookAgain(s); err != nil {
		return err
	}
	var failure error
	for _, m := range gone {
		args := []string{"drain", string(m.id)}
		if m.isMaster {
			args = []string{"master", "remove", string(m.id)}
		}
		failure = errors.Join(failure, r.changeQuietly(args...))
		r.noteGivenUp(m)
	}
	if waiting != nil {
		r.look()
	}
	return cmp.Or(waiting, failure)
}

// nodesToGiveUp returns the masters of the step, and then its volume servers.
func (s step) nodesToGiveUp(v cluster.View) (nodes []missing) {
	down := missingNodes(v)
	for _, p := range s.problems {
		for _, id := range slices.Concat(p.Remedy.Masters, p.Remedy.Nodes) {
			isMaster := slices.Contains(p.Remedy.Masters, id)
			m := missing{address: p.About, isMaster: isMaster} // a master without a node id is known only by its address
			isIt := func(d missing) bool {
				return d.isMaster == isMaster && (d.id == id || d.id == "" && d.address == p.About)
			}
			if i := slices.IndexFunc(down, isIt); i >= 0 {
				m = down[i]
			}
			m.id = id
			nodes = append(nodes, m)
		}
	}
	return nodes
}

// noteGivenUp notes what follows from the loss of a host.
func (r *run) noteGivenUp(m missing) {
	if m.hasNeighbour {
		return
	}
	r.toDo("Never start weedd on the old %s again, unless you have emptied its /var/lib/weedd. Keep its data disks.", m.shortName())
	r.needsHosts = true
}
