package collector_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/upkeep/collector"
	"weedd/volume"
	"weedd/volume/needle"
)

func amount(blobs int64) collector.Amount {
	return collector.Amount{Blobs: blobs, Bytes: blobs * blobSize}
}

// raiseFloor puts all blobs below the floor.
func (l *lab) raiseFloor() {
	for range 2 {
		l.must(metadata.Command{NoteCeiling: &metadata.NoteCeiling{Ceiling: l.volumes.ceiling}})
		l.pass(time.Second)
	}
}

func TestCheckSortsAllBlobs(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		large := l.put("large", l.storeMany(2, 2500))
		small := l.put("small", l.store(1, 3, 5))
		l.discard(l.store(1, 2))
		l.store(1, 2, 2)
		l.raiseFloor()
		l.store(5)
		delete(l.volumes.files[2], large[2100].ID.Key)
		delete(l.volumes.files, 3)
		l.volumes.files[5][small[2].ID.Key] = needle.LostSize
		l.metadata.asked = func(metadata.Query) { time.Sleep(time.Second) } // so that there are many steps
		got := l.walk(collector.CheckingMetadata)
		want := collector.Counts{Named: amount(2503), Missing: amount(3), Garbage: amount(2), Orphans: amount(3), Young: amount(1)}
		missing := []collector.Missing{
			{Bucket: "photos", Key: "large", Blob: large[2100].ID.String(), Size: blobSize},
			{Bucket: "photos", Key: "small", Blob: small[1].ID.String(), Size: blobSize},
			{Bucket: "photos", Key: "small", Blob: small[2].ID.String(), Size: blobSize},
		}
		if got.Counts != want || !slices.Equal(got.Missing, missing) || got.Skipped != nil {
			t.Errorf("got %+v", got)
		}
	})
}

func TestCheckNamesTheObjectOfADamagedBlob(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		blob := l.put("a", l.store(1, 1))[1].ID
		l.volumes.damaged = map[volume.FileID]bool{{Volume: 1, Key: blob.Key}: true}
		want := []collector.Missing{{Bucket: "photos", Key: "a", Blob: blob.String(), Size: blobSize}}
		if got := l.walk(collector.CheckingMetadata); !slices.Equal(got.Missing, want) {
			t.Errorf("got %+v", got)
		}
	})
}

func TestCheckSkipsAVolumeThatFails(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.put("a", l.store(1, 2))
		l.volumes.fails[1] = volume.ErrUnavailable
		got := l.walk(collector.CheckingMetadata)
		if got.Counts != (collector.Counts{Named: amount(1)}) || len(got.Skipped) != 2 || got.Skipped[0].Volume != 1 || got.Skipped[1].Volume != 1 {
			t.Errorf("got %+v", got)
		}
		l.metadata.refuses = func(metadata.Query) bool { return true }
		for phase, want := range map[collector.Phase]error{collector.CheckingMetadata: volume.ErrUnavailable, collector.CheckingBlobs: volume.ErrUnavailable, "": volume.ErrBadRequest} {
			if _, err := l.Step(t.Context(), collector.Cursor{Phase: phase}); !errors.Is(err, want) {
				t.Errorf("phase %q without metadata: %v", phase, err)
			}
		}
	})
}

func TestAnObjectThatIsDeletedDuringTheCheckIsNotMissing(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.put("a", l.store(1))
		l.metadata.asked = func(metadata.Query) {
			l.remove("a")
			clear(l.volumes.files[1])
		}
		if got := l.walk(collector.CheckingMetadata); got.Counts != (collector.Counts{Named: amount(1)}) {
			t.Errorf("got %+v", got)
		}
	})
}

func TestGarbageThatIsCollectedDuringTheCheckIsNoOrphan(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.discard(l.store(1))
		l.raiseFloor()
		l.volumes.listed = func() { l.run(garbageAfter + time.Minute) }
		if got := l.walk(collector.CheckingBlobs); got.Counts != (collector.Counts{}) {
			t.Errorf("got %+v", got)
		}
	})
}

