// Package command gives every command the same surroundings: its Env, its operands, the flags
// that several commands share, the exit codes, and the means to print: escaping, tables, progress
// bars, and files that appear whole or not at all.
package command

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"strings"

	"weedd/daemon/client"
	"weedd/daemon/config"
	"weedd/volume/base/vfs"
)

// Env is what a command line gets from its process, and what tests replace. Files that the user names, such as a configuration
// or an upload, are always the host's.
//
// The commands run, weed server and doctor are about the host itself. They use its network,
// whatever Dial is. SeaweedFS's settings, for the commands under weed, are the host's too.
type Env struct {
	Stdin          io.Reader // nil is empty
	Stdout, Stderr io.Writer // nil discards
	Environ        []string  // as os.Environ

	// Dial connects to a node; nil is the host's network. Another network has neither the
	// host's proxy nor its host names.
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)
	// FS has the data directory and the volumes, as daemon.Options.FS; nil is the host's.
	FS vfs.FS

	Version string // "" is what Go has recorded of the build
	Program string // the name by which the program was called; "" is weedd

	// Signals starts to deliver SIGTERM, SIGINT and SIGHUP. Commands that run a daemon call
	// it. With nil, a daemon stops when the context ends.
	Signals func() <-chan os.Signal
}

type envKey struct{}

// WithEnv returns a context that carries env. cobra passes nothing else to all commands.
func WithEnv(ctx context.Context, env Env) context.Context {
	return context.WithValue(ctx, envKey{}, env)
}

// EnvOf returns the Env of the running command, with its defaults filled in.
func EnvOf(ctx context.Context) Env {
	e, _ := ctx.Value(envKey{}).(Env)
	e.Stdin = cmp.Or[io.Reader](e.Stdin, strings.NewReader(""))
	e.Stdout, e.Stderr = cmp.Or(e.Stdout, io.Discard), cmp.Or(e.Stderr, io.Discard)
	e.FS = cmp.Or[vfs.FS](e.FS, vfs.OS{})
	e.Program = cmp.Or(e.Program, "weedd")
	return e
}

// Getenv returns the value of a variable, "" if it is not set. Of several, the last counts.
func (e Env) Getenv(name string) string { return config.Getenv(e.Environ, name) }

// NewClient returns a client with the network and the certificates of the running command.
func NewClient(ctx context.Context, opt client.Options) (*client.Client, error) {
	env := EnvOf(ctx)
	security, asAdmin, err := Credentials(env)
	if err != nil {
		return nil, err
	}
	opt.Security, opt.Dial, opt.Wrap = &security, env.Dial, asAdmin
	return client.New(opt)
}

// Connect returns a client that waits for a master if none answers, and says so.
func Connect(ctx context.Context, masters []string, stderr io.Writer) (*client.Client, error) {
	return NewClient(ctx, client.Options{Masters: masters, Notice: func(line string) { fmt.Fprintln(stderr, line) }})
}
