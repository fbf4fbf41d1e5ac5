//go:build e2e

package main

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"testing"
)

// network is three hosts at a switch. Each host is a network namespace. The clients, in this process, are at the switch itself.
type network struct {
	b      *testing.B
	number int
	hosts  []string // the ids of processes that keep the namespaces
}

// requireOwnNetwork skips a benchmark that would change the network of the machine.
func requireOwnNetwork(b *testing.B) {
	interfaces, err := net.Interfaces()
	must(b, err)
	for _, i := range interfaces {
		if i.Flags&net.FlagUp != 0 {
			b.Skip("it needs a new network namespace, as `make figures` gives it")
		}
	}
}

func newNetwork(b *testing.B, number int) *network {
	n := &network{b: b, number: number}
	must(b, sh(nil, `ip link set lo up; ip link add "$1" type bridge; ip link set "$1" up; ip address add "$2/24" dev "$1"`, n.bridge(), n.address(clientHost)))
	b.Cleanup(func() {
		must(b, sh(nil, `for link; do ip link delete "$link" || true; done`, n.bridge(), n.port(0), n.port(1), n.port(2)))
	})
	for host := range 3 {
		keeper := exec.Command("sleep", "infinity")
		keeper.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET, Pdeathsig: syscall.SIGKILL}
		must(b, keeper.Start())
		b.Cleanup(func() { _, _ = keeper.Process.Kill(), keeper.Wait() })
		n.hosts = append(n.hosts, strconv.Itoa(keeper.Process.Pid))
		must(b, sh(nil, `ip link add "$1" type veth peer name eth0 netns "$2"; ip link set "$1" master "$3" up`, n.port(host), n.hosts[host], n.bridge()))
		must(b, sh(n.on(host), `ip link set lo up; ip address add "$1/24" dev eth0; ip link set eth0 up`, n.address(host+1)))
	}
	return n
}

func (n *network) address(last int) string { return hostAddress(n.number, last) }
func (n *network) bridge() string          { return fmt.Sprint("switch", n.number) }
func (n *network) port(host int) string    { return fmt.Sprintf("port%d-%d", n.number, host) }

// on returns the words that run a command on a host. The first host is 0.
func (n *network) on(host int) []string {
	return []string{"nsenter", "--target", n.hosts[host], "--net"}
}

// sh runs a script, with the words of network.on in front.
func sh(on []string, script string, args ...string) error {
	command := append(append(on, "sh", "-ec", script, "sh"), args...)
	if out, err := exec.Command(command[0], command[1:]...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", script, err, out)
	}
	return nil
}

// float gives a host the floating address, as keepalived does.
func (n *network) float(host int) {
	must(n.b, sh(n.on(host), `ip address add "$1/32" dev eth0`, n.address(floatingHost)))
}

// acknowledgeAtOnce turns off the delayed acknowledgements of TCP, at the clients and on the hosts.
func (n *network) acknowledgeAtOnce() {
	const script = `ip route change "$1/24" dev "$2" src "$3" quickack 1`
	must(n.b, sh(nil, script, n.address(0), n.bridge(), n.address(clientHost)))
	for host := range n.hosts {
		must(n.b, sh(n.on(host), script, n.address(0), "eth0", n.address(host+1)))
	}
}

// limit lets each host send and receive 1 Gbit/s, until lift is called.
func (n *network) limit() (lift func()) {
	atBothEnds := func(script string) {
		for host := range n.hosts {
			must(n.b, sh(nil, script, n.port(host)))
			must(n.b, sh(n.on(host), script, "eth0"))
		}
	}
	atBothEnds(limitScript)
	return func() { atBothEnds(`tc qdisc delete dev "$1" root`) }
}

const limitScript = `tc qdisc add dev "$1" root tbf rate 1gbit burst 256kb latency 20ms`

// tryLimit returns why this kernel cannot limit a link, or nil.
func tryLimit() error { return sh([]string{"unshare", "--net"}, limitScript, "lo") }

// between returns how many bytes the hosts have sent to one another so far: all that the switch got from them,
// less what it gave to the clients. A store on one host has no network.
func (n *network) between() int64 {
	if n == nil {
		return 0
	}
	table, err := os.ReadFile("/proc/net/dev")
	must(n.b, err)
	received := func(device string) (bytes int64) {
		_, counters, _ := strings.Cut(string(table), device+":")
		_, err := fmt.Sscan(counters, &bytes)
		must(n.b, err)
		return bytes
	}
	return received(n.port(0)) + received(n.port(1)) + received(n.port(2)) - received(n.bridge())
}
