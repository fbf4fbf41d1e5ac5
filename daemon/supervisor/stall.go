package supervisor

import (
	"os"
	"strconv"
	"strings"
	"time"
)

// stallLimit is how long a device may complete none of its requests. A disk that sleeps needs seconds to spin up.
const stallLimit = 15 * time.Second

// A stallWatch notices a device that hangs below its file system, where a look is still answered from memory. It
// reads the kernel's counters, and so causes no I/O. A device that is only slow still completes something.
type stallWatch struct {
	counters func(device string) string
	since    map[string]waitingDevice
}

type waitingDevice struct {
	completed uint64
	since     time.Time
}

func newStallWatch() *stallWatch {
	return &stallWatch{since: map[string]waitingDevice{}, counters: func(device string) string {
		text, _ := os.ReadFile("/sys/class/block/" + device + "/stat") // without it, nothing is known to wait
		return string(text)
	}}
}

// isStalled reports whether one of the devices has had requests, and completed none, in all calls for stallLimit.
func (w *stallWatch) isStalled(devices []string) (is bool) {
	for _, device := range devices {
		completed, inFlight := countRequests(w.counters(device))
		last, wasWaiting := w.since[device]
		switch {
		case inFlight == 0:
			delete(w.since, device)
		case !wasWaiting || last.completed != completed:
			w.since[device] = waitingDevice{completed, time.Now()}
		case time.Since(last.since) > stallLimit:
			is = true
		}
	}
	return is
}

// countRequests reads a device's file stat, whose fields the kernel's Documentation/block/stat.rst lists. Kernels
// before 4.18 count no discards, and those before 5.5 no flushes.
func countRequests(stat string) (completed, inFlight uint64) {
	const reads, writes, waiting, discards, flushes = 0, 4, 8, 11, 15
	for i, field := range strings.Fields(stat) {
		n, _ := strconv.ParseUint(field, 10, 64)
		switch i {
		case reads, writes, discards, flushes:
			completed += n
		case waiting:
			inFlight = n
		}
	}
	return completed, inFlight
}
