package events

import (
	"fmt"
	"slices"

	"weedd/cluster"
	"weedd/cluster/catalog"
	"weedd/volume"
)

// describeCommand describes what a command has changed. Changes that read the same are one
// note, however many volumes they concern.
func describeCommand(before, after *catalog.Catalog, cmd catalog.Command) []cluster.Note {
	s := noteBuilder{}
	switch {
	case cmd.Found != nil && before.ClusterID() != after.ClusterID():
		s.addNote(cluster.EventLeader, cluster.SeverityInfo, "The masters created cluster %s", after.ClusterID())
	case cmd.Grow != nil:
		for _, e := range after.Volumes()[len(before.Volumes()):] {
			s.addVolumeNote(e.Volume, cluster.EventVolume, cluster.SeverityInfo, "created"+inCollection(e.Spec.Collection)+" on", volume.NodesOf(e.InSync)...)
		}
	case cmd.Change != nil:
		for _, ch := range cmd.Change.Changes {
			old, _ := before.Volume(ch.Next.Volume)
			if next, _ := after.Volume(ch.Next.Volume); old != next {
				s.describeChange(old, next, ch.Lost)
			}
		}
	case cmd.Delete != nil:
		s.describeDeletion(before, after, *cmd.Delete)
	case cmd.Adopt != nil:
		if e, there := after.Volume(cmd.Adopt.Volume); there {
			if old, _ := before.Volume(e.Volume); old != e {
				s.addVolumeNote(e.Volume, cluster.EventVolume, cluster.SeverityInfo, "adopted from SeaweedFS's files on", volume.NodesOf(e.InSync)...)
			}
		}
	case cmd.Drain != nil && len(before.Drains()) != len(after.Drains()):
		end := "is being drained: its volumes move elsewhere"
		if cmd.Drain.Undo {
			end = "is no longer being drained"
		}
		n := s.addNote(cluster.EventDrain, cluster.SeverityInfo, "%s %s", describePlace(cmd.Drain.Node, cmd.Drain.Dir), end)
		n.Nodes = []volume.NodeID{cmd.Drain.Node}
	case cmd.TakeOver != nil:
		for _, v := range cmd.TakeOver.Volumes {
			if old, _ := before.Volume(v.Entry.Volume); old == nil && len(after.Volumes()) > len(before.Volumes()) {
				s.addVolumeNote(v.Entry.Volume, cluster.EventVolume, cluster.SeverityWarn, "taken over from an earlier cluster on", v.Entry.Primary)
			}
		}
	case cmd.PrepareRestore != nil:
		if before.Ceiling() != after.Ceiling() || before.MaxVolume() != after.MaxVolume() {
			s.addNote(cluster.EventVolume, cluster.SeverityInfo, "New file ids skip ahead, past those in a backup of cluster %s", cmd.PrepareRestore.Cluster)
		}
	case cmd.Restore != nil:
		for _, v := range cmd.Restore.Volumes {
			old, _ := before.Volume(v.Volume)
			if e, _ := after.Volume(v.Volume); e != old {
				s.addVolumeNote(e.Volume, cluster.EventVolume, cluster.SeverityInfo, "being restored from a backup"+inCollection(e.Spec.Collection)+" on", volume.NodesOf(e.InSync)...)
			}
		}
	case cmd.Replicate != nil:
		s.describeReplication(before, after, *cmd.Replicate)
	case cmd.Metadata != nil:
		s.describeMetadata(before.Metadata(), after.Metadata())
	}
	for i, n := range s.notes {
		s.notes[i] = normalized(n)
	}
	return s.notes
}

// noteBuilder collects the notes about one command.
type noteBuilder struct{ notes []cluster.Note }

func (s *noteBuilder) addNote(kind, severity, format string, args ...any) *cluster.Note {
	s.notes = append(s.notes, cluster.Note{Kind: kind, Severity: severity, What: fmt.Sprintf(format, args...)})
	return &s.notes[len(s.notes)-1]
}

