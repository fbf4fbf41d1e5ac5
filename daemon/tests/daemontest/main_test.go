package daemontest_test

import (
	"testing"

	"weedd/daemon/tests/daemontest"
)

func TestMain(m *testing.M) { daemontest.Main(m) }
