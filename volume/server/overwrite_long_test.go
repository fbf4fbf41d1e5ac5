package server_test

import (
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
)

// Not parallel, because it counts what the process allocates.
func TestALongFileIsComparedInPieces(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, "a")
		c.master.grow(1, spec000, "a")
		c.open(1, 1)
		id := fileID(1, 1)
		n := file(id, strings.Repeat("x", 16<<20))
		put := func() bool {
			res, err := c.node("a").Put(t.Context(), id, n, false)
			if err != nil {
				t.Fatal(err)
			}
			return res.Unchanged
		}
		put()
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		unchanged := put()
		runtime.ReadMemStats(&after)
		if took := after.TotalAlloc - before.TotalAlloc; !unchanged || took > 8<<20 {
			t.Errorf("the same file again: unchanged %v, %d bytes allocated", unchanged, took)
		}
		n.Data[len(n.Data)-1]++
		if put() {
			t.Error("another last byte went unnoticed")
		}
	})
}
