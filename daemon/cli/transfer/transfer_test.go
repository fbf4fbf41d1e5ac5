package transfer

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"weedd/daemon/cli/clitest"
	"weedd/daemon/cli/command"
	"weedd/daemon/cli/filelist"
	"weedd/daemon/client"
	"weedd/daemon/client/clienttest"
)

func manifestLines(t *testing.T, path string) []filelist.Entry {
	t.Helper()
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	entries, bad, err := filelist.ReadAll(f)
	if err != nil || len(bad) > 0 {
		t.Fatalf("manifest: %v %v", bad, err)
	}
	return entries
}

var sample = map[string]string{"pics/b.jpg": "bbb", "pics/a/x.txt": "", "pics/a/ü y.txt": strings.Repeat("y", 70_000), "one.txt": "1"}

func TestWhatIsUploadedComesBackByItsManifest(t *testing.T) {
	t.Parallel()
	fake := clienttest.Start(t, 2, 2, nil)
	masters := strings.Join(fake.Addrs(), ",")
	src, dst := clitest.WriteTree(t, sample), t.TempDir()
	if err := os.Symlink("b.jpg", filepath.Join(src, "pics/link")); err != nil {
		t.Fatal(err)
	}
	if err := unix.Mkfifo(filepath.Join(src, "pics/fifo"), 0o600); err != nil {
		t.Fatal(err)
	}
	manifest := filepath.Join(dst, "m.jsonl")
	_, said, err := clitest.RunCommand(t, newUploadCommand(), "-m", masters, "--manifest", manifest, filepath.Join(src, "pics")+"/", filepath.Join(src, "one.txt"))
	if err != nil {
		t.Fatalf("upload: %v\n%s", err, said)
	}
	for _, part := range []string{"link: a symbolic link", "fifo: not a regular file", "stored 4 files, 68.4 KiB", "skipped 2"} {
		if !strings.Contains(said, part) {
			t.Errorf("upload says %q, not %q", said, part)
		}
	}
	var paths []string
	for _, e := range manifestLines(t, manifest) {
		paths = append(paths, e.Path)
		sum := sha256.Sum256([]byte(sample[e.Path]))
		if e.SHA256 != hex.EncodeToString(sum[:]) || e.Size != int64(len(sample[e.Path])) || string(fake.Files()[e.FID]) != sample[e.Path] {
			t.Errorf("manifest entry %+v does not fit the file", e)
		}
	}
	if want := []string{"one.txt", "pics/a/x.txt", "pics/a/ü y.txt", "pics/b.jpg"}; !slices.Equal(paths, want) {
		t.Errorf("paths %q, want %q", paths, want)
	}
	for _, want := range []downloadReport{{Files: 4, Bytes: 70_004}, {Present: 4}} {
		out, _, err := clitest.RunCommand(t, newDownloadCommand(), "-m", masters, "--json", manifest, filepath.Join(dst, "back"))
		var got downloadReport
		if err := errors.Join(err, json.Unmarshal([]byte(out), &got)); err != nil {
			t.Fatal(err)
		}
		if got.Files != want.Files || got.Bytes != want.Bytes || got.Present != want.Present || len(got.Failed) > 0 {
			t.Errorf("report %+v, want %+v", got, want)
		}
	}
	clitest.CheckTree(t, filepath.Join(dst, "back"), sample)
}

func TestUploadReportsEachFailureAndKeepsTheRest(t *testing.T) {
	t.Parallel()
	fake := clienttest.Start(t, 1, 1, func(w http.ResponseWriter, r clienttest.Request) bool {
		if strings.Contains(r.Header.Get("Content-Disposition"), "bad") {
			clienttest.Error(w, 413, "file over the limit")
			return true
		}
		return false
	})
	src := clitest.WriteTree(t, map[string]string{"d/good": "1", "d/bad": "2", "d/n\xff": "3"})
	manifest := filepath.Join(t.TempDir(), "m.jsonl")
	args := []string{"-m", fake.Addrs()[0], "--json", "--manifest", manifest, filepath.Join(src, "d")}
	out, said, err := clitest.RunCommand(t, newUploadCommand(), args...)
	if command.ExitCode(err) != 1 || !strings.Contains(err.Error(), "2 of 3 files could not be stored") {
		t.Errorf("err = %v", err)
	}
	if !strings.Contains(said, "413 Request Entity Too Large: file over the limit") || !strings.Contains(said, "not UTF-8") {
		t.Errorf("said %q", said)
	}
	var report uploadReport
	if err := json.Unmarshal([]byte(out), &report); err != nil || report.Files != 1 || len(report.Failed) != 2 {
		t.Errorf("report %+v, %v", report, err)
	}
	if got := manifestLines(t, manifest); len(got) != 1 || got[0].Path != "d/good" {
		t.Errorf("manifest %+v", got)
	}
}

