package backup

import (
	"errors"
	"io"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"weedd/volume/base/vfs"
	"weedd/volume/base/vfs/faultfs"
)

// secondMount shows a disk through another mount, whose locks exclude nobody, or fail with lockErr.
type secondMount struct {
	vfs.FS
	lockErr error
}

func (m secondMount) Lock(string) (io.Closer, error) { return io.NopCloser(nil), m.lockErr }

func (m secondMount) Space(path string) (vfs.Space, error) {
	space, err := m.FS.Space(path)
	space.Device += " again"
	return space, err
}

// withEachMount runs test with two views of one disk, between which flock does not work.
func withEachMount(t *testing.T, test func(t *testing.T, disk *faultfs.FS, first, second vfs.FS)) {
	t.Parallel()
	for _, lockErr := range []error{nil, syscall.ENOLCK, syscall.ENOTSUP, syscall.ENOSYS} {
		synctest.Test(t, func(t *testing.T) {
			disk := faultfs.New(1)
			disk.SetSize(1 << 30)
			var first, second vfs.FS = disk, secondMount{disk, lockErr}
			if lockErr != nil {
				first = second
			}
			test(t, disk, first, second)
		})
	}
}

func TestSessionsExcludeEachOtherWithoutFlock(t *testing.T) {
	withEachMount(t, func(t *testing.T, disk *faultfs.FS, first, second vfs.FS) {
		s := create(t, first)
		w, err := s.BeginRun(nil)
		must(t, err)
		time.Sleep(time.Hour + time.Millisecond)
		began := time.Now()
		_, err = open(t, second).Lock()
		wantError(t, err, errLocked)
		_, err = Create(second, dirPath)
		wantError(t, err, errLocked)
		_, err = w.Commit(Run{Began: epoch})
		must(t, errors.Join(err, s.Close()))
		mustBackUp(t, second, 9)
		if took, left := time.Since(began), filesIn(disk, tempFolder); took > 3*renewLeaseEvery || len(left) > 0 {
			t.Errorf("it took %v, and has left %v", took, left)
		}
	})
}

func TestTheLeaseOfADeadProcessEnds(t *testing.T) {
	t.Parallel()
	for otherMount, want := range map[bool]time.Duration{false: 0, true: LeaseTimeout} {
		synctest.Test(t, func(t *testing.T) {
			disk := faultfs.New(1)
			disk.SetSize(1 << 30)
			create(t, disk)
			var next vfs.FS = disk.Kill()
			if otherMount {
				next = secondMount{FS: next}
			}
			began := time.Now()
			mustBackUp(t, next, 9)
			if took := time.Since(began); took != want {
				t.Errorf("through another mount: %v; the next backup has waited %v", otherMount, took)
			}
		})
	}
}

func TestASessionThatStoodStillHarmsNoLaterOne(t *testing.T) {
	withEachMount(t, func(t *testing.T, disk *faultfs.FS, first, second vfs.FS) {
		mustBackUp(t, first, 9, newTestLog(7, 0).put(1, "a"))
		mustBackUp(t, first, 9, newTestLog(7, 1).put(1, "b"))
		stopped := create(t, first)
		stopped.lease.renewal.Stop()
		later := create(t, second)
		w, err := stopped.BeginRun(nil)
		must(t, err)
		_, err = w.Commit(Run{Began: epoch})
		wantError(t, err, errLeaseLost)
		_, err = stopped.Prune(t.Context(), Retention{Last: 1})
		wantError(t, err, errLeaseLost)
		must(t, stopped.Close())
		must(t, later.lease.confirm())
		if runs := runNumbers(t, disk); !slices.Equal(runs, []uint64{1, 2}) {
			t.Errorf("the runs are %v", runs)
		}
	})
}

// The prune of an earlier release removes all temporary files, and may then remove what the run needs.
func TestARunIsNotCommittedAfterASessionThatKnowsNoLeases(t *testing.T) {
	t.Parallel()
	disk := faultfs.New(1)
	s := create(t, disk)
	for _, path := range filesIn(disk, tempFolder) {
		if tempName.MatchString(strings.TrimPrefix(path, dirPath+"/tmp/")) {
			must(t, disk.Remove(path))
		}
	}
	w, err := s.BeginRun(nil)
	must(t, err)
	_, err = w.Commit(Run{Began: epoch})
	wantError(t, err, errLeaseLost)
}

func TestAPruneOfAFullDiskTakesTheLeaseOnceThereIsRoom(t *testing.T) {
	withEachMount(t, func(t *testing.T, disk *faultfs.FS, first, second vfs.FS) {
		for revision := range uint16(3) {
			mustBackUp(t, first, 9, newTestLog(7, revision).put(1, "a"))
		}
		disk.SetSize(disk.Used())
		s, err := open(t, first).Lock()
		must(t, err)
		defer s.Close()
		_, err = s.Prune(t.Context(), Retention{Last: 1})
		must(t, err)
		_, err = Create(second, dirPath)
		wantError(t, err, errLocked)
	})
}

// groupReadable is the real file system, which vfs.Private does not recognize: its files get the mode 0640.
type groupReadable struct{ vfs.OS }

func TestFilesThatOthersCanReadAreNoticed(t *testing.T) {
	defer syscall.Umask(syscall.Umask(0o022))
	for fs, want := range map[vfs.FS]bool{vfs.OS{}: false, groupReadable{}: true} {
		s, err := Create(fs, t.TempDir())
		must(t, err)
		if mode, exposed := s.Exposed(); exposed != want {
			t.Errorf("%T: files have the mode %v, and count as exposed: %v", fs, mode, exposed)
		}
		must(t, s.Close())
	}
}
