// Package disasters takes whole clusters through their worst days: restored hosts,
// dead disks, lost masters, wrong clocks. Each test checks the files and the status
// afterwards. The clusters run in this process and in fake time (package
// daemontest). The tests run without the race detector, under which they take minutes.
package disasters_test

import (
	"testing"

	"weedd/daemon/tests/daemontest"
)

func TestMain(m *testing.M) { daemontest.Main(m) }
