package index

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"weedd/volume"
	"weedd/volume/store/format"
)

// Whatever is not an image is refused, and any image that is accepted can be
// used.
func FuzzImage(f *testing.F) {
	m := &Image{Committed: 8, Rows: 1}
	rng := rand.New(rand.NewPCG(1, 1))
	var run []entry
	for i := range 50 {
		run = append(run, entry{volume.Key(i*1000 + rng.IntN(1000)), PlaceOf(int64(i+1)*8, int32(rng.IntN(100)))})
	}
	m.chunks, m.changes = pack(run, true), run[:3]
	var b bytes.Buffer
	if err := m.Encode(&b, 7, 70, func() bool { return false }); err != nil {
		f.Fatal(err)
	}
	f.Add(b.Bytes()[:b.Len()-4])
	f.Add(b.Bytes()[:ImageHeader])
	f.Fuzz(func(t *testing.T, b []byte) {
		b = format.AppendChecksum(b, 0)
		m, err := DecodeImage(bytes.NewReader(b), int64(len(b)), 7, 70, func(*Image) error { return nil })
		if err != nil {
			return
		}
		x := m.BuildIndex()
		for k := range x.All() {
			x.Get(k)
		}
		for _, k := range []volume.Key{0, 1, 1 << 62, 1 << 63, ^volume.Key(0)} {
			x.Get(k)
			x.Set(k, 1)
		}
	})
}
