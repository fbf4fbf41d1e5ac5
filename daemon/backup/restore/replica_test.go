package restore

import (
	"context"
	"testing"
	"time"

	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/metadata/metatest"
)

// adminStore sends all as an admin, as the masters do for a restore.
type adminStore struct{ *metatest.Store }

func (s adminStore) Do(ctx context.Context, c metadata.Command) (metadata.Result, error) {
	c.Caller.Admin = true
	return s.Store.Do(ctx, c)
}

func (s adminStore) Ask(ctx context.Context, q metadata.Query) (metadata.Answer, error) {
	q.Caller.Admin = true
	return s.Store.Ask(ctx, q)
}

func TestARestoreGivesOnlyANewBucketTheSavedRole(t *testing.T) {
	store, ref := adminStore{metatest.New()}, metadata.BucketRef{Name: "photos"}
	accepted, promoted := metadata.ReplicaRole{Key: "london", Source: "s"}, metadata.ReplicaRole{Key: "london", Promoted: time.Unix(1, 0).UTC()}
	restore := func(overwrite bool, saved, want metadata.ReplicaRole) {
		t.Helper()
		r := &settingsRestore{store: store, selection: &ObjectSelection{}, opt: ObjectOptions{Overwrite: overwrite}, report: &ObjectReport{}}
		r.keys, r.namesakes = map[string]bool{"london": true, "rome": true}, map[string]bool{"rome": true}
		if _, err := r.restoreBucket(t.Context(), &metadata.Bucket{Name: ref.Name, Versioning: metadata.VersioningEnabled, Replica: saved}); err != nil {
			t.Fatal(err)
		}
		if a, _ := store.Ask(t.Context(), metadata.Query{Bucket: ref, Precheck: &metadata.Precheck{}}); a.Bucket.Replica != want {
			t.Errorf("the bucket has the role %+v, want %+v", a.Bucket.Replica, want)
		}
	}
	restore(false, accepted, accepted)
	restore(true, metadata.ReplicaRole{}, accepted)
	if _, err := store.Do(t.Context(), metadata.Command{Bucket: ref, UpdateBucket: &metadata.UpdateBucket{Replica: &promoted}}); err != nil {
		t.Fatal(err)
	}
	restore(true, accepted, promoted)
	ref.Name = "films"
	restore(false, metadata.ReplicaRole{Key: "rome"}, metadata.ReplicaRole{Key: noKey}) // another key has that name here
}
