package metarole

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"weedd/cluster"
	"weedd/cluster/catalog"
	"weedd/daemon/s3/access/policy"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/metadata/metatest"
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
	const next = metadata.FirstVersion + 1
	before := catalogAfter(t, catalog.FoundMetadata, catalog.OpenMetadata)
	after, _ := before.Apply(catalog.Command{Use: &catalog.Use{Version: next}})
	upgraded, old, unseen := cluster.Node{Version: next}, cluster.Node{Version: metadata.FirstVersion, MasterHTTP: "old:9333"}, cluster.Node{}
	for name, c := range map[string]struct {
		catalog leaderless
		want    error
		tooOld  bool
		waits   time.Duration
	}{
		"it is recorded, and a master is down": {catalog: leaderless{now: after, masters: []cluster.Node{upgraded, unseen}}},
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
	return catalog.Result{}, &cluster.UpgradeError{Version: cmd.Version(), Masters: []string{"down:9333"}, Unseen: []string{"down:9333"}}
}

func TestTheLeaderTellsTheGateWhichMasterItWaitsFor(t *testing.T) {
	resp, err := serveUse(t.Context(), refusing{}, &catalog.Use{Version: 9})
	if err != nil || resp.Waits == nil || resp.Waits.Version != 9 || len(resp.Waits.Unseen) != 1 {
		t.Errorf("%+v, %v", resp, err)
	}
}

// olderMetadata keeps the last command. Like a leader of the first version, it cannot read a referer.
type olderMetadata struct {
	metadata.Store
	sent *metadata.Command
}

func (s olderMetadata) Do(_ context.Context, c metadata.Command) (metadata.Result, error) {
	*s.sent = c
	return metadata.Result{}, nil
}

func (s olderMetadata) Ask(ctx context.Context, q metadata.Query) (metadata.Answer, error) {
	if q.Caller.Referer != "" || q.WithFolders || q.ForVisitor || q.WithMetadata || q.OnlyListable {
		return metadata.Answer{}, volume.ErrBadRequest
	}
	return s.Store.Ask(ctx, q)
}

