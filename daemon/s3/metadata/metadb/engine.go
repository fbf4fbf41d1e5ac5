package metadb

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/bloom"

	"weedd/daemon/s3/metadata"
	"weedd/volume"
	"weedd/volume/base/iolock"
)

// engine is one opening of Pebble. Unlike Pebble itself, it can be closed while calls and readers are under way.
type engine struct {
	db         *pebble.DB
	dir        string
	fs         *guardedFS // its own, because of closing
	failure    *failure
	tombstones *tombstones
	cache      rowCache
	deleted    atomic.Int64 // about the bytes that were deleted since findGarbage last had them flushed

	ctx      context.Context // ends when the engine begins to close
	cancel   context.CancelFunc
	closed   chan struct{}
	closeErr error // set before closed is

	using iolock.RWMutex // read-locked during each call of Pebble

	mu      sync.Mutex
	readers map[io.Closer]struct{} // Pebble's open snapshots and iterators
}

// errClosed is the error of readers that have outlived their engine.
var errClosed = fmt.Errorf("%w: the metadata of this master was closed or replaced", volume.ErrUnavailable)

// UsualCaches is the memory for a member's caches. It is allocated as it is needed.
const UsualCaches = 112 << 20

// cacheParts divides that memory. The cache of rows gets one part and Pebble the rest, in which a memtable has one.
const cacheParts = 7

// flushesPerCompaction is how many flushes wait in Pebble's first level. Each spans nearly all tables of rows, so their
// compaction rewrites the whole next level, however small they are. One of them is usually that of the checkpoint which
// follows a compaction. So with Pebble's default of two, each further flush would cause such a rewrite.
const flushesPerCompaction = 4

// engineOptions returns Pebble's options.
func engineOptions(fs *guardedFS, caches int, log *slog.Logger) *pebble.Options {
	stop := func(err error) {
		if !fs.closing.Load() {
			fs.failure.stop(err)
		}
	}
	o := &pebble.Options{
		FS: fs, Logger: engineLogger{log, fs.failure}, DisableWAL: true,
		// Other members open these files, so the format changes only with a protocol version. It
		// must have columnar blocks: the writer of the older ones shares channels between databases,
		// which testing/synctest forbids.
		FormatMajorVersion:          pebble.FormatTableFormatV6,
		CacheSize:                   int64(caches - caches/cacheParts), // includes the memtables
		MemTableSize:                uint64(caches / cacheParts),
		MemTableStopWritesThreshold: 3,
		L0StopWritesThreshold:       100,     // a stall would look like a disk that hangs
		MaxManifestFileSize:         1 << 20, // each checkpoint copies it
		MaxOpenFiles:                500,
		L0CompactionThreshold:       2 * flushesPerCompaction, // Pebble compacts at half this depth
		EventListener: &pebble.EventListener{
			BackgroundError: stop,
			DataCorruption: func(info pebble.DataCorruptionInfo) {
				stop(damagef("%s: %v", info.Path, info.Details))
			},
		},
	}
	o.Levels[0].FilterPolicy = bloom.FilterPolicy(10) // for all levels; most lookups of a write find nothing
	return o
}

// openEngine opens Pebble in dir. It starts one goroutine, which compacts spans of tombstones, and
// which closes Pebble when the engine is closed or the DB stops.
func openEngine(fs *guardedFS, dir string, caches int, log *slog.Logger, readOnly bool) (*engine, error) {
	fs = &guardedFS{FS: fs.FS, failure: fs.failure} // a copy, so that closing this engine fails only its own reads
	o, compactions := engineOptions(fs, caches, log), newScheduler(fs.failure)
	o.Experimental.CompactionScheduler, o.ReadOnly = compactions, readOnly
	db, err := pebble.Open(dir, o)
	if err != nil {
		return nil, damageError{err} // if the disk has failed instead, that has stopped the DB first, and is what counts
	}
	e := &engine{db: db, dir: dir, fs: fs, failure: fs.failure, tombstones: newTombstones(), readers: map[io.Closer]struct{}{}}
	e.cache.limit = caches / cacheParts
	e.ctx, e.cancel = context.WithCancel(fs.failure.ctx)
	compactions.rest = e.restIfTight
	compactions.offer()
	e.closed = make(chan struct{})
	go func() {
		defer close(e.closed)
		if !readOnly {
			e.tombstones.run(e.ctx, e.findGarbage, e.compact)
		}
		<-e.ctx.Done()
		e.closeErr = e.shutDown() // also after a failure: Pebble would repeat its background work without a pause
	}()
	return e, nil
}

