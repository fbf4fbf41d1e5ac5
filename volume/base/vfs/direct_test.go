package vfs

import (
	"bytes"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
)

// The kernel refuses the direct writes that do not fit, as it refuses all on some file systems.
func TestDirectAndCachedWritesMakeOneFile(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "file")
	f, err := OS{}.OpenFile(path, Anew)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	var want []byte
	for i, step := range []struct {
		skip, length int // in memory, and of the write
		fits         bool
	}{
		{0, MinDirect, true}, {0, MinDirect + 8, false}, {0, MinDirect, false}, {0, DirectAlign - 8, false}, {0, 2 * MinDirect, true},
		{1, MinDirect, false}, {0, MinDirect, true},
	} {
		p := make([]byte, 3*MinDirect)[step.skip:][:step.length]
		_, _ = rand.NewChaCha8([32]byte{byte(i)}).Read(p)
		if fits := FitsDirect(p, int64(len(want))); fits != step.fits {
			t.Errorf("step %d fits: %t", i, fits)
		}
		if n, err := f.WriteDirect(p, int64(len(want))); n != len(p) || err != nil {
			t.Fatalf("step %d: %d bytes, %v", i, n, err)
		}
		want = append(want, p...)
		if got, err := os.ReadFile(path); err != nil || !bytes.Equal(got, want) {
			t.Fatalf("after step %d the file has %d other bytes: %v", i, len(got), err)
		}
	}
}
