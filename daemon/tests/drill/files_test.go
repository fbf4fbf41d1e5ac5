//go:build e2e

package drill

import (
	"fmt"
	"hash/crc32"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"weedd/volume"
)

// content identifies the bytes of a file.
type content struct {
	size int
	sum  uint32
}

var (
	gone           = content{} // deleted, or never written; the clients store no empty files
	damagedContent = content{size: 1}
)

func contentOf(data []byte) content { return content{len(data), crc32.Checksum(data, castagnoli)} }

func (c content) String() string {
	if c == gone {
		return "no file"
	}
	return fmt.Sprintf("%d bytes (%08x)", c.size, c.sum)
}

// A file is what the clients know of one file id. One client at a time uses it.
type file struct {
	id         volume.FileID
	collection string
	chunks     []content // nil for a file in one piece
	ttl        time.Duration

	firstSent time.Time

	busy    bool
	acked   content // the last acknowledged write or deletion
	ackedAt time.Time
	doubts  []content // of requests that failed or are under way: they may take effect at any time (limit 15)
	past    []content // all that was ever sent or restored, in order
	dropped bool      // its collection was deleted
	retired bool      // nothing remembers its volume, whose number may go to another one; no client uses it
	// doomed says that faults have destroyed every copy of acked. The volumes of its chunks
	// are in places, too.
	doomed bool
	places []volume.ID
}

// ttlSlack is how far from its time to live a file may expire: a request may be held, and
// a stamp is cut to seconds.
const ttlSlack = 30 * time.Second

// valid returns the states that the file may have.
func (f *file) valid() []content {
	valid := append([]content{f.acked}, f.doubts...)
	if f.ttl > 0 && time.Since(f.ackedAt) > f.ttl-ttlSlack {
		valid = append(valid, gone)
	}
	return valid
}

// expiresAt reports whether f may expire at t. The zero time is never.
func (f *file) expiresAt(t time.Time) bool {
	return t.IsZero() == (f.ttl == 0) && (f.ttl == 0 || t.Sub(f.firstSent.Add(f.ttl)).Abs() <= ttlSlack)
}

// files is the model: what the cluster has promised. Safe for concurrent use.
type files struct {
	w *world
	// latent says that a byte was damaged, which only a scrub can find. Only the goroutine of
	// the steps uses it.
	latent bool

	mu         sync.Mutex
	all        []*file
	byID       map[volume.FileID]*file
	damages    int                // calls of assess
	broken     map[volume.ID]bool // these take writes, but a copy will not open again, or too few shards are left (limit 5)
	doubted    map[string]bool    // collections whose deletion failed or is under way
	deleted    []content          // the .wcopy files that were left when their collection was deleted
	unanswered []content          // of uploads that have failed, so that no client knows their ids
}

func newFiles(w *world) *files {
	return &files{w: w, byID: map[volume.FileID]*file{}, broken: map[volume.ID]bool{}, doubted: map[string]bool{}}
}

// A change is a write or a deletion under way.
type change struct {
	to      content
	damages int
	sent    time.Time
}

// begin is called before the request is sent.
func (m *files) begin(to content) change {
	m.mu.Lock()
	defer m.mu.Unlock()
	return change{to, m.damages, time.Now()}
}

// add records a file id that a master has given out. The file is busy.
func (m *files) add(f *file) *file {
	for _, other := range m.insert(f) {
		if !m.mayForgetKey(other) {
			m.w.fail(checkFiles, "the key of %s was given out again, as %s", other.id, f.id)
		}
		m.mu.Lock()
		other.doomed, f.doomed = true, true // a volume can keep only one of the two
		m.mu.Unlock()
	}
	return f
}

// insert enters f, and returns the stored files that have its key.
func (m *files) insert(f *file) (twins []*file) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, other := range m.all {
		isUnreported := m.w.catalogRestored && time.Since(other.ackedAt) < noticeTime/2 // a client has used a forgotten id again (limit 2)
		if other.id.Volume == f.id.Volume && other.id.Key == f.id.Key && other.acked != gone && !other.doomed && !isUnreported {
			twins = append(twins, other)
		}
	}
	f.busy, m.all, m.byID[f.id] = true, append(m.all, f), f
	return twins
}

