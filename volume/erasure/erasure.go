// Package erasure implements SeaweedFS's erasure coding. It splits a .dat into shards, and
// reads shards as if they were still one file. The contents of a missing shard are computed
// from the others. The package writes no files and knows nothing of records. The caller checks
// the bytes against the record's checksum, and may then read them again without a shard that it
// suspects. A block that fails its checksum has mostly good bytes, so it is still used where
// there is no other way, unless the read is Checked.
//
// Shards may also be on other nodes: With returns a File for one read, which fetches
// those shards through a Remote.
//
// A File is safe for concurrent use.
package erasure

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"sync"
	"syscall"

	"github.com/klauspost/reedsolomon"

	"weedd/volume"
	"weedd/volume/base/vfs"
)

// MaxShards is how many shards a volume has at the most, data and parity.
const MaxShards = 32

// pieceSize is how much of a missing shard is computed at once; as much of each
// of the shards that it is computed from is in memory meanwhile.
const pieceSize = 256 << 10

// Options are what Open needs.
type Options struct {
	FS     vfs.FS
	Layout // Size is 0 if it is not known
	// Shards are the paths of the shards that are there, by number. They may lie
	// in several directories.
	Shards map[int]string
	// Sums has the checksums of the shards; nil without.
	Sums *Sums
	// Remote says that every read uses With, so that no shard need be here.
	Remote bool
	// Bad is called for each block of a shard here that a read has found to fail its
	// checksum. It must not block, and may be nil.
	Bad func(shard int, block int64)
}

// File is the .dat of a volume, read from its shards. It is a vfs.File that
// cannot be changed.
type File struct {
	*localShards
	remote Remote          // nil: shards on other nodes are not used
	ctx    context.Context // of the read that remote serves
	check  bool            // see Checked
}

type localShards struct {
	geometry
	opts   Options
	shards []vfs.File // nil for those that are missing
	code   reedsolomon.Encoder
	sums   *Sums
	ahead  []vfs.ReadAhead // by shard

	mu      sync.Mutex // not held during I/O; guards what follows
	checked map[block]verdict
}

// Open opens the shards, and leaves out those with the wrong length. With a Remote, reads
// work even if fewer shards are here than there are data shards. Without any shard Open
// fails, unless Options.Remote is set. If it fails, it leaves nothing open.
func Open(o Options) (_ *File, err error) {
	code, err := o.code()
	if err != nil {
		return nil, err
	}
	f := &File{localShards: &localShards{opts: o, sums: o.Sums, shards: make([]vfs.File, o.Data+o.Parity), code: code, checked: map[block]verdict{}}, ctx: context.Background()}
	defer func() {
		if err != nil {
			err = errors.Join(err, f.Close())
		}
	}()
	f.ahead = make([]vfs.ReadAhead, len(f.shards))
	var refused []error
	lengths := make([]int64, len(f.shards))
	for i, path := range o.Shards {
		if i < 0 || i >= len(f.shards) {
			continue
		}
		lengths[i], err = f.open(i, o.FS, path)
		if vfs.NoDescriptors(err) { // the process is at fault, so the shard must not count as lost
			return nil, err
		} else if err != nil {
			refused = append(refused, err)
		}
	}
	f.geometry = o.geometry()
	if o.Size == 0 {
		f.geometry = layoutOf(int64(o.Data), slices.Max(lengths), largeBlock, smallBlock)
	}
	for i, s := range f.shards {
		if s != nil && lengths[i] != f.length {
			refused = append(refused, fmt.Errorf("%s has %d bytes, not %d", o.Shards[i], lengths[i], f.length))
			f.shards[i] = nil
			refused = append(refused, s.Close())
		}
	}
	if f.Here() == 0 && !o.Remote {
		return nil, errors.Join(fmt.Errorf("%w: no shard is here", volume.ErrUnavailable), errors.Join(refused...))
	}
	return f, nil
}

