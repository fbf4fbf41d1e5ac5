package volumedir

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"weedd/volume/base/vfs"
	"weedd/volume/store/format"
)

// An adoption may replace the files of a volume by new ones, which it builds in stagingName. That
// takes two steps, each of several renames, and the adoption mark (.wtake) says which one is
// under way. With "move NAME" the foreign files go to the folder NAME, then with "place" the new
// ones take their place. Without the mark the new files are of no use.
const stagingName = "adopting"

// StagingBase returns where the files are built that are to replace those at base.
func (d *Dir) StagingBase(base string) string {
	return filepath.Join(d.Path, stagingName, filepath.Base(base))
}

// MarkForReplacement durably decides to replace the files at base by those at StagingBase. The old
// ones go to a folder from MakeAside. FinishReplacement must follow.
func (d *Dir) MarkForReplacement(base string, old AsideFolder) error {
	return vfs.Replace(d.opts.FS, base+format.ExtAdoption, []byte("move "+filepath.Base(old.Path)))
}

// FinishReplacement does the steps that the adoption mark at base says are left: it moves the old files
// aside, moves the new ones into their place, and removes the mark. It can be repeated after a crash.
// The mark says "move FOLDER" during the first step, and "place" after it.
func (d *Dir) FinishReplacement(base string) error {
	fs := d.opts.FS
	b, err := vfs.ReadFile(fs, base+format.ExtAdoption)
	if err != nil {
		return err
	}
	if folder, ok := strings.CutPrefix(string(b), "move "); ok {
		if err := moveFiles(fs, base, filepath.Join(d.Path, AsideName, folder)); err != nil {
			return err
		}
		if err := vfs.Replace(fs, base+format.ExtAdoption, []byte("place")); err != nil {
			return err
		}
	}
	if err := moveFiles(fs, d.StagingBase(base), d.Path); err != nil {
		return err
	}
	return Location{d, base}.Remove(format.ExtAdoption)
}

// finishReplacements finishes the adoptions that were decided when the process stopped,
// and removes what is left of the others.
func (d *Dir) finishReplacements(names []string) error {
	for _, name := range names {
		if base, ok := strings.CutSuffix(name, format.ExtAdoption); ok {
			if err := d.FinishReplacement(filepath.Join(d.Path, base)); err != nil {
				return fmt.Errorf("finish the adoption of %s: %w", base, err)
			}
		}
	}
	staging := filepath.Join(d.Path, stagingName)
	left, err := d.opts.FS.ReadDir(staging)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	for _, name := range left {
		err = errors.Join(err, d.opts.FS.Remove(filepath.Join(staging, name)))
	}
	return err
}
