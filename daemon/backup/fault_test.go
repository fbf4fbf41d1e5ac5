package backup

import (
	"errors"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"

	"weedd/volume/base/vfs/faultfs"
)

// workload makes a directory, three runs and a prune, up to the first error.
type workload struct {
	runs      [][]testLog
	committed uint64
}

func newWorkload() *workload {
	a, b := newTestLog(7, 0).put(1, "a").put(2, "b").put(3, "c"), newTestLog(8, 0).put(1, "d")
	return &workload{runs: [][]testLog{{a, b}, {a.delete(2), b}, {newTestLog(7, 1).put(1, "a"), newTestLog(9, 0)}}}
}

func (w *workload) run(t *testing.T, fs *faultfs.FS) error {
	for _, logs := range w.runs {
		r, err := backUp(fs, 2, logs...)
		if err != nil {
			return err
		}
		w.committed = r.Number
	}
	_, err := prune(t, fs, 1)
	return err
}

// verify makes sure that the last committed run is there, and that every run is whole.
func (w *workload) verify(t *testing.T, fs *faultfs.FS) {
	t.Helper()
	if _, err := Open(fs, dirPath); errors.Is(err, errNotBackup) && w.committed == 0 {
		return
	}
	numbers := runNumbers(t, fs)
	if r := check(t, fs); r.Damaged != 0 || w.committed > 0 && !slices.Contains(numbers, w.committed) {
		t.Fatalf("run %d was committed, and %v are there: %+v", w.committed, numbers, r)
	}
	for _, number := range numbers {
		for _, l := range w.runs[number-1] {
			wantBytes(t, fs, l)
		}
	}
}

// repeat makes the interrupted run again, which builds on what is left of it. It must survive a power cut.
func (w *workload) repeat(t *testing.T, fs *faultfs.FS) {
	t.Helper()
	logs := w.runs[min(w.committed, 2)]
	r := mustBackUp(t, fs, 2, logs...)
	fs = fs.Crash(0)
	if report := check(t, fs); report.Damaged != 0 || !slices.Contains(runNumbers(t, fs), r.Number) {
		t.Fatalf("after the next run and a power cut: %+v", report)
	}
	for _, l := range logs {
		wantBytes(t, fs, l)
	}
}

func failFrom(fs *faultfs.FS, i int, fails func(faultfs.Op) error) {
	fs.SetFault(func(op faultfs.Op) error {
		if op.N < i {
			return nil
		}
		return fails(op)
	})
}

// stride returns the step of a loop over all operations or bytes. -short takes every seventh.
func stride() int {
	if testing.Short() {
		return 7
	}
	return 1
}

func atEachOperation(t *testing.T, test func(t *testing.T, i int)) {
	t.Parallel()
	fs := faultfs.New(1)
	must(t, newWorkload().run(t, fs))
	i := 0
	defer func() {
		if t.Failed() {
			t.Logf("at operation %d", i)
		}
	}()
	for ; i <= fs.Ops(); i += stride() {
		synctest.Test(t, func(t *testing.T) { test(t, i) }) // the next session may wait for the lease
	}
}

func TestCrashAtEachOperation(t *testing.T) {
	atEachOperation(t, func(t *testing.T, i int) {
		fs, w := faultfs.New(uint64(i)), newWorkload()
		failFrom(fs, i, func(faultfs.Op) error { return faultfs.ErrCrashed })
		_ = w.run(t, fs)
		for _, seed := range []uint64{0, uint64(i) + 1} {
			after := fs.Snapshot(seed)
			w.verify(t, after)
			w.repeat(t, after)
		}
		fs = fs.Kill()
		w.verify(t, fs)
		w.repeat(t, fs)
	})
}

// A prune after a killed run or prune must not rely on names that are not durable.
func TestPruneAfterAKillAtEachOperation(t *testing.T) {
	atEachOperation(t, func(t *testing.T, i int) {
		fs, w := faultfs.New(uint64(i)), newWorkload()
		failFrom(fs, i, func(faultfs.Op) error { return faultfs.ErrCrashed })
		_ = w.run(t, fs)
		if w.committed == 0 {
			return
		}
		fs = fs.Kill()
		_, err := prune(t, fs, 1)
		must(t, err)
		for _, id := range []string{"7", "8"} { // the disk may write removals early
			_ = fs.SyncDir(dirPath + "/volumes/" + id)
		}
		w.committed = runNumbers(t, fs)[0]
		w.verify(t, fs.Crash(0))
	})
}

func TestFailEachOperation(t *testing.T) {
	atEachOperation(t, func(t *testing.T, i int) {
		fs, w := faultfs.New(uint64(i)), newWorkload()
		fs.FailAt(i)
		_ = w.run(t, fs)
		fs.SetFault(nil)
		if fs.OpenFiles() != 0 {
			t.Fatalf("%d files are open", fs.OpenFiles())
		}
		w.verify(t, fs.Snapshot(0))
		w.repeat(t, fs)
	})
}

func TestTheDiskFillsAtEachOperation(t *testing.T) {
	atEachOperation(t, func(t *testing.T, i int) {
		fs, w := faultfs.New(uint64(i)), newWorkload()
		failFrom(fs, i, func(op faultfs.Op) error {
			if slices.Contains([]faultfs.Kind{faultfs.Write, faultfs.Sync, faultfs.Mkdir, faultfs.Rename}, op.Kind) {
				return syscall.ENOSPC
			}
			return nil
		})
		if err := w.run(t, fs); err != nil {
			wantError(t, err, ErrWrite)
			wantError(t, err, syscall.ENOSPC)
		}
		w.verify(t, fs)
		if len(filesIn(fs, tempFolder)) > 0 {
			t.Fatalf("%v take space", filesIn(fs, tempFolder))
		}
		if w.committed > 0 {
			_, err := prune(t, fs, 1)
			must(t, err)
		}
		fs.SetFault(nil)
		w.repeat(t, fs)
	})
}

// The segments must not go before the runs that name them are gone for good.
func TestPruneSyncsTheRemovalOfRunsFirst(t *testing.T) {
	t.Parallel()
	fs, _ := history(t)
	_, err := prune(t, fs, 1)
	must(t, err)
	must(t, fs.SyncDir(dirPath+"/volumes/7"))
	if r := check(t, fs.Crash(0)); r.Damaged != 0 {
		t.Errorf("%+v", r)
	}
}
