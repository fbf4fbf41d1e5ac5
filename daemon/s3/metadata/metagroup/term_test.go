package metagroup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
	"weedd/volume"
)

func (m *master) summary() *metadata.Summary {
	m.t.Helper()
	a, err := m.client().Ask(m.t.Context(), metadata.Query{Caller: admin, Summary: &struct{}{}})
	must(m.t, err)
	return a.Summary
}

func TestWaitingCommandsShareEntriesAndBadOnesSpoilNone(t *testing.T) {
	withMasters(t, func(t *testing.T, leader, _, _ *master) {
		bad := []metadata.Command{
			{},
			{Caller: admin, Bucket: bucket, DeleteBucket: &struct{}{}, PutObject: &metadata.PutObject{}},
			put(strings.Repeat("k", metadata.MaxCommandSize), 1000, metadata.Condition{}),
		}
		before := leader.summary().Index
		var all sync.WaitGroup
		for i := range 200 {
			all.Go(func() {
				if err := leader.do(put(fmt.Sprint(i), i+1, metadata.Condition{})); err != nil {
					t.Error(err)
				}
			})
		}
		for i, c := range bad {
			all.Go(func() {
				if err := leader.do(c); s3error.CodeOf(err) == "" {
					t.Errorf("bad command %d: %v", i, err)
				}
			})
		}
		all.Wait()
		if s := leader.summary(); s.Usage.Objects != 200 || s.Index-before > 10 {
			t.Errorf("%d objects in %d entries", s.Usage.Objects, s.Index-before)
		}
	})
}

func TestTheQueueAndItsEntriesAreBounded(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ size, queued, inEntry int }{
		{10, maxQueueCommands, maxEntryCommands},
		{maxEntryBytes / 4, 4 * maxQueueBytes / maxEntryBytes, 4},
		{2 * maxEntryBytes, maxQueueBytes / maxEntryBytes / 2, 1},
	} {
		var q queue
		command := make([]byte, c.size)
		add := func() error { return q.add(&proposal{ctx: t.Context(), command: command, done: make(chan struct{})}) }
		for range c.queued {
			must(t, add())
		}
		if err := finalError(add(), false); s3error.CodeOf(err) != s3error.SlowDown {
			t.Errorf("past %d commands of %d bytes: %v", c.queued, c.size, err)
		}
		if got := len(q.next(t.Context())); got != c.inEntry {
			t.Errorf("an entry has %d commands of %d bytes, want %d", got, c.size, c.inEntry)
		}
		must(t, add())
		left := q.waiting[0]
		q.close()
		<-left.done
		if !isUndelivered(left.err) || !isUndelivered(add()) {
			t.Errorf("after the term: %v", left.err)
		}
	}
}

func TestOnlyALargeEntryBeginsWhileAnotherIsUnderWay(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var q queue
		sizes := make(chan int, 1)
		go func() { sizes <- len(q.nextLarge(t.Context())) }()
		for range 4 {
			synctest.Wait()
			must(t, q.add(&proposal{ctx: t.Context(), command: make([]byte, largeEntryBytes/4)}))
		}
		if n := <-sizes; n != 4 {
			t.Errorf("the entry has %d commands, want 4", n)
		}
	})
}

func TestACommandWhoseSenderHasGivenUpGetsNoEntry(t *testing.T) {
	t.Parallel()
	var q queue
	gone, cancel := context.WithCancel(t.Context())
	cancel()
	wanted := &proposal{ctx: t.Context()}
	must(t, errors.Join(q.add(&proposal{ctx: gone}), q.add(wanted)))
	if batch := q.next(t.Context()); len(batch) != 1 || batch[0] != wanted {
		t.Errorf("the entry has %v", batch)
	}
}

