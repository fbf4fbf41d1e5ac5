package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"weedd/volume"
	"weedd/volume/iolock"
	"weedd/volume/vfs"
)

// How directories are watched. A failure shows within writeEvery * watchEvery +
// watchLimit, which is less than 5 s.
const (
	watchEvery = time.Second
	watchLimit = 2500 * time.Millisecond // a disk that takes longer to answer counts as hanging
	writeEvery = 2                       // every so many looks write and sync a small file

	probeName = ".weedd-probe" // that file; nobody reads it
)

// condition is the result of the last look at a directory (see Store.look). It is never
// changed in place.
type condition struct {
	space vfs.Space
	taken uint64 // watched.taken just before space was asked for
	fence error  // why nothing may be written there; nil if all is well
	gone  bool   // with fence: what is at its path is not the directory
	hangs bool   // with fence: it does not answer
	since time.Time
	full  bool // less than Options.MinFree was free; ends when an eighth more is
}

// same reports whether nothing has changed that is worth reporting.
func (c *condition) same(other *condition) bool {
	return (c.fence == nil) == (other.fence == nil) && (c.fence == nil || c.fence.Error() == other.fence.Error()) &&
		c.full == other.full
}

// watched is the part of a dataDir that Watch keeps up to date.
type watched struct {
	now atomic.Pointer[condition] // nil unless it is watched

	// taken counts all bytes ever appended there: between two looks nothing else is
	// known about free space. Bytes are counted before they are written, and what is
	// removed shows only at the next look, so free space is never overestimated.
	taken  atomic.Uint64
	sooner chan struct{} // has an element when space has run short: look immediately

	probe    iolock.Mutex // held during a look; one at a time
	looks    int          // guarded by probe
	reserved int64        // bytes of the reserve that are known to be there; guarded by probe
}

// Watch looks at every directory until ctx ends: whether it is still there,
// answers in time, accepts a write, and how much space it has. It calls changed after
// the results of Disks or Reach have changed, and once more a while later if a
// directory is fenced. It also writes back files that were removed while in use. A
// directory that is well again is used again. One that was missing at Open is
// taken into use once it is there with its marker: changed then gets the volumes
// that it brought.
//
// When ctx ends a look that hangs is not waited for long. It ends when the disk
// answers.
func (s *Store) Watch(ctx context.Context, changed func(found []*Volume)) {
	var all sync.WaitGroup
	defer all.Wait()
	for i := range s.directories() {
		all.Go(func() {
			if d := s.await(ctx, i, changed); d != nil {
				all.Go(func() { s.expireTails(ctx, d) })
				all.Go(func() { s.opts.keeper.keep(ctx, d, func() { changed(nil) }) })
				s.watchDir(ctx, d, func() { changed(nil) })
			}
		})
	}
}

func (s *Store) watchDir(ctx context.Context, d *dataDir, changed func()) {
	tick := time.NewTicker(watchEvery)
	defer tick.Stop()
	var pending chan *condition // a look under way
	short := false              // reports may have said that the disk is full
	for {
		if pending == nil {
			pending = make(chan *condition, 1)
			go func(out chan<- *condition) { out <- s.look(d) }(pending)
		}
		limit := time.NewTimer(watchLimit)
		var c *condition
		select {
		case c = <-pending:
			pending = nil
		case <-limit.C:
			c = &condition{hangs: true, fence: fmt.Errorf("the disk has not answered for %v", watchLimit)}
		case <-ctx.Done():
			select {
			case <-pending:
			case <-limit.C:
			}
			limit.Stop()
			return
		}
		limit.Stop()
		if s.tell(d, c) || short {
			changed()
		}
		short = false
		if pending != nil { // it hangs
			continue
		}
		select {
		case <-tick.C:
		case <-d.sooner:
			short = true
		case <-ctx.Done():
			return
		}
	}
}

// look makes one look at a directory. If the process lacks descriptors for it, the disk
// is judged as before.
func (s *Store) look(d *dataDir) *condition {
	d.probe.Lock()
	defer d.probe.Unlock()
	c := s.examineLocked(d)
	if !vfs.NoDescriptors(c.fence) {
		return c
	}
	c = &condition{}
	if was := d.now.Load(); was != nil {
		*c = *was
	}
	if c.fence == nil {
		c.taken = d.taken.Load()
		c.space, c.fence = s.opts.FS.Space(d.Path)
	}
	return c
}

