package daemontest_test

import (
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/minio/minio-go/v7/pkg/notification"

	"weedd/daemon/s3/metadata"
	"weedd/daemon/tests/daemontest"
)

const hookURL = "http://10.9.9.9/events"

func startReceiver(c *daemontest.Cluster, handle http.HandlerFunc) {
	listener, err := c.Host("10.9.9.9").Listen("10.9.9.9:80", net.KeepAliveConfig{})
	if err != nil {
		c.T.Fatal(err)
	}
	server := &http.Server{Handler: handle}
	go func() { _ = server.Serve(listener) }()
	c.T.Cleanup(func() { server.Close() })
}

// announcingBucket makes a bucket with versions, whose events go to the webhook app.
func (h *s3BackupHost) announcingBucket(name string) {
	rules := []metadata.NotificationRule{{Target: "app", Events: []string{"s3:ObjectCreated:*", "s3:ObjectRemoved:*"}}}
	h.s3("PUT", "/"+name, "")
	h.update(name, metadata.UpdateBucket{Versioning: new(metadata.VersioningEnabled), Notifications: &rules})
}

func (h *s3BackupHost) webhook() metadata.Target {
	return *h.ask(metadata.Query{TargetSecret: &metadata.TargetRef{Name: "app"}}).Target
}

func TestTheAdviceForAWebhookThatRejectsABucketWorks(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		h := newS3BackupHost(t, 1)
		h.c.Expect("a target of S3 fails")
		var taken atomic.Int64
		startReceiver(h.c, func(w http.ResponseWriter, r *http.Request) {
			var m notification.Info
			if json.NewDecoder(r.Body).Decode(&m) != nil || len(m.Records) > 0 && m.Records[0].S3.Bucket.Name != "mine" {
				w.WriteHeader(http.StatusBadRequest)
				return
			}
			taken.Add(int64(len(m.Records)))
		})
		h.admin(0, "target add app --webhook "+hookURL)
		h.announcingBucket("mine")
		h.announcingBucket("foreign")
		h.s3("PUT", "/foreign/a", "")
		h.s3("PUT", "/mine/a", "")
		advice := func(text, pattern string) string {
			_, command, _ := strings.Cut(regexp.MustCompile(pattern).FindString(text), "weedd ")
			return command + " --master " + h.c.MasterList()
		}
		list := h.run(0, advice(h.c.AwaitProblemOfType("target-rejects").First, `weedd s3 target list`), "of bucket foreign")
		h.admin(0, "target set app --buckets mine --yes")
		h.run(0, strings.Replace(advice(list, `weedd s3 target drop .*`), "BUCKET", "foreign --yes", 1), "dropped 1 event")
		h.s3("PUT", "/foreign/b", "")
		h.s3("PUT", "/mine/b", "")
		s3Desk{h.c}.await("weedd status", 0, isHealthy, "webhook app: no backlog")
		if taken.Load() != 2 {
			t.Errorf("the receiver has taken %d events", taken.Load())
		}
	})
}

func TestTheSettingsOfAWebhookAreEncryptedAndRestored(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		h := newS3BackupHost(t, 1)
		var signatures atomic.Int64
		receive := func(_ http.ResponseWriter, r *http.Request) {
			_, _ = io.Copy(io.Discard, r.Body)
			signatures.Store(int64(len(strings.Fields(r.Header.Get("Webhook-Signature")))))
		}
		startReceiver(h.c, receive)
		wantSignatures := func(want int64) {
			t.Helper()
			h.admin(0, "target test app")
			if signatures.Load() != want {
				t.Fatalf("the test has %d signatures, want %d", signatures.Load(), want)
			}
		}
		h.admin(0, "target add app --form minio --buckets mine --webhook "+hookURL)
		h.announcingBucket("mine")
		h.admin(0, "target set app --rotate --overlap 2m")
		want := h.webhook()
		keys := h.c.Encrypt(daemontest.KeyA)
		h.admin(0, "encryption reseal")
		if got := h.webhook(); got.Sealed == "" || got.Secret != want.Secret {
			t.Fatalf("the webhook is %+v", got)
		}
		h.backUp()
		h.admin(0, "target remove app --yes")
		h.restore(0, "s3:// --keys --encryption-key "+keys)
		h.run(0, strings.TrimPrefix(h.c.AwaitProblemOfType("target-paused").Command, "weedd ")+" --master "+h.c.MasterList())
		got := h.webhook()
		if !got.Exact || fmt.Sprint(got.Buckets) != "[mine]" || got.Sealed == "" || len(h.bucket("mine").Notifications) != 1 {
			t.Errorf("the restored webhook is %+v", got)
		}
		wantSignatures(2)
		time.Sleep(2 * time.Minute)
		wantSignatures(1)
	})
}

