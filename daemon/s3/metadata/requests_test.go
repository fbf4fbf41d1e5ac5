package metadata_test

import (
	"bytes"
	"errors"
	"fmt"
	"testing"
	"time"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
	"weedd/volume"
)

func (l *lab) rowsOf(table byte) (count int) {
	for _, row := range rows(l.table) {
		if row[0][0] == table {
			count++
		}
	}
	return count
}

func TestARepeatedCommandGetsItsFirstOutcome(t *testing.T) {
	l := newLab(t)
	create := metadata.Condition{IfNoneMatch: "*"}
	won, lost := l.stamp(l.putIf("k", l.content(1), create)), l.stamp(l.putIf("k", l.content(2), create))
	first := l.apply(won, lost, won)
	equal(t, first[2], first[0])
	l.must(l.delete("k"))
	l.must(collected(l.garbage()...))
	for range 4 {
		l.pass(time.Minute)
		equal(t, l.apply(won, lost), first[:2])
	}
	equal(t, l.summary().Usage, metadata.Usage{})
	equal(t, l.garbage(), nil)
}

func TestAForgottenCommandChangesNothing(t *testing.T) {
	l := newLab(t)
	done, late := l.stamp(l.put("k", l.content(1))), l.stamp(l.put("late", l.content(1)))
	l.apply(done)
	l.pass(5 * time.Minute)
	l.pass(5 * time.Minute)
	equal(t, l.rowsOf('q'), 0)
	before := rows(l.table)[1:] // without the state
	for _, outcome := range l.apply(done, late) {
		equal(t, errors.Is(outcome.Err(), volume.ErrOutcomeUnknown), true)
	}
	equal(t, rows(l.table)[1:], before)
}

func TestAPauseForgetsNoCommandInFlight(t *testing.T) {
	l := newLab(t)
	for range 3 {
		a, b := l.stamp(l.put("a", l.content(1))), l.stamp(l.put("b", l.content(1)))
		l.now = l.now.Add(24 * time.Hour)
		wantCode(t, l.apply(a)[0].Err(), "")
		wantCode(t, l.apply(b)[0].Err(), "")
	}
}

func TestForgettingIsSpreadOverEntriesAndCrossesNoTombstones(t *testing.T) {
	l := newLab(t)
	var burst []metadata.Command
	for i := range 1000 {
		burst = append(burst, l.delete(fmt.Sprint(i)))
	}
	l.metered(burst...)
	l.pass(5 * time.Minute)
	l.now = l.now.Add(5 * time.Minute)
	var from []byte
	for l.rowsOf('q') > 0 {
		m := l.metered()
		if m.reads > 300 || m.writes > 300 || len(m.scans) != 1 || bytes.Compare(m.scans[0], from) <= 0 {
			t.Fatalf("%d reads and %d writes; scans from %q after %q", m.reads, m.writes, m.scans, from)
		}
		from = m.scans[0]
	}
	equal(t, l.metered().reads, 1)
}

func TestAMisdirectedCommandChangesNothing(t *testing.T) {
	l := newLab(t)
	before := rows(l.table)[1:]
	otherStore, noID, future := l.stamp(l.put("k", l.content(1))), l.stamp(l.put("k", l.content(1))), l.stamp(l.put("k", l.content(1)))
	otherStore.Store, noID.Request, future.After = "other", metadata.RequestID{}, l.index+1
	outcomes := l.apply(otherStore, noID, future)
	wantCode(t, outcomes[0].Err(), s3error.ServiceUnavailable)
	wantCode(t, outcomes[1].Err(), s3error.InternalError)
	equal(t, outcomes[2].Unknown, true)
	equal(t, rows(l.table)[1:], before)

	two := l.delete("k")
	two.DeleteBucket = none
	l.expect(s3error.InternalError, two)
	l.expect(s3error.InternalError, metadata.Command{Caller: admin})
}

func TestAnEntryIsAppliedOnceAndOnlyToItsStore(t *testing.T) {
	l := newLab(t)
	before := rows(l.table)
	outcomes, err := metadata.Apply(l.table, l.index, l.entry(l.stamp(l.put("k", l.content(1)))))
	if outcomes != nil || err != nil {
		t.Errorf("an old entry gives %v, %v", outcomes, err)
	}
	if _, err := metadata.Apply(l.table, l.index+1, metadata.Entry{Store: "other"}); err == nil {
		t.Error("an entry of another store was applied")
	}
	equal(t, rows(l.table), before)
	applied, _ := metadata.Applied(l.table)
	equal(t, applied, l.index)
}

func TestTheStoresTimeNeverGoesBack(t *testing.T) {
	l := newLab(t)
	l.now = epoch.Add(-time.Hour)
	equal(t, l.must(l.put("k", l.content())).Object.Modified, epoch)
}
