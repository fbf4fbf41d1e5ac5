package signature

import (
	"bytes"
	"crypto/md5"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"strconv"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/data/checksum"
)

// openBody returns the body of an anonymous request. header is names and values in turn.
func openBody(query string, source io.Reader, options BodyOptions, header ...string) (*Body, error) {
	r := must(http.NewRequest("PUT", "http://s3.test/b/k?"+query, source))
	if r.ContentLength == 0 && r.Body != http.NoBody {
		r.ContentLength = -1
	}
	for i := 0; i < len(header); i += 2 {
		r.Header.Add(header[i], header[i+1])
	}
	return must(Parse(r, "", time.Time{})).Body(r, options)
}

func chunkHeaders(size int) []string {
	return []string{payloadHeader, unsignedChunksTrailer, "X-Amz-Trailer", "x-amz-checksum-crc32", "X-Amz-Decoded-Content-Length", strconv.Itoa(size)}
}

func TestABodyEndsWellOnlyIfEverythingHolds(t *testing.T) {
	const crcHeader = "x-amz-checksum-crc32"
	crc, otherCRC, emptyCRC := sumText(checksum.CRC32, "data"), sumText(checksum.CRC32, "date"), sumText(checksum.CRC32, "")
	md5Sum := md5.Sum([]byte("data"))
	end := "0\r\n" + crcHeader + ":" + crc + "\r\n\r\n"
	for name, c := range map[string]struct {
		query, body string
		header      []string
		options     BodyOptions
		code        s3error.Code
		algorithm   checksum.Algorithm
	}{
		"no sums":                {body: "data"},
		"right MD5":              {body: "data", header: []string{"Content-MD5", checksum.Format(md5Sum[:], 0)}},
		"wrong MD5":              {body: "date", header: []string{"Content-MD5", checksum.Format(md5Sum[:], 0)}, code: s3error.BadDigest},
		"empty MD5":              {body: "data", header: []string{"Content-MD5", ""}, code: s3error.InvalidDigest},
		"wrong SHA-256":          {body: "date", header: []string{payloadHeader, hexSHA256("data")}, code: s3error.XAmzContentSHA256Mismatch},
		"no bytes for a SHA-256": {header: []string{payloadHeader, hexSHA256("data")}, code: s3error.XAmzContentSHA256Mismatch},
		"unknown payload":        {header: []string{payloadHeader, "STREAMING-OTHER"}, code: s3error.InvalidArgument},
		"right checksum":         {body: "data", header: []string{crcHeader, crc, "x-amz-checksum-type", "FULL_OBJECT"}, algorithm: checksum.CRC32},
		"wrong checksum":         {body: "data", header: []string{crcHeader, emptyCRC}, code: s3error.BadDigest},
		"malformed checksum":     {body: "data", header: []string{crcHeader, "bad"}, code: s3error.InvalidRequest},
		"two checksums":          {header: []string{crcHeader, crc, "x-amz-checksum-crc32c", crc}, code: s3error.InvalidRequest},
		"unknown algorithm":      {header: []string{"x-amz-checksum-adler", crc}, code: s3error.InvalidRequest},
		"wrong sum in the query": {body: "data", query: crcHeader + "=" + url.QueryEscape(otherCRC), code: s3error.BadDigest},
		"empty sum in the query": {body: "data", query: crcHeader + "=" + url.QueryEscape(emptyCRC), code: s3error.BadDigest},
		"algorithm of a client":  {body: "data", header: []string{"x-amz-sdk-checksum-algorithm", "sha1"}, algorithm: checksum.SHA1},
		"algorithm of an upload": {body: "data", options: BodyOptions{Algorithm: checksum.SHA256}, algorithm: checksum.SHA256},
		"another algorithm":      {header: []string{crcHeader, crc}, options: BodyOptions{Algorithm: checksum.SHA256}, code: s3error.InvalidRequest},
		"sum of something else":  {body: "data", header: []string{crcHeader, otherCRC + "-2"}, options: BodyOptions{IgnoreChecksum: true}},
		"chunks":                 {body: "1\r\nd\r\n3\r\nata\r\n" + end, header: chunkHeaders(4), algorithm: checksum.CRC32},
		"wrong trailer":          {body: "4\r\ndate\r\n" + end, header: chunkHeaders(4), code: s3error.BadDigest},
		"too few bytes":          {body: "4\r\ndata\r\n" + end, header: chunkHeaders(5), code: s3error.IncompleteBody},
		"too many bytes":         {body: "4\r\ndata\r\n" + end, header: chunkHeaders(3), code: s3error.IncompleteBody},
		"no length":              {header: chunkHeaders(4)[:4], code: s3error.MissingContentLength},
		"no last chunk":          {body: "4\r\ndata\r\n", header: chunkHeaders(4), code: s3error.IncompleteBody},
		"huge chunk":             {body: "7fffffffffffffff\r\ndata", header: chunkHeaders(4), code: s3error.IncompleteBody},
		"long line":              {body: strings.Repeat("0", 2000) + "4\r\ndata\r\n" + end, header: chunkHeaders(4), code: s3error.IncompleteBody},
		"no trailer":             {body: "4\r\ndata\r\n0\r\n\r\n", header: chunkHeaders(4), code: s3error.MalformedTrailerError},
		"another trailer":        {body: "4\r\ndata\r\n" + end + "a:b\r\n", header: chunkHeaders(4), code: s3error.MalformedTrailerError},
		"endless trailer":        {body: "4\r\ndata\r\n" + end + strings.Repeat("\r\n", 99), header: chunkHeaders(4), code: s3error.MalformedTrailerError},
		"trailer without chunks": {body: "data", header: chunkHeaders(4)[2:], code: s3error.InvalidRequest},
		"chunks without a key":   {header: []string{payloadHeader, signedChunks, "X-Amz-Decoded-Content-Length", "0"}, code: s3error.InvalidRequest},
	} {
		whole, slow := strings.NewReader(c.body), iotest.DataErrReader(iotest.OneByteReader(strings.NewReader(c.body)))
		for _, source := range []io.Reader{whole, slow} {
			var payload []byte
			body, err := openBody(c.query, source, c.options, c.header...)
			if err == nil {
				payload, err = io.ReadAll(body)
			}
			if s3error.CodeOf(err) != c.code {
				t.Errorf("%s: %#v, want %q", name, err, c.code)
			}
			if err != nil {
				continue
			}
			algorithm, sum := body.Checksum()
			if string(payload) != "data" || body.Size() != 4 || !bytes.Equal(body.MD5(), md5Sum[:]) || algorithm != c.algorithm ||
				algorithm != "" && checksum.Format(sum, 0) != sumText(algorithm, "data") {
				t.Errorf("%s: payload %q, size %d, MD5 %x, %s %x", name, payload, body.Size(), body.MD5(), algorithm, sum)
			}
		}
	}
}

