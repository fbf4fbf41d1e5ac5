package names

import (
	"testing"
	"time"
)

func TestALossIsNotedOnceAndOnlyWhileItIsOpen(t *testing.T) {
	var s state
	at := func(second int64) Loss { return Loss{At: time.Unix(second, 0)} }
	s.noteLoss(&NoteLoss{Loss: at(1)})
	if len(s.Losses) > 0 {
		t.Error("a late description has opened a loss that was accepted")
	}
	s.noteLoss(&NoteLoss{Ceiling: 70, Loss: at(1)})
	s.noteLoss(&NoteLoss{Ceiling: 50, Loss: at(1)})
	if s.Spared != 70 || len(s.Losses) != 1 {
		t.Errorf("%d is spared, for %v", s.Spared, s.Losses)
	}
	for second := range int64(2 * maxLosses) {
		s.noteLoss(&NoteLoss{Ceiling: 90, Loss: at(2 + second)})
	}
	if s.Spared != 90 || len(s.Losses) != maxLosses || s.Losses[0].At.Unix() != 1 {
		t.Errorf("%d is spared, for %v", s.Spared, s.Losses)
	}
}

func TestChangesCountWhatUsersWouldMiss(t *testing.T) {
	var d Changes
	add := func(commands ...Command) { d.Add(time.Now(), Encode(Entry{Commands: commands})) }
	add(Command{Collected: new(Collected)}, Command{Hold: new(Hold)}, Command{NoteCeiling: new(NoteCeiling)})
	if d.String() != "" {
		t.Errorf("the store's own work counts: %s", d)
	}
	var blob Blob
	blob.ID.Key = 41
	bucket := BucketRef{Name: "docs"}
	add(Command{Bucket: bucket, PutPart: &PutPart{Content: Content{Blobs: []Blob{blob}}}},
		Command{Bucket: bucket, CompleteUpload: &CompleteUpload{Upload: UploadRef{Key: "a\nb"}}},
		Command{Bucket: bucket, PutObject: &PutObject{Key: "c"}},
		Command{Bucket: bucket, DeleteObjects: &DeleteObjects{Objects: make([]Deletion, 3)}})
	add(Command{DeleteKey: new("old")}, Command{PutKey: &PutKey{Key: Key{Name: "leaked", Secret: "new"}, Replace: true}},
		Command{PutKey: &PutKey{Key: Key{Name: "added", Secret: "first"}}})
	const want = `2 uploaded objects (the first: "docs/a\nb"), 3 deletions, 4 changes of keys, buckets, parts, tags or locks`
	if d.String() != want || d.Ceiling != 42 || len(d.Keys) != 2 || d.Keys[0] != "old" || d.Keys[1] != "leaked" {
		t.Errorf("%#v: %s", d, d)
	}
}
