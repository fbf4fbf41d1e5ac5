// Package store is the storage engine. It keeps volumes, append-only files of
// records, in the directories of one node. After a crash it recovers everything
// that was durable.
//
// A volume consists of SeaweedFS's files, <base>.dat, .idx and .vif, and two of our
// own, which SeaweedFS ignores: .wcopy names the copy and lists its epochs, .wckpt
// says how much of the other files is known to be good. The store knows nothing of
// other nodes; package replica keeps the copies of a volume equal and decides what
// is committed.
//
// A Store is safe for concurrent use; so are its volumes, within the limits that
// type Volume states. No call leaves a goroutine behind when it returns, unless a
// disk does not respond.
//
// # Files of this package
//
//   - The Store: store.go has the type, served.go finds volumes in it, directories.go takes
//     directories into use, load.go and open.go read them, and close.go ends it all.
//   - Creating and removing copies: create.go, remove.go, beside.go and adopt.go. operation.go
//     runs one of these at a time for each volume.
//   - One copy: volume.go has the type and its parts. append.go, truncate.go and epochs.go change
//     its log, and read.go and snapshot.go read it. The parts in indexfile.go, checkpoint.go and
//     image.go record its state.
//   - Crashes and failing disks: recover.go, cuttail.go, fail.go, revive.go, frozen.go, rescue.go
//     and writeback.go.
//   - The Scrubber: scrub*.go and shards_scrub.go find damage, and repair.go repairs it.
//   - The Compactor: compact.go and compact_build.go build new files, switch.go puts them in place.
//   - The Coder: shards_*.go store the prefix of a copy in shards.
//
// # Packages below this one
//
// format, index, reader and snapshot are what all kinds of volumes share. volumedir is one
// directory, and ledger the node's list of copies. foreign has SeaweedFS's volumes, which a Store
// serves next to ours, and offline has the tools that need no Store.
package store

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"weedd/volume"
	"weedd/volume/base/iolock"
	"weedd/volume/base/vfs"
	"weedd/volume/erasure"
	"weedd/volume/store/foreign"
	"weedd/volume/store/ledger"
	"weedd/volume/store/reader"
	"weedd/volume/store/volumedir"
)

// SyncMode says when appended bytes count as durable.
type SyncMode string

// The sync modes.
const (
	SyncGroup SyncMode = "group" // once Sync has fsynced them
	SyncOS    SyncMode = "os"    // immediately: the page cache is trusted
)

// Dir describes a directory to store volumes in.
type Dir = volumedir.Config

// Options are what Open needs. FS, Dirs, Log and Now must be set.
type Options struct {
	FS      vfs.FS
	Dirs    []Dir
	Sync    SyncMode // "" is SyncGroup
	MinFree uint64   // no volume is created in a directory with fewer free bytes
	Boot    string   // identifies the host's current boot; see kernel.BootID
	// Headroom is that of volumedir.Options; may be nil.
	Headroom func(vfs.Space) uint64
	// MaxOpen is how many files of Dirs are kept open; 0 is no limit. See vfs.Limited.
	MaxOpen int
	// Opened is called for each directory that is taken into use after Open; if it
	// returns an error, the directory stays unused. May be nil.
	Opened func(path string) error
	Ledger *ledger.Ledger // of this node; nil for tools that only read
	// RemoteShards returns access to the shards of a volume on other nodes; nil: there are none.
	RemoteShards func(volume.ID) erasure.Remote
	// AllShards returns access to the shards of all other copies, also of those that are left over. It may be nil.
	AllShards func(volume.ID) erasure.Remote
	// Small is that of erasure.Layout, for tests.
	Small int64
	Log   *slog.Logger
	Now   func() time.Time

	cache *reader.Cache // set by Open
	bad   chan BadPlace // set by Open; see Store.BadPlaces
	cuts  *cutTails     // set by Open

	guard    fileGuard      // set by Open
	files    *vfs.Limited   // set by Open; FS is on top of it
	failures *atomic.Uint64 // set by Open; see Store.Failures
	stored   *atomic.Int64  // set by Open; the bytes that were appended on all disks, without deletions
	read     *atomic.Bool   // set by Open; see Store.YieldToReader
	hurried  *atomic.Bool   // set by Open; see Store.HurryCompactions

	reviving bool // set for the one copy that Revive opens; see ErrSumsInDoubt
}

