package events

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"weedd/cluster"
	"weedd/volume"
)

// The states of a server in Note.State.
const (
	stateUp       = "here"
	stateAway     = "away"
	stateStopped  = "stopped"  // as planned
	stateReplaced = "replaced" // by its successor
)

// ObserveLeader notes which master leads, if that has changed.
func (l *Log) ObserveLeader(address string) {
	l.Observe("leader", address, func(was string) cluster.Note {
		what := fmt.Sprintf("%s is now the leading master", address)
		if was != "" {
			what += ", replacing " + was
		}
		return cluster.Note{Kind: cluster.EventLeader, Severity: cluster.SeverityInfo, What: what}
	})
}

// ObserveServers notes what has changed about the servers, as the leader sees them.
func (l *Log) ObserveServers(nodes []cluster.ViewNode, masters []cluster.ViewMaster) {
	addresses := map[volume.NodeID]string{}
	for _, n := range nodes {
		addresses[n.ID] = n.URL
	}
	l.RecordAddresses(addresses)
	for _, n := range nodes {
		l.observeNode(n)
	}
	for _, m := range masters {
		if m.ID == "" {
			continue // this leader has not met it yet
		}
		l.observeServer("master "+string(m.ID), "Master "+m.Address, serverState(m.Alive, m.Stopped, false), cluster.Note{Kind: cluster.EventLeader})
	}
}

func serverState(alive, planned, succeeded bool) string {
	switch {
	case alive:
		return stateUp
	case succeeded:
		return stateReplaced
	case planned:
		return stateStopped
	}
	return stateAway
}

// observeServer notes that a server has come up or gone down, if its state has changed. about is its topic,
// and name what the sentence calls it. n has the kind and the nodes of the note.
func (l *Log) observeServer(about, name, state string, n cluster.Note) {
	l.Observe(about, state, func(was string) cluster.Note {
		n.Severity = cluster.SeverityInfo
		switch {
		case state == stateReplaced:
			n.Severity, n.What = cluster.SeverityWarn, name+" has come back as a new node, without its data directory"
		case state == stateStopped:
			n.What = name + " was stopped as planned"
		case state == stateAway && (was == stateStopped || was == stateReplaced):
			return cluster.Note{} // a new leader does not know why it is down
		case state == stateAway:
			n.Severity, n.What = cluster.SeverityError, name+" is down"
		case was == "":
			n.What = name + " is up"
		default:
			n.What = name + " is back"
		}
		return n
	})
}

// observeNode notes changes of a volume server: whether it is up, its version, and the state of
// its disks.
func (l *Log) observeNode(n cluster.ViewNode) {
	name := fmt.Sprintf("node %s", n.ID)
	l.observeServer("node "+string(n.ID), name, serverState(n.Alive, n.Stopped, n.ReplacedBy != ""), cluster.Note{Kind: cluster.EventNode, Nodes: []volume.NodeID{n.ID}})
	if !n.Alive || n.Unheard() {
		return
	}
	l.observeCutTails(n)
	if n.Version != "" {
		l.Observe("version "+string(n.ID), n.Version, func(was string) cluster.Note {
			if was == "" {
				return cluster.Note{}
			}
			return cluster.Note{Kind: cluster.EventNode, Severity: cluster.SeverityInfo, Nodes: []volume.NodeID{n.ID}, What: fmt.Sprintf("%s now runs weedd %s instead of %s", name, cluster.VersionText(n.Version), cluster.VersionText(was))}
		})
	}
	for _, d := range n.Disks {
		state := ""
		switch {
		case d.Missing:
			state = "missing"
		case d.Full:
			state = "full"
		case d.Fenced != "":
			state = "fenced"
		}
		l.Observe("disk "+string(n.ID)+" "+d.Dir, state, func(string) cluster.Note {
			note := cluster.Note{Kind: cluster.EventDisk, Severity: cluster.SeverityError, Nodes: []volume.NodeID{n.ID}, What: name + ": " + d.Trouble()}
			switch state {
			case "":
				note.Severity, note.What = cluster.SeverityInfo, fmt.Sprintf("%s: %s is in use again", name, d.Dir)
			case "full":
				note.Severity = cluster.SeverityWarn
			}
			return note
		})
	}
}