func TestReadFullCannotHideAWrongSum(t *testing.T) {
	body := must(openBody("", strings.NewReader("date"), BodyOptions{}, payloadHeader, hexSHA256("data")))
	for range 2 {
		if _, err := io.ReadFull(body, make([]byte, 4)); s3error.CodeOf(err) != s3error.XAmzContentSHA256Mismatch {
			t.Errorf("got %v", err)
		}
	}
}

func TestAFailedConnectionIsNoEndOfTheBody(t *testing.T) {
	for cause, want := range map[error]s3error.Code{
		io.ErrUnexpectedEOF:    s3error.IncompleteBody,
		os.ErrDeadlineExceeded: s3error.RequestTimeout,
		&http.MaxBytesError{}:  s3error.EntityTooLarge,
	} {
		body := must(openBody("", io.MultiReader(strings.NewReader("da"), iotest.ErrReader(cause)), BodyOptions{}))
		if _, err := io.ReadAll(body); s3error.CodeOf(err) != want {
			t.Errorf("%v: got %#v", cause, err)
		}
	}
}

// signedStream returns the encoded body of a request, and a function that sends another in its place.
func signedStream(sign client, data string) (string, func(string) (string, error)) {
	r, now := sign(newPut("http://s3.test", "k", data), data), time.Now()
	return string(must(io.ReadAll(r.Body))), func(stream string) (string, error) {
		r.Body = io.NopCloser(strings.NewReader(stream))
		_, payload, err := accept(r, now)
		return payload, err
	}
}

