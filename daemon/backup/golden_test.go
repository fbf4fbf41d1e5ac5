package backup

import (
	"bytes"
	"os"
	"path/filepath"
	"reflect"
	"testing"
	"time"

	"weedd/cluster"
	"weedd/volume"
	"weedd/volume/base/vfs"
	"weedd/volume/base/vfs/faultfs"
	"weedd/volume/bulk"
	"weedd/volume/needle"
)

// golden returns what testdata/v1 holds: two runs of one log, and every field of the format.
func golden() (logs []testLog, r Run, other Volume) {
	var lost needle.Needle
	lost.MarkLost(4, 0)
	first := sampleLog()
	for key := range volume.Key(pageRows) {
		first = first.put(10+key, "x")
	}
	second := first.put(10, "again").with(needle.Needle{Key: 5, Data: []byte("{}"), Flags: needle.FlagManifest}).with(lost).delete(11)
	r = Run{
		Cluster: "c2", Began: epoch.AddDate(0, 0, 2), Ended: epoch.AddDate(0, 0, 2).Add(time.Minute), Ceiling: 1 << 60, MaxVolume: 9,
		Replications: []cluster.CollectionReplication{{Collection: "photos", Placement: 10}}, Missing: []string{"a node has not reported"},
	}
	other = Volume{
		ID: 9, Origin: "c1", Spec: volume.Spec{Collection: "photos", Placement: 10, TTL: volume.TTL{Count: 3, Unit: 3}, Disk: "ssd"},
		Super: 1, Generation: 65537, Epoch: 4, ReadOnly: true, Adopted: true, Form: volume.FormPlain, Files: 3, Bytes: 30,
		Fingerprint: 1<<64 - 1, Deleted: 2, CarriedFrom: epoch,
		Missing: bulk.Missing{Count: 1, Files: []string{"9,01637037d6"}, Why: "damaged"},
	}
	return []testLog{first, second}, r, other
}

func writeGolden(t *testing.T) (*faultfs.FS, Run) {
	fs := faultfs.New(1)
	logs, r, other := golden()
	mustBackUp(t, fs, maxRows, logs[0])
	s := create(t, fs)
	must(t, saveLog(s, logs[1]))
	w, err := s.BeginRun(nil)
	must(t, err)
	must(t, w.Add(logs[1].volume()))
	must(t, w.Add(other))
	r, err = w.Commit(r)
	must(t, err)
	must(t, s.Close())
	return fs, r
}

// The directory testdata/v1 is released data, and is never made anew.
func TestFormat1StaysReadable(t *testing.T) {
	t.Parallel()
	d, err := Open(vfs.OS{}, "testdata/v1")
	must(t, err)
	if r, err := d.Check(t.Context(), nil); err != nil || r.Damaged != 0 || r.Runs != 2 || r.Segments != 2 {
		t.Fatalf("%+v, %v", r, err)
	}
	logs, _, other := golden()
	_, want := writeGolden(t)
	runs, _, err := d.Runs()
	must(t, err)
	volumes, err := volumesOf(d, runs[1])
	if err != nil || !reflect.DeepEqual(runs[1], want) || !reflect.DeepEqual(volumes, []Volume{logs[1].volume(), other}) {
		t.Fatalf("%+v, %+v, %v", runs[1], volumes, err)
	}
	l, err := d.OpenLog(logs[0].volume())
	must(t, err)
	defer l.Close()
	wantFiles(t, l, logs[0])
}

// What this build writes as format 1 is what the first one wrote, so that one can read it.
func TestFormat1IsWrittenAsItWas(t *testing.T) {
	t.Parallel()
	fs, _ := writeGolden(t)
	for path, got := range fs.Files() {
		pattern := "testdata/v1" + path[len(dirPath):]
		if filepath.Ext(path) == ".seg" {
			pattern = pattern[:len(pattern)-len("12345678.seg")] + "????????.seg"
		}
		names, _ := filepath.Glob(pattern)
		if len(names) != 1 {
			t.Fatalf("%s matches %v", pattern, names)
		}
		if want, err := os.ReadFile(names[0]); err != nil || !bytes.Equal(got, want) {
			t.Errorf("%s differs: %v", names[0], err)
		}
	}
}
