package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"weedd/volume"
	"weedd/volume/base/progress"
	"weedd/volume/bulk"
	"weedd/volume/needle"
	"weedd/volume/replica"
	"weedd/volume/store"
	"weedd/volume/store/foreign"
	"weedd/volume/store/format"
	"weedd/volume/store/logstream"
)

// AppendLog implements bulk.Logs. It appends the records in in, a part of a backup's log, to a volume that is being
// restored, and waits until they are committed. from is the log that they continue. If from is zero, in begins with the
// super block, which is only compared, as the copy has one already.
func (l *logs) AppendLog(ctx context.Context, id volume.ID, from volume.LogPrefix, in io.Reader) error {
	r, e, err := l.findRestoring(ctx, id)
	if err != nil {
		return bulkError(err)
	}
	if fromStart := from == (volume.LogPrefix{}); fromStart {
		if from, err = readSuperBlock(in, e); err != nil {
			return bulkError(err)
		}
	}
	defer l.volumes.MarkChanged(id) // the leader ends the restore when it hears that the log is complete
	restorer := replica.NewRestorer(r, from)
	err = restorer.Append(ctx, nil) // only a check, so that a refusal comes before any record is read
	if err == nil {
		bytesLeft := e.Restoring.Log.End - from.End
		err = logstream.EachBatch(ctx, in, bytesLeft, l.reserveMemory, func(records []byte) error {
			l.awaitThrottle(ctx, records)
			return restorer.Append(ctx, records)
		})
	}
	err = cmp.Or(err, restorer.Commit(ctx)) // also after an error, for the records before it
	return bulkError(retryableIfReplaceable(r, err))
}

// awaitThrottle waits until records may be appended, a MiB at a time. A long record charged at once
// would stop the node's repairs for all its time, and the throttle would take that for a pause.
func (l *logs) awaitThrottle(ctx context.Context, records []byte) {
	for piece := range slices.Chunk(records, format.SumBlock) {
		l.throttle.Wait(ctx, int64(len(piece)))
		progress.Made(ctx)
	}
}

// findRestoring returns this node's copy of a volume that is being restored, and its entry. Unless the copy already
// knows that it is the primary of a restore, a master is asked first. It fails if there is no copy, no restore, or the
// disk accepts no writes.
func (l *logs) findRestoring(ctx context.Context, id volume.ID) (*replica.Replica, volume.Entry, error) {
	r := l.volumes.Copy(id)
	if r == nil || r.Entry().Restoring == nil || r.Entry().Primary != l.opts.Node {
		if _, err := l.router.FindPrimary(ctx, id, true); err != nil { // only to let the copy learn the newest entry
			return nil, volume.Entry{}, err
		}
	}
	r, err := l.volumes.requireCopy(id)
	if err != nil {
		return nil, volume.Entry{}, err
	}
	e := r.Entry()
	if e.Restoring == nil {
		return nil, e, fmt.Errorf("%w: volume %d is not being restored", volume.ErrStale, id)
	}
	return r, e, l.health(id).Fenced
}

// readSuperBlock reads the super block with which a backup's log begins, and checks that the copies of e have
// the same. It returns the prefix that ends after it.
func readSuperBlock(in io.Reader, e volume.Entry) (volume.LogPrefix, error) {
	var got [format.SuperBlockSize]byte
	if _, err := io.ReadFull(in, got[:]); err != nil {
		return volume.LogPrefix{}, fmt.Errorf("%w: read the super block of volume %d: %w", volume.ErrBadRequest, e.Volume, err)
	}
	want := format.SuperBlock{Version: needle.V3, Placement: e.Made().Placement, TTL: e.Spec.TTL, Revision: uint16(e.Generation)}.Encode()
	if got != want {
		return volume.LogPrefix{}, fmt.Errorf("%w: the log has the super block %x, and volume %d has %x", volume.ErrBadRequest, got, e.Volume, want)
	}
	return volume.LogPrefix{End: format.SuperBlockSize, Sum: needle.Checksum(got[:])}, nil
}

// PutRecord implements bulk.Logs. It restores one file from its record in a backup, unless the file has expired. A
// key that is in use with another cookie is volume.ErrExists.
func (l *logs) PutRecord(ctx context.Context, id volume.ID, record io.Reader, length int64, o bulk.PutOptions) (res volume.PutResult, err error) {
	t, err := l.router.FindPrimary(ctx, id, false)
	if err != nil {
		return res, bulkError(err)
	}
	n, release, err := logstream.ReadFile(ctx, record, length, l.reserveMemory)
	if err != nil {
		return res, bulkError(err)
	}
	defer release()
	file := volume.FileID{Volume: id, Key: n.Key, Cookie: n.Cookie}
	if !shortenTTL(n, t.Entry.Spec.TTL, l.opts.Now()) {
		return res, fmt.Errorf("%w: file %s has expired", volume.ErrNotFound, file)
	}
	n.Restored = true
	if o.DryRun {
		res, err = l.previewPut(ctx, id, n, o.Overwrite)
	} else {
		res, err = l.Put(ctx, file, n, !o.Overwrite)
	}
	if errors.Is(err, volume.ErrCookie) {
		err = fmt.Errorf("%w: %v", volume.ErrExists, err)
	}
	return res, bulkError(err)
}

// shortenTTL sets the TTL of n to what is left of its lifetime. A restored file gets a new append time, and
// would otherwise live longer. ofVolume is the TTL of its volume. It reports false if n has expired.
func shortenTTL(n *needle.Needle, ofVolume volume.TTL, now time.Time) bool {
	whole := n.Lifetime(ofVolume)
	age := max(now.Sub(time.Unix(0, int64(n.AppendedAt))), 0) // the backup's clock may have been ahead
	if whole == 0 {                                           // it never expires
		return true
	}
	return logstream.SetLifetime(n, whole-age, ofVolume)
}

// previewPut is the dry run of restoring the record n. It compares n with the file of the same key in this
// node's copy of the volume, and returns the result or the refusal that a real put would get. It writes nothing.
func (l *logs) previewPut(ctx context.Context, id volume.ID, n *needle.Needle, overwrite bool) (res volume.PutResult, err error) {
	served, err := l.CaughtUpVolume(ctx, id)
	if err != nil {
		return res, err
	}
	v, ours := served.(*store.Volume)
	if !ours {
		return res, foreign.ReadOnlyError(id)
	}
	if r := l.volumes.Copy(id); r != nil {
		if err := checkWritable(r); err != nil {
			return res, err
		}
	}
	res = volume.PutResult{Checksum: n.Checksum, Size: n.Len()}
	if row, ok := v.Lookup(n.Key); ok {
		res.Unchanged, err = replica.CompareRestored(v, row, n, overwrite, l.opts.Now())
	}
	return res, err
}
