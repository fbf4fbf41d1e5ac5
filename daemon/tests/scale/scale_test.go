//go:build e2e

package main

import (
	"os"
	"regexp"
	"strings"
	"testing"
	"time"
)

func TestMain(m *testing.M) {
	serveAsWeedd()
	os.Exit(m.Run())
}

// Each step checks its own result, and fails if that does not come.
func TestEveryStepSucceedsInATinyCluster(t *testing.T) {
	o := options{subnet: "127.0.38", hosts: 4, sizes: []int{48}, only: regexp.MustCompile(""), probeEvery: time.Second, duration: 50 * time.Millisecond}
	var out strings.Builder
	if err := run(t.Context(), o, &out, t.Output()); err != nil {
		t.Fatal(err)
	}
	for _, row := range []string{"idle: leader", "memory: follower", "under writes: leader", "weedd status", "the page", "/cluster/view", "/vol/status",
		"weedd status --json", "kill -9 of the leader: a new one has created a volume", "restart of a master: it assigns",
		"kill -9 of a host: all its volumes accept writes", "a silent host: after its restart, all copies are in sync"} {
		if !strings.Contains(out.String(), "| "+row+" |") {
			t.Errorf("no row %q in\n%s", row, &out)
		}
	}
}

func TestAMissingOrRepeatedCopyIsNoticed(t *testing.T) {
	if err := checkTwoCopies([]int{2, 1, 3, 1, 2}, 2); err != nil {
		t.Errorf("a complete list, with a newer volume: %v", err)
	}
	for _, reported := range [][]int{nil, {1, 1, 2}, {1, 1, 2, 0}, {1, 1, 1, 2}} {
		if checkTwoCopies(reported, 2) == nil {
			t.Errorf("%v counts as complete", reported)
		}
	}
}
