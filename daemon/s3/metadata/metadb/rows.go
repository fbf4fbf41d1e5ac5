package metadb

import (
	"bytes"
	"cmp"
	"errors"

	"github.com/cockroachdb/pebble/v2"

	"weedd/daemon/s3/metadata"
)

// Snapshot is the rows at one moment, as a metadata.Reader. Its reads fail with volume.ErrUnavailable
// once the DB has stopped, is closed, or has installed the checkpoint of a leader. It keeps deleted
// rows on disk while it is open.
type Snapshot struct {
	reader
	cached cachedReader
	closed bool
}

// Get implements metadata.Reader. It asks the cache first, which fails for a row that it lacks, and then adds that row
// to it.
func (s *Snapshot) Get(key []byte) (value []byte, found bool, err error) {
	value, found, err = s.cached.Get(key)
	if err == nil {
		return value, found, nil
	}
	value, found, err = s.reader.Get(key)
	if err == nil {
		s.engine.cache.add(s.cached.generation, key, cachedRow{value, found})
	}
	return value, found, err
}

// Close releases the snapshot. Closing twice is fine.
func (s *Snapshot) Close() error {
	if !s.closed {
		s.closed = true
		_ = s.use(func() error { return s.engine.release(s.rows) }) // else the engine closes it
	}
	return nil
}

// reader is a metadata.Reader on a snapshot or a batch of Pebble.
type reader struct {
	engine *engine
	rows   pebble.Reader
	use    func(func() error) error // guards each call of rows
}

// Get implements metadata.Reader.
func (r reader) Get(key []byte) (value []byte, found bool, err error) {
	err = r.use(func() error {
		v, closer, err := r.rows.Get(key)
		if errors.Is(err, pebble.ErrNotFound) {
			return nil
		}
		if err != nil {
			return err
		}
		value, found = bytes.Clone(v), true
		return closer.Close()
	})
	return value, found, err
}

// Scan implements metadata.Reader.
func (r reader) Scan(lower, upper []byte) (metadata.Cursor, error) {
	c := &cursor{reader: r, upper: bytes.Clone(upper)}
	if upper == nil {
		c.upper = []byte{0xff} // no table comes later
	}
	err := r.use(func() (err error) {
		c.iter, err = r.rows.NewIter(&pebble.IterOptions{LowerBound: lower, UpperBound: upper})
		if err == nil {
			r.engine.track(c.iter)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return c, nil
}

// cursor is a metadata.Cursor. It copies each row, because Pebble frees its memory when the engine closes.
type cursor struct {
	reader
	iter       *pebble.Iterator // nil once closed
	key, value []byte
	err        error

	first []byte // where the walk began
	upper []byte
	ended bool // it has reached the upper bound
}

func (c *cursor) Seek(key []byte) bool {
	if c.first == nil {
		c.first = append([]byte{}, key...)
	}
	return c.move(func() bool { return c.iter.SeekGE(key) })
}

func (c *cursor) SeekBefore(key []byte) bool {
	return c.move(func() bool { return c.iter.SeekLT(key) })
}

func (c *cursor) Next() bool { return c.move(c.iter.Next) }

// move moves Pebble's iterator with step, copies the row under it, and reports whether there is one.
// An error is kept for Close.
func (c *cursor) move(step func() bool) bool {
	if c.err != nil || c.iter == nil {
		return false
	}
	c.err = c.use(func() error {
		c.ended = !step()
		if c.ended {
			return c.iter.Error()
		}
		value, err := c.iter.ValueAndErr()
		c.key = append(c.key[:0], c.iter.Key()...)
		c.value = append(c.value[:0], value...)
		return err
	})
	return c.err == nil && !c.ended
}

func (c *cursor) Key() []byte   { return c.key }
func (c *cursor) Value() []byte { return c.value }

func (c *cursor) Close() error {
	if c.iter != nil {
		_ = c.use(func() error { // else the engine closes it
			c.reportTombstones()
			return c.engine.release(c.iter)
		})
		c.iter = nil
	}
	return c.err
}

// reportTombstones asks for a compaction of the span that the cursor has walked, if Pebble had to step
// over many more deleted rows than it returned.
func (c *cursor) reportTombstones() {
	stats := c.iter.Stats()
	moves := stats.ForwardSeekCount[pebble.InterfaceCall] + stats.ForwardStepCount[pebble.InterfaceCall]
	stepsInPebble := stats.ForwardStepCount[pebble.InternalIterCall]
	if stepsInPebble < tombstoneLimit+4*moves {
		return
	}
	walked := span{c.first, c.upper}
	if !c.ended {
		walked.upper = append(bytes.Clone(c.key), 0) // just after the last row that it has read
	}
	c.engine.tombstones.report(walked)
}

// batch is a metadata.Batch.
type batch struct {
	reader
	changes *pebble.Batch
	err     error // the first
}

func (b *batch) Set(key, value []byte) { b.err = cmp.Or(b.err, b.changes.Set(key, value, nil)) }

func (b *batch) Delete(key []byte) {
	b.engine.noteDeleted(int64(len(key)) + typicalValue)
	b.err = cmp.Or(b.err, b.changes.Delete(key, nil))
}

// DeleteRange bypasses the cache of rows. So it is only for rows that queries read by scans, which are not cached.
func (b *batch) DeleteRange(lower, upper []byte) {
	b.engine.noteDeleted(minReclaim)
	b.err = cmp.Or(b.err, b.changes.DeleteRange(lower, upper, nil))
}
