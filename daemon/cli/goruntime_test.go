package cli

import (
	"bytes"
	"os"
	"runtime"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"
)

func TestOnlyASmallHostWithoutAQuotaGetsMoreThreads(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ cores, chosen, want int }{
		{cores: 1, chosen: 1, want: 2},
		{cores: 2, chosen: 2, want: 4},
		{cores: 3, chosen: 3, want: 4},
		{cores: 4, chosen: 4},
		{cores: 64, chosen: 64},
		{cores: 3, chosen: 2},
		{cores: 64, chosen: 2},
	} {
		if got := threadsFor(c.cores, c.chosen); got != c.want {
			t.Errorf("%+v: got %d", c, got)
		}
	}
}

func TestTheFloorTakesNoMemoryEvenWhereTheHeapWasInUse(t *testing.T) {
	if os.Getpagesize() > 8<<10 {
		t.Skip("Go may begin a block in the middle of such a page")
	}
	runtime.KeepAlive(bytes.Repeat([]byte{1}, 2*heapFloor))
	runtime.GC()
	floor := newFloor(heapFloor)
	pages := make([]byte, len(floor)/os.Getpagesize())
	if _, _, err := unix.Syscall(unix.SYS_MINCORE, uintptr(unsafe.Pointer(&floor[0])), uintptr(len(floor)), uintptr(unsafe.Pointer(&pages[0]))); err != 0 {
		t.Fatal(err)
	}
	if resident := bytes.Count(pages, []byte{1}); resident > len(pages)/2 { // huge pages at its ends may count
		t.Errorf("%d of %d pages are resident", resident, len(pages))
	}
}
