package daemontest_test

import (
	"testing"

	"weedd/daemon/daemontest"
)

func TestMain(m *testing.M) { daemontest.Main(m) }
