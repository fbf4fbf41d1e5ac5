package daemontest_test

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"weedd/daemon/config"
	"weedd/daemon/s3/access/signature"
	"weedd/daemon/tests/daemontest"
)

// releasedFile is a file stored by the released program, and its answer for it: 404 for a
// deleted file.
type releasedFile struct {
	FID     string            `json:"fid"`
	Name    string            `json:"name"`
	Status  int               `json:"status"`
	SHA256  string            `json:"sha256"`
	Headers map[string]string `json:"headers"`
}

// The directory in testdata/released was written by the first release: one node with both
// roles, stopped in order.
func TestDataOfTheReleaseOpensWhole(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		dir := unpack(t, "data.tar.gz")
		c := daemontest.New(t)
		n := c.Add(1, withDataIn(dir))
		c.AwaitReady()
		text, err := os.ReadFile("testdata/released/files.json")
		if err != nil {
			t.Fatal(err)
		}
		var files []releasedFile
		if err := json.Unmarshal(text, &files); err != nil {
			t.Fatal(err)
		}
		for _, f := range files {
			req, err := http.NewRequest(http.MethodGet, "http://"+n.Self.VolumeHTTP+"/"+f.FID, nil)
			if err != nil {
				t.Fatal(err)
			}
			req.Header.Set("Accept-Encoding", "identity") // a compressed answer has another tag
			res, err := c.HTTP.Do(req)
			if err != nil {
				t.Fatal(err)
			}
			var body bytes.Buffer
			_, err = body.ReadFrom(res.Body)
			res.Body.Close()
			sum := sha256.Sum256(body.Bytes())
			if err != nil || res.StatusCode != f.Status || f.Status == http.StatusOK && hex.EncodeToString(sum[:]) != f.SHA256 {
				t.Errorf("%s (%s): %d with %d bytes, %v", f.Name, f.FID, res.StatusCode, body.Len(), err)
			}
			for name, want := range f.Headers {
				if got := res.Header.Get(name); got != want {
					t.Errorf("%s (%s): %s is %q, was %q", f.Name, f.FID, name, got, want)
				}
			}
		}
		if _, err := n.Submit("", []byte("new")); err != nil {
			t.Errorf("the next upload: %v", err)
		}
		wantAnswers(t, c, "answers.txt")
	})
}

// 0.4.0 wrote the node in s3.tar.gz, and the backup beside it. Its metadata is in the journal. It has a
// made-up encryption key, a disabled key, a web site, and a paused webhook with a backlog.
func TestTheStoreOfS3OfAReleaseOpensWholeAndItsBackupIsRestored(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		dir := unpack(t, "s3.tar.gz")
		keyFile := filepath.Join(dir, "sealing.key")
		withKey := func(_ int, cfg *config.Config) { cfg.S3.EncryptionKey = keyFile }
		h := &s3BackupHost{backupHost: newBackupHost(t, daemontest.Start(t, 1, daemontest.WithS3, withKey, withDataIn(dir)))}
		h.key = signature.Signer{AccessKey: "AKapp", Secret: "secret-of-app-made-up"}
		wantBackedUp := func() {
			t.Helper()
			h.wantObject("/photos/plain", "from before encryption")
			h.wantObject("/photos/sealed", "a sealed object")
			h.wantObject(versionPath("photos", h.versions("photos", "sealed")[1]), "an old version")
			h.admin(0, "key list --json", `"disabled": true`)
			h.admin(0, "target list", "http://127.0.0.1:9/events")
			h.s3("GET", "/photos?website", "")
		}
		h.c.AwaitMetadata()
		wantBackedUp()
		h.wantObject("/photos/last", "after the backup")
		h.s3("PUT", "/photos/new", "new")
		h.admin(0, "target list --json", `"backlog": 4`)
		h.wantOldest("0.4.0", "a write")
		wantAnswers(t, h.c, "s3-answers.txt")

		h.c = h.c.Neighbor().Start(1, daemontest.WithS3, withKey)
		h.c.AwaitMetadata()
		h.admin(0, "encryption use")
		if err := h.c.Weedd("restore " + filepath.Join(dir, "backup") + " --encryption-key " + keyFile + " --master " + h.c.MasterList()).Want(0); err != nil {
			t.Fatal(err)
		}
		wantBackedUp()
	})
}

