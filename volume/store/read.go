package store

import (
	"fmt"
	"io"

	"weedd/volume"
	"weedd/volume/needle"
	"weedd/volume/store/format"
)

// Latest finds the newest record of a key, including records that are appended and not published yet.
func (v *Volume) Latest(key volume.Key) (Row, bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if r, ok := v.pendingByKey[key]; ok {
		row := v.files.Load().Row(r)
		row.Pending = true
		return row, true
	}
	return v.Lookup(key)
}

// RecordAt reads the committed record at an offset; see reader.Reader.RecordBelow.
func (v *Volume) RecordAt(offset int64, size int32) (n *needle.Needle, record []byte, err error) {
	return v.RecordBelow(v.Committed(), offset, size)
}

// ReadAt reads raw bytes of .dat below End, for other copies. At End it returns
// fewer bytes than asked for, with io.EOF. It may return volume.ErrStale if the
// files are replaced meanwhile.
func (v *Volume) ReadAt(p []byte, off int64) (int, error) {
	v.mu.Lock()
	end, f := v.end, v.files.Load()
	v.mu.Unlock()
	if off >= end {
		return 0, io.EOF
	}
	short := off+int64(len(p)) > end
	if short {
		p = p[:end-off]
	}
	if len(p) >= minBulkAppend {
		v.readAhead.Before(f.Dat, off)
	}
	if err := v.ReadFull(f, p, off); err != nil {
		return 0, err
	}
	if short {
		return len(p), io.EOF
	}
	return len(p), nil
}

// Checksum returns the CRC-32C of the first upto bytes of .dat as they were appended. It reads at most
// one MiB. If that MiB is damaged the error is a *volume.CorruptError, and the copy is scrubbed. Until
// the repair, its bytes must not be used to judge another copy.
func (v *Volume) Checksum(upto int64) (uint32, error) {
	s, err := v.sumsTo(upto)
	if err != nil {
		return 0, fmt.Errorf("checksum of volume %d: %w", v.id, err)
	}
	return s.Last, nil
}

// sumsTo returns the running checksums of the first upto bytes of .dat. Sums are recorded only for the end
// of each MiB and of the log. For any other upto the sum is computed from bytes on disk, which may be
// damaged. So it is continued to the next recorded sum and compared with that. If they differ, sumsTo asks
// for a scrub and returns a *volume.CorruptError.
func (v *Volume) sumsTo(upto int64) (format.Sums, error) {
	v.mu.Lock()
	recorded, end, dat := v.sums, v.end, v.dat()
	v.mu.Unlock()
	if upto < 0 || upto > end {
		return format.Sums{}, fmt.Errorf("%w: %d bytes requested, but the volume has %d", volume.ErrBadRequest, upto, end)
	}
	sums, err := dat.SumsUpTo(recorded, upto)
	blockStart := format.BlockStart(upto)
	if err != nil || upto >= recorded.End || upto == blockStart { // these sums were recorded, and nothing was read
		return sums, err
	}
	continued, err := sums.UpTo(dat, min(blockStart+format.SumBlock, recorded.End))
	if err != nil {
		return sums, err
	}
	if continued.Last != recorded.At(continued.End) {
		v.scrubber.request(blockStart)
		return sums, &volume.CorruptError{Volume: v.id, Offset: blockStart, Reason: "the MiB that starts there differs from what was written"}
	}
	return sums, nil
}
