// Package foreign serves the volumes that SeaweedFS wrote, until they are adopted.
//
// A Volume is read as it is. The only changes are deletions from erasure-coded volumes, and the
// removal of SeaweedFS's read-only mark.
//
//   - Reading: volume.go has the type, load.go builds its index, shards.go opens SeaweedFS's shards,
//     and backup.go and files.go give out its files. compaction.go finishes what SeaweedFS began.
//   - Changes: deletions.go, hold.go and mark.go.
//   - Adoption: survey.go lists the records, merge.go joins the lists of several copies, decode.go
//     reads shards, and adopt.go and rebuild.go make a copy of ours. leftover.go is for files that
//     the adopted volume no longer uses.
package foreign

import (
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"weedd/volume"
	"weedd/volume/base/iolock"
	"weedd/volume/base/vfs"
	"weedd/volume/needle"
	"weedd/volume/store/format"
	"weedd/volume/store/index"
	"weedd/volume/store/reader"
	"weedd/volume/store/volumedir"
)

// Options say where a foreign volume is, and how it is served.
type Options struct {
	ID         volume.ID
	Collection string
	Dir        *volumedir.Dir // nil for tools that only read
	FS         vfs.FS         // Dir.ForeignFS, unless the volume was a copy of ours
	Base       string         // path without a suffix
	ShardDirs  []string       // where more of its shards may be
	Small      int64          // see erasure.Layout
	Cache      *reader.Cache  // may be nil
	Log        *slog.Logger
	Now        func() time.Time
	Former     FormerCopy
}

// FormerCopy describes the copy of ours that a volume was until another program changed its .dat
// (rule R15). It is the zero value for all other volumes.
type FormerCopy struct {
	ID     volume.CopyID
	Frozen bool  // its disk was read-only when it was opened
	Failed error // why it accepted no more writes, or nil
}

// Volume is SeaweedFS's files of one volume on this node: a .dat, or the shards that SeaweedFS has
// made of it. Its records never change. It is safe for concurrent use.
type Volume struct {
	*reader.Reader
	opts Options

	// These fields do not change once the volume is open.
	header        reader.DatHeader
	files         atomic.Pointer[reader.Files]
	end           int64 // of the last record
	rows          int64 // of .idx or, if that is incomplete, of the index in memory
	idxIncomplete bool  // .idx lacks rows for records in .dat

	failed     atomic.Pointer[error]
	closed     atomic.Bool
	unmarked   atomic.Bool // see Unmark
	scrubbedAt atomic.Pointer[time.Time]

	vifMu     iolock.Mutex // held while the volume info is changed
	journalMu iolock.Mutex // held while deletions or holds are written; taken before mu

	mu     sync.Mutex // guards counts, writes to the index, and parts of shards; not held during I/O
	counts index.Counts
	shards shardState
}

// ShardsError is the error of opening a volume that is erasure-coded.
type ShardsError struct{ error }

// Unwrap returns the cause.
func (e ShardsError) Unwrap() error { return e.error }

// Open opens the volume at o.Base as SeaweedFS would: it first finishes a compaction that was
// decided. It changes nothing else.
func Open(o Options) (*Volume, error) {
	if err := FinishCompaction(o.FS, o.Base); err != nil {
		return nil, err
	}
	if coded, err := IsErasureCoded(o.FS, o.Base); err != nil {
		return nil, err
	} else if coded {
		return OpenShards(o)
	}
	dat, header, err := reader.OpenDat(o.FS, o.Base, nil)
	if err != nil {
		return nil, err
	}
	v, err := Load(o, dat, header)
	if err != nil {
		return nil, errors.Join(err, dat.Close())
	}
	return v, nil
}

// Load reads the index of a volume whose .dat is open. If it succeeds, the volume owns dat.
func Load(o Options, dat vfs.File, header reader.DatHeader) (*Volume, error) {
	v := &Volume{opts: o, header: header}
	v.files.Store(reader.NewFiles(dat, index.New(0)))
	if err := v.loadIndex(); err != nil {
		return nil, err
	}
	if o.Former.Failed != nil {
		v.failed.Store(&o.Former.Failed)
	}
	v.Reader = reader.New(reader.Options{ID: o.ID, Version: v.Version(), Cache: o.Cache}, &v.files)
	return v, nil
}

