package cli

import (
	"cmp"
	"context"
	"io"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"

	"weedd/daemon/client"
	"weedd/daemon/config"
	"weedd/volume/vfs"
)

// Env is the world of one command line. Files that the user names, such as a configuration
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

// withEnv returns a context that carries env. cobra passes nothing else to all commands.
func withEnv(ctx context.Context, env Env) context.Context {
	return context.WithValue(ctx, envKey{}, env)
}

// envOf returns the Env of the running command, with its defaults filled in.
func envOf(ctx context.Context) Env {
	e, _ := ctx.Value(envKey{}).(Env)
	if e.Stdin == nil {
		e.Stdin = strings.NewReader("")
	}
	if e.Stdout == nil {
		e.Stdout = io.Discard
	}
	if e.Stderr == nil {
		e.Stderr = io.Discard
	}
	if e.FS == nil {
		e.FS = vfs.OS{}
	}
	e.Program = cmp.Or(e.Program, "weedd")
	return e
}

// getenv returns the value of a variable, "" if it is not set. Of several, the last counts.
func (e Env) getenv(name string) string {
	for _, pair := range slices.Backward(e.Environ) {
		if value, ok := strings.CutPrefix(pair, name+"="); ok {
			return value
		}
	}
	return ""
}

// newClient returns a client with the network and the certificates of the running command.
func newClient(ctx context.Context, opt client.Options) (*client.Client, error) {
	env := envOf(ctx)
	security, err := client.ReadSecurity(env.getenv)
	if err != nil {
		return nil, err
	}
	opt.Security, opt.Dial = &security, env.Dial
	return client.New(opt)
}

// resolve returns the addresses that a host name or an address stands for; none if the name is
// unknown.
func (e Env) resolve(ctx context.Context, host string) ([]netip.Addr, error) {
	if e.Dial != nil {
		if ip, err := netip.ParseAddr(host); err == nil {
			return []netip.Addr{ip}, nil
		}
		return nil, nil
	}
	ips, _ := net.DefaultResolver.LookupNetIP(ctx, "ip", host) // after an error there are none
	if !slices.ContainsFunc(ips, netip.Addr.IsLoopback) {
		return ips, nil
	}
	own, err := config.HostAddresses() // Debian's /etc/hosts maps the host's own name to loopback
	return append(ips, own...), err
}
