package master

import (
	"cmp"
	"context"
	"slices"

	"weedd/volume"
	"weedd/volume/needle"
)

// A backup program uploads a lock even before it restores. So a full store still takes tiny blobs of S3, into volumes
// that are closed. Their primaries keep the room for compactions and deletions, as for any upload.

const (
	maxTinyBlob = 1 << 10
	// maxClosedAttempts is how many closed volumes are tried for one blob.
	maxClosedAttempts = 8
)

func isTinyBlob(req Request, n *needle.Needle) bool {
	return volume.IsReserved(req.Spec.Collection) && len(n.Data) <= maxTinyBlob
}

// storeInClosedVolume writes n to a volume that takes no new files, or else returns the refusal.
func (m *Master) storeInClosedVolume(ctx context.Context, req Request, n *needle.Needle, refusal error) (storedFile, error) {
	c := m.choices()
	for _, e := range c.closedVolumes(c.withReplication(req).Spec) {
		key, err := m.keysFor(req).allocate(ctx, 1)
		if err != nil {
			break
		}
		a := c.assignment(e, key, req)
		res, err := m.put(ctx, a, n, m.opt.Attempt)
		// A primary goes by the room that its followers stated at the last write, which for a closed volume may be long
		// ago. It asks them anew when it refuses, so only a second refusal counts.
		if volume.IsAny(err, volume.ErrNoSpace, volume.ErrRoomComing) {
			res, err = m.put(ctx, a, n, m.opt.Attempt)
		}
		if err == nil {
			return storedFile{a, res}, nil
		}
		m.abandonUpload(a, err)
	}
	return storedFile{}, refusal
}

// closedVolumes lists some volumes of a spec that take tiny blobs. Those without shards come first, since they need
// room on fewer disks.
func (c *choices) closedVolumes(spec volume.Spec) (closed []*volume.Entry) {
	for _, e := range c.cat.Volumes() {
		if e.Spec == spec && c.takesTinyBlobs(e) {
			closed = append(closed, e)
		}
	}
	slices.SortFunc(closed, func(a, b *volume.Entry) int { return cmp.Or(len(a.InSync)-len(b.InSync), byID(b, a)) })
	return closed[:min(len(closed), maxClosedAttempts)]
}

// takesTinyBlobs reports whether e is closed only for its size or for lack of room, and has its copies up.
func (c *choices) takesTinyBlobs(e *volume.Entry) bool {
	isClosed := e.State == volume.StateFull || e.State == volume.StateNoRoom
	mayGetNewIDs := !e.Adopted() && !e.Unsure && e.Restoring == nil // rule R1
	return isClosed && mayGetNewIDs && c.degradedRank(e) == 0 && c.checkWritable(e) == nil
}
