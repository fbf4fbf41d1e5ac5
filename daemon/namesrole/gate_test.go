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
	"weedd/cluster/names/namestest"
	"weedd/cluster/names/policy"
	"weedd/cluster/names/s3error"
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
	before := catalogAfter(t, catalog.FoundMetadata, catalog.OpenMetadata)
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
				err := g.requireVersion(t.Context(), next)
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

// olderMetadata keeps the last command. Like a leader of the first version, it cannot read a referer.
type olderMetadata struct {
	names.Store
	sent *names.Command
}

func (s olderMetadata) Do(_ context.Context, c names.Command) (names.Result, error) {
	*s.sent = c
	return names.Result{}, nil
}

func (s olderMetadata) Ask(ctx context.Context, q names.Query) (names.Answer, error) {
	if q.Caller.Referer != "" || q.WithFolders || q.ForVisitor || q.WithMetadata || q.OnlyListable {
		return names.Answer{}, volume.ErrBadRequest
	}
	return s.Store.Ask(ctx, q)
}

func TestTheGateAsksForTheRevisionOnlyWhereItMattersAndAllKnowIt(t *testing.T) {
	const policy = `{"Statement": {"Effect": "Deny", "Principal": "*", "Action": "*", "Resource": "*", "Condition": {"Null": {"aws:Referer": true}}}}`
	store, admin, browser := namestest.New(), names.Caller{Admin: true}, names.Caller{Referer: "https://shop.example/"}
	open, guarded := names.BucketRef{Name: "open"}, names.BucketRef{Name: "guarded"}
	setPolicy := names.Command{Caller: admin, Bucket: guarded, UpdateBucket: &names.UpdateBucket{Policy: new(policy)}}
	for _, c := range []names.Command{{Caller: admin, Bucket: open, CreateBucket: &names.CreateBucket{}}, {Caller: admin, Bucket: guarded, CreateBucket: &names.CreateBucket{}}, setPolicy} {
		if _, err := store.Do(t.Context(), c); err != nil {
			t.Fatal(err)
		}
	}
	before := catalogAfter(t, catalog.FoundMetadata, catalog.OpenMetadata)
	after, _ := before.Apply(catalog.Command{Use: &catalog.Use{Version: names.RevisedVersion}})
	// A command that tries to record the version fails in the last cluster, which has no leader.
	clusters := []leaderless{{now: after}, {now: before, masters: []cluster.Node{{Version: names.FirstVersion}}}, {now: before}}
	put, take := &names.PutObject{Key: "k"}, &names.DeleteObjects{Objects: []names.Deletion{{Key: "k", Condition: names.Condition{IfMatch: "*"}}}}
	for name, c := range map[string]struct {
		command names.Command
		want    [3]uint8 // the version that is sent in each cluster; 0 for none
	}{
		"a plain write":              {names.Command{Bucket: guarded, PutObject: put}, [3]uint8{4, 3, 3}},
		"a referer without a policy": {names.Command{Caller: browser, Bucket: open, PutObject: put}, [3]uint8{4, 3, 3}},
		"a referer with a policy":    {names.Command{Caller: browser, Bucket: guarded, PutObject: put}, [3]uint8{4, 3, 0}},
		"a conditional deletion":     {names.Command{Bucket: open, DeleteObjects: take}, [3]uint8{4, 3, 0}},
		"a policy with a referer":    {setPolicy, [3]uint8{4, 0, 0}},
	} {
		synctest.Test(t, func(t *testing.T) {
			var got [3]uint8
			for i, cat := range clusters {
				var sent names.Command
				g := gate{olderMetadata{store, &sent}, &peers{catalog: cat}, func() time.Duration { return time.Second }}
				if _, err := g.Do(t.Context(), c.command); err == nil {
					got[i] = sent.Version()
				}
			}
			if got != c.want {
				t.Errorf("%s: versions %v, want %v", name, got, c.want)
			}
		})
	}
	for i, want := range []error{volume.ErrBadRequest, nil} {
		g := gate{Store: olderMetadata{Store: store}, peers: &peers{catalog: clusters[i]}}
		if _, err := g.Ask(t.Context(), names.Query{Caller: browser, Bucket: open, CORS: &struct{}{}}); !errors.Is(err, want) {
			t.Errorf("a query with a referer in cluster %d: %v, want %v", i, err, want)
		}
	}
}

func TestAnOlderLeaderListsBucketsWithoutFolders(t *testing.T) {
	g := gate{Store: olderMetadata{Store: namestest.New()}}
	if _, err := g.Ask(t.Context(), names.Query{Caller: names.Caller{Admin: true}, ListBuckets: &names.Page{}, WithFolders: true}); err != nil {
		t.Error(err)
	}
}

func TestAnOlderLeaderServesSitesButNoListingThatWouldBeWrong(t *testing.T) {
	g := gate{Store: olderMetadata{Store: namestest.New()}}
	for _, c := range []struct {
		query names.Query
		want  s3error.Code
	}{
		{names.Query{GetObject: &names.GetObject{Key: "k"}, ForVisitor: true}, s3error.NoSuchBucket},
		{names.Query{ListObjects: &names.Page{}, WithMetadata: true}, s3error.ServiceUnavailable},
		{names.Query{ListBuckets: &names.Page{}, OnlyListable: true}, s3error.ServiceUnavailable},
	} {
		if _, err := g.Ask(t.Context(), c.query); s3error.CodeOf(err) != c.want {
			t.Errorf("%+v: %v, want %s", c.query, err, c.want)
		}
	}
}

// askedLast is a store that notes its last query.
type askedLast struct {
	names.Store
	query names.Query
}

func (s *askedLast) Ask(_ context.Context, q names.Query) (names.Answer, error) {
	s.query = q
	return names.Answer{}, nil
}

func TestNotificationsAreAskedForAsAnOlderLeaderExpects(t *testing.T) {
	store := new(askedLast)
	g := gate{Store: store, peers: &peers{catalog: leaderless{now: catalogAfter(t, catalog.FoundMetadata, catalog.OpenMetadata)}}}
	_, err := g.Ask(t.Context(), names.Query{GetBucket: new(policy.GetBucketNotification)})
	if err != nil || *store.query.GetBucket != policy.ListBucket {
		t.Errorf("the leader is asked for %s: %v", *store.query.GetBucket, err)
	}
}

func TestNoSessionBeginsWhileAMasterIsTooOld(t *testing.T) {
	store := namestest.New()
	key, caller := store.AddKey("app")
	caller.Session = &names.Session{}
	mixed := leaderless{now: catalogAfter(t, catalog.FoundMetadata, catalog.OpenMetadata), masters: []cluster.Node{{Version: names.FirstVersion}}}
	g := gate{Store: store, peers: &peers{catalog: mixed}, hold: func() time.Duration { return time.Minute }}
	_, err := g.Ask(t.Context(), names.Query{Caller: caller, Secret: &key.AccessKey})
	if _, tooOld := errors.AsType[*cluster.UpgradeError](err); !tooOld {
		t.Errorf("got %v", err)
	}
}
