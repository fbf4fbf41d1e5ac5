package daemontest_test

import (
	"bytes"
	"cmp"
	"context"
	"crypto/md5"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"weedd/daemon/config"
	"weedd/daemon/s3/access/policy"
	"weedd/daemon/s3/access/rights"
	"weedd/daemon/s3/access/signature"
	"weedd/daemon/s3/api/s3rules"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/tests/daemontest"
	"weedd/volume"
	"weedd/volume/base/testkit"
	"weedd/volume/base/vfs"
)

// s3BackupHost is a backupHost next to a cluster with S3.
type s3BackupHost struct {
	*backupHost
	key signature.Signer
}

func s3BackupSettings(i int, c *config.Config) {
	backupSettings(i, c)
	daemontest.WithS3(i, c)
	c.S3.GarbageAfter, c.Master.RepairAfter, c.Limits.Hold = time.Second, time.Hour, 2*time.Second
}

func newS3BackupHost(t *testing.T, hosts int, change ...func(int, *config.Config)) *s3BackupHost {
	h := &s3BackupHost{backupHost: newBackupHost(t, daemontest.Start(t, hosts, slices.Insert(change, 0, s3BackupSettings)...))}
	h.key = h.c.AddS3Key("app")
	h.s3("PUT", "/photos", "")
	return h
}

// rebuild loses all hosts, and goes on with a new cluster.
func (h *s3BackupHost) rebuild(settings func(int, *config.Config)) {
	for _, n := range h.c.Nodes {
		n.Kill()
	}
	h.c = h.c.Neighbor().Start(1, settings)
}

// s3 sends a request that must succeed. header is names and values.
func (h *s3BackupHost) s3(method, target, body string, header ...string) (http.Header, string) {
	h.t.Helper()
	req := h.node().S3Request(h.key, method, target, strings.NewReader(body))
	if len(header) > 0 {
		for pair := range slices.Chunk(header, 2) {
			req.Header.Set(pair[0], pair[1])
		}
		req.Header.Del("Authorization")
		h.key.Sign(req, time.Now())
	}
	r, err := testkit.Do(h.c.HTTP, req)
	if err != nil || !r.Succeeded() {
		h.t.Fatal(r, err)
	}
	return r.Header, string(r.Body)
}

func (h *s3BackupHost) beginUpload(target string) (id string) {
	_, answer := h.s3("POST", target+"?uploads", "", "X-Amz-Meta-Kind", "large")
	return regexp.MustCompile(`<UploadId>(\w+)<`).FindStringSubmatch(answer)[1]
}

// putInParts uploads parts with the numbers 2, 4 and so on.
func (h *s3BackupHost) putInParts(target string, parts ...string) {
	id, chosen := h.beginUpload(target), ""
	for i, part := range parts {
		header, _ := h.s3("PUT", fmt.Sprintf("%s?uploadId=%s&partNumber=%d", target, id, 2*i+2), part)
		chosen += fmt.Sprintf("<Part><PartNumber>%d</PartNumber><ETag>%s</ETag></Part>", 2*i+2, header.Get("ETag"))
	}
	h.s3("POST", target+"?uploadId="+id, "<CompleteMultipartUpload>"+chosen+"</CompleteMultipartUpload>")
}

func (h *s3BackupHost) do(c metadata.Command) {
	h.t.Helper()
	c.Caller.Admin = true
	if _, err := h.node().Metadata().Do(h.t.Context(), c); err != nil {
		h.t.Fatal(err)
	}
}

func (h *s3BackupHost) ask(q metadata.Query) metadata.Answer {
	h.t.Helper()
	q.Caller.Admin = true
	a, err := h.node().Metadata().Ask(h.t.Context(), q)
	if err != nil {
		h.t.Fatal(err)
	}
	return a
}

func (h *s3BackupHost) summary() *metadata.Summary {
	return h.ask(metadata.Query{Summary: &struct{}{}}).Summary
}

