package replica

import (
	"fmt"
	"time"

	"weedd/volume"
	"weedd/volume/needle"
	"weedd/volume/store"
)

// The outcome of a write depends on what is stored under its key, pending records included.
// The functions here decide it; they append nothing.

// decidePut looks at what is stored under the key of o, pending records included,
// and reports whether o appends a record. If not, o.res is the answer.
func (r *Replica) decidePut(o *op) (appends bool) {
	row, ok := r.opts.Log.Latest(o.n.Key)
	if !ok {
		return true
	}
	o.need = row.End()
	later, err := r.changedAfter(o.after, row)
	if err != nil {
		o.res.err = err
		return false
	}
	h, err := r.opts.Log.ReadHeader(row)
	if err != nil {
		o.res.err = err
		return false
	}
	if h.Cookie != o.n.Cookie {
		o.res.err = fmt.Errorf("%w: file %d was stored with a different cookie", volume.ErrCookie, o.n.Key)
		return false
	}
	same, date := r.compare(o, row)
	switch {
	case o.after != 0 && row.Deleted() && !row.Pending:
		// The index does not say when the file was deleted. If that was before the
		// first attempt, the write is to be done; if it was after, the file must not
		// come back.
		o.res.err = fmt.Errorf("%w: file %d was deleted before or during the write", volume.ErrNotFound, o.n.Key)
	case o.createOnly && !same:
		o.res.err = fmt.Errorf("%w: file %d", volume.ErrExists, o.n.Key)
	case same && (o.createOnly || o.after != 0 || r.opts.Log.Spec().TTL.IsZero() && o.n.TTL.IsZero() && len(o.n.Data) > 0):
		o.res.put = volume.PutResult{Unchanged: true, Checksum: needle.Checksum(o.n.Data), Size: int64(len(o.n.Data))}
	case later:
		o.res.put = volume.PutResult{Checksum: needle.Checksum(o.n.Data), Size: int64(len(o.n.Data))}
	default:
		o.n.Supersede(date, r.opts.Now())
		return true
	}
	return false
}

// decideDelete looks at what is stored under the key of f, pending records included, and
// reports whether a tombstone must be appended. res receives the outcome.
func (r *Replica) decideDelete(o *op, f *doomed, res *volume.Deleted, now time.Time) (appends bool) {
	row, ok := r.opts.Log.Latest(f.Key)
	if !ok {
		res.Err = volume.ErrNotFound
		return false
	}
	o.need = max(o.need, row.End())
	later, err := r.changedAfter(o.after, row)
	if err == nil && !row.Deleted() && f.row != row {
		err = r.look(f, row, now)
	}
	switch {
	case err != nil:
		res.Err = err
	case row.Deleted():
		res.Err = volume.ErrNotFound
	case o.rule == volume.DeleteCoded:
		if c := r.Entry().Coding; c == nil || row.Offset >= c.End {
			res.Err = volume.ErrNotFound
			return false
		}
		return true
	case o.rule != volume.DeleteAny && f.cookie != f.Cookie:
		res.Err = volume.ErrCookie
	case f.expired && !later:
		res.Err = volume.ErrNotFound
	case o.rule == volume.DeletePlain && f.manifest:
		res.Err = volume.ErrManifest
	default:
		res.Size = int64(row.Size)
		return !later
	}
	return false
}

// changedAfter reports whether row was appended in an epoch later than after.
// After a compaction this is known only if the new files began with the epoch
// right after that one.
func (r *Replica) changedAfter(after volume.Epoch, row store.Row) (bool, error) {
	if after == 0 {
		return false, nil
	}
	r.mu.Lock()
	epochs := r.core.Epochs()
	r.mu.Unlock()
	for _, e := range epochs { // their starts need not rise
		if e.Epoch > after && row.Offset >= e.Start {
			return true, nil
		}
	}
	if len(epochs) > 0 && epochs[0].Epoch > after+1 {
		return false, fmt.Errorf("%w: volume %d was compacted since the first attempt", volume.ErrOutcomeUnknown, r.opts.Volume)
	}
	return false, nil
}