func TestWebhooksRuleOutADowngradeOnlyWhenTheyMust(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		c := daemontest.New(t)
		c.Protocol = 4
		c.Expect("a target of S3 fails")
		h := &s3BackupHost{backupHost: newBackupHost(t, c.Start(1, s3BackupSettings))}
		h.key = c.AddS3Key("app")
		h.admin(0, "target add older --form minio --webhook "+hookURL)
		h.admin(0, "target list", "older: its keys, metadata and token differ")
		h.s3("PUT", "/photos", "")
		announceTo(t, h.node(), "photos", hookURL, 100)
		put := func(count int) {
			for range count {
				h.do(metadata.Command{Bucket: metadata.BucketRef{Name: "photos"}, PutObject: &metadata.PutObject{Key: "a"}})
			}
		}
		h.upgrade()
		put(49)
		h.wantOldest("0.4.0", "a small backlog")
		put(1)
		time.Sleep(3 * time.Second)
		h.wantOldest("0.5.0", "a backlog that is half full")
		put(60)
		if f := h.webhook().Feed; f.Backlog <= 100 || f.Dropped == 0 {
			t.Errorf("the feed has no reserve, or no limit: %+v", f)
		}
	})
}

// tableBytes returns the bytes of the metadata's tables below dir. A file with two names counts once.
func tableBytes(dir string) (total int64) {
	sizes := map[string]int64{}
	_ = filepath.WalkDir(dir, func(path string, d fs.DirEntry, _ error) error {
		if info, err := os.Stat(path); err == nil && strings.HasSuffix(path, ".sst") {
			sizes[d.Name()] = info.Size()
		}
		return nil
	})
	for _, size := range sizes {
		total += size
	}
	return total
}

func TestTheRoomOfDeletedMetadataReturns(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		h := newS3BackupHost(t, 3)
		h.admin(0, "target add app --webhook "+hookURL)
		h.admin(0, "target pause app")
		h.announcingBucket("mine")
		random, bucket := rand.NewChaCha8([32]byte{}), metadata.BucketRef{Name: "mine"}
		var markers []metadata.Deletion
		for range 8 {
			keys := make([]metadata.Deletion, 1000)
			for i := range keys {
				text := make([]byte, 400)
				_, _ = random.Read(text)
				keys[i].Key = fmt.Sprintf("%x", text)
			}
			result, err := h.node().Metadata().Do(t.Context(), metadata.Command{Caller: metadataAdmin, Bucket: bucket, DeleteObjects: &metadata.DeleteObjects{Objects: keys}})
			if err != nil {
				t.Fatal(err)
			}
			for _, d := range result.Deleted {
				markers = append(markers, metadata.Deletion{Key: keys[d.Index].Key, Version: d.Version})
			}
		}
		wantMiB := func(least, most int64, when string) {
			t.Helper()
			for _, n := range h.c.Nodes {
				if got := tableBytes(n.Config.Data); got < least<<20 || got > most<<20 {
					t.Fatalf("%s, the tables have %d KiB", when, got>>10)
				}
			}
		}
		h.s3("PUT", "/empty", "")
		for range 35 { // so much log makes a checkpoint due, which keeps the tables
			h.do(metadata.Command{Bucket: metadata.BucketRef{Name: "empty"}, DeleteObjects: &metadata.DeleteObjects{Objects: markers[:1000]}})
		}
		time.Sleep(time.Minute)
		wantMiB(11, 30, "with markers and a backlog")
		h.admin(0, "target remove app --yes")
		time.Sleep(2 * time.Minute)
		wantMiB(5, 8, "without the backlog")
		for ; len(markers) > 0; markers = markers[1000:] {
			h.do(metadata.Command{Bucket: bucket, DeleteObjects: &metadata.DeleteObjects{Objects: markers[:1000]}})
		}
		h.c.Nodes[2].Kill()
		h.c.Nodes[2].Start()
		time.Sleep(2 * time.Minute)
		wantMiB(0, 1, "without the markers")
	})
}
