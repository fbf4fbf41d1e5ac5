//go:build e2e

package main

import (
	"fmt"
	"net/http"
	"slices"
	"testing"

	"weedd/daemon/s3/data/customerkey"
)

// BenchmarkCustomerKey compares large transfers that bring a client's key with plain ones, at one node with TLS.
func BenchmarkCustomerKey(b *testing.B) {
	c, err := startCluster(b.Context(), weeddProgram(b), scratchDir(b, b.TempDir()), node{masters: 1, sync: "group", s3: true, tls: true})
	b.Cleanup(func() { must(b, c.stop()) })
	must(b, err)
	n := c[0]
	key := http.Header{}
	customerkey.New([customerkey.Size]byte{1}).Send(key)
	for _, w := range s3Works[len(s3Works)-2:] {
		b.Run(w.name, func(b *testing.B) {
			var sides []*side
			for _, n.amzHeader = range []http.Header{nil, key} {
				sides = append(sides, newSide(b, n, w))
			}
			for round := range *sealedRounds {
				sides[round%2].work(b, w)
				sides[1-round%2].work(b, w)
			}
			rates := ratiosOf(sides[1].rates, sides[0].rates)
			fmt.Printf("%s: %.2f of the plain %.1f a second (%.2f to %.2f)\n", w.name, median(rates), median(sides[0].rates), slices.Min(rates), slices.Max(rates))
		})
	}
}
