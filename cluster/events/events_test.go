package events

import (
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"weedd/cluster"
	"weedd/cluster/catalog"
	"weedd/volume"
	"weedd/volume/base/vfs/faultfs"
)

const fileMost = 20_000

// master is a master with a catalog and a log of events.
type master struct {
	t     *testing.T
	fs    *faultfs.FS
	warns *strings.Builder
	log   *Log
	cat   *catalog.Catalog
	index uint64
}

func newMaster(t *testing.T) *master {
	m := &master{t: t, fs: faultfs.New(1), warns: new(strings.Builder), cat: catalog.New()}
	if err := m.fs.Mkdir("/d"); err != nil {
		t.Fatal(err)
	}
	m.open()
	return m
}

func (m *master) open() {
	m.log = Open(Options{FS: m.fs, Path: "/d/events", MaxBytes: fileMost, Log: slog.New(slog.NewTextHandler(m.warns, nil))})
	m.log.RecordAddresses(map[volume.NodeID]string{"a": "10.0.0.1:8080", "b": "10.0.0.2:8080", "c": "10.0.0.3:8080", "d": "10.0.0.4:8080"})
}

func (m *master) close() {
	if err := m.log.Close(); err != nil {
		m.t.Error(err)
	}
}

// apply has the master decide a command, as the leader.
func (m *master) apply(cmd catalog.Command, causes cluster.Causes) catalog.Result {
	m.t.Helper()
	m.index += 3
	next, res := m.cat.Apply(cmd)
	if res.Err != nil {
		m.t.Fatal(res.Err)
	}
	for _, err := range res.Errs {
		if err != nil {
			m.t.Fatal(err)
		}
	}
	defer m.log.Expect(cmd.Encode(), causes)()
	m.log.Decided(m.index, time.Now(), m.cat, next, cmd.Encode(), cmd)
	m.cat = next
	return res
}

func (m *master) eventLines() (lines []string) {
	for _, e := range m.log.Events(cluster.EventQuery{}) {
		line := e.What
		if e.By != "" {
			line += " by " + e.By
		}
		lines = append(lines, line)
	}
	return lines
}

// holders parses "a1 b2": copy 1 on node a, copy 2 on node b.
func holders(s string) (out []volume.Holder) {
	for _, w := range strings.Fields(s) {
		out = append(out, volume.Holder{Node: volume.NodeID(w[:1]), Copy: volume.CopyID(w[1] - '0')})
	}
	return out
}

func (m *master) grow(n int, collection, on string) {
	m.t.Helper()
	grow := catalog.Grow{}
	for range n {
		grow.Volumes = append(grow.Volumes, catalog.NewVolume{Spec: volume.Spec{Collection: collection, Placement: 1}, Primary: holders(on)[0].Node, Holders: holders(on)})
	}
	m.apply(catalog.Command{Grow: &grow}, nil)
}

// change changes volumes by one command.
func (m *master) change(causes cluster.Causes, by string, ids []volume.ID, edit func(*volume.Entry)) {
	m.t.Helper()
	batch := catalog.Batch{}
	for _, id := range ids {
		e, _ := m.cat.Volume(id)
		ch := catalog.Change{Version: e.Version, Next: *e}
		if by != "" {
			ch.By = holders(by)[0]
		}
		edit(&ch.Next)
		batch.Changes = append(batch.Changes, ch)
	}
	m.apply(catalog.Command{Change: &batch}, causes)
}

func restored(id volume.ID) catalog.RestoredVolume {
	return catalog.RestoredVolume{Volume: id, Origin: "k", Restoring: volume.Restoring{Log: volume.LogPrefix{End: 8}},
		NewVolume: catalog.NewVolume{Spec: volume.Spec{Collection: "p"}, Primary: "a", Holders: holders("a7")}}
}

func state(s volume.State) func(*volume.Entry) { return func(e *volume.Entry) { e.State = s } }

func sets(primary, inSync, joining, leaving string) func(*volume.Entry) {
	return func(e *volume.Entry) {
		e.Primary, e.InSync, e.Joining, e.Leaving = volume.NodeID(primary), holders(inSync), holders(joining), holders(leaving)
	}
}