// addVolumeNote adds what happened to a volume. The nodes end the sentence. If a note already says the same of
// other volumes, the volume and the nodes are added to that.
func (s *noteBuilder) addVolumeNote(id volume.ID, kind, severity, what string, nodes ...volume.NodeID) {
	n := cluster.Note{Kind: kind, Severity: severity, What: what, Volumes: []volume.ID{id}, Nodes: nodes}
	for i, old := range s.notes {
		if old.Kind == kind && old.Severity == severity && old.What == what && len(old.Volumes) > 0 {
			s.notes[i].Volumes = append(old.Volumes, id)
			s.notes[i].Nodes = append(old.Nodes, nodes...)
			return
		}
	}
	s.notes = append(s.notes, n)
}

// describeChange describes how the entry of a volume has changed.
func (s *noteBuilder) describeChange(old, next *volume.Entry, promoted bool) {
	id := next.Volume
	about := func(severity, what string, nodes ...volume.NodeID) {
		s.addVolumeNote(id, cluster.EventVolume, severity, what, nodes...)
	}
	switch {
	case promoted:
		about(cluster.SeverityWarn, "data that only other copies had is lost; promoted the copy on", next.Primary)
		return
	case old.Unsure && !next.Unsure:
		about(cluster.SeverityInfo, "in use again after the masters were recovered, with the primary on", next.Primary)
		return
	case old.Restoring != nil && next.Restoring == nil:
		about(cluster.SeverityInfo, "restored from a backup, and in use")
		return
	}
	s.describeCopies(old, next)
	if next.Generation != old.Generation {
		about(cluster.SeverityInfo, "compacted")
	}
	if old.Form != next.Form {
		switch next.Form {
		case volume.FormShards:
			about(cluster.SeverityInfo, "marked to be kept in shards")
		case volume.FormPlain:
			about(cluster.SeverityInfo, "marked to be kept as whole copies")
		}
	}
	if what := describeCodingChange(old.Coding, next.Coding); what != "" {
		about(cluster.SeverityInfo, what)
	}
	if old.State == next.State || old.State == volume.StateNew {
		return
	}
	switch next.State {
	case volume.StateReadOnly:
		about(cluster.SeverityWarn, "now read-only")
	case volume.StateNoRoom:
		about(cluster.SeverityWarn, "closed to new files for now")
	case volume.StateFull:
		if old.State == volume.StateReadOnly {
			about(cluster.SeverityInfo, "writable again")
			return
		}
		about(cluster.SeverityInfo, "full; new files go to other volumes")
	case volume.StateOpen:
		about(cluster.SeverityInfo, "open for new files again")
	case volume.StateExpired:
		if next.Spec.TTL.IsZero() {
			about(cluster.SeverityInfo, "closed to free its slots")
			return
		}
		about(cluster.SeverityInfo, "all files have expired")
	}
}

// describeCopies describes which nodes now hold a volume or no longer do, and which one is its
// primary.
func (s *noteBuilder) describeCopies(old, next *volume.Entry) {
	about := func(severity, what string, nodes ...volume.NodeID) {
		if len(nodes) > 0 {
			s.addVolumeNote(next.Volume, cluster.EventCopy, severity, what, nodes...)
		}
	}
	were, are := slices.Concat(old.InSync, old.Joining), slices.Concat(next.InSync, next.Joining)
	created, removed := without(are, were), without(were, are)
	leaving := without(next.Leaving, old.Leaving)
	switch {
	case len(created) > 0 && next.Coding != nil && old.Coding == nil: // reported together with the shards
	case len(created) > 0 && len(leaving) > 0 && leaving[0].Node == created[0].Node:
		about(cluster.SeverityInfo, "moving to another disk of", volume.NodesOf(created)...)
	case len(created) > 0 && len(leaving) > 0:
		about(cluster.SeverityInfo, fmt.Sprintf("moving from node %s to", leaving[0].Node), volume.NodesOf(created)...)
	case len(created) > 0:
		about(cluster.SeverityInfo, "creating a copy on", volume.NodesOf(created)...)
	case len(removed) > 0 && len(next.InSync) < next.Copies():
		about(cluster.SeverityWarn, "lost the copy on", volume.NodesOf(removed)...)
	}
	about(cluster.SeverityInfo, "the copy is complete on", volume.NodesOf(without(next.InSync, old.InSync))...)
	if next.Primary != old.Primary {
		about(cluster.SeverityInfo, fmt.Sprintf("primary changed from node %s to", old.Primary), next.Primary)
		return
	}
	var behind []volume.Holder
	for _, h := range next.Joining {
		if slices.Contains(old.InSync, h) {
			behind = append(behind, h)
		}
	}
	about(cluster.SeverityInfo, "writes continue without the copy on", volume.NodesOf(behind)...)
}