// close waits for the calls under way, and closes Pebble.
func (e *engine) close() error {
	e.cancel()
	<-e.closed
	return e.closeErr
}

// shutDown waits for the calls under way, closes the snapshots and iterators that are still open, and
// closes Pebble. A panic of Pebble becomes an error.
func (e *engine) shutDown() (err error) {
	e.using.Lock()
	defer e.using.Unlock()
	e.fs.closing.Store(true) // reads of tables fail from now on, which ends a long compaction
	defer func() {
		if v := recover(); v != nil {
			err = fmt.Errorf("close the metadata: panic: %v", v)
		}
	}()
	for r := range e.readers {
		_ = r.Close() // its user gets errClosed
	}
	return e.db.Close()
}

// use runs f, which calls Pebble, and keeps the engine open meanwhile. It returns errClosed instead if
// the engine is closed. An error of f stops the DB.
func (e *engine) use(f func() error) error {
	e.using.RLock()
	defer e.using.RUnlock()
	if e.fs.closing.Load() && !e.failure.stopped() {
		return errClosed
	}
	return e.failure.run(f)
}

// track notes a reader that must be closed before Pebble is. The caller is within use.
func (e *engine) track(r io.Closer) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.readers[r] = struct{}{}
}

// release closes a reader. The caller is within use.
func (e *engine) release(r io.Closer) error {
	e.mu.Lock()
	delete(e.readers, r)
	e.mu.Unlock()
	return r.Close()
}

// isClosing reports whether the engine has begun to close, or the DB has stopped.
func (e *engine) isClosing() bool { return e.ctx.Err() != nil || e.failure.stopped() }

func (e *engine) cached() cachedReader { return cachedReader{e, e.cache.currentGeneration()} }

// snapshot returns a view of the rows as they are now. The engine tracks it, to close it if the caller has not by the
// time the engine closes.
func (e *engine) snapshot() (s *Snapshot, err error) {
	err = e.use(func() error {
		cached := e.cached() // before the rows, so that a commit between the two makes the cache miss
		rows := e.db.NewSnapshot()
		e.track(rows)
		s = &Snapshot{reader: reader{e, rows, e.use}, cached: cached}
		return nil
	})
	return s, err
}

// write calls f with a batch, and commits all its changes, or none if f fails. The commit is not
// synced: raft's log makes it durable.
func (e *engine) write(f func(metadata.Batch) error) error {
	return e.use(func() error {
		rows := e.db.NewIndexedBatch()
		b := &batch{reader: reader{e, rows, e.failure.run}, changes: rows}
		if err := errors.Join(f(b), b.err, e.failure.err()); err != nil {
			return err // the batch is left to Go's garbage collector, since cursors may be open
		}
		if err := e.cache.commit(rows); err != nil {
			return err
		}
		return rows.Close()
	})
}

// checkpoint makes dir a durable copy of the rows, with all batches written so far.
func (e *engine) checkpoint(dir string) error {
	return e.use(func() error {
		flushed, err := e.db.AsyncFlush()
		if err != nil {
			return err
		}
		select {
		case <-flushed:
			return e.db.Checkpoint(dir)
		case <-e.failure.ctx.Done():
			return e.failure.err()
		}
	})
}

// compact rewrites the rows of a span without those that are deleted. An error stops the DB, unless
// the closing of the engine has caused it.
func (e *engine) compact(s span) {
	_ = e.use(func() error {
		if err := e.db.Compact(e.ctx, s.lower, s.upper, false); e.ctx.Err() == nil {
			return err
		}
		return nil
	})
}

// engineLogger is Pebble's log.
type engineLogger struct {
	log     *slog.Logger
	failure *failure
}

func (l engineLogger) Infof(format string, args ...any) {
	l.log.Debug("pebble: " + fmt.Sprintf(format, args...))
}

func (l engineLogger) Errorf(format string, args ...any) {
	if !l.failure.stopped() {
		l.log.Warn("pebble: " + fmt.Sprintf(format, args...))
	}
}

// Fatalf stops the DB and returns. Nothing that Pebble does afterwards reaches the disk or a reader.
func (l engineLogger) Fatalf(format string, args ...any) {
	l.failure.stop(errors.New("pebble: " + fmt.Sprintf(format, args...)))
}