// state describes all that a restore must bring back, a line for each key, bucket and object.
func (h *s3BackupHost) state() string {
	var b strings.Builder
	lines := json.NewEncoder(&b)
	for _, listed := range h.ask(metadata.Query{ListKeys: &struct{}{}}).Keys {
		key := h.ask(metadata.Query{Secret: &listed.AccessKey}).Key
		key.Serial, key.Generation, key.Sealed = 0, 0, ""
		lines.Encode(key)
	}
	for _, listed := range h.ask(metadata.Query{ListBuckets: &metadata.Page{}}).Buckets {
		ref := metadata.BucketRef{Name: listed.Name}
		bucket := h.ask(metadata.Query{Bucket: ref, GetBucket: new(policy.GetBucketACL)}).Bucket
		bucket.ID = 0
		lines.Encode(bucket)
		for _, o := range h.versions(ref.Name, "") {
			var data string
			if !o.DeleteMarker {
				o = *h.ask(metadata.Query{Bucket: ref, GetObject: &metadata.GetObject{Key: o.Key, Version: o.Version}}).Object
				_, data = h.s3("GET", versionPath(ref.Name, o), "")
			}
			o.Sealed = false
			for i := range o.Parts {
				o.Parts[i].Content, o.Parts[i].Modified, o.Parts[i].Sealed = 0, time.Time{}, false
			}
			fmt.Fprintf(&b, "%x ", md5.Sum([]byte(data)))
			lines.Encode(o)
		}
	}
	return b.String()
}

// versions returns the versions and delete markers of the keys with a prefix, the newest first.
func (h *s3BackupHost) versions(bucket, prefix string) []metadata.Object {
	return h.ask(metadata.Query{Bucket: metadata.BucketRef{Name: bucket}, ListVersions: &metadata.ListVersions{Page: metadata.Page{Prefix: prefix, Limit: metadata.MaxPage}}}).Objects
}

func versionPath(bucket string, o metadata.Object) string {
	return "/" + bucket + "/" + o.Key + "?versionId=" + string(cmp.Or(o.Version, metadata.NullVersion))
}

func (h *s3BackupHost) wantState(want string) {
	h.t.Helper()
	if got := h.state(); got != want {
		h.t.Fatalf("the store has\n%s\nand should have\n%s", got, want)
	}
}

func (h *s3BackupHost) wantObject(target, want string) {
	h.t.Helper()
	if _, got := h.s3("GET", target, ""); got != want {
		h.t.Errorf("%s is %.20q, want %q", target, got, want)
	}
}

func (h *s3BackupHost) restore(wantExit int, args string, says ...string) string {
	h.t.Helper()
	return h.run(wantExit, "restore /b --master "+h.node().Self.MasterHTTP+" "+args, says...)
}

// fill stores an object of every kind, and settings of every kind.
func (h *s3BackupHost) fill() {
	photos := metadata.BucketRef{Name: "photos"}
	h.c.AddS3Key("reader")
	h.do(metadata.Command{Bucket: photos, Grant: &metadata.Grant{Key: "reader", Right: rights.Read}})
	h.do(metadata.Command{Bucket: photos, UpdateBucket: &metadata.UpdateBucket{
		Tags: &[]metadata.Pair{{Name: "team", Value: "a"}}, CORS: &[]s3rules.CORSRule{{Origins: []string{"*"}, Methods: []string{"GET"}, MaxAgeSeconds: new(0)}},
		Website: &metadata.Website{Index: "index.html", Error: "404.html"},
	}})
	h.s3("PUT", "/public", "", "X-Amz-Acl", "public-read")
	h.s3("PUT", "/photos/empty", "")
	h.s3("PUT", "/photos/2026/cat.jpg", "a cat", "Content-Type", "image/jpeg", "X-Amz-Meta-By", "ann", "X-Amz-Tagging", "a=b", "X-Amz-Acl", "public-read")
	h.s3("PUT", "/photos/2026/dog.jpg", "123456789", "X-Amz-Checksum-Crc32", "y/Q5Jg==")
	h.s3("PUT", "/photos/2026x", "no folder")
	time.Sleep(3 * time.Second) // garbage is collected
}