func (s *Store) examineLocked(d *dataDir) *condition {
	c := &condition{}
	if c.fence = d.present(s.opts.FS); c.fence != nil {
		c.gone = true
		return c
	}
	c.taken = d.taken.Load()
	if c.space, c.fence = s.opts.FS.Space(d.Path); c.fence != nil {
		return c
	}
	c.space.Free += s.aheadBeside(d, c.space)
	d.looks++
	if d.looks%writeEvery == 1 {
		probe, reserve := d.writeProbe(s.opts.FS), d.reserve(s.opts.FS, c.space.Free, s.opts.MinFree)
		if err := cmp.Or(probe, reserve); err != nil && !noRoom(probe) && !noRoom(reserve) {
			c.fence = fmt.Errorf("a small test write failed: %w", err)
		}
	} else if was := d.now.Load(); was != nil && was.fence != nil && !was.gone && !was.hangs {
		c.fence = was.fence // until a write goes through
	}
	return c
}

// aheadBeside returns the free space that the file system of d has allocated ahead of files
// in the other directories on it.
func (s *Store) aheadBeside(d *dataDir, own vfs.Space) (n uint64) {
	for _, other := range s.directories() {
		if c := other.now.Load(); other != d && c != nil && c.fence == nil && own.Device != "" && c.space.Device == own.Device {
			n += c.space.Ahead
		}
	}
	return min(n, own.All-min(own.Free, own.All))
}

