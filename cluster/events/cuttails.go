package events

import (
	"fmt"
	"slices"

	"weedd/cluster"
	"weedd/volume"
)

// observeCutTails adds one event for each end of a log that was cut off although it had intact records. Most such records
// are unacknowledged writes that a power cut or a failover has interrupted, so the event warns only if they could not be kept.
func (l *Log) observeCutTails(n cluster.ViewNode) {
	topic := fmt.Sprintf("cut %s ", n.ID)
	for _, t := range n.CutTails {
		if t.Awaited {
			continue
		}
		l.Observe(topic+t.Path, "noted", func(string) cluster.Note {
			note := cluster.Note{Kind: cluster.EventCopy, Severity: cluster.SeverityInfo, Volumes: []volume.ID{t.Volume}, Nodes: []volume.NodeID{n.ID}}
			what := "after a crash, intact records were cut off behind a bad one"
			if t.Unshared {
				what = "records that the other copies lack were cut off, and are kept for a week"
			}
			what += "; unless files are missing or outdated, or deleted ones are back, they were never acknowledged. "
			repair := ""
			if volume.IsReserved(t.Collection) {
				repair = fmt.Sprintf("First give objects what they lack, with weedd s3 salvage --from %s, and go on only if that exits with 0. ", volume.ShellQuote(t.Path))
			}
			note.What = fmt.Sprintf("%s%sSave them with %s, and delete them with rm -r %s, all on", what, repair, t.ExportCommand(), volume.ShellQuote(t.Path))
			if t.Lost {
				note.Severity, note.What = cluster.SeverityWarn, what+"They could not be kept, because the disk was full on"
			}
			return note
		})
	}
	for path := range l.statesWithPrefix(topic) {
		if !slices.ContainsFunc(n.CutTails, func(t volume.CutTail) bool { return t.Path == path }) {
			l.Observe(topic+path, "", func(string) cluster.Note { return cluster.Note{} }) // so that the topic is forgotten
		}
	}
}
