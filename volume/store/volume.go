package store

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

// Health is volumedir.Health.
type Health = volumedir.Health

// EpochStart is volume.EpochStart.
type EpochStart = volume.EpochStart

// Row says where the newest record of a key is.
type Row = reader.Row

// env is what a Volume and all its parts know about their copy. It never changes.
type env struct {
	id   volume.ID
	copy volume.CopyID
	dir  *volumedir.Dir
	base string // path of the files, without a suffix
	opts *Options
	log  *slog.Logger
}

// Volume is one copy of a volume of ours: a log of records that package replica keeps equal to the
// other copies. Volume itself appends to the log, publishes and truncates it. Every other job has
// a part of its own.
//
// Only one goroutine at a time may call Append, Truncate, SetEpochs, AddEpoch and
// Compactor.Switch. All other methods are safe for concurrent use. Readers (Lookup, Get,
// Read, ReadHeader) take no lock.
//
// Locks are taken in this order: compactor.mu, coder.mu, checkpoints.mu, idx.mu, mu. The Coder
// only tries compactor.mu, and so may do that out of order.
type Volume struct {
	*reader.Reader
	env

	// These are set when the copy is opened.
	spec           volume.Spec
	frozen         bool                  // see Frozen
	limit          int64                 // records with data must start below this offset
	markedReadOnly bool                  // as the volume info says; it means nothing to a copy of ours
	trusted        format.TrustedLengths // of a copy that failed in an earlier run

	// The parts. Each says what guards its fields.
	idx         indexFile
	checkpoints checkpointer
	image       imageWriter
	compactor   Compactor
	coder       Coder
	handback    handback
	scrubber    Scrubber

	files     atomic.Pointer[reader.Files]     // set under mu, which also guards writes to the index
	failed    atomic.Pointer[error]            // see Failed
	closed    atomic.Bool                      // set when Close begins
	placement atomic.Pointer[volume.Placement] // nil: as in spec; see Store.SetReplication
	removed   atomic.Pointer[volume.Removed]   // nil while all its files have their names

	// Only Append uses these.
	scratch    []pendingRow
	dropBehind dropBehind
	needle     needle.Needle

	vifMu   iolock.Mutex // held while the volume info is changed
	datSync iolock.Mutex // held while .dat is synced; taken before mu

	markMu    iolock.Mutex // held while the failure mark is written; guards isDropped
	isDropped bool         // see Volume.markDropped

	mu                sync.Mutex        // guards the fields below; not held during I/O
	super             format.SuperBlock // only its Revision ever changes
	end               int64
	durable           int64
	committed         int64
	truncations       int // how often end was lowered
	sums              format.Sums
	lastAppendTime    uint64 // append time of the last record
	lastPublishedTime uint64 // append time of the last published record
	committedSum      uint32 // checksum of the committed bytes
	lastIssuedTime    uint64 // last append time given out
	pending           []pendingRow
	pendingByKey      map[volume.Key]format.Row // of pending records
	unflushedRows     []byte                    // of published records, not yet in .idx
	epochs            []volume.EpochStart       // never changed in place
	skippedEpochs     int                       // entries of earlier generations in front of them in .wcopy
	prefixes          prefixes                  // of this log, and of those that compactions have replaced
	modified          time.Time
	uploaded          time.Time     // see volume.Stats
	readAhead         vfs.ReadAhead // of ReadAt
	counts            index.Counts
	mayLackWrites     bool
}

// unopenedVolume returns a copy with its parts. Its files are opened by load.
func unopenedVolume(e env, epochs []volume.EpochStart) *Volume {
	v := &Volume{env: e, epochs: epochs, limit: format.DataLimit, pendingByKey: map[volume.Key]format.Row{}}
	v.idx = indexFile{env: &v.env, v: v}
	v.checkpoints = checkpointer{env: &v.env, v: v}
	v.image = imageWriter{env: &v.env, v: v}
	v.compactor = Compactor{env: &v.env, v: v}
	v.coder = Coder{env: &v.env, v: v}
	v.handback = handback{env: &v.env, v: v}
	v.scrubber = Scrubber{env: &v.env, v: v}
	return v
}

// Compactor returns the part of v that compacts it.
func (v *Volume) Compactor() *Compactor { return &v.compactor }

// Coder returns the part of v that keeps its shards.
func (v *Volume) Coder() *Coder { return &v.coder }

// Scrubber returns the part of v that finds and repairs damage.
func (v *Volume) Scrubber() *Scrubber { return &v.scrubber }

// logState is the committed part of a log at one moment.
type logState struct {
	files       *reader.Files
	sums        format.Sums // of the committed bytes; its End is their length
	truncations int
	revision    uint16
}

func (v *Volume) committedState() logState {
	v.mu.Lock()
	defer v.mu.Unlock()
	return logState{v.files.Load(), v.sumsAtLocked(v.committed, v.committedSum), v.truncations, v.super.Revision}
}

func (v *Volume) dat() *reader.Dat { return datOf(v.files.Load()) }

func datOf(f *reader.Files) *reader.Dat { return f.Dat.(*reader.Dat) }

// pendingRow is a record that was appended and is not published yet.
type pendingRow struct {
	format.Row
	sum      uint32 // checksum of .dat up to the end of the record, as it was appended
	appended uint64
}

// ID names the volume.
func (v *Volume) ID() volume.ID { return v.id }

// Dir is the directory that the volume's files are in.
func (v *Volume) Dir() string { return v.dir.Path }

// Location says where the volume's files are.
func (e *env) Location() volumedir.Location { return volumedir.Location{Dir: e.dir, Base: e.base} }