// runUntil runs a command, and calls event when the command has sent so many bytes.
func (h *s3BackupHost) runUntil(line string, bytes int64, event func(interrupt func())) (exit int, said string) {
	ctx, interrupt := context.WithCancel(h.t.Context())
	defer interrupt()
	var moved atomic.Int64
	var once sync.Once
	out := h.command(ctx, func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := h.c.Dial(ctx, network, addr)
		return watchedConn{conn, func(n int64) {
			if moved.Add(n) >= bytes {
				once.Do(func() { event(interrupt) })
			}
		}}, err
	}, line)
	return out.Exit, out.Text()
}

func TestARestoreWarnsOfABucketThatItsPolicyOpens(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		h := newS3BackupHost(t, 1)
		h.update("photos", metadata.UpdateBucket{Policy: new(`{"Version":"2012-10-17","Statement":[` +
			`{"Effect":"Allow","Principal":"*","Action":"s3:GetObject","Resource":"arn:aws:s3:::photos/*"}]}`)})
		h.s3("PUT", "/photos/cat.jpg", "a cat")
		h.backUp()
		h.rebuild(s3BackupSettings)
		h.c.AwaitMetadata()
		h.restore(0, "", "bucket photos is public by its policy")
	})
}

// Clients replace and delete objects during a backup, garbage is due, and the volumes are compacted. Then
// all hosts are lost. The new cluster has declared keys and buckets, and its restore is interrupted.
func TestS3ReturnsWholeIntoANewCluster(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		h := newS3BackupHost(t, 1)
		fid := h.put("", 100)
		h.s3("PUT", "/photos/2026x", "garbage by the time of the backup")
		h.backUp()
		h.fill()
		part := strings.Repeat("x", metadata.MinPartSize)
		h.putInParts("/photos/large", part, "the end")
		want := h.state()
		h.beginUpload("/photos/open")
		h.meanwhile(func() {
			h.s3("PUT", "/photos/2026/cat.jpg", "another cat")
			h.s3("DELETE", "/photos/large", "")
			time.Sleep(5 * time.Second)
			vacuum(h.c, h.node(), "0.000001")
			if s := h.summary(); s.Holds != 1 || s.Garbage != 3 {
				t.Errorf("during the backup: %+v", s)
			}
		})
		h.run(0, h.backupLine(), "of S3: 5 objects", "2 buckets; 2 keys", "1 open multipart upload")
		if s := h.summary(); s.Holds != 0 {
			t.Errorf("%d holds after the backup", s.Holds)
		}
		h.run(0, "backup check /b", "intact")
		h.run(0, "backup list /b", "OBJECTS")

		h.rebuild(backupSettings)
		h.restore(3, "", "restored 1 volume", "not restored: 5 objects in 2 buckets, and 2 keys", "[s3]", "weedd restore /b s3:// --at 2")
		h.expectAsServed(fid)

		h.rebuild(s3BackupSettings)
		h.c.AwaitMetadata()
		h.restore(0, "--dry-run", "would restore 5 objects")
		h.wantState("")
		line := "restore /b --master " + h.node().Self.MasterHTTP
		if exit, said := h.runUntil(line, 1<<20, func(interrupt func()) { interrupt() }); exit == 0 {
			t.Fatalf("the restore was not interrupted: %s", said)
		}
		h.restore(0, "", "1 open multipart upload", "bucket public is public by its acl")
		h.wantState(want)
		h.restore(0, "--json", `"unchanged": 5`, `"objects": 0`)
		if got, err := h.node().Read(fid); err != nil || !bytes.Equal(got, h.files[fid]) {
			t.Errorf("%s: %v", fid, err)
		}
		h.backUp() // the directory accepts the new cluster

		h.rebuild(s3BackupSettings)
		h.c.AddS3Key("app")
		h.s3("PUT", "/photos", "")
		h.restore(0, "s3://photos/2026/", "restored 2 objects") // its volume must not get the number of fid's
		h.restore(0, "", "restored 1 volume", "restored 3 objects", "left out, with their rights: reader", "s3:// --at 3 --keys")
		h.restore(0, "s3:// --at 3 --keys", "1 key")
		if b := h.ask(metadata.Query{Bucket: metadata.BucketRef{Name: "photos"}, GetBucket: new(policy.GetBucketACL)}).Bucket; b.Grants["reader"] != rights.Read || len(b.CORS) != 1 || b.Website.Index == "" {
			t.Errorf("the declared bucket is %+v", b)
		}

		h.rebuild(s3BackupSettings)
		h.c.AddS3Key("app")
		h.put("", 100) // its volume has the number 1
		h.restore(1, "", "uses that number for other files", "S3 alone: weedd restore /b s3:// --at 3")
		h.restore(0, "s3:// --at 3", "restored 5 objects")
		h.wantObject("/photos/2026x", "no folder")
	})
}

