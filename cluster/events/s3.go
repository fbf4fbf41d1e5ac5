package events

import (
	"fmt"

	"weedd/cluster"
	"weedd/cluster/catalog"
)

func (s *noteBuilder) describeMetadata(before, after catalog.Metadata) {
	switch {
	case before == after:
	case after.Store == "":
		s.addNote(cluster.EventS3, cluster.SeverityWarn, "The metadata of S3 was given up; S3 will start again empty")
	case after.IsOpen():
		s.addNote(cluster.EventS3, cluster.SeverityInfo, "The metadata of S3 is ready (store %s)", after.Store)
	case after.Opened:
		s.addNote(cluster.EventS3, cluster.SeverityWarn, "The metadata of S3 was recovered from node %s; the newest changes may be lost", after.Founder)
	default:
		s.addNote(cluster.EventS3, cluster.SeverityInfo, "The masters are creating the metadata of S3 (store %s)", after.Store)
	}
}

// ObserveS3 notes which master leads the metadata, and which masters vote there. s may be nil.
func (l *Log) ObserveS3(s *cluster.ViewS3) {
	if s == nil || !s.IsServed() {
		return
	}
	for _, m := range s.Members {
		if m.ID == s.Leader {
			l.Observe("names leader", m.Address, func(was string) cluster.Note {
				what := m.Address + " now leads the metadata of S3"
				if was != "" {
					what += ", replacing " + was
				}
				return cluster.Note{Kind: cluster.EventS3, Severity: cluster.SeverityInfo, What: what}
			})
		}
		if m.ID != "" && m.Alive {
			l.observeVote(m)
		}
	}
}

func (l *Log) observeVote(m cluster.NamesMember) {
	state, severity, format := "votes", cluster.SeverityInfo, "Master %s now votes on the metadata of S3"
	if !m.Voter {
		state, severity, format = "", cluster.SeverityWarn, "Master %s has lost its vote on the metadata of S3, and must catch up"
	}
	l.Observe("names member "+string(m.ID), state, func(string) cluster.Note {
		return cluster.Note{Kind: cluster.EventS3, Severity: severity, What: fmt.Sprintf(format, m.Address)}
	})
}
