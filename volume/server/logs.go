package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"time"

	"weedd/volume"
	"weedd/volume/base/progress"
	"weedd/volume/bulk"
	"weedd/volume/replica"
	"weedd/volume/server/scrub"
	"weedd/volume/store"
	"weedd/volume/store/foreign"
	"weedd/volume/store/format"
	"weedd/volume/store/logstream"
	"weedd/volume/store/snapshot"
)

// logStallLimit is how long a backup may leave a piece of a log untaken. Its open files would
// otherwise keep the space of a compacted or deleted volume.
const logStallLimit = 2 * time.Minute

// Logs returns the copies of this node, for backups and restores.
func (s *Server) Logs() bulk.Logs { return &logs{s, &foreignReader{s.env}} }

// logs implements bulk.Logs. This file has the half that backups use, and logs_restore.go that of restores.
type logs struct {
	*Server
	foreign *foreignReader
}

// Describe implements bulk.Logs. It tells a backup the present state of a volume's log. earlier are the prefixes that
// earlier backups have saved; d.Has marks the longest with which the log still begins. A foreign volume has no log, so
// none is marked.
func (l *logs) Describe(ctx context.Context, id volume.ID, earlier []volume.LogPrefix) (d bulk.Description, err error) {
	if len(earlier) > bulk.MaxEarlier {
		return d, fmt.Errorf("%w: %d earlier prefixes, and at most %d are checked", volume.ErrBadRequest, len(earlier), bulk.MaxEarlier)
	}
	served, restoring, err := l.findCommitted(ctx, id)
	switch v := served.(type) { // after an error served is nil, and no case applies
	case *foreign.Volume:
		d, err = l.foreign.describe(ctx, v)
		d.Has = make([]bool, len(earlier))
	case *store.Volume:
		d, err = describeCopy(v, earlier, restoring)
		l.RepairIfCorrupt(id, err)
	}
	return d, bulkError(err)
}

// describeCopy describes the log of a copy of ours to a backup, and lists the files that were lost with damaged shards.
// earlier are the prefixes that earlier backups have saved; d.Has marks the longest with which the log still begins.
// restoring says that the volume is being restored.
func describeCopy(v *store.Volume, earlier []volume.LogPrefix, restoring bool) (d bulk.Description, err error) {
	snap := v.Snapshot() // it has no open files, which will do unless a shorter prefix must be checked
	if len(earlier) > 0 && !slices.Contains(earlier, snap.Log()) {
		if snap, err = v.OpenSnapshot(); err != nil {
			return d, err
		}
		defer snap.Close() // it was only read
	}
	d = bulk.Description{Log: snap.Log(), Generation: snap.Generation, Files: snap.Live, Garbage: snap.Garbage, Restoring: restoring}
	d.Has, err = markLongestPrefix(snap, earlier)
	if err != nil || restoring { // the records that mark lost files may not have been restored yet
		return d, err
	}
	if err := v.Coder().FindLostFiles(); err != nil {
		return d, fmt.Errorf("%w: %v", volume.ErrUnavailable, err)
	}
	for _, id := range v.Coder().LostFiles() {
		d.Lost.Add(id.String())
		d.Lost.Why = "lost with damaged shards"
	}
	return d, nil
}

// markLongestPrefix finds the longest of the prefixes in earlier with which the log of snap begins. The result
// has an element for each prefix, which is true only for that one.
func markLongestPrefix(snap *snapshot.Snapshot, earlier []volume.LogPrefix) ([]bool, error) {
	has := make([]bool, len(earlier))
	for _, p := range slices.SortedFunc(slices.Values(earlier), func(a, b volume.LogPrefix) int { return cmp.Compare(b.End, a.End) }) {
		ok, err := snap.Has(p)
		if err != nil {
			return nil, err
		}
		if ok {
			for i := range earlier {
				has[i] = earlier[i] == p
			}
			break
		}
	}
	return has, nil
}

// ReadLog implements bulk.Logs. It writes the bytes of a volume's log between two of its prefixes to w.
func (l *logs) ReadLog(ctx context.Context, id volume.ID, from, to volume.LogPrefix, w io.Writer) error {
	if from.End < 0 || from.End > to.End {
		return fmt.Errorf("%w: a log cannot be read from offset %d to %d", volume.ErrBadRequest, from.End, to.End)
	}
	served, err := l.findLocal(ctx, id)
	if err == nil && served.Committed() < to.End { // the backup may have got that end from a copy that is further
		served, _, err = l.findCommitted(ctx, id)
	}
	if err != nil {
		return bulkError(err)
	}
	v, ours := served.(*store.Volume)
	if !ours {
		return fmt.Errorf("%w: volume %d is foreign, so only its files can be read", volume.ErrStale, id)
	}
	snap, err := v.OpenSnapshot()
	if err != nil {
		return bulkError(err)
	}
	defer snap.Close() // it was only read
	out := &backupWriter{env: l.env, ctx: ctx, w: w, snapshot: snap}
	err = checkPrefixes(id, snap, from, to)
	if err == nil {
		err = snap.ReadRange(from.End, to.End, out.write)
	}
	if out.err == nil { // the error, if any, is of this copy and not of the backup
		l.RepairIfCorrupt(id, err)
	}
	return cmp.Or(out.err, bulkError(err))
}

