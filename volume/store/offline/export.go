package offline

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"weedd/volume"
	"weedd/volume/base/vfs"
	"weedd/volume/needle"
	"weedd/volume/store/format"
	"weedd/volume/store/volumedir"
)

// ReadFiles calls do for the last version of every file of a volume, in the order of .dat, whatever the
// state of the index. Expired files are left out, and so are deleted ones unless withDeleted is set. The
// needle is valid until do returns. bad lists the problems found, which include every file that could not
// be passed to do. ReadFiles changes nothing. It walks over .dat twice, to find the newest record of each
// key and then to pass these on; progress is called with the bytes that both walks read.
func ReadFiles(ctx context.Context, fs vfs.FS, f Found, withDeleted bool, do func(n *needle.Needle, deleted bool) error, progress func(int64)) (bad []Finding, err error) {
	// The first walk, without a visitor.
	s, check, err := runChecker(ctx, fs, f, nil, progress)
	if s == nil { // the volume could not be opened, and the findings say why
		return check.Problems(), err
	}
	defer func() { err = errors.Join(err, s.v.close()) }()
	if err != nil {
		return nil, err
	}
	s.lastAppendTime = 0               // a walk checks that append times rise, and the second one starts over
	expiry, _ := s.v.newReader(s.copy) // only asked whether a file has expired
	err = s.walk(func(sp *span) error {
		if sp.needle == nil { // not a good record, as the first walk has reported
			return nil
		}
		p := s.fromData.Get(sp.needle.Key) // for a deleted key, the place of its last data
		isDeleted := !p.Live()
		size := p.Size()
		if isDeleted {
			size = p.DeletedSize()
		}
		isNewest := p.Offset() == sp.offset && size == sp.row.Size
		isWanted := !isDeleted || withDeleted && size > 0 // size: there is deleted data to give
		if !isNewest || !isWanted || expiry.Expired(sp.needle, s.now) {
			return nil
		}
		if sp.needle.Lost() {
			if !isDeleted {
				bad = append(bad, Finding{Volume: f.ID, Path: f.Path(), Offset: sp.offset, Key: fmt.Sprintf("%x", uint64(sp.needle.Key)), What: "the file was lost with damaged shards"})
			}
			return nil
		}
		sp.needle.Tombstone = false // an empty file may look like one
		return do(sp.needle, isDeleted)
	})
	bad = append(check.Problems(), bad...)
	if f.IsTail() { // it never has an index
		bad = slices.DeleteFunc(bad, func(x Finding) bool { return x.isIndex })
	}
	if len(s.remoteKeys) > 0 { // files in shards on other nodes
		missing := s.remoteFinding()
		missing.Note = false // a problem here, since do was not given them
		bad = append(bad, missing)
	}
	return bad, err
}

// ListDeletions returns the files whose last readable record deletes them. It is for a tail, which may lack their data.
func ListDeletions(ctx context.Context, fs vfs.FS, f Found) ([]volume.FileID, error) {
	deleted := map[volume.Key]volume.FileID{}
	visit := func(_ *checker, sp *span, _ []format.Row) {
		if n := sp.needle; n != nil && n.Tombstone {
			deleted[n.Key] = volume.FileID{Volume: f.ID, Key: n.Key, Cookie: n.Cookie}
		} else if n != nil {
			delete(deleted, n.Key)
		}
	}
	s, _, err := runChecker(ctx, fs, f, visit, func(int64) {})
	if s != nil {
		err = errors.Join(err, s.v.close())
	}
	return slices.SortedFunc(maps.Values(deleted), func(a, b volume.FileID) int { return cmp.Compare(a.Key, b.Key) }), err
}

// IsTail reports whether f is a part of a log that was cut off.
func (f Found) IsTail() bool { return volumedir.IsTail(f.Base) }
