package volumedir

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"weedd/volume"
	"weedd/volume/base/vfs"
	"weedd/volume/store/format"
)

// Files that may still be needed are moved into a folder below AsideName, and not deleted.
const (
	AsideName  = "aside"
	ReasonName = "reason"        // in each folder: why the files are there
	OnlyName   = "only-here.txt" // next to SeaweedFS's files: what they contain and the adopted volume does not
)

// AsideFolder is a folder with files that were moved aside.
type AsideFolder struct {
	Path   string
	Reason string
	Only   int // number of files and deletions that exist nowhere else
}

// Volume returns the volume id in the name of the folder, which is BASE-COPY-NUMBER. It returns 0 if
// the name has another form.
func (f AsideFolder) Volume() volume.ID {
	parts := strings.Split(filepath.Base(f.Path), "-")
	_, id, _ := format.ParseBase(strings.Join(parts[:max(len(parts)-2, 0)], "-"))
	return id
}

// MakeAside makes a new folder for files of the copy at base. only describes the records that
// exist nowhere else, one line for each.
func (d *Dir) MakeAside(base string, copy volume.CopyID, reason string, only ...string) (AsideFolder, error) {
	path, err := d.makeUniqueFolder(fmt.Sprintf("%s-%s-", filepath.Base(base), copy))
	folder := AsideFolder{Path: path, Reason: reason, Only: len(only)}
	if err != nil {
		return folder, err
	}
	if err := vfs.Replace(d.opts.FS, filepath.Join(path, ReasonName), []byte(reason+"\n")); err != nil || len(only) == 0 {
		return folder, err
	}
	return folder, vfs.Replace(d.opts.FS, filepath.Join(path, OnlyName), []byte(strings.Join(only, "\n")+"\n"))
}

// makeUniqueFolder makes a folder below AsideName whose name is prefix and the first free number.
func (d *Dir) makeUniqueFolder(prefix string) (string, error) {
	fs, parent := d.opts.FS, filepath.Join(d.Path, AsideName)
	if err := MakeDir(fs, parent); err != nil {
		return "", err
	}
	for n := 1; ; n++ {
		path := filepath.Join(parent, prefix+strconv.Itoa(n))
		there, err := vfs.Exists(fs, path)
		if err != nil {
			return "", err
		}
		if !there {
			return path, MakeDir(fs, path)
		}
	}
}

// ListAside lists the folders with files that were moved aside. It removes those that never got any.
func (d *Dir) ListAside() (list []AsideFolder, err error) {
	fs, parent := d.opts.FS, filepath.Join(d.Path, AsideName)
	names, err := fs.ReadDir(parent)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	for _, name := range names {
		path := filepath.Join(parent, name)
		if removeIfEmpty(fs, path) {
			continue
		}
		reason, err := vfs.ReadFile(fs, filepath.Join(path, ReasonName))
		if err != nil {
			reason = []byte("reason unknown")
		}
		list = append(list, AsideFolder{path, strings.TrimSpace(string(reason)), countOnlyHere(fs, path)})
	}
	return list, err
}

// countOnlyHere counts the lines of OnlyName in a folder; 0 if there is none.
func countOnlyHere(fs vfs.FS, folder string) int {
	b, _ := vfs.ReadFile(fs, filepath.Join(folder, OnlyName))
	return bytes.Count(b, []byte("\n"))
}

// removeIfEmpty removes a folder that has nothing but its description, because the files for which it
// was made were never moved there. It reports whether it removed the folder.
func removeIfEmpty(fs vfs.FS, folder string) bool {
	names, err := fs.ReadDir(folder)
	if err != nil || slices.ContainsFunc(names, func(name string) bool {
		return !slices.Contains([]string{ReasonName, OnlyName}, strings.TrimSuffix(name, ".tmp"))
	}) {
		return false
	}
	return RemoveAll(fs, folder) == nil
}

// RemoveEmptyAside removes the folders that failed attempts to set a copy aside have left. What
// it cannot remove is removed at the next start.
func (d *Dir) RemoveEmptyAside(base string, copy volume.CopyID) {
	fs := d.opts.FS
	parent, prefix := filepath.Join(d.Path, AsideName), fmt.Sprintf("%s-%s-", filepath.Base(base), copy)
	names, _ := fs.ReadDir(parent)
	for _, name := range names {
		if strings.HasPrefix(name, prefix) {
			removeIfEmpty(fs, filepath.Join(parent, name))
		}
	}
}
