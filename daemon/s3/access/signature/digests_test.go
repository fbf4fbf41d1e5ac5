package signature

import (
	"bytes"
	"crypto/md5"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/iotest"

	"weedd/daemon/s3/api/s3error"
)

func TestLongReadsHaveTheSumsOfShortOnes(t *testing.T) {
	t.Parallel()
	data := make([]byte, 5*hashStep+7)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data)
	damaged := append(bytes.Clone(data[:len(data)-1]), ^data[len(data)-1])
	for _, c := range []struct {
		sent []byte
		want s3error.Code
	}{{data, ""}, {damaged, s3error.XAmzContentSHA256Mismatch}, {data[:3*hashStep], s3error.IncompleteBody}} {
		for _, size := range []int{hashStep, 2*hashStep + 1, len(data) + 1} {
			r := httptest.NewRequest(http.MethodPut, "/bucket/key", iotest.HalfReader(bytes.NewReader(c.sent)))
			r.ContentLength = int64(len(data))
			body, err := (&Claim{Header: http.Header{payloadHeader: {hexSHA256(string(data))}}}).Body(r, BodyOptions{})
			if err != nil {
				t.Fatal(err)
			}
			var got bytes.Buffer
			_, err = io.CopyBuffer(struct{ io.Writer }{&got}, body, make([]byte, size))
			if s3error.CodeOf(err) != c.want || c.want == "" && (!bytes.Equal(got.Bytes(), data) || [16]byte(body.MD5()) != md5.Sum(data)) {
				t.Errorf("%d bytes in reads of %d: got %d, %v; want %q", len(c.sent), size, got.Len(), err, c.want)
			}
		}
	}
}
