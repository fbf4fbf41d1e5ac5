package volumehttp

import (
	"container/list"
	"context"
	"fmt"
	"net/url"
	"sync"

	"golang.org/x/sync/semaphore"

	"weedd/volume/needle"
	"weedd/volume/picture"
	"weedd/volume/web/conditional"
	"weedd/volume/web/httpparam"
)

// imageEditor limits the memory for editing images, and caches the results. Safe for concurrent
// use.
type imageEditor struct {
	memory      int64
	editMemory  *semaphore.Weighted // for decoding and scaling
	fetchMemory *semaphore.Weighted // for files that are fetched or decompressed to be edited

	mu          sync.Mutex
	cache       map[string]*list.Element
	lru         *list.List // of *edited, most recently used first
	cachedBytes int64
}

// editedImage is a result; data is nil if the image is served as it is.
type editedImage struct {
	key  string
	data []byte
}

// cacheEntryOverhead is what a result takes in addition to its bytes.
const cacheEntryOverhead = 300

func newImageEditor(memory int64) *imageEditor {
	return &imageEditor{
		memory: memory, editMemory: semaphore.NewWeighted(memory), fetchMemory: semaphore.NewWeighted(memory / 8),
		cache: map[string]*list.Element{}, lru: list.New(),
	}
}

// editImage replaces the body of x by the edited image that the query asks for, if the body is
// an image by its first bytes. The format stays the same, unless the extension in the path
// names another one.
func (a *API) editImage(x *exchange, n *needle.Needle, t target, q url.Values) error {
	if a.images.memory == 0 || len(q) == 0 || x.Header().Get(headerFileStore) == storeManifest || httpparam.No(q.Get("cm")) {
		return nil
	}
	e := picture.ParseEdit(q)
	if !e.Wanted() || x.body.chunks == nil && picture.FormatOf(x.body.firstBytes()) == "" {
		return nil
	}
	f := picture.FormatByName(t.lastSegment)
	data, err := a.images.getOrEdit(x.r.Context(), fmt.Sprintf("%s %s %s", t.id, conditional.ETag(n.Checksum), e.String()+string(f)), e, f, &x.body)
	if err != nil || data == nil {
		return err
	}
	if err := x.charge.Add(x.r.Context(), int64(len(data))); err != nil { // the cache may drop it while it is sent
		return err
	}
	f = picture.FormatOf(data)
	x.body = content{data: data, size: int64(len(data)), name: x.body.name, mime: string(f), editSuffix: e.String() + string(f[len("image/"):])}
	return nil
}

// getOrEdit returns the edited image, nil if it is served as it is.
func (m *imageEditor) getOrEdit(ctx context.Context, key string, e picture.Edit, f picture.Format, from *content) ([]byte, error) {
	if r := m.lookup(key); r != nil {
		return r.data, nil
	}
	if err := from.gunzipIfCompressed(ctx); err != nil || from.size > m.memory/8 {
		return nil, err
	}
	if from.data == nil {
		if err := m.fetchMemory.Acquire(ctx, from.size); err != nil {
			return nil, err
		}
		defer m.fetchMemory.Release(from.size)
		if r := m.lookup(key); r != nil { // of a request that came just before
			return r.data, nil
		}
	}
	data, err := from.readAll()
	if err != nil {
		return nil, err
	}
	out := m.apply(ctx, data, e, f)
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	m.addToCache(&editedImage{key, out})
	return out, nil
}

// apply edits data if there is memory for it; nil if not.
func (m *imageEditor) apply(ctx context.Context, data []byte, e picture.Edit, f picture.Format) []byte {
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

func (m *imageEditor) lookup(key string) *editedImage {
	m.mu.Lock()
	defer m.mu.Unlock()
	e := m.cache[key]
	if e == nil {
		return nil
	}
	m.lru.MoveToFront(e)
	return e.Value.(*editedImage)
}

// addToCache caches a result, and drops the least recently used ones if the cache is full.
func (m *imageEditor) addToCache(r *editedImage) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.cache[r.key] != nil || r.cost() > m.memory/4 {
		return
	}
	m.cache[r.key] = m.lru.PushFront(r)
	for m.cachedBytes += r.cost(); m.cachedBytes > m.memory/4; {
		last := m.lru.Remove(m.lru.Back()).(*editedImage)
		delete(m.cache, last.key)
		m.cachedBytes -= last.cost()
	}
}

func (r *editedImage) cost() int64 { return int64(len(r.data)) + cacheEntryOverhead }
