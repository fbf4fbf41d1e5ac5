package metadb

import (
	"slices"
	"testing"
	"time"

	"weedd/daemon/s3/metadata"
)

func TestChangesCountWhatUsersWouldMiss(t *testing.T) {
	var d Changes
	add := func(commands ...metadata.Command) {
		d.Add(time.Now(), metadata.Encode(metadata.Entry{Commands: commands}))
	}
	add(metadata.Command{Collected: new(metadata.Collected)}, metadata.Command{Hold: new(metadata.Hold)}, metadata.Command{NoteCeiling: new(metadata.NoteCeiling)},
		metadata.Command{NoteUses: new(metadata.NoteUses)})
	if d.String() != "" {
		t.Errorf("the store's own work counts: %s", d)
	}
	var blob metadata.Blob
	blob.ID.Key = 41
	bucket := metadata.BucketRef{Name: "docs"}
	add(metadata.Command{Bucket: bucket, PutPart: &metadata.PutPart{Content: metadata.Content{Blobs: []metadata.Blob{blob}}}},
		metadata.Command{Bucket: bucket, CompleteUpload: &metadata.CompleteUpload{Upload: metadata.UploadRef{Key: "a\nb"}}},
		metadata.Command{Bucket: bucket, PutObject: &metadata.PutObject{Key: "c"}},
		metadata.Command{Bucket: bucket, DeleteObjects: &metadata.DeleteObjects{Objects: make([]metadata.Deletion, 3)}})
	add(metadata.Command{DeleteKey: new("old")}, metadata.Command{PutKey: &metadata.PutKey{Key: metadata.Key{Name: "leaked", Secret: "new"}, Replace: true}},
		metadata.Command{PutKey: &metadata.PutKey{Key: metadata.Key{Name: "added", Secret: "first"}}})
	const want = `2 uploaded objects (the first: "docs/a\nb"), 3 deletions, 4 changes of keys, buckets, parts, tags or locks`
	if d.String() != want || d.Ceiling != 42 || len(d.Keys) != 2 || d.Keys[0] != "old" || d.Keys[1] != "leaked" {
		t.Errorf("%#v: %s", d, d)
	}
}

func TestChangesNameEachKeyThatGetsBackWhatItHadLost(t *testing.T) {
	admin := metadata.Key{Name: "admin", Admin: true}
	var d Changes
	d.Add(time.Now(), metadata.Encode(metadata.Entry{Commands: []metadata.Command{
		{DeleteAccessKey: &metadata.DeleteAccessKey{Key: "removed"}},
		{SetAccessKey: &metadata.SetAccessKey{Key: "deactivated", Inactive: true}},
		{PutKeyPolicy: &metadata.PutKeyPolicy{Key: "denied"}},
		{DeleteKeyPolicy: &metadata.DeleteKeyPolicy{Key: "unallowed"}},
		{PutKey: &metadata.PutKey{Key: metadata.Key{Name: "demoted"}, Replace: true, Was: &admin}},
		{PutKey: &metadata.PutKey{Key: admin, Replace: true, Was: &admin}},
		{SetAccessKey: &metadata.SetAccessKey{Key: "activated"}},
		{AddAccessKey: &metadata.AddAccessKey{Key: "added"}},
	}}))
	if want := []string{"removed", "deactivated", "denied", "unallowed", "demoted"}; !slices.Equal(d.Keys, want) || d.Others != 8 {
		t.Errorf("%#v, want the keys %q", d, want)
	}
}