// writeProbe tests whether d accepts a write and an fsync.
func (d *dataDir) writeProbe(fs vfs.FS) error {
	f, err := d.openOwn(fs, probeName, os.O_TRUNC)
	if err != nil {
		return err
	}
	if _, err = f.WriteAt([]byte("weedd\n"), 0); err == nil {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}

// openOwn opens one of the files that looks write. The disk may have been unmounted since
// the look began, so a missing file is created only after d was found to be present again.
func (d *dataDir) openOwn(fs vfs.FS, name string, flag int) (vfs.File, error) {
	path := filepath.Join(d.Path, name)
	if f, err := fs.OpenFile(path, os.O_RDWR|flag); !errors.Is(err, os.ErrNotExist) {
		return f, err
	}
	if err := d.present(fs); err != nil {
		return nil, err
	}
	return fs.OpenFile(path, os.O_RDWR|os.O_CREATE|flag)
}

// tell stores c as what is known of d, and reports whether that is news.
func (s *Store) tell(d *dataDir, c *condition) bool {
	was := d.now.Load()
	if was == nil {
		was = &condition{}
	}
	c.since = time.Now()
	if c.fence != nil {
		if was.fence != nil {
			c.since = was.since
		}
		c.space, c.taken = was.space, was.taken
	}
	keep := s.opts.MinFree
	if was.full {
		keep += keep / 8 // so that a disk near the limit does not go back and forth
	}
	c.full = c.space.Free < keep && c.space.All > 0
	d.now.Store(c)
	if c.same(was) {
		return c.fence != nil && time.Since(c.since) < 3*lostAfter // callers that wait for lostAfter have to look again
	}
	switch {
	case c.fence != nil:
		s.opts.Log.Error("data directory is fenced: nothing is written there", "dir", d.Path, "err", c.fence)
	case was.fence != nil:
		s.opts.Log.Info("data directory is in use again", "dir", d.Path)
	case c.full && !was.full:
		s.opts.Log.Warn("data directory is full", "dir", d.Path, "full", true, "free", c.space.Free)
	case was.full && !c.full:
		s.opts.Log.Info("data directory has free space again", "dir", d.Path, "full", false, "free", c.space.Free)
	}
	return true
}

// left returns how much space there is: what c found free, less what was
// appended since.
func (d *dataDir) left(c *condition) uint64 {
	return c.space.Free - min(d.taken.Load()-c.taken, c.space.Free)
}

// full reports whether less than keep is free.
func (d *dataDir) full(c *condition, keep uint64) bool {
	return c.full || c.space.All > 0 && d.left(c) < keep
}

// take counts n bytes that are about to be written. If they fill the disk the
// next look comes immediately, so that the masters hear of it.
func (d *dataDir) take(n int64, keep uint64) {
	c := d.now.Load()
	if c == nil {
		return
	}
	was := d.full(c, keep)
	d.taken.Add(uint64(n))
	if !was && d.full(c, keep) {
		select {
		case d.sooner <- struct{}{}:
		default:
		}
	}
}

// present returns volume.ErrUnavailable if what is at the path of d is not d:
// its disk is no longer mounted, or another one is. It is called before a file
// is created by name, which might otherwise end up in the bare directory below.
func (d *dataDir) present(fs vfs.FS) error {
	id, err := vfs.ReadFile(fs, filepath.Join(d.Path, MarkerName))
	switch {
	case errors.Is(err, os.ErrNotExist):
		return fmt.Errorf("%w: %s has no marker file %s any more: is its disk mounted?", volume.ErrUnavailable, d.Path, MarkerName)
	case err != nil:
		return fmt.Errorf("%w: marker file of %s: %w", volume.ErrUnavailable, d.Path, err)
	case string(id) != d.id:
		return fmt.Errorf("%w: another disk is at %s: its marker file says %.40q and should say %s", volume.ErrUnavailable, d.Path, id, d.id)
	}
	return nil
}

// fenced returns why nothing may be written in d, as of the last look, or nil.
func (d *dataDir) fenced() error {
	if c := d.now.Load(); c != nil && c.fence != nil {
		if errors.Is(c.fence, volume.ErrUnavailable) { // it says so itself, and more is not said twice
			return fmt.Errorf("directory %s is fenced: %w", d.Path, c.fence)
		}
		return fmt.Errorf("%w: directory %s is fenced: %w", volume.ErrUnavailable, d.Path, c.fence)
	}
	return nil
}

// writable returns nil if files may be created in d by name.
func (d *dataDir) writable(fs vfs.FS) error {
	if err := d.fenced(); err != nil {
		return err
	}
	return d.present(fs)
}

// lostAfter is how long a disk may hang before its copies count as lost: they
// are not replaced for a hiccup.
const lostAfter = 5 * time.Second

// Reach says what the directory of a volume can be used for, as Watch found it.
type Reach struct {
	Fenced error // why it accepts no writes (volume.ErrUnavailable); nil if it does
	Unread bool  // with Fenced: reads are better sent elsewhere
	Lost   bool  // with Fenced: the cluster should do without this copy
	Full   bool  // the disk has too little space for new ids

	Removed volume.Removed // files of the copy that are not written back yet
	Failed  error          // see Volume.Failed
}

// Reach returns what the directory of v can be used for at the moment. It does
// no I/O.
func (v *Volume) Reach() Reach {
	c := v.dir.now.Load()
	if c == nil {
		return Reach{}
	}
	r := Reach{Fenced: v.dir.fenced(), Full: v.dir.full(c, v.opts.MinFree), Failed: v.Failed()}
	if removed := v.removed.Load(); removed != nil {
		r.Removed = *removed
	}
	if r.Fenced != nil {
		r.Unread = c.gone || c.hangs
		r.Lost = !c.hangs || time.Since(c.since) >= lostAfter
	}
	return r
}

// Room returns nil if records of n bytes may be appended, else
// volume.ErrNoSpace. A quarter of Options.MinFree must be free after them,
// which is for deletions. If nobody watches there is always space. It does no
// I/O.
func (v *Volume) Room(n int64) error {
	c := v.dir.now.Load()
	if c == nil || c.space.All == 0 {
		return nil
	}
	if free := v.dir.left(c); free < uint64(n)+v.opts.MinFree/4 {
		return fmt.Errorf("%w: volume %d: %d bytes are free on the disk of %s", volume.ErrNoSpace, v.id, free, v.dir.Path)
	}
	return nil
}

// report fills in what a report says about the state of d.
func (d *dataDir) report(s *Store, r *volume.DiskReport) {
	c := d.now.Load()
	if c == nil { // nobody watches
		space, err := s.opts.FS.Space(d.Path)
		c = &condition{space: space, taken: d.taken.Load(), fence: err}
	}
	r.AllB, r.FreeB, r.Device = c.space.All, d.left(c), c.space.Device
	switch {
	case c.fence != nil:
		r.Fenced, r.Missing = c.fence.Error(), c.gone
	case d.full(c, s.opts.MinFree):
		r.Fenced, r.Full = fmt.Sprintf("less than %g MiB is free", float64(s.opts.MinFree)/(1<<20)), true
	}
}
