package feed

import (
	"fmt"
	"runtime"
	"testing"
	"time"

	"weedd/daemon/s3/metadata"
)

func change(i int, key string) metadata.Change {
	return metadata.Change{Sequencer: metadata.Sequencer(fmt.Sprintf("%032X", i)), Bucket: "photos", Key: key, Version: metadata.VersionID(fmt.Sprint(i))}
}

// startAll returns the lanes that may be sent now.
func startAll(s *schedule) (started []*lane) {
	for l := s.next(time.Now()); l != nil; l = s.next(time.Now()) {
		started = append(started, l)
	}
	return started
}

// leaveRoom returns how many lanes s has room for. Under -short it takes up all but a few, which is quicker than making them.
// free gives those back.
func leaveRoom(s *schedule) (room int, free func()) {
	room = share(maxLanes, 2000)
	taken := uint64(maxLanes - room)
	for key := range taken {
		s.lanes[key] = nil
	}
	return room, func() {
		for key := range taken {
			delete(s.lanes, key)
		}
	}
}

func heapInUse() int64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

func TestLongQueueOfOneKeyIsPassedInLittleMemory(t *testing.T) {
	const rows = 100_000
	before, s := heapInUse(), newSchedule(metadata.Webhook)
	for i := range rows {
		s.add(change(i, "hot"))
	}
	if each := (heapInUse() - before) / rows; each > 64 || !s.hasRoom() {
		t.Fatalf("a row takes %d bytes; room for more: %v", each, s.hasRoom())
	}
	s.add(change(rows, "other"))
	if started := startAll(s); len(started) != 2 || started[1].first.Key != "other" {
		t.Errorf("%d lanes have started", len(started))
	}
}

func TestRejectedKeysTakeBoundedMemory(t *testing.T) {
	before, s, now := heapInUse(), newSchedule(metadata.Mirror), time.Now()
	room, _ := leaveRoom(s)
	for i := 0; s.hasRoom() && i < metadata.MaxBacklog; i++ {
		s.add(change(i, fmt.Sprintf("%0200d", i)))
		s.fail(s.next(now), errRefused, now)
	}
	if used := heapInUse() - before; used > 24<<20 || s.failing != room {
		t.Errorf("%d keys take %d MiB", s.failing, used>>20)
	}
}

func TestLargeObjectsTakeFewSlots(t *testing.T) {
	for kind, want := range map[metadata.TargetKind]int{metadata.Mirror: copySlots[large] + 1, metadata.Webhook: 12} {
		s := newSchedule(kind)
		for i, key := range numbered("large", 100) {
			c := change(i, key)
			c.Size = 1 << 30
			s.add(c)
		}
		s.add(change(metadata.MaxBacklog, "small"))
		if got := len(startAll(s)); got != want {
			t.Errorf("a %s gets %d attempts at once, want %d", kind, got, want)
		}
	}
}

func TestOnlyAReplicaGetsTheVersionsOfAKeyAtOnce(t *testing.T) {
	for kind, want := range map[metadata.TargetKind]int{metadata.Webhook: 1, metadata.Mirror: 1, metadata.Replica: 2} {
		s := newSchedule(kind)
		s.add(change(1, "key"))
		s.add(change(2, "key"))
		if got := len(startAll(s)); got != want {
			t.Errorf("a %s gets %d attempts at once, want %d", kind, got, want)
		}
	}
}

func TestOnlyAClientsChangeReplacesAnother(t *testing.T) {
	s, put := newSchedule(metadata.Mirror), metadata.CreatedByPut
	for i, event := range []metadata.Event{put, put, metadata.Removed, metadata.Requeued, put, metadata.Unwanted, put} {
		c, want := change(i, "key"), metadata.Sequencer("")
		c.Event = event
		if event == metadata.Removed {
			want = change(i-1, "key").Sequencer
		}
		if got := s.add(c); got != want {
			t.Errorf("change %d replaces %q, want %q", i, got, want)
		}
	}
}
