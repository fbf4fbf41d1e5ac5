package daemontest_test

import (
	"fmt"
	"strings"
	"testing"

	"weedd/daemon/s3/metadata"
)

// followBucketAdvice runs a command that must take photos for a bucket, and then the command that it advises.
func (h *s3BackupHost) followBucketAdvice(wantExit int, line string, adviceSays ...string) {
	h.t.Helper()
	exit, _, said := h.try(h.t.Context(), line)
	at := strings.LastIndex(said, ": weedd ")
	if exit != wantExit || !strings.Contains(said, "photos is a bucket of S3, not a collection") || at < 0 {
		h.t.Fatalf("weedd %s: exit code %d: %s", line, exit, said)
	}
	h.run(0, said[at+len(": weedd "):], adviceSays...)
}

func TestCommandsForCollectionsSayWhatToTypeForABucket(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		h := newS3BackupHost(t, 3, twoCopies)
		master := " --master " + h.node().Self.MasterHTTP
		h.s3("PUT", "/photos/cat.jpg", "cat")
		h.backUp()

		h.followBucketAdvice(1, "ls photos"+master, "s3://photos/cat.jpg")
		h.followBucketAdvice(1, "ls photos --backup /b", "s3://photos/cat.jpg")
		h.followBucketAdvice(1, "code --collection photos --dry-run"+master)
		h.followBucketAdvice(0, "status --collection photos"+master, "weedd-s3-")
		h.followBucketAdvice(1, "replication s3://photos"+master, "replication 001")
		h.followBucketAdvice(1, "replication photos 002 --wait"+master, "new volumes get replication 002")
		if shown := h.run(0, "s3 replication"+master); strings.Contains(shown, "replication 001") {
			t.Errorf("after the change: %s", shown)
		}
		h.run(2, "s3 replication photos"+master, "for all buckets")

		h.s3("DELETE", "/photos/cat.jpg", "")
		h.followBucketAdvice(1, "collection delete --yes photos"+master, "bucket photos was removed")
		h.run(1, "ls photos"+master, `there is no collection "photos"`)
		h.followBucketAdvice(1, "restore /b --collection photos"+master)
		h.run(0, "ls s3://photos"+master, "s3://photos/cat.jpg")

		// A collection of the same name keeps its meaning, also one that has only a replication yet.
		h.run(0, "replication future 002"+master)
		h.s3("PUT", "/future", "")
		h.run(0, "replication future --undo"+master, "future is a bucket", "master.default_replication")
		h.run(0, "put --collection photos -"+master, "stores nothing in the bucket")
		for _, line := range []string{"put --collection photos -", "ls photos", "replication photos 002", "collection delete --yes photos"} {
			if exit, out, said := h.try(t.Context(), line+master); exit != 0 || strings.Contains(out+said, "bucket") || strings.Contains(out, "cat.jpg") {
				t.Errorf("weedd %s: exit code %d: %s%s", line, exit, out, said)
			}
		}
		h.s3("GET", "/photos/cat.jpg", "")
	})
}

func TestLsListsTheObjectsOfARunningCluster(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		h := newS3BackupHost(t, 1)
		master := " --master " + h.node().Self.MasterHTTP
		for i := range metadata.MaxPage + 1 {
			h.s3("PUT", fmt.Sprintf("/photos/2026/%04d.jpg", i), "")
		}
		h.s3("PUT", "/photos/2027/a%E2%80%AEb.png", "large")
		h.s3("PUT", "/texts", "")
		h.s3("PUT", "/texts/a", "")
		for arguments, want := range map[string]int{
			"s3://": metadata.MaxPage + 3, "s3://photos/2026/": metadata.MaxPage + 1, "s3://photos/2026/000": 10, "s3://photos/none/": 0,
			"s3://photos --name *1000.jpg": 1, "s3://photos --larger 1": 1,
		} {
			if got := strings.Count(h.run(0, "ls "+arguments+master), "\n"); got != want {
				t.Errorf("weedd ls %s: %d lines, want %d", arguments, got, want)
			}
		}
		h.run(0, "ls --json s3://photos/2027/"+master, `"s3://photos/2027/a\u202eb.png"`, `"size":5`)
		h.run(1, "ls s3://nothing"+master, `there is no bucket "nothing"`)
		h.run(2, "ls s3://A"+master, "names no bucket")
	})
}