// Store manages the volumes in all data directories of one node.
type Store struct {
	opts        Options
	syncs       *prometheus.HistogramVec       // how long fsyncs took, by directory
	hungAtStart map[*volumedir.Dir]*dirOpening // directories whose disks did not respond during Open; not changed afterwards

	chooseMu iolock.Mutex // held while a directory is chosen for a new volume; taken before mu
	leftOver sync.Map     // has the bases at which undoCreation has failed

	mu         sync.Mutex               // guards the fields below; not held during I/O
	operations map[volume.ID]*operation // under way
	dirs       []*volumedir.Dir         // an element is replaced, not changed, when its disk turns up later
	volumes    map[volume.ID]Served     // changed only by serveLocked and unserveLocked
	servedIn   map[*volumedir.Dir]int   // counts those volumes
	foreign    int                      // counts the foreign ones
	beside     []Served                 // by id; see CreateBeside
	aside      []aside
	stray      []aside             // shards without an index next to them; see isReadLocked
	retired    []Served            // frozen copies that were to be removed; see retire
	avoided    []string            // directories that get no new volumes
	expected   map[volume.ID]int64 // see ExpectLength
	closed     bool
}

// aside is a volume that is not served.
type aside struct {
	id       volume.ID // 0 if it was moved away
	formerID volume.ID // if it was moved away
	copy     volume.CopyID
	dir      *volumedir.Dir
	base     string
	path     string // for display
	reason   string
	only     int  // number of files and deletions that exist nowhere else
	bare     bool // see foreign.ErrBareIndex
}

// isMoved reports whether the files were moved into a folder, and are not where they were found.
func (a aside) isMoved() bool { return a.id == 0 }

// noCopy is the copy id of foreign files, and of files of ours whose id cannot be read.
const noCopy volume.CopyID = 0

// movedAside describes a folder of d into which files were moved.
func movedAside(d *volumedir.Dir, f volumedir.AsideFolder) aside {
	return aside{formerID: f.Volume(), dir: d, path: f.Path, reason: f.Reason, only: f.Only}
}

