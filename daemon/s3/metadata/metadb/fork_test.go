package metadb

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"weedd/cluster/consensus"
	"weedd/daemon/s3/metadata"
	"weedd/volume/base/testkit"
)

// newThree founds a group of three with two objects. The first member leads.
func newThree(t *testing.T) (a, b, c *member) {
	n := new(network)
	a, b, c = n.newLeader(t), n.newMember(t, "b:1"), n.newMember(t, "c:1")
	must(t, errors.Join(<-a.admit(b), <-a.admit(c)))
	a.put(2)
	return a, b, c
}

// snapshot copies the directory of an idle member. The result puts the copy back, while it is closed.
func (m *member) snapshot() (restore func()) {
	synctest.Wait()
	saved := filepath.Join(m.t.TempDir(), "saved")
	must(m.t, os.CopyFS(saved, os.DirFS(m.dir)))
	return func() { must(m.t, errors.Join(os.RemoveAll(m.dir), os.Rename(saved, m.dir))) }
}

// elect starts members, and returns their leader.
func elect(members ...*member) *member {
	for _, m := range members {
		m.start()
	}
	leads := func(m *member) bool { return m.Leading() && m.Confirm(m.t.Context()) == nil }
	testkit.AwaitTrue(members[0].t, "a leader", func() bool { return slices.ContainsFunc(members, leads) })
	return members[slices.IndexFunc(members, leads)]
}

func closeAll(members ...*member) {
	for _, m := range members {
		must(m.t, m.Close())
	}
}

// expectFork waits until the member has stopped as damaged, and checks how many uploads it has kept.
func (m *member) expectFork(uploads int) {
	m.t.Helper()
	testkit.AwaitTrue(m.t, "the member stops", func() bool { return errors.Is(m.db.Err(), consensus.ErrDamaged) })
	must(m.t, m.Close())
	var lost Changes
	must(m.t, consensus.ReadFork(m.dir, lost.Add))
	if lost.Uploads != uploads {
		m.t.Errorf("%+v, want %d uploads", lost, uploads)
	}
	m.start()
	if !errors.Is(m.StateError(), consensus.ErrDamaged) {
		m.t.Errorf("the member goes on as before: %v", m.StateError())
	}
}

// Rule N15. The intact member stops right after the only write, so as a follower it never hears of the commit.
func TestARestartedMemberKeepsWhatARestoredOneHasLost(t *testing.T) {
	for _, c := range []struct {
		name        string
		intactLeads bool
		laterPuts   int
	}{
		{"a leader, against a truncation", true, 1},
		{"a follower, against a truncation", false, 1},
		{"a follower, against a checkpoint", false, 25},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				leader, lagging, follower := newThree(t)
				intact, restored := follower, leader
				if c.intactLeads {
					intact, restored = leader, follower
				}
				restore := restored.snapshot()
				closeAll(lagging)
				must(t, leader.do(putObject(100)))
				closeAll(intact, restored)
				restore()
				elect(restored, lagging).put(c.laterPuts)
				intact.start()
				intact.expectFork(1)
			})
		})
	}
}

// Both sides elect a leader in the same term, so raft takes their entries for equal.
func TestAForkWithinOneTermIsFound(t *testing.T) {
	for _, laterPuts := range []int{1, 5} {
		synctest.Test(t, func(t *testing.T) {
			restored, lagging, intact := newThree(t)
			closeAll(restored, lagging, intact)
			restore := restored.snapshot()
			first := elect(restored, intact)
			first.put(3)
			term := first.Term()
			closeAll(restored, intact)
			restore()
			second := elect(restored, lagging)
			if second.Term() != term {
				t.Skip("a split vote has given the two sides different terms")
			}
			second.put(laterPuts)
			intact.trailing = 100 // the leader's entries may bring on a checkpoint, which must not trim the lost uploads
			intact.start()
			must(t, intact.AwaitApplied(t.Context(), second.db.Index()))
			if !intact.CompareTerms(second.Terms()) {
				t.Fatal("the terms were not compared")
			}
			intact.expectFork(3)
		})
	}
}

