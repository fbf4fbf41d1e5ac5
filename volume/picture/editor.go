package picture

import (
	"context"
	"math"
	"sync"

	"github.com/hashicorp/golang-lru/simplelru"
	"golang.org/x/sync/semaphore"
)

// Editor limits the memory for editing images, and caches the results. A process has one, for files
// and objects alike. Safe for concurrent use.
type Editor struct {
	memory      int64
	editMemory  *semaphore.Weighted // for decoding and scaling
	fetchMemory *semaphore.Weighted // for files that are fetched or decompressed to be edited

	mu          sync.Mutex
	cache       *simplelru.LRU // from a key to the edited image, which is nil if the image is served as it is
	cachedBytes int64
}

// cacheEntryOverhead is what a result takes in addition to its bytes.
const cacheEntryOverhead = 300

// NewEditor returns an editor with so many bytes for images being edited, and three eighths more
// for originals and results. For 0 it returns nil: all images are served as they are.
func NewEditor(memory int64) *Editor {
	if memory == 0 {
		return nil
	}
	cache, _ := simplelru.NewLRU(math.MaxInt, nil) // the size is valid; addToCache limits the bytes
	return &Editor{memory: memory, editMemory: semaphore.NewWeighted(memory), fetchMemory: semaphore.NewWeighted(memory / 8), cache: cache}
}

// Original is a file that may be an image. The zero value is one that is known to be none.
type Original struct {
	Size     int64
	InMemory bool // ReadAll allocates nothing
	ReadAll  func() ([]byte, error)
}

// Edit returns the edited image, or nil if the original is to be served as it is. The caller must
// not change it. version differs for different originals. open is called unless the result is cached.
func (m *Editor) Edit(ctx context.Context, version string, e Edit, f Format, open func() (Original, error)) ([]byte, error) {
	key := version + " " + e.String() + string(f)
	if out, ok := m.lookup(key); ok {
		return out, nil
	}
	from, err := open()
	if err != nil || from.Size == 0 || from.Size > m.memory/8 {
		return nil, err
	}
	if !from.InMemory {
		if err := m.fetchMemory.Acquire(ctx, from.Size); err != nil {
			return nil, err
		}
		defer m.fetchMemory.Release(from.Size)
		if out, ok := m.lookup(key); ok { // of a request that came just before
			return out, nil
		}
	}
	data, err := from.ReadAll()
	if err != nil {
		return nil, err
	}
	out := m.apply(ctx, data, e, f)
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	m.addToCache(key, out)
	return out, nil
}

// apply edits data if there is memory for it; nil if not.
func (m *Editor) apply(ctx context.Context, data []byte, e Edit, f Format) []byte {
	need, err := e.Memory(data)
	if err != nil || need > m.memory {
		return nil
	}
	if m.editMemory.Acquire(ctx, need) != nil {
		return nil
	}
	defer m.editMemory.Release(need)
	out, err := e.Apply(data, f)
	if err != nil {
		return nil
	}
	return out
}

func (m *Editor) lookup(key string) (data []byte, ok bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	cached, ok := m.cache.Get(key)
	data, _ = cached.([]byte)
	return data, ok
}

// addToCache caches a result, and drops the least recently used ones if the cache is full.
func (m *Editor) addToCache(key string, data []byte) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.cache.Contains(key) || cacheCost(data) > m.memory/4 {
		return
	}
	m.cache.Add(key, data)
	m.cachedBytes += cacheCost(data)
	for m.cachedBytes > m.memory/4 {
		_, oldest, _ := m.cache.RemoveOldest()
		m.cachedBytes -= cacheCost(oldest.([]byte))
	}
}

func cacheCost(data []byte) int64 { return int64(len(data)) + cacheEntryOverhead }
