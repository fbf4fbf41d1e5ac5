package daemontest_test

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/sha1"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"weedd/daemon/config"
	"weedd/daemon/s3/access/signature"
	"weedd/daemon/tests/daemontest"
)

// slowSize is the size that a slow upload announces.
const slowSize = 8 << 20

// slowClient begins uploads into the bucket "slow", and never finishes them.
type slowClient struct {
	node     *daemontest.Node
	key      signature.Signer
	uploadID string
}

// request returns an unsigned request whose body is head and then rest.
func (s slowClient) request(method, target, head string, rest io.Reader) *http.Request {
	r := s.node.S3Request(s.key, method, target, io.MultiReader(strings.NewReader(head), rest))
	r.Header, r.ContentLength = http.Header{}, slowSize
	return r
}

func (s slowClient) anonymous(body io.Reader) *http.Request {
	return s.request("PUT", "/slow/k", "", body)
}

func (s slowClient) put(body io.Reader) *http.Request {
	r := s.anonymous(body)
	s.key.Sign(r, time.Now())
	return r
}

func (s slowClient) unknownLength(body io.Reader) *http.Request {
	r := s.put(body)
	r.ContentLength = -1
	return r
}

func (s slowClient) presigned(body io.Reader) *http.Request {
	r := s.anonymous(body)
	s.key.Presign(r, time.Now(), time.Hour)
	return r
}

func (s slowClient) part(body io.Reader) *http.Request {
	r := s.request("PUT", "/slow/k?partNumber=1&uploadId="+s.uploadID, "", body)
	s.key.Sign(r, time.Now())
	return r
}

func (s slowClient) chunks(body io.Reader) *http.Request {
	r := s.request("PUT", "/slow/k", fmt.Sprintf("%x\r\n", slowSize/2), body)
	r.Header.Set("X-Amz-Content-Sha256", "STREAMING-UNSIGNED-PAYLOAD-TRAILER")
	r.Header.Set("X-Amz-Decoded-Content-Length", fmt.Sprint(slowSize/2))
	s.key.Sign(r, time.Now())
	return r
}

func (s slowClient) form(body io.Reader) *http.Request {
	policy := base64.StdEncoding.EncodeToString([]byte(`{"expiration":"2040-01-01T00:00:00Z","conditions":[{"bucket":"slow"},{"key":"k"}]}`))
	mac := hmac.New(sha1.New, []byte(s.key.Secret))
	mac.Write([]byte(policy))
	const field = "--b\r\nContent-Disposition: form-data; name=%q\r\n\r\n"
	head := fmt.Sprintf(strings.Repeat(field+"%s\r\n", 4)+field,
		"key", "k", "AWSAccessKeyId", s.key.AccessKey, "policy", policy, "signature", base64.StdEncoding.EncodeToString(mac.Sum(nil)), "file")
	r := s.request("POST", "/slow", head, body)
	r.Header.Set("Content-Type", "multipart/form-data; boundary=b")
	return r
}

// stall begins a thousand uploads, which send more than their first buffer holds. None may end
// before hangUp is called.
func (s slowClient) stall(t *testing.T, c *daemontest.Cluster, request func(io.Reader) *http.Request) (hangUp func()) {
	ctx, cancel := context.WithCancel(t.Context())
	silence, end := io.Pipe()
	beginning := make([]byte, 70<<10)
	var running sync.WaitGroup
	for range 1000 {
		r := request(io.MultiReader(bytes.NewReader(beginning), silence)).WithContext(ctx)
		running.Go(func() {
			res, err := c.HTTP.Transport.RoundTrip(r)
			if ctx.Err() == nil {
				t.Errorf("a slow upload has ended: %v, %v", res, err)
				cancel()
			}
		})
	}
	return func() {
		cancel()
		end.CloseWithError(context.Canceled)
		running.Wait()
	}
}

func TestAThousandSlowUploadsOfOneKeyHoldUpNoOther(t *testing.T) {
	t.Parallel()
	kinds := map[string]func(slowClient, io.Reader) *http.Request{
		"put": slowClient.put, "unknown length": slowClient.unknownLength, "presigned": slowClient.presigned,
		"part": slowClient.part, "chunks": slowClient.chunks, "form": slowClient.form, "anonymous": slowClient.anonymous,
	}
	for name, kind := range kinds {
		t.Run(name, func(t *testing.T) {
			daemontest.Run(t, func(t *testing.T) {
				c := daemontest.Start(t, 1, daemontest.WithS3, func(_ int, cfg *config.Config) {
					cfg.Limits.InFlight, cfg.Limits.HeldBytes = config.Memory{Bytes: 32 * config.MiB}, config.Memory{Bytes: 32 * config.MiB}
					cfg.Limits.FileSize = 32 * config.MiB
				})
				n := c.Nodes[0]
				greedy, other := portClient{t, c.AddS3Key("greedy")}, portClient{t, c.AddS3Key("other")}
				other.expect(200, n, "PUT", "/other", nil)
				other.expect(200, n, "PUT", "/other/first", []byte("makes a volume"))
				greedy.expect(200, n, "PUT", "/slow", nil)
				greedy.expect(204, n, "PUT", "/slow?policy", []byte(`{"Statement":{"Effect":"Allow","Principal":"*","Action":"s3:PutObject","Resource":"arn:aws:s3:::slow/*"}}`))
				created := greedy.expect(200, n, "POST", "/slow/k?uploads", nil)
				slow := slowClient{n, greedy.key, string(regexp.MustCompile(`<UploadId>(.*)</UploadId>`).FindSubmatch(created)[1])}

				defer slow.stall(t, c, func(body io.Reader) *http.Request { return kind(slow, body) })()
				c.Await("most slow uploads wait for memory", func() error {
					_, metrics, err := n.Master("GET", "/metrics")
					if !regexp.MustCompile(`(?m)^weedd_requests_waiting\{.*"memory"\} 9\d\d$`).Match(metrics) {
						return fmt.Errorf("they do not: %v", err)
					}
					return nil
				})

				object := bytes.Repeat([]byte("0123456789"), 500_000)
				other.expect(200, n, "PUT", "/other/k", object)
				if got := other.expect(200, n, "GET", "/other/k", nil); !bytes.Equal(got, object) {
					t.Errorf("the object has %d bytes", len(got))
				}
				other.expect(200, n, "GET", "/other?list-type=2", nil)
				if name != "anonymous" {
					expectAnonymousUpload(t, c, slow.anonymous(bytes.NewReader(make([]byte, slowSize))))
				}
			})
		})
	}
}

func expectAnonymousUpload(t *testing.T, c *daemontest.Cluster, r *http.Request) {
	t.Helper()
	res, err := c.HTTP.Do(r)
	if err != nil || res.Body.Close() != nil || res.StatusCode != http.StatusOK {
		t.Errorf("an anonymous upload: %v, %v", res, err)
	}
}
