package objects_test

import (
	"io"
	"strings"
	"sync"
	"testing"
	"time"

	"weedd/daemon/s3/data/checksum"
	"weedd/daemon/s3/metadata"
	"weedd/volume"
)

const (
	fromA       = "x-amz-copy-source: /photos/a"
	replaceMeta = "x-amz-metadata-directive: REPLACE"
)

func TestCopyFollowsItsDirectives(t *testing.T) {
	inFixture(t, func(t *testing.T, f *fixture) {
		f.send("PUT /photos/a", threeBlobs, "Content-Type: old/type", "x-amz-meta-old: 1", "x-amz-tagging: old", "x-amz-acl: public-read").want(200)
		given := []string{fromA, "Content-Type: new/type", "x-amz-meta-new: 1", "x-amz-tagging: new"}

		f.send("PUT /photos/b", "", append(given, "x-amz-tagging-directive: REPLACE")...).want(200).wantElements("ETag", etagOf(threeBlobs))
		f.send("GET /photos/b", "").want(200, "Content-Type: old/type", "x-amz-meta-old: 1", "x-amz-meta-new: ").wantBody(threeBlobs)
		f.send("GET /photos/b?tagging", "").wantElements("Key", "new")
		f.anonymous.send("GET /photos/b", "").want(403)
		f.wantBlobs(6) // rule N5

		f.send("PUT /photos/b", "", append(given, replaceMeta)...).want(200)
		f.send("GET /photos/b", "").want(200, "Content-Type: new/type", "x-amz-meta-old: ", "x-amz-meta-new: 1")
		f.send("GET /photos/b?tagging", "").wantElements("Key", "old")
	})
}

// The aws command sends EXCLUDE with every copy. No object has annotations, so both values are obeyed.
func TestCopyMayNameADirectiveForAnnotations(t *testing.T) {
	inFixture(t, func(t *testing.T, f *fixture) {
		f.send("PUT /photos/a", "x").want(200)
		for _, directive := range []string{"EXCLUDE", "COPY"} {
			f.send("PUT /photos/"+directive, "", fromA, "x-amz-object-annotation-directive: "+directive).want(200)
			f.send("GET /photos/"+directive, "").wantBody("x")
		}
	})
}

func TestCopyKeepsOrChangesTheChecksum(t *testing.T) {
	inFixture(t, func(t *testing.T, f *fixture) {
		f.send("PUT /photos/a", "x", "x-amz-checksum-algorithm: SHA1").want(200)
		f.send("PUT /photos/b", "", fromA).wantElements("ChecksumSHA1", sumOf(checksum.SHA1, "x"))
		f.send("PUT /photos/a", "", fromA, "x-amz-checksum-algorithm: CRC32").wantElements("ChecksumCRC32", sumOf(checksum.CRC32, "x"))
		f.putInParts("a", "01234", "56789")
		f.send("PUT /photos/b", "", fromA).wantElements("ETag", etagOf(threeBlobs)).wantElements("ChecksumCRC64NVME", sumOf(checksum.CRC64NVME, threeBlobs))
	})
}

func TestSourcesOfCopies(t *testing.T) {
	inFixture(t, func(t *testing.T, f *fixture) {
		f.send("PUT /photos/a%20b%2B/%3FversionId", "").want(200)
		for source, status := range map[string]int{
			"photos/a%20b%2B/%3FversionId": 200, "%2Fphotos%2Fa+b%2B%2F%3FversionId?versionId=null": 200,
			"photos/a%20b%2B/%3FversionId?versionId=7": 400, "arn:aws:s3:::x/object/a": 501,
			"photos/missing": 404, "nothing/a": 404, "photos": 400, "photos/": 400, "photos/%zz": 400, "photos/%ff": 400, "": 400,
		} {
			f.send("PUT /photos/b", "", "x-amz-copy-source: "+source).want(status)
		}
		f.send("PUT /photos/c", "", "x-amz-copy-source: photos/b", "x-amz-metadata-directive: MERGE").wantError(400, "InvalidArgument")
		f.send("PUT /photos/c", "", "x-amz-copy-source: photos/b", "x-amz-copy-source-range: bytes=0-1").wantError(501, "NotImplemented")
	})
}

func TestCopyNeedsTheRightToReadWhatItCopies(t *testing.T) {
	inFixture(t, func(t *testing.T, f *fixture) {
		f.stranger.send("PUT /theirs", "").want(200)
		upload := "/theirs/a?partNumber=1&uploadId=" + f.stranger.send("POST /theirs/a?uploads", "").element("UploadId")
		f.send("PUT /photos/a", "x", "x-amz-tagging: secret").want(200)
		f.stranger.send("PUT /theirs/a", "", fromA).wantError(403, "AccessDenied")
		f.stranger.send("PUT "+upload, "", fromA).wantError(403, "AccessDenied")
		f.send("PUT /theirs/a", "", fromA).wantError(403, "AccessDenied")
		f.wantBlobs(1)

		f.send("PUT /photos/a?acl", "", "x-amz-acl: public-read").want(200)
		f.stranger.send("PUT /theirs/a", "", fromA).wantError(403, "AccessDenied")
		f.stranger.send("PUT /theirs/a", "", fromA, "x-amz-tagging-directive: REPLACE").want(200)
		f.stranger.send("PUT "+upload, "", fromA).want(200)
	})
}

