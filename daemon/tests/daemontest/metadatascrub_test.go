package daemontest_test

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"weedd/daemon"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/tests/daemontest"
	"weedd/daemon/tests/warnings"
)

// fillMetadataLog logs so much that each member saves a checkpoint, and so has tables.
func fillMetadataLog(t *testing.T, n *daemontest.Node, bucket string) {
	t.Helper()
	absent := slices.Repeat([]metadata.Deletion{{Key: strings.Repeat("k", 1000)}}, 200)
	for range 170 {
		if _, err := n.Metadata().Do(t.Context(), metadata.Command{Caller: metadataAdmin, Bucket: metadata.BucketRef{Name: bucket}, DeleteObjects: &metadata.DeleteObjects{Objects: absent}}); err != nil {
			t.Fatal(err)
		}
	}
}

// damageMetadataTable changes a byte of a table, and requests a scrub.
func damageMetadataTable(t *testing.T, c *daemontest.Cluster, n *daemontest.Node) {
	t.Helper()
	c.Await("the metadata has a checkpoint", func() error {
		if len(metadataFiles(n, "*/member/checkpoints/*[0-9]")) == 0 {
			return fmt.Errorf("there is %q", metadataFiles(n, "*/member/*/*"))
		}
		return nil
	})
	path := metadataFiles(n, "*/member/rows/*.sst")[0]
	table, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	createBucket(t, n, "opens-the-table")
	table[20] ^= 1 // in a new file, so that only the scrub reads it: Pebble keeps the old one open
	if err := errors.Join(os.Remove(path), os.WriteFile(path, table, 0o600)); err != nil {
		t.Fatal(err)
	}
	if status, body, err := n.Do(http.MethodPost, "/admin/scrub", nil); err != nil || status/100 != 2 {
		t.Fatalf("scrub: %d %s %v", status, body, err)
	}
}

func TestAMasterGetsTheMetadataAnewAfterTheScrubHasFoundDamage(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		d := s3Desk{daemontest.Start(t, 3, daemontest.WithS3, fewVolumes)}
		damaged, away := d.Nodes[1], d.Nodes[2]
		createBucket(t, damaged, "first")
		fillMetadataLog(t, damaged, "first")
		d.Expect("the scrub has found damage", "metadata of S3 has stopped")
		d.Expect(slices.Concat(warnings.MetadataLost, warnings.Partitioned)...)
		away.Stop()
		damageMetadataTable(t, d.Cluster, damaged)
		d.await("weedd status", 1, damaged.Self.MasterHTTP+" has damage in the metadata", "bring back the other masters")
		time.Sleep(20 * time.Second)
		createBucket(t, damaged, "second") // it still gives the majority

		away.Start()
		d.await(wholeLine, 0, "  healthy", "3 of 3 masters up to date")
		wantBuckets(t, d.Cluster, "first", "opens-the-table", "second")
	})
}

func TestTheOnlyMasterIsToldOfDamageInItsMetadata(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		l := startBlobLab(t, oneFullNode, singleCopies)
		n, d, h := l.Nodes[0], s3Desk{l.Cluster}, &s3BackupHost{backupHost: newBackupHost(t, l.Cluster)}
		data := l.bytes(100)
		l.must(n, http.MethodPut, "/object", data)
		h.backUp()
		fillMetadataLog(t, n, "photos")
		l.Expect("the scrub has found damage")
		damageMetadataTable(t, l.Cluster, n)
		d.await(wholeLine, 0, "the metadata of S3 is damaged", "weedd recover --names --empty-names --yes", "weedd restore DIR s3://,")
		d.awaitPage(n, "/metrics", "weedd_names_damaged 1\n")

		n.Stop()
		recoverNode(t, n, daemon.RecoverOptions{MetadataOnly: true, EmptyMetadata: true})
		n.Start()
		l.AwaitMetadata()
		h.restore(0, "s3://")
		l.expect(n, "/object", data)
	})
}
