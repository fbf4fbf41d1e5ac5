package feed

import (
	"fmt"
	"testing"
	"time"

	"weedd/daemon/s3/metadata"
)

func changeIn(bucket string, i int, key string) metadata.Change {
	c := change(i, key)
	c.Bucket = bucket
	return c
}

// rejectAll adds rows of the bucket scratch, and rejects those that get a lane.
func rejectAll(t *testing.T, s *schedule, count, keys int, now time.Time) {
	for i := range count {
		if !s.hasRoom() {
			t.Fatalf("the feed is not read beyond row %d", i)
		}
		s.add(changeIn("scratch", i, fmt.Sprint(i%keys)))
		if l := s.next(now); l != nil {
			s.fail(l, errRefused, now)
		}
	}
}

func TestRejectedEventsOfOneBucketStopNoOther(t *testing.T) {
	before, s, now := heapInUse(), newSchedule(metadata.Webhook), time.Now()
	room, _ := leaveRoom(s)
	rows := 5 * room
	rejectAll(t, s, rows, room+500, now)
	if used := heapInUse() - before; used > 40<<20 {
		t.Errorf("%d rows take %d MiB", rows, used>>20)
	}
	s.add(changeIn("photos", rows, "cat"))
	cat := s.next(now)
	if cat == nil || cat.first.Key != "cat" {
		t.Fatalf("the next lane is %+v", cat)
	}
	for failures := range 10 { // its repeats wait neither for the others' pauses, nor for those that are due
		s.fail(cat, errAway, now)
		now = now.Add(maxKeyPause)
		if l := s.next(now); l != cat {
			s.fail(l, errRefused, now)
			if s.next(now) != cat {
				t.Fatalf("after %d failures it is not tried again in time", failures+1)
			}
		}
	}
}

func TestParkedEventsArriveInOrder(t *testing.T) {
	s, now := newSchedule(metadata.Webhook), time.Now()
	room, free := leaveRoom(s)
	keys, rows := room+500, 2*room+2000
	rejectAll(t, s, rows, keys, now)
	now = now.Add(time.Hour)
	seen := map[metadata.Sequencer]bool{}
	for l := s.next(now); l != nil; l = s.next(now) {
		var i int
		if _, err := fmt.Sscanf(string(l.rows[0]), "%X", &i); err != nil || l.rows[0] != change(i, "").Sequencer || i >= keys && !seen[change(i-keys, "").Sequencer] {
			t.Fatalf("row %s comes too early, or is unknown: %v", l.rows[0], err)
		}
		seen[l.rows[0]] = true
		s.succeed(l, now)
	}
	free()
	if len(seen) != rows || len(s.lanes)+len(s.sources)+len(s.troubled)+s.failing != 0 {
		t.Errorf("%d of %d rows were sent, and %d lanes are left", len(seen), rows, len(s.lanes))
	}
}