// unpack returns a new directory with the files of an archive in testdata/released.
func unpack(t *testing.T, archive string) (dir string) {
	dir = daemontest.TempDir(t)
	if out, err := exec.Command("tar", "-xzf", "testdata/released/"+archive, "-C", dir).CombinedOutput(); err != nil {
		t.Fatalf("unpack: %v: %s", err, out)
	}
	return dir
}

func withDataIn(dir string) func(int, *config.Config) {
	return func(_ int, cfg *config.Config) {
		cfg.Data = filepath.Join(dir, "data")
		cfg.Volume.Disks = []config.Disk{{Path: filepath.Join(dir, "data", "volumes"), Max: 8}}
	}
}

// wantAnswers checks that the one node of c has the metrics and fields that a file in testdata/released lists.
func wantAnswers(t *testing.T, c *daemontest.Cluster, list string) {
	text, err := os.ReadFile("testdata/released/" + list)
	if err != nil {
		t.Fatal(err)
	}
	released := strings.Split(strings.TrimSpace(string(text)), "\n")
	var now []string
	c.Await("what the release answered", func() error { // some of it comes with the first reports
		now = inAnswers(t, c.Nodes[0])
		if lost := slices.DeleteFunc(slices.Clone(released), func(line string) bool { return slices.Contains(now, line) }); len(lost) > 0 {
			return fmt.Errorf("no longer there: %q", lost)
		}
		return nil
	})
	for _, line := range now { // after a release, add these to the list
		if !slices.Contains(released, line) {
			t.Logf("not in %s: %s", list, line)
		}
	}
}

// inAnswers lists the metrics of a node and the fields of its answers.
func inAnswers(t *testing.T, n *daemontest.Node) []string {
	t.Helper()
	all := map[string]bool{}
	for _, path := range []string{"/dir/assign", "/dir/status", "/dir/lookup?volumeId=1", "/cluster/status", "/cluster/view", "/vol/status"} {
		status, body, err := n.Master(http.MethodGet, path)
		body = bytes.ReplaceAll(body, []byte(n.Self.VolumeHTTP), []byte("ADDRESS"))
		noteFields(t, all, "master "+path, status, body, err)
	}
	status, body, err := n.Do(http.MethodGet, "/status", nil)
	noteFields(t, all, "volume /status", status, body, err)
	_, ofMaster, err := n.Master(http.MethodGet, "/metrics")
	_, ofVolume, err2 := n.Do(http.MethodGet, "/metrics", nil)
	if err != nil || err2 != nil {
		t.Fatal(err, err2)
	}
	for line := range strings.Lines(string(ofMaster) + string(ofVolume)) {
		if words := strings.Fields(line); len(words) == 4 && words[1] == "TYPE" && strings.HasPrefix(words[2], "weedd") {
			all["metric "+words[2]] = true
		}
	}
	return slices.Sorted(maps.Keys(all))
}

func noteFields(t *testing.T, all map[string]bool, of string, status int, body []byte, err error) {
	t.Helper()
	var answer any
	if err == nil && status == http.StatusOK {
		err = json.Unmarshal(body, &answer)
	}
	if err != nil || answer == nil {
		t.Fatalf("%s: %d %s, %v", of, status, body, err)
	}
	var walk func(path string, v any)
	walk = func(path string, v any) {
		switch v := v.(type) {
		case map[string]any:
			for name, in := range v {
				all[fmt.Sprint(of, " ", path, name)] = true
				walk(path+name+".", in)
			}
		case []any:
			for _, in := range v {
				walk(path, in)
			}
		}
	}
	walk("", answer)
}
