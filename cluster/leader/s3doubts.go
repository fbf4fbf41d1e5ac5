package leader

import (
	"fmt"
	"slices"
	"sync/atomic"

	"weedd/cluster"
	"weedd/cluster/catalog"
	"weedd/cluster/placement"
	"weedd/volume"
)

// s3Doubts counts the events of a term after which objects of S3 may lack blobs. The leader of the
// metadata checks the objects, which takes a while. The view is not healthy until it has.
type s3Doubts struct{ events atomic.Uint64 }

// note records that the volume e may have lost files, so that S3 checks its objects. It ignores volumes without blobs
// of S3. Call it after proposing the decision, so that the check sees the result.
func (d *s3Doubts) note(e *volume.Entry) {
	if volume.IsReserved(e.Spec.Collection) {
		d.events.Add(1)
	}
}

// noteCutTails counts an event for each volume of S3 whose log was cut off, unless another copy may still bring the
// records back.
func (d *s3Doubts) noteCutTails(cat *catalog.Catalog, tails []volume.CutTail) {
	for _, tail := range tails {
		if e, ok := cat.Volume(tail.Volume); ok && !tail.Awaited {
			d.note(e)
		}
	}
}

// noteReturn counts an event for each volume of S3 whose only copy in sync is on a node that has just
// connected. That node may have been restored from a snapshot, and no other copy would notice.
func (d *s3Doubts) noteReturn(cat *catalog.Catalog, node volume.NodeID) {
	for _, e := range cat.Volumes() {
		if len(e.InSync) == 1 && e.Primary == node {
			d.note(e)
		}
	}
}

// fillView sets v.S3.Doubt, a token that changes whenever objects of S3 may have lost blobs: with a new term, an
// event passed to note, or another set of damaged blobs. The check of S3's objects records in Checked the token that
// it began with. If the two differ, that check is outdated, and fillView marks its count of lost blobs as not known.
// Other goroutines read what v.S3 points to, so the changes are made in copies.
func (d *s3Doubts) fillView(v *cluster.View, troubled placement.View) {
	if v.S3 == nil {
		return
	}
	s3 := *v.S3
	s3.Doubt = fmt.Sprintf("%d.%d.%x", v.Term, d.events.Load(), sumOfLostKeys(troubled))
	if lost := s3.LostBlobs(); lost != nil && lost.Checked != s3.Doubt {
		s3.Contents = new(*s3.Contents)
		s3.Contents.Lost = new(*lost)
		s3.Contents.Lost.Known = false
	}
	v.S3 = &s3
}

// sumOfLostKeys adds up the keys of the blobs of S3 for which reports have no good bytes. The sum serves as a
// fingerprint of that set.
func sumOfLostKeys(troubled placement.View) (sum uint64) {
	for _, vol := range troubled.Volumes {
		if !volume.IsReserved(vol.Entry.Spec.Collection) {
			continue
		}
		for _, c := range vol.Copies {
			for _, id := range c.Report.FilesWithoutBytes() {
				sum += uint64(id.Key)
			}
		}
	}
	return sum
}

// isLeftToMetadata reports whether the damaged files of the volume e are left to the check of S3's objects. They are if
// e holds blobs of the present store, and that check runs. Only the check knows whether a blob is still needed.
func (a *adviser) isLeftToMetadata(e *volume.Entry) bool {
	return a.view.S3.LostBlobs() != nil && e.Spec.Collection == volume.ReservedCollection(a.view.S3.Store)
}

// isOfEarlierStore reports whether e holds blobs of S3 whose metadata was given up.
func (a *adviser) isOfEarlierStore(e *volume.Entry) bool {
	return slices.ContainsFunc(a.view.S3.Losses(), func(l cluster.NamesLoss) bool {
		return l.Store != a.view.S3.Store && e.Spec.Collection == volume.ReservedCollection(l.Store)
	})
}

// blockingBlobProblems decides whether p, the problem of damaged blobs in the copy of e on node, is worth showing. It
// returns p, with the advice to upgrade, only if the damage may keep a new copy from joining. That happens when node is
// the primary, and it or the new copy's node runs an old release, which refuses every damaged record.
func (a *adviser) blockingBlobProblems(
	p cluster.ViewProblem, node volume.NodeID, e *volume.Entry,
) []cluster.ViewProblem {
	isOldHolder := func(n placement.Node) bool {
		return n.RefusesDamage && (n.ID == node || volume.HasNode(e.Joining, n.ID))
	}
	if node != e.Primary || len(e.Joining) == 0 || !slices.ContainsFunc(a.observed.Nodes, isOldHolder) {
		return nil
	}
	p.What += "; no new copy can join while its volume servers run a release before 0.5.0"
	return []cluster.ViewProblem{withFirstStep(p, "upgrade all volume servers")}
}
