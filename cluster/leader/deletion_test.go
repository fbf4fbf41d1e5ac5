package leader_test

import (
	"errors"
	"sync"
	"testing"
	"time"

	"weedd/cluster/leader"
	"weedd/volume"
)

// A master's request for a volume outlives the upload that has caused it.
func TestAGrowthUnderWayDoesNotBringADeletedCollectionBack(t *testing.T) {
	in(t, func(t *testing.T) {
		l := newLab(t, "a")
		l.grow(volume.Spec{Collection: "old"})
		l.elect() // a new leader waits for more servers
		req := leader.GrowRequest{Spec: volume.Spec{Collection: "old", Placement: 1}}
		var growth sync.WaitGroup
		growth.Go(func() {
			if es, err := l.current().Grow(t.Context(), req); len(es) > 0 || err != nil {
				t.Errorf("the earlier request got %v, %v", es, err)
			}
		})
		time.Sleep(time.Second)
		if _, err := l.current().DeleteCollection(t.Context(), "old"); err != nil {
			t.Error(err)
		}
		l.start("b")
		growth.Wait()
		time.Sleep(5 * time.Second)
		if len(l.cat().Volumes()) > 0 {
			t.Errorf("the collection is back: %v", l.cat().Volumes())
		}
		if es, err := l.current().Grow(t.Context(), req); len(es) == 0 {
			t.Errorf("a later request got no volume: %v", err)
		}
	})
}

func TestACollectionIsNotDeletedWithoutItsForgottenVolume(t *testing.T) {
	in(t, func(t *testing.T) {
		l := grown(t, 0, "a")
		l.grow(volume.Spec{Collection: "other"})
		l.inherit("a", 900)
		if _, err := l.current().DeleteCollection(t.Context(), ""); !errors.Is(err, volume.ErrBadRequest) || l.cat().Deleted(1) {
			t.Errorf("the deletion ends with %v", err)
		}
		if _, err := l.current().DeleteCollection(t.Context(), "other"); err != nil {
			t.Error(err)
		}
	})
}
