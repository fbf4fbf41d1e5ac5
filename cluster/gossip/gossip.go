// Package gossip tracks which nodes are up. Every daemon is a member of one memberlist pool and
// announces its roles and addresses in it. Volume servers use gossip to find masters, and masters
// use it to find new masters to admit. It also helps to avoid hosts that do not respond. Its
// information is only a hint and decides nothing.
//
// One address of any member is enough to join. All nodes can use the same list, which may include
// their own address. Members are remembered in a file, so that a node can restart without its
// seeds. memberlist forgets dead members. So a Mesh keeps trying configured and remembered
// addresses for as long as no live member is known there.
package gossip

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"weedd/cluster"
	"weedd/volume/base/pace"
	"weedd/volume/base/vfs"
	"weedd/volume/base/vnet"
)

// Options configure Open. Self, Bind and Log must be set.
type Options struct {
	Self      cluster.Node // Open sets Gossip and Alive
	Bind      string       // host:port for TCP and UDP; port 0 for any
	Advertise string       // host:port for others to use, if different from Bind; "" for the same
	Key       []byte       // 32 bytes that encrypt all traffic; nil for none
	Join      []string     // host:port of any members (defaultPort if there is no port), or http://host:port of masters
	PeersFile string       // file in which members are remembered; "" for none
	Log       *slog.Logger
	Net       vnet.Net // nil is the host's network
	FS        vfs.FS   // has PeersFile; nil is the host's file system
	// Admit reports whether a TCP connection that was just accepted may stay. nil admits all.
	Admit func(net.Conn) bool
	// ProbeEvery is how often this node probes a member, and how long it waits for it; 0 is the default.
	ProbeEvery time.Duration
	// Repeats scales how often this node passes on each piece of news; 0 is the default, 4.
	Repeats int

	lookup func(ctx context.Context, host string) ([]netip.Addr, error) // for tests; nil asks the system
}

// defaultPort is the port for gossip unless the configuration names another.
const defaultPort = 7946

// Mesh is this node's membership. Its methods are safe for concurrent use.
type Mesh struct {
	opts       Options
	list       *memberlist.Memberlist
	opened     time.Time
	duplicates chan duplicate // another process with this node's id was seen
	conflict   conflict       // with the duplicate; used by Open, then by watchDuplicates
	fatal      chan error
	update     chan struct{} // this node's metadata changed
	retry      chan struct{} // start the next round of joining now
	cancel     context.CancelFunc
	work       sync.WaitGroup
	slots      chan struct{} // one for each address that is being tried

	wrongKey *wrongKeyHosts

	mu             sync.Mutex
	self           cluster.Node
	meta           []byte
	nodes          map[cluster.NodeID]cluster.Node // all ever seen by this process
	sorted         []cluster.Node                  // the same, by id; nil until Watch needs them
	farewells      map[cluster.NodeID]int64        // for each node, the start of its last process that has said farewell
	changed        cluster.Signal
	join           []string
	trying         map[string]bool   // addresses to join that are being tried
	own            map[string]bool   // addresses in join that are this node's own
	gossipByURL    map[string]string // by public address of a master, the gossip address it returned last
	loggedByURL    map[string]string // what was logged about URLs in join
	remembered     []string
	stateExchanged bool      // this node has exchanged full state with a member
	announceUntil  time.Time // until then, members may still have an old address of this node
	closed         bool
}

// Timing: a silent host is noticed after a probe (up to 0.4 s) and a suspicion timeout of 0.8 s to
// 1.6 s.
const (
	probeInterval = 200 * time.Millisecond
	probeTimeout  = 150 * time.Millisecond
	suspicion     = 4 // times probeInterval
	tcpTimeout    = 2 * time.Second
	// A node may come back at another address this soon after the old one was declared dead.
	reclaimAfter = 100 * time.Millisecond
	firstRound   = time.Second // how long Open waits for it, at most
)

