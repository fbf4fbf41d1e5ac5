package collector

import (
	"context"
	"slices"

	"weedd/daemon/s3/metadata"
	"weedd/volume"
)

// HasFiles reports whether a volume has a file that is not deleted. It needs no metadata.
func (c Collection) HasFiles(ctx context.Context, id volume.ID) (bool, error) {
	for from := volume.Key(0); ; {
		page, err := c.Keys(ctx, id, from)
		if err != nil || len(page.Files) > 0 || page.Next == 0 {
			return len(page.Files) > 0, err
		}
		from = page.Next
	}
}

// HasOnlyGarbage reports whether all blobs of a volume are garbage that no hold keeps: each file has a row, no row
// belongs to an object, an upload or the trash, and there is no hold. That stays true while the volume is read-only (rule N5).
func (s Store) HasOnlyGarbage(ctx context.Context, id volume.ID) (bool, error) {
	for from := volume.Key(0); ; {
		page, err := s.scan(ctx, id, from)
		if err != nil || page.hasUnnamed() {
			return false, err
		}
		if page.isLast() {
			break
		}
		from = page.next
	}
	isNamed := func(row metadata.BlobRow) bool {
		return row.Blob.ID.Volume == id && (row.IsReferenced() || row.InTrash)
	}
	for after := (volume.FileID{Volume: id}); after.Volume == id; {
		rows, err := s.rows(ctx, metadata.BlobRows{After: after})
		if err != nil || slices.ContainsFunc(rows, isNamed) {
			return false, err
		}
		if len(rows) == 0 {
			break
		}
		after = rows[len(rows)-1].Blob.ID
	}
	summary, err := s.summary(ctx) // a hold that begins later needs none of this garbage
	return err == nil && summary.Holds == 0, err
}
