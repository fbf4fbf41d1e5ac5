package store

import (
	"testing"

	"weedd/volume/vfs"
)

func TestTheFirstFileOfAnInterruptedCreationIsRemovedAtTheStart(t *testing.T) {
	t.Parallel()
	fs, _, _ := newVolume(t)
	if err := vfs.Write(fs, "/d/8.wcopy.tmp", []byte("half")); err != nil {
		t.Fatal(err)
	}
	fs = fs.Kill()
	if _, err := openStore(t, fs).Volume(7); err != nil {
		t.Error(err)
	}
	if there, err := vfs.Exists(fs, "/d/8.wcopy.tmp"); there || err != nil {
		t.Errorf("the file is still there: %v", err)
	}
}
