package daemontest_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"weedd/daemon/cli"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/tests/daemontest"
)

// move is an import by the command, from one weedd into another.
type move struct {
	*s3BackupHost
	old         *s3BackupHost
	credentials string
}

func newMove(t *testing.T, into *s3BackupHost) *move { return newMoveFrom(t, into, "old") }

// newMoveFrom is newMove with the name of the source's owner. The import takes "minio" for a sign of MinIO.
func newMoveFrom(t *testing.T, into *s3BackupHost, owner string) *move {
	m := &move{s3BackupHost: into, old: &s3BackupHost{backupHost: newBackupHost(t, into.c.Neighbor().Start(1, s3BackupSettings))}}
	m.old.key = m.old.c.AddS3Key(owner)
	m.credentials = m.operatorsFile(fmt.Sprintf("[default]\naws_access_key_id = %s\naws_secret_access_key = %s\n", m.old.key.AccessKey, m.old.key.Secret))
	m.old.s3("PUT", "/vault", "", "X-Amz-Bucket-Object-Lock-Enabled", "true")
	m.old.s3("PUT", "/vault/deed", "a deed", "X-Amz-Object-Lock-Mode", "COMPLIANCE", "X-Amz-Object-Lock-Retain-Until-Date", "2040-01-01T00:00:00Z")
	m.old.s3("PUT", "/logs", "")
	m.old.s3("PUT", "/logs/today", "a line")
	return m
}

func (m *move) line(args string) string { return m.briefLine(args + " --details") }

func (m *move) briefLine(args string) string {
	return fmt.Sprintf("s3 import http://%s %s --credentials %s --master %s", m.old.c.Nodes[0].Self.S3HTTP, args, m.credentials, m.c.MasterList())
}

func (m *move) imports(wantExit int, args string, says ...string) string {
	m.t.Helper()
	return m.run(wantExit, m.line(args), says...)
}

// start runs the command until it ends by itself, or end is called with interrupt set.
func (m *move) start(args string) (end func(interrupt bool, wantExit int, says ...string)) {
	ctx, cancel := context.WithCancel(m.t.Context())
	ended := make(chan daemontest.Output, 1)
	go func() { ended <- daemontest.Command(ctx, cli.Env{Dial: m.c.Dial}, strings.Fields(m.line(args))...) }()
	return func(interrupt bool, wantExit int, says ...string) {
		m.t.Helper()
		defer cancel()
		if interrupt {
			cancel()
		}
		if err := (<-ended).Want(wantExit, says...); err != nil {
			m.t.Fatal(err)
		}
	}
}

func (m *move) wantStatus(method, target string, want int) {
	m.t.Helper()
	if status, answer, err := m.node().S3(m.key, method, target, nil); status != want {
		m.t.Fatalf("%s %s: %d %s %v, want %d", method, target, status, answer, err, want)
	}
}

func TestAMoveFromMinIOIsCalledDoneOnlyAfterASearchForHiddenKeys(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		m := newMoveFrom(t, newS3BackupHost(t, 1), "minio")
		m.imports(2, "logs --finish", "without the objects that MinIO may hide")
		if report := m.imports(0, "logs --finish --yes", "may hide further objects", "Also search a drive"); strings.Contains(report, "is done") {
			t.Errorf("the verdict promises too much:\n%s", report)
		}
		m.imports(0, "vault --finish --yes --keys "+m.operatorsFile(""), "The move is done")
	})
}

func TestAnImportFollowsItsSourceAndFinishesOnlyOnceThatIsStill(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		m := newMove(t, newS3BackupHost(t, 3, twoCopies))
		m.admin(0, "key set app --all-buckets own")
		m.imports(0, "--dry-run", "The objects need 12 B, and the usable space is", "That fits", "until 2040-01-01T00:00:00Z, in the mode COMPLIANCE", "object lock of vault: Versions get new ids")
		m.wantStatus("GET", "/logs", http.StatusNotFound)

		const twoRounds = 25 * time.Second // --follow pauses for 10 s between them
		end := m.start("--follow")
		time.Sleep(twoRounds)
		m.wantObject("/logs/today", "a line")
		m.wantStatus("PUT", "/logs/mine", http.StatusForbidden)
		m.old.node().Stop()
		time.Sleep(twoRounds)
		m.old.c.Nodes[0].Start()
		m.old.c.AwaitReady()
		m.old.c.AwaitMetadata()
		m.old.s3("PUT", "/later", "")
		m.old.s3("PUT", "/later/a", "late")
		m.old.s3("PUT", "/later?tagging", "<Tagging><TagSet><Tag><Key>team</Key><Value>b</Value></Tag></TagSet></Tagging>")
		m.old.s3("PUT", "/logs/tomorrow", "another")
		m.old.s3("DELETE", "/logs/today", "")
		time.Sleep(twoRounds)
		end(true, 0, "trying again", "--finish would take about", "--finish --master")
		m.wantObject("/later/a", "late")
		m.wantStatus("GET", "/later?tagging", http.StatusOK)
		m.wantStatus("GET", "/logs/today", http.StatusNotFound)

		end = m.start("--finish --yes")
		time.Sleep(3 * time.Second)
		m.old.s3("PUT", "/logs/tomorrow", "a forgotten writer")
		end(false, 1, "the last pass will take about", "no bucket was finished: the source still changes")
		m.wantStatus("PUT", "/later/mine", http.StatusForbidden)

		end = m.start("--finish --yes")
		time.Sleep(3 * time.Second)
		m.old.s3("PUT", "/latest", "")
		m.old.s3("PUT", "/latest/a", "in a new bucket")
		end(false, 1, "the source still changes")

		m.imports(2, "--finish", "until 2040-01-01", "add --yes")
		m.wantStatus("PUT", "/later/mine", http.StatusForbidden)
		var report struct {
			Buckets []struct{ Name, State string }
		}
		err := json.Unmarshal([]byte(m.imports(0, "--finish --yes --json")), &report)
		if got := fmt.Sprint(report.Buckets); err != nil || got != "[{later finished} {latest finished} {logs finished} {vault finished}]" {
			t.Fatal(got, err)
		}

		m.s3("PUT", "/logs/tomorrow", "of the new store")
		m.imports(0, "--finish --yes", "logs: finished at")
		m.imports(1, "", "nothing was done")
		m.imports(1, "logs --abort --yes", "nothing was done")
		m.wantObject("/logs/tomorrow", "of the new store")
	})
}

