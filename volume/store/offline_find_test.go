package store

import (
	"testing"

	"weedd/volume/store/offline"
	"weedd/volume/vfs"
)

func TestFindPassesOverFilesWithoutAVolumeNumber(t *testing.T) {
	t.Parallel()
	fs, _, _ := newVolume(t)
	for _, name := range []string{"notes.dat", "7_old.idx", "0.dat", "07.ecx"} {
		must(t, vfs.Write(fs, "/d/"+name, []byte("no volume")))
	}
	if found, err := offline.Find(fs, "/d"); err != nil || len(found) != 1 || found[0].ID != 7 {
		t.Errorf("%+v, %v", found, err)
	}
}
