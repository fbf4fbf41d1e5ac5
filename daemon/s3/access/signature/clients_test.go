package signature

import (
	"bufio"
	"bytes"
	"cmp"
	"crypto/sha256"
	"fmt"
	"hash"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	awssigner "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/aws/smithy-go/encoding/httpbinding"
	miniosigner "github.com/minio/minio-go/v7/pkg/signer"

	"weedd/daemon/s3/data/checksum"
)

const (
	accessKey = "WEEDD0EXAMPLE"
	secret    = "the/secret+of-the-tests"
	region    = "moon-1"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func sumText(a checksum.Algorithm, data string) string {
	h := a.New()
	io.WriteString(h, data)
	return checksum.Format(h.Sum(nil), 0)
}

type closingHash struct{ hash.Hash }

func (closingHash) Close() {}

// A client signs r, whose body is data.
type client func(r *http.Request, data string) *http.Request

func amazon() (*awssigner.Signer, aws.Credentials) {
	return awssigner.NewSigner(func(o *awssigner.SignerOptions) { o.DisableURIPathEscaping = true }), aws.Credentials{AccessKeyID: accessKey, SecretAccessKey: secret}
}

func amazonHeader(r *http.Request, data string) *http.Request {
	signer, credentials := amazon()
	r.Header.Set(payloadHeader, hexSHA256(data))
	return must(r, signer.SignHTTP(r.Context(), credentials, r, hexSHA256(data), "s3", region, time.Now()))
}

func amazonURL(r *http.Request, data string) *http.Request {
	signer, credentials := amazon()
	r.URL.RawQuery += "&X-Amz-Expires=600&x-amz-checksum-sha1=" + url.QueryEscape(sumText(checksum.SHA1, data))
	signed, header, err := signer.PresignHTTP(r.Context(), credentials, r, unsignedPayload, "s3", region, time.Now())
	r.URL, r.Header = must(url.Parse(must(signed, err))), header
	return r
}

func minioChunks(r *http.Request, data string) *http.Request {
	return miniosigner.StreamingSignV4(r, accessKey, secret, "", region, int64(len(data)), time.Now().UTC(), closingHash{sha256.New()})
}

func minioSignedTrailer(r *http.Request, data string) *http.Request {
	r.Trailer = http.Header{"X-Amz-Checksum-Crc32c": {sumText(checksum.CRC32C, data)}}
	return minioChunks(r, data)
}

// withChecksum protects the body where the client's signature does not.
func withChecksum(sign func(*http.Request) *http.Request) client {
	return func(r *http.Request, data string) *http.Request {
		r.Header.Set("X-Amz-Checksum-Sha256", sumText(checksum.SHA256, data))
		return sign(r)
	}
}

func clients() map[string]client {
	own := Signer{AccessKey: accessKey, Secret: secret}
	return map[string]client{
		"amazon header":        amazonHeader,
		"amazon URL":           amazonURL,
		"minio chunks":         minioChunks,
		"minio signed trailer": minioSignedTrailer,
		"minio unsigned trailer": func(r *http.Request, data string) *http.Request {
			r.Header.Set(payloadHeader, unsignedChunksTrailer)
			r = miniosigner.SignV4Trailer(*r, accessKey, secret, "", region, http.Header{"X-Amz-Checksum-Crc64nvme": {sumText(checksum.CRC64NVME, data)}})
			r.ContentLength = -1
			return r
		},
		"minio header": func(r *http.Request, data string) *http.Request {
			r.Header.Set(payloadHeader, hexSHA256(data))
			return miniosigner.SignV4(*r, accessKey, secret, "", region)
		},
		"minio URL": withChecksum(func(r *http.Request) *http.Request {
			return miniosigner.PreSignV4(*r, accessKey, secret, "", region, 600)
		}),
		"version 2 header": withChecksum(func(r *http.Request) *http.Request { return miniosigner.SignV2(*r, accessKey, secret, false) }),
		"version 2 URL":    withChecksum(func(r *http.Request) *http.Request { return miniosigner.PreSignV2(*r, accessKey, secret, 600, false) }),
		"own header":       withChecksum(func(r *http.Request) *http.Request { own.Sign(r, time.Now()); return r }),
		"own URL":          withChecksum(func(r *http.Request) *http.Request { own.Presign(r, time.Now(), 10*time.Minute); return r }),
	}
}

func newPut(server, key, data string) *http.Request {
	r := must(http.NewRequest("PUT", server+"/bucket/"+httpbinding.EscapePath(key, false)+"?partNumber=1&uploadId=a%2Bb%20c", strings.NewReader(data)))
	r.Header.Set("Content-Type", "text/plain")
	r.Header.Set("X-Amz-Meta-Color", "dark  red")
	return r
}

func wire(r *http.Request) []byte {
	var b bytes.Buffer
	err := r.Write(&b)
	return must(b.Bytes(), err)
}

func parseWire(data []byte) (*http.Request, error) {
	return http.ReadRequest(bufio.NewReader(bytes.NewReader(data)))
}

// accept takes a server's three steps, and returns the payload.
func accept(r *http.Request, now time.Time) (*Claim, string, error) {
	c, err := Parse(r, "", now)
	if err != nil {
		return nil, "", err
	}
	if err := c.Verify(secret); err != nil {
		return nil, "", err
	}
	body, err := c.Body(r, BodyOptions{})
	if err != nil {
		return nil, "", err
	}
	payload, err := io.ReadAll(body)
	return c, string(payload), err
}

func TestAServerAcceptsWhatClientsSign(t *testing.T) {
	handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		c, payload, err := accept(r, time.Now())
		if err != nil {
			fmt.Fprintf(w, "%#v", err)
			return
		}
		fmt.Fprintln(w, c.AccessKey, r.URL.Path, hexSHA256(payload))
	})
	plain, http2 := httptest.NewServer(handler), httptest.NewUnstartedServer(handler)
	defer plain.Close()
	http2.EnableHTTP2 = true
	http2.StartTLS()
	defer http2.Close()
	keys := []string{"plain", "/a//b/", "../a/./..", "a+b c", "100%", "%2F%20", "grüße/日本", "?#&=;:@", `~*'()!$,"\`, "a\nb"}
	for name, sign := range clients() {
		for i, key := range keys {
			for _, server := range []*httptest.Server{plain, http2} {
				data := strings.Repeat("x", []int{0, 1, 64 << 10, 140_000, 100}[min(i, 4)])
				r := newPut(server.URL, key, data)
				r.Header.Add("X-Amz-Meta-Color", "blue")
				r.Header.Set("Expect", "100-continue")
				r = sign(r, data)
				if r.Body != http.NoBody { // minio-go's reader must not be closed during a read, as HTTP/2 may do
					r.Body = io.NopCloser(bytes.NewReader(must(io.ReadAll(r.Body))))
				}
				response := must(server.Client().Do(r))
				got := string(must(io.ReadAll(response.Body)))
				response.Body.Close()
				if want := fmt.Sprintln(accessKey, "/bucket/"+key, hexSHA256(data)); got != want {
					t.Errorf("%s, %s, key %q: %s", name, response.Proto, key, got)
				}
			}
		}
	}
}

func TestClientsMayDifferInWhatTheySign(t *testing.T) {
	for name, r := range map[string]*http.Request{
		"a path as it was sent": amazonHeader(must(http.NewRequest("GET", "http://s3.test/b/a+b=(%c3%bc)%2f%7E", nil)), ""),
		"no path":               amazonHeader(must(http.NewRequest("GET", "http://s3.test", nil)), ""),
		"odd parameters":        amazonHeader(must(http.NewRequest("GET", "http://s3.test/b?a-b=1&a=2&a=3&acl&p=+%2B~*", nil)), ""),
	} {
		if _, _, err := accept(must(parseWire(wire(r))), time.Now()); err != nil {
			t.Errorf("%s: %#v", name, err)
		}
	}
	for name, sign := range clients() {
		r := newPut("http://s3.test", "k", "data")
		r.Header.Set("X-Amz-Meta-Note", "a\t b\u00a0c")
		if _, _, err := accept(must(parseWire(wire(sign(r, "data")))), time.Now()); err != nil {
			t.Errorf("white space from %s: %#v", name, err)
		}
	}
}

func TestASignatureMayCoverTransferEncoding(t *testing.T) {
	r := newPut("http://s3.test", "k", "data")
	r.Header.Set("Transfer-Encoding", "chunked")
	r.ContentLength = -1
	if _, payload, err := accept(must(parseWire(wire(clients()["minio header"](r, "data")))), time.Now()); err != nil || payload != "data" {
		t.Errorf("%q, %#v", payload, err)
	}
}

func TestVersion2SignsTheBucketOfTheHost(t *testing.T) {
	r := miniosigner.PreSignV2(*must(http.NewRequest("GET", "http://photos.s3.test/a%20b", nil)), accessKey, secret, 600, true)
	for bucket, want := range map[string]bool{"photos": true, "other": false, "": false} {
		if err := must(Parse(must(parseWire(wire(r))), bucket, time.Now())).Verify(secret); (err == nil) != want {
			t.Errorf("bucket %q: %v", bucket, err)
		}
	}
}

// meaning returns what a server acts on, or "" if it refuses the request or takes it as anonymous.
func meaning(data []byte) string {
	r, err := parseWire(data)
	if err != nil {
		return ""
	}
	c, payload, err := accept(r, time.Now())
	if err != nil || c.AccessKey != accessKey {
		return ""
	}
	query := r.URL.Query()
	facts := []string{r.Method, r.URL.Path, query.Get("partNumber"), query.Get("uploadId"), query.Get("Expires"), query.Get("X-Amz-Expires"), payload}
	for _, name := range amzNames(c.Header) {
		facts = append(facts, name, c.Header.Get(name))
	}
	if c.scope != nil {
		facts = append(facts, r.Host, c.scope.String())
	}
	return fmt.Sprintf("%q", append(facts, c.signature))
}

// Some bytes mean nothing, such as those of User-Agent and the case of a header's name.
func TestNoChangeOfOneByteChangesWhatIsAccepted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for name, sign := range clients() {
			original := wire(sign(newPut("http://s3.test", "a key", "the payload"), "the payload"))
			want := meaning(original)
			if want == "" {
				t.Fatalf("%s is refused", name)
			}
			for i := range original {
				for _, mask := range []byte{0x01, 0x20} {
					changed := bytes.Clone(original)
					changed[i] ^= mask
					if got := cmp.Or(meaning(changed), want); got != want {
						t.Errorf("%s, byte %d: accepted\n%s", name, i, changed)
					}
				}
			}
		}
	})
}

// FuzzRequest never fails by chance, since the fuzzer cannot forge a signature.
func FuzzRequest(f *testing.F) {
	for _, sign := range clients() {
		f.Add(wire(sign(newPut("http://s3.test", "a key", "data"), "data")))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		r, err := parseWire(data)
		if err != nil {
			return
		}
		if c, err := Parse(r, "", time.Now()); err == nil && c.AccessKey != "" && c.Verify("another secret") == nil {
			t.Fatal("verified with a secret that signed nothing")
		}
		if _, _, err := accept(r, time.Now()); err != nil {
			requireRefusal(t, err)
		}
	})
}
