// Package blobpeer gives S3's gateways the reserved volumes of a node.
//
// The public APIs refuse those volumes (rule N7), and so does the API for other nodes, because it
// answers the requests of clients that are passed on. Local reads them in the same process. Handler
// serves it on the internal port, and Client calls that. No call is passed on to another node.
package blobpeer

import (
	"context"
	"errors"
	"fmt"
	"io"

	"weedd/volume"
	"weedd/volume/base/membudget"
	"weedd/volume/base/vfs"
	"weedd/volume/needle"
	"weedd/volume/store/reader"
)

// Node is the copies on one node. Errors are those of package volume. Safe for concurrent use.
type Node interface {
	// Open begins to read a range of a blob that was acknowledged. Any copy that has it serves it, even if it was
	// deleted since. ctx must last until the stream is closed.
	Open(ctx context.Context, r Range) (Stream, error)
	// Keys returns a page of the files of a volume that are not deleted, from a key on. It reads only
	// the index, which then has everything that was acknowledged before the call.
	Keys(ctx context.Context, id volume.ID, from volume.Key) (KeyPage, error)
}

// Range is a part of a blob.
type Range struct {
	Blob           volume.FileID
	Size           int64 // of the whole blob; a file of another size counts as damaged
	Offset, Length int64
}

// Stream is the bytes of a range. Each has passed a checksum before it is written.
type Stream interface {
	// CopyTo writes the bytes to w. It is called once at most.
	CopyTo(w io.Writer) error
	Close()
}

// KeyPage is some files of a volume, by key. It may be empty although more follow.
type KeyPage struct {
	Files []File
	Next  volume.Key // where the next page begins; 0 if there is none
}

// File is a stored file.
type File struct {
	Key  volume.Key
	Size int32 // of its record's body
}

// Lost reports whether only the mark of a lost file is stored.
func (f File) Lost() bool { return f.Size == needle.LostSize }

// pageKeys is how many keys are examined for one page.
const pageKeys = 2048

// Volumes is the volume role.
type Volumes interface {
	GetBlob(ctx context.Context, id volume.FileID) (*needle.Needle, error)
	CaughtUp(ctx context.Context, id volume.ID) (*reader.Reader, vfs.File, error)
}

// Local is the Node of this process.
type Local struct {
	Volumes Volumes
	Memory  *membudget.Gate // of the node's reads
}

// Open implements Node.
func (l Local) Open(ctx context.Context, r Range) (Stream, error) {
	if r.Offset < 0 || r.Length < 0 || r.Length > r.Size || r.Offset > r.Size-r.Length {
		return nil, fmt.Errorf("%w: %d bytes from %d are not within a blob of %d", volume.ErrBadRequest, r.Length, r.Offset, r.Size)
	}
	s := &localStream{part: r, charge: l.Memory.NewCharge()}
	n, err := l.Volumes.GetBlob(context.WithValue(volume.WithReservedAccess(ctx), needle.ReserverKey{}, s), r.Blob)
	if err != nil {
		s.charge.End()
		return nil, withoutRedirect(err)
	}
	s.needle = n
	if n.Len() != r.Size {
		defer s.Close()
		return nil, fmt.Errorf("%w: it has %d bytes instead of %d", volume.ErrCorrupt, n.Len(), r.Size)
	}
	return s, nil
}

// withoutRedirect replaces an error that names other nodes by its cause. The gateway knows those nodes.
func withoutRedirect(err error) error {
	switch e, ok := errors.AsType[*volume.ElsewhereError](err); {
	case !ok:
		return err
	case e.Damaged:
		return fmt.Errorf("%w: its record is damaged", volume.ErrCorrupt)
	}
	return fmt.Errorf("%w: the node has no copy in sync", volume.ErrUnavailable)
}

// localStream is a range of a needle, with the memory that it takes.
type localStream struct {
	part     Range
	needle   *needle.Needle
	charge   membudget.GateCharge
	reserved int64
}

// Reserve implements needle.Reserver. A read that is repeated reuses its memory.
func (s *localStream) Reserve(ctx context.Context, n int64) error {
	if err := s.charge.Add(ctx, n-s.reserved); err != nil {
		return err
	}
	s.reserved = max(s.reserved, n)
	return nil
}

// CopyTo implements Stream.
func (s *localStream) CopyTo(w io.Writer) error {
	if long := s.needle.Long; long != nil {
		return long.CopyTo(w, s.part.Offset, s.part.Length)
	}
	_, err := w.Write(s.needle.Data[s.part.Offset:][:s.part.Length])
	return err
}

// Close implements Stream.
func (s *localStream) Close() {
	s.needle.Release()
	s.charge.End()
}

// Keys implements Node.
func (l Local) Keys(ctx context.Context, id volume.ID, from volume.Key) (KeyPage, error) {
	rd, _, err := l.Volumes.CaughtUp(ctx, id)
	if err != nil {
		return KeyPage{}, err
	}
	rows, next := rd.LiveRows(from, pageKeys)
	page := KeyPage{Files: make([]File, len(rows)), Next: next}
	for i, row := range rows {
		page.Files[i] = File{Key: row.Key(), Size: row.Size}
	}
	return page, nil
}
