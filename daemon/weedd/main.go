//go:build !docs

// Command weedd is a complete blob store in one program: the daemon, with the roles of
// master and volume server, and the command-line tools.
//
// This package connects the commands of daemon/cli with the process and its signals.
package main

import (
	"context"
	"os"
	"os/signal"
	"syscall"

	"weedd/daemon/cli"
)

// version is set by the linker: -ldflags "-X main.version=1.2.3".
var version string

func main() {
	ctx, _ := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	context.AfterFunc(ctx, func() { signal.Reset(syscall.SIGINT, syscall.SIGTERM) }) // a second signal kills the process
	os.Exit(cli.Run(ctx, cli.Env{
		Stdin: os.Stdin, Stdout: os.Stdout, Stderr: os.Stderr,
		Environ: os.Environ(), Version: version, Program: os.Args[0], Signals: daemonSignals,
	}, os.Args[1:]))
}

// daemonSignals catches the signals of a daemon. All other commands end at SIGHUP.
func daemonSignals() <-chan os.Signal {
	signals := make(chan os.Signal, 8)
	signal.Notify(signals, syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP)
	return signals
}
