package replica

import (
	"context"
	"errors"
	"fmt"
	"time"

	"weedd/volume"
	"weedd/volume/needle"
)

const (
	// restoreWindow is how many bytes a restore appends ahead of the committed length.
	restoreWindow = 32 << 20
	// restoreGrace is the extra time that an attached follower gets while a volume is restored. Its
	// disk may serve many restores, and no client waits.
	restoreGrace = 10 * time.Second
	// restoreHold is how long a restore waits for a copy that is about to lead.
	restoreHold = 10 * time.Second
)

// ErrRestoring returns the refusal of a volume that is being restored (rule R27). It is
// volume.ErrUnavailable.
func ErrRestoring(id volume.ID) error {
	return fmt.Errorf("%w: volume %d is being restored from a backup", volume.ErrUnavailable, id)
}

// acceptsRestore returns nil if this copy may append the log of a backup, and otherwise why not. A volume is
// read-only while it is restored, so that refusal of Writable is expected. Writable gives it only when this copy
// leads and is healthy.
func (c *Core) acceptsRestore() error {
	switch err := c.Writable(); {
	case c.entry.Restoring == nil:
		return fmt.Errorf("%w: volume %d is not being restored", volume.ErrStale, c.id)
	case !errors.As(err, new(*volume.ReadOnlyError)):
		return err
	}
	return checkMinCopies(c.entry)
}

// Restorer appends a part of a backup's log to a primary, with the append times that it has (rule
// R27). Appends, fsyncs and replication overlap. A Restorer is for one goroutine. If several
// append to one copy, all but one get volume.ErrStale.
type Restorer struct {
	r           *Replica
	log         volume.LogPrefix // the log with all that was appended
	uncommitted []*writeOp       // oldest first

	// Replica.mu guards these.
	syncing  bool // runSyncs is running
	unsynced bool // something was appended since its last fsync began
}

// NewRestorer returns a Restorer that continues the log from of r.
func NewRestorer(r *Replica, from volume.LogPrefix) *Restorer { return &Restorer{r: r, log: from} }

// Append appends whole records, and does not keep the slice. It waits for up to restoreHold if this copy is about
// to accept them, and afterwards while too much is not committed. Without records it only checks that the
// restore may go on.
//
// The error is volume.ErrStale if the log is not what this Restorer expects, and
// volume.ErrBadRequest if the records do not lead to the log that the entry names.
func (rs *Restorer) Append(ctx context.Context, records []byte) error {
	hold := time.NewTimer(restoreHold)
	defer hold.Stop()
	for {
		changed := *rs.r.changed.Load()
		retry, err := rs.tryAppend(records)
		if err == nil {
			return rs.awaitCommitted(ctx, rs.log.End-restoreWindow)
		}
		if !retry {
			return err
		}
		select {
		case <-changed:
		case <-hold.C:
			return err
		case <-ctx.Done():
			return err
		}
	}
}

// Commit returns when every copy in sync has all that was appended.
func (rs *Restorer) Commit(ctx context.Context) error { return rs.awaitCommitted(ctx, rs.log.End) }

// awaitCommitted waits for the appends that end at or before an offset.
func (rs *Restorer) awaitCommitted(ctx context.Context, end int64) error {
	for len(rs.uncommitted) > 0 && rs.uncommitted[0].needsCommitted <= end {
		o := rs.uncommitted[0]
		rs.uncommitted = rs.uncommitted[1:]
		if err := o.await(ctx, rs.r); err != nil {
			return err
		}
	}
	return nil
}

