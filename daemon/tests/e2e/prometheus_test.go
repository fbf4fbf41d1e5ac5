//go:build e2e

package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"weedd/volume/base/testkit"
)

var noting sync.Mutex // held while dist/not-checked is written

// notChecked skips a test because a program is missing, and has .ci/run report it at the
// end.
func notChecked(t *testing.T, what string) {
	t.Helper()
	noting.Lock()
	defer noting.Unlock()
	path := filepath.Join("..", "..", "..", "dist", "not-checked")
	known, _ := os.ReadFile(path)
	if !slices.Contains(strings.Split(string(known), "\n"), what) {
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, append(known, what+"\n"...), 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	t.Skip("NOT CHECKED: " + what)
}

// alerting runs Prometheus with the packaged rules against a cluster. A planned stop must
// raise no alert. The death of the leader must raise its alert in time, and no other.
// Then every panel of the dashboard must show something.
func alerting(t *testing.T, binary string) {
	if _, err := exec.LookPath("prometheus"); err != nil {
		notChecked(t, "alerts of a real Prometheus: prometheus is not installed")
	}
	nodes := threeHosts(t, binary)
	for _, n := range nodes {
		text, err := os.ReadFile(n.config)
		if err := errors.Join(err, os.WriteFile(n.config, fmt.Appendf(text, "\n[s3]\nhttp = %q\n", n.addr+s3PortOfAlerting), 0o600)); err != nil {
			t.Fatal(err)
		}
		n.start()
	}
	awaitReady(t, nodes[:]...)
	if code, _, said := tool(t, binary, "s3", "bucket", "add", "open", "--acl", "public-read-write", "--master", nodes[0].master()); code != 0 {
		t.Fatalf("s3 bucket add: exit code %d: %s", code, said)
	}
	if code, _, said := tool(t, binary, "s3", "target", "add", "idle", "--webhook", "http://"+nodes[0].master()+"/none", "--master", nodes[0].master()); code != 0 {
		t.Fatalf("s3 target add: exit code %d: %s", code, said)
	}
	p := startPrometheus(t, nodes[:])
	work(t, nodes[0])
	testkit.Await(t, "all nodes are scraped", func() error { return p.shows(`count(up == 1) == 3 and max(weedd_raft_leading) == 1`) })

	leader, others := leaderOf(t, nodes[0], nodes)
	stopped := others[1]
	stop(t, stopped)
	testkit.Await(t, "the planned stop is seen", func() error {
		return p.shows(`count(up == 0) == 1 and max(weedd_gossip_members{state="stopped"}) == 1`)
	})
	testkit.Await(t, "and has been for some time", func() error { return p.shows(`count(count_over_time((up == 0)[1m:1s]) > 4)`) })
	if err := p.shows(`ALERTS{alertname="WeeddNodeDown"}`); err == nil {
		t.Error("a planned stop begins an alert")
	}
	stopped.start()
	awaitReady(t, stopped)
	testkit.Await(t, "it is back", func() error { return p.shows(`count(up == 1) == 3 and min(weedd_names_members_current) == 3`) })

	died := time.Now()
	leader.kill()
	work(t, stopped)
	testkit.AwaitWithin(t, 90*time.Second, "the alert fires", func() error { return p.shows(`ALERTS{alertname="WeeddNodeDown",alertstate="firing"}`) })
	if took := time.Since(died); took < 55*time.Second {
		t.Errorf("the alert fires %s after the death: a restart would do the same", took)
	}
	work(t, stopped)
	if code, _, said := tool(t, binary, "backup", "--master", stopped.master(), t.TempDir()); code != 0 {
		t.Fatalf("backup: exit code %d: %s", code, said)
	}
	testkit.Await(t, "the backup is seen", func() error { return p.shows(`weedd_backup_last_good_timestamp_seconds > 0`) })
	p.dashboard(t)
	fired, err := p.query(`count by (alertname, instance) (count_over_time(ALERTS{alertstate="firing"}[10m]))`)
	if want := fmt.Sprintf(`{"alertname":"WeeddNodeDown","instance":"%s"}`, leader.master()); err != nil || len(fired) != 1 || string(fired[0].Metric) != want {
		t.Errorf("fired: %s, want %s alone: %v", fired, want, err)
	}
}

const s3PortOfAlerting = ":9000"

// work stores a file, looks it up, reads it at every address and deletes it. It also stores an object.
func work(t *testing.T, n *node) {
	t.Helper()
	if status, answer, err := request(http.MethodPut, "http://"+n.addr+s3PortOfAlerting+"/open/empty"); status != http.StatusOK {
		t.Fatalf("put an object: %d %s, %v", status, answer, err)
	}
	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, []byte("hello"), 0o600); err != nil {
		t.Fatal(err)
	}
	code, out, errOut := tool(t, n.binary, "put", "--master", n.master(), file)
	fid, _, _ := strings.Cut(out, "\t")
	if code != 0 {
		t.Fatalf("put: exit code %d: %s", code, errOut)
	}
	for _, command := range []string{"get", "rm"} {
		if code, _, errOut := tool(t, n.binary, command, "--master", n.master(), fid); code != 0 {
			t.Fatalf("%s %s: exit code %d: %s", command, fid, code, errOut)
		}
	}
}

