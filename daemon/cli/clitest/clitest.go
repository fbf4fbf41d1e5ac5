// Package clitest runs commands in tests.
package clitest

import (
	"bytes"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/spf13/cobra"

	"weedd/cluster"
	"weedd/volume"
)

// RunCommand runs a command as main does, without a terminal.
func RunCommand(t *testing.T, cmd *cobra.Command, args ...string) (stdout, stderr string, err error) {
	t.Helper()
	var out, errOut bytes.Buffer
	cmd.SetArgs(args)
	cmd.SetOut(&out)
	cmd.SetErr(&errOut)
	cmd.SilenceErrors, cmd.SilenceUsage = true, true
	err = cmd.ExecuteContext(t.Context())
	return out.String(), errOut.String(), err
}

// WriteTree creates files in a new directory.
func WriteTree(t *testing.T, files map[string]string) string {
	t.Helper()
	dir := t.TempDir()
	for name, text := range files {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// CheckTree checks that a directory contains exactly the given files.
func CheckTree(t *testing.T, dir string, want map[string]string) {
	t.Helper()
	got := map[string]string{}
	err := filepath.WalkDir(dir, func(path string, d os.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		b, err := os.ReadFile(path)
		rel, _ := filepath.Rel(dir, path)
		got[filepath.ToSlash(rel)] = string(b)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	for path, text := range want {
		if b, ok := got[path]; !ok || b != text {
			t.Errorf("%s: %d bytes (there: %v), want %d", path, len(b), ok, len(text))
		}
		delete(got, path)
	}
	for path := range got {
		t.Errorf("%s is left over", path)
	}
}

// SampleView returns a view of a small cluster.
func SampleView(leader string) cluster.View {
	spec := volume.Spec{Collection: "pics", Placement: 1}
	return cluster.View{
		ClusterID: "c-1", Leader: cluster.ViewLeader{ID: "n1", Address: leader},
		Masters: []cluster.ViewMaster{{ID: "n1", Address: leader, Voter: true, Alive: true, Leader: true}, {ID: "n2", Voter: true, Alive: true}},
		Nodes: []cluster.ViewNode{
			{ID: "n1", URL: "host-a:8080", Alive: true, Ready: true, LastReportMS: 120,
				Disks: []volume.DiskReport{{Dir: "/d", Max: 8, Used: 3, AllB: 4 << 30, FreeB: 1 << 30}}},
			{ID: "n2", URL: "host-b:8080", LastReportMS: -1, Aside: []volume.SetAside{{Path: "/d/9.dat", Reason: "foreign"}}},
		},
		Volumes: []cluster.ViewVolume{{
			Entry: volume.Entry{Volume: 7, Spec: spec, State: volume.StateOpen, Epoch: 3, Primary: "n1", InSync: []volume.Holder{{Node: "n1", Copy: 1}}},
			Copies: []cluster.ViewCopy{
				{Node: "n1", InSync: true, Report: &volume.CopyReport{Volume: 7, Copy: 1, Leads: true, State: volume.CopyHealthy, Files: 10, Deleted: 1, Size: 2048, Committed: 2048}},
				{Node: "n2"},
			},
		}},
		Problems: []cluster.ViewProblem{{Severity: cluster.SeverityWarn, What: "volume 7: 1 of 2 copies available (node n2 is away)"}},
	}
}

// Master answers operations, and records the last one.
type Master struct {
	Addr     string
	NotFound func(cluster.Operation) bool // reports whether an operation names an unknown node; may be nil

	mu        sync.Mutex
	requested cluster.Operation
	status    int
	response  any
	views     []cluster.View // one after another; the last one is repeated
}

// StartMaster starts a master that lasts as long as the test.
func StartMaster(t *testing.T) *Master {
	m := &Master{status: http.StatusOK}
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		m.mu.Lock()
		defer m.mu.Unlock()
		answer := m.response
		switch r.URL.Path {
		case "/cluster/operation":
			m.requested = cluster.Operation{}
			if err := json.NewDecoder(r.Body).Decode(&m.requested); err != nil || r.Header.Get("Content-Type") != "application/json" {
				t.Errorf("the body of an operation: %v", err)
			}
			if m.NotFound != nil && m.NotFound(m.requested) {
				w.WriteHeader(http.StatusNotFound)
				answer = map[string]string{"error": "no such thing"}
				break
			}
			w.WriteHeader(m.status)
		case "/cluster/view":
			if len(m.views) == 0 {
				http.NotFound(w, r)
				return
			}
			answer = m.views[0]
			if len(m.views) > 1 {
				m.views = m.views[1:]
			}
		}
		json.NewEncoder(w).Encode(answer)
	}))
	t.Cleanup(srv.Close)
	m.Addr = strings.TrimPrefix(srv.URL, "http://")
	return m
}

// Respond sets the response to all further requests.
func (m *Master) Respond(status int, v any) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.status, m.response = status, v
}

// LastOperation returns the last operation that was requested.
func (m *Master) LastOperation() cluster.Operation {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.requested
}

// Root returns a command that has the given ones below it.
func Root(commands []*cobra.Command) *cobra.Command {
	root := &cobra.Command{Use: "weedd"}
	root.AddCommand(commands...)
	return root
}

// SetViews sets the views that the master returns, one after another. The last one is repeated.
func (m *Master) SetViews(views []cluster.View) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.views = views
}
