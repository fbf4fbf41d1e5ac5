package needle

import (
	"runtime"
	"testing"
)

func TestTheFrameThatWasUsedLastIsReusedFirst(t *testing.T) {
	var pool framePool
	older, newer := new(Frame), new(Frame)
	pool.put(older)
	pool.put(newer)
	for i, want := range []*Frame{newer, older, nil} {
		if got := pool.get(); got != want {
			t.Errorf("frame %d is %p, want %p", i, got, want)
		}
	}
}

func TestAnUnusedFrameIsGoneAfterTwoCollections(t *testing.T) {
	var pool framePool
	pool.put(new(Frame))
	runtime.GC()
	runtime.GC()
	if pool.get() != nil {
		t.Error("the pool still has the frame")
	}
}
