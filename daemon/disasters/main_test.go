//go:build e2e

// Package disasters_test takes whole clusters through their worst days: restored hosts,
// dead disks, lost masters, wrong clocks. Each test checks the files and the status
// afterwards. The clusters run in this process (package daemontest). `make e2e` runs the
// tests.
package disasters_test

import (
	"testing"

	"go.uber.org/goleak"
)

// memberlist does not wait for its last probe, which ends at the probe's deadline.
func TestMain(m *testing.M) {
	goleak.VerifyTestMain(m, goleak.IgnoreAnyFunction("github.com/hashicorp/memberlist.(*Memberlist).probeNode"))
}
