//go:build e2e

package main

import (
	"flag"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

var (
	sealedRounds = flag.Int("sealed-rounds", 9, "rounds of BenchmarkEncryption and the benchmarks like it")
	sealedTurn   = flag.Duration("sealed-turn", time.Second, "how long each side works in such a round")
)

// s3Work is one kind of request for objects.
type s3Work struct {
	name        string
	size        int
	connections int
}

// s3Works has the reads first, so that no background work of writes is left for them.
var s3Works = []s3Work{
	{"GET 4K", s3Small, 16}, {"HEAD 4K", s3Small, 16}, {"PUT 4K", s3Small, 16},
	{"GET 64M", 64 * mib, 3}, {"PUT 64M", 64 * mib, 3},
}

// BenchmarkEncryption compares a store that has encryption on with a plain one. They take turns within each round.
func BenchmarkEncryption(b *testing.B) {
	plain := newBenchNode(b, scratchDir(b, b.TempDir()), s3StoreAt("127.0.24.7"), nil)
	plain.createBucket()
	sealed := newSealedNode(b, "127.0.24.8")
	for _, w := range s3Works {
		b.Run(w.name, func(b *testing.B) {
			sides := []*side{newSide(b, &plain.process, w), newSide(b, &sealed.process, w)}
			for round := range *sealedRounds {
				sides[round%2].work(b, w)
				sides[1-round%2].work(b, w)
			}
			rates, costs := ratiosOf(sides[1].rates, sides[0].rates), ratiosOf(sides[1].costs, sides[0].costs)
			fmt.Printf("%s: %.2f of the plain store's %.0f a second (%.2f to %.2f), in %.2f of its %.0f µs of processor time\n  plain:  %s\n  sealed: %s\n",
				w.name, median(rates), median(sides[0].rates), slices.Min(rates), slices.Max(rates), median(costs), median(sides[0].costs), plain.usage(), sealed.usage())
		})
	}
}

// newSealedNode starts a store with a bucket, and turns its encryption on.
func newSealedNode(b *testing.B, host string) *benchNode {
	dir := scratchDir(b, b.TempDir())
	n := newBenchNode(b, dir, s3StoreAt(host), nil, writeSealKey(b, dir))
	n.createBucket()
	n.useEncryption(b)
	return n
}

// writeSealKey puts a key of encryption into dir, and returns the setting that names it.
func writeSealKey(b *testing.B, dir string) string {
	path := filepath.Join(dir, "s3-encryption.key")
	must(b, os.WriteFile(path, []byte(strings.Repeat("5e", 32)), 0o600))
	return fmt.Sprintf("s3.encryption_key = %q", path)
}

func (p *process) useEncryption(b *testing.B) {
	if out, err := p.command(b.Context(), "s3", "encryption", "use").CombinedOutput(); err != nil {
		b.Fatalf("weedd s3 encryption use: %v: %s", err, out)
	}
}

// side is one store's part in a comparison.
type side struct {
	node         *process
	lanes        []*lane
	rates, costs []float64 // for each round: requests a second, and the node's microseconds for each
}

// newSide stores what a work reads, and waits until the node is quiet.
func newSide(b *testing.B, n *process, w s3Work) *side {
	c := cluster{n}
	l := c.putLane(fmt.Sprint("write", w.size), w.size)
	if method, _, _ := strings.Cut(w.name, " "); method != http.MethodPut {
		folder, objects := fmt.Sprint("read", w.size, "-", len(n.amzHeader)), max(2, min(1000, 64*mib/w.size))
		must(b, c.storeObjects(b.Context(), b.Logf, folder, w.size, objects))
		l = c.readLane(method, folder, objects, w.size)
	}
	must(b, c.awaitQuiet(b.Context(), quietLimit))
	return &side{node: n, lanes: []*lane{l}}
}

func (s *side) work(b *testing.B, w s3Work) {
	before, err := s.node.CPU()
	must(b, err)
	res, err := drive(b.Context(), s.lanes, w.connections, http.StatusOK, *sealedTurn, 0)
	must(b, err)
	after, err := s.node.CPU()
	must(b, err)
	s.rates = append(s.rates, res.PerSecond())
	s.costs = append(s.costs, float64((after-before).Microseconds())/float64(res.Count()))
}

func ratiosOf(values, bases []float64) (ratios []float64) {
	for i, v := range values {
		ratios = append(ratios, v/bases[i])
	}
	return ratios
}
