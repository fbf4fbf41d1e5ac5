package objects_test

import (
	"io"
	"mime"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"weedd/daemon/s3/data/blobs"
	"weedd/daemon/s3/data/checksum"
	"weedd/daemon/s3/metadata"
)

func TestPutKeepsBytesAndHeaders(t *testing.T) {
	inFixture(t, func(t *testing.T, f *fixture) {
		const path, data = "/photos/a//../b%20c", "0123456789"
		kept := []string{
			"Content-Type: text/plain", "Cache-Control: no-cache", `Content-Disposition: attachment; filename="ä.txt"`,
			"Content-Language: de", "Content-Encoding: deflate, gzip", "Expires: 0", "x-amz-meta-color: blue",
		}
		f.send("PUT "+path, data, append(kept, "x-amz-tagging: b=2&a", "x-amz-storage-class: STANDARD")...).want(200, "ETag: "+etagOf(data))
		described := append(kept, "ETag: "+etagOf(data), "Content-Length: 10", "Last-Modified: Sat, 01 Jan 2000 00:00:00 GMT", "Accept-Ranges: bytes", "x-amz-tagging-count: 2")
		f.send("GET "+path, "").want(200, described...).wantBody(data)
		f.send("HEAD "+path, "").want(200, described...)
		if got, want := f.blobs.Origin(f.blobs.List()[0].ID), (blobs.Origin{Bucket: "photos", Key: "a//../b c"}); got != want {
			t.Errorf("origin %+v, want %+v", got, want)
		}

		f.send("PUT "+path, "").want(200, "ETag: "+etagOf(""))
		f.send("GET "+path, "").want(200, "Content-Type: binary/octet-stream", "x-amz-meta-color: ", "Content-Length: 0")
	})
}

func TestPutOfUnknownLength(t *testing.T) {
	inFixture(t, func(t *testing.T, f *fixture) {
		f.roundTrip(f.newRequest("PUT /photos/a", io.MultiReader(strings.NewReader("0123456789")))).want(200)
		f.send("GET /photos/a", "").wantBody("0123456789")
	})
}

func TestChunkingIsNoEncodingOfTheObject(t *testing.T) {
	inFixture(t, func(t *testing.T, f *fixture) {
		for sent, kept := range map[string]string{"aws-chunked": "", "aws-chunked, AWS-chunked": "", "aws-chunked, br": "br", "br,aws-chunked": "br", "a, aws-chunked, b": "a, b"} {
			f.send("PUT /photos/a", "x", "Content-Encoding: "+sent).want(200)
			f.send("HEAD /photos/a", "").want(200, "Content-Encoding: "+kept)
		}
	})
}

func TestUserMetadataThatIsNotASCIIReturnsEncoded(t *testing.T) {
	inFixture(t, func(t *testing.T, f *fixture) {
		for sent, want := range map[string]string{"grün 水": "grün 水", "gr\xfcn": "grün", "=?UTF-8?Q?gr=C3=BCn?=": "grün", strings.Repeat("ü", 200): strings.Repeat("ü", 200)} {
			f.send("PUT /photos/a", "", "x-amz-meta-a: "+sent).want(200)
			encoded := f.send("HEAD /photos/a", "").header.Get("x-amz-meta-a")
			if got, err := new(mime.WordDecoder).DecodeHeader(encoded); err != nil || got != want || got == encoded {
				t.Errorf("%q returns as %q, which means %q (%v)", sent, encoded, got, err)
			}
		}
	})
}

func TestChecksumsAreReturnedOnRequest(t *testing.T) {
	inFixture(t, func(t *testing.T, f *fixture) {
		const data, enabled = "0123456789", "x-amz-checksum-mode: ENABLED"
		for _, algorithm := range checksum.Algorithms() {
			header := algorithm.Header() + ": " + sumOf(algorithm, data)
			for _, sent := range []string{header, "x-amz-checksum-algorithm: " + string(algorithm)} {
				f.send("PUT /photos/a", data, sent).want(200, header)
				f.send("GET /photos/a", "", enabled).want(200, header, "x-amz-checksum-type: FULL_OBJECT")
			}
			f.send("GET /photos/a", "").want(200, algorithm.Header()+": ")
			f.send("GET /photos/a", "", enabled, "Range: bytes=1-").want(206, algorithm.Header()+": ")
		}
		f.send("PUT /photos/a", "123456789").want(200)
		f.send("HEAD /photos/a", "", enabled).want(200, "x-amz-checksum-crc64nvme: rosUhgp5mIg=") // the check value of this CRC
	})
}