// Open joins the pool, or starts one. It waits a moment for the members that it knows of. It fails
// if one of them is another live process with the same node id, but not if nobody is there.
func Open(o Options) (_ *Mesh, err error) {
	if o.Net == nil {
		o.Net = vnet.OS{}
	}
	if o.FS == nil {
		o.FS = vfs.OS{}
	}
	m := &Mesh{opts: o, opened: time.Now(), duplicates: make(chan duplicate, 1), fatal: make(chan error, 1),
		update: make(chan struct{}, 1), retry: make(chan struct{}, 1), slots: make(chan struct{}, maxConcurrentJoins),
		trying: make(map[string]bool), own: make(map[string]bool), gossipByURL: make(map[string]string), loggedByURL: make(map[string]string),
		nodes: make(map[cluster.NodeID]cluster.Node), farewells: make(map[cluster.NodeID]int64), self: o.Self, join: o.Join,
		wrongKey: &wrongKeyHosts{log: o.Log, seen: make(map[string]*wrongKeyHost)}}
	cfg, err := m.config()
	if err != nil {
		return nil, err
	}
	if m.remembered, err = readPeers(o.FS, o.PeersFile); err != nil {
		return nil, err
	}
	m.self.Alive = true
	m.self.Gossip = net.JoinHostPort(cfg.AdvertiseAddr, strconv.Itoa(cfg.AdvertisePort))
	if m.meta, err = encodeMeta(m.self, m.started()); err != nil {
		return nil, err
	}
	if _, err := encodeMeta(withLongestFields(m.self), m.started()); err != nil { // it must also fit later
		return nil, err
	}
	if err := listen(cfg, o); err != nil {
		return nil, fmt.Errorf("open gossip at %s: %w", o.Bind, err)
	}
	<-pace.AfterTick(cfg.GossipInterval) // memberlist's tickers begin now, and then fall on the ticks
	if m.list, err = memberlist.Create(cfg); err != nil {
		return nil, fmt.Errorf("open gossip at %s: %w", o.Bind, err)
	}
	local := m.list.LocalNode()
	m.SetSelf(func(n *cluster.Node) { n.Gossip = local.Address() })
	ctx, cancel := context.WithCancel(context.Background())
	m.cancel = cancel
	first := make(chan struct{})
	m.work.Go(func() { m.rejoin(ctx, first) })
	m.work.Go(func() { m.announce(ctx) })
	select {
	case <-first:
	case <-time.After(firstRound):
	}
	select {
	case t := <-m.duplicates:
		if err := m.resolveConflict(t); err != nil {
			return nil, fmt.Errorf("open gossip: %w", errors.Join(err, m.Close()))
		}
	default:
	}
	m.work.Go(func() { m.watchDuplicates(ctx) })
	return m, nil
}

func (m *Mesh) started() int64 { return m.opened.UnixMilli() }

// config returns memberlist's configuration for this node: its addresses, key and timing.
func (m *Mesh) config() (*memberlist.Config, error) {
	cfg := memberlist.DefaultLANConfig()
	bind, err := m.opts.resolve(context.Background(), m.opts.Bind)
	if err != nil {
		return nil, fmt.Errorf("gossip address %q: %w", m.opts.Bind, err)
	}
	cfg.BindAddr, cfg.BindPort, cfg.AdvertisePort = bind[0].Addr().String(), int(bind[0].Port()), int(bind[0].Port())
	if m.opts.Advertise != "" {
		adv, err := m.opts.resolve(context.Background(), m.opts.Advertise)
		if err != nil {
			return nil, fmt.Errorf("advertised gossip address %q: %w", m.opts.Advertise, err)
		}
		cfg.AdvertiseAddr, cfg.AdvertisePort = adv[0].Addr().String(), int(adv[0].Port())
	} else if bind[0].Addr().IsUnspecified() {
		return nil, fmt.Errorf("gossip address %q: others cannot reach a wildcard address", m.opts.Bind)
	} else {
		cfg.AdvertiseAddr = cfg.BindAddr
	}
	cfg.Name = string(m.opts.Self.ID)
	cfg.SecretKey = m.opts.Key
	cfg.ProbeInterval, cfg.ProbeTimeout = cmp.Or(m.opts.ProbeEvery, probeInterval), probeTimeout
	cfg.SuspicionMult, cfg.SuspicionMaxTimeoutMult = suspicion, 2
	cfg.RetransmitMult = cmp.Or(m.opts.Repeats, cfg.RetransmitMult)
	cfg.AwarenessMaxMultiplier = 4
	cfg.GossipInterval, cfg.PushPullInterval = 100*time.Millisecond, 10*time.Second
	cfg.TCPTimeout = tcpTimeout
	cfg.EnableCompression = false // the announced metadata does not compress
	cfg.DeadNodeReclaimTime = reclaimAfter
	cfg.Delegate, cfg.Events, cfg.Conflict = delegate{m}, delegate{m}, delegate{m}
	cfg.Logger = newLogger(m.opts.Log, m.wrongKey)
	return cfg, nil
}

// resolve returns the addresses that host:port currently resolves to.
func (o Options) resolve(ctx context.Context, addr string) ([]netip.AddrPort, error) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		host, port = strings.Trim(addr, "[]"), strconv.Itoa(defaultPort)
	}
	number, err := strconv.ParseUint(port, 10, 16)
	if err != nil {
		return nil, fmt.Errorf("port %q: %w", port, err)
	}
	if host == "" {
		host = "0.0.0.0"
	}
	if ip, err := netip.ParseAddr(host); err == nil {
		return []netip.AddrPort{netip.AddrPortFrom(ip.Unmap(), uint16(number))}, nil
	}
	lookup := o.lookup
	if lookup == nil {
		lookup = func(ctx context.Context, host string) ([]netip.Addr, error) {
			return net.DefaultResolver.LookupNetIP(ctx, "ip", host)
		}
	}
	ips, err := lookup(ctx, host)
	if err != nil {
		return nil, fmt.Errorf("look up %s: %w", host, err)
	}
	var out []netip.AddrPort
	for _, ip := range ips {
		out = append(out, netip.AddrPortFrom(ip.Unmap(), uint16(number)))
	}
	return out, nil
}

