package leader_test

import (
	"strings"
	"testing"

	"weedd/cluster"
	"weedd/volume"
)

func TestNoLossIsToBeAcceptedWhileDataIsOutOfReach(t *testing.T) {
	for why, cause := range map[string]func(*lab, volume.Entry){
		"have taken different writes": func(l *lab, e volume.Entry) { l.fork(e.Volume) },
		"lacks an up-to-date copy": func(l *lab, e volume.Entry) {
			l.setDisk(e.InSync[0].Node, cluster.DiskDead)
			l.setDisk(e.InSync[1].Node, cluster.DiskDead)
		},
		"no record of volume 900": func(l *lab, e volume.Entry) {
			l.server("a").set(volume.CopyReport{Volume: 900, Spec: e.Spec, Copy: 1, State: volume.CopyHealthy, Epoch: 3})
		},
		"only the former disk /mnt/old": func(l *lab, e volume.Entry) {
			l.mountFormer(cluster.FormerCopy{Path: "/mnt/old", Volume: 900, Collection: e.Spec.Collection, Copy: 1})
		},
		"may not have been reported": func(l *lab, _ volume.Entry) { l.setDisk("b", cluster.DiskStarting) },
	} {
		t.Run(why, func(t *testing.T) {
			in(t, func(t *testing.T) {
				l, s3 := onDisks(t, 1, "a", "b", "c"), wholeS3()
				s3.Contents.Recovered, s3.Contents.Lost = true, &cluster.S3Loss{Blobs: 1}
				l.setS3(s3)
				l.grow(volume.Spec{Collection: volume.ReservedCollection(s3.Store), Placement: 1})
				l.fork(1)
				l.sees("files by id have trouble", advises("weedd merge"))
				v := l.view()
				if v.OutOfReach != "" {
					t.Fatalf("all of S3 is there, but %s", v.OutOfReach)
				}
				cause(l, v.Volumes[len(v.Volumes)-1].Entry)
				l.sees("that comes first", advises(why))
				for _, p := range l.view().Problems {
					if strings.HasPrefix(p.Command, "weedd s3 check") && (!strings.Contains(p.Steps()[0], why) || strings.Contains(p.What, "cannot be read")) {
						t.Errorf("the status says %+v", p)
					}
				}
			})
		})
	}
}
