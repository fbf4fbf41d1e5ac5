package restore

import (
	"context"
	"testing"
	"time"

	"weedd/cluster/names"
	"weedd/cluster/names/namestest"
)

// adminStore sends all as an admin, as the masters do for a restore.
type adminStore struct{ *namestest.Store }

func (s adminStore) Do(ctx context.Context, c names.Command) (names.Result, error) {
	c.Caller.Admin = true
	return s.Store.Do(ctx, c)
}

func (s adminStore) Ask(ctx context.Context, q names.Query) (names.Answer, error) {
	q.Caller.Admin = true
	return s.Store.Ask(ctx, q)
}

func TestARestoreGivesOnlyANewBucketTheSavedRole(t *testing.T) {
	store, ref := adminStore{namestest.New()}, names.BucketRef{Name: "photos"}
	accepted, promoted := names.ReplicaRole{Key: "london", Source: "s"}, names.ReplicaRole{Key: "london", Promoted: time.Unix(1, 0).UTC()}
	restore := func(overwrite bool, saved, want names.ReplicaRole) {
		t.Helper()
		r := &settingsRestore{store: store, selection: &ObjectSelection{}, opt: ObjectOptions{Overwrite: overwrite}, report: &ObjectReport{}}
		r.keys, r.namesakes = map[string]bool{"london": true, "rome": true}, map[string]bool{"rome": true}
		if _, err := r.restoreBucket(t.Context(), &names.Bucket{Name: ref.Name, Versioning: names.VersioningEnabled, Replica: saved}); err != nil {
			t.Fatal(err)
		}
		if a, _ := store.Ask(t.Context(), names.Query{Bucket: ref, Precheck: &names.Precheck{}}); a.Bucket.Replica != want {
			t.Errorf("the bucket has the role %+v, want %+v", a.Bucket.Replica, want)
		}
	}
	restore(false, accepted, accepted)
	restore(true, names.ReplicaRole{}, accepted)
	if _, err := store.Do(t.Context(), names.Command{Bucket: ref, UpdateBucket: &names.UpdateBucket{Replica: &promoted}}); err != nil {
		t.Fatal(err)
	}
	restore(true, accepted, promoted)
	ref.Name = "films"
	restore(false, names.ReplicaRole{Key: "rome"}, names.ReplicaRole{Key: noKey}) // another key has that name here
}