func TestAnImportLeavesOtherBucketsAloneAndCanBeUndone(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		m := newMove(t, newS3BackupHost(t, 1))
		m.admin(0, "key set app --all-buckets own")
		m.s3("PUT", "/photos/cat", "mine")
		m.old.s3("PUT", "/photos", "")
		m.old.s3("PUT", "/photos/cat", "theirs")
		m.imports(1, "nothing --dry-run", "the source has no such bucket")
		m.imports(1, "", "photos: weedd has a bucket of this name", "1 bucket failed, or was left alone")
		m.wantObject("/vault/deed", "a deed")
		m.imports(1, "photos --abort --yes", "left alone")
		m.wantObject("/photos/cat", "mine")

		m.admin(0, "bucket set logs --quota-bytes 10B")
		m.old.s3("PUT", "/logs/large", "beyond the quota")
		m.imports(1, "logs vault --finish --yes", "quota", "no bucket was finished: bucket logs has failed")
		m.admin(0, "bucket set logs --quota-bytes 0")
		m.old.s3("PUT", "/logs?lifecycle", "<LifecycleConfiguration><Rule><ID>short</ID><Prefix/><Status>Enabled</Status><Expiration><Date>1999-01-01T00:00:00Z</Date></Expiration></Rule></LifecycleConfiguration>")
		m.old.s3("PUT", "/logs?policy", `{"Statement": {"Effect": "Deny", "Principal": {"AWS": "old"}, "Action": "s3:DeleteBucket", "Resource": "arn:aws:s3:::logs"}}`)
		end := m.start("logs --follow")
		time.Sleep(time.Minute)
		before := m.summary().LifecycleChanged
		time.Sleep(time.Minute)
		if m.summary().LifecycleChanged != before {
			t.Error("settings that have not changed are put again")
		}
		end(true, 0, "A denial names old")
		m.wantStatus("GET", "/logs/today", http.StatusNotFound) // the rule has emptied the source's bucket
		m.old.s3("PUT", "/logs/today", "a line")
		m.old.s3("PUT", "/logs/tomorrow", "another")
		m.imports(0, "logs")

		m.old.node().Kill()
		m.credentials = "/none"
		m.imports(2, "vault --abort", "bucket vault has 1 version", "add --yes")
		m.wantObject("/vault/deed", "a deed")
		m.imports(0, "vault --abort --yes", "aborted")
		m.wantStatus("GET", "/vault", http.StatusNotFound)
		m.imports(2, "--finish --as-is", "lifecycle rule short deletes 2 current versions", "without what has not been copied")
		m.imports(1, "--finish --as-is --yes", "logs: finished at", "differs: earlier runs of photos")
		m.s3("PUT", "/logs/mine", "a line")
		m.imports(1, "--abort --yes", "no bucket is being imported")
	})
}

func TestOnlyARealImportRulesOutADowngrade(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		m := newMove(t, newStoreOfFirstVersion(t, 1))
		m.upgrade()
		m.imports(0, "--dry-run")
		m.wantOldest("0.3.0", "a dry run of an import")
		line, _, _ := strings.Cut(m.line(""), " --master")
		m.wantWarningFirst(line, "0.3.0", "0.5.0")
		if buckets := m.ask(metadata.Query{ListBuckets: &metadata.Page{}}).Buckets; len(buckets) != 1 {
			t.Errorf("the store has %v", buckets)
		}
	})
}

