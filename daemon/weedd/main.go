//go:build !docs

// Command weedd is a complete blob store in one program: the daemon, with the roles of
// master and volume server, and the command-line tools.
package main

import (
	"os"

	"weedd/daemon/cli"
)

// version is set by the linker: -ldflags "-X main.version=1.2.3".
var version string

func main() { os.Exit(cli.Main(version)) }
