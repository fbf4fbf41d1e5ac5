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

// BenchmarkTrash overwrites and deletes -writes small objects, in turns with the bucket's trash on and off. Then it
// brings them back from the trash, with one object of -gib GiB, and undoes that.
func BenchmarkTrash(b *testing.B) {
	n := newBenchNode(b, scratchDir(b, cmp.Or(*keptDir, b.TempDir())), s3StoreAt("127.0.24.6"), nil)
	n.createBucket()
	weedd := func(says string, args ...string) {
		out, err := n.command(b.Context(), append([]string{"s3"}, args...)...).CombinedOutput()
		if err != nil || !bytes.Contains(out, []byte(says)) {
			b.Fatalf("%v: %v\n%s", args, err, out)
		}
	}
	removeKey := func(key string) error {
		res, err := testkit.Do(benchClient, n.request(http.MethodDelete, "/"+key, nil))
		if err == nil && !res.Succeeded() {
			return fmt.Errorf("%v", res)
		}
		return err
	}
	remove := func(i int) error { return removeKey(objectKey(i)) }
	seconds := func(work func()) float64 {
		began := time.Now()
		work()
		return time.Since(began).Seconds()
	}

	const rounds = 10
	var overwrites, deletions [2]float64 // without and with the trash
	for round := range 2 * rounds {
		hasTrash, count := (round+1)/2%2, *sizeWrites/rounds // off, on, on, off: so a drift favours neither
		weedd("bucket", "bucket", "set", s3Bucket, fmt.Sprint("--trash=", hasTrash == 1))
		n.send(16, count, n.putSmall)
		overwrites[hasTrash] += seconds(func() { n.send(16, count, n.putSmall) })
		deletions[hasTrash] += seconds(func() { n.send(16, count, remove) })
	}
	fmt.Printf("with the trash, overwrites keep %.0f %% of their rate, and deletions %.0f %%\n",
		100*overwrites[0]/overwrites[1], 100*deletions[0]/deletions[1])

	weedd("bucket", "bucket", "set", s3Bucket, "--trash")
	n.send(16, *sizeWrites, n.putSmall)
	n.uploadParts("/large", *sizeGiB<<30/partSize, content(partSize+metadata.MaxParts))
	good := time.Now().Format(time.RFC3339Nano)
	n.send(16, *sizeWrites, remove)
	must(b, removeKey("large"))
	bad, changed := time.Now().Format(time.RFC3339Nano), fmt.Sprintf("changed %d keys", *sizeWrites+1)
	fmt.Printf("the rewind: %.1f s\n", seconds(func() { weedd(changed, "rewind", "s3://"+s3Bucket, "--at", good, "--apply") }))
	fmt.Printf("its undoing: %.1f s\n", seconds(func() { weedd(changed, "rewind", "s3://"+s3Bucket, "--at", bad, "--apply") }))
}
