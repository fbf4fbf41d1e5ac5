//go:build e2e

package main

import (
	"fmt"
	"slices"
	"testing"
)

// BenchmarkExpectedUploads compares small uploads while their bucket expects them, and while it does not. One store
// does both in turns within each round.
func BenchmarkExpectedUploads(b *testing.B) {
	n := newBenchNode(b, scratchDir(b, b.TempDir()), s3StoreAt("127.0.24.7"), nil)
	n.createBucket()
	w := s3Work{"PUT 4K", s3Small, 16}
	plain := newSide(b, &n.process, w)
	sides, every := []*side{plain, {node: plain.node, lanes: plain.lanes}}, []string{"0", "24h"}
	for round := range *sealedRounds {
		for _, i := range []int{round % 2, 1 - round%2} {
			set := n.command(b.Context(), "s3", "bucket", "set", s3Bucket, "--expect-every", every[i])
			if out, err := set.CombinedOutput(); err != nil {
				b.Fatalf("weedd s3 bucket set: %v: %s", err, out)
			}
			sides[i].work(b, w)
		}
	}
	rates, costs := ratiosOf(sides[1].rates, plain.rates), ratiosOf(sides[1].costs, plain.costs)
	fmt.Printf("%s: %.3f of the plain %.0f a second (%.2f to %.2f), in %.3f of its %.0f µs of processor time\n",
		w.name, median(rates), median(plain.rates), slices.Min(rates), slices.Max(rates),
		median(costs), median(plain.costs))
}
