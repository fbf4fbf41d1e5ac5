package snapshot

import (
	"errors"
	"fmt"
	"io"
	"syscall"

	"weedd/volume"
	"weedd/volume/needle"
	"weedd/volume/store/format"
	"weedd/volume/store/reader"
)

// The methods in this file are for copies of ours, whose .dat has a running checksum.

// Log returns the committed log. It needs no open files.
func (s *Snapshot) Log() volume.LogPrefix { return volume.LogPrefix{End: s.Dat, Sum: s.sums.Last} }

// Has reports whether the log begins with p, by comparing the running checksum at p.End. If p ends
// within a MiB of the log, that MiB is read. The error is volume.ErrCorrupt if the checksums differ and
// the MiB is damaged, because the damage may be the reason.
func (s *Snapshot) Has(p volume.LogPrefix) (bool, error) {
	switch {
	case p.End <= 0 || p.End > s.Dat:
		return p == volume.LogPrefix{}, nil // every log begins with the empty one
	case p.End == s.Dat || p.End%format.SumBlock == 0:
		return s.sums.At(p.End) == p.Sum, nil
	}
	n, buf := needle.Get(format.SumBlock)
	defer n.Release()
	at := format.BlockStart(p.End)
	block, err := s.readBlock(buf, at)
	if block != nil && needle.UpdateChecksum(s.sums.At(at), block[:p.End-at]) == p.Sum {
		return true, nil // any damage lies behind p
	}
	return false, err
}

// ReadRange is ReadDat up to the offset to.
func (s *Snapshot) ReadRange(from, to int64, do func(p []byte) error) error {
	if from >= to {
		return nil
	}
	n, buf := needle.Get(format.SumBlock)
	defer n.Release()
	for at := format.BlockStart(from); at < to; at += format.SumBlock {
		p, err := s.readBlock(buf, at)
		if err != nil {
			return err
		}
		if err := do(p[max(from-at, 0):min(to-at, int64(len(p)))]); err != nil {
			return err
		}
	}
	return nil
}

// readBlock reads the MiB at an offset into buf, and checks it. If it fails its check, the bytes
// are returned along with the error.
func (s *Snapshot) readBlock(buf []byte, at int64) ([]byte, error) {
	p := buf[:min(format.SumBlock, s.Dat-at)]
	if err := s.ReadUnchecked(p, at); err != nil {
		return nil, err
	}
	if s.matchesSum(at, p) {
		return p, nil
	}
	if d, ok := s.datFile.(*reader.Dat); ok && d.InShards(at) { // a shard may be bad
		if _, err := d.ReadChecked(p, at); err != nil {
			return nil, s.explainReadError(at, err)
		}
		if s.matchesSum(at, p) {
			return p, nil
		}
	}
	return p, &volume.CorruptError{Volume: s.src.ID, Offset: at, Reason: "the MiB that starts there differs from what was written"}
}

// matchesSum compares the MiB at an offset with its sum. It reports true for a snapshot without sums,
// such as that of a foreign volume.
func (s *Snapshot) matchesSum(at int64, p []byte) bool {
	return s.sums.End == 0 || s.sums.Matches(p, at)
}

// ReadUnchecked reads bytes of .dat as they are.
func (s *Snapshot) ReadUnchecked(p []byte, at int64) error {
	_, err := s.datFile.ReadAt(p, at)
	return s.explainReadError(at, err)
}

// explainReadError says what the error of a read means. A bad sector is damage like any other.
func (s *Snapshot) explainReadError(at int64, err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, syscall.EIO), errors.Is(err, io.EOF):
		return fmt.Errorf("%w: %w", &volume.CorruptError{Volume: s.src.ID, Offset: at, Reason: "it cannot be read"}, err)
	case errors.Is(err, volume.ErrStale): // it is about a shard on another node, and must not pass for a stale log
		return fmt.Errorf("read volume %d at %d: %w: %v", s.src.ID, at, volume.ErrUnavailable, err)
	}
	return fmt.Errorf("read volume %d at %d: %w", s.src.ID, at, err)
}

// CheckedReader reads pieces of a snapshot's .dat, and checks the MiBs around them. It reads each
// MiB once if the offsets rise.
type CheckedReader struct {
	s     *Snapshot
	buf   []byte
	at    int64 // of the MiB that was read last, or noBlock
	block []byte
	err   error // of that MiB
}

const noBlock = -1

// NewCheckedReader returns a reader of s, which must be open.
func NewCheckedReader(s *Snapshot) *CheckedReader {
	return &CheckedReader{s: s, buf: make([]byte, format.SumBlock), at: noBlock}
}

// ReadFull fills p from an offset. The error is volume.ErrCorrupt if a MiB that p touches is damaged.
func (r *CheckedReader) ReadFull(p []byte, from int64) error {
	if from < 0 || from+int64(len(p)) > r.s.Dat {
		return &volume.CorruptError{Volume: r.s.src.ID, Offset: from, Reason: format.ErrTorn.Error()}
	}
	for len(p) > 0 {
		if at := format.BlockStart(from); at != r.at {
			r.at = at
			r.block, r.err = r.s.readBlock(r.buf, at)
		}
		if r.err != nil {
			return r.err
		}
		n := copy(p, r.block[from-r.at:])
		p, from = p[n:], from+int64(n)
	}
	return nil
}