func TestTheReportOfAnImportBeginsWithItsResultAndFitsTwoScreens(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		m := newMove(t, newS3BackupHost(t, 1))
		for i := range 13 { // each has a note of its own
			name := fmt.Sprint("site-", i)
			m.old.s3("PUT", "/"+name, "", "X-Amz-Acl", "public-read-write")
			m.old.s3("PUT", "/"+name+"/a", "a page")
		}
		brief := func(wantExit int, args string, says ...string) {
			t.Helper()
			report := m.run(wantExit, m.briefLine(args), says...)
			rows := 0
			for line := range strings.Lines(report) {
				rows += 1 + len(line)/80
			}
			if !strings.HasPrefix(report, "Result:\n") || rows > 50 || !strings.Contains(report, "vault: object lock: Versions get new ids") {
				t.Errorf("%s prints %d rows:\n%s", args, rows, report)
			}
		}
		brief(0, "--dry-run", "nothing that stops the import", "That fits", "--follow", "more; read them with --details")
		brief(1, "--compare", "Not all is well", "logs, site-0, site-1 and 12 more", "weedd lacks this bucket")
		brief(0, "", "the move is not done yet", "--finish")
		m.run(2, m.briefLine("--finish"), "until 2040-01-01T00:00:00Z, in the mode COMPLIANCE", "add --yes")
		for i := range 13 { // or their visitors would lose a right
			m.old.s3("PUT", fmt.Sprint("/site-", i, "?acl"), "", "X-Amz-Acl", "private")
		}
		brief(0, "--finish --yes", "The move is done", "15 finished", "Point the applications at weedd", "before you remove the old server")
	})
}

func TestTheResultOfAnImportNamesLockedOutVisitorsAndChecksThatWereNotRun(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		m := newMove(t, newS3BackupHost(t, 1))
		m.old.s3("PUT", "/logs/today", "a line", "X-Amz-Acl", "public-read")
		m.run(2, m.briefLine("--finish"), "although a check differs")
		m.run(1, m.briefLine("--finish --yes"), "a client without a key may do less here", "mc anonymous set-json", "2 finished", `logs, vault: The check "count" was not run`)
	})
}

func TestAnImportNamesVisitorsWhoLoseARightThatNoReadShows(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		m := newMove(t, newS3BackupHost(t, 1))
		m.old.s3("PUT", "/logs?policy", `{"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Principal": {"AWS": ["*", "old"]}, "Action": "s3:PutObject", "Resource": "arn:aws:s3:::logs/*"}]}`)
		m.run(0, m.briefLine("--dry-run"), "a visitor of logs loses a right")
		m.run(0, m.briefLine(""), "a visitor of logs loses a right")
		m.run(1, m.briefLine("vault --finish --as-is --yes"), "a visitor of logs loses a right", "vault: object lock: Versions get new ids")
		m.run(1, m.briefLine("--finish --yes"), "a visitor of logs loses a right", "2 finished", "only allowances")
	})
}

func TestAnImportSaysWhatItRemoves(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		m := newMove(t, newS3BackupHost(t, 1))
		m.old.s3("PUT", "/logs/a", "one")
		m.imports(0, "")
		m.old.s3("DELETE", "/logs/a", "")
		m.run(0, m.briefLine("--dry-run"), "would remove 1 version (3 B) from logs")
		m.run(0, m.briefLine(""), "has removed 1 version (3 B) from logs")
		m.old.s3("DELETE", "/logs/today", "")
		m.run(2, m.briefLine("--finish"), "has removed 1 version (6 B) from logs")
	})
}

func TestAnImportRemovesMostOfABucketOnlyWithItsOwnFlag(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		m := newMove(t, newS3BackupHost(t, 1))
		m.admin(0, "key set app --all-buckets own")
		for i := range 10 {
			m.old.s3("PUT", fmt.Sprint("/logs/", i), "a line")
			m.old.s3("PUT", fmt.Sprint("/vault/", i), "a draft")
		}
		m.imports(0, "")
		for i := range 10 {
			m.old.s3("DELETE", fmt.Sprint("/logs/", i), "")
		}
		for _, o := range m.old.versions("vault", "") {
			if o.Key != "deed" {
				m.old.s3("DELETE", versionPath("vault", o), "")
			}
		}
		m.old.s3("PUT", "/logs/later", "still comes")
		for _, args := range []string{"--dry-run", "", "--yes", "--finish --yes"} {
			m.run(1, m.briefLine(args), "logs (10 versions), vault (10 versions)", "with 23 versions", " logs vault --credentials", "--allow-mass-removal", "plain --finish refuses")
		}
		m.imports(0, "vault --allow-mass-removal")
		m.wantStatus("GET", "/vault/0", http.StatusNotFound)
		m.run(1, m.briefLine(""), "The others still need a plain --finish")
		if report := m.imports(1, "--compare", "the source no longer has these"); strings.Contains(report, "--keys") {
			t.Errorf("the report advises --keys for what only weedd has:\n%s", report)
		}
		reports := m.imports(1, "--finish --as-is --yes", "logs: finished at", "weedd has kept 10 versions")
		reports += m.imports(1, "--compare", "logs (10 versions): The source had lost these", "Checks: 6 held")
		if strings.Contains(reports, "--allow-mass-removal") {
			t.Errorf("the reports advise a flag that does nothing after the finish:\n%s", reports)
		}
		m.wantObject("/logs/0", "a line")
		m.wantObject("/logs/later", "still comes")
	})
}