// describeCodingChange describes a step into shards, or out of them; "" for none.
func describeCodingChange(old, next *volume.Coding) string {
	switch {
	case old == nil && next == nil:
	case old == nil:
		return fmt.Sprintf("converting to %d+%d shards", next.Data, next.Parity)
	case next == nil:
		return "back in whole copies; the shards are dropped"
	case old.Stage != next.Stage && next.Stage == volume.CodingDone:
		return "all shards are complete and replace the whole copies"
	case old.Stage != next.Stage && next.Stage == volume.CodingPlain:
		return "converting from shards back to whole copies"
	}
	return ""
}

// describeDeletion describes deleted volumes.
func (s *noteBuilder) describeDeletion(before, after *catalog.Catalog, cmd catalog.Delete) {
	left := map[string]bool{}
	for _, name := range after.Collections() {
		left[name] = true
	}
	for _, id := range cmd.Volumes {
		e, there := before.Volume(id)
		switch {
		case !there:
		case e.Restoring != nil:
			s.addVolumeNote(id, cluster.EventVolume, cluster.SeverityWarn, "deleted before the restore had ended")
		case cmd.Forget:
			s.addVolumeNote(id, cluster.EventVolume, cluster.SeverityError, "forgotten: no copy is left, and the data is lost")
		case e.State == volume.StateNew:
			s.addVolumeNote(id, cluster.EventVolume, cluster.SeverityInfo, "deleted before first use")
		case e.State == volume.StateExpired && e.Spec.TTL.IsZero():
			s.addVolumeNote(id, cluster.EventVolume, cluster.SeverityInfo, "deleted: it had no files")
		case e.State == volume.StateExpired || e.Spec.TTL != (volume.TTL{}) && left[e.Spec.Collection]:
			s.addVolumeNote(id, cluster.EventVolume, cluster.SeverityInfo, "deleted: all files have expired")
		case left[e.Spec.Collection]:
			s.addVolumeNote(id, cluster.EventVolume, cluster.SeverityInfo, "deleted")
		default:
			s.addVolumeNote(id, cluster.EventVolume, cluster.SeverityInfo, "deleted with the whole collection"+quoted(e.Spec.Collection))
		}
	}
}

func (s *noteBuilder) describeReplication(before, after *catalog.Catalog, cmd catalog.Replicate) {
	switch {
	case slices.Equal(before.Replications(), after.Replications()):
	case cmd.Undo:
		s.addNote(cluster.EventVolume, cluster.SeverityInfo, "New volumes%s get the default replication again", inCollection(cmd.Collection))
	default:
		s.addNote(cluster.EventVolume, cluster.SeverityInfo, "New volumes%s now get replication %s", inCollection(cmd.Collection), cmd.Placement)
	}
	for _, e := range after.Volumes() {
		if old, there := before.Volume(e.Volume); there && old.Spec.Placement != e.Spec.Placement {
			s.addVolumeNote(e.Volume, cluster.EventVolume, cluster.SeverityInfo, fmt.Sprintf("replication is now %s instead of %s", e.Spec.Placement, old.Spec.Placement))
		}
	}
}

func without(a, b []volume.Holder) []volume.Holder {
	return slices.DeleteFunc(slices.Clone(a), func(h volume.Holder) bool { return slices.Contains(b, h) })
}

func describePlace(node volume.NodeID, dir string) string {
	if dir == "" {
		return fmt.Sprintf("node %s", node)
	}
	return fmt.Sprintf("%q on node %s", dir, node)
}

func inCollection(collection string) string {
	if collection == "" {
		return ""
	}
	return " in collection" + quoted(collection)
}

func quoted(collection string) string {
	if collection == "" {
		return ""
	}
	return fmt.Sprintf(" %q", collection)
}
