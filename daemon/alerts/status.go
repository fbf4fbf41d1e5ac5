package alerts

import (
	"slices"

	"weedd/cluster"
)

// Status is what a Watcher sees at one time.
type Status struct {
	Health    string
	Problems  []cluster.ViewProblem
	HasLeader bool
	// IsComplete says that no problem is missing for lack of a leader, so that absent ones can end.
	IsComplete bool
	// Leads says that this is the leading master, which sends the heartbeat.
	Leads bool
	// Turn is how many others may send a message before this one does.
	Turn int
}

// StatusOf returns the status for the master self. hasLeader says that v is the view of a leader.
func StatusOf(v cluster.View, hasLeader bool, self cluster.NodeID) Status {
	s := Status{Health: v.Health(), Problems: v.Problems, HasLeader: hasLeader}
	s.IsComplete = hasLeader && !v.S3.LacksLeader()
	s.Leads = hasLeader && v.Leader.ID == self
	if s.Leads {
		return s
	}
	s.Turn = 1
	for _, m := range v.Masters {
		if m.Alive && m.ID < self && m.ID != v.Leader.ID {
			s.Turn++
		}
	}
	if !hasLeader && !slices.ContainsFunc(s.Problems, isNoLeader) {
		s.Problems = append(slices.Clone(s.Problems), cluster.ViewProblem{
			Type: cluster.ProblemNoLeader, Severity: cluster.SeverityError, What: "no leading master answers",
			First: "weedd doctor on each master checks the disks and the network",
		})
	}
	if !hasLeader {
		s.Health = "no master leads"
	}
	return s
}

func isNoLeader(p cluster.ViewProblem) bool { return p.Type == cluster.ProblemNoLeader }
