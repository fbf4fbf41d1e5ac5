package namesrole

import (
	"testing"
	"testing/synctest"
	"time"

	"weedd/cluster/names"
	"weedd/cluster/names/namestest"
	"weedd/volume"
)

func TestGarbageFromBeforeABackupIsNotHeld(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, admin, bucket := namestest.New(), names.Caller{Admin: true}, names.BucketRef{Name: "photos"}
		do := func(c names.Command) {
			t.Helper()
			time.Sleep(time.Second)
			c.Caller = admin
			if _, err := store.Do(t.Context(), c); err != nil {
				t.Fatal(err)
			}
		}
		overwrite := func(key volume.Key) {
			content := names.Content{Blobs: []names.Blob{{ID: volume.FileID{Volume: 1, Key: key}, Size: 1}}}
			do(names.Command{Bucket: bucket, PutObject: &names.PutObject{Key: "a", Content: content}})
		}
		want := func(when string, held bool) (garbage []names.Garbage) {
			t.Helper()
			summary, _ := names.Ask(store.Snapshot(), names.Query{Caller: admin, Summary: new(struct{})})
			if got := isAllGarbageHeld(store.Snapshot(), summary.Summary); got != held {
				t.Errorf("%s: all garbage is held: %v", when, got)
			}
			page, _ := names.Ask(store.Snapshot(), names.Query{Caller: admin, Garbage: new(names.GarbagePage)})
			return page.Garbage
		}
		do(names.Command{Bucket: bucket, CreateBucket: &names.CreateBucket{}})
		want("without a backup", false)
		overwrite(1)
		overwrite(2)
		do(names.Command{Hold: &names.Hold{ID: "backup", For: time.Hour}})
		overwrite(3)
		older := want("with older garbage", false)
		do(names.Command{Collected: &names.Collected{Garbage: []names.GarbageRef{older[0].Ref}}})
		want("once that is collected", true)
	})
}
