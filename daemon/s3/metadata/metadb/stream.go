package metadb

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"
	"hash/crc32"
	"io"

	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"

	"weedd/cluster/consensus"
)

// The stream of a checkpoint is its headerFile, and then each of its files followed by its CRC-32C.

// maxHeaderSize allows for some hundred thousand files.
const maxHeaderSize = 16 << 20

func (c *checkpoint) streamSize() int64 {
	size := int64(c.headerSize)
	for _, f := range c.Files {
		size += f.Size + crc32.Size
	}
	return size
}

// sender reads a checkpoint as a stream. It verifies each file first, so that damage does not
// spread to other members.
type sender struct {
	fs         *guardedFS
	dir        string
	checkpoint *checkpoint
	release    func()

	part io.Reader // the header, or the file before next
	file vfs.File
	next int
}

// Read implements io.Reader. It returns the header first, and opens the next file whenever one has ended.
func (s *sender) Read(p []byte) (int, error) {
	if s.part == nil {
		s.part = bytes.NewReader(s.checkpoint.header())
	}
	for {
		n, err := s.part.Read(p)
		if n > 0 || len(p) == 0 {
			return n, nil
		}
		if !errors.Is(err, io.EOF) || s.next == len(s.checkpoint.Files) {
			return 0, err
		}
		if err := s.fs.failure.run(s.openNext); err != nil {
			return 0, err
		}
	}
}

// openNext verifies the next file of the checkpoint, and makes it, followed by its CRC, the part that Read returns.
func (s *sender) openNext() (err error) {
	s.closeFile()
	f := s.checkpoint.Files[s.next]
	path := s.fs.PathJoin(s.dir, f.Name)
	if err := verifyFile(s.fs, path, f); err != nil {
		return err
	}
	if s.file, err = s.fs.Open(path, vfs.SequentialReadsOption); err != nil {
		return err
	}
	sum := crc32.New(castagnoli)
	s.part = io.MultiReader(io.TeeReader(io.LimitReader(s.file, f.Size), sum), &sumReader{hash: sum})
	s.next++
	return nil
}

func (s *sender) closeFile() {
	if s.file != nil {
		s.file.Close()
		s.file = nil
	}
}

func (s *sender) Close() error {
	s.closeFile()
	s.release()
	return nil
}

// sumReader reads the sum that a hash has at the first Read.
type sumReader struct {
	hash hash.Hash
	sum  *bytes.Reader
}

func (r *sumReader) Read(p []byte) (int, error) {
	if r.sum == nil {
		r.sum = bytes.NewReader(r.hash.Sum(nil))
	}
	return r.sum.Read(p)
}

// verifyFile reads a whole file of a checkpoint, and compares its checksums.
func verifyFile(fs *guardedFS, path string, f file) (err error) {
	if isTable(f.Name) {
		err = verifyTable(fs, path)
	} else if b, readErr := readFile(fs, path); readErr != nil {
		err = readErr
	} else if crc32.Checksum(b, castagnoli) != f.CRC {
		err = errors.New("its checksum is wrong")
	}
	if err != nil {
		return damagef("%s: %w", path, err) // if the disk has failed instead, that has stopped the DB first, and is what counts
	}
	return nil
}

func verifyTable(fs vfs.FS, path string) error {
	f, err := fs.Open(path)
	if err != nil {
		return err
	}
	readable, err := sstable.NewSimpleReadable(f)
	if err != nil {
		return errors.Join(err, f.Close())
	}
	table, err := sstable.NewReader(context.Background(), readable, sstable.ReaderOptions{})
	if err != nil {
		return errors.Join(err, readable.Close())
	}
	return errors.Join(table.ValidateBlockChecksums(), table.Close())
}

// receive writes the files of a checkpoint's stream into dir, and lists them in c. It first passes the
// header to check, unless that is nil. A bad stream is an error, but does not stop the DB.
func receive(fs *guardedFS, dir string, c *checkpoint, r io.Reader, check func(consensus.Checkpoint) error) error {
	sent, err := readHeader(r)
	if err != nil {
		return fmt.Errorf("receive checkpoint: %w", err)
	}
	if sent.Index != c.Index {
		return fmt.Errorf("receive checkpoint: it has index %d instead of %d", sent.Index, c.Index)
	}
	if check != nil {
		if err := check(sent.describe()); err != nil {
			return err
		}
	}
	c.Rows, c.Meta, c.Files = sent.Rows, sent.Meta, sent.Files
	_ = fs.MkdirAll(dir, 0) // guardedFS chooses the mode, and keeps an error in fs.failure
	for _, f := range c.Files {
		if err := errors.Join(receiveFile(fs, fs.PathJoin(dir, f.Name), f.Size, r), fs.failure.err()); err != nil {
			return fmt.Errorf("receive %s: %w", f.Name, err)
		}
	}
	return nil
}

// readHeader reads the header of a checkpoint's stream: 4 bytes of length, that much text, and its CRC.
func readHeader(r io.Reader) (*checkpoint, error) {
	var header bytes.Buffer
	if _, err := io.CopyN(&header, r, 4); err != nil {
		return nil, err
	}
	size := binary.BigEndian.Uint32(header.Bytes())
	if size > maxHeaderSize {
		return nil, fmt.Errorf("its header has %d bytes", size)
	}
	if _, err := io.CopyN(&header, r, int64(size)+crc32.Size); err != nil {
		return nil, err
	}
	return parseHeader(header.Bytes())
}

// receiveFile writes the next size bytes of r to a file, and compares them with the CRC that follows them.
func receiveFile(fs *guardedFS, path string, size int64, r io.Reader) error {
	sum := crc32.New(castagnoli)
	if err := writeFile(fs, path, io.TeeReader(io.LimitReader(r, size), sum)); err != nil {
		return err
	}
	var sent uint32
	if err := binary.Read(r, binary.BigEndian, &sent); err != nil { // also if the file was cut short
		return err
	}
	if sent != sum.Sum32() {
		return errors.New("its checksum is wrong")
	}
	return nil
}
