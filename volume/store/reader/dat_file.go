package reader

import (
	"sync/atomic"

	"weedd/volume/base/vfs"
	"weedd/volume/store/format"
)

// This file reads the .dat of a volume as one file, even if its prefix is only in our shards.
//
// The prefix is the first bytes of .dat, all committed (volume.Coding). Once it is shed, the rest
// is in .wlog, which is .dat under another name, with a hole in front: offsets, checksums and
// everything else stay as they are. So the file's name shows how the prefix is stored, and changes
// in one step. The file is named .dat only while it is whole.

// Dat is the .dat of a copy of ours, whose prefix may be only in shards.
type Dat struct {
	vfs.File
	prefix *atomic.Pointer[Shards] // has nil while the file is whole; shared by all handles of the file
}

// WrapDat returns f as a Dat. prefix is the shards that have what f lacks; it is nil if f is whole.
func WrapDat(f vfs.File, prefix *Shards) *Dat {
	d := &Dat{f, new(atomic.Pointer[Shards])}
	d.prefix.Store(prefix)
	return d
}

// Prefix returns the shards from which the prefix is read; nil while the file is whole.
func (d *Dat) Prefix() *Shards { return d.prefix.Load() }

// SetPrefix changes what Prefix returns, and returns the former value.
func (d *Dat) SetPrefix(s *Shards) (old *Shards) { return d.prefix.Swap(s) }

// PrefixOf is Prefix for any file.
func PrefixOf(f vfs.File) *Shards {
	if d, ok := f.(*Dat); ok {
		return d.Prefix()
	}
	return nil
}

// ReadAt reads from the file, and from shards what the file no longer has.
func (d *Dat) ReadAt(p []byte, off int64) (int, error) { return d.read(p, off, false) }

// Prefetch implements vfs.Prefetcher for the bytes in the file. Shards read ahead by themselves.
func (d *Dat) Prefetch(off, n int64) {
	if !d.InShards(off) {
		vfs.Prefetch(d.File, off, n)
	}
}

// ReadChecked is ReadAt for bytes that turned out to be bad: it checks shards against
// their checksums first.
func (d *Dat) ReadChecked(p []byte, off int64) (int, error) { return d.read(p, off, true) }

// read fills p from the offset off. Bytes in the prefix, the first part of .dat if that is only in shards,
// come from the shards, which are compared with their checksums if check is set. The other bytes come from
// the file. read takes no lock: if the prefix has changed during the read, the bytes may be those of a hole
// or of closed shards, so it starts over.
func (d *Dat) read(p []byte, off int64, check bool) (int, error) {
	for {
		prefix := d.prefix.Load()
		n, err := 0, error(nil)
		if prefix != nil && off < prefix.End() {
			part := p[:min(int64(len(p)), prefix.End()-off)]
			n, err = prefix.readPrefix(part, off, check)
			if err != nil || n == len(p) {
				if d.prefix.Load() == prefix {
					return n, err
				}
				continue
			}
		}
		more, err := d.File.ReadAt(p[n:], off+int64(n))
		if d.prefix.Load() == prefix {
			return n + more, err
		}
	}
}

// Rewrap wraps another handle of the same file.
func (d *Dat) Rewrap(f vfs.File) *Dat { return &Dat{f, d.prefix} }

// InShards reports whether the byte at off is only in shards.
func (d *Dat) InShards(off int64) bool {
	s := d.prefix.Load()
	return s != nil && off < s.End()
}

// SumsUpTo returns the running checksums of the first end bytes of d, given the known sums s. It reads from
// the last known sum at or before end up to end. If the prefix, the first part of the file that is only in
// shards, ends within that range, it starts from the sums recorded for the end of the prefix instead, and
// so reads no shards.
func (d *Dat) SumsUpTo(s format.Sums, end int64) (format.Sums, error) {
	from := s.End   // where s.UpTo would begin to read
	if end < from { // s has a sum for the start of each earlier MiB
		from = format.BlockStart(end)
	}
	if prefix := d.Prefix(); prefix != nil && from < prefix.End() && prefix.End() <= end && end != s.End { // at s.End nothing is read anyway
		s = prefix.Checkpoint.Sums
	}
	return s.UpTo(d, end)
}
