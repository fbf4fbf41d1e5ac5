// Package lister lists the files in the volumes of one node.
//
// It walks a volume's index in the order of the keys, and reads what each record has besides its
// data. It takes no lock of the volume, so writes and compactions continue. Each call is bounded
// by a number of keys and by time, and says where the next one continues.
package lister

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"weedd/volume"
	"weedd/volume/base/vfs"
	"weedd/volume/bulk"
	"weedd/volume/chunked"
	"weedd/volume/needle"
	"weedd/volume/store/reader"
)

// Volumes are the volumes of a node.
type Volumes interface {
	// CaughtUp returns the reader of a volume, once it has everything that was acknowledged before
	// the call. If dat is not nil, the records are to be read from it, for as long as ctx lasts.
	CaughtUp(ctx context.Context, id volume.ID) (rd *reader.Reader, dat vfs.File, err error)
}

const (
	callTime    = 2 * time.Second // after which a call begins no more reads
	callKeys    = 1 << 16         // examined in one call
	callChunks  = 1 << 15         // after which a call of ListChunks reads no more manifests
	batchKeys   = 2048            // taken from the index at once
	groupRows   = 128             // read between two checks of the bounds
	parallel    = 8               // reads of one call, for disks that seek and for shards on other nodes
	largeRecord = 1 << 20         // bytes above which records are read two at a time on the whole node
	maxRestarts = 3               // of a call, because a compaction has replaced the files
)

// Lister implements bulk.Lists. It starts no goroutine that outlives a call.
type Lister struct {
	volumes   Volumes
	now       func() time.Time
	large     *semaphore.Weighted // is taken for each large record in memory
	manifests manifestIndexes
}

// New returns a Lister. now is the masters' time, by which files expire.
func New(volumes Volumes, now func() time.Time) *Lister {
	return &Lister{volumes: volumes, now: now, large: semaphore.NewWeighted(2)}
}

// ListFiles implements bulk.Lists.
func (l *Lister) ListFiles(ctx context.Context, id volume.ID, q bulk.ListQuery) (bulk.FileList, error) {
	if q.Limit < 1 || q.Limit > bulk.MaxListed {
		return bulk.FileList{}, fmt.Errorf("%w: a page has 1 to %d files", volume.ErrBadRequest, bulk.MaxListed)
	}
	if err := q.Filter.Check(); err != nil {
		return bulk.FileList{}, err
	}
	return withScan(ctx, l, id, func(s *scan) (bulk.FileList, error) { return s.listFiles(ctx, q) })
}

// ListChunks implements bulk.Lists.
func (l *Lister) ListChunks(ctx context.Context, id volume.ID, from volume.Key) (bulk.ChunkList, error) {
	return withScan(ctx, l, id, func(s *scan) (bulk.ChunkList, error) { return s.listChunks(ctx, &l.manifests, from) })
}

// withScan runs list on a volume, and again if a compaction has replaced the files meanwhile.
func withScan[T any](ctx context.Context, l *Lister, id volume.ID, list func(*scan) (T, error)) (page T, err error) {
	for range maxRestarts {
		s := &scan{id: id, large: l.large}
		if s.reader, s.dat, err = l.volumes.CaughtUp(ctx, id); err != nil {
			return page, err
		}
		s.now, s.deadline = l.now(), time.Now().Add(callTime)
		page, err = list(s)
		if !volume.IsAny(err, volume.ErrStale, volume.ErrClosed) {
			return page, err
		}
	}
	return page, fmt.Errorf("%w: list volume %d: %v", volume.ErrUnavailable, id, err)
}

// scan is one call's reading of a volume.
type scan struct {
	id       volume.ID
	reader   *reader.Reader
	dat      vfs.File // see Volumes
	large    *semaphore.Weighted
	now      time.Time // the masters'
	deadline time.Time
}

// record is what was read of a row.
type record struct {
	file     bulk.File
	pairs    bulk.Pairs
	chunks   []chunked.Chunk
	manifest bool
	expired  bool
}