func TestEveryChangedByteOfASignedStreamIsRefused(t *testing.T) {
	for _, sign := range []client{minioChunks, minioSignedTrailer} {
		stream, send := signedStream(sign, "the payload")
		must(send(stream))
		for i := range len(stream) {
			changed := []byte(stream)
			changed[i] ^= 1
			if _, err := send(string(changed)); err == nil {
				t.Errorf("accepted %q", changed)
			}
			if _, err := send(stream[:i]); err == nil && strings.TrimSpace(stream[i:]) != "" {
				t.Errorf("accepted %q", stream[:i])
			}
		}
	}
}

func TestSignedChunksCannotChangePlaces(t *testing.T) {
	stream, send := signedStream(minioChunks, strings.Repeat("a", 64<<10)+strings.Repeat("b", 64<<10))
	lines := strings.SplitAfter(stream, "\n")
	if _, err := send(lines[2] + lines[3] + lines[0] + lines[1] + lines[4] + lines[5]); s3error.CodeOf(err) != s3error.SignatureDoesNotMatch {
		t.Errorf("got %v", err)
	}
}

// largestRead records the largest buffer that a reader was given.
type largestRead struct {
	io.Reader
	size int
}

func (l *largestRead) Read(p []byte) (int, error) {
	l.size = max(l.size, len(p))
	return l.Reader.Read(p)
}

func TestAHugeChunkStreamsIntoTheCallersBuffer(t *testing.T) {
	source := &largestRead{Reader: strings.NewReader("40000000\r\n" + strings.Repeat("x", 100_000))}
	body := must(openBody("", source, BodyOptions{}, chunkHeaders(1<<30)...))
	buffer := make([]byte, 32<<10)
	must(io.ReadFull(body, buffer))
	must(io.ReadFull(body, buffer))
	if source.size != len(buffer) {
		t.Errorf("the largest read had %d bytes", source.size)
	}
}

// FuzzChunks reads data once as a stream, and once as the payload of a correct stream.
func FuzzChunks(f *testing.F) {
	f.Add([]byte("4\r\ndata\r\n0\r\nx-amz-checksum-crc32:"+sumText(checksum.CRC32, "data")+"\r\n\r\n"), uint8(4))
	f.Fuzz(func(t *testing.T, data []byte, size uint8) {
		payload, err := io.ReadAll(must(openBody("", bytes.NewReader(data), BodyOptions{}, chunkHeaders(int(size))...)))
		if err != nil {
			requireRefusal(t, err)
		} else if len(payload) != int(size) || !bytes.Contains(data, []byte(sumText(checksum.CRC32, string(payload)))) {
			t.Fatalf("accepted %q", payload)
		}
		var stream bytes.Buffer
		for rest := data; len(rest) > 0; {
			n := min(len(rest), int(size)+1)
			fmt.Fprintf(&stream, "%x\r\n%s\r\n", n, rest[:n])
			rest = rest[n:]
		}
		fmt.Fprintf(&stream, "0\r\nx-amz-checksum-crc32:%s\r\n\r\n", sumText(checksum.CRC32, string(data)))
		payload, err = io.ReadAll(must(openBody("", &stream, BodyOptions{}, chunkHeaders(len(data))...)))
		if err != nil || !bytes.Equal(payload, data) {
			t.Fatalf("%q, %v", payload, err)
		}
	})
}

func BenchmarkSignedChunks(b *testing.B) {
	const size = 16 << 20
	r := minioChunks(newPut("http://s3.test", "k", strings.Repeat("x", size)), strings.Repeat("x", size))
	stream, buffer := must(io.ReadAll(r.Body)), make([]byte, 1<<20)
	c := must(Parse(r, "", time.Now()))
	must(c, c.Verify(secret))
	b.SetBytes(size)
	b.ReportAllocs()
	for b.Loop() {
		r.Body = io.NopCloser(bytes.NewReader(stream))
		must(io.CopyBuffer(struct{ io.Writer }{io.Discard}, must(c.Body(r, BodyOptions{})), buffer))
	}
}