// ObserveExpiry notes that certificates of a master expire soon.
func (l *Log) ObserveExpiry(master, section string, until time.Time) {
	l.Observe("certificates "+master+" "+section, until.UTC().Format(time.RFC3339), func(string) cluster.Note {
		return cluster.Note{Kind: cluster.EventProblem, Severity: cluster.SeverityWarn,
			What: fmt.Sprintf("Master %s: the certificates under [%s] expire on %s; replace their files", master, section, until.UTC().Format(time.DateOnly))}
	})
}

// hasOwnEvent matches problems that have events of their own, or follow from such events.
var hasOwnEvent = regexp.MustCompile(`^(volume server|disk) .* (is down|is down and drained|is down after a planned stop|was replaced .*|is not ready|has not reported to this leader yet: .*)$` +
	`|^(volume server|disk) .*: .* (cannot be used|accepts no new files|accepts no writes)` +
	`|^a certificate of .* expires soon` +
	`|^(the )?master .* (is down|is down after a planned stop|has not been seen by this leader yet)$` +
	`|^(volume server|master) .* is down.*; if it is permanently lost, `)

// ObserveProblems notes the problems in v that have begun or ended, the drains that are done, and repairs of
// damaged records. before are the problems of the last call. A problem counts only if both have it, and has
// ended only if neither has.
func (l *Log) ObserveProblems(before []cluster.ViewProblem, v cluster.View) {
	were, are, known := notableByKind(before), notableByKind(v.Problems), l.statesWithPrefix("problem ")
	for kind, p := range are {
		if were[kind].What != "" && known[kind] == "" {
			l.Observe("problem "+kind, p.What, func(string) cluster.Note {
				return cluster.Note{Kind: cluster.EventProblem, Severity: p.Severity, What: capitalize(p.What)}
			})
		}
	}
	for kind, what := range known {
		if were[kind].What == "" && are[kind].What == "" {
			l.Observe("problem "+kind, "", func(string) cluster.Note {
				return cluster.Note{Kind: cluster.EventProblem, Severity: cluster.SeverityInfo, What: "Resolved: " + what}
			})
		}
	}
	for _, d := range v.Drains {
		state := ""
		if d.Done {
			state = "done"
		}
		l.Observe("drain "+string(d.Node)+" "+d.Dir, state, func(string) cluster.Note {
			if !d.Done {
				return cluster.Note{}
			}
			return cluster.Note{Kind: cluster.EventDrain, Severity: cluster.SeverityInfo, Nodes: []volume.NodeID{d.Node}, What: describePlace(d.Node, d.Dir) + " is drained and can be removed"}
		})
	}
	for _, vol := range v.Volumes {
		for _, c := range vol.Copies {
			if c.Report != nil && c.Report.Mended > 0 {
				l.observeRepairs(vol.Entry.Volume, c)
			}
		}
	}
}

func (l *Log) observeRepairs(id volume.ID, c cluster.ViewCopy) {
	l.Observe(fmt.Sprintf("mended %d %s", id, c.Node), strconv.Itoa(c.Report.Mended), func(was string) cluster.Note {
		if n, _ := strconv.Atoi(was); n > c.Report.Mended {
			return cluster.Note{} // its process counts from its own start
		}
		return cluster.Note{Kind: cluster.EventCopy, Severity: cluster.SeverityWarn, Volumes: []volume.ID{id}, Nodes: []volume.NodeID{c.Node},
			What: "damaged records were repaired from another copy; the damage was on"}
	})
}

// notableByKind returns the first problem of each kind that deserves an event. It leaves out mere information,
// warnings about single volumes, and problems that have events of their own.
func notableByKind(problems []cluster.ViewProblem) map[string]cluster.ViewProblem {
	out := map[string]cluster.ViewProblem{}
	for _, p := range problems {
		degraded := p.Severity != cluster.SeverityError && strings.HasPrefix(p.What, "volume ") && !strings.HasPrefix(p.What, "volume server ")
		notable := p.Severity != cluster.SeverityInfo && !degraded && !hasOwnEvent.MatchString(p.What)
		if _, again := out[p.Kind()]; notable && !again {
			out[p.Kind()] = p
		}
	}
	return out
}

// statesWithPrefix returns the states of the topics that begin with word and have one.
func (l *Log) statesWithPrefix(word string) map[string]string {
	l.mu.Lock()
	defer l.mu.Unlock()
	out := map[string]string{}
	for about, t := range l.topics {
		if kind, is := strings.CutPrefix(about, word); is && t.State != "" {
			out[kind] = t.State
		}
	}
	return out
}

func capitalize(text string) string { return strings.ToUpper(text[:1]) + text[1:] }