// Open opens every volume in every directory. A volume that cannot be trusted is set
// aside; a directory that cannot be used is listed by Disks with the reason. Neither
// makes Open fail, unless no directory at all can be used, or descriptors run out. Open
// does not wait for a disk that does not respond: Watch takes it into use once it does.
// An Open that fails leaves nothing open.
func Open(o Options) (*Store, error) {
	o.Sync = cmp.Or(o.Sync, SyncGroup)
	if o.Sync != SyncGroup && o.Sync != SyncOS {
		return nil, fmt.Errorf("store: sync %q is neither %q nor %q", o.Sync, SyncGroup, SyncOS)
	}
	o.cache, o.bad, o.failures = new(reader.Cache), make(chan BadPlace, maxBad), new(atomic.Uint64)
	o.hurried = new(atomic.Bool)
	o.stored, o.read, o.cuts = new(atomic.Int64), new(atomic.Bool), &cutTails{byPath: map[string]cutTail{}}
	s := &Store{opts: o, syncs: newSyncs(), volumes: map[volume.ID]Served{}, operations: map[volume.ID]*operation{}, hungAtStart: map[*volumedir.Dir]*dirOpening{}}
	s.servedIn = map[*volumedir.Dir]int{}
	// Two layers go over o.FS: one limits the open descriptors, the other notices files that are
	// removed.
	s.opts.files = vfs.Limit(o.FS, vfs.LimitOptions{Dirs: dirPaths(o.Dirs), Limit: o.MaxOpen, SyncFailed: s.failOwner})
	s.opts.guard = fileGuard{fs: vfs.NewTracker(s.opts.files), store: s}
	s.opts.FS = s.opts.guard.fs
	refused := s.openDirs()
	if i := slices.IndexFunc(refused, vfs.NoDescriptors); i >= 0 {
		return nil, errors.Join(fmt.Errorf("%w; raise the limit with LimitNOFILE= or ulimit -n", refused[i]), s.Close())
	}
	if len(refused) == len(o.Dirs) {
		return nil, errors.Join(errors.Join(refused...), s.Close())
	}
	if err := s.addToLedger(ofKind[*Volume](s.allOpen())); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

// openDirs opens all directories in parallel, and adds them with their volumes to s. A directory
// that hangs or cannot be used is added with its Problem. openDirs returns the errors of the latter.
func (s *Store) openDirs() (refused []error) {
	o := &s.opts
	starts := make([]*dirOpening, len(o.Dirs))
	hang := make([]bool, len(o.Dirs))
	var wait sync.WaitGroup
	for i, spec := range o.Dirs {
		starts[i] = s.startOpening(spec)
		wait.Go(func() { hang[i] = !s.awaitOpening(starts[i]) })
	}
	wait.Wait()
	for i, at := range starts {
		if hang[i] {
			d := s.newDataDir(o.Dirs[i])
			d.Problem = fmt.Sprintf("the disk of %s did not answer when the process started: it is used as soon as it does", d.Path)
			s.hungAtStart[d] = at
			s.addDir(d)
			o.Log.Error("data directory is not used", "dir", d.Path, "err", d.Problem)
			continue
		}
		d, f, _ := at.claim()
		s.addDir(d)
		if f.err == nil {
			s.addContents(d, f, false)
			continue
		}
		err := errors.Join(f.err, f.close(d)) // nothing of it is in use: it may be tried again
		d.Problem = err.Error()
		o.Log.Error("data directory is not used", "dir", d.Path, "err", err)
		refused = append(refused, err)
	}
	return refused
}

// addToLedger records copies that were found on a disk.
func (s *Store) addToLedger(volumes []*Volume) error {
	if s.opts.Ledger == nil {
		return nil
	}
	var copies []ledger.Copy
	for _, v := range volumes {
		copies = append(copies, ledger.Copy{Volume: v.id, ID: v.copy})
	}
	return s.opts.Ledger.AddFound(copies)
}

// Aside lists the volumes that were found but are not served, and why.
func (s *Store) Aside() []volume.SetAside {
	s.mu.Lock()
	defer s.mu.Unlock()
	var list []volume.SetAside
	for _, a := range slices.Concat(s.aside, slices.DeleteFunc(slices.Clone(s.stray), s.isReadLocked)) {
		list = append(list, volume.SetAside{Path: a.path, Volume: cmp.Or(a.id, a.formerID), Reason: a.reason, Moved: a.isMoved(), Only: a.only, Bare: a.bare})
	}
	return list
}

// CopiesOf lists the copies of a volume in the data directories, both served and set
// aside where they were found; 0 stands for a copy of ours whose id is no longer
// known. hasForeign reports whether there are also files of the volume that were
// never ours.
func (s *Store) CopiesOf(id volume.ID) (ours []volume.CopyID, hasForeign bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if v, ok := s.volumes[id].(*foreign.Volume); ok && !v.Disowned() { // a disowned volume was ours until another program changed it
		hasForeign = true
	} else if v := s.volumes[id]; v != nil {
		ours = append(ours, v.CopyID())
	}
	for _, v := range s.beside {
		if v.ID() == id {
			ours = append(ours, v.CopyID())
		}
	}
	for _, a := range s.aside {
		switch {
		case a.id != id || a.isMoved():
		case a.copy != noCopy:
			ours = append(ours, a.copy)
		default:
			hasForeign = true
		}
	}
	return ours, hasForeign
}

// Disks describes the directories as they are now.
func (s *Store) Disks() []volume.DiskReport {
	var list []volume.DiskReport
	used := s.usedSlots()
	for _, d := range s.directories() {
		list = append(list, d.Report(used[d]))
	}
	return list
}

// usedSlots counts the volumes of each directory, including those being created.
func (s *Store) usedSlots() map[*volumedir.Dir]int {
	s.mu.Lock()
	defer s.mu.Unlock()
	used := maps.Clone(s.servedIn)
	for _, v := range s.beside {
		used[v.Location().Dir]++
	}
	for _, a := range s.aside {
		if !a.isMoved() {
			used[a.dir]++
		}
	}
	for _, o := range s.operations {
		if o.dir != nil && !o.admitted { // once admitted, its copy is counted above
			used[o.dir]++
		}
	}
	return used
}

func newSyncs() *prometheus.HistogramVec {
	return prometheus.NewHistogramVec(prometheus.HistogramOpts{
		Name: "weedd_volume_disk_sync_seconds", Help: "Time taken by each fsync of a volume's files.",
		Buckets: prometheus.ExponentialBuckets(0.0001, 2.5, 13), // 0.1 ms to 6 s
	}, []string{"dir"})
}

// Collectors returns what the process registers with Prometheus.
func (s *Store) Collectors() []prometheus.Collector { return []prometheus.Collector{s.syncs} }
