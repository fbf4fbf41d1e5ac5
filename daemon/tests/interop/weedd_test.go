//go:build e2e

package interop

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"weedd/daemon/tests/warnings"
	"weedd/volume/base/testkit"
)

// site is three hosts with their directories, on which SeaweedFS and weedd take turns.
type site struct {
	weedd string          // the program
	dir   string          // for configurations and logs
	disks [hosts][]string // the directories of each volume server
	index [hosts]string   // a directory for indexes, or none
	racks [hosts]string
	stays int                         // how often weedd's state was put away
	logs  map[*testing.T]*testkit.Log // of weedd, by the test that runs it
}

func newSite(t *testing.T) *site {
	t.Helper()
	s := &site{weedd: testkit.Build(t, "weedd/daemon/weedd"), dir: t.TempDir(), logs: map[*testing.T]*testkit.Log{}, racks: [hosts]string{"r1", "r1", "r2"}}
	for host, names := range [hosts][]string{{"1a", "1b"}, {"2"}, {"3"}} {
		for _, name := range names {
			dir := filepath.Join(s.dir, "disks", name)
			if err := os.MkdirAll(dir, 0o755); err != nil {
				t.Fatal(err)
			}
			s.disks[host] = append(s.disks[host], dir)
		}
	}
	s.index[2] = filepath.Join(s.dir, "disks", "3-index")
	if err := os.MkdirAll(s.index[2], 0o755); err != nil {
		t.Fatal(err)
	}
	return s
}

func (s *site) allDisks() []string { return slices.Concat(s.disks[:]...) }

// folders returns all directories of a host, including the one for indexes.
func (s *site) folders(host int) []string {
	if s.index[host] == "" {
		return s.disks[host]
	}
	return append(slices.Clone(s.disks[host]), s.index[host])
}

func (s *site) startWeedd(t *testing.T, host int) *testkit.Process {
	t.Helper()
	name := fmt.Sprintf("weedd-%d-%d", s.stays, host+1)
	n := &testkit.Node{
		Dir: filepath.Join(s.dir, name), Env: []string{"HOME=" + s.dir}, Log: s.log(t).Source(name),
		Master: master(host), Volume: volume(host), Internal: address(host, 2), Gossip: address(host, 3),
	}
	settings := []string{fmt.Sprintf("rack = %q", s.racks[host]), fmt.Sprint("master.expect = ", hosts), `master.volume_size_limit = "100MB"`}
	for _, dir := range s.disks[host] {
		settings = append(settings, fmt.Sprintf("[[volume.disks]]\npath = %q\nindex = %q", dir, s.index[host]))
	}
	if err := n.Configure(s.weedd, []string{address(0, 3)}, settings...); err != nil {
		t.Fatal(err)
	}
	n.Start(t)
	return &n.Process
}

// log returns the log of the daemons that t runs. Each test has its own, because the end of a
// test that has started a daemon ends the check of its log.
func (s *site) log(t *testing.T) *testkit.Log {
	if s.logs[t] == nil {
		s.logs[t] = testkit.NewLog(t)
		s.logs[t].Expect(slices.Concat(warnings.TemporaryState, warnings.BusyMachine)...)
	}
	return s.logs[t]
}

// stopWeedd stops daemons, all at once.
func (s *site) stopWeedd(t *testing.T, nodes ...*testkit.Process) {
	t.Helper()
	s.log(t).Expect(warnings.CompactionInterrupted...)
	if len(nodes) > 1 {
		defer s.log(t).Expect(warnings.AllStopped...)()
	}
	if err := testkit.Stop(nodes...); err != nil {
		t.Error(err)
	}
}

// awaitReady waits until every host serves. Meanwhile requests for existing files may
// have to wait, but must never be told that the file is gone.
func awaitReady(t *testing.T, files []file) {
	t.Helper()
	defer watch(t, files)()
	for _, at := range append(each(master), each(volume)...) {
		testkit.Await(t, at+" is ready", func() error {
			got, err := get(at + "/readyz")
			if err == nil && got.Status != http.StatusOK {
				err = errors.New(http.StatusText(got.Status))
			}
			return err
		})
	}
}

// watch requests one file after another at every address, until end is called.
func watch(t *testing.T, files []file) (end func()) {
	var wrong complaints
	var wg sync.WaitGroup
	over := make(chan struct{})
	for _, at := range append(each(master), each(volume)...) {
		wg.Go(func() {
			tick := time.NewTicker(5 * time.Millisecond)
			defer tick.Stop()
			for i := 0; ; i++ {
				select {
				case <-over:
					return
				case <-tick.C:
				}
				if f := files[i%len(files)]; f.Want != gone {
					if got, err := get(at + "/" + f.FID); err == nil && got.Status != http.StatusServiceUnavailable {
						wrong.check(f, at, got, nil)
					}
				}
			}
		})
	}
	return func() {
		t.Helper()
		close(over)
		wg.Wait()
		wrong.tell(t, "while weedd starts")
	}
}

// whole waits until nothing is missing, and no file of SeaweedFS waits for anything.
func (s *site) whole(t *testing.T) {
	t.Helper()
	run(t, "", s.weedd, "status", "--whole", "--wait", "60s", "--volumes", "--master", strings.Join(each(master), ","))
}

// leave cleans up like migrate_back.yml: it removes weedd's own files and puts its state
// away.
func (s *site) leave(t *testing.T) {
	t.Helper()
	s.stays++
	for _, dir := range s.allDisks() {
		for _, own := range []string{".weedd-*", "*.wcopy", "*.wckpt", "*.widx", "*.wscrub"} {
			found, err := filepath.Glob(filepath.Join(dir, own))
			if err != nil {
				t.Fatal(err)
			}
			for _, path := range found {
				if err := os.Remove(path); err != nil {
					t.Error(err)
				}
			}
		}
	}
}
