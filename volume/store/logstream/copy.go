package logstream

import (
	"context"
	"errors"

	"weedd/volume"
	"weedd/volume/needle"
	"weedd/volume/store/foreign"
	"weedd/volume/store/format"
	"weedd/volume/store/snapshot"
)

// Copy is a copy of ours that may be damaged.
type Copy struct {
	ID       volume.ID
	Snapshot *snapshot.Snapshot // open
	Super    format.SuperBlock
	// Fetch reads a record from another copy. The error is volume.ErrCorrupt if none has it.
	Fetch func(ctx context.Context, offset, length int64) ([]byte, error)
	// Damaged is told of the damage that is found.
	Damaged func(error)
}

// Source offers the live files of c for a new log. Their records are checked against the sums of the
// snapshot, and fetched from another copy if they are damaged.
func (c Copy) Source(ctx context.Context) Source {
	checked := snapshot.NewCheckedReader(c.Snapshot)
	return Source{
		ID: c.ID, Super: c.Super, Version: needle.V3, Latest: uint64(c.Snapshot.Modified.UnixNano()), ExpiresAt: c.Snapshot.ExpiresAt,
		Each: func(do func(foreign.Pick) error) error {
			return c.Snapshot.LiveRows(ctx, func(r format.Row) error {
				return do(foreign.Pick{Key: r.Key, Offset: r.Offset, Size: r.Size})
			})
		},
		Read:   func(ctx context.Context, p foreign.Pick) ([]byte, error) { return c.readRecord(ctx, checked, p) },
		Cookie: func(p foreign.Pick) (volume.Cookie, bool) { return ReadCookie(p, c.Snapshot.ReadUnchecked) },
	}
}

// readRecord reads the record of the file p through checked, which verifies the whole MiB around it. If
// that MiB is damaged, another copy's record is preferred even to a local one that looks good, because a
// record's own checksum covers only its data. If the fetch fails, a good-looking local record is used after
// all. For a bad one the error is the local one if no copy has a good record, and else that of the fetch.
// After an error the bytes are of no use.
func (c Copy) readRecord(ctx context.Context, checked *snapshot.CheckedReader, p foreign.Pick) ([]byte, error) {
	record := make([]byte, needle.Length(p.Size, needle.V3))
	err := checked.ReadFull(record, p.Offset)
	if !errors.Is(err, volume.ErrCorrupt) {
		return record, err
	}
	localErr := c.readAlone(record, p) // fills record, and checks it without its MiB
	if localErr != nil {
		c.Damaged(localErr) // reports the damage, even if the fetch succeeds
	}
	fetched, fetchErr := c.Fetch(ctx, p.Offset, int64(len(record)))
	switch {
	case fetchErr == nil:
		return fetched, nil
	case localErr == nil, errors.Is(fetchErr, volume.ErrCorrupt): // the one here looks good, or no copy has a good one
		return record, localErr
	}
	return fetched, fetchErr
}

// readAlone reads the record of p, and checks only that record, not the MiB around it.
func (c Copy) readAlone(record []byte, p foreign.Pick) error {
	if err := c.Snapshot.ReadUnchecked(record, p.Offset); err != nil {
		return err
	}
	if err := format.DecodeMatching(new(needle.Needle), format.Row{Key: p.Key, Offset: p.Offset, Size: p.Size}, record); err != nil {
		return &volume.CorruptError{Volume: c.ID, Offset: p.Offset, Reason: err.Error()}
	}
	return nil
}

// ReadCookie returns the cookie of p, if read returns a header that fits p.
func ReadCookie(p foreign.Pick, read func(b []byte, offset int64) error) (volume.Cookie, bool) {
	var b [needle.HeaderSize]byte
	err := read(b[:], p.Offset)
	h := needle.ParseHeader(b[:])
	return h.Cookie, err == nil && h.Key == p.Key && h.Size == p.Size
}
