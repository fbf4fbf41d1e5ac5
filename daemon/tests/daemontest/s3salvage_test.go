package daemontest_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"weedd/cluster"
	"weedd/daemon"
	"weedd/daemon/cli"
	"weedd/daemon/config"
	"weedd/daemon/s3/access/signature"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/tests/daemontest"
	"weedd/daemon/tests/warnings"
	"weedd/volume"
)

// salvageSettings makes small blobs, and keeps garbage.
func salvageSettings(i int, c *config.Config) {
	s3BackupSettings(i, c)
	c.S3.GarbageAfter, c.Limits.FileSize, c.Master.Files = time.Hour, config.MiB, false
}

func newSalvageHost(t *testing.T, hosts int, change ...func(int, *config.Config)) *s3BackupHost {
	h := &s3BackupHost{backupHost: newBackupHost(t, daemontest.Start(t, hosts, append(change, salvageSettings)...))}
	h.key = h.c.AddS3Key("app")
	h.s3("PUT", "/photos", "")
	return h
}

func (h *s3BackupHost) salvage(wantExit int, args string, says ...string) string {
	h.t.Helper()
	return h.run(wantExit, "s3 salvage --master "+h.node().Self.MasterHTTP+" "+args, says...)
}

// giveUpMetadata loses the metadata of all masters, and founds another store.
func (h *s3BackupHost) giveUpMetadata() {
	h.c.Expect(warnings.StateLost...)
	for _, n := range h.c.Nodes {
		n.Stop()
		loseDirs(h.t, n, "names")
	}
	recoverNode(h.t, h.c.Nodes[0], daemon.RecoverOptions{MetadataOnly: true, EmptyMetadata: true})
	for _, n := range h.c.Nodes {
		n.Start()
	}
	h.c.AwaitProblemOfType("s3-left-over")
	h.key = h.c.AddS3Key("app")
	h.c.AwaitReported()
}

func objectPath(bucket, key string) string { return "/" + bucket + "/" + url.PathEscape(key) }

var salvageID = regexp.MustCompile(`-[0-9a-f]{12}$`)

// wantCopies compares copies by name. In want each id is written as ID.
func wantCopies(t *testing.T, got, want map[string]string) {
	t.Helper()
	plain := map[string]string{}
	for name, data := range got {
		plain[salvageID.ReplaceAllString(name, "-ID")] = data
	}
	if len(got) != len(want) || !maps.Equal(plain, want) {
		t.Fatalf("the copies, or their bytes, differ:\n got %q\nwant %q", slices.Sorted(maps.Keys(got)), slices.Sorted(maps.Keys(want)))
	}
}

