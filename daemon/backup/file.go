package backup

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"slices"
	"time"

	"weedd/volume"
	"weedd/volume/needle"
)

// ErrLost says that a run has only the mark of a file. An earlier run may have the file. It is ErrDamaged.
var ErrLost = fmt.Errorf("%w: the file was lost with its shards before the backup", ErrDamaged)

// File is a stored file in a backup. It can be read until its Log is closed.
type File struct {
	ID      volume.FileID
	Needle  needle.Needle // without Data
	Size    int64         // of the data, as stored
	Expires time.Time     // zero for never
	// Unproven says that the file is intact, but may not be the newest version; see ErrUnproven.
	Unproven bool

	part  *part
	row   row
	frame []byte
}

// Find returns a file as the run has it. The errors are volume.ErrNotFound if it is absent, deleted, or
// expired at now; volume.ErrCookie; and ErrDamaged. With ErrUnproven it returns the file, too.
// With the zero time nothing has expired.
func (l *Log) Find(id volume.FileID, now time.Time) (*File, error) {
	var lost error // why records are unknown in the parts that were searched so far
	for i := range slices.Backward(l.parts) {
		p := &l.parts[i]
		r, found, err := p.find(id.Key)
		if err != nil {
			return nil, err
		}
		lost = cmp.Or(lost, p.lost)
		if !found {
			continue
		}
		f, err := l.matchFile(p, r, id, now)
		switch {
		case lost == nil || errors.Is(err, ErrDamaged):
			return f, err
		case err == nil:
			f.Unproven = true
			return f, fmt.Errorf("%s: %w", id, ErrUnproven)
		case !volume.IsAny(err, volume.ErrNotFound, volume.ErrCookie):
			return nil, err
		}
		break
	}
	if lost != nil {
		return nil, fmt.Errorf("%s may be in what is lost: %w", id, lost)
	}
	return nil, fmt.Errorf("%s: %w", id, volume.ErrNotFound)
}

// matchFile returns the file of row r, unless it is deleted, has another cookie than id, or has
// expired at now.
func (l *Log) matchFile(p *part, r row, id volume.FileID, now time.Time) (*File, error) {
	if r.kind == rowDeleted {
		return nil, fmt.Errorf("%s: %w: it was deleted", id, volume.ErrNotFound)
	}
	if r.cookie != id.Cookie {
		return nil, fmt.Errorf("%s: %w", id, volume.ErrCookie)
	}
	f := l.newFile(p, r)
	p.announce(r)
	if err := l.load(f); err != nil {
		return nil, err
	}
	if f.expired(now) {
		return nil, fmt.Errorf("%s: %w: it expired at %s", id, volume.ErrNotFound, f.Expires.UTC().Format(time.RFC3339))
	}
	return f, nil
}

// Files yields the files that are neither deleted nor expired at now, by key, in bounded memory.
// A file that cannot be read comes with ErrDamaged and only its ID, and the others follow. An error
// without a file comes last; it is ErrDamaged if a part of the log is lost.
func (l *Log) Files(ctx context.Context, now time.Time) iter.Seq2[*File, error] {
	return l.filesOf(now, func(do func(liveRow) error) error { return l.eachLive(ctx, do) })
}

// Manifests yields the chunk manifests, as Files yields all files. It reads no other record.
func (l *Log) Manifests(ctx context.Context, now time.Time) iter.Seq2[*File, error] {
	return l.filesOf(now, func(do func(liveRow) error) error {
		return l.eachLive(ctx, func(e liveRow) error {
			if e.kind != rowManifest {
				return nil
			}
			return do(e)
		})
	})
}

// filesOf turns a walk over rows into a sequence of files, with the errors that Files describes.
// each calls do for the rows that are wanted.
func (l *Log) filesOf(now time.Time, each func(do func(liveRow) error) error) iter.Seq2[*File, error] {
	return func(yield func(*File, error) bool) {
		stopped := errors.New("stopped")
		err := each(func(e liveRow) error {
			f := l.newFile(&l.parts[e.part], e.row)
			f.Unproven = e.unproven
			err := l.load(f)
			if err != nil && !errors.Is(err, ErrDamaged) {
				return err
			}
			if !f.expired(now) && !yield(f, err) {
				return stopped
			}
			return nil
		})
		err = cmp.Or(err, l.lost())
		if err != nil && err != stopped {
			yield(nil, err)
		}
	}
}

func (l *Log) newFile(p *part, r row) *File {
	return &File{ID: volume.FileID{Volume: l.volume.ID, Key: r.key, Cookie: r.cookie}, part: p, row: r}
}

// load reads all of a file but its data.
func (l *Log) load(f *File) error {
	if f.row.kind == rowLost {
		return fmt.Errorf("%s: %w", f.ID, ErrLost)
	}
	if err := f.loadFrame(); err != nil {
		return err
	}
	ttl := l.volume.Spec.TTL
	if f.Needle.Has(needle.FlagTTL) && !f.Needle.TTL.IsZero() {
		ttl = f.Needle.TTL
	}
	if !ttl.IsZero() {
		f.Expires = time.Unix(0, int64(f.Needle.AppendedAt)).Add(ttl.Duration())
	}
	return nil
}

