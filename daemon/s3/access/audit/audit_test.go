package audit_test

import (
	"bytes"
	"context"
	"encoding/json"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	"unicode"

	"github.com/prometheus/client_golang/prometheus"

	"weedd/daemon/s3/access/audit"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
	"weedd/volume/base/vfs"
	"weedd/volume/base/vfs/faultfs"
)

const path = "/audit.jsonl"

type lab struct {
	*audit.Log
	t        *testing.T
	fs       *faultfs.FS
	warnings bytes.Buffer
}

func inLab(t *testing.T, test func(*lab)) {
	synctest.Test(t, func(t *testing.T) {
		l := &lab{t: t, fs: faultfs.New(1)}
		l.Log = audit.Open(audit.Options{FS: l.fs, Now: time.Now, Log: slog.New(slog.NewTextHandler(&l.warnings, nil))})
		defer l.Close()
		l.SetPath(path)
		test(l)
	})
}

// add adds a line for each object, and lets the writer work.
func (l *lab) add(objects ...string) {
	for _, object := range objects {
		l.Add(audit.Line{Object: object})
	}
	time.Sleep(time.Second)
	synctest.Wait()
}

// wantObjects expects a file to consist of whole lines about these objects.
func (l *lab) wantObjects(path, want string) {
	l.t.Helper()
	var got []string
	for text := range bytes.Lines(l.fs.Files()[path]) {
		line := audit.Line{Object: "torn"}
		_ = json.Unmarshal(text, &line)
		got = append(got, line.Object)
	}
	if strings.Join(got, " ") != want {
		l.t.Errorf("%s has %q, want %s", path, got, want)
	}
}

func (l *lab) count() (written, dropped int) {
	registry := prometheus.NewRegistry()
	registry.MustRegister(l.Collectors()...)
	families, err := registry.Gather()
	must(l.t, err)
	byLabel := families[0].GetMetric()
	return int(byLabel[1].GetCounter().GetValue()), int(byLabel[0].GetCounter().GetValue())
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestRenamingTheFileRotatesTheLog(t *testing.T) {
	inLab(t, func(l *lab) {
		l.add("a", "b")
		must(l.t, l.fs.Rename(path, path+".1"))
		l.add("c")
		l.wantObjects(path+".1", "a b")
		l.wantObjects(path, "c")

		must(l.t, vfs.Write(l.fs, "/crashed", []byte(`{"time":"20`)))
		l.SetPath("/crashed")
		l.add("d")
		l.Add(audit.Line{Object: "e"})
		l.SetPath("")
		l.Add(audit.Line{Object: "off"})
		l.Close()
		l.wantObjects("/crashed", "torn d e")
	})
}

func TestAFullDiskCostsWholeLinesAndIsReported(t *testing.T) {
	inLab(t, func(l *lab) {
		l.add("a")
		l.fs.SetSize(l.fs.Used() + 10_000)
		long := strings.Repeat("x", 4000)
		l.add(long, long, long, long)
		if trouble := l.Trouble(); !strings.Contains(trouble, "4 lines dropped") || !strings.Contains(trouble, "no space") {
			l.t.Errorf("the trouble is %q", trouble)
		}
		l.add(long, long, long, long)
		l.add("b")
		l.wantObjects(path, "a b")
		if written, dropped := l.count(); written != 2 || dropped != 8 || strings.Count(l.warnings.String(), "drops lines") != 1 || l.Trouble() == "" {
			l.t.Errorf("%d written, %d dropped, trouble %q, and the warnings:\n%s", written, dropped, l.Trouble(), &l.warnings)
		}
		time.Sleep(10 * time.Minute)
		if trouble := l.Trouble(); trouble != "" {
			l.t.Errorf("the trouble lasts: %s", trouble)
		}
	})
}

func TestAFileThatCannotBeOpenedIsReportedBeforeTheFirstLine(t *testing.T) {
	inLab(t, func(l *lab) {
		l.SetPath("/missing/audit.jsonl")
		l.add()
		if trouble := l.Trouble(); !strings.Contains(trouble, "/missing") {
			l.t.Errorf("the trouble is %q", trouble)
		}
	})
}

func TestAHungDiskDelaysNeitherRequestsNorAStop(t *testing.T) {
	inLab(t, func(l *lab) {
		hang := make(chan struct{})
		l.fs.SetHang(func(faultfs.Op) <-chan struct{} { return hang })
		l.add("a")
		began, line := time.Now(), audit.Line{Change: strings.Repeat("x", 1<<20)}
		for range 17 {
			l.Add(line)
		}
		if _, dropped := l.count(); dropped != 2 || !strings.Contains(l.Trouble(), "hangs") {
			l.t.Errorf("%d dropped; the trouble is %q", dropped, l.Trouble())
		}
		l.Close()
		if took := time.Since(began); took != 2*time.Second {
			l.t.Errorf("the lines and the stop took %v", took)
		}
		close(hang)
		synctest.Wait()
	})
}

func TestAClientsTextStaysTextInAPrivateFile(t *testing.T) {
	const hostile = "a\"}\n{\x1b[2J\x7f\u009b\u202e\u2028\U000e0001 ü猫"
	path := filepath.Join(t.TempDir(), "audit.jsonl")
	synctest.Test(t, func(*testing.T) {
		l := audit.Open(audit.Options{FS: vfs.OS{}, Now: time.Now, Log: slog.Default()})
		l.SetPath(path)
		l.Add(audit.Line{Object: hostile, Bucket: "\xff" + strings.Repeat("b", 1<<20)})
		l.Close()
	})
	text, err := os.ReadFile(path)
	must(t, err)
	var line audit.Line
	must(t, json.Unmarshal(text, &line))
	if line.Object != hostile || len(text) > 5000 || !bytes.Contains(text, []byte("ü猫")) || bytes.ContainsFunc(text[:len(text)-1], func(r rune) bool { return !unicode.IsPrint(r) }) {
		t.Errorf("the line is %q", text)
	}
	if info, err := os.Stat(path); err != nil || info.Mode() != 0o600 {
		t.Errorf("the file is %v, %v", info, err)
	}
}

// answering is a store that gives each command one outcome.
type answering struct {
	metadata.Store
	outcome metadata.Outcome
}

func (a answering) Do(context.Context, metadata.Command) (metadata.Result, error) {
	return a.outcome.Result, a.outcome.Err()
}

func TestWhatLifecycleRulesMayHaveDeletedIsLogged(t *testing.T) {
	inLab(t, func(l *lab) {
		for _, outcome := range []metadata.Outcome{
			{Result: metadata.Result{Expired: []metadata.Expired{{Index: 1}}}},
			{Refusal: s3error.New(s3error.NoSuchBucket, "gone")},
			{Unknown: true},
		} {
			_, _ = audit.Expiries(answering{outcome: outcome}, l.Log).Do(l.t.Context(), metadata.Command{Expire: &metadata.Expire{Items: []metadata.Expiry{{Key: "a"}, {Key: "b"}}}})
		}
		l.add()
		l.wantObjects(path, "b a b")
	})
}
