//go:build !portable

package kernel

import (
	"os"
	"strings"

	"golang.org/x/sys/unix"
)

// IsLinux says that the calls of Linux are used, and that /proc and /sys may be read.
const IsLinux = true

// BootID identifies the current boot of the kernel: it changes when the host is
// rebooted. It is "" if it cannot be read.
func BootID() string {
	b, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return ""
	}
	return strings.TrimSpace(string(b))
}

// ClockIsSynced reports whether the kernel's clock is synchronised.
func ClockIsSynced() (bool, error) {
	var t unix.Timex // zero: only reads
	state, err := unix.Adjtimex(&t)
	return state != unix.TIME_ERROR && t.Status&unix.STA_UNSYNC == 0, err
}