func (f *File) open(i int, fs vfs.FS, path string) (length int64, err error) {
	s, err := fs.OpenFile(path, os.O_RDONLY)
	if err != nil {
		return 0, err
	}
	if length, err = s.Size(); err != nil {
		return 0, errors.Join(err, s.Close())
	}
	f.shards[i] = s
	return length, nil
}

// Here has a bit for each shard that is here, the lowest for shard 0.
func (f *File) Here() (here uint32) {
	for i, s := range f.shards {
		if s != nil {
			here |= 1 << i
		}
	}
	return here
}

// Counts are the numbers of data and parity shards.
func (f *File) Counts() (data, parity int) { return int(f.data), len(f.shards) - int(f.data) }

// Length is that of each shard.
func (f *File) Length() int64 { return f.length }

// Size returns the length of .dat. If it was not recorded, this is the length
// of all data blocks, which may end with zeros.
func (f *File) Size() (int64, error) { return f.size, nil }

// ReadAt reads from .dat, as io.ReaderAt specifies.
func (f *File) ReadAt(p []byte, off int64) (int, error) { return f.ReadWithout(p, off) }

// ReadHere is the fast way to read .dat. It reads p if all of it lies in one block of a shard on this
// node that is not known to be bad, and reports whether it did.
func (f *File) ReadHere(p []byte, off int64) bool {
	shard, at, left := f.locate(off)
	return int64(len(p)) <= left && !f.isBad(shard, at, int64(len(p)), false) && f.ReadShard(p, shard, at, false) == nil
}

// ReadWithout is ReadAt, but does not use the shards in without: their bytes are computed from the
// others. If shards on other nodes are used, the pieces are read in parallel.
func (f *File) ReadWithout(p []byte, off int64, without ...int) (n int, err error) {
	if off < 0 {
		return 0, fmt.Errorf("%w: offset %d", volume.ErrBadRequest, off)
	}
	short := int64(len(p)) > f.size-off
	if short {
		p = p[:max(f.size-off, 0)]
	}
	var parts pieces
	parts.group.SetLimit(remoteParts)
	for n < len(p) {
		shard, at, left := f.locate(off + int64(n))
		if f.remote != nil {
			left = min(left, MaxPiece)
		}
		part := p[n:min(int64(len(p)), int64(n)+left)]
		if f.remote != nil {
			parts.read(func() error { return f.readShard(part, shard, at, without) })
		} else if err := f.readShard(part, shard, at, without); err != nil {
			return n, err
		}
		n += len(part)
	}
	if err := parts.wait(); err != nil {
		return 0, err
	}
	if short {
		return n, io.EOF
	}
	return n, nil
}

// readShard fills p from one shard, in the best way that works. A shard on another node is asked
// there. For a local one, bytes that are known to be bad, or cannot be read, are computed from the
// other shards; if that fails for bad bytes, they are read as they are. The shards in without are not
// used.
func (f *File) readShard(p []byte, shard int, at int64, without []int) error {
	if f.shards[shard] == nil && f.isRemote(shard, without) {
		return f.readRemote(p, shard, at, without)
	}
	if !f.check && f.isBad(shard, at, int64(len(p)), false) {
		if err := f.computeAll(p, shard, at, without); err == nil {
			return nil
		}
	}
	err := f.readPiece(p, shard, at, without)
	if err == nil || errors.Is(err, os.ErrClosed) {
		return err
	}
	return f.computeAll(p, shard, at, without)
}

// computeAll is compute for any length.
func (f *File) computeAll(p []byte, shard int, at int64, without []int) error {
	for len(p) > 0 {
		n := min(len(p), pieceSize)
		if err := f.compute(p[:n], shard, at, without); err != nil {
			return err
		}
		p, at = p[n:], at+int64(n)
	}
	return nil
}

var errMissing = errors.New("shard is missing")

