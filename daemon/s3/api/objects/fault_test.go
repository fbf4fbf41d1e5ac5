package objects_test

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
	"weedd/volume"
)

// threeBlobs is what the writes of these tests bring.
const threeBlobs = "0123456789"

// eachWrite runs a test for each operation that stores blobs. Three blobs exist before it.
// stored reports whether the write has taken effect, and checks its bytes.
func eachWrite(t *testing.T, test func(t *testing.T, f *fixture, write *http.Request, stored func() bool)) {
	for _, name := range []string{"put", "form", "copy", "part", "part copy"} {
		t.Run(name, func(t *testing.T) {
			inFixture(t, func(t *testing.T, f *fixture) {
				f.send("PUT /photos/source", threeBlobs).want(200)
				upload := f.createUpload("a")
				write := map[string]*http.Request{
					"put":       f.newRequest("PUT /photos/a", strings.NewReader(threeBlobs)),
					"form":      f.newForm(f.signedFields("key", "a"), threeBlobs),
					"copy":      f.newRequest("PUT /photos/a", nil, "x-amz-copy-source: photos/source"),
					"part":      f.newRequest("PUT "+upload+"&partNumber=1", strings.NewReader(threeBlobs)),
					"part copy": f.newRequest("PUT "+upload+"&partNumber=1", nil, "x-amz-copy-source: photos/source"),
				}[name]
				test(t, f, write, func() bool {
					f.send("POST "+upload, completion(threeBlobs))
					got := f.send("GET /photos/a", "")
					if got.status != 404 {
						got.want(200).wantBody(threeBlobs)
					}
					return got.status == 200
				})
			})
		})
	}
}

// Rule N1.
func TestFailedBlobLeavesNeitherObjectNorBlob(t *testing.T) {
	for pass := range 3 {
		eachWrite(t, func(t *testing.T, f *fixture, write *http.Request, stored func() bool) {
			f.blobs.FailWrites(pass, volume.ErrNoSpace)
			f.roundTrip(write).wantError(507, "InsufficientStorage")
			f.wantBlobs(3)
			if stored() {
				t.Error("the write has taken effect")
			}
		})
	}
}

func TestUploadOfTooManyBlobsIsTheClientsError(t *testing.T) {
	inFixture(t, func(t *testing.T, f *fixture) {
		f.blobs.FailWrites(0, volume.ErrTooLarge)
		f.send("PUT /photos/a", "x").wantError(400, "EntityTooLarge")
	})
}

func TestFailedQueryStoresNothing(t *testing.T) {
	eachWrite(t, func(t *testing.T, f *fixture, write *http.Request, _ func() bool) {
		f.metadata.beforeAsk.set(func(q metadata.Query) error {
			if q.Secret != nil {
				return nil
			}
			return volume.ErrUnavailable
		})
		f.roundTrip(write).wantError(503, "ServiceUnavailable")
		f.wantBlobs(3)
	})
}

// Rule N4: an earlier attempt of the command may have made an object of the blobs, whatever the last one says.
func TestBlobsOfACommandAreNeverDiscarded(t *testing.T) {
	for _, c := range []struct {
		err    error
		status int
	}{
		{volume.ErrOutcomeUnknown, 500},
		{volume.ErrUnavailable, 503},
		{volume.ErrNoSpace, 507},
		{context.Canceled, 503},
		{s3error.New(s3error.PreconditionFailed, "refused"), 412},
	} {
		eachWrite(t, func(t *testing.T, f *fixture, write *http.Request, stored func() bool) {
			f.metadata.afterDo.set(func(metadata.Command) error { return c.err })
			f.roundTrip(write).want(c.status, "ETag: ")
			f.metadata.afterDo.set(nil)
			f.wantBlobs(6)
			if !stored() {
				t.Error("the write has not taken effect")
			}
		})
	}
}

func TestBlobsAreDiscardedIfTheClientLeavesBeforeTheCommand(t *testing.T) {
	eachWrite(t, func(t *testing.T, f *fixture, write *http.Request, stored func() bool) {
		ctx, leave := context.WithCancel(t.Context())
		f.blobs.afterWrite.set(func(request context.Context) {
			leave()
			<-request.Done()
		})
		if got := f.roundTrip(write.WithContext(ctx)); !errors.Is(got.err, context.Canceled) {
			t.Errorf("status %d, error %v", got.status, got.err)
		}
		synctest.Wait()
		f.wantBlobs(3)
		if stored() {
			t.Error("the write has taken effect")
		}
	})
}

func TestWriteDoesNotLandInALaterBucketOfTheSameName(t *testing.T) {
	eachWrite(t, func(t *testing.T, f *fixture, write *http.Request, stored func() bool) {
		f.blobs.afterWrite.set(func(context.Context) {
			f.send("DELETE /photos/source", "").want(204)
			f.send("DELETE /photos", "").want(204)
			f.send("PUT /photos", "").want(200)
		})
		f.roundTrip(write).wantError(404, "NoSuchBucket")
		if stored() {
			t.Error("the write has taken effect")
		}
	})
}

func TestFailedReadOfTheSourceLeavesNoCopy(t *testing.T) {
	inFixture(t, func(t *testing.T, f *fixture) {
		f.log.Expect("request failed")
		f.send("PUT /photos/source", threeBlobs).want(200)
		for pass := range 3 {
			f.blobs.FailReads(pass, volume.ErrNotFound)
			f.send("PUT /photos/a", "", "x-amz-copy-source: photos/source").wantError(500, "InternalError")
			f.send("HEAD /photos/a", "").want(404)
			f.wantBlobs(3)
		}
	})
}

func TestCopyOfBytesThatDifferFromTheirMD5IsRefused(t *testing.T) {
	inFixture(t, func(t *testing.T, f *fixture) {
		f.log.Expect("request failed")
		f.send("PUT /photos/source", threeBlobs).want(200)
		f.blobs.beforeRead.set(func(list []metadata.Blob) { list[0], list[1] = list[1], list[0] })
		f.send("PUT /photos/a", "", "x-amz-copy-source: photos/source").wantError(500, "InternalError")
		f.wantBlobs(3)
	})
}

func TestMissingFirstBlobIsAnErrorOfTheServer(t *testing.T) {
	inFixture(t, func(t *testing.T, f *fixture) {
		f.log.Expect("request failed")
		f.send("PUT /photos/a", threeBlobs, "Cache-Control: max-age=9999", "Content-Encoding: gzip").want(200)
		f.blobs.Discard(f.blobs.List()[:1])
		f.send("GET /photos/a", "").wantError(500, "InternalError").want(500, "Cache-Control: ", "Content-Encoding: ", "ETag: ")
		f.send("GET /photos/a", "", "Range: bytes=4-").want(206).wantBody("456789")
		f.blobs.FailReads(0, volume.ErrUnavailable)
		f.send("GET /photos/a", "").wantError(503, "ServiceUnavailable")
	})
}

func TestMissingLaterBlobBreaksTheResponseOffAndIsLogged(t *testing.T) {
	inFixture(t, func(t *testing.T, f *fixture) {
		f.log.Expect("response interrupted")
		f.send("PUT /photos/a", threeBlobs).want(200)
		f.blobs.Discard(f.blobs.List()[2:])
		if got := f.send("GET /photos/a", ""); got.err == nil {
			t.Errorf("status %d, body %q, and no error", got.status, got.body)
		}
		if !strings.Contains(f.logText.String(), "is missing") {
			t.Error("the log does not name the missing blob")
		}
	})
}
