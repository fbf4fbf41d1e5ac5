package objects_test

import (
	"context"
	"slices"
	"strings"
	"testing"

	"weedd/daemon/s3/data/seal"
	"weedd/daemon/s3/metadata"
	"weedd/volume"
)

const (
	unsealed = "X-Amz-Server-Side-Encryption: "
	sealed   = unsealed + "AES256"
)

func (f *fixture) useKey(n byte) { f.do(metadata.Command{UseKey: &metadata.UseKey{ID: seal.KeyID{n}}}) }

// wantKeys checks the first bytes of the ids of the keys that seal an object's blobs; 0 stands for plain ones.
func (f *fixture) wantKeys(key string, want ...byte) {
	f.t.Helper()
	answer, err := f.metadata.Store.Ask(f.t.Context(), metadata.Query{Caller: admin, Bucket: metadata.BucketRef{Name: "photos"}, GetObject: &metadata.GetObject{Key: key, Blobs: true}})
	var got []byte
	for _, blob := range slices.Concat(answer.Blobs...) {
		got = append(got, blob.Seal.Key[0])
	}
	got = slices.Compact(got)
	if err != nil || !slices.Equal(got, want) {
		f.t.Errorf("%s has the keys %v, %v; want %v", key, got, err, want)
	}
}

func TestEachWriteSaysThatItIsEncrypted(t *testing.T) {
	t.Parallel()
	for _, asked := range [][]string{nil, {sealed}} {
		inFixture(t, func(t *testing.T, f *fixture) {
			f.send("PUT /photos/old", "hello").want(200, unsealed)
			f.useKey(1)
			copied := append([]string{"X-Amz-Copy-Source: photos/old"}, asked...)
			f.send("PUT /photos/put", "hello", asked...).want(200, sealed, "ETag: "+etagOf("hello"))
			f.send("PUT /photos/copy", "", copied...).want(200, sealed)
			f.postForm(f.signedFields("key", "form", "x-amz-server-side-encryption", strings.Repeat("AES256", len(asked))), "hello").want(204, sealed)
			for key, headers := range map[string][]string{"part": asked, "copied-part": copied} {
				upload := "/photos/" + key + "?uploadId=" + f.send("POST /photos/"+key+"?uploads", "", asked...).want(200, sealed).element("UploadId")
				f.send("PUT "+upload+"&partNumber=1", map[string]string{"part": "hello"}[key], headers...).want(200, sealed)
				f.send("POST "+upload, completion("hello"), asked...).want(200, sealed)
			}
			for _, key := range []string{"put", "copy", "form", "part", "copied-part"} {
				f.send("GET /photos/"+key, "").want(200, sealed).wantBody("hello")
				f.send("HEAD /photos/"+key, "").want(200, sealed)
				f.wantKeys(key, 1)
			}
			f.send("GET /photos/old", "").want(200, unsealed).wantBody("hello")
		})
	}
}

func TestTheHeaderIsTrueForEachVersion(t *testing.T) {
	t.Parallel()
	inFixture(t, func(t *testing.T, f *fixture) {
		f.blobs.BlobSize = metadata.MinPartSize
		f.do(metadata.Command{UpdateBucket: &metadata.UpdateBucket{Versioning: new(metadata.VersioningEnabled)}})
		old := f.send("PUT /photos/a", "old").want(200).header.Get("X-Amz-Version-Id")
		f.send("PUT /photos/empty", "").want(200, unsealed)
		f.send("HEAD /photos/empty", "").want(200, unsealed)
		first, upload := strings.Repeat("x", metadata.MinPartSize), f.createUpload("mixed")
		f.send("PUT "+upload+"&partNumber=1", first).want(200, unsealed)

		f.useKey(1)
		f.send("PUT /photos/a", "new").want(200, sealed)
		f.send("GET /photos/a?versionId="+old, "").want(200, unsealed).wantBody("old")
		f.send("HEAD /photos/empty", "").want(200, sealed)
		f.send("PUT "+upload+"&partNumber=2", "last").want(200, sealed)
		f.send("POST "+upload, completion(first, "last")).want(200, unsealed)
		f.send("GET /photos/mixed?partNumber=2", "").want(206, unsealed).wantBody("last")
		f.wantKeys("mixed", 0, 1)
	})
}