func filesBelow(t *testing.T, dir string) map[string]string {
	files := map[string]string{}
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if info, _ := os.Stat(path); err != nil || path != dir && info.Mode().Perm()&0o077 != 0 {
			return fmt.Errorf("others may read %s: %v", path, err)
		}
		if !d.IsDir() {
			data, _ := os.ReadFile(path)
			files[strings.TrimPrefix(path, dir+"/")] = string(data)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}

// objectsIn reads a bucket as the output of a salvage advises.
func (h *s3BackupHost) objectsIn(bucket string) map[string]string {
	h.run(0, "s3 key set app --read "+bucket+" --master "+h.node().Self.MasterHTTP)
	objects := map[string]string{}
	for _, o := range h.ask(metadata.Query{Bucket: metadata.BucketRef{Name: bucket}, ListObjects: &metadata.Page{Limit: metadata.MaxPage}}).Objects {
		_, objects[o.Key] = h.s3("GET", objectPath(bucket, o.Key), "")
	}
	return objects
}

// numbered returns a text in which no piece is like another.
func numbered(size int) string {
	var b strings.Builder
	for i := 0; b.Len() < size; i++ {
		fmt.Fprintf(&b, "%d of %d,", i, size)
	}
	return b.String()[:size]
}

// Promise 11, for objects.
func TestObjectsAreSalvagedFromTheDisksAlone(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		h := newSalvageHost(t, 1)
		long, longest, large := strings.Repeat("é", 150), strings.Repeat("k/", 511)+"kk", numbered(2<<20+7)
		for _, o := range [][2]string{
			{"plain", "first"}, {"plain", "second"}, {"large", large}, {"empty", ""}, {"deleted", "gone"}, {"dir", "a file"}, {"dir/below", "below"},
			{"../../up", "up"}, {"/rooted", "rooted"}, {"folder/", "slash"}, {long, "long"}, {longest, "longest"},
		} {
			h.s3("PUT", objectPath("photos", o[0]), o[1])
			time.Sleep(time.Millisecond)
		}
		h.s3("DELETE", "/photos/deleted", "")
		part := numbered(metadata.MinPartSize)
		upload := "/photos/parts?uploadId=" + h.beginUpload("/photos/parts") + "&partNumber="
		for _, p := range [][2]string{{"2", "replaced"}, {"1", part}, {"2", "end"}} {
			h.s3("PUT", upload+p[0], p[1])
			time.Sleep(time.Millisecond)
		}
		h.s3("PUT", "/photos/gap?uploadId="+h.beginUpload("/photos/gap")+"&partNumber=2", "no first part")
		h.salvage(0, "--dry-run", "0 objects without metadata") // the metadata knows garbage and open uploads

		h.giveUpMetadata()
		h.s3("PUT", "/photos", "")
		h.s3("PUT", "/photos/plain", "of the new store")
		before := h.state()
		h.salvage(2, "", "--bucket or --dir")
		h.salvage(1, "--bucket photos", "choose a new name")
		h.salvage(0, "--dry-run --bucket salvaged", "13 objects without metadata", "1 of them incomplete", "found: photos/large (2.0 MiB",
			"Deleted, replaced, refused", "may be short", "Locks, tags, user metadata, version ids and empty objects do not return")
		h.wantState(before)

		both := map[string]string{
			"photos/plain": "second", "photos/plain.salvaged-ID": "first", "photos/large": large, "photos/deleted": "gone", "photos/dir/below": "below",
			"photos/parts": part + "end", "photos/gap.incomplete-ID": "no first part",
		}
		inBucket := map[string]string{
			"photos/dir": "a file", "photos/../../up": "up", "photos//rooted": "rooted", "photos/folder/": "slash", "photos/" + long: "long",
			"photos/" + strings.Repeat("k_", 99) + "kk.salvaged-ID": "longest",
		}
		inDir := map[string]string{
			"photos/dir.salvaged-ID": "a file", "photos/.._.._up.salvaged-ID": "up", "photos/_rooted.salvaged-ID": "rooted", "photos/folder/.salvaged-ID": "slash",
			"photos/" + long[:200] + ".salvaged-ID": "long", "photos/" + longest: "longest",
		}
		maps.Copy(inBucket, both)
		maps.Copy(inDir, both)

		h.salvage(0, "--bucket salvaged", "may be short", "13 copied, 0 present", "weedd s3 key set KEY --read salvaged")
		for _, who := range []signature.Signer{h.key, {}} {
			req := h.node().S3Request(who, "GET", "/salvaged/photos/plain", nil)
			if who.AccessKey == "" {
				req.Header = http.Header{}
			}
			if res, err := h.c.HTTP.Do(req); err != nil || res.Body.Close() != nil || res.StatusCode != http.StatusForbidden {
				t.Fatalf("key %q reads the new bucket: %v, %v", who.AccessKey, res, err)
			}
		}
		wantCopies(t, h.objectsIn("salvaged"), inBucket)
		h.salvage(0, "--bucket salvaged", "0 copied, 13 present")
		h.wantObject("/photos/plain", "of the new store")

		dir := filepath.Join(daemontest.TempDir(t), "a", "b")
		h.salvage(0, "--dir "+dir, "13 copied")
		wantCopies(t, filesBelow(t, dir), inDir)
		if err := os.Chtimes(dir+"/photos/large", time.Time{}, time.Unix(2, 0)); err != nil { // as on a disk with coarse times
			t.Fatal(err)
		}
		if err := os.WriteFile(dir+"/photos/deleted", []byte("mine"), 0o600); err != nil {
			t.Fatal(err)
		}
		h.salvage(0, "--dir "+dir, "1 copied, 12 present", "The latest upload of 6 objects has a suffix")
		inDir["photos/deleted"], inDir["photos/deleted.salvaged-ID"] = "mine", "gone"
		wantCopies(t, filesBelow(t, dir), inDir)
	})
}

