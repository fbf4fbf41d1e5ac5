//go:build e2e

package drill

import (
	"crypto/md5"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"weedd/volume"
)

// objects is what S3 has promised, and what faults have taken from that. Safe for concurrent use.
type objects struct {
	blobSize int

	mu      sync.Mutex
	folders []*folder
	active  [2]*folder        // those that clients write to
	bodies  map[string][]byte // of all that was ever sent, by ETag
	revoked []credentials

	isSealing    bool             // encryption is on
	mustBeSealed map[content]bool // by the first blob of each body

	// forgetful says that a fault of this chapter allows the metadata to lose changes, but none that was
	// acknowledged before keptUntil (limit 4).
	forgetful  bool
	everForgot bool
	keptUntil  time.Time

	acceptedLosses int // of blobs, in this chapter; only the goroutine of the steps uses it

	surveys []survey
	unsafe  map[blobID]bool    // in a tail that R25 allows to be cut
	broken  map[volume.ID]bool // see files.broken
}

// A blobID is a file id without its cookie.
type blobID struct {
	volume volume.ID
	key    volume.Key
}

// A survey is the blobs that were intact after a fault that destroys bytes.
type survey struct {
	at     time.Time
	intact map[blobID]bool
}

func newObjects(blobSize int) *objects {
	return &objects{blobSize: blobSize, bodies: map[string][]byte{}, mustBeSealed: map[content]bool{}, unsafe: map[blobID]bool{}, broken: map[volume.ID]bool{}}
}

func etagOf(data []byte) string { return fmt.Sprintf("%x", md5.Sum(data)) }

// etagOfParts returns the ETag of a multipart upload.
func etagOfParts(parts [][]byte) string {
	var sums []byte
	for _, part := range parts {
		sum := md5.Sum(part)
		sums = append(sums, sum[:]...)
	}
	return fmt.Sprintf("%s-%d", etagOf(sums), len(parts))
}

// remember records the bytes of an ETag, and returns that.
func (m *objects) remember(etag string, data []byte) string {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.bodies[etag] = data
	m.noteFirstBlobLocked(etag, data)
	return etag
}

func (m *objects) body(etag string) []byte {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.bodies[etag]
}

func (m *objects) newFolder() *folder {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.newFolderLocked()
}

func (m *objects) newFolderLocked() *folder {
	f := &folder{prefix: fmt.Sprintf("f%d/", len(m.folders))}
	m.folders = append(m.folders, f)
	if m.forgetful {
		f.endHistory()
	}
	return f
}

// toWrite returns one of the folders in which the clients meet.
func (m *objects) toWrite(r *rand.Rand) *folder {
	m.mu.Lock()
	defer m.mu.Unlock()
	f := &m.active[r.IntN(len(m.active))]
	if *f == nil || !(*f).takesWrites() {
		*f = m.newFolderLocked()
	}
	return *f
}

// toRead returns such a folder, or now and then any other.
func (m *objects) toRead(r *rand.Rand) *folder {
	if f := m.toWrite(r); r.IntN(4) != 0 {
		return f
	}
	return oneOf(r, m.list()...)
}

func (m *objects) list() []*folder {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Clone(m.folders)
}

func (m *objects) allowForgetting(since time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.everForgot || since.Before(m.keptUntil) {
		m.keptUntil = since
	}
	m.forgetful, m.everForgot = true, true
	for _, f := range m.folders {
		f.endHistory()
	}
}

func (m *objects) isForgetful() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.forgetful
}

func (m *objects) hasEverForgotten() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.everForgot
}

// sureBefore returns a time before which every acknowledged change still counts.
func (m *objects) sureBefore(t time.Time) time.Time {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.forgetful && m.keptUntil.Before(t) {
		return m.keptUntil
	}
	return t
}

// newChapter forgets the faults. Clients go on in new folders if the old histories have ended.
func (m *objects) newChapter() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.forgetful {
		clear(m.active[:])
		m.revoked = nil
	}
	m.forgetful, m.surveys, m.acceptedLosses = false, nil, 0
	clear(m.unsafe)
	clear(m.broken)
}

// intactBlobs returns the records that some copy has, undamaged and not deleted.
func (s stored) intactBlobs(some func(*storedCopy) bool) map[blobID]content {
	all := map[blobID]content{}
	for id, copies := range s {
		for _, c := range copies {
			for _, latest := range c.latest {
				for key, found := range latest {
					if found != gone && found != damagedContent && some(c) {
						all[blobID{id, key}] = found
					}
				}
			}
		}
	}
	return all
}

func anyCopy(*storedCopy) bool { return true }

// assess notes what the disks have after a fault.
func (m *objects) assess(disks stored) {
	s := survey{time.Now(), map[blobID]bool{}}
	for id := range disks.intactBlobs(anyCopy) {
		s.intact[id] = true
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.surveys = append(m.surveys, s)
}

func (m *objects) assessTails(tails stored) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for id := range tails.intactBlobs(anyCopy) {
		m.unsafe[id] = true
	}
}

func (m *objects) breakCopy(id volume.ID) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.broken[id] = true
}

// wasDestroyed reports whether a fault has left no copy of a blob whose upload began at sent.
func (m *objects) wasDestroyed(blob volume.FileID, sent time.Time) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	id := blobID{blob.Volume, blob.Key}
	return m.unsafe[id] || m.broken[id.volume] || slices.ContainsFunc(m.surveys, func(s survey) bool { return !s.at.Before(sent) && !s.intact[id] })
}

func (m *objects) noteRevoked(key credentials) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.revoked = append(m.revoked, key)
}
