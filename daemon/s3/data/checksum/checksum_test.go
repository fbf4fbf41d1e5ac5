package checksum

import (
	"bytes"
	"encoding/hex"
	"math/rand/v2"
	"strings"
	"testing"
)

func sumOf(a Algorithm, data []byte) []byte {
	h := a.New()
	h.Write(data)
	return h.Sum(nil)
}

func TestEachAlgorithmGivesItsPublishedCheckValue(t *testing.T) {
	want := map[Algorithm]string{
		CRC32:     "cbf43926",
		CRC32C:    "e3069283",
		CRC64NVME: "ae8b14860a799888",
		SHA1:      "f7c3bc1d808e04732adf679965ccc34ca7ae3441",
		SHA256:    "15e2b0d3c33891ebb0f1ef609ec419420c20e320ce94c65fbc8c3312448eb225",
	}
	for _, a := range Algorithms() {
		if sum := sumOf(a, []byte("123456789")); hex.EncodeToString(sum) != want[a] || len(sum) != a.Size() {
			t.Errorf("%s: %x, want %s of size %d", a, sum, want[a], a.Size())
		}
		if got, _ := Parse(strings.TrimPrefix(a.Header(), HeaderPrefix)); got != a {
			t.Errorf("%s is the header of %q", a.Header(), got)
		}
	}
}

func TestCombineGivesTheSumOfTheWhole(t *testing.T) {
	source := rand.NewChaCha8([32]byte{})
	random := rand.New(source)
	for _, a := range []Algorithm{CRC32, CRC32C, CRC64NVME} {
		for count := range 30 {
			var whole []byte
			var parts []Part
			for range count {
				data := make([]byte, []int{0, 1, 1000, random.IntN(70000)}[random.IntN(4)])
				source.Read(data)
				whole, parts = append(whole, data...), append(parts, Part{sumOf(a, data), int64(len(data))})
			}
			if got, want := a.Combine(parts), sumOf(a, whole); !bytes.Equal(got, want) {
				t.Fatalf("%s of %d parts: %x, want %x", a, count, got, want)
			}
		}
	}
}

func TestPartsBeyondFourGiBCombineInAnyGrouping(t *testing.T) {
	for _, a := range []Algorithm{CRC32, CRC32C, CRC64NVME} {
		p, q := Part{sumOf(a, []byte("p")), 7}, Part{sumOf(a, []byte("q")), 3 << 30}
		joined := Part{a.Combine([]Part{q, q}), 6 << 30}
		if got, want := a.Combine([]Part{p, joined}), a.Combine([]Part{p, q, q}); !bytes.Equal(got, want) {
			t.Errorf("%s: %x, want %x", a, got, want)
		}
	}
}

func TestComposeSumsTheSums(t *testing.T) {
	parts := []Part{{Sum: []byte("1234")}, {Sum: []byte("56789")}}
	if got := Format(CRC32.Compose(parts), len(parts)); got != "y/Q5Jg==-2" {
		t.Errorf("got %s", got)
	}
	if CRC64NVME.Compose(parts) != nil || SHA1.Combine(parts) != nil || Algorithm("").Compose(parts) != nil {
		t.Error("a type of checksum that S3 lacks has a sum")
	}
}

func TestASumHasOneText(t *testing.T) {
	for text, want := range map[string]bool{
		"y/Q5Jg==": true, "y/Q5Jg==-10000": true,
		"": false, "y/Q5Jg": false, "y/Q5Jh==": false, "y/Q5\nJg==": false, "y/Q5JgAA": false,
		"y/Q5Jg==-": false, "y/Q5Jg==-0": false, "y/Q5Jg==--1": false, "y/Q5Jg==-01": false,
	} {
		if _, _, ok := CRC32.DecodeComposite(text); ok != want {
			t.Errorf("%q: accepted %v", text, ok)
		}
	}
}

func BenchmarkCombineTenThousandSizes(b *testing.B) {
	parts := make([]Part, 10000)
	for i := range parts {
		parts[i] = Part{make([]byte, 8), 5<<30 - int64(i)}
	}
	for b.Loop() {
		CRC64NVME.Combine(parts)
	}
}
