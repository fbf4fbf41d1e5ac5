package objects_test

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/data/checksum"
	"weedd/daemon/s3/metadata"
	"weedd/volume"
)

func TestRanges(t *testing.T) {
	inFixture(t, func(t *testing.T, f *fixture) {
		const data = "0123456789"
		f.send("PUT /photos/a", data).want(200)
		for _, c := range []struct {
			ask          string
			status       int
			body, answer string
		}{
			{"bytes=3-8", 206, "345678", "bytes 3-8/10"},
			{"bytes=7-", 206, "789", "bytes 7-9/10"},
			{"bytes=-2", 206, "89", "bytes 8-9/10"},
			{"bytes=0-99999999999999999999", 206, data, "bytes 0-9/10"},
			{"bytes=0-1,4-5", 200, data, ""},
			{"bytes= -1", 200, data, ""},
			{"bytes=5-3", 200, data, ""},
			{"lines=1-2", 200, data, ""},
		} {
			headers := []string{"Content-Range: " + c.answer, fmt.Sprint("Content-Length: ", len(c.body))}
			f.send("GET /photos/a", "", "Range: "+c.ask).want(c.status, headers...).wantBody(c.body)
			f.send("HEAD /photos/a", "", "Range: "+c.ask).want(c.status, headers...)
		}
		f.send("GET /photos/a", "", "Range: bytes=10-").wantError(416, "InvalidRange").want(416, "Content-Range: bytes */10")
		f.send("GET /photos/a", "", "Range: bytes=9-", "If-Range: "+etagOf(data)).want(206)
		f.send("GET /photos/a", "", "Range: bytes=9-", "If-Range: "+etagOf("other")).want(200).wantBody(data)
		f.send("PUT /photos/empty", "").want(200)
		f.send("GET /photos/empty", "", "Range: bytes=0-").wantError(416, "InvalidRange")
		f.send("GET /photos/empty", "", "Range: bytes=-0").wantError(416, "InvalidRange")
		f.send("GET /photos/empty", "", "Range: bytes=-10").want(200, "Content-Range: ", "Content-Length: 0")
		f.send("HEAD /photos/empty", "", "Range: bytes=-10").want(200)
	})
}

func TestEveryRangeOfAnObjectInParts(t *testing.T) {
	inFixture(t, func(t *testing.T, f *fixture) {
		const data = "0123456789ab"
		f.putInParts("a", "01234", "", "5", "6789ab", "")
		f.send("GET /photos/a", "", "Range: bytes=-99").want(206).wantBody(data)
		f.send("GET /photos/a", "", "Range: bytes=9-", `If-Range: "other"`).want(200).wantBody(data)
		for first := range len(data) {
			f.send("GET /photos/a", "", fmt.Sprintf("Range: bytes=-%d", len(data)-first)).want(206).wantBody(data[first:])
			for last := first; last < len(data); last++ {
				f.send("GET /photos/a", "", fmt.Sprintf("Range: bytes=%d-%d", first, last)).want(206).wantBody(data[first : last+1])
			}
		}
	})
}

func TestPartNumbers(t *testing.T) {
	inFixture(t, func(t *testing.T, f *fixture) {
		f.putInParts("a", "01234", "567", "")
		f.send("GET /photos/a?partNumber=2", "").want(206, "Content-Range: bytes 5-7/8", "x-amz-mp-parts-count: 3", `ETag: "in-parts"`).wantBody("567")
		f.send("HEAD /photos/a?partNumber=1", "").want(206, "Content-Length: 5", "x-amz-mp-parts-count: 3")
		f.send("GET /photos/a?partNumber=3", "").want(206, "Content-Range: ").wantBody("")
		f.send("GET /photos/a", "").want(200, "x-amz-mp-parts-count: ")
		f.send("GET /photos/a?partNumber=4", "").wantError(416, "InvalidPartNumber")
		f.send("GET /photos/a?partNumber=0", "").wantError(400, "InvalidArgument")
		f.send("GET /photos/a?partNumber=1", "", "Range: bytes=0-1").wantError(400, "InvalidRequest")
		f.send("PUT /photos/b", "whole").want(200)
		f.send("GET /photos/b?partNumber=1", "").want(206, "x-amz-mp-parts-count: ").wantBody("whole")
		f.send("GET /photos/b?partNumber=2", "").wantError(416, "InvalidPartNumber")
	})
}

