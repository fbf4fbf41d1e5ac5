package s3import

import (
	"cmp"
	"context"
	"slices"

	"weedd/cluster"
	"weedd/daemon/cli/admin"
	"weedd/volume"
)

// Room says whether what is left to copy fits on the disks.
type Room struct {
	Bytes  int64 `json:"bytes"` // of one copy
	Copies int   `json:"copies"`
	Free   int64 `json:"free_bytes"` // on all disks that take writes, without what they must keep free
	// Usable is the usable space of the status, which then decides. It is nil if that is not known for objects.
	Usable *int64 `json:"usable_bytes,omitempty"`
	Fits   bool   `json:"fits"`

	lacksNodes bool // too few are up for all copies, so the usable space counts nothing, while uploads may go on
}

// IsSurelyTooSmall reports whether the bytes exceed the usable space of a cluster that can make all copies.
func (r Room) IsSurelyTooSmall() bool { return !r.Fits && r.Usable != nil && !r.lacksNodes }

// MeasureRoom asks the cluster whether it has room for so many bytes of objects.
func MeasureRoom(ctx context.Context, c *admin.Cluster, bytes int64) (Room, error) {
	view, err := c.Summary(ctx, cluster.ViewQuery{})
	if err != nil {
		return Room{}, err
	}
	collection := volume.ReservedCollection(cmp.Or(view.S3, &cluster.ViewS3{}).Store)
	out, err := c.Operate(ctx, cluster.Operation{Replication: &cluster.Replication{Collection: collection}})
	if err != nil {
		return Room{}, err
	}
	replicated := cmp.Or(out.Replication, &cluster.Replicated{})
	placement := cmp.Or(replicated.New, replicated.Default, new(volume.Placement))
	return roomIn(view, bytes, placement.Copies()), nil
}

// roomIn judges by the usable space, unless the leader does not know it, or has counted with the copies of files by id.
func roomIn(view cluster.View, bytes int64, copies int) Room {
	room := roomFor(bytes, copies, view.Nodes)
	alive := slices.DeleteFunc(slices.Clone(view.Nodes), func(n cluster.ViewNode) bool { return !n.Alive })
	room.lacksNodes = len(alive) < copies
	if view.KnowsUsableSpace() && view.Space.Copies == copies {
		room.Usable = &view.Space.Usable
		room.Fits = bytes <= view.Space.Usable
	}
	return room
}

// roomFor judges by whole copies.
func roomFor(bytes int64, copies int, nodes []cluster.ViewNode) Room {
	room, usable := Room{Bytes: bytes, Copies: copies}, int64(0)
	for _, n := range nodes {
		free := freeBytesOf(n)
		room.Free += free
		reserve := free / 10
		usable += min(free-reserve, bytes) // a host holds one copy at most
	}
	room.Fits = usable >= bytes*int64(copies)
	return room
}

func freeBytesOf(n cluster.ViewNode) (free int64) {
	counted := map[string]bool{}
	for _, d := range n.Disks {
		takesWrites := n.Alive && d.Fenced == "" && !d.Missing
		if takesWrites && !counted[d.Device] {
			free += max(0, int64(d.FreeB)-int64(d.MinFreeB))
			// Directories on one device share its space. An unknown device is taken for a new one.
			counted[d.Device] = d.Device != ""
		}
	}
	return free
}
