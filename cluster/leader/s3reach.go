package leader

import (
	"fmt"
	"strings"

	"weedd/cluster"
	"weedd/cluster/placement"
	"weedd/volume"
)

// While some data of S3 is out of reach, nobody can know which objects are lost, or salvage all that have lost their
// metadata. So no such loss is accepted until the operator has brought that data back, or has given it up (rule N10).

// findOutOfReach gives one reason why some blobs of S3 may exist but cannot be read now; "" if there is none. No loss
// of objects should be accepted while there is one. troubled has at least the volumes with a problem. Call it after
// withDiskProblems, which leaves in Disks.Former only the copies that the present disks lack.
func (a *adviser) findOutOfReach(troubled placement.View) string {
	for i, vol := range troubled.Volumes {
		switch e := vol.Entry; {
		case !volume.IsReserved(e.Spec.Collection): // it has no blobs of S3
		case e.Fork != nil:
			return fmt.Sprintf("the copies of volume %d have taken different writes", e.Volume)
		case e.Unsure || a.alive.show(&troubled.Volumes[i]).IsUnreadable():
			return fmt.Sprintf("volume %d lacks an up-to-date copy, or enough shards", e.Volume)
		}
	}
	for _, s := range placement.UnknownCopies(a.observed) {
		if volume.IsReserved(s.Report.Spec.Collection) {
			return fmt.Sprintf("the masters have no record of volume %d", s.Report.Volume)
		}
	}
	if a.view.AwaitsReports() {
		return "some volumes may not have been reported yet"
	}
	if a.view.Disks == nil {
		return ""
	}
	for _, c := range a.view.Disks.Former {
		if volume.IsReserved(c.Collection) {
			return fmt.Sprintf("only the former disk %s has volume %d", c.Path, c.Volume)
		}
	}
	return ""
}

// lossesOfS3 lists the problems whose command accepts a loss of objects.
var lossesOfS3 = []problemType{objectsLost, sweepStopped, sweepSpares, metadataDropped, s3LeftOver}

// adviseOnOutOfReach puts a step before all advice to accept a loss of objects, while some data of S3 is out of reach:
// mend that first, since the objects may not be lost at all.
func adviseOnOutOfReach(v *cluster.View) {
	for i, p := range v.Problems {
		if v.OutOfReach == "" || p.Command == "" || !isOfType(p, lossesOfS3...) {
			continue
		}
		p.What = strings.Replace(p.What, surelyUnreadable, "may be unreadable", 1)
		v.Problems[i] = withFirstStep(p, "mend the other problems first, because %s%s%s",
			v.OutOfReach, cluster.Then, p.First)
	}
}
