package operator

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"weedd/cluster"
	"weedd/daemon/cli/command"
	"weedd/daemon/client"
	"weedd/daemon/config"
	"weedd/volume"
)

// Masters know nodes by ids and addresses. Host names, such as localhost, are resolved on
// the host where the command is typed.

// operate asks the cluster to carry out op. If the masters do not know the name of a
// node, operate resolves it on this host and tries again.
func operate(ctx context.Context, c *client.Client, op cluster.Operation) (cluster.Outcome, error) {
	out, err := c.Operate(ctx, op)
	var refused *client.RequestError
	if !errors.Is(err, volume.ErrNotFound) || !errors.As(err, &refused) {
		return out, err
	}
	v, statusErr := c.Summary(ctx, cluster.ViewQuery{})
	name, known := nodeNames(op, v)
	if statusErr != nil || name == nil || slices.Contains(known, *name) { // the error is about something else
		return out, err
	}
	address, resolveErr := ResolveNode(ctx, *name, known)
	if resolveErr != nil {
		refused.Text += "; " + resolveErr.Error()
		return out, err
	}
	*name = address
	return c.Operate(ctx, op)
}

// nodeNames returns the field of an operation that names a node, nil if there is none,
// and the names by which the masters know the possible nodes.
func nodeNames(op cluster.Operation, v cluster.View) (name *string, known []string) {
	switch {
	case op.Remove != nil:
		for _, m := range v.Masters {
			known = append(known, m.Address, string(m.ID))
		}
		return &op.Remove.Master, known
	case op.Drain != nil:
		name = &op.Drain.Node
	case op.Promote != nil:
		name = &op.Promote.Node
	case op.Merge != nil && op.Merge.Keep != "":
		name = &op.Merge.Keep
	}
	for _, n := range v.Nodes {
		known = append(known, n.URL, string(n.ID))
	}
	return name, known
}

// resolveTimeout is the timeout for resolving a name, which may also be a mistyped node id.
const resolveTimeout = 5 * time.Second

// ResolveNode returns the one known address that matches typed, a host or host:port as
// resolved on this host. The error says what typed resolves to.
func ResolveNode(ctx context.Context, typed string, known []string) (string, error) {
	host, port, err := net.SplitHostPort(typed)
	if err != nil {
		host, port = strings.Trim(typed, "[]"), ""
	}
	ctx, cancel := context.WithTimeout(ctx, resolveTimeout)
	defer cancel()
	ips, err := resolveHost(ctx, host)
	if err != nil {
		return "", err
	}
	if len(ips) == 0 {
		return "", fmt.Errorf("%q does not resolve as a host name either", host)
	}
	return matchAddress(ips, port, known)
}

// matchAddress returns the one known address with one of these IPs, and with this port unless it
// is "".
func matchAddress(ips []netip.Addr, port string, known []string) (string, error) {
	var resolved, matches []string
	for _, ip := range ips {
		if text := ip.Unmap().String(); !slices.Contains(resolved, text) {
			resolved = append(resolved, text)
		}
	}
	for _, k := range known {
		h, p, err := net.SplitHostPort(k)
		if err == nil && slices.Contains(resolved, h) && (port == "" || port == p) && !slices.Contains(matches, k) {
			matches = append(matches, k)
		}
	}
	switch len(matches) {
	case 1:
		return matches[0], nil
	case 0:
		return "", errors.New("that name resolves to " + strings.Join(resolved, ", "))
	}
	return "", errors.New("that name matches several nodes: " + strings.Join(matches, ", "))
}

// resolveHost returns the addresses that a host name or an address stands for; none if the name is
// unknown.
func resolveHost(ctx context.Context, host string) ([]netip.Addr, error) {
	if command.EnvOf(ctx).Dial != nil {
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
