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

// images limits the memory for editing images, and caches the results. Safe for concurrent
// use.
type images struct {
	memory int64
	room   *semaphore.Weighted // for decoding and scaling
	files  *semaphore.Weighted // for files that are fetched or decompressed to be edited

	mu    sync.Mutex
	kept  map[string]*list.Element
	order *list.List // of *edited, most recently used first
	bytes int64
}

// edited is a result; data is nil if the image is served as it is.
type edited struct {
	key  string
	data []byte
}

// resultCost is what a result takes in addition to its bytes.
const resultCost = 300

func newImages(memory int64) *images {
	return &images{
		memory: memory, room: semaphore.NewWeighted(memory), files: semaphore.NewWeighted(memory / 8),
		kept: map[string]*list.Element{}, order: list.New(),
	}
}

// edit replaces the body of x by the edited image that the query asks for, if the body is
// an image by its first bytes. The format stays the same, unless the extension in the path
// names another one.
func (a *API) edit(x *exchange, n *needle.Needle, t target, q url.Values) error {
	if a.images.memory == 0 || len(q) == 0 || x.Header().Get(headerFileStore) == storeManifest || httpparam.No(q.Get("cm")) {
		return nil
	}
	e := picture.ParseEdit(q)
	if !e.Wanted() || x.body.chunks == nil && picture.FormatOf(x.body.beginning()) == "" {
		return nil
	}
	f := picture.FormatByName(t.last)
	data, err := a.images.get(x.r.Context(), fmt.Sprintf("%s %s %s", t.id, conditional.ETag(n.Checksum), e.String()+string(f)), e, f, &x.body)
	if err != nil || data == nil {
		return err
	}
	if err := x.room.Add(x.r.Context(), int64(len(data))); err != nil { // the cache may drop it while it is sent
		return err
	}
	f = picture.FormatOf(data)
	x.body = content{data: data, size: int64(len(data)), name: x.body.name, mime: string(f), edited: e.String() + string(f[len("image/"):])}
	return nil
}

// get returns the edited image, nil if it is served as it is.
func (m *images) get(ctx context.Context, key string, e picture.Edit, f picture.Format, from *content) ([]byte, error) {
	if r := m.find(key); r != nil {
		return r.data, nil
	}
	if err := from.decode(ctx); err != nil || from.size > m.memory/8 {
		return nil, err
	}
	if from.data == nil {
		if err := m.files.Acquire(ctx, from.size); err != nil {
			return nil, err
		}
		defer m.files.Release(from.size)
		if r := m.find(key); r != nil { // of a request that came just before
			return r.data, nil
		}
	}
	data, err := from.all()
	if err != nil {
		return nil, err
	}
	out := m.apply(ctx, data, e, f)
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	m.keep(&edited{key, out})
	return out, nil
}

// apply edits data if there is memory for it; nil if not.
func (m *images) apply(ctx context.Context, data []byte, e picture.Edit, f picture.Format) []byte {
	need, err := e.Memory(data)
	if err != nil || need > m.memory {
		return nil
	}
	if m.room.Acquire(ctx, need) != nil {
		return nil
	}
	defer m.room.Release(need)
	out, err := e.Apply(data, f)
	if err != nil {
		return nil
	}
	return out
}

func (m *images) find(key string) *edited {
	m.mu.Lock()
	defer m.mu.Unlock()
	e := m.kept[key]
	if e == nil {
		return nil
	}
	m.order.MoveToFront(e)
	return e.Value.(*edited)
}

// keep caches a result, and drops the least recently used ones if the cache is full.
func (m *images) keep(r *edited) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.kept[r.key] != nil || r.cost() > m.memory/4 {
		return
	}
	m.kept[r.key] = m.order.PushFront(r)
	for m.bytes += r.cost(); m.bytes > m.memory/4; {
		last := m.order.Remove(m.order.Back()).(*edited)
		delete(m.kept, last.key)
		m.bytes -= last.cost()
	}
}

func (r *edited) cost() int64 { return int64(len(r.data)) + resultCost }
