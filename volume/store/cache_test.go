package store

import (
	"errors"
	"os"
	"testing"
	"time"

	"weedd/volume"
	"weedd/volume/needle"
	"weedd/volume/store/reader"
)

// Records that are read again and again come from memory, but not for longer than a
// second: then damage on the disk is found.
func TestHotRecordsAreReadFromTheDiskNowAndThen(t *testing.T) {
	t.Parallel()
	fs, _, v := newVolume(t)
	must(t, write(v, record(t, v, 1, []byte("hot"))))
	now := time.Unix(1e9, 0)
	get := func() error {
		n, err := v.Get(1, cookieOf(1), now, false)
		if err == nil {
			n.Release()
		}
		return err
	}
	for range 3 {
		must(t, get())
	}
	row, _ := v.Lookup(1)
	f, err := fs.OpenFile("/d/7.dat", os.O_RDWR)
	must(t, err)
	_, err = f.WriteAt([]byte("p"), row.Offset+needle.HeaderSize+4)
	must(t, errors.Join(err, f.Close()))
	now = now.Add(reader.CacheLifetime - 1)
	if err := get(); err != nil {
		t.Errorf("within a second: %v", err)
	}
	now = now.Add(1)
	if err := get(); !errors.Is(err, volume.ErrCorrupt) {
		t.Errorf("after it: %v", err)
	}
}
