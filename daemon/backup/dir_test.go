package backup

import (
	"errors"
	iofs "io/fs"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"weedd/volume"
	"weedd/volume/base/vfs"
	"weedd/volume/base/vfs/faultfs"
)

func TestCreateTakesOnlyAnEmptyDirectory(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]error{
		"lost+found": nil, ".snapshot": nil, "#recycle": nil, "20260301T120000Z": nil,
		"photos": errNotBackup, "tmp": errNotBackup, "volumes": errNotBackup, "weedd-backup": errNotBackup, "2026-03-01": errNotBackup,
	} {
		fs := faultfs.New(1)
		must(t, fs.MkdirAll(dirPath+"/"+name))
		_, err := Open(fs, dirPath)
		wantError(t, err, errNotBackup)
		_, err = backUp(fs, 9)
		if !errors.Is(err, want) || want != nil && len(fs.Files()) > 0 {
			t.Errorf("beside %s: %v, and %d files", name, err, len(fs.Files()))
		}
	}
	_, err := Create(faultfs.New(1), "/mnt/backup")
	wantError(t, err, ErrWrite)
	_, err = Open(faultfs.New(1), dirPath)
	wantError(t, err, errNotBackup)
}

func TestTheLockRefusesOthersAndEndsWithItsProcess(t *testing.T) {
	t.Parallel()
	fs := faultfs.New(1)
	fs.SetSize(1 << 30) // so the mount has a name
	_, err := create(t, fs).BeginRun(nil)
	must(t, err)
	_, err = Create(fs, dirPath)
	wantError(t, err, errLocked)
	_, err = open(t, fs).Lock()
	wantError(t, err, errLocked)
	fs = fs.Kill()
	mustBackUp(t, fs, 9)
	if left := filesIn(fs, tempFolder); len(left) > 0 || fs.OpenFiles() > 0 {
		t.Errorf("left over: %v, and %d open files", left, fs.OpenFiles())
	}
}

func TestFilesArePrivateAndHavePlainNames(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "b")
	s, err := Create(vfs.OS{}, path)
	must(t, err)
	must(t, saveLog(s, newTestLog(7, 0).put(1, "a")))
	w, err := s.BeginRun(nil)
	must(t, err)
	_, err = w.Commit(Run{Began: epoch})
	must(t, errors.Join(err, s.Close()))
	must(t, filepath.WalkDir(path, func(path string, e iofs.DirEntry, _ error) error {
		info, err := os.Stat(path)
		if err == nil && (info.Mode()&0o077 != 0 || !regexp.MustCompile(`^[0-9a-zTZ.-]+$`).MatchString(e.Name())) {
			t.Errorf("%s has the mode %v", path, info.Mode())
		}
		return err
	}))
}

func TestAReadOnlyCopyWithOnlyRunsAndSegmentsCanBeRead(t *testing.T) {
	t.Parallel()
	fs, l := faultfs.New(1), newTestLog(7, 0).put(1, "a")
	mustBackUp(t, fs, 9, l)
	for _, name := range []string{tempFolder, lockFile, markerFile} {
		fs.Unlink(dirPath + "/" + name)
	}
	fs.SetReadOnly("/")
	wantBytes(t, fs, l)
	if r := check(t, fs); r.Damaged != 1 || r.Damage[0].File != markerFile || r.HurtRuns != nil {
		t.Errorf("%+v", r)
	}
	fs.SetReadOnly("")
	mustBackUp(t, fs, 9, l)
	if r := check(t, fs); r.Damaged != 0 {
		t.Errorf("the next run has not made a marker: %+v", r)
	}
}

func TestANewerFormatIsRefusedByName(t *testing.T) {
	t.Parallel()
	fs := faultfs.New(1)
	r := mustBackUp(t, fs, 9)
	must(t, vfs.Write(fs, dirPath+"/"+r.File(), appendLine(nil, runFileKind, []byte("99"))))
	d := open(t, fs)
	_, unreadable, err := d.Runs()
	must(t, err)
	_, checked := d.Check(t.Context(), nil)
	_, pruned := prune(t, fs, 1)
	must(t, vfs.Write(fs, dirPath+"/"+markerFile, appendLine(nil, markerKind, []byte("99"))))
	_, opened := Open(fs, dirPath)
	_, created := Create(fs, dirPath)
	for _, err := range []error{unreadable[0].Err, checked, pruned, opened, created} {
		if !errors.Is(err, ErrNewer) || !strings.Contains(err.Error(), "in format 99") {
			t.Errorf("the error is %v", err)
		}
	}
}