// Rule N1.
func TestWrongDigestLeavesNeitherObjectNorBlob(t *testing.T) {
	inFixture(t, func(t *testing.T, f *fixture) {
		upload := f.createUpload("a")
		for header, code := range map[string]string{
			"Content-MD5: 1B2M2Y8AsgTpgAmY7PhCfg==":                     "BadDigest",
			"x-amz-checksum-sha256: " + sumOf(checksum.SHA256, "other"): "BadDigest",
			"x-amz-content-sha256: " + strings.Repeat("0", 64):          "XAmzContentSHA256Mismatch",
		} {
			for _, data := range []string{"01234567", "0123456789"} {
				f.send("PUT /photos/a", data, header).wantError(400, code)
				f.send("PUT "+upload+"&partNumber=1", data, header).wantError(400, code)
			}
		}
		f.send("PUT /photos/a", "", "x-amz-checksum-crc32: "+sumOf(checksum.CRC32, "other")).wantError(400, "BadDigest")
		f.send("GET /photos/a", "").wantError(404, "NoSuchKey")
		f.send("GET "+upload, "").want(200).wantElements("PartNumber", "")
		f.wantBlobs(0)
	})
}

// unwantedBody notes that the client has begun to send it.
type unwantedBody struct{ read atomic.Bool }

func (b *unwantedBody) Read([]byte) (int, error) {
	b.read.Store(true)
	return 0, io.ErrClosedPipe
}

func TestRefusalsComeBeforeTheBody(t *testing.T) {
	inFixture(t, func(t *testing.T, f *fixture) {
		upload := f.createUpload("a", "x-amz-checksum-algorithm: SHA1")
		for _, c := range []struct {
			client  client
			request string
			header  string
			size    int64
			status  int
			code    string
		}{
			{f.stranger, "PUT /photos/a", "", 1, 403, "AccessDenied"},
			{f.anonymous, "PUT /photos/a", "", 1, 403, "AccessDenied"},
			{f.stranger, "PUT " + upload + "&partNumber=1", "", 1, 403, "AccessDenied"},
			{f.stranger, "POST " + upload, "", 1, 403, "AccessDenied"},
			{f.stranger, "POST /photos?delete", "", 1, 403, "AccessDenied"},
			{f.client, "PUT /nothing/a", "", 1, 404, "NoSuchBucket"},
			{f.client, "PUT /photos/a", "", metadata.MaxPutSize + 1, 400, "EntityTooLarge"},
			{f.client, "PUT " + upload + "&partNumber=1", "", metadata.MaxPutSize + 1, 400, "EntityTooLarge"},
			{f.client, "POST " + upload, "", 5 << 20, 400, "MaxMessageLengthExceeded"},
			{f.client, "POST /photos?delete", "", 9 << 20, 400, "MaxMessageLengthExceeded"},
			{f.client, "PUT " + upload + "&partNumber=0", "", 1, 400, "InvalidArgument"},
			{f.client, "PUT " + upload + "&partNumber=10001", "", 1, 400, "InvalidArgument"},
			{f.client, "PUT " + upload + "&partNumber=1", "x-amz-checksum-crc32: AAAAAA==", 1, 400, "InvalidRequest"},
			{f.client, "PUT " + upload + "&partNumber=1", "If-None-Match: *", 1, 501, "NotImplemented"},
			{f.client, "PUT /photos/a?uploadId=none&partNumber=1", "", 1, 404, "NoSuchUpload"},
			{f.client, "PUT /photos/" + strings.Repeat("k", 1025), "", 1, 400, "KeyTooLongError"},
			{f.client, "PUT /photos/a", "x-amz-meta-a: " + strings.Repeat("v", 2048), 1, 400, "MetadataTooLarge"},
			{f.client, "PUT /photos/a", "x-amz-tagging: a&b&c&d&e&f&g&h&i&j&k", 1, 400, "InvalidTag"},
			{f.client, "PUT /photos/a", "x-amz-acl: secret", 1, 400, "InvalidArgument"},
			{f.client, "PUT /photos/a", "x-amz-checksum-algorithm: ROT13", 1, 400, "InvalidRequest"},
			{f.client, "PUT /photos/a", "x-amz-storage-class: COLD", 1, 400, "InvalidStorageClass"},
			{f.client, "PUT /photos/a", "x-amz-server-side-encryption: AES256", 1, 501, "NotImplemented"},
			{f.client, "PUT /photos/a", "x-amz-write-offset-bytes: 3", 1, 501, "NotImplemented"},
			{f.client, "PUT /photos/a", "If-Unmodified-Since: Sat, 01 Jan 2000 00:00:00 GMT", 1, 501, "NotImplemented"},
			{f.client, "PUT /photos/a", "If-Match: ", 1, 400, "InvalidArgument"},
			{f.client, "PUT /photos/a", `If-Match: ""`, 1, 400, "InvalidArgument"},
			{f.client, "PUT /photos/a", `If-None-Match: "a", "b"`, 1, 400, "InvalidArgument"},
			{f.client, "PUT /photos/a", `If-None-Match: W/"a"`, 1, 400, "InvalidArgument"},
		} {
			headers := []string{"Expect: 100-continue"}
			if c.header != "" {
				headers = append(headers, c.header)
			}
			body := new(unwantedBody)
			r := c.client.newRequest(c.request, body, headers...)
			r.ContentLength = c.size
			c.client.roundTrip(r).wantError(c.status, c.code)
			if body.read.Load() {
				t.Errorf("%.50s with %.50s: the client was told to continue", c.request, c.header)
			}
		}
	})
}