func TestConditionsOfReadsAndOfSources(t *testing.T) {
	inFixture(t, func(t *testing.T, f *fixture) {
		const before, written = "Fri, 31 Dec 1999 23:59:59 GMT", "Sat, 01 Jan 2000 00:00:00 GMT"
		time.Sleep(time.Second / 2) // headers have whole seconds
		etag := etagOf("x")
		bare := strings.Trim(etag, `"`)
		f.send("PUT /photos/a", "x", "Cache-Control: max-age=1").want(200)
		upload := f.createUpload("b")
		for _, c := range []struct {
			headers []string
			status  int
		}{
			{[]string{"If-Match: " + etag}, 200},
			{[]string{"If-Match: other, " + bare}, 200},
			{[]string{"If-Match: *"}, 200},
			{[]string{"If-Match: other"}, 412},
			{[]string{"If-None-Match: " + bare}, 304},
			{[]string{"If-None-Match: W/" + etag}, 304},
			{[]string{"If-None-Match: other"}, 200},
			{[]string{"If-Modified-Since: " + written}, 304},
			{[]string{"If-Modified-Since: " + before}, 200},
			{[]string{"If-Unmodified-Since: " + written}, 200},
			{[]string{"If-Unmodified-Since: " + before}, 412},
			{[]string{"If-Match: " + etag, "If-Unmodified-Since: " + before}, 200},
			{[]string{"If-None-Match: " + etag, "If-Modified-Since: " + before}, 304},
		} {
			f.send("GET /photos/a", "", c.headers...).want(c.status)
			f.send("HEAD /photos/a", "", c.headers...).want(c.status)
			f.send("GET /photos/a?attributes", "", append(c.headers, "x-amz-object-attributes: ETag")...).want(c.status)
			ofSource := []string{"x-amz-copy-source: photos/a"}
			for _, header := range c.headers {
				ofSource = append(ofSource, "x-amz-copy-source-"+header)
			}
			status := map[int]int{200: 200, 304: 412, 412: 412}[c.status]
			f.send("PUT /photos/b", "", ofSource...).want(status)
			f.send("PUT "+upload+"&partNumber=1", "", ofSource...).want(status)
		}
		f.send("GET /photos/a", "", "If-None-Match: *").want(304, "ETag: "+etag, "Cache-Control: max-age=1")
		f.send("GET /photos/a", "", "If-Match: other").wantError(412, "PreconditionFailed").wantElements("Condition", "If-Match")
	})
}

func TestOnlySignedRequestsOverrideHeaders(t *testing.T) {
	inFixture(t, func(t *testing.T, f *fixture) {
		f.send("PUT /photos/a", "x", "Content-Type: text/plain", "x-amz-acl: public-read").want(200)
		f.send("GET /photos/a?response-content-type=a/b&response-content-disposition=c&response-cache-control=d&response-content-language=e&response-content-encoding=f&response-expires=g", "").
			want(200, "Content-Type: a/b", "Content-Disposition: c", "Cache-Control: d", "Content-Language: e", "Content-Encoding: f", "Expires: g")
		f.send("GET /photos/a?response-content-type=a%0d%0aSet-Cookie:b", "").wantError(400, "InvalidArgument")
		f.anonymous.send("GET /photos/a?response-content-type=text/html", "").wantError(400, "InvalidRequest")
	})
}

func TestStoredPageRunsInASandbox(t *testing.T) {
	inFixture(t, func(t *testing.T, f *fixture) {
		f.send("PUT /photos/page", "<p>", "Content-Type: text/html").want(200)
		f.send("PUT /photos/text", "<p>", "Content-Type: text/plain").want(200)
		for _, path := range []string{"page", "text?response-content-type=image/svg%2Bxml"} {
			got := f.send("GET /photos/"+path, "").want(200, "X-Content-Type-Options: nosniff")
			if policy := got.header.Get("Content-Security-Policy"); !strings.Contains(policy, "sandbox") || strings.Contains(policy, "allow-same-origin") {
				t.Errorf("%s has the policy %q", path, policy)
			}
		}
	})
}

// manyParts are more than the metadata gives with an object, and more than a reader asks for at once.
func manyParts() []string {
	parts := make([]string, 700)
	for i := range parts {
		parts[i] = fmt.Sprintf("%03d,", i)
	}
	return parts
}

