package foreign

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"slices"
	"syscall"

	"weedd/volume"
	"weedd/volume/base/progress"
	"weedd/volume/needle"
)

// A backup saves the files that can be read, so the lists in this file include damaged ones.

// Files lists the files of a volume that is not in shards, with their append times and checksums.
func (v *Volume) Files(ctx context.Context) ([]Pick, error) {
	return v.listFiles(ctx, func(b []byte, offset int64) error { return v.ReadFull(nil, b, offset) })
}

// Files is Volume.Files for a volume in shards.
func (d *Decoding) Files(ctx context.Context) ([]Pick, error) {
	return d.v.listFiles(ctx, func(b []byte, offset int64) error { return d.ReadAt(ctx, b, offset) })
}

// ReadAt reads bytes of .dat without checking them.
func (d *Decoding) ReadAt(ctx context.Context, b []byte, offset int64) error {
	got, err := d.read(ctx, offset, int64(len(b)))
	copy(b, got)
	return err
}

// listFiles lists the live files with their checksums and append times, which it reads from behind the
// body of each record. Both stay 0 for a record where these bytes cannot be read.
func (v *Volume) listFiles(ctx context.Context, read func(b []byte, offset int64) error) ([]Pick, error) {
	picks := v.livePicks(localSource)
	trailer := make([]byte, 4, 12) // the checksum, and in version 3 the 8 bytes of the append time
	if v.Version() == needle.V3 {
		trailer = trailer[:12]
	}
	for i := range picks {
		p := &picks[i]
		err := cmp.Or(ctx.Err(), read(trailer, p.Offset+needle.HeaderSize+int64(p.Size)))
		if errors.Is(err, volume.ErrCorrupt) || errors.Is(err, syscall.EIO) {
			continue
		}
		if err != nil {
			return nil, err
		}
		p.Sum = binary.BigEndian.Uint32(trailer)
		if v.Version() == needle.V3 {
			p.Time = binary.BigEndian.Uint64(trailer[4:])
		}
		progress.Made(ctx)
	}
	return picks, nil
}

// livePicks lists the files that are not deleted, by offset, as those of one source.
func (v *Volume) livePicks(source int) (picks []Pick) {
	v.mu.Lock() // nothing is deleted meanwhile
	for r := range v.files.Load().Index.Rows() {
		if !r.Deleted() {
			picks = append(picks, Pick{Source: source, Key: r.Key, Offset: r.Offset, Size: r.Size})
		}
	}
	v.mu.Unlock()
	picks = slices.DeleteFunc(picks, func(p Pick) bool { // beyond 32 GiB a key may have several rows; only the newest counts
		row, _ := v.Lookup(p.Key)
		return row.Offset != p.Offset
	})
	slices.SortFunc(picks, func(a, b Pick) int { return cmp.Compare(a.Offset, b.Offset) })
	return picks
}

// InAppendOrder returns the files among picks, oldest first, with the append times that they
// get in a log of ours. It changes picks.
func (v *Volume) InAppendOrder(picks []Pick) []Pick {
	picks = slices.DeleteFunc(picks, Pick.Deleted)
	for i := range picks {
		picks[i].Time = v.appendTime(picks[i].Time)
	}
	slices.SortFunc(picks, comparePicks)
	return picks
}
