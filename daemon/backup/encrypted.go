package backup

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"syscall"

	"filippo.io/age"
	lru "github.com/hashicorp/golang-lru"

	"weedd/volume/base/vfs"
)

const (
	ageIntro = "age-encryption.org/v1\n" // begins every encrypted file
	// chunkSize is how much age decrypts to read a single byte.
	chunkSize = 64 << 10
	// cachedChunks is how many of them a Dir keeps. A search in an index makes many short reads in few chunks.
	cachedChunks = 64
)

// errNotAuthentic is damage, as readError sees it, because the key has been proven before. age's own error
// would blame the key for a damaged header.
var errNotAuthentic = fmt.Errorf("it is not as the backup's key has encrypted it: %w", syscall.EBADMSG)

// openFile opens a run, a file of metadata or a segment for reading, by one goroutine at a time. Its errors and
// those of the file are for readError.
func (d *Dir) openFile(file string) (vfs.File, error) {
	stored, err := d.fs.OpenFile(d.join(file), os.O_RDONLY)
	if err != nil || d.key == nil {
		return stored, err
	}
	f := &encryptedFile{File: stored, name: file, source: &watchedFile{file: stored}, chunks: d.chunks}
	if err := f.readHeader(d.key); err != nil {
		_ = stored.Close() // it was only read
		return nil, err
	}
	return f, nil
}

// encryptedFile reads the plain content of a file. It returns no byte that age has not authenticated.
type encryptedFile struct {
	vfs.File
	name   string
	source *watchedFile
	plain  io.ReaderAt
	size   int64
	chunks *lru.Cache // from chunkKey to []byte. The logs of a restore read the same files, and share it
}

func newChunkCache() *lru.Cache {
	chunks, _ := lru.New(cachedChunks) // the size is valid
	return chunks
}

type chunkKey struct {
	file   string
	offset int64
}

func (f *encryptedFile) readHeader(key *Key) error {
	stored, err := f.File.Size()
	if err != nil {
		return err
	}
	f.plain, f.size, err = age.DecryptReaderAt(f.source, stored, key.identity)
	return f.source.blame(err)
}

func (f *encryptedFile) Size() (int64, error) { return f.size, nil }

// Announce implements announcer. The header and the tag of each chunk shift the stored bytes.
func (f *encryptedFile) Announce(off, n int64) {
	const storedChunk = chunkSize + 16
	if stored, ok := f.File.(announcer); ok {
		stored.Announce(off/chunkSize*storedChunk, n+3*storedChunk)
	}
}

// DropCache also leaves the shared chunks, so that a check sees what is stored now.
func (f *encryptedFile) DropCache(off, n int64) {
	f.chunks = newChunkCache()
	f.File.DropCache(off, n)
}

func (f *encryptedFile) ReadAt(p []byte, off int64) (n int, err error) {
	within := p[:max(0, min(int64(len(p)), f.size-off))]
	if len(within) >= chunkSize {
		n, err = f.decrypt(within, off)
	} else {
		n, err = f.readCached(within, off)
	}
	if err == nil && n < len(p) {
		err = io.EOF
	}
	return n, err
}

// decrypt fills p, which must lie within the file.
func (f *encryptedFile) decrypt(p []byte, off int64) (int, error) {
	n, err := f.plain.ReadAt(p, off)
	if n == len(p) { // age adds io.EOF to the last byte
		return n, nil
	}
	return n, f.source.blame(err)
}

// readCached is decrypt for short reads.
func (f *encryptedFile) readCached(p []byte, off int64) (n int, _ error) {
	for n < len(p) {
		at := off + int64(n)
		key := chunkKey{f.name, at - at%chunkSize}
		chunk, cached := f.chunks.Get(key)
		if !cached {
			plain := make([]byte, min(chunkSize, f.size-key.offset))
			if _, err := f.decrypt(plain, key.offset); err != nil {
				return n, err
			}
			chunk = plain
			f.chunks.Add(key, chunk)
		}
		n += copy(p[n:], chunk.([]byte)[at-key.offset:])
	}
	return n, nil
}

// watchedFile remembers the failure of a disk or a download, which must not be taken for bad bytes.
type watchedFile struct {
	file    io.ReaderAt
	failure error
}

func (w *watchedFile) ReadAt(p []byte, off int64) (int, error) {
	n, err := w.file.ReadAt(p, off)
	if !errors.Is(err, io.EOF) {
		w.failure = cmp.Or(w.failure, err)
	}
	return n, err
}

// blame returns the cause of an error of age.
func (w *watchedFile) blame(err error) error {
	failure := w.failure
	w.failure = nil
	if err == nil {
		return nil
	}
	return cmp.Or(failure, errNotAuthentic)
}

// encryption encrypts what is written to a tempFile, so that no plain byte reaches a disk.
type encryption struct {
	key    *Key
	stream io.WriteCloser
	size   int64 // of the plain bytes
}

// encrypt begins a stream of age in an empty file.
func (t *tempFile) encrypt(key *Key) error {
	stream, err := age.Encrypt(storeWriter{t}, key.recipient)
	t.encryption = &encryption{key: key, stream: stream}
	return err
}

type storeWriter struct{ *tempFile }

func (w storeWriter) Write(p []byte) (int, error) { return len(p), w.store(p) }

// truncateEncrypted cuts the plain content to size. A stream cannot go back, so this ends it, and writes a
// new one over it while reading it. That is safe, because both have the same layout, and a chunk is read
// before it is written.
func (t *tempFile) truncateEncrypted(size int64) error {
	old := t.encryption
	if size == old.size {
		return nil
	}
	if err := t.flushAll(); err != nil {
		return err
	}
	plain, err := age.Decrypt(io.NewSectionReader(t.f, 0, t.written), old.key.identity)
	if err != nil {
		return writeError(err)
	}
	t.written = 0
	if err := t.encrypt(old.key); err != nil {
		return err
	}
	if _, err := io.CopyN(tempWriter{t}, plain, size); err != nil {
		return writeError(err)
	}
	return writeError(t.f.Truncate(t.written))
}
