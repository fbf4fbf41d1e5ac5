package master

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"weedd/cluster"
	"weedd/cluster/catalog"
	"weedd/volume"
)

// someMembers returns five volume servers: the first is down, and the second is not ready.
func someMembers() (members []cluster.Node) {
	for i := range 5 {
		id := fmt.Sprint(i)
		members = append(members, cluster.Node{ID: volume.NodeID(id), Roles: cluster.RoleVolume, VolumeHTTP: id + ":8080", Alive: i != 0, Ready: i > 1})
	}
	return members
}

// withRandomCommand creates, deletes or changes volumes on those members, and on an unknown node.
func withRandomCommand(cat *catalog.Catalog, rng *rand.Rand) *catalog.Catalog {
	var cmd catalog.Command
	switch e, ok := cat.Volume(volume.ID(rng.IntN(int(cat.MaxVolume()) + 1))); {
	case !ok || rng.IntN(6) == 0:
		v := catalog.NewVolume{Spec: volume.Spec{Collection: fmt.Sprint(rng.IntN(2)), Placement: 1}}
		for _, n := range rng.Perm(6)[:2] {
			v.Primary = volume.NodeID(fmt.Sprint(n))
			v.Holders = append(v.Holders, volume.Holder{Node: v.Primary, Copy: 1})
		}
		cmd.Grow = &catalog.Grow{Volumes: []catalog.NewVolume{v}}
	case rng.IntN(10) == 0:
		cmd.Delete = &catalog.Delete{Volumes: []volume.ID{e.Volume}}
	default:
		next, primary := *e, e.InSync[rng.IntN(len(e.InSync))]
		next.Primary, next.State = primary.Node, []volume.State{volume.StateOpen, volume.StateOpen, volume.StateFull}[rng.IntN(3)]
		if rng.IntN(6) == 0 {
			next.InSync = []volume.Holder{primary}
		}
		cmd.Change = &catalog.Batch{Changes: []catalog.Change{{Version: e.Version, Next: next}}}
	}
	cat, _ = cat.Apply(cmd)
	return cat
}

// plainLists computes what c lists from all entries of its catalog.
func plainLists(c *choices) (open map[volume.Spec][]primaryVolumes, unwritable map[volume.Spec][]*volume.Entry, places map[string]*Place) {
	open, unwritable, places = map[volume.Spec][]primaryVolumes{}, map[volume.Spec][]*volume.Entry{}, map[string]*Place{}
	var writable []*volume.Entry
	for _, e := range c.cat.Volumes() {
		if nodes, _ := c.holders(e, ""); e.State != volume.StateNew {
			for _, n := range nodes {
				places[n.URL] = cmp.Or(places[n.URL], &Place{Node: n})
				places[n.URL].Volumes = append(places[n.URL].Volumes, e.Volume)
			}
		}
		if e.State == volume.StateOpen && c.checkWritable(e) == nil {
			writable = append(writable, e)
		} else if e.State == volume.StateOpen {
			unwritable[e.Spec] = append(unwritable[e.Spec], e)
		}
	}
	slices.SortStableFunc(writable, func(a, b *volume.Entry) int {
		return cmp.Or(cmp.Compare(a.Primary, b.Primary), c.degradedRank(a)-c.degradedRank(b))
	})
	for _, e := range writable {
		lists := open[e.Spec]
		if len(lists) == 0 || lists[len(lists)-1].primary != e.Primary {
			lists = append(lists, primaryVolumes{primary: e.Primary})
		}
		lists[len(lists)-1].volumes = append(lists[len(lists)-1].volumes, e)
		open[e.Spec] = lists
	}
	return open, unwritable, places
}

func TestListsThatFollowChangesEqualThoseMadeFromAllEntries(t *testing.T) {
	t.Parallel()
	rng := rand.New(rand.NewPCG(3, 4))
	cat, members := catalog.New(), someMembers()
	c := newChoices(members, make(chan struct{})).withCatalog(cat)
	places := c.places(nil, Places{})
	check := func(what string, c *choices, p Places) {
		if open, unwritable, byURL := plainLists(c); !reflect.DeepEqual(c.open, open) || !reflect.DeepEqual(c.unwritable, unwritable) || !reflect.DeepEqual(p.ByURL, byURL) {
			t.Fatalf("%s: writable %v, want %v\nunwritable %v, want %v\nplaces %v, want %v", what, c.open, open, c.unwritable, unwritable, p.ByURL, byURL)
		}
	}
	for step := range 150 {
		old, oldPlaces := c, places
		for range 1 + rng.IntN(3) {
			cat = withRandomCommand(cat, rng)
		}
		if rng.IntN(20) == 0 {
			members = slices.Clone(members)
			members[rng.IntN(len(members))].Alive = rng.IntN(3) > 0
			c = newChoices(members, make(chan struct{}))
		}
		c = c.withCatalog(cat)
		places = c.places(old, oldPlaces)
		check(fmt.Sprint("step ", step), c, places)
		check(fmt.Sprint("what requests may still hold in step ", step), old, oldPlaces)
	}
}

func TestOneChangeCostsTheSameAllocationsInALargerCatalog(t *testing.T) {
	allocations := func(volumes int) float64 {
		v := catalog.NewVolume{Spec: volume.Spec{Placement: 1}, Primary: "2", Holders: []volume.Holder{{Node: "2", Copy: 1}, {Node: "3", Copy: 2}}}
		cat, grown := catalog.New().Apply(catalog.Command{Grow: &catalog.Grow{Volumes: slices.Repeat([]catalog.NewVolume{v}, volumes)}})
		var open catalog.Batch
		for _, e := range grown.Entries {
			next := *e
			next.State = volume.StateOpen
			open.Changes = append(open.Changes, catalog.Change{Version: e.Version, Next: next})
		}
		before, _ := cat.Apply(catalog.Command{Change: &catalog.Batch{Changes: open.Changes[1:]}})
		after, _ := before.Apply(catalog.Command{Change: &catalog.Batch{Changes: open.Changes[:1]}})
		old := newChoices(someMembers(), nil).withCatalog(before)
		places := old.places(nil, Places{})
		return testing.AllocsPerRun(5, func() { old.withCatalog(after).places(old, places) })
	}
	if small, large := allocations(20), allocations(1000); large > small+100 { // a pass over all volumes takes thousands
		t.Errorf("%v allocations with 20 volumes, %v with 1000", small, large)
	}
}