// The metadata of the present store is older than its blobs. Those are in shards, of which a host is down.
func TestASalvageSkipsWhatTheMetadataKnows(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		h := newSalvageHost(t, 3, twoCopies)
		h.c.Expect(warnings.StateLost...)
		h.s3("PUT", "/photos/known", "known")
		h.c.AwaitMetadata()
		h.c.Nodes[0].Stop()
		old := filepath.Join(daemontest.TempDir(t), "names")
		if err := os.CopyFS(old, os.DirFS(filepath.Join(h.c.Nodes[0].Config.Data, "names"))); err != nil {
			t.Fatal(err)
		}
		h.c.Nodes[0].Start()
		h.c.AwaitWhole()
		data := numbered(3<<20 + 1<<19)
		h.s3("PUT", "/photos/lost", data)
		id := h.ask(metadata.Query{BlobRows: new(metadata.BlobRows)}).BlobRows[1].Blob.ID.Volume
		killNodes(h.c.Nodes...)
		for _, n := range h.c.Nodes {
			loseDirs(t, n, "names")
		}
		if err := os.Rename(old, filepath.Join(h.c.Nodes[0].Config.Data, "names")); err != nil {
			t.Fatal(err)
		}
		recoverNode(t, h.c.Nodes[0], daemon.RecoverOptions{MetadataOnly: true})
		for _, n := range h.c.Nodes {
			n.Start()
		}
		h.c.AwaitMetadata()
		h.c.Await("the volume is only in shards", func() error {
			_, refusal := h.c.TryOperate(cluster.Operation{Code: &cluster.Code{Volumes: []volume.ID{id}}})
			v, _ := h.c.View()
			if !slices.ContainsFunc(v.Volumes, func(v cluster.ViewVolume) bool {
				return v.Entry.Volume == id && v.Entry.Coding != nil && v.Entry.Coding.Stage == volume.CodingDone
			}) {
				return fmt.Errorf("it is not: %v", refusal)
			}
			return nil
		})
		h.c.Nodes[2].Stop()
		var result struct{ Objects []map[string]any }
		if err := json.Unmarshal([]byte(h.salvage(0, "--bucket salvaged --json")), &result); err != nil || len(result.Objects) != 1 || result.Objects[0]["to"] != "photos/lost" {
			t.Fatalf("%v: %v", result, err)
		}
		wantCopies(t, h.objectsIn("salvaged"), map[string]string{"photos/lost": data})
	})
}

