package daemontest_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"weedd/cluster"
	"weedd/daemon/config"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/tests/daemontest"
	"weedd/daemon/tests/warnings"
)

// resealUntil runs the command with all masters. It calls event when some contents are done, and others are not begun.
func (h *s3BackupHost) resealUntil(event func(interrupt func())) daemontest.Output {
	const halfway = 1 + 8 + 1 // calls: for the secrets, for the first contents, and the one after these
	var masters []string
	for _, n := range h.c.Nodes {
		masters = append(masters, n.Self.MasterHTTP)
	}
	ctx, interrupt := context.WithCancel(h.t.Context())
	defer interrupt()
	var calls atomic.Int64
	return h.command(ctx, func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := h.c.Dial(ctx, network, addr)
		return tappedConn{conn, func(sent []byte) {
			if bytes.HasPrefix(sent, []byte("POST /cluster/s3/backup/reseal ")) && calls.Add(1) == halfway {
				event(interrupt)
			}
		}}, err
	}, "s3 encryption reseal --master "+strings.Join(masters, ","))
}

type tappedConn struct {
	net.Conn
	tap func([]byte)
}

func (c tappedConn) Write(p []byte) (int, error) {
	c.tap(p)
	return c.Conn.Write(p)
}

// awaitOnlyKey waits until all that is stored, garbage included, is encrypted with one key.
func (h *s3BackupHost) awaitOnlyKey(key daemontest.EncryptionKey) {
	h.t.Helper()
	h.c.Await("only one key is in use", func() error {
		if s := h.summary(); s.PlainBytes() != 0 || len(s.KeysInUse) != 1 || s.KeysInUse[0].ID != key.ID() || s.KeysInUse[0].Secrets != s.Keys {
			return fmt.Errorf("%+v", s)
		}
		return nil
	})
}

func TestResealingChangesNothingThatAClientSees(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		h := newS3BackupHost(t, 3, twoCopies)
		h.fillVersions()
		upload := "/photos/open?uploadId=" + h.beginUpload("/photos/open")
		part, _ := h.s3("PUT", upload+"&partNumber=1", "of an open upload")
		want := h.state()
		h.admin(1, "encryption reseal", "encryption is off")

		h.c.Encrypt(daemontest.KeyA)
		h.admin(0, "encryption status", "plain")
		out := h.resealUntil(func(interrupt func()) { interrupt() })
		if s := h.summary(); out.Exit == 0 || s.PlainBytes() == 0 || s.KeysInUse.Of(daemontest.KeyA.ID()).Blobs == 0 {
			t.Fatalf("the command was not interrupted halfway: %s%+v", out.Text(), s)
		}
		h.admin(0, "encryption reseal", "encrypted with key "+daemontest.KeyA.ID().String(), "weedd s3 compact")
		h.admin(0, "encryption reseal --json", `"contents": 0`, `"secrets": 0`)
		h.awaitOnlyKey(daemontest.KeyA)
		h.admin(0, "encryption status", daemontest.KeyA.ID().String()+"  2.0 MiB  16     2")
		h.wantState(want)
		if header, _ := h.s3("HEAD", "/vault/held", ""); header.Get("X-Amz-Server-Side-Encryption") != "AES256" {
			t.Errorf("a resealed version has the headers %v", header)
		}

		// The key changes again in the middle of a run, and the leader dies in the middle of the next.
		h.c.Encrypt(daemontest.KeyA, daemontest.KeyC, daemontest.KeyB)
		out = h.resealUntil(func(func()) { h.do(metadata.Command{UseKey: &metadata.UseKey{ID: daemontest.KeyC.ID()}}) })
		if err := out.Want(0, "encrypted with key "+daemontest.KeyC.ID().String()); err != nil {
			t.Fatal(err)
		}
		h.awaitOnlyKey(daemontest.KeyC)
		h.c.Encrypt(daemontest.KeyC, daemontest.KeyA)
		h.c.Expect(warnings.Died...)
		if err := h.resealUntil(func(func()) { h.metadataLeader().Kill() }).Want(0); err != nil {
			t.Fatal(err)
		}
		h.awaitOnlyKey(daemontest.KeyA)
		for _, n := range h.c.Running() {
			n.SetEncryptionKeys(daemontest.KeyA)
		}
		h.wantState(want)
		h.s3("POST", upload, "<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>"+part.Get("ETag")+"</ETag></Part></CompleteMultipartUpload>")
		h.wantObject("/photos/open", "of an open upload")
	})
}

func (h *s3BackupHost) metadataLeader() *daemontest.Node {
	leader := h.node().MetadataState().Leader
	return h.c.Nodes[slices.IndexFunc(h.c.Nodes, func(n *daemontest.Node) bool { return n.Self.ID == leader })]
}