func TestACopyOntoItselfKeepsOnlyBytesThatHaveTheActiveKey(t *testing.T) {
	t.Parallel()
	inFixture(t, func(t *testing.T, f *fixture) {
		const itself, replace = "X-Amz-Copy-Source: photos/a", "X-Amz-Metadata-Directive: REPLACE"
		f.send("PUT /photos/a", "hey").want(200)
		f.useKey(1)
		f.send("PUT /photos/a", "", itself, sealed).want(200, sealed)
		f.wantKeys("a", 1)
		f.send("PUT /photos/a", "", itself, replace).want(200, sealed)
		f.wantBlobs(2) // the plain one is garbage
		f.useKey(2)
		f.send("PUT /photos/a", "", itself, replace).want(200, sealed)
		f.wantKeys("a", 2)
		f.send("GET /photos/a", "").want(200, sealed).wantBody("hey")
	})
}

func TestAnObjectTooLargeToCopyCanStillChangeItsUserMetadata(t *testing.T) {
	t.Parallel()
	inFixture(t, func(t *testing.T, f *fixture) {
		const itself, replace = "X-Amz-Copy-Source: photos/a", "X-Amz-Metadata-Directive: REPLACE"
		upload := metadata.UploadRef{Key: "a", ID: f.do(metadata.Command{CreateUpload: &metadata.CreateUpload{Key: "a"}}).UploadID}
		for number := 1; number <= 2; number++ {
			var content metadata.Content
			for i := range 512 {
				content.Blobs = append(content.Blobs, metadata.Blob{ID: volume.FileID{Volume: volume.ID(number), Key: volume.Key(i + 1)}, Size: metadata.MaxBlobSize})
			}
			f.do(metadata.Command{PutPart: &metadata.PutPart{Upload: upload, Number: number, Content: content}})
		}
		f.do(metadata.Command{RestoreObject: &metadata.RestoreObject{Object: metadata.Object{Key: "a", Size: 8 << 30}, Upload: upload.ID}})
		f.useKey(1)
		f.send("PUT /photos/a", "", itself, replace).want(200, unsealed)
		f.send("PUT /photos/a", "", itself, replace, sealed).wantError(400, "InvalidRequest")
	})
}

func TestAnUploadInFlightGetsTheNewKey(t *testing.T) {
	t.Parallel()
	inFixture(t, func(t *testing.T, f *fixture) {
		f.send("PUT /photos/source", "hello").want(200)
		var active, changes byte
		f.blobs.afterWrite.set(func(context.Context) {
			if changes > 0 {
				active, changes = active+1, changes-1
				f.useKey(active)
			}
		})
		upload := f.createUpload("part")
		changes = 2 // it is turned on, and rotated while the bytes are sealed
		f.send("PUT /photos/put", "hello").want(200, sealed, "ETag: "+etagOf("hello"))
		changes = 1
		f.send("PUT /photos/copy", "", "X-Amz-Copy-Source: photos/source").want(200, sealed)
		changes = 1
		f.send("PUT "+upload+"&partNumber=1", "hello").want(200, sealed)
		f.send("POST "+upload, completion("hello")).want(200, sealed)
		for key, want := range map[string]byte{"put": 2, "copy": 3, "part": 4} {
			f.wantKeys(key, want)
			f.send("GET /photos/"+key, "").want(200, sealed).wantBody("hello")
		}

		changes = 1
		f.blobs.beforeRead.set(f.blobs.Discard) // the collector is quicker
		f.send("PUT /photos/late", "hello").wantError(503, "ServiceUnavailable")
		f.send("PUT /photos/late", "hello").want(200, sealed)
		if err := metadata.Verify(f.metadata.Snapshot()); err != nil {
			t.Error(err)
		}
	})
}