func TestASalvageSaysWhatItCannotReadAndGoesOnAfterAnInterruption(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		h := newSalvageHost(t, 1)
		h.c.Expect(warnings.RecordDamaged...)
		part := numbered(3 << 20)
		upload := "/photos/parts?uploadId=" + h.beginUpload("/photos/parts") + "&partNumber="
		h.s3("PUT", upload+"1", part)
		h.s3("PUT", upload+"2", "end")
		h.s3("PUT", "/photos/small", "a small one will rot")
		h.s3("PUT", "/photos/damaged", numbered(1<<19)+"these bytes will rot"+numbered(1<<18))
		id := h.ask(metadata.Query{BlobRows: new(metadata.BlobRows)}).BlobRows[0].Blob.ID.Volume
		h.giveUpMetadata()
		flip(t, copyOf(h.node(), id), []byte("these bytes will rot"))
		flip(t, copyOf(h.node(), id), []byte("a small one will rot"))

		dir := daemontest.TempDir(t)
		ctx, interrupt := context.WithCancel(t.Context())
		defer interrupt()
		dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
			conn, err := h.c.Dial(ctx, network, addr)
			return watchedConn{conn, func(int64) {
				begun, _ := filepath.Glob(dir + "/.unfinished-*")
				for _, path := range begun {
					if info, err := os.Stat(path); err == nil && info.Size() > 0 {
						interrupt()
					}
				}
			}}, err
		}
		args := []string{"s3", "salvage", "--dir", dir, "--master", h.node().Self.MasterHTTP}
		if exit := cli.Run(ctx, cli.Env{Stdout: io.Discard, Stderr: io.Discard, Dial: dial}, args); exit == 0 || len(filesBelow(t, dir)) > 0 {
			t.Fatalf("exit code %d, and %d files", exit, len(filesBelow(t, dir)))
		}
		h.do(metadata.Command{Bucket: metadata.BucketRef{Name: "salvaged"}, CreateBucket: new(metadata.CreateBucket)})
		h.do(metadata.Command{Bucket: metadata.BucketRef{Name: "salvaged"}, UpdateBucket: &metadata.UpdateBucket{Tags: &[]metadata.Pair{{Name: "weedd-salvage", Value: "true"}}}})
		h.do(metadata.Command{Bucket: metadata.BucketRef{Name: "salvaged"}, CreateUpload: &metadata.CreateUpload{Key: "photos/parts"}})
		for _, to := range []string{"--dir " + dir, "--bucket salvaged"} {
			h.salvage(1, to, "failed: photos/damaged", "cannot be read", "is damaged, and its object is not known", "1 copied, 0 present already, 1 failed", "before you delete anything")
		}
		want := map[string]string{"photos/parts": part + "end"}
		wantCopies(t, filesBelow(t, dir), want)
		wantCopies(t, h.objectsIn("salvaged"), want)
		if open := h.summary().Usage.Uploads; open != 0 {
			t.Errorf("%d uploads stay open", open)
		}
	})
}

func TestASalvageSkipsARestoredObjectOnlyWhileNoObjectLacksData(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		h := newSalvageHost(t, 1)
		h.s3("PUT", "/photos/a", "kept")
		h.giveUpMetadata()
		h.s3("PUT", "/photos", "")
		h.s3("PUT", "/photos/a", "kept")
		dir := daemontest.TempDir(t)
		h.salvage(0, "--skip-restored --dir "+dir, "1 present already")
		wantCopies(t, filesBelow(t, dir), nil)

		n, d := h.node(), s3Desk{h.c}
		id := h.ask(metadata.Query{BlobRows: new(metadata.BlobRows)}).BlobRows[0].Blob.ID.Volume
		n.Stop()
		removeCopy(n, id)
		n.Start()
		d.await("weedd forget --yes "+id.String(), 0)
		h.c.AwaitProblemOfType("objects-lost")
		h.salvage(0, "--skip-restored --dir "+dir, "the restored ones are copied too")
		wantCopies(t, filesBelow(t, dir), map[string]string{"photos/a": "kept"})
	})
}

// Without masters and without S3, the disks are still enough.
func TestObjectsAreSalvagedAfterATakeover(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		h := newSalvageHost(t, 1)
		h.c.Expect(warnings.StateLost...)
		h.s3("PUT", "/photos/a", "kept")
		n := h.node()
		n.Stop()
		loseDirs(t, n, "raft", "names")
		n.Config.S3.HTTP = config.Listen{}
		n.Start()
		s3Desk{h.c}.await("weedd takeover --yes", 0)
		h.c.AwaitReported()
		h.salvage(1, "--bucket salvaged", "--dir")
		dir := daemontest.TempDir(t)
		h.salvage(0, "--dir "+dir)
		wantCopies(t, filesBelow(t, dir), map[string]string{"photos/a": "kept"})
	})
}

func TestASalvageIsIncompleteBeforeTheTakeover(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		h := newSalvageHost(t, 1)
		h.c.Expect(warnings.StateLost...)
		h.s3("PUT", "/photos/a", "kept")
		n := h.node()
		n.Stop()
		loseDirs(t, n, "raft", "names", "cluster-id")
		n.Start()
		h.c.AwaitProblemOfType("unknown-copy")
		h.salvage(1, "--dry-run", "some data cannot be searched, because the masters have no record of volume 1")
	})
}