func TestDecisionsAreToldInAnOperatorsWords(t *testing.T) {
	t.Parallel()
	away := "node b has been down for 10m0s; a new copy joins on node d"
	why := func(s string) cluster.Causes { return cluster.Causes{0: {Why: s}} }
	by := cluster.Causes{0: {By: "10.9.9.9"}}
	one := []volume.ID{1}
	steps := []struct {
		name string
		do   func(m *master)
		want string // lines; "" for nothing
	}{
		{"the cluster begins", func(m *master) { m.apply(catalog.Command{Found: &catalog.Found{Cluster: "k"}}, nil) }, "The masters created cluster k"},
		{"keys are nobody's business", func(m *master) { m.apply(catalog.Command{Keys: &catalog.Keys{Count: 9}}, nil) }, ""},
		{"volumes are made", func(m *master) { m.grow(3, "p", "a1 b2") }, `Volumes 1, 2 and 3: created in collection "p" on 10.0.0.1:8080 and 10.0.0.2:8080`},
		{"that they are open goes without saying", func(m *master) { m.change(nil, "", []volume.ID{1, 2, 3}, state(volume.StateOpen)) }, ""},
		{"a node is replaced", func(m *master) { m.change(why(away), "", one, sets("a", "a1", "d4", "")) },
			"Volume 1: creating a copy on 10.0.0.4:8080, because 10.0.0.2:8080 has been down for 10m"},
		{"the new copy is complete", func(m *master) { m.change(nil, "a1", one, sets("a", "a1 d4", "", "")) }, "Volume 1: the copy is complete on 10.0.0.4:8080"},
		{"a volume moves", func(m *master) {
			m.change(why("a new copy joins on node c: the disk is full"), "", one, sets("a", "a1 d4", "c3", "d4"))
		},
			"Volume 1: moving from 10.0.0.4:8080 to 10.0.0.3:8080, because the disk is full"},
		{"it has moved", func(m *master) { m.change(nil, "a1", one, sets("a", "a1 d4 c3", "", "")) }, "Volume 1: the copy is complete on 10.0.0.3:8080"},
		{"what was replaced goes without saying", func(m *master) { m.change(nil, "", one, sets("a", "a1 c3", "", "")) }, ""},
		{"a node that led is gone", func(m *master) {
			m.change(why("the primary on node a is unavailable; node c is in sync"), "", one, sets("c", "c3", "a1", ""))
		},
			"Volume 1: primary changed from 10.0.0.1:8080 to 10.0.0.3:8080, because the primary on 10.0.0.1:8080 is unavailable"},
		{"a copy falls behind", func(m *master) {
			m.change(nil, "", []volume.ID{2}, sets("a", "a1", "b2", ""))
		}, "Volume 2: writes continue without the copy on 10.0.0.2:8080"},
		{"a copy is lost", func(m *master) {
			m.change(why("the copy on node b is lost"), "", []volume.ID{2}, sets("a", "a1", "", ""))
		},
			"Volume 2: lost the copy on 10.0.0.2:8080, because the copy on 10.0.0.2:8080 is lost"},
		{"a volume is compacted", func(m *master) { m.change(nil, "a1", []volume.ID{3}, func(e *volume.Entry) { e.Generation++ }) }, "Volume 3: compacted"},
		{"an operator wants no writes", func(m *master) { m.change(by, "", []volume.ID{2, 3}, state(volume.StateReadOnly)) }, "Volumes 2 and 3: now read-only by 10.9.9.9"},
		{"and wants them again", func(m *master) { m.change(by, "", []volume.ID{2, 3}, state(volume.StateFull)) }, "Volumes 2 and 3: writable again by 10.9.9.9"},
		{"a node is drained", func(m *master) { m.apply(catalog.Command{Drain: &catalog.Drain{Node: "b"}}, by) }, "10.0.0.2:8080 is being drained: its volumes move elsewhere by 10.9.9.9"},
		{"twice is once", func(m *master) { m.apply(catalog.Command{Drain: &catalog.Drain{Node: "b"}}, by) }, ""},
		{"and no more", func(m *master) { m.apply(catalog.Command{Drain: &catalog.Drain{Node: "b", Undo: true}}, nil) }, "10.0.0.2:8080 is no longer being drained"},
		{"more copies are wanted", func(m *master) {
			m.apply(catalog.Command{Replicate: &catalog.Replicate{Collection: "p", Placement: 2}}, by)
		}, "New volumes in collection \"p\" now get replication 002 by 10.9.9.9\nVolumes 1, 2 and 3: replication is now 002 instead of 001 by 10.9.9.9"},
		{"a volume is forgotten", func(m *master) { m.apply(catalog.Command{Delete: &catalog.Delete{Volumes: one, Forget: true}}, by) },
			"Volume 1: forgotten: no copy is left, and the data is lost by 10.9.9.9"},
		{"a collection is deleted", func(m *master) { m.apply(catalog.Command{Delete: &catalog.Delete{Volumes: []volume.ID{2, 3}}}, by) },
			`Volumes 2 and 3: deleted with the whole collection "p" by 10.9.9.9`},
		{"files of SeaweedFS are adopted", func(m *master) {
			m.apply(catalog.Command{Adopt: &catalog.Adopt{Volume: 9, Holder: holders("a1")[0], Sources: []volume.Source{{Node: "a"}}}}, nil)
		}, "Volume 9: adopted from SeaweedFS's files on 10.0.0.1:8080"},
		{"a deleted volume is restored", func(m *master) {
			m.apply(catalog.Command{Restore: &catalog.Restore{Cluster: "k", Volumes: []catalog.RestoredVolume{restored(2), restored(3)}}}, by)
		}, `Volumes 2 and 3: being restored from a backup in collection "p" on 10.0.0.1:8080 by 10.9.9.9`},
		{"that it is read-only meanwhile goes without saying", func(m *master) { m.change(nil, "", []volume.ID{2}, state(volume.StateReadOnly)) }, ""},
		{"it is filled", func(m *master) {
			m.change(nil, "", []volume.ID{2}, func(e *volume.Entry) { e.State, e.Restoring = volume.StateOpen, nil })
		}, "Volume 2: restored from a backup, and in use"},
		{"the other is not", func(m *master) { m.apply(catalog.Command{Delete: &catalog.Delete{Volumes: []volume.ID{3}}}, nil) }, "Volume 3: deleted before the restore had ended"},
		{"keys skip past a backup", func(m *master) {
			m.apply(catalog.Command{PrepareRestore: &catalog.PrepareRestore{Cluster: "k", Ceiling: 99}}, nil)
		}, "New file ids skip ahead, past those in a backup of cluster k"},
		{"300 volumes are one line", func(m *master) { m.grow(300, "", "a1 b2") }, "Volumes 10, 11, 12 and 297 more: created on 10.0.0.1:8080 and 10.0.0.2:8080"},
	}
	m := newMaster(t)
	defer m.close()
	for _, s := range steps {
		after := ""
		if all := m.log.Events(cluster.EventQuery{}); len(all) > 0 {
			after = all[len(all)-1].ID
		}
		s.do(m)
		var got []string
		for _, e := range m.log.Events(cluster.EventQuery{After: after}) {
			line := e.What
			if e.By != "" {
				line += " by " + e.By
			}
			got = append(got, line)
		}
		if strings.Join(got, "\n") != s.want {
			t.Errorf("%s: %q, want %q", s.name, got, s.want)
		}
	}
	of3 := 0
	for _, e := range m.log.Events(cluster.EventQuery{Volume: 3}) {
		if e.Volume == 3 && strings.HasPrefix(e.What, "Volume 3: ") {
			of3++
		}
	}
	if of3 != 8 {
		t.Errorf("%d events of volume 3 alone, want 8", of3)
	}
}

func TestTheLeaderNotesWhatItSeesOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m := newMaster(t)
		node := func(alive bool, build string, disk volume.DiskReport) func(*cluster.View) {
			return func(v *cluster.View) {
				v.Nodes[0].Alive, v.Nodes[0].Version, v.Nodes[0].Disks = alive, build, []volume.DiskReport{disk}
			}
		}
		fine := volume.DiskReport{Dir: "/mnt/a"}
		problem := func(severity, what string) func(*cluster.View) {
			return func(v *cluster.View) { v.Problems = []cluster.ViewProblem{{Severity: severity, What: what}} }
		}
		damaged := func(mended int) func(*cluster.View) {
			return func(v *cluster.View) {
				v.Volumes = []cluster.ViewVolume{{Entry: volume.Entry{Volume: 7}, Copies: []cluster.ViewCopy{{Node: "b", Report: &volume.CopyReport{Mended: mended}}}}}
			}
		}
		view := cluster.View{Nodes: []cluster.ViewNode{{ID: "a", URL: "10.0.0.1:8080"}}}
		var before []cluster.ViewProblem
		for _, s := range []struct {
			name string
			edit func(*cluster.View)
			want string
		}{
			{"a node is met", node(true, "1.2", fine), "10.0.0.1:8080 is up"},
			{"a disk fails", node(true, "1.2", volume.DiskReport{Dir: "/mnt/a", Fenced: "input/output error"}), "10.0.0.1:8080: /mnt/a accepts no writes: input/output error"},
			{"and is replaced", node(true, "1.2", fine), "10.0.0.1:8080: /mnt/a is in use again"},
			{"the node goes", node(false, "1.2", fine), "10.0.0.1:8080 is down"},
			{"it is back with another release", node(true, "1.3", fine), "10.0.0.1:8080 is back\n10.0.0.1:8080 now runs weedd 1.3 instead of 1.2"},
			{"it is stopped", func(v *cluster.View) { v.Nodes[0].Alive, v.Nodes[0].Stopped = false, true }, "10.0.0.1:8080 was stopped as planned"},
			{"the next leader does not know why", func(v *cluster.View) { v.Nodes[0].Stopped = false }, ""},
			{"its host is wiped", func(v *cluster.View) { v.Nodes[0].ReplacedBy = "z" }, "10.0.0.1:8080 has come back as a new node, without its data directory"},
			{"a problem has to last", problem("error", "volume 7: 0 of 2 copies available"), ""},
			{"then it is told", problem("error", "volume 7: 0 of 2 copies available"), "Volume 7: 0 of 2 copies available"},
			{"once", problem("error", "volume 7: 1 of 3 copies available"), ""},
			{"its end has to last", problem("error", "volume server 10.0.0.1:8080 is down"), ""},
			{"then that is told", problem("warn", "volume 8: 1 of 2 copies available"), "Resolved: volume 7: 0 of 2 copies available"},
			{"what follows from others is not", problem("warn", "volume 8: 1 of 2 copies available"), ""},
			{"problems of disks begin", func(v *cluster.View) {
				for _, d := range []volume.DiskReport{{Dir: "/a", Missing: true}, {Dir: "/b", Fenced: "x", Full: true}, {Dir: "/c", Fenced: "x"}} {
					v.Problems = append(v.Problems, cluster.ViewProblem{Severity: cluster.SeverityError, What: "volume server 10.0.0.1:8080: " + d.Trouble()})
				}
			}, ""},
			{"they last, and have events of their own", func(*cluster.View) {}, ""},
			{"a drain goes on", func(v *cluster.View) { v.Drains = []cluster.ViewDrain{{Node: "b", Dir: "/mnt/b"}} }, ""},
			{"a drain is done", func(v *cluster.View) { v.Drains[0].Done = true }, `"/mnt/b" on 10.0.0.2:8080 is drained and can be removed`},
			{"scrubbing mends", damaged(2), "Volume 7: damaged records were repaired from another copy; the damage was on 10.0.0.2:8080"},
			{"the process starts anew", damaged(1), ""},
			{"and mends more", damaged(2), "Volume 7: damaged records were repaired from another copy; the damage was on 10.0.0.2:8080"},
		} {
			s.edit(&view)
			known := len(m.eventLines())
			for again := range 2 { // the second time as another leader, or after a restart
				if again == 1 {
					m.close()
					m.open()
				}
				m.log.ObserveLeader("10.0.0.9:9333")
				m.log.ObserveServers(view.Nodes, nil)
				m.log.ObserveProblems(before, view)
			}
			before = slices.Clone(view.Problems)
			got := slices.DeleteFunc(m.eventLines()[known:], func(line string) bool { return strings.Contains(line, "is now the leading master") })
			slices.Sort(got) // some are from the same millisecond
			if strings.Join(got, "\n") != s.want {
				t.Errorf("%s: %q, want %q", s.name, got, s.want)
			}
			time.Sleep(time.Millisecond) // ids have a resolution of milliseconds
		}
		m.close()
	})
}

