package metadata_test

import (
	"crypto/md5"
	"crypto/sha256"
	"fmt"
	"slices"
	"testing"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/data/checksum"
	"weedd/daemon/s3/metadata"
)

func TestACompletionNamesTheChosenPartsAndDiscardsTheRest(t *testing.T) {
	l := newLab(t)
	first, omitted, replaced, surplus, last := l.content(metadata.MinPartSize), l.content(1), l.content(2), l.content(3), l.content(4)
	upload := l.upload("k", metadata.Checksum{}, first, omitted, replaced, surplus)
	l.must(l.putPart(upload.Upload, 3, last))
	equal(t, l.summary().Usage, metadata.Usage{Uploads: 1, Bytes: metadata.MinPartSize + 8})
	page := l.ask(metadata.Query{ListParts: &metadata.ListParts{Upload: upload.Upload, After: 2, Limit: 1}})
	equal(t, []any{len(page.Parts), page.Parts[0].MD5, page.More, page.Upload.Owner}, []any{1, last.MD5, true, "owner"})

	upload.Parts = []metadata.ChosenPart{upload.Parts[0], {Number: 3, ETag: etagOf(last)}}
	etag := fmt.Sprintf("%x-2", md5.Sum(slices.Concat(first.MD5[:], last.MD5[:])))
	equal(t, *l.must(l.complete(upload)).Object, metadata.Object{Key: "k", Size: metadata.MinPartSize + 4, ETag: etag, Modified: epoch, Owner: "owner", PartCount: 2})
	equal(t, l.ask(metadata.Query{GetObject: &metadata.GetObject{Key: "k", Blobs: true}}).Blobs, [][]metadata.Blob{first.Blobs, last.Blobs})
	equal(t, l.garbageBlobs(), slices.Concat(omitted.Blobs, replaced.Blobs, surplus.Blobs))
	l.expect(s3error.NoSuchUpload, l.putPart(upload.Upload, 1, l.content(1)))
	l.expect(s3error.NoSuchUpload, l.inPhotos(metadata.Command{AbortUpload: &upload.Upload}))
}

func TestAFailedCompletionKeepsItsParts(t *testing.T) {
	l := newLab(t)
	good := l.upload("k", metadata.Checksum{}, l.content(metadata.MinPartSize), l.content(metadata.MinPartSize-1), l.content(1))
	p, crc := good.Parts, metadata.Checksum{Algorithm: "CRC32", Sum: make([]byte, 4)}
	for _, c := range []struct {
		want s3error.Code
		metadata.CompleteUpload
	}{
		{s3error.MalformedXML, metadata.CompleteUpload{}},
		{s3error.InvalidPartOrder, metadata.CompleteUpload{Parts: []metadata.ChosenPart{p[1], p[0]}}},
		{s3error.InvalidPartOrder, metadata.CompleteUpload{Parts: []metadata.ChosenPart{p[0], p[0]}}},
		{s3error.InvalidPart, metadata.CompleteUpload{Parts: []metadata.ChosenPart{{Number: 9, ETag: p[0].ETag}}}},
		{s3error.InvalidPart, metadata.CompleteUpload{Parts: []metadata.ChosenPart{{Number: 2, ETag: p[0].ETag}}}},
		{s3error.InvalidPart, metadata.CompleteUpload{Parts: []metadata.ChosenPart{{Number: 1, ETag: p[0].ETag, Checksum: crc}}}},
		{s3error.EntityTooSmall, metadata.CompleteUpload{Parts: p}},
		{s3error.InvalidRequest, metadata.CompleteUpload{Parts: p[:1], Size: new(int64(0))}},
		{s3error.InvalidRequest, metadata.CompleteUpload{Parts: p[:1], Checksum: crc}},
		{s3error.NoSuchKey, metadata.CompleteUpload{Parts: p[:1], Condition: metadata.Condition{IfMatch: "*"}}},
	} {
		c.Upload = good.Upload
		l.expect(c.want, l.complete(&c.CompleteUpload))
		equal(t, l.summary().Garbage, 0)
	}
	good.Parts = p[:2]
	l.must(l.complete(good))
}