func TestTheGateAsksForTheRevisionOnlyWhereItMattersAndAllKnowIt(t *testing.T) {
	const policy = `{"Statement": {"Effect": "Deny", "Principal": "*", "Action": "*", "Resource": "*", "Condition": {"Null": {"aws:Referer": true}}}}`
	store, admin, browser := metatest.New(), metadata.Caller{Admin: true}, metadata.Caller{Referer: "https://shop.example/"}
	open, guarded := metadata.BucketRef{Name: "open"}, metadata.BucketRef{Name: "guarded"}
	setPolicy := metadata.Command{Caller: admin, Bucket: guarded, UpdateBucket: &metadata.UpdateBucket{Policy: new(policy)}}
	for _, c := range []metadata.Command{{Caller: admin, Bucket: open, CreateBucket: &metadata.CreateBucket{}}, {Caller: admin, Bucket: guarded, CreateBucket: &metadata.CreateBucket{}}, setPolicy} {
		if _, err := store.Do(t.Context(), c); err != nil {
			t.Fatal(err)
		}
	}
	before := catalogAfter(t, catalog.FoundMetadata, catalog.OpenMetadata)
	after, _ := before.Apply(catalog.Command{Use: &catalog.Use{Version: metadata.RevisedVersion}})
	// A command that tries to record the version fails in the last cluster, which has no leader.
	clusters := []leaderless{{now: after}, {now: before, masters: []cluster.Node{{Version: metadata.FirstVersion}}}, {now: before}}
	put, take := &metadata.PutObject{Key: "k"}, &metadata.DeleteObjects{Objects: []metadata.Deletion{{Key: "k", Condition: metadata.Condition{IfMatch: "*"}}}}
	for name, c := range map[string]struct {
		command metadata.Command
		want    [3]uint8 // the version that is sent in each cluster; 0 for none
	}{
		"a plain write":              {metadata.Command{Bucket: guarded, PutObject: put}, [3]uint8{4, 3, 3}},
		"a referer without a policy": {metadata.Command{Caller: browser, Bucket: open, PutObject: put}, [3]uint8{4, 3, 3}},
		"a referer with a policy":    {metadata.Command{Caller: browser, Bucket: guarded, PutObject: put}, [3]uint8{4, 3, 0}},
		"a conditional deletion":     {metadata.Command{Bucket: open, DeleteObjects: take}, [3]uint8{4, 3, 0}},
		"a policy with a referer":    {setPolicy, [3]uint8{4, 0, 0}},
	} {
		synctest.Test(t, func(t *testing.T) {
			var got [3]uint8
			for i, cat := range clusters {
				var sent metadata.Command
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
		if _, err := g.Ask(t.Context(), metadata.Query{Caller: browser, Bucket: open, CORS: &struct{}{}}); !errors.Is(err, want) {
			t.Errorf("a query with a referer in cluster %d: %v, want %v", i, err, want)
		}
	}
}

func TestAnOlderLeaderListsBucketsWithoutFolders(t *testing.T) {
	g := gate{Store: olderMetadata{Store: metatest.New()}}
	if _, err := g.Ask(t.Context(), metadata.Query{Caller: metadata.Caller{Admin: true}, ListBuckets: &metadata.Page{}, WithFolders: true}); err != nil {
		t.Error(err)
	}
}

func TestAnOlderLeaderServesSitesButNoListingThatWouldBeWrong(t *testing.T) {
	g := gate{Store: olderMetadata{Store: metatest.New()}}
	for _, c := range []struct {
		query metadata.Query
		want  s3error.Code
	}{
		{metadata.Query{GetObject: &metadata.GetObject{Key: "k"}, ForVisitor: true}, s3error.NoSuchBucket},
		{metadata.Query{ListObjects: &metadata.Page{}, WithMetadata: true}, s3error.ServiceUnavailable},
		{metadata.Query{ListBuckets: &metadata.Page{}, OnlyListable: true}, s3error.ServiceUnavailable},
	} {
		if _, err := g.Ask(t.Context(), c.query); s3error.CodeOf(err) != c.want {
			t.Errorf("%+v: %v, want %s", c.query, err, c.want)
		}
	}
}

// askedLast is a store that notes its last query.
type askedLast struct {
	metadata.Store
	query metadata.Query
}

func (s *askedLast) Ask(_ context.Context, q metadata.Query) (metadata.Answer, error) {
	s.query = q
	return metadata.Answer{}, nil
}

func TestNotificationsAreAskedForAsAnOlderLeaderExpects(t *testing.T) {
	store := new(askedLast)
	g := gate{Store: store, peers: &peers{catalog: leaderless{now: catalogAfter(t, catalog.FoundMetadata, catalog.OpenMetadata)}}}
	_, err := g.Ask(t.Context(), metadata.Query{GetBucket: new(policy.GetBucketNotification)})
	if err != nil || *store.query.GetBucket != policy.ListBucket {
		t.Errorf("the leader is asked for %s: %v", *store.query.GetBucket, err)
	}
}

func TestNoSessionBeginsWhileAMasterIsTooOld(t *testing.T) {
	store := metatest.New()
	key, caller := store.AddKey("app")
	caller.Session = &metadata.Session{}
	mixed := leaderless{now: catalogAfter(t, catalog.FoundMetadata, catalog.OpenMetadata), masters: []cluster.Node{{Version: metadata.FirstVersion}}}
	g := gate{Store: store, peers: &peers{catalog: mixed}, hold: func() time.Duration { return time.Minute }}
	_, err := g.Ask(t.Context(), metadata.Query{Caller: caller, Secret: &key.AccessKey})
	if _, tooOld := errors.AsType[*cluster.UpgradeError](err); !tooOld {
		t.Errorf("got %v", err)
	}
}

func TestTheGateKeepsAPolicyFromAMasterThatLacksItsAction(t *testing.T) {
	const action, later = "s3:GetBucketFuture", cluster.ProtocolVersion
	policy.Actions[action] = policy.ActionRow{Since: later, Class: policy.InspectsBucket, Lower: strings.ToLower(action)}
	defer delete(policy.Actions, action)
	document := `{"Statement": {"Effect": "Allow", "Principal": "*", "Action": "s3:GetBucketFuture", "Resource": "*"}}`
	command := metadata.Command{Bucket: metadata.BucketRef{Name: "photos"}, UpdateBucket: &metadata.UpdateBucket{Policy: &document}}
	before, _ := catalogAfter(t, catalog.FoundMetadata, catalog.OpenMetadata).Apply(catalog.Command{Use: &catalog.Use{Version: later - 1}})
	after, _ := before.Apply(catalog.Command{Use: &catalog.Use{Version: later}})
	var sent metadata.Command
	send := func(cat leaderless) error {
		_, err := gate{olderMetadata{sent: &sent}, &peers{catalog: cat}, func() time.Duration { return time.Second }}.Do(t.Context(), command)
		return err
	}

	err := send(leaderless{now: before, masters: []cluster.Node{{Version: later - 1}}})
	if waits, tooOld := errors.AsType[*cluster.UpgradeError](err); !tooOld || waits.Version != later || sent.UpdateBucket != nil {
		t.Errorf("with an older master: %v, and sent %+v", err, sent)
	}
	if err := send(leaderless{now: after}); err != nil || sent.PolicyVersion != later {
		t.Errorf("once all masters know it: %v, and sent %+v", err, sent)
	}
}
