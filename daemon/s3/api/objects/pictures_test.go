package objects_test

import (
	"fmt"
	"image"
	"image/png"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"weedd/daemon/s3/metadata"
)

// pictureMemory lets the fixture edit files of up to 8 KiB.
const pictureMemory = 64 << 10

func grayPNG(width, height int) string {
	var b strings.Builder
	png.Encode(&b, image.NewGray(image.Rect(0, 0, width, height)))
	return b.String()
}

func (r response) wantPicture(width, height int) response {
	r.t.Helper()
	if c, err := png.DecodeConfig(strings.NewReader(r.body)); err != nil || c.Width != width || c.Height != height {
		r.t.Errorf("%s: a picture of %d × %d, error %v; want %d × %d", r.request, c.Width, c.Height, err, width, height)
	}
	return r.want(200, "Content-Type: image/png", "ETag: "+etagOf(r.body))
}

func TestAResizedPictureIsReadLikeAnObject(t *testing.T) {
	inFixture(t, func(t *testing.T, f *fixture) {
		original := grayPNG(40, 20)
		f.send("PUT /photos/a", original, "Cache-Control: max-age=5", "X-Amz-Meta-By: me").want(200)
		small := f.send("GET /photos/a?width=10", "", "X-Amz-Checksum-Mode: ENABLED").wantPicture(10, 5).
			want(200, "X-Amz-Checksum-Crc64nvme: ", "Cache-Control: max-age=5", "X-Amz-Meta-By: me").body
		f.send("HEAD /photos/a?width=10", "").want(200, "ETag: "+etagOf(small), fmt.Sprint("Content-Length: ", len(small)))
		f.send("GET /photos/a?width=10", "", "Range: bytes=3-9").want(206, fmt.Sprint("Content-Range: bytes 3-9/", len(small))).wantBody(small[3:10])
		f.send("GET /photos/a?width=10", "", fmt.Sprintf("Range: bytes=%d-", len(small))).wantError(416, "InvalidRange")
		f.send("GET /photos/a?width=10", "", "Range: bytes=3-9", "If-Range: "+etagOf(original)).wantPicture(10, 5)
		f.send("GET /photos/a?width=10", "", "If-None-Match: "+etagOf(small)).want(304)
		f.send("GET /photos/a?width=10", "", "If-None-Match: "+etagOf(original)).wantPicture(10, 5)
		f.send("GET /photos/a?width=10", "", "If-Match: "+etagOf(original)).want(412)
		f.send("GET /photos/a?width=8&height=6&mode=fill", "").wantPicture(8, 6)
		f.send("GET /photos/a?crop_x2=7&crop_y2=3", "").wantPicture(7, 3)

		f.putInParts("a", grayPNG(20, 40)[:9], grayPNG(20, 40)[9:])
		f.send("GET /photos/a?width=10", "").wantPicture(10, 20)
		f.send("GET /photos/a?width=10&partNumber=1", "").want(206).wantBody(original[:9])
		synctest.Wait()
		if f.downloads.Load() != 0 {
			t.Errorf("%d bytes are still charged", f.downloads.Load())
		}
	})
}

func TestACachedPictureNeedsTheRightToReadItsObject(t *testing.T) {
	inFixture(t, func(t *testing.T, f *fixture) {
		f.send("PUT /photos/a", grayPNG(40, 20), "X-Amz-Acl: public-read").want(200)
		f.anonymous.send("GET /photos/a?width=10", "").wantPicture(10, 5)
		f.send("PUT /photos/a?acl", "", "X-Amz-Acl: private").want(200)
		f.anonymous.send("GET /photos/a?width=10", "").wantError(403, "AccessDenied")
		f.stranger.send("GET /photos/a?width=10", "").wantError(403, "AccessDenied")

		link := f.anonymous.newRequest("GET /photos/a?width=10", nil)
		f.signer.Presign(link, time.Now(), time.Hour)
		f.anonymous.roundTrip(link).wantPicture(10, 5)
		link.URL.RawQuery = strings.Replace(link.URL.RawQuery, "width=10", "width=30", 1)
		f.anonymous.roundTrip(link).wantError(403, "SignatureDoesNotMatch")

		f.send("DELETE /photos/a", "").want(204)
		f.send("GET /photos/a?width=10", "").wantError(404, "NoSuchKey")
	})
}

func TestEachVersionOfAPictureIsResized(t *testing.T) {
	inFixture(t, func(t *testing.T, f *fixture) {
		f.do(metadata.Command{UpdateBucket: &metadata.UpdateBucket{Versioning: new(metadata.VersioningEnabled)}})
		old := f.send("PUT /photos/a", grayPNG(40, 20)).want(200).header.Get("X-Amz-Version-Id")
		f.send("PUT /photos/a", grayPNG(20, 40)).want(200)
		f.send("GET /photos/a?width=10", "").wantPicture(10, 20)
		f.send("GET /photos/a?width=10&versionId="+old, "").wantPicture(10, 5).want(200, "X-Amz-Version-Id: "+old)
	})
}

func TestWhatCannotBeResizedIsSentAsItIs(t *testing.T) {
	inFixture(t, func(t *testing.T, f *fixture) {
		for key, data := range map[string]string{
			"empty": "", "text": "this is no picture, whatever its type says", "small": grayPNG(10, 5), "broken": grayPNG(40, 20)[:50],
			"many-pixels": grayPNG(400, 400), "many-bytes": grayPNG(40, 20) + strings.Repeat("\x00", pictureMemory/8),
		} {
			f.send("PUT /photos/"+key, data, "Content-Type: image/png").want(200)
			got := f.send("GET /photos/"+key+"?width=10", "", "X-Amz-Checksum-Mode: ENABLED").want(200, "ETag: "+etagOf(data)).wantBody(data)
			if got.header.Get("X-Amz-Checksum-Crc64nvme") == "" {
				t.Errorf("%s has lost its checksum", key)
			}
		}
		f.send("GET /photos/text?width=10", "", "Range: bytes=-4").want(206).wantBody("says")
	})
}