// prometheus is the address of a running Prometheus.
type prometheus string

// startPrometheus starts one that scrapes the nodes every second, with the packaged
// rules.
func startPrometheus(t *testing.T, nodes []*node) prometheus {
	t.Helper()
	rules, err := filepath.Abs("../../../packaging/prometheus/weedd.rules.yml")
	if err != nil {
		t.Fatal(err)
	}
	var targets []string
	for _, n := range nodes {
		targets = append(targets, n.master())
	}
	config, err := json.Marshal(map[string]any{ // JSON is valid YAML
		"global":         map[string]string{"scrape_interval": "1s", "evaluation_interval": "1s"},
		"rule_files":     []string{rules},
		"scrape_configs": []any{map[string]any{"job_name": "weedd", "static_configs": []any{map[string]any{"targets": targets}}}},
	})
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	file := filepath.Join(dir, "prometheus.yml")
	if err := os.WriteFile(file, config, 0o600); err != nil {
		t.Fatal(err)
	}
	address := nodes[0].addr + ":9090" // used by no other program, like the nodes' own addresses
	server := testkit.Process{LogFile: filepath.Join(dir, "prometheus.log"),
		Command: []string{"prometheus", "--config.file=" + file, "--storage.tsdb.path=" + filepath.Join(dir, "data"), "--web.listen-address=" + address, "--log.level=warn"}}
	server.Start(t)
	testkit.Await(t, "prometheus is ready", func() error { return getOK("http://" + address + "/-/ready") })
	return prometheus(address)
}

// series is a result of a query.
type series struct{ Metric json.RawMessage }

func (s series) String() string { return string(s.Metric) }

func (p prometheus) query(expr string) ([]series, error) {
	b, err := testkit.Get(context.Background(), &http.Client{Timeout: 10 * time.Second}, "http://"+string(p)+"/api/v1/query?"+url.Values{"query": {expr}}.Encode())
	if err != nil {
		return nil, err
	}
	var answer struct {
		Data  struct{ Result []series }
		Error string
	}
	if err := json.Unmarshal(b, &answer); err != nil || answer.Error != "" {
		return nil, fmt.Errorf("%s: %v %s", expr, err, answer.Error)
	}
	return answer.Data.Result, nil
}

// shows returns an error while the expression has no result.
func (p prometheus) shows(expr string) error {
	found, err := p.query(expr)
	if err == nil && len(found) == 0 {
		err = fmt.Errorf("%s: nothing", expr)
	}
	return err
}

// dashboard runs all queries of the dashboard.
func (p prometheus) dashboard(t *testing.T) {
	t.Helper()
	b, err := os.ReadFile("../../../packaging/grafana/weedd.json")
	if err != nil {
		t.Fatal(err)
	}
	var board struct {
		Panels []struct {
			Title   string
			Targets []struct{ Expr string }
		}
	}
	if err := json.Unmarshal(b, &board); err != nil {
		t.Fatal(err)
	}
	empty := []string{"Errors", "Damage", "Repair time left"} // while all is well, or before repair begins
	asked := 0
	for _, panel := range board.Panels {
		for _, target := range panel.Targets {
			asked++
			expr := strings.NewReplacer("$cluster", ".*", "$node", ".*", "$__rate_interval", "1m").Replace(target.Expr)
			found, err := p.query(expr)
			if err != nil || len(found) == 0 && !slices.Contains(empty, panel.Title) {
				t.Errorf("the panel %q shows nothing: %s: %v", panel.Title, expr, err)
			}
		}
	}
	t.Logf("%d expressions of the dashboard have results", asked)
}