// checkPrefixes returns volume.ErrStale unless the log begins with each of the prefixes.
func checkPrefixes(id volume.ID, snap *snapshot.Snapshot, prefixes ...volume.LogPrefix) error {
	for _, p := range prefixes {
		if ok, err := snap.Has(p); err != nil || !ok {
			return cmp.Or(err, fmt.Errorf("%w: the first %d bytes of volume %d are not the requested ones; it may have been compacted", volume.ErrStale, p.End, id))
		}
	}
	return nil
}

// ReadFiles implements bulk.Logs. It writes the live files of a volume to w as a new log, and returns those that could
// not be read. An error of w takes precedence over others.
func (l *logs) ReadFiles(ctx context.Context, id volume.ID, w io.Writer) (missing bulk.Missing, err error) {
	out := &backupWriter{env: l.env, ctx: ctx, w: w}
	served, restoring, err := l.findCommitted(ctx, id)
	if restoring {
		return missing, replica.ErrRestoring(id)
	}
	switch v := served.(type) { // after an error served is nil, and no case applies
	case *foreign.Volume:
		missing, err = l.foreign.writeFiles(ctx, v, out)
	case *store.Volume:
		missing, err = l.writeFiles(ctx, v, out)
	}
	return missing, cmp.Or(out.err, bulkError(err))
}

// writeFiles writes the files of a copy of ours to out, as a new log. A damaged record is fetched from another
// copy. The result lists the files that could not be read.
func (l *logs) writeFiles(ctx context.Context, v *store.Volume, out *backupWriter) (bulk.Missing, error) {
	snap, err := v.OpenSnapshot()
	if err != nil {
		return bulk.Missing{}, err
	}
	defer snap.Close() // it was only read
	out.snapshot = snap
	id := v.ID()
	c := logstream.Copy{
		ID: id, Snapshot: snap, Super: format.SuperBlock{Placement: v.SuperBlockPlacement(), TTL: snap.Spec.TTL, Revision: snap.Revision},
		Damaged: func(err error) { l.RepairIfCorrupt(id, err) },
		Fetch: func(ctx context.Context, offset, length int64) ([]byte, error) {
			ctx, cancel := progress.Limit(ctx, scrub.RepairTimeout)
			defer cancel()
			record, err := l.holders.FetchRecord(ctx, l.router.NewestEntry(id), snap.Generation, offset, length)
			if errors.Is(err, store.ErrOthersDown) { // count the file as lost, rather than fail the whole backup until they return
				err = fmt.Errorf("%w: %v", volume.ErrCorrupt, err)
			}
			return record, err
		},
	}
	return logstream.WriteFiles(ctx, out, c.Source(ctx), l.reserveMemory)
}

// DeletedKeys implements bulk.Logs.
func (l *logs) DeletedKeys(ctx context.Context, id volume.ID) ([]volume.Key, error) {
	served, err := l.findLocal(ctx, id)
	if err != nil {
		return nil, bulkError(err)
	}
	v := store.AsForeignShards(served)
	if v == nil {
		return nil, fmt.Errorf("%w: volume %d is not in SeaweedFS's shards", volume.ErrStale, id)
	}
	keys, err := l.foreignShards.DeletedKeys(ctx, v)
	return keys, bulkError(err)
}

// backupWriter passes bytes to a backup, at the rate of repairs.
type backupWriter struct {
	*env
	ctx      context.Context
	w        io.Writer
	snapshot *snapshot.Snapshot // is closed if w stalls; may be nil
	err      error              // of a write
}

// Write implements io.Writer.
func (bw *backupWriter) Write(p []byte) (int, error) {
	for piece := range slices.Chunk(p, format.SumBlock) {
		if err := bw.write(piece); err != nil {
			return 0, err
		}
	}
	return len(p), nil
}

// write passes at most a MiB to the backup, when the throttle allows it. If the backup takes nothing for
// logStallLimit, write closes the snapshot to free its files, and fails.
func (bw *backupWriter) write(p []byte) error {
	bw.throttle.Wait(bw.ctx, int64(len(p)))
	bw.err = context.Cause(bw.ctx)
	if bw.err != nil {
		return bw.err
	}
	closed := make(chan struct{})
	stall := time.AfterFunc(logStallLimit, func() {
		defer close(closed)
		if bw.snapshot != nil {
			_ = bw.snapshot.Close() // it was only read
		}
	})
	_, bw.err = bw.w.Write(p)
	if stalled := !stall.Stop(); stalled {
		<-closed
		bw.err = fmt.Errorf("%w: the backup took no data for %v", volume.ErrUnavailable, logStallLimit)
	}
	return bw.err
}

// bulkError returns err as bulk.Logs promises it: as volume.ErrUnavailable if another node or a
// later attempt may succeed.
func bulkError(err error) error {
	if volume.IsAny(err, volume.ErrNotPrimary, volume.ErrOutcomeUnknown, volume.ErrClosed, volume.ErrBusy, os.ErrClosed) {
		return fmt.Errorf("%w: %v", volume.ErrUnavailable, err)
	}
	return err
}

// reserveMemory waits until the budget of uploads has n bytes for a backup or restore, and returns the function
// that gives them back. It is a logstream.Memory.
func (ev *env) reserveMemory(ctx context.Context, n int64) (release func(), err error) {
	charge, err := ev.opts.Uploads.AdmitBackground(ctx, n)
	if err != nil {
		return nil, err
	}
	return charge.End, nil
}
