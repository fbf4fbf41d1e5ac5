package namesrole

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"weedd/cluster"
	"weedd/cluster/catalog"
	"weedd/cluster/names"
	"weedd/volume"
)

// leaderless is a catalog whose masters have no leader.
type leaderless struct {
	now     *catalog.Catalog
	masters []cluster.Node
}

func (c leaderless) Catalog() (*catalog.Catalog, <-chan struct{}) { return c.now, nil }
func (c leaderless) Masters() []cluster.Node                      { return c.masters }
func (c leaderless) Leader() (cluster.Node, bool)                 { return cluster.Node{}, false }
func (c leaderless) CatchUp(context.Context) error                { return volume.ErrNotLeader }

func (c leaderless) Propose(context.Context, catalog.Command) (catalog.Result, error) {
	return catalog.Result{}, volume.ErrNotLeader
}

func TestTheGatePassesOnlyAVersionThatTheCatalogHasRecorded(t *testing.T) {
	const next = names.FirstVersion + 1
	before := catalogAfter(t, catalog.FoundNames, catalog.OpenNames)
	after, _ := before.Apply(catalog.Command{Use: &catalog.Use{Version: next}})
	upgraded, old, unseen := cluster.Node{Version: next}, cluster.Node{Version: names.FirstVersion, MasterHTTP: "old:9333"}, cluster.Node{}
	for name, c := range map[string]struct {
		catalog leaderless
		want    error
		tooOld  bool
		waits   time.Duration
	}{
		"it is recorded, and a master is away": {catalog: leaderless{now: after, masters: []cluster.Node{upgraded, unseen}}},
		"a master is too old":                  {catalog: leaderless{now: before, masters: []cluster.Node{upgraded, old}}, want: volume.ErrUnavailable, tooOld: true},
		"no leader can record it":              {catalog: leaderless{now: before, masters: []cluster.Node{upgraded, upgraded}}, want: volume.ErrUnavailable, waits: time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g, began := gate{peers: &peers{catalog: c.catalog}, hold: func() time.Duration { return time.Minute }}, time.Now()
				err := g.pass(t.Context(), next)
				_, tooOld := errors.AsType[*cluster.UpgradeError](err)
				if !errors.Is(err, c.want) || tooOld != c.tooOld || time.Since(began) != c.waits {
					t.Errorf("after %v: %v", time.Since(began), err)
				}
			})
		})
	}
}

// refusing is the catalog of a leader that has not seen all masters with a version.
type refusing struct{ leaderless }

func (refusing) Propose(_ context.Context, cmd catalog.Command) (catalog.Result, error) {
	return catalog.Result{}, &cluster.UpgradeError{Version: cmd.Version(), Masters: []string{"away:9333"}, Unseen: []string{"away:9333"}}
}

func TestTheLeaderTellsTheGateWhichMasterItWaitsFor(t *testing.T) {
	resp, err := serveUse(t.Context(), refusing{}, &catalog.Use{Version: 9})
	if err != nil || resp.Waits == nil || resp.Waits.Version != 9 || len(resp.Waits.Unseen) != 1 {
		t.Errorf("%+v, %v", resp, err)
	}
}
