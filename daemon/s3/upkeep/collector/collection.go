package collector

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"weedd/cluster"
	"weedd/cluster/catalog"
	"weedd/volume"
	"weedd/volume/base/progress"
	"weedd/volume/blobpeer"
)

// Master is the master role of this node.
type Master interface {
	Lookup(ctx context.Context, id volume.ID, collection string) ([]volume.Node, error)
	Locate(ctx context.Context, id volume.ID) (volume.Entry, []volume.Node, bool)
	Operate(ctx context.Context, op cluster.Operation) (cluster.Outcome, error)
	Outline(ctx context.Context) (cluster.View, error)
	Summary(ctx context.Context, q cluster.ViewQuery) (cluster.View, error)
}

// Collection is the Volumes of a real cluster.
type Collection struct {
	Name    string
	Master  Master
	Catalog func() *catalog.Catalog // of this master
	Node    func(volume.NodeID) blobpeer.Node
	IsAlive func(volume.NodeID) bool
	// DeleteAt deletes files if the primary of their volume is on that node.
	DeleteAt func(ctx context.Context, node volume.Node, d volume.Deletions) ([]volume.Deleted, error)
}

// callTimeout is how long a call to a volume server may make no progress. A volume needs less to replace
// its primary.
const callTimeout = 10 * time.Second

// Ceiling implements Volumes.
func (c Collection) Ceiling() volume.Key { return c.Catalog().Ceiling() }

// LacksOpenVolume implements Volumes. It reports whether the collection has volumes, but none that takes
// uploads. It begins with the newest, which are most likely open.
func (c Collection) LacksOpenVolume() (lacks bool) {
	for _, e := range slices.Backward(c.Catalog().Volumes()) {
		if e.Spec.Collection != c.Name {
			continue
		}
		if c.takesUploads(e) {
			return false
		}
		lacks = true
	}
	return lacks
}

// takesUploads reports whether e is open, or about to be. One that is down to a single copy does not count, since
// uploads may insist on a second. Nor does one with a holder that is down: it stays open, but gets no new files.
func (c Collection) takesUploads(e *volume.Entry) bool {
	hasCopies := len(e.InSync) >= min(e.Spec.Placement.Copies(), 2)
	isDown := func(h volume.Holder) bool { return !c.IsAlive(h.Node) }
	return e.State == volume.StateNew || e.State == volume.StateOpen && hasCopies && !slices.ContainsFunc(e.InSync, isDown)
}

// List implements Volumes.
func (c Collection) List(ctx context.Context) ([]volume.ID, error) {
	entries, err := c.Entries(ctx)
	return slices.Sorted(maps.Keys(entries)), err
}

// Entries implements Watched. It leaves out foreign volumes, which cannot be changed until they are adopted.
func (c Collection) Entries(ctx context.Context) (map[volume.ID]volume.Entry, error) {
	entries := map[volume.ID]volume.Entry{}
	for q := (cluster.InventoryQuery{}); ; {
		out, err := c.Master.Operate(ctx, cluster.Operation{Inventory: &q})
		if err != nil {
			return nil, err
		}
		if out.Inventory == nil {
			return nil, fmt.Errorf("%w: the leading master lists no volumes; upgrade it", volume.ErrUnavailable)
		}
		for _, v := range out.Inventory.Volumes {
			q.After = v.Entry.Volume
			if v.Entry.Spec.Collection == c.Name && !v.Entry.Foreign() {
				entries[v.Entry.Volume] = v.Entry
			}
		}
		if !out.Inventory.More {
			return entries, nil
		}
	}
}

// Keys implements Volumes. It asks one holder after the other, until one answers.
func (c Collection) Keys(ctx context.Context, id volume.ID, from volume.Key) (page blobpeer.KeyPage, err error) {
	holders, err := c.Master.Lookup(ctx, id, c.Name)
	if err != nil {
		return page, err
	}
	for _, n := range holders {
		call, cancel := progress.Limit(ctx, callTimeout)
		page, err = c.Node(n.ID).Keys(call, id, from)
		cancel()
		if err == nil {
			return page, nil
		}
		err = errAt(n, err)
	}
	return page, err
}