func TestRestoreOfABucketAPrefixAndAnObject(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		h := newS3BackupHost(t, 1)
		h.fill()
		h.backUp()
		h.wantNothingAdded("with an unchanged store")
		want := h.state()
		h.run(0, "ls --backup /b", "s3://photos", "s3://public")
		if out := h.run(0, "ls s3://photos/2026 --backup /b --name *.jpg", "s3://photos/2026/cat.jpg"); strings.Count(out, "\n") != 2 {
			t.Errorf("ls has printed %q", out)
		}
		if got := h.run(0, "restore /b s3://photos/2026/cat.jpg -o -"); got != "a cat" {
			t.Errorf("-o has written %q", got)
		}
		h.restore(1, "s3://photos/2026", "a prefix ends in a slash")
		h.restore(1, "s3://nothing", "lists the buckets")
		h.restore(2, "s3://photos 3,01637037d6", "separate commands")
		h.restore(2, "s3://photos/ -o -", "one object")
		h.restore(2, "--collection "+volume.ReservedCollection(h.summary().Store), "give s3://")

		keys := []string{"2026/cat.jpg", "2026/dog.jpg", "2026x", "empty"}
		for _, key := range keys {
			h.s3("DELETE", "/photos/"+key, "")
		}
		h.s3("DELETE", "/photos", "")
		h.backUp() // it has recorded the mistake
		h.restore(0, "s3://photos/2026/dog.jpg", "from backup 2", "restored 1 object, 9 B; 1 bucket")
		h.restore(0, "s3://photos/2026/", "restored 1 object", "already: 1 object")
		h.restore(0, "s3://photos --json", `"objects":2`, `"unchanged":2`)
		h.wantState(want)

		// What an operator or a client has changed since stays, unless it is asked for.
		h.s3("PUT", "/photos/2026x", "newer")
		h.s3("DELETE", "/photos/2026/cat.jpg?tagging", "")
		h.do(metadata.Command{DeleteKey: new("reader")})
		h.do(metadata.Command{Bucket: metadata.BucketRef{Name: "public"}, UpdateBucket: &metadata.UpdateBucket{ACL: new(rights.Private)}})
		changed := h.state()
		h.restore(3, "--at 2", "left alone: 1 object (s3://photos/2026x)", "and stay: public", "with their rights: reader")
		h.restore(3, "s3://photos/2026/ --at 2", "other tags, another ACL or a weaker lock than in the backup, and left alone: 1 object")
		h.restore(3, "s3:// --at 2", "s3://public --at 2 --overwrite")
		h.restore(0, "s3:// --at 2 --overwrite --keys --dry-run", "would restore 2 objects")
		h.wantState(changed)
		h.backUp()
		h.restore(0, "s3:// --at 2 --overwrite --keys", "restored 2 objects")
		h.wantState(want)
		h.restore(0, "s3://photos/2026x", "restored 1 object") // the backup's is the newer one now
		h.wantObject("/photos/2026x", "newer")

		h.do(metadata.Command{Bucket: metadata.BucketRef{Name: "photos"}, Grant: &metadata.Grant{Key: "reader", Right: rights.None}})
		changed = h.state()
		h.restore(3, "s3://photos --at 2 --keys", "and stay: photos")
		h.wantState(changed)
	})
}