// tryAppend appends the records once, and starts their fsync. If it fails, retry says whether this copy may be
// about to accept them.
func (rs *Restorer) tryAppend(records []byte) (retry bool, err error) {
	r, l := rs.r, rs.r.opts.Log
	r.logMu.Lock()
	defer r.logMu.Unlock()
	want, err := rs.wantedLog()
	if err != nil {
		return errors.Is(err, volume.ErrUnavailable), err
	}
	if err := rs.checkRecords(records, want); err != nil {
		return false, err
	}
	r.disk.add(len(records))
	appendErr := l.Append(records)
	o := &writeOp{done: make(chan writeResult, 1), recordBytes: len(records), needsCommitted: l.End()}
	if appendErr != nil {
		o.refuse(appendErr) // it is registered all the same, which fails the copy if the log has failed
	}
	r.registerOps([]*writeOp{o}, freshRecord{}, l.End(), l.Durable())
	rs.startSync()
	if appendErr != nil {
		return false, appendErr
	}
	rs.uncommitted = append(rs.uncommitted, o)
	rs.log.End = l.End()
	rs.log.Sum, err = l.Checksum(rs.log.End)
	return false, err
}

// wantedLog returns the length and checksum that the log must have at the end of the restore. It fails if this copy
// may not append to the log now.
func (rs *Restorer) wantedLog() (volume.LogPrefix, error) {
	r := rs.r
	r.mu.Lock()
	defer r.mu.Unlock()
	r.demandLeadLocked()
	switch err := r.core.acceptsRestore(); {
	case r.closed:
		return volume.LogPrefix{}, volume.ErrClosed
	case err != nil:
		return volume.LogPrefix{}, err
	case r.handingOver:
		return volume.LogPrefix{}, errHandingOver(r.opts.Volume)
	}
	return r.core.Entry().Restoring.Log, nil
}

// checkRecords returns why the records may not be appended on the way to the log want, or nil.
func (rs *Restorer) checkRecords(records []byte, want volume.LogPrefix) error {
	l, id := rs.r.opts.Log, rs.r.opts.Volume
	has := volume.LogPrefix{End: l.End()}
	var err error
	if has.Sum, err = l.Checksum(has.End); err != nil {
		return err
	}
	switch end := has.End + int64(len(records)); {
	case has != rs.log:
		return fmt.Errorf("%w: volume %d has %d bytes with the checksum %08x, and the restore continues %d bytes with %08x",
			volume.ErrStale, id, has.End, has.Sum, rs.log.End, rs.log.Sum)
	case end > want.End:
		return fmt.Errorf("%w: volume %d would be longer than the %d bytes of its backup", volume.ErrBadRequest, id, want.End)
	case end == want.End && needle.UpdateChecksum(has.Sum, records) != want.Sum:
		return fmt.Errorf("%w: volume %d would not have the checksum of its backup", volume.ErrBadRequest, id)
	}
	return l.CheckSpace(want.End - has.End)
}

// startSync has the log synced in the background.
func (rs *Restorer) startSync() {
	rs.r.mu.Lock()
	defer rs.r.mu.Unlock()
	rs.unsynced = true
	if !rs.syncing {
		rs.syncing = true
		rs.r.goLocked(rs.runSyncs)
	}
}

// runSyncs syncs the log until all is durable. A long fsync is no reason for another primary,
// as it is for uploads: it may cover the whole window, and the next disk would be as busy.
func (rs *Restorer) runSyncs() {
	for rs.beginSync() {
		_, err := rs.r.opts.Log.Sync()
		rs.reportSync(err)
	}
}

// beginSync reports whether something was appended since the last fsync began, so that runSyncs must make
// another. If not, runSyncs ends, and the next startSync starts it anew.
func (rs *Restorer) beginSync() bool {
	rs.r.mu.Lock()
	defer rs.r.mu.Unlock()
	if rs.unsynced {
		rs.unsynced = false
		return true
	}
	rs.syncing = false
	rs.r.disk.done()
	return false
}

// reportSync passes the outcome of an fsync to the core. The durable length is read anew, because
// the log may have been truncated meanwhile.
func (rs *Restorer) reportSync(err error) {
	r := rs.r
	r.logMu.Lock()
	defer r.logMu.Unlock()
	r.mu.Lock()
	defer r.mu.Unlock()
	if err != nil {
		r.failLocked(fmt.Errorf("fsync: %w", err))
		return
	}
	r.core.Synced(r.opts.Log.Durable())
	r.applyEffectsLocked()
}