// After a restart raft replays commands. Nothing is noted twice and nothing is lost, whatever a
// crash left of the file, and the log continues.
func TestReplayTellsNothingTwice(t *testing.T) {
	t.Parallel()
	m := newMaster(t)
	type step struct {
		index         uint64
		before, after *catalog.Catalog
		cmd           catalog.Command
		at            time.Time
	}
	var steps []step
	for i := range 5 {
		cmd := catalog.Command{Drain: &catalog.Drain{Node: volume.NodeID("abcd"[i%4]), Undo: i == 4}}
		next, _ := m.cat.Apply(cmd)
		steps = append(steps, step{uint64(10 + 7*i), m.cat, next, cmd, time.Now()})
		m.cat = next
	}
	replay := func(steps []step) {
		for _, s := range steps {
			defer m.log.Expect(s.cmd.Encode(), nil)()
			m.log.Decided(s.index, s.at, s.before, s.after, s.cmd.Encode(), s.cmd)
		}
	}
	replay(steps)
	want := m.log.Events(cluster.EventQuery{})
	if len(want) != 5 {
		t.Fatalf("%d events, want 5", len(want))
	}
	m.close()
	whole, _ := m.fs.Peek("/d/events")
	for cut := len(whole); cut > 0; cut -= 97 {
		m.fs = faultfs.New(1)
		if err := m.fs.Mkdir("/d"); err != nil {
			t.Fatal(err)
		}
		f, err := m.fs.OpenFile("/d/events", os.O_RDWR|os.O_CREATE)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := f.WriteAt(whole[:cut], 0); err != nil {
			t.Fatal(err)
		}
		for again := range 2 {
			m.open()
			replay(steps[again:]) // from a snapshot the second time
			if got := m.log.Events(cluster.EventQuery{}); !slices.Equal(got, want) {
				t.Fatalf("cut at %d, start %d: %v, want %v", cut, again, got, want)
			}
			m.close()
		}
	}
}

