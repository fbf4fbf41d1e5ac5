package objects_test

import (
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"weedd/daemon/s3/access/rights"
	"weedd/daemon/s3/metadata"
	"weedd/volume"
)

func (f *fixture) setQuota(bytes int64) {
	f.do(metadata.Command{UpdateBucket: &metadata.UpdateBucket{Quota: &metadata.Quota{Bytes: bytes}, ACL: new(rights.PublicReadWrite)}})
}

func (f *fixture) withUnknownLength(request, body string) *http.Request {
	return f.newRequest(request, io.MultiReader(strings.NewReader(body)))
}

func TestUploadOfUnknownLengthEndsAtTheQuota(t *testing.T) {
	inFixture(t, func(t *testing.T, f *fixture) {
		f.setQuota(1000)
		part := "PUT " + f.createUpload("a") + "&partNumber=1"
		f.metadata.beforeDo.set(func(metadata.Command) error {
			t.Error("an upload was stored up to its end")
			return nil
		})
		data := strings.Repeat("x", 20_000)
		f.roundTrip(f.withUnknownLength("PUT /photos/a", data)).wantError(403, "QuotaExceeded")
		f.roundTrip(f.withUnknownLength(part, data)).wantError(403, "QuotaExceeded")
		f.postForm([]string{"key", "a"}, data).wantError(403, "QuotaExceeded")
		f.wantBlobs(0)
	})
}

func TestReplacementOfUnknownLengthHasTheRoomOfTheOldObject(t *testing.T) {
	inFixture(t, func(t *testing.T, f *fixture) {
		f.blobs.BlobSize = 1 << 20
		data := strings.Repeat("x", 10<<20)
		f.setQuota(int64(len(data)))
		var queries atomic.Int64
		f.metadata.beforeAsk.set(func(q metadata.Query) error {
			if q.Room != nil {
				queries.Add(1)
			}
			return nil
		})
		for _, want := range []int64{0, 3} {
			f.roundTrip(f.withUnknownLength("PUT /photos/a", data)).want(200)
			if got := queries.Load(); got > want {
				t.Errorf("%d queries for room, want %d at most", got, want)
			}
		}

		f.metadata.beforeAsk.set(func(q metadata.Query) error {
			if q.Room != nil {
				return volume.ErrUnavailable
			}
			return nil
		})
		f.roundTrip(f.withUnknownLength("PUT /photos/a", data)).want(200)
		f.roundTrip(f.withUnknownLength("PUT /photos/a", data+"x")).wantError(403, "QuotaExceeded")
	})
}
