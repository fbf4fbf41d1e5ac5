//go:build e2e

package main

import (
	"bytes"
	"cmp"
	"fmt"
	"net/http"
	"testing"
	"time"

	"weedd/daemon/s3/metadata"
	"weedd/volume/base/testkit"
)

// BenchmarkRewind empties -writes small objects and one of -gib GiB in parts, and brings them back.
func BenchmarkRewind(b *testing.B) {
	n := newBenchNode(b, scratchDir(b, cmp.Or(*keptDir, b.TempDir())), s3StoreAt("127.0.24.6"), nil)
	n.createBucket()
	_, err := n.call(http.MethodPut, "?versioning", []byte("<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"))
	must(b, err)
	n.send(16, *sizeWrites, n.putSmall)
	n.uploadParts("/large", *sizeGiB<<30/partSize, content(partSize+metadata.MaxParts))
	describeLarge := func() string {
		res, err := testkit.Do(benchClient, n.request(http.MethodHead, "/large", nil))
		must(b, err)
		return res.Header.Get("Content-Length") + " bytes with the ETag " + res.Header.Get("ETag")
	}
	want, good := describeLarge(), time.Now().Format(time.RFC3339Nano)
	empty := func(key string) error {
		_, err := n.call(http.MethodPut, "/"+key, nil)
		return err
	}
	n.send(16, *sizeWrites, func(i int) error { return empty(objectKey(i)) })
	must(b, empty("large"))
	fmt.Println("before:", n.usage())

	rewind := func(what, says string, args ...string) {
		cmd, began, before := n.command(b.Context(), append([]string{"s3", "rewind", "--at", good}, args...)...), time.Now(), n.cpu()
		out, err := cmd.CombinedOutput()
		if err != nil || !bytes.Contains(out, []byte(says)) {
			b.Fatalf("%s: %v\n%s", what, err, out)
		}
		fmt.Printf("%s: %.1f s, %.1f s of processor time: %s\n", what, time.Since(began).Seconds(), (n.cpu() - before).Seconds(), n.usage())
	}
	rewind("the large object", "changed 1 key", "s3://"+s3Bucket+"/large", "--apply")
	if got := describeLarge(); got != want {
		b.Errorf("it has come back as %s, and was %s", got, want)
	}
	rewind("a preview", fmt.Sprintf("would change %d keys", *sizeWrites), "s3://"+s3Bucket)
	rewind("the small objects", fmt.Sprintf("changed %d keys", *sizeWrites), "s3://"+s3Bucket, "--apply")
}