// Spec says how the volume is to be kept, as far as its files tell.
func (v *Volume) Spec() volume.Spec {
	spec := v.spec
	if p := v.placement.Load(); p != nil {
		spec.Placement = *p
	}
	return spec
}

// SuperBlockPlacement is the replication in the super block. It never changes, while that of Spec may.
func (v *Volume) SuperBlockPlacement() volume.Placement { return v.super.Placement }

// Version is the format version of the records.
func (v *Volume) Version() needle.Version { return v.super.Version }

// CopyID names this copy.
func (v *Volume) CopyID() volume.CopyID { return v.copy }

// MayLackWrites reports whether acknowledged bytes may have been lost, because the copy ran with sync
// "os" and its host was rebooted without a Close. It stays true until the copy enters another epoch.
func (v *Volume) MayLackWrites() bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.mayLackWrites
}

// End is the length of .dat, pending records included.
func (v *Volume) End() int64 {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.end
}

// Durable is how many bytes of .dat are known to be on disk; with sync "os" it
// is End.
func (v *Volume) Durable() int64 {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.durable
}

// Committed is how many bytes of .dat are published to readers.
func (v *Volume) Committed() int64 {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.committed
}

// Epochs is the epoch list, oldest first. The caller must not change it.
func (v *Volume) Epochs() []volume.EpochStart {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.epochs
}

// Stats describes the files of v as they are now. Its MaxKey includes pending records.
func (v *Volume) Stats() volume.Stats {
	v.mu.Lock()
	defer v.mu.Unlock()
	c := v.counts
	for _, r := range v.pending { // those that recovery has found may have been acknowledged, so their keys are taken
		c.MaxKey = max(c.MaxKey, r.Key)
	}
	stats := c.Stats(v.end, v.modified, v.super.Revision)
	stats.Uploaded = v.uploaded
	return stats
}

// Failed returns why the copy accepts no more writes (rule R5), or nil.
func (v *Volume) Failed() error {
	if err := v.failed.Load(); err != nil {
		return *err
	}
	return nil
}

func (v *Volume) checkWritable() error {
	if v.closed.Load() {
		return fmt.Errorf("volume %d: %w", v.id, volume.ErrClosed)
	}
	return v.Failed()
}

// NextAppendTime returns the append time for the next record. Append times must rise, so it is now or,
// if the clock is behind, just after the last time that was given out or appended.
func (v *Volume) NextAppendTime(now time.Time) uint64 {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.lastIssuedTime = max(uint64(now.UnixNano()), v.lastIssuedTime+1, v.lastAppendTime+1)
	return v.lastIssuedTime
}

// Close syncs, writes a checkpoint unless the present one is up to date, and closes
// the files. Closing twice is fine. Close ends Compact and waits for it; other
// calls in progress are not waited for, and return errors.
func (v *Volume) Close() error {
	changed, err := v.closeWithoutDirSync()
	if changed {
		err = errors.Join(err, volumedir.SyncDirOf(v.opts.FS, v.base))
	}
	return err
}

// closeWithoutDirSync is Close without the fsync of the directory, which many volumes may share.
// changed reports whether that fsync is needed.
func (v *Volume) closeWithoutDirSync() (changed bool, err error) {
	if v.closed.Swap(true) {
		return false, nil
	}
	v.checkpoints.mu.Lock()
	if v.Failed() == nil && !v.checkpoints.isCurrent() {
		changed = true
		err = v.checkpoints.makeAtClose()
	}
	v.checkpoints.mu.Unlock()
	if changed && err == nil {
		v.image.save(true) // writes the image of the index, if the checkpoint has made one due
	}
	return changed, errors.Join(err, v.closeFiles())
}

// closeFiles marks v as closed, ends the work of its parts and closes its files. It writes no
// checkpoint. It also serves for a copy that was opened only in part.
func (v *Volume) closeFiles() error {
	v.closed.Store(true)
	err := errors.Join(v.compactor.close(), v.coder.close())
	v.checkpoints.mu.Lock() // waits for a write of the epochs or the checkpoint, which must not follow the copy's removal
	defer v.checkpoints.mu.Unlock()
	v.image.mu.Lock() // waits for an image that is being written, which stops now that v is closed
	defer v.image.mu.Unlock()
	v.scrubber.saveMu.Lock() // waits for a save of the scrub state, which must not follow the copy's removal
	defer v.scrubber.saveMu.Unlock()
	if f := v.files.Load(); f != nil {
		err = errors.Join(err, f.Dat.Close())
	}
	if v.idx.file != nil {
		err = errors.Join(err, v.idx.file.Close())
	}
	return err
}

// Health returns what the directory of v can be used for at the moment. It does no I/O.
func (v *Volume) Health() volumedir.Health { return v.dir.Health(v.Failed(), v.removed.Load()) }

// AwaitBacklogTurn is that of the volume's directory.
func (v *Volume) AwaitBacklogTurn() (done func()) { return v.dir.AwaitBacklogTurn() }

// LastBeat is that of the pulse of the volume's disk.
func (v *Volume) LastBeat() time.Time { return v.dir.Pulse().LastBeat() }

// CheckSpace returns volume.ErrNoSpace unless records of n bytes may be appended. A quarter of
// Options.MinFree must stay free after them, for deletions. In a directory that is not monitored there
// is always space. CheckSpace does no I/O.
func (v *Volume) CheckSpace(n int64) error {
	if free, known := v.dir.FreeBytes(); known && free < uint64(n)+v.opts.MinFree/4 {
		return fmt.Errorf("%w: volume %d: %d bytes are free on the disk of %s", volume.ErrNoSpace, v.id, free, v.dir.Path)
	}
	return nil
}