func TestARestoreLosesNoWriteOfAClient(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		h := newS3BackupHost(t, 1)
		h.s3("PUT", "/photos/a", strings.Repeat("x", 2<<20))
		h.backUp()
		h.s3("DELETE", "/photos/a", "")
		exit, said := h.runUntil("restore /b s3://photos --master "+h.c.MasterList(), 1<<20, func(func()) {
			if status, _, err := h.node().S3(h.key, "PUT", "/photos/a", []byte("newer")); status != http.StatusOK {
				t.Errorf("PUT: %d, %v", status, err)
			}
		})
		if exit != 3 || !strings.Contains(said, "left alone: 1 object") {
			t.Errorf("exit code %d: %s", exit, said)
		}
		h.wantObject("/photos/a", "newer")
	})
}

func TestABackupSaysWhatItLacksOfS3(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		h := newS3BackupHost(t, 1)
		h.fill()
		h.backUp()

		// The metadata is damaged, and the next backup repairs it.
		h.damage("/b/names/", func(b []byte) { b[len(b)/2] ^= 1 })
		h.run(3, "backup check /b", "names/", "backup 1 has lost")
		h.backUp()
		h.run(0, "backup check /b", "it was replaced")
		h.run(0, "backup prune /b --keep-last 2")

		h.damage("/b/volumes/", func(b []byte) {
			if i := bytes.Index(b, []byte("a cat")); i >= 0 {
				b[i] ^= 1
			}
		})
		h.run(3, "backup check /b", "backup 2 has lost bytes of 1 object (s3://photos/2026/cat.jpg)")
		h.s3("DELETE", "/photos/2026/cat.jpg", "")
		h.s3("DELETE", "/photos/2026/dog.jpg", "")
		h.restore(3, "s3://photos", "restored 1 object", "not restored: s3://photos/2026/cat.jpg: the backup is damaged")
		h.run(0, h.backupLine()+" --verify", "repaired 1")
		h.restore(0, "s3://photos/2026/cat.jpg")

		// The cluster itself has an object without a blob.
		blob := metadata.Blob{ID: volume.FileID{Volume: 999, Key: 1 << 50, Cookie: 1}, Size: 1}
		h.do(metadata.Command{Bucket: metadata.BucketRef{Name: "photos"}, PutObject: &metadata.PutObject{Key: "hollow", Content: metadata.Content{Blobs: []metadata.Blob{blob}}}})
		h.run(3, h.backupLine(), "missing from S3: the bytes of 1 object (s3://photos/hollow)", "incomplete: it lacks 1 object")
		h.run(3, h.backupLine(), "s3://photos/hollow")
		h.run(0, "backup check /b", "intact")
		h.run(1, "restore /b s3://photos/hollow -o -", "not in the backup")
	})
}

// skipStoreTime moves the clocks, and sends commands until the store's time has followed.
func (h *s3BackupHost) skipStoreTime(d time.Duration) {
	before := h.summary().Now
	h.c.Skip(d)
	h.c.Await("the store's time follows", func() error {
		h.do(metadata.Command{Hold: &metadata.Hold{ID: "none"}})
		if now := h.summary().Now; now.Sub(before) < d {
			return fmt.Errorf("it is %v", now)
		}
		return nil
	})
}

