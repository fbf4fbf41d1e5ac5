package collector

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"weedd/daemon/s3/metadata"
	"weedd/volume"
	"weedd/volume/blobpeer"
)

// scannedPage is a page of the files of one volume, compared with the metadata. Files that have a row are
// only counted.
type scannedPage struct {
	files   int
	next    volume.Key      // where the next page begins; 0 if there is none
	young   []blobpeer.File // their uploads may still be under way
	spared  []blobpeer.File // they are from before a recovery (rule N10)
	orphans []blobpeer.File // they can never get a row (rule N6)
}

func (p scannedPage) isLast() bool { return p.next == 0 }

// hasUnnamed reports whether any file of the page has no row.
func (p scannedPage) hasUnnamed() bool { return len(p.young)+len(p.spared)+len(p.orphans) > 0 }

// errMetadata marks a failure of the metadata, which says nothing about a volume.
var errMetadata = fmt.Errorf("%w: the metadata cannot be read", volume.ErrUnavailable)

// scan compares a page of a volume with the metadata. A volume that is gone has no files.
func (s Store) scan(ctx context.Context, id volume.ID, from volume.Key) (page scannedPage, err error) {
	keys, err := s.Volumes.Keys(ctx, id, from)
	if err == nil {
		page, err = s.classify(ctx, id, keys.Files)
	}
	if errors.Is(err, volume.ErrNoVolume) {
		return scannedPage{}, nil
	}
	page.next = keys.Next
	return page, err
}

// isAboutVolume reports whether err concerns one volume, so that work on others can go on.
func isAboutVolume(ctx context.Context, err error) bool {
	return ctx.Err() == nil && !errors.Is(err, errMetadata)
}

// classify asks the metadata which of a volume's files have no row, and sorts those by their keys: from before a
// recovery (spared), too old to get a row (orphans), or perhaps still being uploaded (young). The files must be in
// the order of their keys.
func (s Store) classify(ctx context.Context, id volume.ID, files []blobpeer.File) (page scannedPage, err error) {
	page.files = len(files)
	for batch := range slices.Chunk(files, metadata.MaxPage) {
		keys := make([]volume.Key, len(batch))
		for i, f := range batch {
			keys[i] = f.Key
		}
		a, err := s.ask(ctx, metadata.Query{Unreferenced: &metadata.Unreferenced{Volume: id, Keys: keys}}) // floor and rows are from one snapshot
		if err != nil {
			return page, fmt.Errorf("%w: %v", errMetadata, err)
		}
		slices.Sort(a.Unreferenced)
		for _, f := range batch {
			switch _, unnamed := slices.BinarySearch(a.Unreferenced, f.Key); {
			case !unnamed:
			case f.Key < a.Summary.Spared:
				page.spared = append(page.spared, f)
			case f.Key < a.Summary.Floor:
				page.orphans = append(page.orphans, f)
			default:
				page.young = append(page.young, f)
			}
		}
	}
	if !page.hasUnnamed() {
		return page, nil
	}
	// Garbage that was collected since the listing has no row either, but it is gone.
	stored, err := s.storedBetween(ctx, id, files[0].Key, files[len(files)-1].Key)
	isGone := func(f blobpeer.File) bool { _, ok := stored[f.Key]; return !ok }
	page.young = slices.DeleteFunc(page.young, isGone)
	page.spared = slices.DeleteFunc(page.spared, isGone)
	page.orphans = slices.DeleteFunc(page.orphans, isGone)
	return page, err
}

// storedBetween returns the files of a volume from one key to another, both included.
func (s Store) storedBetween(ctx context.Context, id volume.ID, first, last volume.Key) (map[volume.Key]blobpeer.File, error) {
	stored := map[volume.Key]blobpeer.File{}
	for {
		page, err := s.Volumes.Keys(ctx, id, first)
		if err != nil {
			return nil, err
		}
		for _, f := range page.Files {
			stored[f.Key] = f
		}
		first = page.Next
		if first == 0 || first > last {
			return stored, nil
		}
	}
}