// Members lists all nodes that this process has ever seen, itself included, sorted by id. Alive
// says which are there now.
func (m *Mesh) Members() []cluster.Node {
	members, _ := m.Watch()
	return members
}

// Watch returns Members, and a channel that is closed when they change.
func (m *Mesh) Watch() (members []cluster.Node, changed <-chan struct{}) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.sorted == nil {
		m.sorted = slices.SortedFunc(maps.Values(m.nodes), func(a, b cluster.Node) int { return strings.Compare(string(a.ID), string(b.ID)) })
	}
	return slices.Clone(m.sorted), m.changed.Wait()
}

// Node returns the node with that id.
func (m *Mesh) Node(id cluster.NodeID) (cluster.Node, bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	n, ok := m.nodes[id]
	return n, ok
}

// Fatal delivers the reason why this node must stop: another process uses its id and was there
// first.
func (m *Mesh) Fatal() <-chan error { return m.fatal }

// SetSelf changes what this node announces. If the result does not fit into the metadata, it is
// logged and the change is dropped. Callers must not change id, Gossip and Alive. change must not
// call the Mesh.
func (m *Mesh) SetSelf(change func(*cluster.Node)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	next := m.self
	change(&next)
	next.Alive = true
	if _, there := m.nodes[next.ID]; there && next == m.self {
		return
	}
	meta, err := encodeMeta(next, m.started())
	if err != nil {
		m.opts.Log.Error("this node's metadata cannot be announced", "err", err)
		return
	}
	m.self, m.meta = next, meta
	m.setLocked(next)
	pace.Wake(m.update)
}

// SetJoin changes Options.Join.
func (m *Mesh) SetJoin(join []string) {
	m.mu.Lock()
	m.join = slices.Clone(join)
	m.mu.Unlock()
	pace.Wake(m.retry)
}

// Leave announces that this node leaves as planned, so that the others need not find out. It takes at
// most a second, or until ctx ends. From then on this node looks dead to the others, and Stopping.
func (m *Mesh) Leave(ctx context.Context) error {
	m.mu.Lock()
	closed := m.closed
	m.mu.Unlock()
	if closed {
		return nil
	}
	timeout := time.Second
	if d, ok := ctx.Deadline(); ok {
		timeout = min(timeout, max(time.Until(d), time.Millisecond))
	}
	m.sayFarewell()
	if err := m.list.Leave(timeout); err != nil {
		return fmt.Errorf("leave gossip: %w", err)
	}
	return nil
}

// sayFarewell tells each member directly that this process stops as planned. memberlist reports a node that has left
// like one that has died, and it drops an announcement that arrives after that.
func (m *Mesh) sayFarewell() {
	farewell := fmt.Append(nil, m.opts.Self.ID, " ", m.started())
	for _, n := range m.Members() {
		if n.Alive && n.ID != m.opts.Self.ID {
			_ = m.list.SendToAddress(memberlist.Address{Addr: n.Gossip, Name: string(n.ID)}, farewell) // it is only a hint
		}
	}
}

// Close ends the membership without an announcement. It must not run at the same time as Leave.
// Closing twice is fine.
func (m *Mesh) Close() error {
	m.mu.Lock()
	m.closed = true
	m.mu.Unlock()
	m.cancel()
	err := m.list.Shutdown()
	m.work.Wait()
	m.savePeers() // includes members that joined just now
	if err != nil {
		return fmt.Errorf("close gossip: %w", err)
	}
	return nil
}

// setLocked stores what is known of a node, and wakes the watchers if that has changed. It logs when another
// node appears, goes down or comes back.
func (m *Mesh) setLocked(n cluster.Node) {
	old, known := m.nodes[n.ID]
	if old == n {
		return
	}
	if n.ID != m.self.ID && (!known || old.Alive != n.Alive) {
		m.opts.Log.Info("member", "peer", n.ID, "addr", n.Gossip, "roles", n.Roles.String(), "alive", n.Alive)
	}
	m.nodes[n.ID], m.sorted = n, nil
	m.changed.Raise()
}

// announce spreads this node's metadata after each change, and repeats that. Gossip picks its
// receivers at random: among seven nodes, one announcement in 200 misses a given one. That
// node would keep the old metadata until an exchange of full states, which takes 10 s or longer.
func (m *Mesh) announce(ctx context.Context) {
	const announcements, repeatAfter = 3, 400 * time.Millisecond
	var repeat <-chan time.Time
	left := 0
	for {
		select {
		case <-ctx.Done():
			return
		case <-m.update:
			left = announcements
		case <-repeat:
		}
		if err := m.list.UpdateNode(time.Second); err != nil && ctx.Err() == nil {
			m.opts.Log.Debug("gossip: update spreads slowly", "err", err)
		}
		left--
		if left > 0 {
			repeat = time.After(repeatAfter)
		} else {
			repeat = nil
		}
	}
}