// A hold lasts for 30 minutes after its last renewal.
func TestABackupKeepsItsHoldOrFails(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		h := newS3BackupHost(t, 1)
		h.backUp()
		during := func(event func()) {
			h.s3("PUT", "/photos/a", time.Now().String())
			h.meanwhile(event)
		}
		during(func() {
			h.skipStoreTime(20 * time.Minute)
			time.Sleep(65 * time.Second)
			h.skipStoreTime(20 * time.Minute)
		})
		h.backUp()

		during(func() { h.skipStoreTime(31 * time.Minute) })
		h.run(1, h.backupLine(), "has lapsed")

		ctx, interrupt := context.WithCancel(t.Context())
		during(interrupt)
		if exit, _, _ := h.try(ctx, h.backupLine()); exit == 0 || h.summary().Holds != 0 {
			t.Errorf("an interrupted backup exits with %d, and leaves %d holds", exit, h.summary().Holds)
		}
	})
}

// exportFault is a connection that breaks at a text.
type exportFault struct {
	net.Conn
	left *atomic.Int64 // how often
	at   string        // the text before which a response breaks off
}

func (c exportFault) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if i := bytes.Index(b[:n], []byte(c.at)); i >= 0 && c.left.Add(-1) >= 0 {
		c.Close()
		return i, nil
	}
	return n, err
}

// backUpWithFaults makes a backup during which the first responses that have a text break off.
func (h *s3BackupHost) backUpWithFaults(at string, times int64) (exit int, said string) {
	var left atomic.Int64
	left.Store(times)
	out := h.command(h.t.Context(), func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := h.c.Dial(ctx, network, addr)
		return exportFault{conn, &left, at}, err
	}, h.backupLine()+" --wait 1s")
	return out.Exit, out.Text()
}

func TestABackupSavesTheVolumesIfTheMetadataCannotBeRead(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		h := newS3BackupHost(t, 1)
		h.s3("PUT", "/photos/a", "one")
		if exit, said := h.backUpWithFaults(`{"store":`, 2); exit != 0 || !strings.Contains(said, "metadata of S3 again") {
			t.Fatalf("after two exports that broke off: exit code %d: %s", exit, said)
		}
		h.put("", 100)
		for _, at := range []string{`{"store":`, `{"message":`} { // each export fails; no hold is confirmed
			if exit, said := h.backUpWithFaults(at, 1000); exit != 3 || !strings.Contains(said, "it lacks all of S3") || !strings.Contains(said, "metadata cannot be read") {
				t.Fatalf("exit code %d: %s", exit, said)
			}
		}
		h.checkFiles(3)
		h.s3("DELETE", "/photos/a", "")
		h.run(0, "backup prune /b --keep-last 1", "removed 1 backup of 3")
		h.restore(3, "", "weedd restore /b s3:// --at 1")
		h.restore(0, "s3:// --at 1", "restored 1 object")
	})
}

// damage changes the files in a folder of the backup.
func (h *s3BackupHost) damage(folder string, change func([]byte)) {
	for path, b := range h.disk.Files() {
		if strings.HasPrefix(path, folder) {
			b = bytes.Clone(b)
			change(b)
			if err := vfs.Write(h.disk, path, b); err != nil {
				h.t.Fatal(err)
			}
		}
	}
}

func TestBackupAndRestoreOfS3OutliveAMaster(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		h := newS3BackupHost(t, 3, twoCopies)
		h.s3("PUT", "/photos/large", strings.Repeat("x", 2<<20))
		want := h.state()
		h.backUp()
		h.s3("DELETE", "/photos/large", "")
		first := h.node()
		exit, said := h.runUntil("restore /b s3://photos --master "+h.c.MasterList(), 1<<20, func(func()) { first.Kill() })
		if exit != 0 {
			t.Fatalf("exit code %d: %s", exit, said)
		}
		h.wantState(want)
		first.Start()
		h.c.AwaitMetadata()
		h.c.AwaitInSync()
		h.meanwhile(first.Kill)
		h.run(0, "backup /b --master "+h.c.MasterList(), "of S3: 1 object")
		if s := h.summary(); s.Holds != 0 {
			t.Errorf("%d holds after the backup", s.Holds)
		}
	})
}
