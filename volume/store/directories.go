package store

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"weedd/volume"
	"weedd/volume/base/pace"
	"weedd/volume/store/volumedir"
)

// newDataDir returns a directory of s that is not open yet.
func (s *Store) newDataDir(c Dir) *volumedir.Dir {
	return volumedir.New(c, volumedir.Options{FS: s.opts.FS, CheckFS: s.opts.files.FS, InUse: s.opts.files.InUse, MinFree: s.opts.MinFree, Log: s.opts.Log, All: s.directories,
		Demands: s.demands, Headroom: s.opts.Headroom})
}

func dirPaths(dirs []Dir) (paths []string) {
	for _, d := range dirs {
		paths = append(paths, d.Path)
	}
	return paths
}

// directories lists the directories in the order of Options.Dirs.
func (s *Store) directories() []*volumedir.Dir {
	s.mu.Lock()
	defer s.mu.Unlock()
	return append([]*volumedir.Dir(nil), s.dirs...)
}

// IsStalled reports whether the writes in some directory make no progress.
func (s *Store) IsStalled() bool {
	return slices.ContainsFunc(s.directories(), func(d *volumedir.Dir) bool { return d.Writes.AreStalled() })
}

// HasSlowDisk reports whether the syncs in some directory take as long as those of a hard disk.
func (s *Store) HasSlowDisk() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.ContainsFunc(s.dirs, func(d *volumedir.Dir) bool { return d.Writes.AreSlow() })
}

// MaySleep reports whether the disks of all directories may have spun down.
func (s *Store) MaySleep() bool {
	dirs := s.directories()
	return len(dirs) > 0 && !slices.ContainsFunc(dirs, func(d *volumedir.Dir) bool { return !d.Pulse().MaySleep() })
}

// addDir appends d to the directories. It needs the lock even during Open, because the goroutine of a
// directory that hung may be reading the list.
func (s *Store) addDir(d *volumedir.Dir) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.dirs = append(s.dirs, d)
}

// dirOpening is a directory that is being opened and read. If its disk hangs this
// goes on until the disk responds, and nobody waits for it.
type dirOpening struct {
	opened   chan struct{}  // closed when the directory is open, or could not be opened
	done     chan struct{}  // closed when its volumes were read, too
	dir      *volumedir.Dir // set before opened
	contents dirContents    // set before done
	claimed  atomic.Bool
}

// startOpening opens a directory and then its volumes, in a goroutine. The result has a channel for the
// end of each of the two steps.
func (s *Store) startOpening(spec Dir) *dirOpening {
	at := &dirOpening{opened: make(chan struct{}), done: make(chan struct{})}
	go func() {
		defer close(at.done)
		at.dir = s.newDataDir(spec)
		err := at.dir.Open()
		at.dir.Synced = s.syncs.WithLabelValues(spec.Path)
		close(at.opened)
		at.contents.err = err
		if err == nil {
			at.contents = s.loadDir(at.dir)
		}
	}()
	return at
}

// awaitOpening waits until at is done, and returns false if its disk hangs. Reading many volumes may
// take long on a healthy disk. So there is no deadline: it probes the disk, and the folder of its
// indexes, at intervals.
func (s *Store) awaitOpening(at *dirOpening) bool {
	if !volumedir.ClosesInTime(at.opened) {
		return false
	}
	for {
		select {
		case <-at.done:
			return true
		case <-time.After(volumedir.ResponseLimit):
			if !at.dir.Responds() {
				return false
			}
			if at.dir.Index != "" && !volumedir.ReturnsInTime(func() { _, _ = s.opts.FS.ReadDir(at.dir.Index) }) {
				return false
			}
		}
	}
}

// claim waits until at is done, and returns the directory and its contents. Both retryDir and Close
// may call it. Only the first gets true, and must use or close them.
func (at *dirOpening) claim() (*volumedir.Dir, dirContents, bool) {
	<-at.done
	return at.dir, at.contents, at.claimed.CompareAndSwap(false, true)
}

func (f dirContents) opened() (list []Served) {
	for _, o := range f.volumes {
		if o.err == nil {
			list = append(list, o.v)
		}
	}
	return list
}

