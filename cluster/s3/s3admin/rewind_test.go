package s3admin

import (
	"context"
	"crypto/md5"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"weedd/cluster/names"
	"weedd/cluster/names/namestest"
	"weedd/cluster/s3/blobs"
	"weedd/cluster/s3/blobs/blobstest"
	"weedd/volume/base/progress"
)

type slowBlobs struct{ blobs.Store }

func (s slowBlobs) Write(ctx context.Context, origin blobs.Origin, r io.Reader, size int64) ([]names.Blob, error) {
	time.Sleep(time.Minute)
	return s.Store.Write(ctx, origin, r, size)
}

// A command gives a request up that makes no progress, and the copy of a large object takes minutes.
func TestTheCommandWaitsForALongCopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := namestest.New()
		do := func(c names.Command) {
			c.Bucket.Name = "photos"
			if err := (admin{store}).do(t.Context(), c); err != nil {
				t.Fatal(err)
			}
		}
		do(names.Command{CreateBucket: &names.CreateBucket{Lock: true}})
		do(names.Command{PutObject: &names.PutObject{Key: "k", Content: names.Content{MD5: md5.Sum(nil)}}})
		body := fmt.Sprintf(`{"bucket": "photos", "at": %q, "apply": true}`, time.Now().Format(time.RFC3339))
		time.Sleep(time.Hour)
		do(names.Command{DeleteObjects: &names.DeleteObjects{Objects: []names.Deletion{{Key: "k"}}}})

		ctx, cancel := progress.Limit(t.Context(), 20*time.Second)
		defer cancel()
		o := Options{Metadata: Audited{Store: store}, Blobs: func() blobs.Store { return slowBlobs{&blobstest.Store{}} }, Now: time.Now}
		w := httptest.NewRecorder()
		err := server{Options: o}.rewind(w, httptest.NewRequestWithContext(ctx, http.MethodPost, RewindPath, strings.NewReader(body)))
		if err != nil || !strings.Contains(w.Body.String(), `"undelete"`) {
			t.Errorf("%v: %s", err, w.Body)
		}
	})
}
