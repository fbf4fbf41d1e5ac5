package metarole

import (
	"testing"
	"testing/synctest"
	"time"

	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/metadata/metatest"
	"weedd/volume"
)

func TestGarbageFromBeforeABackupIsNotHeld(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, admin, bucket := metatest.New(), metadata.Caller{Admin: true}, metadata.BucketRef{Name: "photos"}
		do := func(c metadata.Command) {
			t.Helper()
			time.Sleep(time.Second)
			c.Caller = admin
			if _, err := store.Do(t.Context(), c); err != nil {
				t.Fatal(err)
			}
		}
		overwrite := func(key volume.Key) {
			content := metadata.Content{Blobs: []metadata.Blob{{ID: volume.FileID{Volume: 1, Key: key}, Size: 1}}}
			do(metadata.Command{Bucket: bucket, PutObject: &metadata.PutObject{Key: "a", Content: content}})
		}
		want := func(when string, held bool) (garbage []metadata.Garbage) {
			t.Helper()
			summary, _ := metadata.Ask(store.Snapshot(), metadata.Query{Caller: admin, Summary: new(struct{})})
			if got := isAllGarbageHeld(store.Snapshot(), summary.Summary); got != held {
				t.Errorf("%s: all garbage is held: %v", when, got)
			}
			page, _ := metadata.Ask(store.Snapshot(), metadata.Query{Caller: admin, Garbage: new(metadata.GarbagePage)})
			return page.Garbage
		}
		do(metadata.Command{Bucket: bucket, CreateBucket: &metadata.CreateBucket{}})
		want("without a backup", false)
		overwrite(1)
		overwrite(2)
		do(metadata.Command{Hold: &metadata.Hold{ID: "backup", For: time.Hour}})
		overwrite(3)
		older := want("with older garbage", false)
		do(metadata.Command{Collected: &metadata.Collected{Garbage: []metadata.GarbageRef{older[0].Ref}}})
		want("once that is collected", true)
	})
}
