package daemontest_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"weedd/daemon/tests/daemontest"
)

func TestAComparisonChangesNothingAndTellsOfAForgottenJob(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		m := newMove(t, newS3BackupHost(t, 1))
		m.c.Encrypt(daemontest.KeyA)
		m.admin(0, "key set app --all-buckets own")
		m.imports(1, "--compare", "differs: versions of logs: weedd lacks this bucket")
		m.imports(2, "--keys "+m.operatorsFile("uploads/a"), "the source has no bucket uploads")
		inUTF16 := "\xff\xfe" + strings.Join(strings.Split("logs/typo\r\n", ""), "\x00") + "\x00"
		m.imports(0, "--keys "+m.operatorsFile(inUTF16), "the source does not have them", "logs/typo")
		m.imports(0, "--compare", "held: second listing of logs", "held: samples of vault", "not run: count of logs")
		m.old.s3("PUT", "/logs/last", "a line")
		m.imports(1, "--compare --list", "differs: second listing of logs", "missing: logs/last")
		m.wantStatus("GET", "/logs/last", http.StatusNotFound)
		m.imports(0, "--finish --yes", "held: second listing of vault")

		m.s3("PUT", "/logs/today", "of the new store")
		m.s3("DELETE", "/logs/last", "")
		m.s3("DELETE", "/vault/deed", "")
		m.imports(0, "--compare", "held: later writes of logs", "Unless clients have deleted them", "logs/last")
		m.old.s3("PUT", "/logs/today", "of a forgotten job")
		m.imports(1, "--compare", "differs: later writes of logs", "logs/today: written at the source")
		m.wantObject("/logs/today", "of the new store")
		m.old.s3("PUT", "/vault/dump", "of Monday")
		m.old.s3("DELETE", "/vault/dump", "")
		m.imports(1, "vault --compare", "vault/dump: an older version was written")
	})
}

func TestAFinishAsItIsTellsWhatEarlierRunsFound(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		m := newMove(t, newS3BackupHost(t, 1))
		m.old.s3("PUT", "/vault/draft", "a draft", "X-Amz-Object-Lock-Mode", "GOVERNANCE", "X-Amz-Object-Lock-Retain-Until-Date", "2050-01-01T00:00:00Z")
		m.imports(0, "")
		m.admin(0, "bucket set logs --quota-bytes 10B")
		m.old.s3("PUT", "/logs/large", "beyond the quota")
		m.imports(1, "", "quota")
		m.old.node().Kill()
		m.imports(0, "vault --finish --as-is --yes", "held: earlier runs", "2040-01-01T00:00:00Z, in the mode COMPLIANCE", "2050-01-01T00:00:00Z, in the mode GOVERNANCE")
		for range 2 {
			m.imports(1, "logs --finish --as-is --yes", "logs: finished at", "did not reach its end")
		}
	})
}

func TestAFinishAsItIsTellsWhatRunsHaveOnlyCounted(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		m := newMove(t, newS3BackupHost(t, 1))
		m.imports(0, "")
		m.old.s3("PUT", "/logs/last", "a line")
		m.old.s3("PUT", "/late", "")
		m.imports(0, "--dry-run")
		time.Sleep(10 * time.Second) // or the upload would count as one after the finish
		m.imports(1, "--finish --as-is --yes", "differs: earlier runs of late", "has found 1 version to copy", "held: earlier runs of vault")
		m.imports(1, "logs --compare", "logs/last", "differs: earlier runs of logs")
	})
}

func TestAnImportKeepsItsCopyOfABucketThatWasCreatedAnew(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		m := newMove(t, newS3BackupHost(t, 1))
		m.admin(0, "key set app --all-buckets own")
		m.old.s3("PUT", "/logs/old", "lost there")
		m.imports(0, "")
		time.Sleep(2 * time.Second)
		for _, path := range []string{"/logs/old", "/logs/today", "/logs"} {
			m.old.s3("DELETE", path, "")
		}
		m.old.s3("PUT", "/logs", "")
		m.old.s3("PUT", "/logs/today", "a new start")
		m.imports(1, "", "was created anew", "logs --finish --as-is")
		m.imports(0, "logs --finish --as-is --yes")
		m.wantObject("/logs/old", "lost there")
		m.wantObject("/logs/today", "a line")
	})
}

func TestAnImportDoesWithoutItsRecordWhileAMasterIsOlder(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		c := daemontest.New(t)
		c.Protocol = 5
		m := newMove(t, &s3BackupHost{backupHost: newBackupHost(t, c.Start(1, s3BackupSettings))})
		c.AwaitMetadata()
		m.imports(0, "", "later reports will lack")
		m.imports(0, "logs --finish --yes")
		m.imports(0, "--finish --as-is --yes", "not run: earlier runs of vault")
	})
}

func TestAnImportSoonSaysThatEndingALockNeedsAllMasters(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		m := newMove(t, newS3BackupHost(t, 3))
		m.old.s3("PUT", "/vault/deed?legal-hold", "<LegalHold><Status>ON</Status></LegalHold>")
		m.imports(0, "")
		m.old.s3("PUT", "/vault/deed?legal-hold", "<LegalHold><Status>OFF</Status></LegalHold>")
		m.c.Nodes[2].Kill()
		began := time.Now()
		m.imports(1, "--finish --yes", "all masters")
		if took := time.Since(began); took > 90*time.Second { // of fake time
			t.Errorf("it took %v", took)
		}
	})
}
