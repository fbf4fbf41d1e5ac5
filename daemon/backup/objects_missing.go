package backup

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"weedd/volume"
	"weedd/volume/bulk"
)

// batchBlobs is about how many blobs are looked up together, in 24 bytes each. Each batch reads the
// indexes of its volumes once.
const batchBlobs = 2 << 20

// FindMissing returns the objects that lack a blob in volumes, or that have a blob among lost. It
// reads only indexes. each, if not nil, is called for those blobs, volume by volume.
func FindMissing(ctx context.Context, dir *Dir, n *Metadata, volumes map[volume.ID]Volume, lost map[volume.FileID]bool, each func(volume.FileID)) (bulk.Missing, error) {
	return findMissing(ctx, &blobCheck{dir: dir, metadata: n, volumes: volumes, lost: lost, each: each}, batchBlobs)
}

// blobCheck looks up the blobs of objects, which it knows by their places in the metadata.
type blobCheck struct {
	dir      *Dir
	metadata *Metadata
	volumes  map[volume.ID]Volume
	lost     map[volume.FileID]bool
	each     func(volume.FileID) // may be nil

	batch   []blobUse
	count   int     // of missing objects
	missing []int64 // the first of them, in order
}

type blobUse struct {
	id     volume.FileID
	object int64
}

// findMissing looks up the blobs of all objects, about batch of them at a time. It keeps only the
// places of the missing objects, and reads the metadata a second time for their URLs.
func findMissing(ctx context.Context, c *blobCheck, batch int) (bulk.Missing, error) {
	var place int64
	err := VisitMetadata(ctx, c.dir, c.metadata, Scope{}, Visitor{Object: func(o *Object) error {
		for _, part := range o.Blobs {
			for _, b := range part {
				c.batch = append(c.batch, blobUse{b.ID, place})
			}
		}
		place++
		if len(c.batch) < batch {
			return nil
		}
		return c.lookUpBatch(ctx)
	}})
	if err == nil {
		err = c.lookUpBatch(ctx)
	}
	if err != nil || c.count == 0 {
		return bulk.Missing{}, err
	}
	return c.nameMissing(ctx)
}

// lookUpBatch looks up the collected blobs volume by volume, notes the objects that lack one, and
// empties the batch.
func (c *blobCheck) lookUpBatch(ctx context.Context) error {
	slices.SortFunc(c.batch, func(a, b blobUse) int {
		return cmp.Or(cmp.Compare(a.id.Volume, b.id.Volume), cmp.Compare(a.id.Key, b.id.Key))
	})
	objects := map[int64]bool{}
	for rest := c.batch; len(rest) > 0; {
		n := 1
		for n < len(rest) && rest[n].id.Volume == rest[0].id.Volume {
			n++
		}
		if err := c.lookUp(ctx, rest[:n], objects); err != nil {
			return err
		}
		rest = rest[n:]
	}
	c.batch = c.batch[:0]
	c.count += len(objects)
	room := min(len(objects), bulk.MaxMissing-len(c.missing))
	c.missing = append(c.missing, slices.Sorted(maps.Keys(objects))[:room]...)
	return nil
}

// lookUp adds the objects that lack one of these blobs of one volume to missing.
func (c *blobCheck) lookUp(ctx context.Context, uses []blobUse, missing map[int64]bool) error {
	note := func(i int) {
		missing[uses[i].object] = true
		if c.each != nil {
			c.each(uses[i].id)
		}
	}
	ids := make([]volume.FileID, len(uses))
	for i, u := range uses {
		ids[i] = u.id
		if c.lost[u.id] {
			note(i)
		}
	}
	v := c.volumes[ids[0].Volume]
	v.ID = ids[0].Volume // a volume that the run lacks has an empty log
	log, err := c.dir.OpenLog(v)
	if err != nil {
		return err
	}
	defer log.Close()
	return log.FindAbsent(ctx, ids, note)
}

// nameMissing reads the metadata again, to turn the places in c.missing into URLs.
func (c *blobCheck) nameMissing(ctx context.Context) (bulk.Missing, error) {
	m := bulk.Missing{Count: c.count}
	var place int64
	err := VisitMetadata(ctx, c.dir, c.metadata, Scope{}, Visitor{Object: func(o *Object) error {
		if place == c.missing[len(m.Files)] {
			m.Files = append(m.Files, o.URL())
		}
		place++
		if len(m.Files) == len(c.missing) {
			return errPastScope
		}
		return nil
	}})
	return m, err
}
