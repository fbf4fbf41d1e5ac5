package metadata_test

import (
	"strings"
	"testing"
	"time"

	"weedd/daemon/s3/access/rights"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
)

func TestAnObjectComesBackAsItWasPut(t *testing.T) {
	l := newLab(t)
	content := l.content(metadata.MaxBlobSize, 3)
	content.Checksum = metadata.Checksum{Algorithm: "CRC32", Sum: []byte{1, 2, 3, 4}}
	meta := metadata.Meta{Headers: []metadata.Pair{{Name: "Content-Type", Value: "a/b"}}, User: []metadata.Pair{{Name: "u", Value: "\xff"}}, Tags: []metadata.Pair{{Name: "t", Value: ""}}, ACL: rights.PublicRead}
	result := l.must(l.inPhotos(metadata.Command{PutObject: &metadata.PutObject{Key: "k", Meta: meta, Content: content}}))

	want := metadata.Object{Key: "k", Size: metadata.MaxBlobSize + 3, ETag: etagOf(content), Checksum: content.Checksum, Modified: epoch, Owner: "owner"}
	equal(t, *result.Object, want)
	equal(t, l.ask(metadata.Query{ListObjects: &metadata.Page{Limit: 5}}).Objects, []metadata.Object{want})
	got := l.ask(metadata.Query{GetObject: &metadata.GetObject{Key: "k", Blobs: true}})
	want.Meta = meta
	want.Parts = []metadata.Part{{Content: got.Object.Parts[0].Content, Size: want.Size, MD5: content.MD5, Checksum: content.Checksum, Modified: epoch}}
	equal(t, *got.Object, want)
	equal(t, got.Blobs, [][]metadata.Blob{content.Blobs})
	equal(t, got.Bucket.Usage, metadata.Usage{Objects: 1, Bytes: want.Size})
}

func TestConditions(t *testing.T) {
	const own = "the object's ETag"
	for _, c := range []struct {
		match, noneMatch string
		present, absent  s3error.Code
	}{
		{"", "", "", ""},
		{"*", "", "", s3error.NoSuchKey},
		{own, "", "", s3error.NoSuchKey},
		{"other", "", s3error.PreconditionFailed, s3error.NoSuchKey},
		{"", "*", s3error.PreconditionFailed, ""},
		{"", own, s3error.PreconditionFailed, ""},
		{"", "other", "", ""},
		{own, "*", s3error.PreconditionFailed, s3error.NoSuchKey},
	} {
		t.Run(c.match+","+c.noneMatch, func(t *testing.T) {
			l := newLab(t)
			for _, write := range []func(string, metadata.Condition) metadata.Command{
				func(key string, cond metadata.Condition) metadata.Command { return l.putIf(key, l.content(1), cond) },
				func(key string, cond metadata.Condition) metadata.Command {
					upload := l.largeUpload(key, 1)
					upload.Condition = cond
					return l.complete(upload)
				},
			} {
				l.must(l.delete("absent"))
				etag := l.must(l.put("present", l.content(1))).Object.ETag
				cond := metadata.Condition{IfMatch: strings.Replace(c.match, own, etag, 1), IfNoneMatch: strings.Replace(c.noneMatch, own, etag, 1)}
				l.expect(c.absent, write("absent", cond))
				l.expect(c.present, write("present", cond))
				equal(t, l.object("present").ETag == etag, c.present != "")
			}
		})
	}
}

func TestOneOfTheWritersInAnEntryWins(t *testing.T) {
	l := newLab(t)
	first, second, create := l.content(1), l.content(2), metadata.Condition{IfNoneMatch: "*"}
	outcomes := l.apply(l.stamp(l.putIf("lock", first, create)), l.stamp(l.putIf("lock", second, create)))
	wantCode(t, outcomes[0].Err(), "")
	wantCode(t, outcomes[1].Err(), s3error.PreconditionFailed)
	equal(t, l.object("lock").ETag, etagOf(first))
	equal(t, l.garbageBlobs(), second.Blobs)
}