func TestAFullDiskHoldsNothingUp(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m := newMaster(t)
		full := true
		m.fs.SetFault(func(faultfs.Op) error {
			if full {
				return syscall.ENOSPC
			}
			return nil
		})
		for i := range 5 {
			m.log.Note(cluster.Note{Kind: cluster.EventOperator, What: fmt.Sprint("wish ", i)})
			synctest.Wait()
		}
		if n := strings.Count(m.warns.String(), "cannot be written"); n != 1 || len(m.eventLines()) != 5 {
			t.Errorf("%d warnings, and %q is known; want 1, and 5 wishes", n, m.eventLines())
		}
		want := m.eventLines()
		m.fs.SetFault(nil)
		time.Sleep(2 * retryEvery)
		m.close()
		m.open()
		if got := m.eventLines(); !slices.Equal(got, want) {
			t.Errorf("after a restart %q is known, want %q", got, want)
		}
		m.close()
	})
}

func TestFilesAreBounded(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m := newMaster(t)
		m.log.Observe("node a", stateAway, func(string) cluster.Note { return cluster.Note{What: "node a is down"} })
		text := strings.Repeat("x", 500)
		for range 150 {
			m.log.Note(cluster.Note{Kind: cluster.EventOperator, What: text})
			synctest.Wait()
		}
		known := m.eventLines()
		m.close()
		size := 0
		for _, name := range []string{"/d/events", "/d/events.old"} {
			seen, _ := m.fs.Peek(name)
			size += len(seen)
		}
		if size > 2*fileMost || size < fileMost || len(known)*len(text) > 2*fileMost {
			t.Errorf("the files have %d bytes, and %d events are in memory", size, len(known))
		}
		m.open()
		if got := m.eventLines(); len(got) < len(known) || len(got) > len(known)+1 { // the first line of a file may be dropped with the file before
			t.Errorf("after a restart %d events are known, want %d", len(got), len(known))
		}
		m.log.Observe("node a", stateAway, func(string) cluster.Note {
			t.Error("it is forgotten how a node was")
			return cluster.Note{}
		})
		m.close()
	})
}