// mayForgetKey reports whether a restored master may issue the key of f again. It may if the host of f is down or has
// only just started. It also may if no copy has f, and f may have been deleted or have expired.
func (m *files) mayForgetKey(f *file) bool {
	if !m.w.catalogRestored { // limit 2
		return false
	}
	copies := m.w.readDisks()[f.id.Volume] // without the lock, since it waits for the clients
	m.mu.Lock()
	defer m.mu.Unlock()
	isUnreported := func(c *storedCopy) bool {
		return (!c.host.responsive() || time.Since(c.host.startedAt) < noticeTime/2) && c.knows(f.id.Key)
	}
	hasFile := func(c *storedCopy) bool { return c.has(f.id.Key, f.acked) }
	return slices.ContainsFunc(copies, isUnreported) || slices.Contains(f.valid(), gone) && !slices.ContainsFunc(copies, hasFile)
}

// doubt records that a change may take effect from now on.
func (m *files) doubt(f *file, c change) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(f.past) == 0 {
		f.firstSent = c.sent
	}
	f.doubts, f.past = append(f.doubts, c.to), append(f.past, c.to)
}

func (m *files) noteUnanswered(contents []content) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.unanswered = append(m.unanswered, contents...)
}

// without removes the first c from list.
func without(list []content, c content) []content {
	i := slices.Index(list, c)
	return slices.Delete(list, i, i+1)
}

// acknowledge records that the change, which was the last one in doubt, has taken effect.
func (m *files) acknowledge(f *file, c change) {
	m.mu.Lock()
	defer m.mu.Unlock()
	f.acked, f.ackedAt, f.doubts = c.to, time.Now(), without(f.doubts, c.to)
	if m.doubted[f.collection] {
		f.doubts = append(f.doubts, gone)
	}
	if c.damages != m.damages { // the only copy may have been destroyed before the response arrived
		f.doomed = true
	}
	if m.broken[f.id.Volume] || f.chunks != nil && len(m.broken) > 0 {
		f.doomed = true
	}
}

// claim returns a file that is not busy and satisfies ok, and makes it busy; nil for none.
func (m *files) claim(from int, ok func(*file) bool) *file {
	m.mu.Lock()
	defer m.mu.Unlock()
	for i := range m.all {
		if f := m.all[(from+i)%len(m.all)]; !f.busy && !f.retired && ok(f) {
			f.busy = true
			return f
		}
	}
	return nil
}

func (m *files) release(f *file) {
	m.mu.Lock()
	defer m.mu.Unlock()
	f.busy = false
}

func (m *files) list() []*file {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Clone(m.all)
}

// dropCollection records the deletion of a collection, which request carries out.
func (m *files) dropCollection(name string, request func() (acknowledged bool)) {
	m.mu.Lock()
	var before []*file
	m.doubted[name] = true
	for _, f := range m.all {
		if f.collection == name {
			f.doubts, f.past, f.dropped, before = append(f.doubts, gone), append(f.past, gone), true, append(before, f)
		}
	}
	m.mu.Unlock()
	if !request() {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, f := range before {
		f.acked = gone
	}
	for _, h := range m.w.present() {
		for _, d := range h.disks {
			for path, data := range d.fs.Files() {
				if strings.HasSuffix(path, ".wcopy") && collectionOf(path) == name && !h.responsive() {
					m.deleted = append(m.deleted, contentOf(data))
				}
			}
		}
	}
}

// missedDeletion reports whether the copy with this .wcopy was down when its collection was deleted.
func (m *files) missedDeletion(copyFile []byte) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Contains(m.deleted, contentOf(copyFile))
}

// breakCopy records that a small file of a copy is damaged, which shows only at the next start.
func (m *files) breakCopy(id volume.ID) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.broken[id] = true
}

// assess marks the files that the disks no longer have.
func (m *files) assess() { m.assessSome(func(*file) bool { return true }) }