func TestADownloadAndABackupOutlastAReseal(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		h := newSalvageHost(t, 1)
		large := numbered(6 << 20)
		h.s3("PUT", "/photos/large", large)
		want, keys := h.state(), h.c.Encrypt(daemontest.KeyA)
		download, err := h.c.HTTP.Do(h.node().S3Request(h.key, "GET", "/photos/large", nil))
		if err != nil {
			t.Fatal(err)
		}
		defer download.Body.Close()
		h.meanwhile(func() {
			h.admin(0, "encryption reseal", "1 object or part (6.0 MiB)")
			h.admin(0, "compact")
			if got, err := io.ReadAll(download.Body); err != nil || string(got) != large {
				t.Errorf("the download has got %d bytes: %v", len(got), err)
			}
		})
		h.backUp()
		h.rebuild(s3BackupSettings)
		h.c.Encrypt(daemontest.KeyA)
		h.restore(0, "--encryption-key "+keys)
		h.wantState(want)
	})
}

func TestResealingGoesOnAfterWhatItCannotRead(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		h := newS3BackupHost(t, 1)
		h.s3("PUT", "/photos/lost", "its volume is forgotten")
		h.loseBlobs()
		h.s3("PUT", "/photos/plain", "intact")
		h.c.Encrypt(daemontest.KeyA)
		h.s3("PUT", "/photos/locked-out", "its key is missing")
		h.c.AddS3Key("late")
		h.c.Encrypt(daemontest.KeyB)
		before := h.blobsOf("photos", "locked-out")
		h.admin(1, "encryption reseal", `"lost" of bucket "photos" has lost bytes`, "The secret of key late cannot be opened",
			`"locked-out" of bucket "photos" needs the encryption key `+daemontest.KeyA.ID().String(), "1 object or part")
		if after := h.blobsOf("photos", "locked-out"); after[0][0] != before[0][0] {
			t.Error("an object without its key has got other blobs")
		}
		h.node().SetEncryptionKeys(daemontest.KeyA, daemontest.KeyB)
		h.do(metadata.Command{Bucket: metadata.BucketRef{Name: "photos"}, DeleteObjects: &metadata.DeleteObjects{Objects: []metadata.Deletion{{Key: "lost"}}}})
		h.admin(0, "encryption reseal", "1 object or part")
		h.wantObject("/photos/locked-out", "its key is missing")
	})
}

func TestResealingGoesOnAtAMasterThatHasTheOldKey(t *testing.T) {
	for what, addSealed := range map[string]func(*s3BackupHost){
		"1 object or part": func(h *s3BackupHost) { h.s3("PUT", "/photos/cat", "a cat") },
		"1 secret":         func(h *s3BackupHost) { h.c.AddS3Key("sealed") },
	} {
		t.Run(what, func(t *testing.T) {
			runParallel(t, func(t *testing.T) {
				h := newS3BackupHost(t, 3, twoCopies)
				h.c.Encrypt(daemontest.KeyB)
				h.admin(0, "encryption reseal")
				h.c.Encrypt(daemontest.KeyB, daemontest.KeyA)
				addSealed(h)
				h.c.Encrypt(daemontest.KeyA, daemontest.KeyB)
				late := h.c.Add(3, s3BackupSettings, twoCopies, daemontest.WithEncryptionKeys(daemontest.KeyB))
				h.c.AwaitMetadata()
				h.c.AwaitProblemOfType("encryption-key-missing")
				h.run(0, "s3 encryption reseal --master "+late.Self.MasterHTTP, what)
			})
		})
	}
}

// The disk cannot hold old and new blobs at once, and garbage has its default time.
func TestResealingOnASmallDiskWaitsForRoom(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		c := daemontest.New(t)
		c.DiskSize = 16 << 20
		c.Expect("data directory is full", "could not create a volume")
		h := &s3BackupHost{backupHost: newBackupHost(t, c.Start(1, daemontest.WithS3, func(_ int, c *config.Config) { c.Limits.FileSize = 256 << 10 }))}
		h.key = c.AddS3Key("app")
		h.s3("PUT", "/photos", "")
		body := func(i int) string { return strings.Repeat(fmt.Sprintf("%8d", i), 25_000) }
		const objects = 45
		for i := range objects {
			h.s3("PUT", fmt.Sprint("/photos/", i), body(i))
		}
		c.Encrypt(daemontest.KeyA)

		h.do(metadata.Command{Hold: &metadata.Hold{ID: "a backup", For: time.Hour}})
		h.admin(1, "encryption reseal --wait 10s", "the disks are full", "no room for new blobs for 10s", "repeat the command")
		c.AwaitProblem("that blames the backup", func(p cluster.ViewProblem) bool { return strings.Contains(p.What, "a backup is running") })
		h.do(metadata.Command{Hold: &metadata.Hold{ID: "a backup"}})
		h.admin(0, "encryption reseal")
		if s := h.summary(); s.KeysInUse.Of(daemontest.KeyA.ID()).Bytes < s.Usage.Bytes {
			t.Errorf("not all is sealed: %+v", s)
		}
		for i := range objects {
			h.wantObject(fmt.Sprint("/photos/", i), body(i))
		}
	})
}