// listFiles returns the next page of files that match q. It stops at q.Limit files, after callKeys keys or at the
// deadline, and Next says where to continue.
func (s *scan) listFiles(ctx context.Context, q bulk.ListQuery) (bulk.FileList, error) {
	list := bulk.FileList{Files: []bulk.File{}, Next: q.From}
	for range callKeys / batchKeys {
		rows, next := s.reader.LiveRows(list.Next, batchKeys)
		done, err := s.readRows(ctx, rows, func(_ reader.Row, r record) bool {
			if !r.expired && (r.file.Fault == bulk.Damaged || q.Filter.Match(r.file)) {
				list.Files = append(list.Files, r.file)
				if q.Pairs {
					list.Pairs = append(list.Pairs, r.pairs)
				}
			}
			return len(list.Files) < q.Limit
		})
		if done < len(rows) {
			next = rows[done].Key()
		}
		list.Next = next
		if err != nil || next == 0 || len(list.Files) == q.Limit || time.Now().After(s.deadline) {
			return list, err
		}
	}
	return list, nil
}

// readRows passes the records of rows to use, in order, until use returns false or the time is up.
// It returns how many it has passed: at least one, unless there is none or it fails.
func (s *scan) readRows(ctx context.Context, rows []reader.Row, use func(reader.Row, record) bool) (done int, err error) {
	var records [groupRows]record
	for group := range slices.Chunk(rows, groupRows) {
		if done > 0 && time.Now().After(s.deadline) {
			break
		}
		if err := s.readGroup(ctx, group, records[:]); err != nil {
			return done, err
		}
		for i, row := range group {
			done++
			if !use(row, records[i]) {
				return done, nil
			}
		}
	}
	return done, nil
}

// readGroup reads the records of rows in parallel, and keeps no chunks.
func (s *scan) readGroup(ctx context.Context, rows []reader.Row, records []record) error {
	var errs [parallel]error
	var reads sync.WaitGroup
	share := (len(rows) + parallel - 1) / parallel
	for part := 0; part*share < len(rows); part++ {
		reads.Go(func() {
			for i := part * share; i < min((part+1)*share, len(rows)) && errs[part] == nil; i++ {
				records[i], errs[part] = s.read(ctx, rows[i])
				records[i].chunks = nil // those of a whole group may be many
			}
		})
	}
	reads.Wait()
	return cmp.Or(errs[:]...)
}

// read reads the record of a row. Damage is no error, but a Fault of the file.
func (s *scan) read(ctx context.Context, row reader.Row) (record, error) {
	if s.dat != nil {
		row = row.Through(s.dat)
	}
	r, err := s.describe(ctx, row)
	if ctx.Err() != nil {
		return r, fmt.Errorf("%w: list volume %d: %w", volume.ErrUnavailable, s.id, context.Cause(ctx))
	}
	if err == nil || !errors.Is(err, volume.ErrCorrupt) && volume.IsAny(err, volume.ErrStale, volume.ErrClosed, volume.ErrUnavailable) {
		return r, err
	}
	id := volume.FileID{Volume: s.id, Key: row.Key()}
	if h, err := s.reader.ReadHeader(row); err == nil && h.Key == id.Key {
		id.Cookie = h.Cookie
	}
	return record{file: bulk.File{ID: id.String(), Fault: bulk.Damaged}}, nil
}

func (s *scan) describe(ctx context.Context, row reader.Row) (r record, err error) {
	isLarge := row.Size > largeRecord
	if isLarge {
		if err := s.large.Acquire(ctx, 1); err != nil {
			return r, err
		}
		defer s.large.Release(1)
	}
	n, data, err := s.reader.ReadFields(row)
	if err != nil {
		return r, err
	}
	defer n.Release()
	if s.reader.Expired(n, s.now) {
		return record{expired: true}, nil
	}
	r.manifest = n.Has(needle.FlagManifest)
	if r.manifest && n.Has(needle.FlagGzip) && !isLarge { // it may unpack to much more
		if err := s.large.Acquire(ctx, 1); err != nil {
			return r, err
		}
		defer s.large.Release(1)
	}
	r.pairs = bulk.Pairs{JSON: string(n.UnpaddedPairs()), AppendedAt: int64(n.AppendedAt)}
	r.file, r.chunks, err = Describe(s.id, n, data, s.reader.ExpiresAt(n))
	return r, err
}