func volumesOf(d *Dir, r Run) (volumes []Volume, err error) {
	for v, err := range d.Volumes(r) {
		if err != nil {
			return volumes, err
		}
		volumes = append(volumes, v)
	}
	return volumes, nil
}

func TestLinesThatALaterBuildAddsAreSkipped(t *testing.T) {
	t.Parallel()
	fs, l := faultfs.New(1), newTestLog(7, 0)
	r := mustBackUp(t, fs, 9, l)
	rewrite(t, fs, dirPath+"/"+r.File(), func(b []byte) []byte {
		return slices.Insert(b, len(firstLine(runFileKind, Format)), appendLine(nil, "names", []byte(`{"id":"x"}`))...)
	})
	if got, err := volumesOf(open(t, fs), r); err != nil || !reflect.DeepEqual(got, []Volume{l.volume()}) {
		t.Errorf("%v, %v", got, err)
	}
}

func TestABadLineCostsOneVolume(t *testing.T) {
	t.Parallel()
	fs := faultfs.New(1)
	r := mustBackUp(t, fs, 9, newTestLog(7, 0), newTestLog(8, 0))
	fs.Flip(dirPath+"/"+r.File(), 50)
	if got, err := volumesOf(open(t, fs), r); !errors.Is(err, ErrDamaged) || len(got) != 1 || got[0].ID != 8 {
		t.Errorf("%v, %v", got, err)
	}
}

func TestRunsAreOrderedByNumberAndMayBeLong(t *testing.T) {
	t.Parallel()
	s := create(t, faultfs.New(1))
	var want []Run
	for i := range 3 {
		w, err := s.BeginRun(nil)
		must(t, err)
		r, err := w.Commit(Run{Began: epoch.AddDate(-i, 0, 0), Missing: []string{strings.Repeat("a\n", 20000*i)}})
		must(t, err)
		wantError(t, w.Add(Volume{}), volume.ErrClosed)
		want = append(want, r)
	}
	if got, _, err := s.Runs(); err != nil || !reflect.DeepEqual(got, want) || got[2].Number != 3 || got[2].Complete() {
		t.Errorf("%d runs, %v", len(got), err)
	}
}

// ownedFS gives the directory to one user, and new files to another.
type ownedFS struct {
	vfs.OS
	dir, files uint32
}

type ownedFile struct {
	vfs.File
	uid uint32
}

type ownedInfo struct {
	os.FileInfo
	uid uint32
}

func (f ownedFile) Stat() (os.FileInfo, error) { return ownedInfo{uid: f.uid}, nil }
func (ownedInfo) Mode() os.FileMode            { return 0o600 }
func (i ownedInfo) Sys() any                   { return &syscall.Stat_t{Uid: i.uid} }

func (o ownedFS) OpenFile(path string, flag int) (vfs.File, error) {
	f, err := o.OS.OpenFile(path, flag)
	if flag&os.O_CREATE != 0 {
		return ownedFile{f, o.files}, err
	}
	return ownedFile{f, o.dir}, err
}

func TestRootMayNotWriteIntoTheDirectoryOfAnotherUser(t *testing.T) {
	t.Parallel()
	other := uint32(os.Geteuid()) + 1
	for fs, want := range map[ownedFS]error{{dir: other}: ErrWrite, {dir: other, files: other}: nil, {files: other}: nil} {
		path := t.TempDir()
		s, err := Create(fs, path)
		wantError(t, err, want)
		if err == nil {
			must(t, s.Close())
		} else if names, _ := fs.ReadDir(path); len(names) > 0 {
			t.Errorf("the refusal leaves %v", names)
		}
	}
}
