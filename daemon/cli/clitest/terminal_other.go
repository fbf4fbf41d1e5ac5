//go:build !linux

package clitest

import (
	"os"
	"testing"
)

// OpenTerminal skips the test.
func OpenTerminal(t *testing.T) (screen, tty *os.File) {
	t.Skip("the tests open pseudo terminals only on Linux")
	return nil, nil
}