func TestACompletionCanBeRepeatedWhileItsObjectStays(t *testing.T) {
	l := newLab(t)
	upload := l.largeUpload("k", 2)
	upload.Condition.IfNoneMatch = "*"
	first := l.must(l.complete(upload))
	equal(t, l.must(l.complete(upload)), first)
	l.expect(s3error.NoSuchUpload, l.complete(&metadata.CompleteUpload{Upload: upload.Upload, Parts: upload.Parts[:1]}))
	l.expect(s3error.NoSuchUpload, l.complete(&metadata.CompleteUpload{Upload: metadata.UploadRef{Key: "k", ID: "00000000000000ff"}, Parts: upload.Parts}))
	l.must(l.put("k", l.content(1)))
	l.expect(s3error.NoSuchUpload, l.complete(upload))
}

func sumOf(algorithm string, data ...[]byte) metadata.Checksum {
	h := checksum.Algorithm(algorithm).New()
	for _, b := range data {
		h.Write(b)
	}
	return metadata.Checksum{Algorithm: algorithm, Sum: h.Sum(nil)}
}

func TestChecksumsOfObjectsInParts(t *testing.T) {
	a, b := make([]byte, metadata.MinPartSize), []byte("last")
	a[9] = 1
	composite := func(algorithm string) metadata.Checksum {
		sum := sumOf(algorithm, sumOf(algorithm, a).Sum, sumOf(algorithm, b).Sum)
		sum.Composite = true
		return sum
	}
	crc32, crc64, sha := sumOf("CRC32", a, b), sumOf("CRC64NVME", a, b), composite("SHA256")
	for name, c := range map[string]struct {
		began          metadata.Checksum
		parts          string
		expected, want metadata.Checksum
		code           s3error.Code
	}{
		"of all bytes":          {began: crc32, parts: "CRC32", expected: crc32, want: crc32},
		"composite":             {began: sha, parts: "SHA256", expected: metadata.Checksum{Algorithm: "SHA256", Sum: sha.Sum}, want: sha},
		"a composite CRC":       {began: composite("CRC32C"), parts: "CRC32C", want: composite("CRC32C")},
		"the default":           {parts: "CRC64NVME", want: crc64},
		"none":                  {parts: "CRC32"},
		"named only at the end": {parts: "CRC32", expected: crc32, want: crc32},
		"a wrong sum":           {began: crc32, parts: "CRC32", expected: sumOf("CRC32", b), code: s3error.BadDigest},
		"another algorithm":     {began: crc32, parts: "CRC32", expected: crc64, code: s3error.InvalidRequest},
		"another type":          {began: crc32, parts: "CRC32", expected: composite("CRC32"), code: s3error.InvalidRequest},
		"an unknown algorithm":  {parts: "CRC32", expected: metadata.Checksum{Algorithm: "MD4"}, code: s3error.InvalidRequest},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLab(t)
			first, last := l.content(int64(len(a))), l.content(int64(len(b)))
			first.Checksum, last.Checksum = sumOf(c.parts, a), sumOf(c.parts, b)
			upload := l.upload("k", c.began, first, last)
			upload.Checksum = c.expected
			l.expect(c.code, l.complete(upload))
			if c.code == "" {
				equal(t, l.object("k").Checksum, c.want)
			}
		})
	}
}

func TestAnUploadInsistsOnItsChecksum(t *testing.T) {
	l := newLab(t)
	for _, kind := range []metadata.Checksum{{Algorithm: "SHA256"}, {Algorithm: "CRC64NVME", Composite: true}} {
		l.expect(s3error.InvalidRequest, l.inPhotos(metadata.Command{CreateUpload: &metadata.CreateUpload{Key: "k", Checksum: kind}}))
	}
	part := l.content(1)
	part.Checksum = metadata.Checksum{Algorithm: "SHA256", Sum: make([]byte, sha256.Size)}
	upload := l.upload("k", metadata.Checksum{Algorithm: "SHA256", Composite: true}, part)
	l.expect(s3error.InvalidRequest, l.putPart(upload.Upload, 2, l.content(1)))
	upload.Parts[0].Checksum = metadata.Checksum{}
	l.expect(s3error.InvalidRequest, l.complete(upload))
}
