package daemontest

import (
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"weedd/cluster"
	"weedd/daemon"
	"weedd/daemon/config"
	"weedd/daemon/tests/warnings"
	"weedd/volume/base/testkit"
	"weedd/volume/base/vfs/faultfs"
	"weedd/volume/base/vnet/faultnet"
)

// Node is one daemon of a Cluster, running or not.
type Node struct {
	Config config.Config
	Self   cluster.Node  // as announced in its last run
	Ahead  time.Duration // by how much its clock is wrong, from its next start on
	Disk   *faultfs.FS   // nil unless Cluster.DiskSize is set
	// Holding says whether its host has master.floating_address. Nothing can be reached there.
	Holding *atomic.Bool

	cluster *Cluster
	log     *testkit.Source
	process *Process // nil unless it runs
}

// options returns those of the node's next run.
func (n *Node) options() daemon.Options {
	c, ahead := n.cluster, n.Ahead
	o := daemon.Options{Version: "test", Net: c.Host(n.Config.Address), FS: c.FS, MinFree: c.MinFree, ShardBlock: c.ShardBlock, Protocol: c.Protocol, Now: func() time.Time { return c.now().Add(ahead) }}
	floating := n.Config.Master.FloatingAddress
	o.Addresses = func() (all []netip.Addr, _ error) {
		if n.Holding.Load() {
			all = append(all, floating)
		}
		return all, nil
	}
	if n.Disk != nil {
		o.FS = n.Disk
	}
	return o
}

// Open opens the daemon as Start does, closes it again, and returns the error.
func (n *Node) Open() error {
	o := n.options()
	o.Log = slog.New(n.log.Handler(slog.LevelInfo))
	d, err := daemon.Open(n.Config, o)
	if err != nil {
		return err
	}
	return d.Close()
}

// Start runs the daemon, with the same ports as in its last run.
func (n *Node) Start() {
	t := n.cluster.T
	t.Helper()
	var level slog.Level
	if err := level.UnmarshalText([]byte(n.Config.Log.Level)); err != nil {
		t.Fatal(err)
	}
	p := Launch(n.Config, n.options(), n.log, &slog.HandlerOptions{Level: level})
	select {
	case <-p.opened:
	case <-p.done:
		t.Fatalf("open daemon: %v", p.err)
	}
	n.process, n.Self = p, p.self
	for addr, port := range map[string]*int{n.Self.Internal: &n.Config.Internal.Port, n.Self.Gossip: &n.Config.Gossip.Port,
		n.Self.MasterHTTP: &n.Config.Master.HTTP.Port, n.Self.VolumeHTTP: &n.Config.Volume.HTTP.Port} {
		if _, p, err := net.SplitHostPort(addr); err == nil {
			*port, _ = strconv.Atoi(p)
		}
	}
	n.Config.Master.GRPC.Port, n.Config.Volume.GRPC.Port = n.Self.MasterGRPC, n.Self.VolumeGRPC
}

// Reload changes the configuration of the daemon while it runs, as SIGHUP does.
func (n *Node) Reload(change func(*config.Config)) {
	change(&n.Config)
	cfg := n.Config
	for range 3 { // the channel has room for the third once the first is in effect
		n.process.Reloads <- func() config.Config { return cfg }
	}
}

// Running reports whether the daemon is running.
func (n *Node) Running() bool { return n.process != nil }

// Log returns the log of the daemon, over all its runs.
func (n *Node) Log() string { return n.log.String() }

// Stop carries out a planned stop, which explains no warning. It fails the test if that takes
// too long or returns an error.
func (n *Node) Stop() {
	n.cluster.T.Helper()
	if n.Running() {
		n.process.Stop()
		n.awaitEnd()
	}
}

// Kill ends the daemon at once. It hands nothing over, and sends nothing more.
func (n *Node) Kill() {
	n.cluster.T.Helper()
	if n.Running() {
		n.cluster.expectUnreachable()
		n.kill()
	}
}

// KillAll ends all daemons at the same moment. If they were killed in turn, a leader could
// outlive a primary, and decide a failover.
func (c *Cluster) KillAll() {
	c.T.Helper()
	c.expectUnreachable()
	running := c.Running()
	for _, n := range running {
		n.abort()
	}
	for _, n := range running {
		n.awaitEnd()
	}
}

func (n *Node) kill() {
	n.cluster.T.Helper()
	n.abort()
	n.awaitEnd()
}

func (n *Node) abort() {
	n.process.Mute()
	if host, ok := n.process.net.(*faultnet.Host); ok {
		host.Kill()
	}
	n.process.Abort()
}

func (n *Node) awaitEnd() {
	t, p := n.cluster.T, n.process
	t.Helper()
	n.process = nil
	select {
	case <-p.done:
		if p.err != nil && !(p.log.muted.Load() && errors.Is(p.err, net.ErrClosed)) { // a kill closes its sockets
			t.Errorf("daemon ended: %v", p.err)
		}
	case <-time.After(testkit.Timeout):
		t.Fatalf("daemon does not end")
	}
}

// Isolate cuts the links between the node and all others, until Reconnect is called. Clients
// still reach it. It needs the network in memory.
func (n *Node) Isolate() {
	n.cluster.expectUnreachable()
	n.setLinks(faultnet.Link{Cut: true})
}

// Reconnect ends Isolate.
func (n *Node) Reconnect() { n.setLinks(link) }

// Freeze holds back all that the node sends and receives, until Thaw is called. It needs the network
// in memory.
func (n *Node) Freeze() {
	n.cluster.expectUnreachable()
	n.process.Host().Freeze(true)
}

// Thaw ends Freeze.
func (n *Node) Thaw() { n.process.Host().Freeze(false) }

func (n *Node) setLinks(l faultnet.Link) {
	here := netip.MustParseAddr(n.Config.Address)
	for _, other := range n.cluster.Nodes {
		if there := netip.MustParseAddr(other.Config.Address); there != here {
			n.cluster.network.SetLink(here, there, l)
			n.cluster.network.SetLink(there, here, l)
		}
	}
}

// expectUnreachable declares what a killed or isolated node explains. It may stay down, so later
// planned stops may find nobody to take over.
func (c *Cluster) expectUnreachable() {
	c.Expect(slices.Concat(warnings.Unreachable, warnings.HandOverFailed)...)
}

// StopDeciding is the step that each node takes before a host with several disks stops.
func (n *Node) StopDeciding() { n.process.Daemon().StopDeciding() }