// Masters that exchange notes have the same events, including reasons that only one of them knew.
// They also gather them in the same way.
func TestMastersTellTheSameStory(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		leader, other := newMaster(t), newMaster(t)
		for i := range 40 {
			cmd := catalog.Command{Grow: &catalog.Grow{Volumes: []catalog.NewVolume{{Primary: "a", Holders: holders("a1")}}}}
			next, _ := leader.cat.Apply(cmd)
			done := leader.log.Expect(cmd.Encode(), cluster.Causes{0: {Why: fmt.Sprintf("%d files came", i)}})
			for _, m := range []*master{leader, other} {
				m.log.Decided(uint64(i+1), time.Now(), leader.cat, next, cmd.Encode(), cmd)
			}
			done()
			leader.cat = next
			time.Sleep(30 * time.Second)
		}
		leader.log.Observe("node b", stateAway, func(string) cluster.Note { return cluster.Note{What: "node b is down"} })
		leader.log.Observe("node b", stateAway, func(string) cluster.Note { return cluster.Note{What: "node b is still down"} })
		var asks [2]cluster.NotesRequest
		for range 3 {
			for i, pair := range [][2]*master{{leader, other}, {other, leader}} {
				notes := pair[0].log.NotesSince(asks[i])
				asks[i] = cluster.NotesRequest{Run: notes.Run, Next: notes.Next}
				pair[1].log.Learn(notes)
			}
		}
		if notes := leader.log.NotesSince(asks[0]); len(notes.Notes) > 0 {
			t.Errorf("%d notes go back and forth", len(notes.Notes))
		}
		time.Sleep(maxMergeSpan)
		got, want := other.log.Events(cluster.EventQuery{}), leader.log.Events(cluster.EventQuery{})
		if !slices.Equal(got, want) || !slices.IsSortedFunc(got, func(a, b cluster.Event) int { return a.Time.Compare(b.Time) }) {
			t.Errorf("the masters tell %v and %v", got, want)
		}
		lines := strings.Join(leader.eventLines(), "\n")
		if want := `Volume 1: created on 10.0.0.1:8080, because 0 files came
Volume 2: created on 10.0.0.1:8080, because 1 files came
Volume 3: created on 10.0.0.1:8080, because 2 files came
Volumes 4, 5, 6 and 18 more: created on 10.0.0.1:8080, because 3 files came
10.0.0.2:8080 is down
Volumes 25, 26, 27 and 13 more: created on 10.0.0.1:8080, because 24 files came`; lines != want {
			t.Errorf("the story is\n%s\nwant\n%s", lines, want)
		}
		leader.close()
		other.close()
	})
}

func TestAReplacedDiskLeavesItsMountPointToTheNewOne(t *testing.T) {
	t.Parallel()
	m := newMaster(t)
	defer m.close()
	m.log.RecordAddresses(map[volume.NodeID]string{"old": "/mnt/a"})
	m.log.RecordAddresses(map[volume.NodeID]string{"new": "/mnt/a"})
	m.log.Note(cluster.Note{What: "from node old to node new"})
	if got := m.log.Events(cluster.EventQuery{})[0].What; got != "from the former /mnt/a to /mnt/a" {
		t.Error(got)
	}
}