func (m *files) assessSome(some func(*file) bool) {
	if m.w.machine != nil { // it has one faulty disk, and may lose nothing
		return
	}
	disks := m.w.readDisks()
	contents := disks.contents()
	if some(&file{chunks: []content{}}) { // an object is like a file in chunks
		m.w.objects.assess(disks)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.damages++
	for id, copies := range disks {
		isReadable := func(c *storedCopy) bool { return len(c.latest) > 0 }
		isInShards := func(c *storedCopy) bool { return c.shards != nil }
		if slices.ContainsFunc(copies, isInShards) && !slices.ContainsFunc(copies, isReadable) {
			m.broken[id] = true
		}
	}
	doomed := 0
	for _, f := range m.all {
		f.retired = f.retired || m.w.chapter.has(stateLost|restored) && !f.hasVolume(disks)            // limit 3
		if !f.doomed && some(f) && !f.survives(disks, contents, m.w.chapter.has(stateLost|restored)) { // limits 2 and 3
			f.doomed = true
			doomed++
		}
	}
	m.w.journal.note("the last copy of %d files is gone", doomed)
}

// assessTails marks the files that are only in a tail which R25 allows to be cut. After a power cut
// a copy may not know that its last records were committed. If the volume has gone on without it, and
// the other copy is restored, these records must be in cut/.
func (m *files) assessTails() {
	if !m.w.chapter.has(restored) { // limit 9
		return
	}
	tails := m.w.readTails(func(h *host) bool { return h.wasLeftBehind })
	contents := tails.contents()
	m.w.objects.assessTails(tails)
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, f := range m.all {
		f.doomed = f.doomed || slices.ContainsFunc(f.chunks, func(c content) bool { return contents[c] != 0 }) ||
			slices.ContainsFunc(tails[f.id.Volume], func(c *storedCopy) bool { return c.has(f.id.Key, f.acked) || f.chunks != nil && c.knows(f.id.Key) })
	}
}

// hasVolume reports whether a disk has the file's volume, and not just another one of the same number.
func (f *file) hasVolume(disks stored) bool {
	return slices.ContainsFunc(disks[f.id.Volume], func(c *storedCopy) bool { return c.collection == f.collection && (f.ttl > 0 || !c.expires) })
}

// survives reports whether the disks still have the file's state. That a collection was
// deleted is known only to the masters, who may have forgotten it.
func (f *file) survives(disks stored, contents map[content]volume.ID, mastersForget bool) bool {
	switch {
	case f.acked == gone && f.dropped && !mastersForget:
		return true
	case mastersForget && !f.hasVolume(disks): // its number may go to another volume, with a time to live
		return false
	case f.chunks == nil:
		return disks.holds(f.id, f.valid()...)
	case f.acked == gone:
		return disks.holds(f.id, gone)
	}
	for _, chunk := range f.chunks {
		if _, ok := contents[chunk]; !ok {
			return false
		}
	}
	return slices.ContainsFunc(disks[f.id.Volume], func(c *storedCopy) bool {
		return c.knows(f.id.Key) && !c.has(f.id.Key, gone, damagedContent)
	})
}

// A reading is a node's response to a GET.
type reading struct {
	node    string
	status  int // 0 if there was no whole response
	content content
	text    string // of an error
}

func (r reading) answered() bool { return r.status == http.StatusOK || r.status == http.StatusNotFound }

func (r reading) String() string {
	if r.answered() {
		return fmt.Sprintf("%s at %s", r.content, r.node)
	}
	return fmt.Sprintf("status %d at %s: %s", r.status, r.node, r.text)
}

// judge checks a reading while faults may be in effect. Failed requests are in order then.
func (m *files) judge(f *file, r reading) {
	m.mu.Lock()
	defer m.mu.Unlock()
	chapter, valid := &m.w.chapter, f.valid()
	switch {
	case r.content != gone && !slices.Contains(f.past, r.content):
		m.w.fail(checkFiles, "%s has bytes that were never stored there: %s", f.id, r)
	case f.doomed:
	case !r.answered():
		if !chapter.has(^operated) && len(valid) == 1 && !f.dropped {
			m.w.fail(checkFiles, "a read of %s fails without any fault: %s", f.id, r)
		}
	case slices.Contains(valid, r.content), f.ttl > 0 && chapter.has(wrongClock): // limit 7
	case chapter.has(restored | stateLost): // a restored copy is all that there is until it meets the others (limits 1 and 3)
	case r.content == gone:
		m.w.fail(checkFiles, "%s is missing: %s, and %s was acknowledged %v ago", f.id, r, f.acked, time.Since(f.ackedAt))
	case !chapter.mayServeOldFiles():
		m.w.fail(checkFiles, "%s is outdated: %s, and %s was acknowledged %v ago", f.id, r, f.acked, time.Since(f.ackedAt))
	}
}
