package volumedir

import (
	"path/filepath"

	"weedd/volume/base/vfs"
	"weedd/volume/store/format"
)

// Removing or moving the files of a copy takes several steps, and half of a copy could be
// mistaken for something else. So a removal mark (.wdoom) is written first. It holds the name of
// the folder that the files are moved to, or is empty if they are deleted.

// MarkForRemoval durably decides to move the files at base into a folder from MakeAside, or to
// delete them if the folder is nil. FinishRemoval must follow.
func (d *Dir) MarkForRemoval(base string, to *AsideFolder) error {
	name := ""
	if to != nil {
		name = filepath.Base(to.Path)
	}
	return vfs.Replace(d.opts.FS, base+format.ExtRemoval, []byte(name))
}

// FinishRemoval deletes the files at base, or moves them to the folder that their removal mark names,
// and then removes the mark. It can be repeated after a crash.
func (d *Dir) FinishRemoval(base string) error {
	fs := d.opts.FS
	folder, err := vfs.ReadFile(fs, base+format.ExtRemoval)
	if err != nil {
		return err
	}
	if len(folder) == 0 {
		err = RemoveFiles(fs, base)
	} else {
		err = moveFiles(fs, base, filepath.Join(d.Path, AsideName, string(folder)))
	}
	if err != nil {
		return err
	}
	return Location{d, base}.Remove(format.ExtRemoval)
}