func TestUploadRefusesWhatItWouldRegret(t *testing.T) {
	t.Parallel()
	fake := clienttest.Start(t, 1, 1, nil)
	src := clitest.WriteTree(t, map[string]string{"a/x": "1", "b/x": "2", "m.jsonl": "precious"})
	manifest := filepath.Join(src, "m.jsonl")
	for want, args := range map[string][]string{
		"m.jsonl exists":                       {"--manifest", manifest, src + "/a"},
		"would both be x":                      {"--manifest", "-", src + "/a/x", src + "/b/x"},
		"cannot both write to standard output": {"--manifest", "-", "--json", src + "/a"},
		"--jobs 0":                             {"--manifest", "-", "--jobs", "0", src + "/a"},
		"1 of 1 file could not":                {"--manifest", "-", src + "/missing"},
		`master address "localhost:x"`:         {"--manifest", "-", "-m", "localhost:x", src + "/a"},
	} {
		_, _, err := clitest.RunCommand(t, newUploadCommand(), append([]string{"-m", fake.Addrs()[0]}, args...)...)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: err = %v, want %q", args, err, want)
		}
	}
	if b, _ := os.ReadFile(manifest); string(b) != "precious" || len(fake.Files()) != 0 {
		t.Errorf("the manifest is %q, %d files are stored", b, len(fake.Files()))
	}
	if _, _, err := clitest.RunCommand(t, newUploadCommand(), "-m", fake.Addrs()[0], "--force", "--manifest", manifest, src+"/a"); err != nil {
		t.Error(err)
	}
	out, _, err := clitest.RunCommand(t, newUploadCommand(), "-m", fake.Addrs()[0], "--manifest", "-", src+"/a")
	var e filelist.Entry
	if err := errors.Join(err, json.Unmarshal([]byte(out), &e)); err != nil || e.Path != "a/x" {
		t.Errorf("standard output has %q, %v", out, err)
	}
}

func TestToolsStopWhenTheClusterTakesNothing(t *testing.T) {
	t.Parallel()
	var s FailureStreak
	down := clusterDown(t)
	for range maxFailureStreak - 1 {
		if !s.Record(down) {
			t.Fatal("stopped early")
		}
	}
	if !s.Record(nil) || !s.Record(errors.New("a file of its own trouble")) || s.n != 0 {
		t.Error("a success does not end the streak")
	}
	for range maxFailureStreak - 1 {
		s.Record(down)
	}
	if s.Record(down) {
		t.Error("never stops")
	}
}

func TestUploadStopsAndSaysWhyWhenEveryFileIsRefused(t *testing.T) {
	t.Parallel()
	tree := map[string]string{}
	for i := range 2 * maxFailureStreak {
		tree[fmt.Sprint("d/", i)] = "x"
	}
	src := clitest.WriteTree(t, tree)
	for status, requests := range map[int]int{507: maxFailureStreak, 406: maxFailureStreak, 401: maxFailureStreak, 413: len(tree)} {
		var got atomic.Int64
		fake := clienttest.Start(t, 2, 1, func(w http.ResponseWriter, r clienttest.Request) bool {
			if r.URL.Path != "/submit" {
				return false
			}
			got.Add(1)
			clienttest.Error(w, status, "the reason")
			return true
		})
		opt := uploadOptions{masters: fake.Addrs(), jobs: 1, manifest: filepath.Join(t.TempDir(), "m.jsonl")}
		err := upload(t.Context(), opt, []string{src + "/d"}, io.Discard, io.Discard)
		if stops := requests < len(tree); err == nil || got.Load() != int64(requests) || strings.Contains(err.Error(), "the reason") != stops {
			t.Errorf("%d: %d requests, want %d; %v", status, got.Load(), requests, err)
		}
	}
}

