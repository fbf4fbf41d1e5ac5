package objects

import (
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"unicode/utf8"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
)

// wantRefusal fails for an error that would reach the client as a fault of the server.
func wantRefusal(t *testing.T, err error) {
	t.Helper()
	if err != nil && s3error.CodeOf(err) == "" {
		t.Errorf("the error has no code: %v", err)
	}
}

func FuzzDocuments(f *testing.F) {
	f.Add(`<Delete><Quiet>true</Quiet><Object><Key>a</Key><ETag>"b"</ETag><Size>1</Size><LastModifiedTime>2000-01-01T00:00:00Z</LastModifiedTime></Object></Delete>`)
	f.Add(`<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>"a"</ETag><ChecksumCRC32>AAAAAA==</ChecksumCRC32></Part></CompleteMultipartUpload>`)
	f.Fuzz(func(t *testing.T, document string) {
		parts, err := parseChosenParts([]byte(document))
		wantRefusal(t, err)
		for _, part := range parts {
			if part.Number < 1 || part.Number > metadata.MaxParts {
				t.Errorf("accepted part %d", part.Number)
			}
		}
		list, err := parseDeleteList([]byte(document))
		wantRefusal(t, err)
		if err != nil {
			return
		}
		deletions, entries := list.deletions(&metadata.Bucket{})
		for i, deletion := range deletions {
			entry, c := entries[i], deletion.Condition
			if (entry.ETag != nil) != (c.IfMatch != "") || (entry.Size != nil) != (c.Size != nil) || (entry.LastModifiedTime != nil) != (c.Modified != nil) {
				t.Errorf("the entry %+v has the condition %+v", entry, c)
			}
		}
	})
}

func FuzzHeaders(f *testing.F) {
	for _, seed := range []string{"/a/b%20c?versionId=null", "bytes=1-5", "bytes= -3", "bytes=\u00a0-3", `"a"`, "AAAAAA==-1", "gzip, aws-chunked", "gr\xfcn"} {
		f.Add(seed, int64(10))
	}
	f.Fuzz(func(t *testing.T, text string, size int64) {
		_, err := parseCopySource(text)
		wantRefusal(t, err)
		if metadata.CheckKey(text) == nil {
			if got, err := parseCopySource("photos/" + url.QueryEscape(text)); err != nil || got != (copySource{bucket: "photos", key: text}) {
				t.Errorf("the key %q reads as %+v (%v)", text, got, err)
			}
		}
		size = min(max(size, 0), metadata.MaxObjectSize)
		checkSpanHasTheRange(t, selector{header: http.Header{"Range": {text}}}, size)
		span, err := parseSourceRange(text)
		wantRefusal(t, err)
		want, err := rangeToCopy(span, size)
		wantRefusal(t, err)
		if err == nil && (want.Start < 0 || want.Length < 0 || want.Length > size-want.Start) {
			t.Errorf("the range %+v is not within %d bytes", want, size)
		}
		condition, err := parseWriteCondition(http.Header{ifMatch: {text}})
		wantRefusal(t, err)
		if err == nil && condition.IfMatch == "" {
			t.Errorf("If-Match %q is no condition", text)
		}
		_, err = parseExpectedChecksum(http.Header{"X-Amz-Checksum-Crc32": {text}}, 1)
		wantRefusal(t, err)
		meta, err := parseMeta(http.Header{"X-Amz-Meta-A": {text}, "Content-Encoding": {text}})
		wantRefusal(t, err)
		if !utf8.ValidString(meta.User[0].Value) {
			t.Errorf("the metadata %q is not UTF-8", meta.User[0].Value)
		}
	})
}

// checkSpanHasTheRange compares the bytes asked of the metadata with those that the response needs.
func checkSpanHasTheRange(t *testing.T, s selector, size int64) {
	selected, err := s.selectFrom(metadata.Answer{Object: &metadata.Object{Size: size}})
	span := s.span(true)
	wantRefusal(t, err)
	if err != nil || span == nil {
		return
	}
	start := span.Start
	if start < 0 {
		start = max(size+start, 0)
	}
	if start != selected.Start || span.Length < selected.Length {
		t.Errorf("of %d bytes, %+v does not have %+v", size, *span, selected.Range)
	}
}

func TestBodyOfUnknownLengthEndsAtItsLimit(t *testing.T) {
	for body, code := range map[string]s3error.Code{"123": "", "1234": s3error.EntityTooLarge} {
		if _, err := io.ReadAll(&limitedBody{body: strings.NewReader(body), left: 3}); s3error.CodeOf(err) != code {
			t.Errorf("%q: error %v, want %q", body, err, code)
		}
	}
}

// Clients in Go cannot see this, because net/http changes the case of the names that it reads.
func TestNamesOfHeadersAreSpelledAsAtAmazon(t *testing.T) {
	header := http.Header{}
	getRequest{}.setDescription(header, &metadata.Object{Meta: metadata.Meta{User: []metadata.Pair{{Name: "color"}}}})
	for _, name := range []string{"ETag", "x-amz-meta-color"} {
		if header[name] == nil {
			t.Errorf("%s is not in %v", name, header)
		}
	}
}
