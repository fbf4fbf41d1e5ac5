package s3cmd

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"weedd/cluster"
	"weedd/daemon/cli/command"
	"weedd/volume"
)

// garbageSum adds up the deleted data of some volumes, in one copy.
type garbageSum struct {
	first   volume.ID
	volumes int
	bytes   int64
}

func (s garbageSum) plus(id volume.ID, bytes int64) garbageSum {
	return garbageSum{first: cmp.Or(s.first, id), volumes: s.volumes + 1, bytes: s.bytes + bytes}
}

// describeCompaction says what a compaction has freed, and what waits. The views list the volumes of S3.
// lacksRoom says that a volume has not fitted, after which the leader skips the others that would not.
func describeCompaction(before, after cluster.View, lacksRoom bool) (lines []string) {
	earlier := map[volume.ID]cluster.ViewVolume{}
	for _, vol := range before.Volumes {
		earlier[vol.Entry.Volume] = vol
	}
	var freed garbageSum
	leftShards := 0
	waiting := map[string]garbageSum{} // by the reason
	for _, vol := range after.Volumes {
		id := vol.Entry.Volume
		was, existed := earlier[id]
		switch garbage := vol.Sum().Garbage; {
		case existed && vol.Entry.Generation != was.Entry.Generation:
			// The reports lag: the first may lack the last deletions, and the second may be of the old files.
			freed = freed.plus(id, max(was.Sum().Garbage, was.Sum().Size-vol.Sum().Size))
			if was.Entry.Coding != nil && vol.Entry.Coding == nil {
				leftShards++
			}
		case garbage > 0:
			why := whyNotCompacted(vol, lacksRoom, isOnFullDisk(after, vol))
			waiting[why] = waiting[why].plus(id, garbage)
		}
	}
	lines = append(lines, fmt.Sprintf("freed %s of deleted data in %s", command.FormatBytes(freed.bytes), volume.Count(freed.volumes, "volume")))
	if leftShards > 0 {
		lines = append(lines, fmt.Sprintf("in whole copies for now, which take more space than the shards did: %s", volume.Count(leftShards, "volume")))
	}
	for _, why := range slices.Sorted(maps.Keys(waiting)) {
		w := waiting[why]
		lines = append(lines, fmt.Sprintf("not freed: %s in %s, beginning with volume %d: %s", command.FormatBytes(w.bytes), volume.Count(w.volumes, "volume"), w.first, why))
	}
	if after.S3 != nil && after.S3.Contents != nil && after.S3.Contents.GarbageBytes > 0 {
		objects := after.S3.Contents
		lines = append(lines, fmt.Sprintf("not freed: %s of deleted and replaced objects: %s", command.FormatBytes(objects.GarbageBytes), whyNotRemoved(objects)))
	}
	if after.S3 != nil && after.S3.Contents != nil && after.S3.Contents.Trash.Bytes > 0 {
		lines = append(lines, fmt.Sprintf("not freed: %s in the trash: weedd s3 trash shows it, and erases it with --empty", command.FormatBytes(after.S3.Contents.Trash.Bytes)))
	}
	return lines
}

func isOnFullDisk(v cluster.View, vol cluster.ViewVolume) bool {
	isFull := func(d volume.DiskReport) bool { return d.Full }
	return slices.ContainsFunc(v.Nodes, func(n cluster.ViewNode) bool {
		return volume.HasNode(vol.Entry.InSync, n.ID) && slices.ContainsFunc(n.Disks, isFull)
	})
}

func whyNotCompacted(vol cluster.ViewVolume, lacksRoom, isOnFullDisk bool) string {
	e := vol.Entry
	switch report := vol.Best(); {
	case e.State == volume.StateReadOnly:
		return "it is read-only; weedd readonly --undo makes it writable"
	case vol.Degraded() || e.Unsure:
		return "a copy is down or not in sync; repeat the command once weedd status --whole succeeds"
	case len(e.Joining) > 0 || e.Coding != nil && e.Coding.Stage != volume.CodingDone:
		return "it is being copied or erasure-coded; repeat the command later"
	case report.Compacting:
		return "its compaction is still running"
	case report.Compaction != "":
		return "the last attempt was " + report.Compaction
	case lacksRoom:
		return "the disks have too little room for the new files"
	case e.Coding != nil && isOnFullDisk:
		return "it is in shards, and its disks are too full to rewrite it; delete more, or add a disk"
	}
	return "the data was deleted or the volume was moved just now; repeat the command"
}

// whyNotRemoved says why the blobs of deleted objects are still in their volumes.
func whyNotRemoved(objects *cluster.S3Contents) string {
	switch {
	case objects.GarbageHeld:
		return "a backup is running, and holds them; repeat the command after its end"
	case objects.Undeletable != "":
		return fmt.Sprintf("they cannot be removed (%s); %s", objects.Undeletable, objects.HowToDelete())
	case objects.AheadSeconds > 0:
		return "the time of S3 is ahead of the clocks; weedd status says what to do"
	}
	return "they stay for the time in s3.garbage_after, so that running downloads can finish, unless a disk is full; repeat the command after that"
}
