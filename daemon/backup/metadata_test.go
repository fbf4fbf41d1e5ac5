package backup

import (
	"errors"
	"fmt"
	"io"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/iotest"

	"weedd/volume"
	"weedd/volume/base/vfs"
	"weedd/volume/base/vfs/faultfs"
	"weedd/volume/bulk"
)

const sampleMetadata = "key {\"name\":\"app\"}\nbucket {\"name\":\"photos\"}\n"

// backUpMetadata writes a run that has only metadata.
func backUpMetadata(t *testing.T, fs vfs.FS, lines string) Run {
	t.Helper()
	return backUpStore(t, fs, Metadata{}, lines)
}

// backUpStore is backUpMetadata for a store with an id and counts.
func backUpStore(t *testing.T, fs vfs.FS, metadata Metadata, lines string) Run {
	t.Helper()
	s := create(t, fs)
	sum, err := s.AddMetadata(t.Context(), func(w io.Writer) error {
		_, err := io.Copy(w, iotest.HalfReader(strings.NewReader(lines)))
		return err
	})
	must(t, err)
	metadata.Sum = sum
	w, err := s.BeginRun(&metadata)
	must(t, err)
	r, err := w.Commit(Run{Began: epoch})
	must(t, errors.Join(err, s.Close()))
	return r
}

func readMetadata(t *testing.T, d *Dir, r Run) (lines string, err error) {
	err = d.ReadMetadata(t.Context(), r.Metadata, func(kind string, value []byte) error {
		lines += fmt.Sprintf("%s %s\n", kind, value)
		return nil
	})
	return lines, err
}

// The directory testdata/v2 is released data, and is never made anew.
func TestARunWithMetadataStaysReadable(t *testing.T) {
	t.Parallel()
	d, err := Open(vfs.OS{}, "testdata/v2")
	must(t, err)
	runs, _, err := d.Runs()
	must(t, err)
	fs := faultfs.New(1)
	written := backUpMetadata(t, fs, sampleMetadata)
	want := &Metadata{"0123456789abcdef", written.Metadata.Sum, 1, 2, 3, 4, 5, 0, bulk.Missing{Count: 1, Files: []string{"s3://photos/a"}}, nil, 0, 0, 0, 0, 0, nil, nil, nil}
	if lines, err := readMetadata(t, d, runs[0]); err != nil || lines != sampleMetadata || !reflect.DeepEqual(runs[0].Metadata, want) || runs[0].Complete() {
		t.Errorf("%+v has %q, %v", runs[0].Metadata, lines, err)
	}
	if file := string(fs.Files()[dirPath+"/"+written.File()]); !strings.HasPrefix(file[lineSumSize:], "weedd-run 3\n") {
		t.Errorf("a build without versions would accept %q", file)
	}
}

func TestRunsShareMetadataUntilAPrune(t *testing.T) {
	t.Parallel()
	fs := faultfs.New(1)
	first, again, other := backUpMetadata(t, fs, sampleMetadata), backUpMetadata(t, fs, sampleMetadata), backUpMetadata(t, fs, "")
	if first.Added == 0 || again.Added != 0 {
		t.Errorf("the runs have added %d and %d bytes", first.Added, again.Added)
	}
	for _, keep := range []int{2, 1} {
		_, err := prune(t, fs, keep)
		if files := filesIn(fs, metadataFolder); err != nil || len(files) != keep {
			t.Errorf("%d runs have %v: %v", keep, files, err)
		}
	}
	if lines, err := readMetadata(t, open(t, fs), other); lines != "" || err != nil {
		t.Errorf("%q, %v", lines, err)
	}
	must(t, fs.Remove(filesIn(fs, metadataFolder)[0]))
	plan, err := prune(t, fs, 1)
	if r := check(t, fs); err != nil || plan.Runs[0].Good || !slices.Equal(r.HurtRuns, []uint64{3}) {
		t.Errorf("without its metadata: %+v, %+v, %v", plan, r, err)
	}
}

