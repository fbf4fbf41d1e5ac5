package collector_test

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"weedd/cluster"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/upkeep/collector"
	"weedd/volume"
	"weedd/volume/blobpeer"
)

// watchLab runs a Watcher on the volumes of a lab, and plays the leading master.
type watchLab struct {
	lacksTrash bool // is expected
	*fakeVolumes
	*lab
	watcher  collector.Watcher
	doubt    string
	epochs   map[volume.ID]volume.Epoch
	decided  cluster.Signal
	listings atomic.Int64
	accepted int64 // the blobs that expectLost expects as such

	hasOneCopy   bool // so has each volume, and it is full
	entriesError error
}

func (w *watchLab) Doubt(ctx context.Context) (doubt string, damaged map[volume.FileID]bool, _ error) {
	w.change(func() { doubt, damaged = w.doubt, w.damaged })
	return doubt, damaged, nil
}

func (w *watchLab) Entries(context.Context) (entries map[volume.ID]volume.Entry, err error) {
	entries = map[volume.ID]volume.Entry{}
	w.change(func() {
		for id := range w.files {
			e := volume.Entry{Epoch: 1 + w.epochs[id], State: volume.StateOpen}
			if w.hasOneCopy {
				e.State, e.InSync = volume.StateFull, make([]volume.Holder, 1)
			}
			entries[id] = e
		}
		err = w.entriesError
	})
	return entries, err
}

func (w *watchLab) Keys(ctx context.Context, id volume.ID, from volume.Key) (blobpeer.KeyPage, error) {
	w.listings.Add(1)
	return w.fakeVolumes.Keys(ctx, id, from)
}

func startWatching(l *lab) *watchLab {
	w := &watchLab{fakeVolumes: l.volumes, lab: l, doubt: "a", epochs: map[volume.ID]volume.Epoch{}}
	var running sync.WaitGroup
	running.Go(func() { w.watcher.Run(l.t.Context(), l.metadata, w, w.decided.Wait, slog.New(slog.DiscardHandler)) })
	l.t.Cleanup(running.Wait)
	return w
}

// decide makes a change that raises the doubt.
func (w *watchLab) decide(change func()) {
	w.change(func() { change(); w.doubt += "a" })
	w.decided.Raise()
}

func (w *watchLab) expectLost(within time.Duration, objects int, blobs int64, when string) {
	w.t.Helper()
	w.pass(within)
	want := cluster.S3Loss{Objects: objects, Blobs: blobs, Bytes: blobs * blobSize, Accepted: w.accepted, InTrash: w.lacksTrash, Known: true, Checked: w.doubt}
	if got := *w.watcher.Loss(); got != want {
		w.t.Fatalf("%s: %+v, want %+v", when, got, want)
	}
}

func TestTheWatcherFollowsEachKindOfLossAndItsEnd(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.put("before", l.storeMany(1, metadata.MaxPage+1))
		l.put("forgotten", l.store(2, 4))
		promoted, damaged, garbage := l.put("promoted", l.store(3)), l.put("damaged", l.store(4)), l.discard(l.store(3))
		delete(l.volumes.files, 1)
		w := startWatching(l)
		w.expectLost(0, 1, metadata.MaxPage+1, "at the start of a term")
		l.remove("before")
		w.expectLost(3*time.Second, 0, 0, "after a deletion")

		w.listings.Store(0)
		w.decide(func() { delete(w.files, 2) })
		w.expectLost(time.Second, 1, 1, "after forget")
		if n := w.listings.Load(); n != 1 {
			t.Errorf("%d listings for one volume", n)
		}
		w.decide(func() {
			delete(w.files[3], promoted[0].ID.Key)
			delete(w.files[3], garbage[0].ID.Key)
			w.epochs[3]++
		})
		w.expectLost(time.Second, 2, 2, "after promote")
		l.walk(collector.Accepting)
		w.accepted = 2
		w.expectLost(3*time.Second, 0, 0, "after the loss was accepted")
		l.remove("promoted")
		w.accepted = 1
		w.expectLost(11*time.Minute, 0, 0, "after the deletion of such an object")

		w.decide(func() { w.damaged = map[volume.FileID]bool{{Volume: 4, Key: damaged[0].ID.Key}: true} })
		w.expectLost(time.Second, 1, 1, "with damage")
		w.decide(func() { w.damaged = nil })
		w.expectLost(time.Second, 0, 0, "after its repair")
	})
}

func TestAnObjectThatLacksBlobsInSeveralVolumesCountsOnce(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.put("spread", l.store(1, 2))
		l.put("other", l.store(2))
		clear(l.volumes.files)
		startWatching(l).expectLost(0, 2, 3, "without any volume")
	})
}

