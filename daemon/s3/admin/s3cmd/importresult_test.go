package s3cmd

import (
	"fmt"
	"strings"
	"testing"

	"weedd/daemon/s3/minio/miniopolicy"
	"weedd/daemon/s3/s3import"
	"weedd/daemon/s3/s3import/accesscheck"
	"weedd/daemon/s3/s3import/minioiam"
)

func TestTheResultAndTheQuestionShowWiderAccess(t *testing.T) {
	t.Parallel()
	for _, n := range []int{1, 100} {
		r := importRun{importOptions: &importOptions{compare: true}}
		r.report.Users = &minioiam.Result{}
		for i := range n {
			name := fmt.Sprint("name-", i)
			read := accesscheck.Difference{AccessKey: name, IsNew: true, Count: 1, Cause: "it is public", Example: "HEAD /b/a (403 at the source, 200 here)"}
			r.report.Access = append(r.report.Access, read)
			r.report.Users.Warnings = append(r.report.Users.Warnings, "Statement 1 of "+name+" "+miniopolicy.ProxyWarning, "A denial of "+name+" can never apply.")
			r.report.Buckets = append(r.report.Buckets, &s3import.Bucket{Name: name, Error: name + " has failed"})
		}
		for _, text := range []string{r.result(), r.preview()} {
			for _, want := range []string{"403 at the source, 200 here", "may admit everybody", "can never apply", "name-0 has failed", fmt.Sprint("wider access: ", n+2)} {
				if !strings.Contains(text, want) {
					t.Errorf("%q is missing in:\n%s", want, text)
				}
			}
			rows := 0
			for line := range strings.Lines(text) {
				rows += 1 + len(line)/screenColumns
			}
			if rows > 48 || strings.Contains(text, "No check has found a difference") {
				t.Errorf("%d rows:\n%s", rows, text)
			}
		}
	}
}

func TestTheResultCountsAndNamesAllWhoLoseARightOnce(t *testing.T) {
	t.Parallel()
	r := importRun{importOptions: &importOptions{compare: true}}
	r.report.Users = &minioiam.Result{}
	check := s3import.Check{Name: accesscheck.Name}
	for _, name := range []string{"anna", "bert", "carl", "dora", "emil", "fritz"} {
		loss := "key " + name + minioiam.LosesRight + strings.Repeat("a long cause ", 15)
		r.report.Users.Losses = append(r.report.Users.Losses, loss)
		check.Differ("%s", loss)
	}
	r.report.Checks = []s3import.Check{check}
	text := r.result()
	if !strings.Contains(text, "6 users or visitors lose a right") || !strings.Contains(text, "key emil, key fritz") || strings.Count(text, "key anna loses") != 1 {
		t.Error(text)
	}
}

func TestAnInterruptedRunDoesNotClaimToKnowAllThatItHasRemoved(t *testing.T) {
	t.Parallel()
	r := importReport{isInterrupted: true, Buckets: []*s3import.Bucket{{Name: "logs", Removed: 2}}}
	if text := r.totals(); !strings.Contains(text, "has removed at least 2 versions") {
		t.Error(text)
	}
}

func TestADryRunThatDoesNotFitAdvisesRoomAndNotTheCopy(t *testing.T) {
	t.Parallel()
	r := importRun{importOptions: &importOptions{dryRun: true}}
	r.report.Room, r.report.LastPassSeconds = &s3import.Room{}, 5
	if text := r.nextStep(); !strings.Contains(text, "Add disks") || strings.Contains(text, "--follow") {
		t.Error(text)
	}
}

func TestTheVerdictOfAFaultyFinishSaysWhetherTheBucketsTakeWrites(t *testing.T) {
	t.Parallel()
	for state, want := range map[s3import.State]bool{s3import.Finished: true, s3import.Importing: false} {
		r := importRun{importOptions: &importOptions{finish: true}}
		r.report.Error, r.report.Buckets = "1 check did not hold", []*s3import.Bucket{{State: state}}
		if verdict := r.verdict(); strings.Contains(verdict, "take writes") != want {
			t.Errorf("%s: %s", state, verdict)
		}
	}
}