func TestDamagedMetadataGivesOnlyTrueLinesAndGetsATwin(t *testing.T) {
	t.Parallel()
	fs := faultfs.New(1)
	r := backUpMetadata(t, fs, sampleMetadata)
	path := filesIn(fs, metadataFolder)[0]
	intact := slices.Clone(fs.Files()[path])
	for i := range intact {
		flipped := slices.Clone(intact)
		flipped[i] ^= 1
		for _, b := range [][]byte{flipped, intact[:i]} {
			must(t, vfs.Write(fs, path, b))
			lines, err := readMetadata(t, open(t, fs), r)
			if !strings.HasPrefix(sampleMetadata, lines) || !errors.Is(err, ErrDamaged) && (err != nil || lines != sampleMetadata) {
				t.Fatalf("with damage at byte %d: %q, %v", i, lines, err)
			}
		}
	}
	if report := check(t, fs); !slices.Equal(report.HurtRuns, []uint64{1}) {
		t.Errorf("%+v", report)
	}
	backUpMetadata(t, fs, sampleMetadata)
	if report := check(t, fs); len(report.HurtRuns) > 0 || !report.Damage[0].Twin {
		t.Errorf("%+v", report)
	}
	if lines, err := readMetadata(t, open(t, fs), r); lines != sampleMetadata || err != nil {
		t.Errorf("with a twin: %q, %v", lines, err)
	}
	_, err := prune(t, fs, 2)
	if files := filesIn(fs, metadataFolder); err != nil || len(files) != 1 || files[0] == path {
		t.Errorf("the prune has left %v: %v", files, err)
	}
}

func TestFindAbsentNamesWhatALogLacks(t *testing.T) {
	t.Parallel()
	fs, log := faultfs.New(1), newTestLog(1, 0).put(2, "a").put(4, "b").put(6, "c").put(8, "d").delete(4)
	mustBackUp(t, fs, 2, log)
	ids := []volume.FileID{log.fid(1), log.fid(2), log.fid(4), {Volume: 1, Key: 6, Cookie: 1}, log.fid(6), log.fid(8), log.fid(9)}
	var absent []int
	must(t, openLog(t, fs, log).FindAbsent(t.Context(), ids, func(i int) { absent = append(absent, i) }))
	if !slices.Equal(absent, []int{0, 2, 3, 6}) {
		t.Errorf("absent are %v", absent)
	}
}

func TestAPruneKeepsTheLastMetadataOfAnEarlierStore(t *testing.T) {
	t.Parallel()
	store := func(id string, keys, buckets int, objects int64) Metadata {
		return Metadata{Store: id, Keys: keys, Buckets: buckets, Objects: objects}
	}
	incomplete := func(n Metadata) Metadata { n.Missing.Count = 1; return n }
	lost, empty, restored := store("lost", 2, 3, 100), store("new", 0, 0, 0), store("new", 2, 3, 100)
	for name, tt := range map[string]struct {
		runs []Metadata
		want []uint64
	}{
		"the new store is empty":           {[]Metadata{lost, lost, empty, empty}, []uint64{2, 4}},
		"clients have written a little":    {[]Metadata{lost, store("new", 2, 3, 5)}, []uint64{1, 2}},
		"it lacks a key":                   {[]Metadata{lost, store("new", 1, 3, 100)}, []uint64{1, 2}},
		"it lacks a bucket":                {[]Metadata{lost, store("new", 2, 2, 100)}, []uint64{1, 2}},
		"it has been restored":             {[]Metadata{lost, empty, restored}, []uint64{3}},
		"it was restored, and has shrunk":  {[]Metadata{lost, restored, empty}, []uint64{3}},
		"no good run has what it restored": {[]Metadata{lost, empty, incomplete(restored)}, []uint64{1, 2, 3}},
		"the last metadata is incomplete":  {[]Metadata{lost, lost, incomplete(lost), incomplete(lost), empty}, []uint64{2, 4, 5}},
		"two stores were lost":             {[]Metadata{lost, store("second", 1, 1, 1), empty}, []uint64{1, 2, 3}},
		"clients have emptied the store":   {[]Metadata{lost, store("lost", 0, 0, 0)}, []uint64{2}},
	} {
		fs := faultfs.New(1)
		for i, metadata := range tt.runs {
			backUpStore(t, fs, metadata, fmt.Sprintf("key %d\n", i))
		}
		_, err := prune(t, fs, 1)
		must(t, err)
		runs, _, err := open(t, fs).Runs()
		var got []uint64
		for _, r := range runs {
			got = append(got, r.Number)
		}
		if err != nil || !slices.Equal(got, tt.want) || len(filesIn(fs, metadataFolder)) != len(got) {
			t.Errorf("%s: the runs %v stay, want %v; %v", name, got, tt.want, err)
		}
	}
}
