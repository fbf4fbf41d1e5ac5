//go:build e2e

package main

import (
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"testing"

	"weedd/daemon/s3/data/customerkey"
)

// BenchmarkCustomerKey compares large transfers that bring a client's key with plain ones, at one node with TLS.
func BenchmarkCustomerKey(b *testing.B) {
	dir := scratchDir(b, b.TempDir())
	must(b, writeCertificate(dir))
	n := newBenchNode(b, dir, s3StoreAt("127.0.24.9"), nil)
	n.tls, n.Env = true, append(n.Env, "WEEDD_TLS_CERT="+filepath.Join(dir, certFile), "WEEDD_TLS_KEY="+filepath.Join(dir, keyFile))
	n.Process.Start(b)
	must(b, n.addKey(b.Context(), "bench", s3Signer))
	must(b, cluster{&n.process}.createBucket(b.Context()))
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
