package s3import

import (
	"context"
	"fmt"
	"hash"
	"io"
	"net/http"
	"strings"
	"time"

	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/targets/s3client"
)

// open asks for a version, with further names and values for the query. It fails with errChanged unless the answer is
// about the version as it was listed. So all answers for one version fit together. The caller closes the body.
func (s *Source) open(
	ctx context.Context, method string, o *metadata.Object, header http.Header, query ...string,
) (*http.Response, error) {
	request := s3client.Request{Method: method, Key: o.Key, Query: versionQuery(o, query...), Header: header}
	resp, err := s.sendWithKeys(ctx, request)
	if err != nil {
		return nil, s.ofVersion(err)
	}
	modified, dateErr := http.ParseTime(resp.Header.Get("Last-Modified"))
	isRewritten := !hasID(o) && dateErr == nil && modified.Sub(o.Modified).Abs() >= time.Second
	if isRewritten || s.etagOf(resp) != o.ETag {
		resp.Body.Close()
		return nil, errChanged
	}
	return resp, nil
}

func unquoted(etag string) string { return strings.Trim(etag, `"`) }

var withChecksum = http.Header{"X-Amz-Checksum-Mode": {"ENABLED"}}

// head returns the source's answer about a version, with its body closed. It retries after transient failures.
func (s *Source) head(ctx context.Context, method string, o *metadata.Object, query ...string) (*http.Response, error) {
	resp, err := fetch(ctx, func() (*http.Response, error) { return s.open(ctx, method, o, withChecksum, query...) })
	if lacksCode(method, err) {
		return s.head(ctx, http.MethodGet, o, query...)
	}
	if err == nil {
		resp.Body.Close()
	}
	return resp, err
}

// lacksCode reports whether the source has refused a HEAD for good. Such an answer has no body, and so no error code.
func lacksCode(method string, err error) bool {
	return method == http.MethodHead && refusalOf(err).Status != 0 && !isTransient(err)
}

// current returns the object that the source serves for a key, or nil if it has none, and the headers of that answer.
func (s *Source) current(ctx context.Context, method, key string) (*metadata.Object, http.Header, error) {
	request := s3client.Request{Method: method, Key: key}
	resp, err := fetch(ctx, func() (*http.Response, error) { return s.sendWithKeys(ctx, request) })
	switch {
	case isMissing(err), isMarker(err):
		return nil, refusalOf(err).Header, nil
	case lacksCode(method, err):
		return s.current(ctx, http.MethodGet, key)
	case err != nil:
		return nil, nil, err
	}
	resp.Body.Close()
	modified, _ := http.ParseTime(resp.Header.Get("Last-Modified")) // without a time it equals no version
	current := &metadata.Object{Key: key, ETag: s.etagOf(resp), Size: resp.ContentLength, Modified: modified}
	return current, resp.Header, nil
}

// span is some bytes of a version.
type span struct{ start, size int64 }

// read opens a span of a version. It asks for the checksum only of a whole version. The caller closes the body.
func (s *Source) read(ctx context.Context, o *metadata.Object, wanted span) (*download, error) {
	if wanted.size == 0 && o.Size > 0 { // an empty part, which no range can name
		return &download{Response: &http.Response{Body: http.NoBody}}, nil
	}
	header := withChecksum
	if wanted.size < o.Size {
		header = http.Header{"Range": {fmt.Sprintf("bytes=%d-%d", wanted.start, wanted.start+wanted.size-1)}}
	}
	resp, err := s.open(ctx, http.MethodGet, o, header)
	if err != nil {
		return nil, err
	}
	if resp.ContentLength >= 0 && resp.ContentLength != wanted.size {
		resp.Body.Close()
		err := fmt.Errorf("the source sends %d bytes in place of %d", resp.ContentLength, wanted.size)
		return nil, &sourceError{error: err}
	}
	return &download{Response: resp, source: s, left: wanted.size}, nil
}

// digest returns the sums of a span. It retries after transient failures.
func (s *Source) digest(ctx context.Context, o *metadata.Object, of span, algorithm string) (sums, error) {
	return fetch(ctx, func() (sum sums, err error) {
		d, err := s.read(ctx, o, of)
		if err != nil {
			return sum, err
		}
		defer d.Body.Close()
		summer := newSummer(algorithm)
		_, err = io.Copy(summer, d)
		return summer.sums(), err
	})
}

// download reads the body of an answer. Its errors are the source's, and a body that ends early is one.
type download struct {
	*http.Response
	source *Source
	left   int64
	moved  func(n int64) // may be nil

	hash      hash.Hash // see expect
	wantedSum []byte
}

func (d *download) Read(p []byte) (int, error) {
	n, err := d.Body.Read(p)
	d.left -= int64(n)
	if d.moved != nil {
		d.moved(int64(n))
	}
	if err := d.verify(p[:n]); err != nil {
		return 0, err
	}
	if err == io.EOF && d.left != 0 {
		err = io.ErrUnexpectedEOF
	}
	if err != nil && err != io.EOF {
		err = d.source.ofVersion(&sourceError{error: err, isTransient: true})
	}
	return n, err
}
