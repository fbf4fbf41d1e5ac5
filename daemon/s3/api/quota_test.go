package api

import (
	"errors"
	"io"
	"testing"
	"testing/iotest"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
)

func TestBytesOverTheQuotaAreRefusedBeforeTheyAreRead(t *testing.T) {
	l := newLab(t)
	l.command(metadata.Command{Bucket: metadata.BucketRef{Name: "bucket"}, UpdateBucket: &metadata.UpdateBucket{Quota: &metadata.Quota{Bytes: 10}}})
	var upload struct {
		ID string `xml:"UploadId"`
	}
	l.ann.send("POST /bucket/large?uploads", "").decode(&upload)
	part := func(number string) string { return "PUT /bucket/large?partNumber=" + number + "&uploadId=" + upload.ID }
	for range 2 { // a replacement needs no room
		l.ann.send("PUT /bucket/a", "12345").is(200)
		l.ann.send(part("1"), "12345").is(200)
	}
	commands := l.metadata.commands.Load()
	for _, line := range []string{"PUT /bucket/a", "PUT /bucket/b", part("1"), part("2")} {
		r := l.ann.request(line, "123456")
		r.Body = io.NopCloser(iotest.ErrReader(errors.New("the body was read")))
		l.serve(r).fails(s3error.QuotaExceeded, "a quota of 10 bytes and uses 10").has("Retry-After: ")
	}
	for _, line := range []string{"PUT /bucket/b", part("2")} {
		l.ann.send(line, "", "X-Amz-Copy-Source: /bucket/a").fails(s3error.QuotaExceeded)
	}
	l.bob.send("PUT /bucket/b", "123456").fails(s3error.AccessDenied)
	if sent := l.metadata.commands.Load() - commands; sent != 0 {
		t.Errorf("%d refused commands were sent to the log", sent)
	}
}