func TestReaderHoldsTheBlobsOfFewPartsAndNeverMixesVersions(t *testing.T) {
	inFixture(t, func(t *testing.T, f *fixture) {
		parts := manyParts()
		f.putInParts("a", parts...)
		var overwrite sync.Once
		f.blobs.beforeRead.set(func(list []metadata.Blob) {
			if len(list) > 256 {
				t.Errorf("the reader holds %d blobs", len(list))
			}
			overwrite.Do(func() { f.send("PUT /photos/a", "new").want(200) })
		})
		f.send("GET /photos/a", "").want(200).wantBody(strings.Join(parts, ""))
		f.send("GET /photos/a", "").wantBody("new")
	})
}

func TestRequestsMoveOnlyThePartsThatTheyNeed(t *testing.T) {
	inFixture(t, func(t *testing.T, f *fixture) {
		f.putInParts("a", manyParts()...)
		upload := f.createUpload("b")
		f.metadata.beforeAsk.set(func(q metadata.Query) error {
			if answer, _ := f.metadata.Store.Ask(t.Context(), q); answer.Object != nil && len(answer.Object.Parts) > 2 {
				return s3error.New(s3error.InternalError, "the answer has %d parts", len(answer.Object.Parts))
			}
			return nil
		})
		f.send("GET /photos/a", "", "Range: bytes=2001-2007").want(206).wantBody("00,501,")
		f.send("GET /photos/a", "", "Range: bytes=-5").want(206).wantBody(",699,")
		f.send("GET /photos/a?partNumber=501", "").want(206).wantBody("500,")
		f.send("PUT "+upload+"&partNumber=1", "", fromA, "x-amz-copy-source-range: bytes=2001-2007").want(200).wantElements("ETag", etagOf("00,501,"))
		for _, request := range []string{"HEAD /photos/a", "GET /photos/a?tagging", "GET /photos/a?acl", "GET /photos/a?attributes"} {
			f.send(request, "", "x-amz-object-attributes: ETag").want(200)
		}
	})
}

func TestFailedQueryForLaterBlobsBreaksTheResponseOff(t *testing.T) {
	inFixture(t, func(t *testing.T, f *fixture) {
		f.log.Expect("response interrupted")
		f.putInParts("a", manyParts()...)
		f.metadata.beforeAsk.set(func(q metadata.Query) error {
			if q.GetBlobs != nil {
				return volume.ErrUnavailable
			}
			return nil
		})
		if got := f.send("GET /photos/a", ""); got.err == nil {
			t.Errorf("status %d, %d bytes, and no error", got.status, len(got.body))
		}
	})
}

func TestAttributes(t *testing.T) {
	inFixture(t, func(t *testing.T, f *fixture) {
		const all = "x-amz-object-attributes: ETag,Checksum, ObjectParts,StorageClass,ObjectSize"
		f.send("PUT /photos/a", "x").want(200)
		f.send("GET /photos/a?attributes", "", all).want(200).wantElements("ETag", strings.Trim(etagOf("x"), `"`)).wantElements("ObjectSize", "1").
			wantElements("ChecksumCRC64NVME", sumOf(checksum.CRC64NVME, "x")).wantElements("StorageClass", "STANDARD").wantElements("PartsCount", "")
		f.send("GET /photos/a?attributes", "", "x-amz-object-attributes: ObjectSize").wantElements("ETag", "").wantElements("ObjectSize", "1")
		f.send("GET /photos/a?attributes", "").wantError(400, "InvalidArgument")
		f.send("GET /photos/a?attributes", "", all, "x-amz-max-parts: -1").wantError(400, "InvalidArgument")

		f.putInParts("b", "1", "22", "333", "4444")
		f.send("GET /photos/b?attributes", "", all, "x-amz-max-parts: 2", "x-amz-part-number-marker: 1").wantElements("PartsCount", "4").
			wantElements("PartNumber", "2 3").wantElements("Size", "2 3").wantElements("NextPartNumberMarker", "3").wantElements("IsTruncated", "true")
		f.send("GET /photos/b?attributes", "", all, "x-amz-part-number-marker: 9").wantElements("PartNumber", "").wantElements("IsTruncated", "false")
	})
}
