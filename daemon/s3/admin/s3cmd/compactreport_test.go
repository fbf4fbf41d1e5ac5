package s3cmd

import (
	"strings"
	"testing"

	"weedd/cluster"
	"weedd/volume"
)

func TestACompactionSaysWhatItHasFreedAndWhatWaits(t *testing.T) {
	t.Parallel()
	withGarbage := func() cluster.View {
		only := cluster.ViewCopy{State: cluster.CopyAvailable, Report: &volume.CopyReport{Size: 900, DeletedB: 300}}
		vol := cluster.ViewVolume{Entry: volume.Entry{Volume: 7, State: volume.StateFull}, Copies: []cluster.ViewCopy{only}}
		view := cluster.View{Volumes: []cluster.ViewVolume{vol}, S3: &cluster.ViewS3{}}
		view.S3.Contents = &cluster.S3Contents{}
		view.Nodes = []cluster.ViewNode{{ID: "full", Disks: []volume.DiskReport{{Full: true}}}}
		return view
	}
	type change = func(*cluster.ViewVolume, *cluster.S3Contents)
	const waits = "not freed: 300 B in 1 volume, beginning with volume 7: "
	for want, happen := range map[string]change{
		"freed 300 B of deleted data in 1 volume": func(v *cluster.ViewVolume, _ *cluster.S3Contents) { v.Entry.Generation++ },
		"freed 400 B of deleted data in 1 volume": func(v *cluster.ViewVolume, _ *cluster.S3Contents) {
			v.Entry.Generation++
			v.Copies[0].Report = &volume.CopyReport{Size: 500}
		},
		waits + "it is read-only":           func(v *cluster.ViewVolume, _ *cluster.S3Contents) { v.Entry.State = volume.StateReadOnly },
		waits + "a copy is down":            func(v *cluster.ViewVolume, _ *cluster.S3Contents) { v.Entry.Spec.Placement = 1 },
		waits + "it is being copied":        func(v *cluster.ViewVolume, _ *cluster.S3Contents) { v.Entry.Joining = []volume.Holder{{}} },
		waits + "the last attempt was full": func(v *cluster.ViewVolume, _ *cluster.S3Contents) { v.Copies[0].Report.Compaction = "full" },
		waits + "it is in shards, and its disks are too full": func(v *cluster.ViewVolume, _ *cluster.S3Contents) {
			v.Entry.InSync, v.Entry.Coding = []volume.Holder{{Node: "full"}}, &volume.Coding{Stage: volume.CodingDone}
		},
		"5 B of deleted and replaced objects: they stay for the time in s3.garbage_after": func(_ *cluster.ViewVolume, c *cluster.S3Contents) { c.GarbageBytes = 5 },
		"5 B of deleted and replaced objects: a backup is running": func(_ *cluster.ViewVolume, c *cluster.S3Contents) {
			c.GarbageBytes, c.GarbageHeld = 5, true
		},
	} {
		after := withGarbage()
		happen(&after.Volumes[0], after.S3.Contents)
		said := strings.Join(describeCompaction(withGarbage(), after, false), "\n")
		if !strings.Contains(said, want) {
			t.Errorf("%q is not in:\n%s", want, said)
		}
		if strings.HasPrefix(want, "freed") && strings.Contains(said, "not freed") {
			t.Errorf("nothing waits, but it says:\n%s", said)
		}
	}
}