// close releases d and what was found in it, none of which may be in use.
func (f dirContents) close(d *volumedir.Dir) (err error) {
	for _, v := range f.opened() {
		err = errors.Join(err, closeFiles(v))
	}
	return errors.Join(err, d.Close())
}

// awaitDir returns the i-th directory once it is in use. If its disk was missing or hung at the start,
// it retries at every check, and calls changed with the volumes that turn up. It returns nil when ctx
// has ended, and then waits only briefly for an attempt that is under way.
func (s *Store) awaitDir(ctx context.Context, i int, changed func(found []Served)) *volumedir.Dir {
	for {
		d := s.directories()[i]
		if d.Problem == "" {
			return d
		}
		select {
		case <-pace.AfterTick(volumedir.CheckEvery):
		case <-ctx.Done():
			return nil
		}
		var found []Served
		var news bool
		done := volumedir.Start(func() { found, news = s.retryDir(i, d) })
		select {
		case <-done:
			if news {
				changed(found)
			}
		case <-ctx.Done():
			volumedir.ClosesInTime(done)
			return nil
		}
	}
}

// retryDir tries again to take the i-th directory into use; was is its present, unusable state. It waits
// for a disk that hung at the start, and opens any other anew. It never creates the directory or its
// marker: only a start does. It returns the volumes that the directory has brought, and whether the
// result of Disks has changed. A new reason why the directory cannot be used is such a change.
func (s *Store) retryDir(i int, was *volumedir.Dir) (served []Served, changed bool) {
	at := s.hungAtStart[was]
	if at == nil {
		spec := was.Config
		spec.Init = false
		at = s.startOpening(spec)
	}
	d, contents, mine := at.claim()
	if !mine { // Close has it
		return nil, false
	}
	if err := s.useDir(i, d, contents); err != nil {
		err = errors.Join(err, contents.close(d))
		d.Problem = err.Error()
		if d.Problem == was.Problem || errors.Is(err, volume.ErrClosed) { // nothing new to report
			return nil, false
		}
		s.opts.Log.Error("data directory is not used", "dir", d.Path, "err", err)
		return nil, s.replaceDir(i, d)
	}
	found := contents.opened()
	s.opts.Log.Info("data directory is now available and in use", "dir", d.Path, "volumes", len(found))
	for _, v := range s.allOpen() { // duplicates among those found were closed
		if slices.Contains(found, v) {
			served = append(served, v)
		}
	}
	return served, true
}

// useDir makes d, which was opened after the start, the i-th directory, and adds its contents.
func (s *Store) useDir(i int, d *volumedir.Dir, contents dirContents) error {
	if contents.err != nil {
		return contents.err
	}
	if s.opts.Opened != nil {
		if err := s.opts.Opened(d.Path); err != nil {
			return err
		}
	}
	if err := s.addToLedger(ofKind[*Volume](contents.opened())); err != nil {
		return err
	}
	if !s.replaceDir(i, d) {
		return volume.ErrClosed
	}
	s.addContents(d, contents, true)
	return nil
}

// replaceDir makes d the i-th directory, unless s is closed.
func (s *Store) replaceDir(i int, d *volumedir.Dir) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.closed {
		s.dirs[i] = d
	}
	return !s.closed
}

// Watch checks every directory until ctx ends: whether it is still there, responds in time, accepts a
// write, and how much space it has. It calls changed after the results of Disks or Health have changed,
// and again for a while after a directory has stopped accepting writes, because its copies count as lost
// only after a delay. It also writes back files that were removed while in use. A directory that is well
// again is used again. One that was missing at Open is taken into use once it is there with its marker:
// changed then gets the volumes that it brought.
//
// When ctx ends a check that hangs is not waited for long. It ends when the disk responds.
func (s *Store) Watch(ctx context.Context, changed func(found []Served)) {
	var all sync.WaitGroup
	defer all.Wait()
	for i := range s.directories() {
		all.Go(func() {
			if d := s.awaitDir(ctx, i, changed); d != nil {
				all.Go(func() { d.ExpireTails(ctx, s.opts.Now) }) // removes the old records that truncations have saved
				all.Go(func() { s.opts.guard.run(ctx, d, func() { changed(nil) }) })
				d.Monitor(ctx, func() { changed(nil) })
			}
		})
	}
}