func TestCopyOntoItselfMovesNoBytes(t *testing.T) {
	inFixture(t, func(t *testing.T, f *fixture) {
		f.putInParts("a", "0123", "4567")
		f.send("PUT /photos/a", "", fromA).wantError(400, "InvalidRequest")
		f.send("PUT /photos/a", "", fromA, replaceMeta, "If-Match: other").wantError(412, "PreconditionFailed")
		time.Sleep(time.Minute)
		f.send("PUT /photos/a", "", fromA, replaceMeta, "x-amz-meta-mtime: 1").want(200).wantElements("LastModified", "2000-01-01T00:01:00.000Z")
		f.send("GET /photos/a", "").want(200, "x-amz-meta-mtime: 1", `ETag: "in-parts"`).wantBody("01234567")
		f.wantBlobs(2)
	})
}

func TestCopyOntoItselfStartsAgainAfterAnOverwrite(t *testing.T) {
	inFixture(t, func(t *testing.T, f *fixture) {
		overwriteBefore := func(run func(func())) {
			f.metadata.beforeDo.set(func(c metadata.Command) error {
				if c.UpdateObject != nil {
					run(func() { f.send("PUT /photos/a", "new", "x-amz-tagging: new").want(200) })
				}
				return nil
			})
		}
		f.send("PUT /photos/a", "old", "x-amz-tagging: old").want(200)
		overwriteBefore(new(sync.Once).Do)
		f.send("PUT /photos/a", "", fromA, replaceMeta).want(200).wantElements("ETag", etagOf("new"))
		f.send("GET /photos/a?tagging", "").wantElements("Key", "new")

		overwriteBefore(func(overwrite func()) { overwrite() })
		f.send("PUT /photos/a", "", fromA, replaceMeta).wantError(409, "ConditionalRequestConflict")
	})
}

func TestRangesOfPartCopies(t *testing.T) {
	inFixture(t, func(t *testing.T, f *fixture) {
		f.putInParts("a", "01234", "56789")
		upload := f.createUpload("b", "x-amz-checksum-algorithm: CRC32", "x-amz-checksum-type: FULL_OBJECT")
		copyPart := func(text string) response {
			return f.send("PUT "+upload+"&partNumber=1", "", fromA, "x-amz-copy-source-range: "+text)
		}
		for _, text := range []string{"0-2", "bytes=1", "bytes=1-", "bytes=-1", "bytes=2-1", "bytes=+1-2", "bytes=0-1,3-4"} {
			copyPart(text).wantError(400, "InvalidArgument")
		}
		copyPart("bytes=0-10").wantError(416, "InvalidRange")
		copyPart("bytes=3-9").want(200).wantElements("ETag", etagOf("3456789")).wantElements("ChecksumCRC32", sumOf(checksum.CRC32, "3456789"))
		f.send("POST "+upload, completion("3456789")).want(200)
		f.send("GET /photos/b", "").wantBody("3456789")
	})
}

func TestCopyOfMoreThan5GiBIsRefused(t *testing.T) {
	inFixture(t, func(t *testing.T, f *fixture) {
		id := f.do(metadata.Command{CreateUpload: &metadata.CreateUpload{Key: "a"}}).UploadID
		const blobsOfPart = 400
		for part := 1; part <= 2; part++ {
			var content metadata.Content
			for i := range blobsOfPart {
				content.Blobs = append(content.Blobs, metadata.Blob{ID: volume.FileID{Volume: 9, Key: volume.Key(part*blobsOfPart + i)}, Size: metadata.MaxBlobSize})
			}
			f.do(metadata.Command{PutPart: &metadata.PutPart{Upload: metadata.UploadRef{Key: "a", ID: id}, Number: part, Content: content}})
		}
		f.do(metadata.Command{RestoreObject: &metadata.RestoreObject{Object: metadata.Object{Key: "a", Size: 2 * blobsOfPart * metadata.MaxBlobSize}, Upload: id}})
		f.send("PUT /photos/b", "", fromA).wantError(400, "InvalidRequest")
		f.send("PUT "+f.createUpload("b")+"&partNumber=1", "", fromA).wantError(400, "InvalidRequest")
	})
}

func TestLongCopyKeepsItsConnectionAlive(t *testing.T) {
	inFixture(t, func(t *testing.T, f *fixture) {
		f.send("PUT /photos/a", threeBlobs).want(200)
		f.blobs.beforeRead.set(func([]metadata.Blob) { time.Sleep(time.Minute + time.Second) })
		for _, target := range []string{"/photos/b", f.createUpload("b") + "&partNumber=1"} {
			last := time.Now()
			resp, err := f.transport.RoundTrip(f.newRequest("PUT "+target, nil, fromA))
			if err != nil {
				t.Fatal(err)
			}
			var body strings.Builder
			for err == nil {
				_, err = io.CopyN(&body, resp.Body, 1)
				if time.Since(last) >= 5*time.Second {
					t.Fatalf("no byte came for %v", time.Since(last))
				}
				last = time.Now()
			}
			resp.Body.Close()
			got := response{t: t, request: target, status: resp.StatusCode, body: body.String()}
			got.want(200).wantElements("ETag", etagOf(threeBlobs))
			if strings.LastIndex(got.body, "<?xml") != 0 {
				t.Errorf("the declaration is not the beginning of %q", got.body)
			}
		}
		f.send("PUT /photos/b", "", fromA, "If-None-Match: *").wantError(200, "PreconditionFailed")
		f.blobs.FailReads(1, volume.ErrUnavailable)
		f.send("PUT /photos/c", "", fromA).wantError(200, "ServiceUnavailable")
	})
}