func TestADeletionDecidesEachKeyByItself(t *testing.T) {
	l := newLab(t)
	l.pass(time.Millisecond)
	etag := l.must(l.put("a", l.content(5))).Object.ETag
	l.must(l.put("b", l.content(5)))
	result := l.must(l.inPhotos(metadata.Command{DeleteObjects: &metadata.DeleteObjects{Objects: []metadata.Deletion{
		{Key: "b", Condition: metadata.Condition{IfMatch: etag}},
		{Key: "b", Condition: metadata.Condition{Size: new(int64(0))}},
		{Key: "b", Condition: metadata.Condition{Modified: new(epoch.Add(time.Second))}},
		{Key: strings.Repeat("k", metadata.MaxKeyLength+1)},
		{Key: "a", Condition: metadata.Condition{IfMatch: etag, Size: new(int64(5)), Modified: &epoch}},
		{Key: "a", Condition: metadata.Condition{IfMatch: "gone by now"}},
	}}}))
	var codes []string
	for i, refused := range result.Refused {
		equal(t, refused.Index, i)
		codes = append(codes, refused.Code)
	}
	equal(t, codes, []string{"PreconditionFailed", "PreconditionFailed", "PreconditionFailed", "KeyTooLongError"})
	equal(t, l.summary().Usage, metadata.Usage{Objects: 1, Bytes: 5})
	l.object("b")
}

func TestAnUpdateMovesNoBytes(t *testing.T) {
	l := newLab(t)
	l.must(l.put("small", l.content(1)))
	l.must(l.complete(l.largeUpload("large", 2)))
	update := func(u metadata.UpdateObject) metadata.Command { return l.inPhotos(metadata.Command{UpdateObject: &u}) }
	for _, key := range []string{"small", "large"} {
		want := l.object(key)
		l.pass(time.Second)
		want.Meta = metadata.Meta{Tags: []metadata.Pair{{Name: "a", Value: "b"}}, ACL: rights.PublicRead}
		l.must(update(metadata.UpdateObject{Key: key, Tags: &want.Meta.Tags}))
		l.must(update(metadata.UpdateObject{Key: key, ACL: &want.Meta.ACL}))
		equal(t, l.object(key), want)

		meta, content := metadata.Meta{User: []metadata.Pair{{Name: "mtime", Value: "1"}}}, want.Parts[0].Content
		l.expect(s3error.ConditionalRequestConflict, update(metadata.UpdateObject{Key: key, Meta: &meta, IfContent: content + 1}))
		l.expect(s3error.PreconditionFailed, update(metadata.UpdateObject{Key: key, Meta: &meta, IfContent: content, Condition: metadata.Condition{IfNoneMatch: "*"}}))
		l.must(update(metadata.UpdateObject{Key: key, Meta: &meta, IfContent: content}))
		got := l.object(key)
		equal(t, []any{got.Meta, got.Modified, got.ETag, got.Parts[0].Content}, []any{meta, l.now, want.ETag, content})
	}
	l.expect(s3error.NoSuchKey, update(metadata.UpdateObject{Key: "missing", ACL: new(rights.Private)}))
	equal(t, l.garbage(), nil)
}

func TestAReaderKeepsItsBlobsUntilTheyAreCollected(t *testing.T) {
	l := newLab(t)
	content := l.content(1, 2)
	l.must(l.put("k", content))
	q := metadata.Query{GetBlobs: &metadata.GetBlobs{Contents: []metadata.ContentID{l.object("k").Parts[0].Content}}}
	l.must(l.put("k", l.content()))
	equal(t, l.ask(q).Blobs, [][]metadata.Blob{content.Blobs})
	l.must(collected(l.garbage()...))
	_, err := metadata.Ask(l.table, q)
	wantCode(t, err, s3error.InternalError)
}