func TestAVolumeThatCannotBeListedLeavesTheLossUnknown(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.put("object", l.store(1, 2))
		l.volumes.fails[1] = volume.ErrUnavailable
		delete(l.volumes.files, 2)
		w := startWatching(l)
		w.pass(time.Minute)
		if got := w.watcher.Loss(); got.Known || got.Blobs != 1 {
			t.Errorf("%+v", got)
		}
		w.change(func() { delete(w.fails, 1) })
		w.expectLost(3*time.Second, 1, 1, "once it can be listed")
	})
}

func TestTheWatcherOfAnIdleStoreScansAndWritesNothing(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.put("object", l.store(1, 2))
		delete(l.volumes.files, 2)
		w := startWatching(l)
		w.expectLost(time.Minute, 1, 1, "at first")
		w.listings.Store(0)
		w.decided.Raise()
		w.expectLost(2*time.Hour, 1, 1, "later")
		if listings, writes := w.listings.Load(), l.metadata.writes.Load(); listings+writes > 0 {
			t.Errorf("%d listings, %d writes", listings, writes)
		}
	})
}

func TestALostBlobThatGetsItsRowSoonAfterTheCheckIsFoundSoon(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.put("early", l.store(1))
		underWay := l.store(1)
		w := startWatching(l)
		w.expectLost(time.Minute, 0, 0, "at first")
		w.decide(func() { delete(w.files[1], underWay[0].ID.Key); w.epochs[1]++ })
		w.expectLost(time.Second, 0, 0, "after the loss")
		l.put("late", underWay)
		w.expectLost(30*time.Second, 1, 1, "after the upload")
	})
}

func TestAVolumeWithOneCopyIsCheckedAfterADoubtHoweverLate(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		blobs := l.put("object", l.store(1))
		w := startWatching(l)
		w.change(func() { w.hasOneCopy = true })
		w.expectLost(time.Minute, 0, 0, "at first")
		w.decide(func() { delete(w.files[1], blobs[0].ID.Key); w.entriesError = volume.ErrUnavailable })
		w.pass(time.Minute)
		w.change(func() { w.entriesError = nil })
		w.expectLost(3*time.Second, 1, 1, "once the volumes can be listed")
	})
}

func TestALostBlobThatGetsItsRowLaterIsFoundWhenTheFloorRises(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		underWay := l.store(1)
		delete(l.volumes.files, 1)
		w := startWatching(l)
		w.expectLost(time.Minute, 0, 0, "at first")
		l.put("late", underWay)
		for range 2 {
			l.must(metadata.Command{NoteCeiling: &metadata.NoteCeiling{Ceiling: 2}})
		}
		w.expectLost(2*time.Hour, 1, 1, "after the floor has risen")
	})
}

func TestLostTrashIsALossOnceItHasReturned(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.must(metadata.Command{ChangeTrash: &metadata.ChangeTrash{KeepFor: new(time.Hour)}})
		l.put("lost", l.store(1))
		l.put("kept", l.store(2))
		l.remove("lost")
		l.remove("kept")
		delete(l.volumes.files, 1)
		w := startWatching(l)
		w.lacksTrash = true
		w.expectLost(time.Minute, 0, 0, "while it is in the trash")
		want := collector.Counts{Trash: collector.Amount{Blobs: 2, Bytes: 2 * blobSize}, MissingTrash: collector.Amount{Blobs: 1, Bytes: blobSize}}
		if got := l.walk(collector.CheckingMetadata); got.Counts != want || len(got.Missing) > 0 {
			t.Errorf("the check has found %+v", got)
		}

		a, err := l.metadata.Ask(t.Context(), metadata.Query{Caller: metadata.Caller{Admin: true}, Bucket: photos, ListTrash: &metadata.TrashPage{}})
		if err != nil {
			t.Fatal(err)
		}
		back := &metadata.ReturnVersions{Items: []metadata.Return{{Key: "lost", From: a.Trashed[1].Ref}}}
		l.must(metadata.Command{Bucket: photos, UndoableTo: time.Now().Add(-time.Second), ReturnVersions: back})
		w.lacksTrash = false
		w.expectLost(15*time.Second, 1, 1, "after a rewind")
	})
}

func TestLostTrashIsForgottenOnceItIsErased(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.must(metadata.Command{ChangeTrash: &metadata.ChangeTrash{KeepFor: new(time.Hour)}})
		l.put("lost", l.store(1))
		l.remove("lost")
		delete(l.volumes.files, 1)
		w := startWatching(l)
		w.lacksTrash = true
		w.expectLost(time.Minute, 0, 0, "while it is in the trash")
		l.must(metadata.Command{Bucket: photos, ChangeTrash: &metadata.ChangeTrash{Empty: &metadata.EmptyTrash{}}})
		w.lacksTrash = false
		w.expectLost(15*time.Second, 0, 0, "after it was erased")
	})
}
