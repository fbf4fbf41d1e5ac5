package reader

import (
	"math/rand/v2"
	"testing"
)

// The hash is the runtime's, and may change with Go. It must depend on every part of a piece, and
// not on where the piece lies in memory.
func TestTheHashOfAPieceCoversAllOfIt(t *testing.T) {
	t.Parallel()
	sizes := []int{longPiece - 1, longPiece}
	for size := 1; size <= 260; size++ { // of a last piece; the runtime has code for several ranges
		sizes = append(sizes, size)
	}
	for _, size := range sizes {
		p := make([]byte, size)
		_, _ = rand.NewChaCha8([32]byte{}).Read(p)
		want := hashPiece(p)
		if moved := append([]byte{0}, p...)[1:]; hashPiece(moved) != want {
			t.Errorf("the same %d bytes have another hash at another address", size)
		}
		for at := size - 1; at >= 0; at -= 1 + size/512 {
			p[at] ^= 1 << (at % 8)
			if hashPiece(p) == want {
				t.Fatalf("byte %d of %d is not covered", at, size)
			}
			p[at] ^= 1 << (at % 8)
		}
	}
}