// catalogOf is a master whose only volume, 1, is in that collection. Its primary is on node a.
type catalogOf struct {
	collector.Master
	collection string
}

func (c catalogOf) Lookup(_ context.Context, id volume.ID, collection string) ([]volume.Node, error) {
	if id != 1 || collection != "" && collection != c.collection {
		return nil, volume.ErrNoVolume
	}
	return []volume.Node{{ID: "b"}, {ID: "a"}}, nil
}

func (c catalogOf) Locate(context.Context, volume.ID) (volume.Entry, []volume.Node, bool) {
	return volume.Entry{Primary: "a"}, []volume.Node{{ID: "b"}, {ID: "a"}}, true
}

func TestOnlyTheCatalogSaysThatAVolumeIsGone(t *testing.T) {
	t.Parallel()
	for collection, wantGone := range map[string]bool{"ours": false, "photos": true} {
		var asked []volume.NodeID
		c := collector.Collection{Name: "ours", Master: catalogOf{collection: collection},
			DeleteAt: func(_ context.Context, n volume.Node, _ volume.Deletions) ([]volume.Deleted, error) {
				asked = append(asked, n.ID)
				return nil, volume.ErrNoVolume
			}}
		_, err := c.Delete(t.Context(), volume.Deletions{Volume: 1})
		if err == nil || errors.Is(err, volume.ErrNoVolume) != wantGone || slices.Equal(asked, []volume.NodeID{"a"}) == wantGone {
			t.Errorf("a volume of collection %s: %v; nodes %v were asked", collection, err, asked)
		}
	}
}

func TestAnAcceptedLossStaysListedAndHidesNoOther(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.put("many", l.storeMany(1, metadata.MaxPage+1))
		later := l.put("later", l.store(2))
		l.volumes.change(func() { delete(l.volumes.files, 1) })
		if got := l.walk(collector.Accepting).Counts; got.Accepted.Blobs != metadata.MaxPage+1 || got.Missing.Blobs != 0 {
			t.Errorf("accepting: %+v", got)
		}
		l.volumes.change(func() { delete(l.volumes.files[2], later[0].ID.Key) })
		got := l.walk(collector.CheckingMetadata)
		if c := got.Counts; c.Accepted.Blobs != metadata.MaxPage+1 || c.Missing.Blobs != 1 || len(got.Missing) != metadata.MaxPage+2 || l.summary().Usage.Objects != 2 {
			t.Errorf("after another loss: %+v, %d listed", c, len(got.Missing))
		}
	})
}

func TestForeseeingListsTheNamedBlobsOfOneVolume(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.put("all", l.store(1, 2, 3))
		l.discard(l.store(2))
		l.volumes.fails[2] = volume.ErrUnavailable
		step, err := l.Step(t.Context(), collector.Cursor{Phase: collector.Foreseeing, Volume: 2})
		if err != nil || len(step.Missing) != 1 || step.Missing[0].Key != "all" || step.Next != nil {
			t.Errorf("%+v, %v", step, err)
		}
	})
}

func TestAVolumeWithTrashIsNotVacant(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		wantVacant := func(want bool) {
			t.Helper()
			if got, err := (collector.Store{Metadata: l.metadata, Volumes: l.volumes}).HasOnlyGarbage(t.Context(), 1); got != want || err != nil {
				t.Errorf("it has only garbage: %t, %v", got, err)
			}
		}
		l.must(metadata.Command{ChangeTrash: &metadata.ChangeTrash{KeepFor: new(time.Hour)}})
		l.put("cat", l.store(1))
		l.remove("cat")
		wantVacant(false)
		l.must(metadata.Command{Bucket: photos, ChangeTrash: &metadata.ChangeTrash{Empty: &metadata.TrashPage{}}})
		wantVacant(true)
	})
}
