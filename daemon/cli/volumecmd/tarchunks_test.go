package volumecmd

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"io"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"weedd/volume"
	"weedd/volume/base/vfs"
	"weedd/volume/chunked"
	"weedd/volume/needle"
	"weedd/volume/store/offline"
)

func build(t *testing.T, dir string, id volume.ID, list ...*needle.Needle) {
	t.Helper()
	b, err := offline.Build(vfs.OS{}, dir, id, volume.Spec{}, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	for _, n := range list {
		err = errors.Join(err, b.Add(n))
	}
	if err := errors.Join(err, b.Finish(), b.Close()); err != nil {
		t.Fatal(err)
	}
}

// inChunks makes the volumes 1 to 3. The first has the list of a file with a chunk in each.
func inChunks(t *testing.T, sum [sha256.Size]byte) (dir string) {
	t.Helper()
	dir = t.TempDir()
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	list, err := json.Marshal(chunked.Manifest{Name: "big.bin", SHA256: sum[:], Chunks: []chunked.Chunk{
		{FileID: "3,0400000001", Offset: 8, Size: 5}, {FileID: "1,0200000001", Size: 4}, {FileID: "2,0300000001", Offset: 4, Size: 4},
	}})
	if _, e := w.Write([]byte("two ")); errors.Join(err, e, w.Close()) != nil {
		t.Fatal(err, e)
	}
	build(t, dir, 1, &needle.Needle{Key: 2, Cookie: 1, Data: []byte("one ")}, &needle.Needle{Key: 5, Cookie: 1, Data: list, Flags: needle.FlagManifest})
	build(t, dir, 2, &needle.Needle{Key: 3, Cookie: 1, Data: packed.Bytes(), Flags: needle.FlagGzip})
	build(t, dir, 3, &needle.Needle{Key: 4, Cookie: 1, Data: []byte("three")})
	return dir
}

// exportJoined exports volume 1, and returns the content of the file in chunks; nil without it.
func exportJoined(t *testing.T, dir string) (tarred, whole []byte, lacks []incompleteFile) {
	t.Helper()
	tarred, report := tarWithReport(t, find(t, dir, 1), tarExport{Volume: func(id volume.ID) (offline.Found, error) {
		list, err := offline.Find(vfs.OS{}, dir)
		if i := slices.IndexFunc(list, func(f offline.Found) bool { return f.ID == id }); i >= 0 {
			return list[i], err
		}
		return offline.Found{}, volume.ErrNoVolume
	}})
	for r := tar.NewReader(bytes.NewReader(tarred)); ; {
		h, err := r.Next()
		if err == nil && h.Name == "1,0500000001_big.bin" {
			whole, err = io.ReadAll(r)
		}
		if errors.Is(err, io.EOF) {
			return tarred, whole, report.Incomplete
		} else if err != nil {
			t.Fatal(err)
		}
	}
}

func TestAFileInChunksComesBackWhole(t *testing.T) {
	t.Parallel()
	const content = "one two three"
	dir, to := inChunks(t, sha256.Sum256([]byte(content))), t.TempDir()
	if err := os.Truncate(filepath.Join(dir, "3.idx"), 0); err != nil { // the index lags behind
		t.Fatal(err)
	}
	tarred, whole, lacks := exportJoined(t, dir)
	if string(whole) != content || len(lacks) > 0 {
		t.Fatalf("%q, %+v", whole, lacks)
	}
	if _, err := readTar(t.Context(), bytes.NewReader(tarred), vfs.OS{}, to, 1, tarImport{}); err != nil {
		t.Fatal(err)
	}
	if got, want := files(t, find(t, to, 1), false), files(t, find(t, dir, 1), false); !reflect.DeepEqual(got, want) {
		t.Errorf("the import has %+v, want %+v", got, want)
	}
}

func TestAFileInChunksThatIsNotWholeIsReported(t *testing.T) {
	t.Parallel()
	dir := inChunks(t, sha256.Sum256([]byte("another")))
	reported := func(why string, needs ...volume.ID) {
		t.Helper()
		_, whole, lacks := exportJoined(t, dir)
		if whole != nil || len(lacks) != 1 || lacks[0].Name != "big.bin" || !strings.Contains(lacks[0].Why, why) || !slices.Equal(lacks[0].Needs, needs) {
			t.Errorf("%q, %+v; want %q, %v", whole, lacks, why, needs)
		}
	}
	reported("sha256")
	dat := filepath.Join(dir, "3.dat")
	b, err := os.ReadFile(dat)
	if err := errors.Join(err, os.WriteFile(dat, bytes.Replace(b, []byte("three"), []byte("THREE"), 1), 0o600)); err != nil {
		t.Fatal(err)
	}
	reported("chunk 3,0400000001")
	for _, name := range []string{"2.dat", "2.idx", "2.vif", "3.dat", "3.idx", "3.vif"} {
		if err := os.Remove(filepath.Join(dir, name)); err != nil {
			t.Fatal(err)
		}
	}
	reported("", 2, 3)
}