func TestFullDisksRefuseNewDataButNoDeletion(t *testing.T) {
	withMasters(t, func(t *testing.T, _, second, third *master) {
		value := 0
		tryPut := func() error {
			must(t, third.do(remove("k"))) // makes the leader poll
			time.Sleep(3 * pollInterval)
			value++
			return third.do(put("k", value, metadata.Condition{}))
		}
		second.full.Store(true)
		must(t, tryPut())
		third.full.Store(true)
		wantError(t, tryPut(), volume.ErrNoSpace, second.addr(raftPort))
		must(t, third.do(remove("k")))
		time.Sleep(3 * pollInterval)
		second.full.Store(false)
		time.Sleep(3 * pollInterval)
		third.mustPut("k", 100)
		second.kill()
		wantError(t, tryPut(), volume.ErrNoSpace, third.addr(raftPort))
	})
}

func TestTheLeadLeavesAFullDisk(t *testing.T) {
	if testing.Short() {
		t.Skip("it writes for many times the shortest lead")
	}
	withMasters(t, func(t *testing.T, first, second, third *master) {
		// work writes for a while, and returns who has led, in order.
		work := func(write func(), d time.Duration) (leaders []*master) {
			for began := time.Now(); time.Since(began) < d; time.Sleep(pollInterval) {
				write()
				for _, m := range first.all {
					if m.member().Group().Leading() {
						leaders = append(leaders, m)
					}
				}
			}
			return slices.Compact(leaders)
		}
		value := 0
		putting := func() {
			value++
			second.mustPut("k", value)
		}
		deleting := func() { must(t, second.do(remove("k"))) }
		first.full.Store(true)
		led := work(putting, 4*minLead)
		if len(led) != 2 || led[0] != first {
			t.Fatalf("with one full disk, %d masters have led in turn", len(led))
		}
		last := map[*master]*master{second: third, third: second}[led[1]]
		led[1].full.Store(true)
		led = work(deleting, 4*minLead)
		if len(led) != 2 || led[1] != last {
			t.Fatalf("with two full disks, %d masters have led in turn, or the one with room does not", len(led))
		}
		last.full.Store(true)
		led = work(deleting, 4*minLead)
		if len(led) != 1 {
			t.Fatalf("with all disks full, %d masters have led in turn", len(led))
		}
		wantError(t, second.do(put("k", value+1, metadata.Condition{})), volume.ErrNoSpace, last.addr(raftPort))
	})
}

func TestTheFullDiskOfASoleMasterRefusesNewData(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := newHosts(func() []voter {
			return []voter{{"a:1", true, func(context.Context) (Health, error) { return Health{Full: true}, nil }}}
		})
		h.poll(t.Context())
		wantError(t, h.spaceError(), volume.ErrNoSpace, "master at a:1;")
		if better := h.betterLeaders(); len(better) > 0 {
			t.Errorf("it would hand over to %q", better)
		}
	})
}

func TestOneClockThatIsAheadDoesNotSetTheStoresTime(t *testing.T) {
	withMasters(t, func(t *testing.T, leader, second, third *master) {
		leader.skew.Store(int64(1000 * time.Hour))
		for i := range 2 {
			time.Sleep(5 * pollInterval)
			second.mustPut("k", i+1)
		}
		if off := second.summary().Now.Sub(third.member().opt.Clock.Host()); off.Abs() > 2*time.Second {
			t.Errorf("the store's time is off by %v", off)
		}
	})
}

func TestGarbageAgesWhileNothingIsWritten(t *testing.T) {
	withMasters(t, func(t *testing.T, leader, second, _ *master) {
		due := func() int {
			a, err := second.client().Ask(t.Context(), metadata.Query{Caller: admin, Garbage: &metadata.GarbagePage{MinAge: 5 * time.Second, Limit: 10}})
			must(t, err)
			return len(a.Garbage)
		}
		second.mustPut("k", 1)
		time.Sleep(time.Second)
		written := leader.member().Group().Applied()
		time.Sleep(5 * time.Second)
		due()
		if leader.member().Group().Applied() != written {
			t.Error("an idle store without garbage has written to its log")
		}
		must(t, second.do(remove("k")))
		if due() != 0 {
			t.Error("new garbage is due")
		}
		time.Sleep(7 * time.Second)
		if due() != 1 {
			t.Error("old garbage is not due")
		}
	})
}
