package collector

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"weedd/cluster"
	"weedd/daemon/s3/metadata"
	"weedd/volume"
	"weedd/volume/blobpeer"
)

// Inventory tells whether given blobs are stored. Like a check, it reads only the indexes of volumes, and what the scrub
// has found. It serves one request, and is not safe for concurrent use.
type Inventory struct {
	volumes Collection
	damaged map[volume.FileID]bool
	pages   map[volume.ID][]blobpeer.File // the page that was last read of each volume, since blobs of one upload or time lie close together
}

// Inventory returns a new Inventory. It fails while any volume of the collection cannot be read.
func (c Collection) Inventory(ctx context.Context) (*Inventory, error) {
	view, err := c.troubled(ctx)
	for _, v := range view.Volumes {
		if v.IsUnreadable() {
			return nil, fmt.Errorf("%w: volume %d cannot be read", volume.ErrUnavailable, v.Entry.Volume)
		}
	}
	return &Inventory{c, damagedIn(view), map[volume.ID][]blobpeer.File{}}, err
}

// Lacks reports whether one of the blobs is not stored, or known to be damaged. They must have had their rows before the call.
func (v *Inventory) Lacks(ctx context.Context, blobs []metadata.Blob) (bool, error) {
	for _, b := range blobs {
		id := volume.FileID{Volume: b.ID.Volume, Key: b.ID.Key}
		if v.damaged[id] {
			return true, nil
		}
		if v.lists(id) {
			continue
		}
		page, err := v.volumes.Keys(ctx, id.Volume, id.Key)
		if err != nil && !errors.Is(err, volume.ErrNoVolume) {
			return false, fmt.Errorf("%w: volume %d: %v", volume.ErrUnavailable, id.Volume, err)
		}
		v.pages[id.Volume] = page.Files
		if !v.lists(id) {
			return true, nil
		}
	}
	return false, nil
}

func (v *Inventory) lists(id volume.FileID) bool {
	return slices.ContainsFunc(v.pages[id.Volume], func(f blobpeer.File) bool { return f.Key == id.Key && !f.Lost() })
}

// troubled returns a view with those volumes of the collection that are not whole.
func (c Collection) troubled(ctx context.Context) (cluster.View, error) {
	return c.Master.Summary(ctx, cluster.ViewQuery{Collection: c.Name, Problems: true, Limit: cluster.NoLimit})
}

// damagedIn returns the files, without their cookies, that a copy reports to lack their bytes.
func damagedIn(view cluster.View) map[volume.FileID]bool {
	damaged := map[volume.FileID]bool{}
	for _, v := range view.Volumes {
		for _, held := range v.Copies {
			for _, id := range held.Report.FilesWithoutBytes() {
				damaged[volume.FileID{Volume: id.Volume, Key: id.Key}] = true
			}
		}
	}
	return damaged
}