func TestEntriesThatWereNeverCommittedAreNoFork(t *testing.T) {
	for _, laterPuts := range []int{1, 25} { // by a truncation, and by a checkpoint
		synctest.Test(t, func(t *testing.T) {
			deposed, b, c := newThree(t)
			closeAll(b, c)
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			_, _ = deposed.Propose(ctx, metadata.FirstVersion, entry(deposed.db.Index(), putObject(100)))
			stale := deposed.Terms()
			closeAll(deposed)
			leader := elect(b, c)
			leader.put(laterPuts)
			deposed.start()
			testkit.AwaitTrue(t, "it catches up", func() bool { return deposed.db.Index() == leader.db.Index() || deposed.db.Err() != nil })
			if !deposed.CompareTerms(leader.Terms()) || leader.CompareTerms(stale) {
				t.Error("only the terms of the present leader can be compared")
			}
			must(t, errors.Join(deposed.db.Err(), leader.db.Err()))
			deposed.expectObjects(2 + laterPuts)
		})
	}
}

func contentsOf(t *testing.T, dir string) map[string]string {
	files := map[string]string{}
	must(t, filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		text, _ := os.ReadFile(path)
		files[path] = string(text)
		return err
	}))
	return files
}

// Every mix of damage to a member with and without a checkpoint.
func TestFindRemainsForetellsARecovery(t *testing.T) {
	overwrite := func(t *testing.T, dir, pattern string, change func([]byte) []byte) {
		found, _ := filepath.Glob(filepath.Join(dir, pattern))
		for _, path := range found {
			text, err := os.ReadFile(path)
			must(t, errors.Join(err, os.WriteFile(path, change(text), 0o600)))
		}
	}
	zero := func(b []byte) []byte { return make([]byte, len(b)) }
	spoil := func(n int) func([]byte) []byte {
		return func(b []byte) []byte {
			return bytes.ReplaceAll(b, []byte(objectKey(n)), bytes.ToUpper([]byte(objectKey(n))))
		}
	}
	type damage struct {
		pattern string
		change  func([]byte) []byte
	}
	logs := map[string]damage{"intact": {}, "zeroed": {"raft.db", zero}, "with a hole": {"raft.db", spoil(15)}}
	tables := map[string]damage{"intact": {}, "shared": {"rows/*.sst", zero}, "manifest": {"rows/MANIFEST*", zero}, "header": {"checkpoints/*/checkpoint", zero}}
	if testing.Short() {
		logs = map[string]damage{"with a hole": logs["with a hole"]}
		tables = map[string]damage{"shared": tables["shared"], "manifest": tables["manifest"]}
	}
	synctest.Test(t, func(t *testing.T) {
		a := new(network).newLeader(t)
		// The checkpoint is at entry 9 or 10, and the log ends at 18. One more entry could bring a
		// second checkpoint, after which damage to the log would cost nothing.
		const objects = 14
		a.put(objects)
		closeAll(a)
		intact := a.dir
		for log, toLog := range logs {
			for table, toTable := range tables {
				a.dir = filepath.Join(t.TempDir(), "metadata")
				must(t, os.CopyFS(a.dir, os.DirFS(intact)))
				if table == "shared" {
					overwrite(t, a.dir, "checkpoints/*/*.sst", zero)
				}
				for _, d := range []damage{toLog, toTable} {
					if d.pattern != "" {
						overwrite(t, a.dir, d.pattern, d.change)
					}
				}
				before := contentsOf(t, a.dir)
				r, err := FindRemains(a.dir)
				if err != nil || !maps.Equal(contentsOf(t, a.dir), before) {
					t.Fatalf("log %s, tables %s: %v, or files have changed", log, table, err)
				}
				if _, err := Recover(a.dir, a.addr); (err == nil) != r.Usable || r.Usable == (table == "shared") {
					t.Fatalf("log %s, tables %s: %+v, but %v", log, table, r, err)
				}
				if !r.Usable {
					continue
				}
				if lost := r.Dropped.Uploads + int(r.Unreadable); (lost == 0) != (log == "intact") {
					t.Errorf("log %s, tables %s: %+v", log, table, r)
				}
				elect(a).expectObjects(objects - r.Dropped.Uploads - int(r.Unreadable))
				closeAll(a)
			}
		}
	})
}