// readPiece reads from a shard that is here.
func (f *File) readPiece(p []byte, shard int, at int64, without []int) error {
	if slices.Contains(without, shard) {
		return errMissing
	}
	return f.ReadShard(p, shard, at, f.check)
}

// ReadShard reads from a shard that is here. With check, the blocks must pass their
// checksums first. The error is volume.ErrCorrupt if they do not, or if the disk cannot
// read them.
func (f *File) ReadShard(p []byte, shard int, at int64, check bool) error {
	if shard < 0 || shard >= len(f.shards) || f.shards[shard] == nil {
		return errMissing
	}
	if check && f.isBad(shard, at, int64(len(p)), true) {
		return fmt.Errorf("%w: shard %d fails its checksum", volume.ErrCorrupt, shard)
	}
	_, err := f.readLocal(p, shard, at)
	if errors.Is(err, syscall.EIO) {
		return fmt.Errorf("%w: shard %d: %w", volume.ErrCorrupt, shard, err)
	}
	return err
}

// readLocal reads from the file of a shard. Whoever reads a long piece wants the next ones too, but asks for one at a
// time, perhaps from another node.
func (f *File) readLocal(p []byte, shard int, at int64) (int, error) {
	if len(p) >= pieceSize {
		f.ahead[shard].Before(f.shards[shard], at)
	}
	return f.shards[shard].ReadAt(p, at)
}

// compute computes the content of a shard from as many others as there are data
// shards, preferring those that are here.
func (f *File) compute(p []byte, shard int, at int64, without []int) error {
	have := 0
	var failed []error
	shards := make([][]byte, len(f.shards))
	for i := range f.shards {
		if i == shard || have == int(f.data) || f.shards[i] == nil {
			continue
		}
		b := make([]byte, len(p))
		switch err := f.readPiece(b, i, at, without); {
		case err == nil:
			shards[i] = b
			have++
		case errors.Is(err, os.ErrClosed):
			return err
		case !errors.Is(err, errMissing):
			failed = append(failed, err)
		}
	}
	if need := int(f.data) - have; need > 0 {
		got, errs := f.gatherRemote(len(p), at, need, append(slices.Clone(without), shard))
		for i, b := range got {
			shards[i] = b
		}
		have += len(got)
		failed = append(failed, errs...)
	}
	if have < int(f.data) {
		return errors.Join(fmt.Errorf("%w: %d shards can be read at %d, and %d are needed", volume.ErrUnavailable, have, at, f.data), errors.Join(failed...))
	}
	return f.reconstruct(p, shard, at, shards)
}

// reconstruct computes p from the same bytes of enough other shards. It changes shards.
func (f *File) reconstruct(p []byte, shard int, at int64, shards [][]byte) error {
	wanted := make([]bool, len(f.shards))
	wanted[shard] = true
	shards[shard] = p[:0:len(p)] // computed in place
	if err := f.code.ReconstructSome(shards, wanted); err != nil {
		return fmt.Errorf("compute shard %d at %d: %w", shard, at, err)
	}
	return nil
}

// Close closes the shards.
func (f *File) Close() error {
	var errs []error
	for _, s := range f.shards {
		if s != nil {
			errs = append(errs, s.Close())
		}
	}
	return errors.Join(errs...)
}

var errReadOnly = fmt.Errorf("%w: erasure-coded volumes cannot be written", volume.ErrReadOnly)

// WriteAt fails.
func (f *File) WriteAt([]byte, int64) (int, error) { return 0, errReadOnly }

// Truncate fails.
func (f *File) Truncate(int64) error { return errReadOnly }

// WriteDirect fails.
func (f *File) WriteDirect([]byte, int64) (int, error) { return 0, errReadOnly }

// Punch fails.
func (f *File) Punch(int64, int64) error { return errReadOnly }

// DropCache does nothing.
func (f *File) DropCache(int64, int64) {}

// Sync does nothing: nothing is ever written.
func (f *File) Sync() error { return nil }