// conditionalWrites returns each request that gives the key "a" a content. The functions prepare it,
// so that racing writers meet only in the last request.
func conditionalWrites(f *fixture) map[string]func(data, condition string) *http.Request {
	return map[string]func(string, string) *http.Request{
		"put": func(data, condition string) *http.Request {
			return f.newRequest("PUT /photos/a", strings.NewReader(data), condition)
		},
		"copy": func(data, condition string) *http.Request {
			f.send("PUT /photos/"+data, data).want(200)
			return f.newRequest("PUT /photos/a", nil, condition, "x-amz-copy-source: photos/"+data)
		},
		"complete": func(data, condition string) *http.Request {
			upload := f.createUpload("a")
			f.send("PUT "+upload+"&partNumber=1", data).want(200)
			return f.newRequest("POST "+upload, strings.NewReader(completion(data)), condition)
		},
	}
}

func TestConditionsOfWrites(t *testing.T) {
	inFixture(t, func(t *testing.T, f *fixture) {
		for _, write := range conditionalWrites(f) {
			f.send("DELETE /photos/a", "").want(204)
			f.roundTrip(write("new", "If-Match: *")).wantError(404, "NoSuchKey")
			for condition, status := range map[string]int{
				"If-None-Match: *": 412, `If-None-Match: "*"`: 412, "If-None-Match: " + etagOf("old"): 412, "If-Match: other": 412,
				"If-Match: *": 200, "If-Match: " + etagOf("old"): 200, "If-Match: " + strings.Trim(etagOf("old"), `"`): 200, "If-None-Match: other": 200,
			} {
				f.send("PUT /photos/a", "old").want(200)
				f.roundTrip(write("new", condition)).want(status)
				f.send("GET /photos/a", "").wantBody(map[int]string{200: "new", 412: "old"}[status])
			}
		}
	})
}

// Rule N2: all writers have passed the gateway before the first command is applied.
func TestOneOfRacingWritersWins(t *testing.T) {
	inFixture(t, func(t *testing.T, f *fixture) {
		for name, write := range conditionalWrites(f) {
			f.send("DELETE /photos/a", "").want(204)
			condition := "If-None-Match: *"
			for _, writers := range [][]string{{"b", "c", "d", "e", "f", "g"}, {"h", "i", "j", "k", "l", "m"}} {
				winners := race(f, writers, func(data string) *http.Request { return write(data, condition) })
				if len(winners) != 1 {
					t.Fatalf("%s with %s: the winners are %v", name, condition, winners)
				}
				condition = "If-Match: " + f.send("GET /photos/a", "").wantBody(winners[0]).header.Get("ETag")
			}
		}
	})
}

// race holds the commands of all writers until the last has arrived. It returns who has succeeded.
func race(f *fixture, writers []string, prepare func(data string) *http.Request) (winners []string) {
	requests := make([]*http.Request, len(writers))
	for i, data := range writers {
		requests[i] = prepare(data)
	}
	var arrived, done sync.WaitGroup
	arrived.Add(len(writers))
	f.metadata.beforeDo.set(func(metadata.Command) error {
		arrived.Done()
		arrived.Wait()
		return nil
	})
	defer f.metadata.beforeDo.set(nil)
	responses := make([]response, len(writers))
	for i, r := range requests {
		done.Go(func() { responses[i] = f.roundTrip(r) })
	}
	done.Wait()
	for i, got := range responses {
		if got.status == 200 {
			winners = append(winners, writers[i])
		} else {
			got.wantError(412, "PreconditionFailed")
		}
	}
	return winners
}
