package events

import (
	"fmt"
	"slices"

	"weedd/cluster"
	"weedd/volume"
)

// observeCutTails adds one event for each end of a log that recovery has cut off although it had intact records. Most such
// records are unacknowledged writes that a power cut has interrupted, so the event warns only if they could not be kept.
func (l *Log) observeCutTails(n cluster.ViewNode) {
	const what = "after a crash, intact records were cut off behind a bad one; unless files are missing, they were never acknowledged. "
	topic := fmt.Sprintf("cut %s ", n.ID)
	for _, t := range n.CutTails {
		if t.Awaited {
			continue
		}
		l.Observe(topic+t.Path, "noted", func(string) cluster.Note {
			note := cluster.Note{Kind: cluster.EventCopy, Severity: cluster.SeverityInfo, Volumes: []volume.ID{t.Volume}, Nodes: []volume.NodeID{n.ID}}
			note.What = fmt.Sprintf(what+"Save them with weedd volume export %[1]s --volume %[2]d, and delete them with rm -r %[1]s, both on", volume.ShellQuote(t.Path), t.Volume)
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