func (f *File) expired(now time.Time) bool { return !f.Expires.IsZero() && !now.Before(f.Expires) }

func (f *File) damage(r segmentReader) error {
	return damaged(r.name.file(), "fails the checksum of %s", f.ID)
}

// shortRecord is the length up to which one read is cheaper than two.
const shortRecord = 4 << 10

// loadFrame reads the head and the tail of the record, which surround its data, from the first twin
// in which they are intact. It sets Needle, Size and frame.
func (f *File) loadFrame() error {
	return f.part.eachTwin(func(r segmentReader) error {
		at, length := int64(f.row.offset), f.RecordLength()
		b := make([]byte, min(max(length, headSize), shortRecord))
		if _, err := r.ReadAt(b, at); err != nil {
			return readError(r.name.file(), err)
		}
		data, tail, err := parseHead(b)
		if err != nil || headSize+data+tail != length {
			return f.damage(r)
		}
		frame := append(make([]byte, 0, headSize+tail), b[:headSize]...)[:headSize+tail]
		if length <= shortRecord {
			copy(frame[headSize:], b[headSize+data:])
		} else if _, err := r.ReadAt(frame[headSize:], at+headSize+data); err != nil {
			return readError(r.name.file(), err)
		}
		if needle.Checksum(frame) != f.row.frameSum || decodeFrame(&f.Needle, frame) != nil {
			return f.damage(r)
		}
		f.frame, f.Size = frame, data
		return nil
	})
}

// Data returns the data without checking it, for a caller that needs a few bytes of it.
func (f *File) Data() *io.SectionReader { return io.NewSectionReader(dataReader{f}, 0, f.Size) }

type dataReader struct{ *File }

func (d dataReader) ReadAt(p []byte, off int64) (int, error) {
	at := int64(d.row.offset) + headSize + off
	if len(d.part.twins) > 1 { // then one of them is likely to be damaged
		if err := d.part.copyTo(bytes.NewBuffer(p[:0]), at, at+int64(len(p))); err == nil {
			return len(p), nil
		}
	}
	err := d.part.eachTwin(func(r segmentReader) error {
		_, err := r.ReadAt(p, at)
		return readError(r.name.file(), err)
	})
	if err != nil {
		return 0, err
	}
	return len(p), nil
}

// RecordLength is how many bytes WriteRecord writes.
func (f *File) RecordLength() int64 { return f.row.length() }

// WriteRecord writes the whole record to w, for bulk.Logs.PutRecord. It checks as WriteData does.
func (f *File) WriteRecord(w io.Writer) error {
	return f.write(w, f.frame[:headSize], f.frame[headSize:])
}

// WriteData writes the data, as stored, to w. It writes nothing unless all of it is intact, so it
// reads a file of over a MiB twice.
func (f *File) WriteData(w io.Writer) error { return f.write(w, nil, nil) }

// write verifies the data, and then writes head, the data and tail to w.
func (f *File) write(w io.Writer, head, tail []byte) error {
	buf := blocks.Get().(*[blockSize]byte)
	defer blocks.Put(buf)
	copyData, err := f.verifyData(buf[:])
	if err != nil {
		return err
	}
	if _, err := bytes.NewReader(head).WriteTo(w); err != nil {
		return err
	}
	if err := copyData(w); err != nil {
		return err
	}
	_, err = bytes.NewReader(tail).WriteTo(w)
	return err
}

// verifyData looks for intact data in the twins, and returns a function that writes it. Data that
// fits into buf stays there, so it is read only once.
func (f *File) verifyData(buf []byte) (copyData func(io.Writer) error, err error) {
	err = f.part.eachTwin(func(r segmentReader) error {
		copyData = func(w io.Writer) error { return f.copyData(w, r, buf) }
		return copyData(io.Discard)
	})
	switch {
	case err == nil && f.Size <= int64(len(buf)):
		copyData = func(w io.Writer) error {
			_, err := bytes.NewReader(buf[:f.Size]).WriteTo(w)
			return err
		}
	case errors.Is(err, ErrDamaged) && len(f.part.twins) > 1: // they may be damaged in different blocks
		at := int64(f.row.offset) + headSize
		copyData = func(w io.Writer) error { return f.part.copyTo(w, at, at+f.Size) }
		err = copyData(io.Discard)
	}
	return copyData, err
}

// copyData copies the data from one twin to w, through buf. It writes the last piece only if the
// checksum of all the data matches.
func (f *File) copyData(w io.Writer, r segmentReader, buf []byte) error {
	sum := uint32(0)
	for done := int64(0); done < f.Size; {
		p := buf[:min(int64(len(buf)), f.Size-done)]
		if _, err := r.ReadAt(p, int64(f.row.offset)+headSize+done); err != nil {
			return readError(r.name.file(), err)
		}
		sum = needle.UpdateChecksum(sum, p)
		done += int64(len(p))
		if done == f.Size && sum != f.Needle.Checksum {
			return f.damage(r)
		}
		if _, err := w.Write(p); err != nil {
			return err
		}
	}
	return nil
}
