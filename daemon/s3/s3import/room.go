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

// roomIn says whether so many bytes of objects fit into a cluster. The leader's figure for the usable space decides, if
// it is known and assumes this number of copies. Otherwise the free bytes of the nodes decide.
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

// roomFor says whether the nodes have room for so many whole copies, with a tenth of each node's free bytes in reserve.
func roomFor(bytes int64, copies int, nodes []cluster.ViewNode) Room {
	room := Room{Bytes: bytes, Copies: copies}
	var usableBytes int64
	for _, n := range nodes {
		free := freeBytesOf(n)
		room.Free += free
		reserve := free / 10
		usableBytes += min(free-reserve, bytes) // a host holds one copy at most
	}
	room.Fits = usableBytes >= bytes*int64(copies)
	return room
}

// freeBytesOf returns how much a node can still write. Directories on one known device share its space.
func freeBytesOf(n cluster.ViewNode) (free int64) {
	isCounted := map[string]bool{} // by device
	for _, d := range n.Disks {
		takesWrites := n.Alive && d.Fenced == "" && !d.Missing
		if !takesWrites || isCounted[d.Device] {
			continue
		}
		free += max(0, int64(d.FreeB)-int64(d.MinFreeB))
		if d.Device != "" {
			isCounted[d.Device] = true
		}
	}
	return free
}
