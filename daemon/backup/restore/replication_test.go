package restore

import (
	"slices"
	"testing"
	"testing/synctest"

	"weedd/cluster"
	"weedd/volume"
)

func TestOnlyAHostWithDisksKeepsItsOwnReplication(t *testing.T) {
	const two, three = volume.Placement(1), volume.Placement(2)
	nodeAt := func(url string) (n cluster.ViewNode) {
		n.URL = url
		return n
	}
	withDisks := cluster.View{Disks: &cluster.HostDisks{}, Nodes: []cluster.ViewNode{nodeAt("host:8081"), nodeAt("host:8082")}}
	grown := cluster.View{Disks: &cluster.HostDisks{}, Nodes: []cluster.ViewNode{nodeAt("host:8081"), nodeAt("other:8080")}}
	for name, c := range map[string]struct {
		view               cluster.View
		saved, usual, want volume.Placement
		chosen             *volume.Placement
	}{
		"four disks keep their room":      {view: withDisks, saved: three, usual: two, want: two},
		"six disks still survive any two": {view: withDisks, saved: two, usual: three, want: three},
		"the operator's choice counts":    {view: withDisks, saved: two, usual: two, chosen: new(three), want: three},
		"several hosts take the backup's": {view: grown, saved: three, usual: two, want: three},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				a, to := newArchive(t), newFakeCluster()
				a.volume(1).Spec = volume.Spec{Collection: "photos", Placement: c.saved}
				a.replications = []cluster.CollectionReplication{{Collection: "photos", Placement: c.saved}}
				a.commit()
				to.view, to.usual = c.view, c.usual
				want := []ReplicationResult{{Collection: "photos", Backup: c.saved, Cluster: c.want}}
				for _, dryRun := range []bool{true, false} {
					report := a.restore(to, At{}, VolumeOptions{Replication: c.chosen, DryRun: dryRun})
					if !slices.Equal(report.Replications, want) || report.Volumes[0].Spec.Placement != c.want {
						t.Errorf("dry run %t: %+v, want %s", dryRun, report, c.want)
					}
				}
			})
		})
	}
}
