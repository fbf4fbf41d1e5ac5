//go:build e2e

package main

import (
	"bytes"
	"cmp"
	"fmt"
	"math"
	"net/http"
	"syscall"
	"testing"
	"time"

	"weedd/daemon/s3/metadata"
	"weedd/volume/base/testkit"
)

// BenchmarkTrash compares a store that has a trash with one that has none, and times a rewind from the trash.
func BenchmarkTrash(b *testing.B) {
	const none, week, second, soon = `s3.trash_for = "0s"`, `s3.trash_for = "7d"`, `s3.trash_for = "1s"`, `s3.garbage_after = "1s"`
	b.Run("keeping", func(b *testing.B) { compareStores(b, []string{none}, []string{week}) })
	// In an old store, as much expires as is removed.
	b.Run("expiring", func(b *testing.B) { compareStores(b, []string{none, soon}, []string{second, soon}) })
	// Two equal stores show the error of the method.
	b.Run("control", func(b *testing.B) { compareStores(b, []string{none}, []string{none}) })
	b.Run("rewind", benchmarkRewindFromTrash)
}

// compareStores uploads -writes small objects to each of two stores, overwrites them, and deletes them.
func compareStores(b *testing.B, plain, other []string) {
	stores := [2]*benchNode{
		newBenchNode(b, scratchDir(b, cmp.Or(*keptDir, b.TempDir())), s3StoreAt("127.0.24.6"), nil, plain...),
		newBenchNode(b, scratchDir(b, cmp.Or(*keptDir, b.TempDir())), s3StoreAt("127.0.24.7"), nil, other...),
	}
	for _, n := range stores {
		n.createBucket()
	}
	fmt.Println("uploads:", takeTurns(b, stores, (*benchNode).putSmall))
	fmt.Println("overwrites:", takeTurns(b, stores, (*benchNode).overwriteSmall))
	fmt.Println("deletions:", takeTurns(b, stores, (*benchNode).deleteSmall))
}

// turnRequests is so few that other load on the machine hits both stores alike.
const turnRequests = 250

// stretches has the seconds of a store's turns, added up for each twentieth of a run.
type stretches [20]float64

// takeTurns sends -writes requests to each store in short turns, and describes the second store's rate by the first's.
//
// A store is frozen outside its turns, so its background work delays only its own requests. No turn is left out as an
// outlier, since that work comes in bursts. The processor time includes what is left of it after the last request.
func takeTurns(b *testing.B, stores [2]*benchNode, request func(*benchNode, int) error) string {
	var seconds [2]stretches
	var cpu [2]time.Duration
	for i, n := range stores {
		must(b, n.Signal(syscall.SIGSTOP))
		cpu[i] = -n.cpu()
	}
	rounds := max(*sizeWrites/turnRequests, len(stretches{}))
	for round := range rounds {
		for _, i := range []int{round % 2, 1 - round%2} { // so a drift favours neither
			n := stores[i]
			must(b, n.Signal(syscall.SIGCONT))
			began := time.Now()
			n.send(16, turnRequests, func(k int) error { return request(n, round*turnRequests+k) })
			seconds[i][round*len(stretches{})/rounds] += time.Since(began).Seconds()
			must(b, n.Signal(syscall.SIGSTOP))
		}
	}
	for _, n := range stores {
		must(b, n.Signal(syscall.SIGCONT))
	}
	for i, n := range stores {
		n.awaitIdle()
		cpu[i] += n.cpu()
	}
	requests := float64(rounds * turnRequests)
	share, margin := seconds[0].dividedBy(seconds[1])
	return fmt.Sprintf("%.1f ± %.1f %% of the plain %.0f a second, in %.1f %% of its %.0f µs of processor time",
		100*share, 100*margin, requests/seconds[0].sum(), 100*cpu[1].Seconds()/cpu[0].Seconds(), float64(cpu[0].Microseconds())/requests)
}

func (s stretches) sum() (sum float64) {
	for _, seconds := range s {
		sum += seconds
	}
	return sum
}

// dividedBy returns the ratio of the sums, and half the width of its confidence interval of 95 %.
func (s stretches) dividedBy(other stretches) (ratio, margin float64) {
	const count, studentsT = float64(len(s)), 2.09 // for 19 degrees of freedom
	ratio = s.sum() / other.sum()
	var squares float64
	for i := range s {
		squares += math.Pow(s[i]-ratio*other[i], 2)
	}
	return ratio, studentsT * math.Sqrt(squares*count/(count-1)) / other.sum()
}

// benchmarkRewindFromTrash deletes -writes small objects and one of -gib GiB, brings them back, and undoes that.
func benchmarkRewindFromTrash(b *testing.B) {
	n := newBenchNode(b, scratchDir(b, cmp.Or(*keptDir, b.TempDir())), s3StoreAt("127.0.24.6"), nil)
	n.createBucket()
	n.send(16, *sizeWrites, n.putSmall)
	n.uploadParts("/large", *sizeGiB<<30/partSize, content(partSize+metadata.MaxParts))
	good := time.Now()
	n.send(16, *sizeWrites, n.deleteSmall)
	must(b, n.deleteKey("large"))
	bad := time.Now()

	rewind := func(what string, to time.Time) {
		began := time.Now()
		out, err := n.command(b.Context(), "s3", "rewind", "s3://"+s3Bucket, "--at", to.Format(time.RFC3339Nano), "--apply").CombinedOutput()
		if err != nil || !bytes.Contains(out, fmt.Appendf(nil, "changed %d keys", *sizeWrites+1)) {
			b.Fatalf("%s: %v\n%s", what, err, out)
		}
		fmt.Printf("%s: %.1f s\n", what, time.Since(began).Seconds())
	}
	rewind("the rewind", good)
	rewind("its undoing", bad)
}

// otherBody differs from smallBody, since the brake does not count an overwrite with the same bytes.
var otherBody = bytes.Repeat([]byte("o"), len(smallBody))

// overwriteSmall replaces the object with a number.
func (n *benchNode) overwriteSmall(i int) error {
	_, err := n.call(http.MethodPut, "/"+objectKey(i), otherBody)
	return err
}

// deleteSmall deletes the object with a number.
func (n *benchNode) deleteSmall(i int) error { return n.deleteKey(objectKey(i)) }

func (n *benchNode) deleteKey(key string) error {
	res, err := testkit.Do(benchClient, n.request(http.MethodDelete, "/"+key, nil))
	if err == nil && !res.Succeeded() {
		return fmt.Errorf("%v", res)
	}
	return err
}
