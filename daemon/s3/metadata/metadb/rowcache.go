package metadb

import (
	"bytes"
	"errors"
	"sync"

	"github.com/cockroachdb/pebble/v2"

	"weedd/daemon/s3/metadata"
)

const (
	maxCachedRow = 64 << 10
	rowOverhead  = 96 // about what the map needs for a row
)

// errNotCached is the error of a reader from DB.Cached that would need the disk.
var errNotCached = errors.New("the row is not in memory")

// rowCache keeps the rows that snapshots have read by their keys, and knows which of those are missing.
//
// Its generation rises before and after each commit. During a commit it has only rows that the
// commit does not change. So all rows that a reader gets under one generation are of one state, which
// is the newest.
type rowCache struct {
	limit int // of size; at least maxCachedRow

	mu         sync.RWMutex
	generation uint64 // odd during a commit
	rows       map[string]cachedRow
	size       int
}

// cachedRow never changes.
type cachedRow struct {
	value []byte
	found bool
}

func (c *rowCache) currentGeneration() uint64 {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.generation
}

// get returns a cached row for a reader that began in a generation. It finds nothing once that generation has passed.
func (c *rowCache) get(generation uint64, key []byte) (row cachedRow, ok bool) {
	c.mu.RLock()
	defer c.mu.RUnlock()
	if generation == c.generation {
		row, ok = c.rows[string(key)]
	}
	return row, ok
}

// add keeps a row that a snapshot has read, unless a commit has begun since the snapshot's generation,
// or was under way in it.
func (c *rowCache) add(generation uint64, key []byte, row cachedRow) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if generation == c.generation && generation%2 == 0 {
		c.putLocked(string(key), row)
	}
}

// putLocked stores a row unless it is too large, and drops other rows at random until the cache is within its size.
func (c *rowCache) putLocked(key string, row cachedRow) {
	c.dropLocked(key)
	if row.size(key) > maxCachedRow {
		return
	}
	if c.rows == nil {
		c.rows = map[string]cachedRow{}
	}
	c.size += row.size(key)
	for c.size > c.limit {
		for other := range c.rows {
			c.dropLocked(other)
			break
		}
	}
	c.rows[key] = row
}

func (c *rowCache) dropLocked(key string) {
	if row, ok := c.rows[key]; ok {
		c.size -= row.size(key)
		delete(c.rows, key)
	}
}

func (r cachedRow) size(key string) int { return len(key) + len(r.value) + rowOverhead }

// commit commits a batch, and updates the cached rows that it changes. Calls must not overlap. After
// an error the DB stops.
func (c *rowCache) commit(b *pebble.Batch) error {
	changed, err := c.beginCommit(b)
	if err != nil {
		return err
	}
	if err := b.Commit(pebble.NoSync); err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for key, row := range changed {
		c.putLocked(key, row)
	}
	c.generation++ // it is even again, so readers may add rows
	return nil
}

// beginCommit starts a new generation, and drops the cached rows that b changes. It returns the values
// that these rows will have after the commit.
func (c *rowCache) beginCommit(b *pebble.Batch) (map[string]cachedRow, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.generation++
	changed := map[string]cachedRow{}
	for changes := b.Reader(); ; {
		kind, key, value, ok, err := changes.Next()
		if !ok { // the end of the batch; a row is dropped only now, so that its last change is seen
			for key := range changed {
				c.dropLocked(key)
			}
			return changed, err
		}
		if _, cached := c.rows[string(key)]; cached {
			changed[string(key)] = cachedRow{value: bytes.Clone(value), found: kind == pebble.InternalKeyKindSet}
		}
	}
}

// cachedReader is a metadata.Reader on one generation of an engine's cache.
type cachedReader struct {
	engine     *engine
	generation uint64
}

// Get implements metadata.Reader.
func (r cachedReader) Get(key []byte) (value []byte, found bool, err error) {
	row, ok := r.engine.cache.get(r.generation, key)
	if !ok || r.engine.isClosing() {
		return nil, false, errNotCached
	}
	return row.value, row.found, nil
}

// Scan implements metadata.Reader.
func (cachedReader) Scan(_, _ []byte) (metadata.Cursor, error) { return nil, errNotCached }
