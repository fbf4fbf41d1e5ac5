// Package blobstest keeps the bytes of objects in memory, for tests.
package blobstest

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync"

	"weedd/daemon/s3/data/blobs"
	"weedd/daemon/s3/data/seal"
	"weedd/daemon/s3/metadata"
	"weedd/volume"
)

// Volume is the volume of all blobs.
const Volume volume.ID = 1

// Store is a blobs.Store in memory. The zero value is ready, and safe for concurrent use.
// Discard deletes at once. A blob gets the id of the key that its origin names, but its bytes stay plain.
type Store struct {
	// BlobSize is the size of a full blob; 0 means metadata.MaxBlobSize. Set it before the first use.
	BlobSize int64

	mu          sync.Mutex
	lastKey     volume.Key
	stored      map[volume.FileID]storedBlob
	write, read fault
}

var _ blobs.Store = (*Store)(nil)

type storedBlob struct {
	origin blobs.Origin
	data   []byte
}

func (b storedBlob) named(id volume.FileID) metadata.Blob {
	return metadata.Blob{ID: id, Size: int64(len(b.data)), Seal: seal.Stamp{Key: b.origin.SealWith}}
}

// fault lets some blobs pass, and fails all later ones.
type fault struct {
	pass int
	err  error
}

func (f *fault) next() error {
	if f.pass > 0 {
		f.pass--
		return nil
	}
	return f.err
}

// FailWrites lets pass more blobs be stored, and fails all later ones with err. Nil ends the fault.
func (s *Store) FailWrites(pass int, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.write = fault{pass, err}
}

// FailReads lets pass more blobs be read, and fails all later ones with err. Nil ends the fault.
func (s *Store) FailReads(pass int, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.read = fault{pass, err}
}

// List returns the blobs that exist, the oldest first.
func (s *Store) List() []metadata.Blob {
	s.mu.Lock()
	defer s.mu.Unlock()
	var list []metadata.Blob
	for _, id := range slices.SortedFunc(maps.Keys(s.stored), func(a, b volume.FileID) int { return cmp.Compare(a.Key, b.Key) }) {
		list = append(list, s.stored[id].named(id))
	}
	return list
}

// Origin returns what Write has recorded in a blob.
func (s *Store) Origin(id volume.FileID) blobs.Origin {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.stored[id].origin
}

// Write implements blobs.Store.
func (s *Store) Write(ctx context.Context, origin blobs.Origin, r io.Reader, size int64) ([]metadata.Blob, error) {
	var written []metadata.Blob
	if err := s.writeAll(ctx, origin, r, size, &written); err != nil {
		s.Discard(written)
		return nil, err
	}
	return written, nil
}

func (s *Store) writeAll(ctx context.Context, origin blobs.Origin, r io.Reader, size int64, written *[]metadata.Blob) error {
	var total int64
	for {
		data, err := io.ReadAll(io.LimitReader(r, cmp.Or(s.BlobSize, metadata.MaxBlobSize)))
		total += int64(len(data))
		switch {
		case err != nil:
			return err
		case ctx.Err() != nil:
			return ctx.Err()
		case size >= 0 && total > size:
			return blobs.ErrTooLong
		case len(data) == 0 && total < size:
			return io.ErrUnexpectedEOF
		case len(data) == 0:
			return nil
		}
		blob, err := s.put(origin, data)
		if err != nil {
			return err
		}
		*written = append(*written, blob)
	}
}

func (s *Store) put(origin blobs.Origin, data []byte) (metadata.Blob, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.write.next(); err != nil {
		return metadata.Blob{}, err
	}
	if s.stored == nil {
		s.stored = map[volume.FileID]storedBlob{}
	}
	s.lastKey++
	id := volume.FileID{Volume: Volume, Key: s.lastKey, Cookie: 0x5eed}
	s.stored[id] = storedBlob{origin, data}
	return s.stored[id].named(id), nil
}

// Discard implements blobs.Store. A test can also lose blobs with it.
func (s *Store) Discard(list []metadata.Blob) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, blob := range list {
		delete(s.stored, blob.ID)
	}
}

// Read implements blobs.Store.
func (s *Store) Read(ctx context.Context, w io.Writer, list []metadata.Blob, offset, length int64) error {
	for _, blob := range list {
		if length == 0 {
			break
		}
		if offset >= blob.Size {
			offset -= blob.Size
			continue
		}
		data, err := s.get(blob.ID)
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return err
		}
		n := min(length, blob.Size-offset)
		if _, err := w.Write(data[offset : offset+n]); err != nil {
			return err
		}
		offset, length = 0, length-n
	}
	if length > 0 {
		return fmt.Errorf("%w: the range ends %d bytes after the last blob", volume.ErrBadRequest, length)
	}
	return nil
}

func (s *Store) get(id volume.FileID) ([]byte, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.read.next(); err != nil {
		return nil, err
	}
	blob, ok := s.stored[id]
	if !ok {
		return nil, fmt.Errorf("read blob %v: %w", id, volume.ErrNotFound)
	}
	return blob.data, nil
}