// Delete implements Volumes. It touches no volume of another collection (rule N6).
func (c Collection) Delete(ctx context.Context, d volume.Deletions) ([]volume.Deleted, error) {
	if _, err := c.Master.Lookup(ctx, d.Volume, c.Name); err != nil { // it fails for a volume of another collection
		return nil, err
	}
	entry, holders, _ := c.Master.Locate(ctx, d.Volume)
	i := slices.IndexFunc(holders, func(n volume.Node) bool { return n.ID == entry.Primary })
	if i < 0 {
		return nil, fmt.Errorf("%w: it has no primary that is up", volume.ErrUnavailable)
	}
	ctx, cancel := progress.Limit(ctx, callTimeout)
	defer cancel()
	outcomes, err := c.DeleteAt(ctx, holders[i], d)
	if err != nil {
		return nil, errAt(holders[i], err)
	}
	return outcomes, nil
}

// errAt returns the error of a node as mere text. So it does not match volume.ErrNoVolume: that one
// node lacks a volume does not mean that the volume is gone.
func errAt(n volume.Node, err error) error { return fmt.Errorf("%s: %v", n.URL, err) }

// Damaged implements Volumes.
func (c Collection) Damaged(ctx context.Context) (map[volume.FileID]bool, error) {
	_, damaged, err := c.Doubt(ctx)
	return damaged, err
}

// Unreadable implements Volumes.
func (c Collection) Unreadable(ctx context.Context) (ids []volume.ID, err error) {
	view, err := c.troubled(ctx)
	for _, v := range view.Volumes {
		if shards, needsShards := v.Shards(); needsShards && !shards.Readable {
			ids = append(ids, v.Entry.Volume)
		}
	}
	return ids, err
}

// HasUnreadable reports whether the leading master knows of a volume without an available copy, or with too few shards.
func (c Collection) HasUnreadable(ctx context.Context) bool {
	view, _ := c.troubled(ctx) // without a leader none is known
	return slices.ContainsFunc(view.Volumes, cluster.ViewVolume.IsUnreadable)
}

// OutOfReach implements Volumes.
func (c Collection) OutOfReach(ctx context.Context) (string, error) {
	view, err := c.Master.Summary(ctx, cluster.ViewQuery{})
	return view.OutOfReach, err
}

// Doubt implements Watched. It returns the leading master's token that changes whenever volumes may have lost blobs,
// and the files, without their cookies, that a copy reports to lack their bytes.
func (c Collection) Doubt(ctx context.Context) (string, map[volume.FileID]bool, error) {
	view, err := c.troubled(ctx)
	if view.S3 == nil {
		return "", damagedIn(view), err
	}
	return view.S3.Doubt, damagedIn(view), err
}

// Space implements Volumes. It counts the disks that can take volumes like the collection's newest.
func (c Collection) Space(ctx context.Context) (s Space) {
	view, _ := c.Master.Outline(ctx) // without a leader no disk is known
	spec, counted := c.newestSpec(view), map[string]bool{}
	for _, n := range view.Nodes {
		if !n.Alive {
			continue
		}
		for _, d := range n.Disks {
			s.HasFullDisk = s.HasFullDisk || d.Full
			sharesDevice := d.Device != "" && counted[d.Device]
			if d.Disk == spec.Disk && !sharesDevice {
				counted[d.Device] = true
				s.All += int64(d.AllB) / int64(spec.Placement.Copies())
				s.Free += max(int64(d.FreeB)-int64(d.MinFreeB+d.KeptB), 0) / int64(spec.Placement.Copies())
			}
		}
	}
	return s
}

func (c Collection) newestSpec(view cluster.View) volume.Spec {
	for _, v := range slices.Backward(view.Volumes) {
		if v.Entry.Spec.Collection == c.Name {
			return v.Entry.Spec
		}
	}
	return volume.Spec{}
}
