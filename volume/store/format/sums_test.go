package format

import (
	"math/rand/v2"
	"reflect"
	"testing"

	"weedd/volume/needle"
)

func TestExtendCheckedIsExtendWithDecodeStrict(t *testing.T) {
	t.Parallel()
	random := make([]byte, 2*SumBlock+5)
	_, _ = rand.NewChaCha8([32]byte{}).Read(random) // never fails
	for _, before := range []int{8, SumBlock - needle.DataOffset, SumBlock - 8, SumBlock} {
		for _, size := range []int{0, 1, longData - 1, longData, SumBlock - needle.DataOffset, len(random)} {
			record, err := needle.Append(nil, &needle.Needle{Key: 1, Data: random[:size], Flags: needle.FlagName, Name: []byte("a")})
			if err != nil {
				t.Fatal(err)
			}
			want := Sums{}.Extend(random[:before]).Extend(record)
			start := Sums{}.Extend(random[:before])
			var n needle.Needle
			if got, err := start.ExtendChecked(record, &n); err != nil || !reflect.DeepEqual(got, want) || n.Checksum != needle.Checksum(random[:size]) {
				t.Errorf("%d bytes after %d: %v, want %v; %v", size, before, got, want, err)
			}
			for _, at := range []int{12, 15, 19, 20, 20 + size/2, 19 + size, 23 + size, len(record) - 1} {
				record[at] ^= 1
				_, got := start.ExtendChecked(record, &n)
				if want := n.DecodeStrict(record); got != want {
					t.Errorf("%d bytes after %d, byte %d flipped: %v, want %v", size, before, at, got, want)
				}
				record[at] ^= 1
			}
		}
	}
}