func TestToolsStopWhenTheLocalDiskIsFull(t *testing.T) {
	t.Parallel()
	failures := 0
	write := func(context.Context, int) error { return &os.PathError{Op: "write", Path: "x", Err: unix.ENOSPC} }
	err := forEachFile(t.Context(), 1, "fetched", make([]int, 2*maxFailureStreak), write, func(int, error) { failures++ })
	if failures != maxFailureStreak || !errors.Is(err, unix.ENOSPC) {
		t.Errorf("after %d failures: %v", failures, err)
	}
}

// clusterDown returns the error of a client whose masters are all down.
func clusterDown(t *testing.T) error {
	c, err := client.New(client.Options{Masters: []string{"127.0.0.1:1"}, Patience: 100 * time.Millisecond})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	_, err = c.Status(t.Context())
	if err == nil {
		t.Fatal("somebody listens at port 1")
	}
	return err
}

func TestDownloadNoticesWrongBytesAndEscapes(t *testing.T) {
	t.Parallel()
	fake := clienttest.Start(t, 1, 2, func(w http.ResponseWriter, r clienttest.Request) bool {
		if r.Who == "server0" && strings.Contains(r.URL.Path, "0512345678") { // one of two copies is bad
			w.Write([]byte("bbd"))
			return true
		}
		return false
	})
	dst := t.TempDir()
	if err := os.Symlink(t.TempDir(), filepath.Join(dst, "out")); err != nil {
		t.Fatal(err)
	}
	line := func(path string, key int, text string) string {
		sum := sha256.Sum256([]byte(text))
		return fmt.Sprintf(`{"path":%q,"fid":"3,%02x12345678","size":%d,"sha256":"%x"}`+"\n", path, key, len(text), sum)
	}
	fake.Set("3,0112345678", []byte("good"))
	fake.Set("3,0212345678", []byte("b@d"))
	fake.Set("3,0312345678", []byte("longer"))
	fake.Set("3,0512345678", []byte("bad"))
	manifest := line("d/good", 1, "good") + line("d/wrong", 2, "bad") + line("d/long", 3, "short") + line("d/gone", 4, "x") +
		line("d/healed", 5, "bad") + line("../up", 1, "good") + line("/abs", 1, "good") + line("d/../../up", 1, "good") +
		line("out/link", 1, "good") + line("d/good", 1, "good") + "not json\n" + `{"path":"x","fid":"3,1","size":1,"sha256":""}` + "\n"
	cmd := newDownloadCommand()
	cmd.SetIn(strings.NewReader(manifest))
	_, said, err := clitest.RunCommand(t, cmd, "-m", fake.Addrs()[0], "-", dst)
	if command.ExitCode(err) != 1 || !strings.Contains(err.Error(), "10 files could not be fetched") {
		t.Errorf("err = %v", err)
	}
	for _, part := range []string{
		"d/wrong: ", "sha256 is", "d/long: ", "more than the expected 5 bytes", "d/gone: ", "404", "line 6: ", "leads out of the directory",
		"line 7: ", "line 8: ", "out/link: ", "line 10: ", "is already on line 1", "line 11: ", "line 12: ",
		"fetched and verified 2 files",
	} {
		if !strings.Contains(said, part) {
			t.Errorf("download does not say %q:\n%s", part, said)
		}
	}
	if err := os.Remove(filepath.Join(dst, "out")); err != nil {
		t.Fatal(err)
	}
	clitest.CheckTree(t, dst, map[string]string{"d/good": "good", "d/healed": "bad"})
}

func TestDownloadReplacesAFileThatDiffers(t *testing.T) {
	t.Parallel()
	fake := clienttest.Start(t, 1, 1, nil)
	src, dst := clitest.WriteTree(t, map[string]string{"x": "new"}), clitest.WriteTree(t, map[string]string{"x": "old"})
	manifest := filepath.Join(t.TempDir(), "m")
	if _, _, err := clitest.RunCommand(t, newUploadCommand(), "-m", fake.Addrs()[0], "--manifest", manifest, src+"/x"); err != nil {
		t.Fatal(err)
	}
	if _, said, err := clitest.RunCommand(t, newDownloadCommand(), "-m", fake.Addrs()[0], manifest, dst); err != nil {
		t.Fatal(err, said)
	}
	clitest.CheckTree(t, dst, map[string]string{"x": "new"})
}