// Close closes the files, once changes that are under way have ended. Closing twice is fine.
func (v *Volume) Close() error {
	if v.closed.Swap(true) {
		return nil
	}
	v.vifMu.Lock()
	defer v.vifMu.Unlock()
	v.journalMu.Lock()
	defer v.journalMu.Unlock()
	return v.dat().Close()
}

func (v *Volume) dat() vfs.File { return v.files.Load().Dat }

// ID names the volume.
func (v *Volume) ID() volume.ID { return v.opts.ID }

// CopyID returns 0, which stands for foreign files in reports and orders.
func (v *Volume) CopyID() volume.CopyID { return 0 }

// Dir is the directory that the volume's files are in.
func (v *Volume) Dir() string { return v.opts.Dir.Path }

// Location says where the volume's files are.
func (v *Volume) Location() volumedir.Location {
	return volumedir.Location{Dir: v.opts.Dir, Base: v.opts.Base}
}

// FS returns the file system through which the volume is read.
func (v *Volume) FS() vfs.FS { return v.opts.FS }

// Header returns what the super block and the volume info say, corrected by what the records and
// the index have shown.
func (v *Volume) Header() reader.DatHeader { return v.header }

// Spec says how the volume is to be kept, as far as its files tell.
func (v *Volume) Spec() volume.Spec {
	if learned := v.shards.fetchedSpec.Load(); learned != nil {
		return *learned
	}
	var disk volume.DiskType
	if v.opts.Dir != nil {
		disk = v.opts.Dir.Disk
	}
	return v.header.Spec(v.opts.Collection, disk)
}

// Version is the format version of the records.
func (v *Volume) Version() needle.Version { return v.header.Super.Version }

// End is where the last record ends.
func (v *Volume) End() int64 { return v.end }

// Committed is End: all records are visible to readers.
func (v *Volume) Committed() int64 { return v.end }

// Latest is Lookup: no record is pending.
func (v *Volume) Latest(key volume.Key) (reader.Row, bool) { return v.Lookup(key) }

// RecordAt reads the record at an offset; see reader.Reader.RecordBelow.
func (v *Volume) RecordAt(offset int64, size int32) (*needle.Needle, []byte, error) {
	return v.RecordBelow(v.end, offset, size)
}

// Stats describes the files of v as they are now.
func (v *Volume) Stats() volume.Stats {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.counts.Stats(v.end, v.header.Modified, v.header.Super.Revision)
}

// Disowned reports whether the volume was once a copy of ours: our own files are still next to
// it, but no longer match .dat.
func (v *Volume) Disowned() bool { return v.opts.Former.ID != 0 }

// FormerCopyID is the copy id that a disowned volume had; 0 for others.
func (v *Volume) FormerCopyID() volume.CopyID { return v.opts.Former.ID }

// Frozen reports whether the disk of a disowned volume was read-only when it was opened.
func (v *Volume) Frozen() bool { return v.opts.Former.Frozen }

// Failed returns why the volume accepts no more deletions, or why it failed as a copy of ours.
func (v *Volume) Failed() error {
	if err := v.failed.Load(); err != nil {
		return *err
	}
	return nil
}

// setFailed notes err as the reason of the failure, unless there is one already.
func (v *Volume) setFailed(err error) {
	err = fmt.Errorf("%w: volume %d: copy %s failed: %w", volume.ErrReadOnly, v.opts.ID, v.CopyID(), err)
	v.failed.CompareAndSwap(nil, &err)
}

// Health returns what the directory of v can be used for at the moment. It does no I/O.
func (v *Volume) Health() volumedir.Health { return v.opts.Dir.Health(v.Failed(), nil) }

// ScrubState returns when v was last scrubbed in this run. A pass always starts at the first record.
func (v *Volume) ScrubState() format.ScrubState {
	s := format.Unscrubbed()
	if at := v.scrubbedAt.Load(); at != nil {
		s.Done = *at
	}
	return s
}

// NoteScrubbed notes that a whole pass over v has ended now.
func (v *Volume) NoteScrubbed() {
	now := v.opts.Now()
	v.scrubbedAt.Store(&now)
}

func (v *Volume) corrupt(offset int64, reason string) error {
	return &volume.CorruptError{Volume: v.opts.ID, Offset: offset, Reason: reason}
}
