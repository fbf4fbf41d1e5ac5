package catalog_test

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"weedd/cluster/catalog"
	"weedd/volume"
)

func taken(id volume.ID, epoch volume.Epoch, maxKey volume.Key) catalog.TakenVolume {
	return catalog.TakenVolume{MaxKey: maxKey, Entry: volume.Entry{Volume: id, State: volume.StateOpen, Epoch: epoch, Primary: "a", InSync: holders("a1")}}
}

func takeOver(volumes ...catalog.TakenVolume) catalog.Command {
	return catalog.Command{TakeOver: &catalog.TakeOver{Volumes: volumes, Clusters: []string{"lost"}}}
}

// Rule R26: everything that the lost masters may have given out or decided is left behind.
func TestATakeoverJumpsPastTheLostCluster(t *testing.T) {
	t.Parallel()
	super := volume.Placement(1)
	changed := taken(7, 9, 5000)
	changed.Entry.Spec, changed.Entry.Super, changed.Entry.Generation = volume.Spec{Collection: "c", Placement: 2}, &super, 3
	recovered := taken(8, 3<<16+5, 10) // three recoveries have raised its versions, too
	c, res := catalog.New().Apply(takeOver(changed, recovered))
	if res.Err != nil {
		t.Fatal(res.Err)
	}
	if c.Unused() || c.Ceiling() < 5000+1<<40 || c.MaxVolume() < 8+1<<20 {
		t.Errorf("keys from %d, volumes after %d", c.Ceiling(), c.MaxVolume())
	}
	e, _ := c.Volume(7)
	if e.Unsure || e.Epoch != 9+1<<16 || e.Version < 1<<32 || e.State != volume.StateOpen || e.Spec != changed.Entry.Spec || e.Made().Placement != super || e.Generation != 3 {
		t.Errorf("%+v", e)
	}
	again, res := catalog.New().Apply(takeOver(taken(7, e.Epoch, 5000)))
	if next, _ := again.Volume(7); res.Err != nil || next.Version < e.Version+1<<32 {
		t.Errorf("a second loss goes from version %d to %+v: %v", e.Version, next, res.Err)
	}
	if e, _ := c.Volume(8); e.Version < 4<<32 {
		t.Errorf("%+v", e)
	}
	back, err := catalog.Read(strings.NewReader(write(c)))
	if err != nil || write(back) != write(c) || !slices.Equal(back.Inherited().Clusters, []string{"lost"}) {
		t.Errorf("a snapshot reads back as %+v: %v", back, err)
	}
}

// Rule R1: masters keep their blocks of keys over a takeover.
func TestAVolumeThatIsTakenOverGetsNoKeysThatItMayHave(t *testing.T) {
	t.Parallel()
	keys := catalog.Command{Keys: &catalog.Keys{Count: 10}}
	used, _ := catalog.New().Apply(keys)
	heir, _ := catalog.New().Apply(takeOver(taken(1, 1, 100)))
	heir, _ = heir.Apply(keys)
	for name, tt := range map[string]struct {
		c      *catalog.Catalog
		maxKey volume.Key
		open   bool
	}{
		"a cluster that has given out keys": {used, 5, false},
		"a host that comes late":            {heir, 200, true},
		"one with keys that are in use":     {heir, heir.Ceiling() - 1, false},
		"keys that clients chose":           {catalog.New(), 1 << 63, false},
	} {
		c, res := tt.c.Apply(takeOver(taken(5, 1, tt.maxKey)))
		if res.Err != nil {
			t.Fatalf("%s: %v", name, res.Err)
		}
		if e, _ := c.Volume(5); (e.State == volume.StateOpen) != tt.open || e.Adopted() == tt.open {
			t.Errorf("%s: %+v", name, e)
		}
	}
}

func TestATakeoverIsRefusedAsAWhole(t *testing.T) {
	t.Parallel()
	c, _ := catalog.New().Apply(takeOver(taken(2, 1, 1), taken(3, 1, 1)))
	c, _ = c.Apply(catalog.Command{Delete: &catalog.Delete{Volumes: []volume.ID{3}}})
	headless := taken(4, 1, 1)
	headless.Entry.InSync = nil
	for name, tt := range map[string]struct {
		second catalog.TakenVolume
		err    error
	}{
		"a number in use":   {taken(2, 1, 1), volume.ErrExists},
		"a deleted number":  {taken(3, 1, 1), volume.ErrExists},
		"a number twice":    {taken(1, 1, 1), volume.ErrBadRequest},
		"the last number":   {taken(1<<32-1, 1, 1), volume.ErrBadRequest},
		"the last epoch":    {taken(4, 1<<63, 1), volume.ErrBadRequest},
		"without a primary": {headless, volume.ErrBadRequest},
	} {
		if next, res := c.Apply(takeOver(taken(1, 1, 1), tt.second)); !errors.Is(res.Err, tt.err) || write(next) != write(c) {
			t.Errorf("%s: %v", name, res.Err)
		}
	}
}
