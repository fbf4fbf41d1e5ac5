//go:build e2e

package main

import (
	"bytes"
	"cmp"
	"encoding/xml"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"weedd/daemon/s3/metadata"
	"weedd/volume/base/testkit"
)

// The aws command uploads like this.
const (
	partSize    = 8 * mib
	partsAtOnce = 10
)

// BenchmarkLargeObject uploads an object of -gib GiB in parts, and reads it with one GET.
func BenchmarkLargeObject(b *testing.B) {
	dir := cmp.Or(*keptDir, b.TempDir())
	at := s3StoreAt("127.0.24.4")
	var settings []string
	if *sizeTwice {
		settings = []string{twoCopies}
		second := newBenchNode(b, scratchDir(b, dir), volumeServerAt("127.0.24.5"), []string{at.Gossip})
		second.Start(b)
		defer func() { fmt.Println("the second node:", second.usage()) }()
	}
	n := newBenchNode(b, scratchDir(b, dir), at, nil, settings...)
	n.createBucket()
	parts, contents := *sizeGiB<<30/partSize, partContents(content(partSize+metadata.MaxParts))
	began := time.Now()
	n.uploadParts("/large", parts, contents)
	uploading := n.cpu()
	fmt.Printf("after the upload, %.1f s, %.1f s of processor time: %s\n", time.Since(began).Seconds(), uploading.Seconds(), n.usage())
	began = time.Now()
	res, err := benchClient.Do(n.request(http.MethodGet, "/large", nil))
	must(b, err)
	defer res.Body.Close()
	if res.StatusCode != http.StatusOK || res.ContentLength != int64(parts)*partSize {
		b.Fatalf("%s with %d bytes", res.Status, res.ContentLength)
	}
	got := make([]byte, 256<<10)
	for i := range parts {
		for want := range slices.Chunk(contents.part(i), len(got)) {
			if _, err := io.ReadFull(res.Body, got); err != nil || !bytes.Equal(got, want) {
				b.Fatalf("part %d differs: %v", i+1, err)
			}
		}
	}
	fmt.Printf("after the download, %.1f s, %.1f s of processor time: %s\n", time.Since(began).Seconds(), (n.cpu() - uploading).Seconds(), n.usage())
}

// partContents is random bytes. Each part begins at another place in them.
type partContents []byte

func (c partContents) part(i int) []byte { return c[i:][:partSize] }

func (n *benchNode) uploadParts(target string, parts int, contents partContents) {
	var upload struct {
		ID string `xml:"UploadId"`
	}
	body, err := n.call(http.MethodPost, target+"?uploads", nil)
	must(n.b, err)
	must(n.b, xml.Unmarshal(body, &upload))
	target += "?uploadId=" + upload.ID
	list := make([]string, parts)
	n.send(partsAtOnce, parts, func(i int) error {
		res, err := testkit.Do(benchClient, n.request(http.MethodPut, fmt.Sprintf("%s&partNumber=%d", target, i+1), contents.part(i)))
		if err != nil {
			return err
		}
		list[i] = fmt.Sprintf("<Part><PartNumber>%d</PartNumber><ETag>%s</ETag></Part>", i+1, res.Header.Get("ETag"))
		return res.Want(http.StatusOK)
	})
	_, err = n.call(http.MethodPost, target, []byte("<CompleteMultipartUpload>"+strings.Join(list, "")+"</CompleteMultipartUpload>"))
	must(n.b, err)
}
