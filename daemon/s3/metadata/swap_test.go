package metadata_test

import (
	"slices"
	"testing"
	"time"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
)

// swap returns a command that gives a content new blobs of these sizes, with the digests that it has.
func (l *lab) swap(id metadata.ContentID, sizes ...int64) metadata.Command {
	l.t.Helper()
	old := l.ask(metadata.Query{GetContent: &id}).Content
	content := metadata.Content{Blobs: l.content(sizes...).Blobs, MD5: old.Part.MD5, Checksum: old.Part.Checksum}
	return metadata.Command{Caller: admin, Bucket: photos, SwapBlobs: &metadata.SwapBlobs{Key: old.Key, Version: old.Version, Old: id, New: content}}
}

func TestASwapChangesOnlyTheBlobsOfAVersion(t *testing.T) {
	l := newLab(t)
	l.must(l.put("k", l.content(3, 3, 4)))
	l.must(l.setVersioning(metadata.VersioningEnabled))
	l.must(l.setLock(metadata.BucketLock{Mode: metadata.Compliance, Days: 1}))
	l.must(l.complete(l.largeUpload("k", 2)))
	l.must(l.put("k", l.content(10)))
	l.must(l.put("k", l.content(5, 5)))
	l.pass(time.Hour)
	usage := l.summary().Usage
	for _, id := range l.versionIDs() {
		l.must(l.update(metadata.UpdateObject{Key: "k", Version: id, LegalHold: new(true), Tags: &[]metadata.Pair{{Name: "a", Value: "b"}}}))
		for i, part := range l.version("k", id).Parts {
			want := l.version("k", id)
			oldBlobs := l.ask(metadata.Query{GetContent: &part.Content}).Content.Blobs
			swap := l.swap(part.Content, 1, part.Size-1)
			l.must(swap)
			got := l.ask(metadata.Query{GetObject: &metadata.GetObject{Key: "k", Version: id, Blobs: true}})
			want.Parts[i].Content = got.Object.Parts[i].Content
			equal(t, got.Object, want)
			equal(t, got.Blobs[i], swap.SwapBlobs.New.Blobs)
			if !slices.Contains(l.garbageBlobs(), oldBlobs[0]) {
				t.Errorf("the old blobs of version %s are no garbage", id)
			}
			l.verify()
		}
	}
	equal(t, len(l.garbage()), 5)
	equal(t, l.summary().Usage, usage)
}

func TestAnUploadIsCompletedAfterASwapOfItsPart(t *testing.T) {
	l := newLab(t)
	upload := l.upload("k", metadata.Checksum{}, l.content(2))
	part := l.ask(metadata.Query{ListParts: &metadata.ListParts{Upload: upload.Upload, Limit: 1}}).Parts[0]
	equal(t, l.ask(metadata.Query{GetContent: &part.Content}).Content.Upload, upload.Upload.ID)
	swap := l.swap(part.Content, 2)
	l.must(swap)
	l.must(l.complete(upload))
	equal(t, l.ask(metadata.Query{GetObject: &metadata.GetObject{Key: "k", Blobs: true}}).Blobs[0], swap.SwapBlobs.New.Blobs)
}

func TestASwapOfOtherBytesIsRefused(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*lab, *metadata.Command)
		want   s3error.Code
	}{
		"size":        {func(_ *lab, c *metadata.Command) { c.SwapBlobs.New.Blobs[0].Size++ }, s3error.BadDigest},
		"MD5":         {func(_ *lab, c *metadata.Command) { c.SwapBlobs.New.MD5[0]++ }, s3error.BadDigest},
		"checksum":    {func(_ *lab, c *metadata.Command) { c.SwapBlobs.New.Checksum.Sum = []byte("dogs") }, s3error.BadDigest},
		"no checksum": {func(_ *lab, c *metadata.Command) { c.SwapBlobs.New.Checksum = metadata.Checksum{} }, s3error.BadDigest},
		"another key": {func(_ *lab, c *metadata.Command) { c.SwapBlobs.Key = "other" }, s3error.PreconditionFailed},
		"overwritten": {func(l *lab, _ *metadata.Command) { l.must(l.put("k", l.content(3))) }, s3error.PreconditionFailed},
		"deleted":     {func(l *lab, _ *metadata.Command) { l.must(l.delete("k")) }, s3error.PreconditionFailed},
		"no admin":    {func(l *lab, c *metadata.Command) { c.Caller = l.owner }, s3error.AccessDenied},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLab(t)
			content := l.content(3)
			content.Checksum = metadata.Checksum{Algorithm: "CRC32", Sum: []byte("cats")}
			l.must(l.put("k", content))
			swap := l.swap(l.object("k").Parts[0].Content, 3)
			c.change(l, &swap)
			l.expect(c.want, swap)
			if !slices.Contains(l.garbageBlobs(), swap.SwapBlobs.New.Blobs[0]) {
				t.Error("the refused blob is no garbage")
			}
		})
	}
}

func TestASwapTakesNoBlobOfAnotherObject(t *testing.T) {
	l := newLab(t)
	other := l.content(3)
	l.must(l.put("other", other))
	l.must(l.put("k", l.content(3)))
	swap := l.swap(l.object("k").Parts[0].Content)
	swap.SwapBlobs.New.Blobs = other.Blobs
	l.expect(s3error.InternalError, swap)
}
