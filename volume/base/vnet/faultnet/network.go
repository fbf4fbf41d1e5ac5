// Package faultnet is a network in memory that fails on demand: its links, its processes or its
// machines. It works in real time, and in the fake time of a testing/synctest bubble if it is
// made there.
//
// Its sockets behave like those of Linux, as far as a Go program can tell. Addresses are of type
// *net.TCPAddr and *net.UDPAddr, and errors are a *net.OpError around Linux's errno. Streams
// retransmit, probe and time out after the same times. Acknowledgements take no time, and there
// is no congestion control. An idle connection costs no goroutine and no timer.
//
// Fake time stops while a goroutine waits for a mutex. So this package holds none while it
// waits. But crypto/tls and net/http hold theirs across a Write, and a Write that blocks can then
// stop fake time for good. So a stream buffers 8 MiB in each direction.
package faultnet

import (
	"math/rand/v2"
	"net/netip"
	"sync"
	"time"
)

// Network is a set of addresses and the links between them. An address at which no Host ever was
// is silent. A Network and all that it returns are safe for concurrent use.
type Network struct {
	mu       sync.Mutex // guards everything in the package
	rand     *rand.Rand
	machines map[netip.Addr]*machine
	paths    map[[2]netip.Addr]*path
	fallback Link
}

// New returns a network with perfect links. The seed decides which packets are lost.
func New(seed uint64) *Network {
	return &Network{rand: rand.New(rand.NewPCG(seed, 0)), machines: map[netip.Addr]*machine{}, paths: map[[2]netip.Addr]*path{}}
}

// Link is the quality of one direction between two addresses. The zero Link is perfect and
// instant. A link delivers in order, and what is on its way when the link changes still arrives.
type Link struct {
	Cut   bool // nothing passes; streams continue after a short cut
	Delay time.Duration
	Rate  int64   // bytes per second, shared by all sockets; 0 is unlimited
	Loss  float64 // the share of packets that are lost; streams only get slower
}

// SetLink sets the link in one direction.
func (n *Network) SetLink(from, to netip.Addr, l Link) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.change(func() {
		p := n.path(from, to)
		p.Link, p.set = l, true
	})
}

// SetDefault sets the links between different addresses for which SetLink was never called.
func (n *Network) SetDefault(l Link) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.change(func() {
		n.fallback = l
		for ends, p := range n.paths {
			if !p.set && ends[0] != ends[1] {
				p.Link = l
			}
		}
	})
}

// IsCut reports whether the link between two addresses is cut in either direction.
func (n *Network) IsCut(a, b netip.Addr) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.path(a, b).Cut || n.path(b, a).Cut
}

// Sent returns how many bytes of streams and packets have entered the link in one direction.
func (n *Network) Sent(from, to netip.Addr) int64 {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.path(from, to).sent
}

// change calls f, which may keep streams from reaching their peers. Those start to probe.
func (n *Network) change(f func()) {
	n.eachStream((*stream).countProbes)
	f()
	n.eachStream((*stream).scheduleProbe)
}

func (n *Network) eachStream(f func(*stream)) {
	for _, m := range n.machines {
		for s := range m.streams {
			f(s)
		}
	}
}

// after calls f under the lock, after d.
func (n *Network) after(d time.Duration, f func()) *time.Timer {
	return time.AfterFunc(d, func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		f()
	})
}

// machine is the kernel at one address.
type machine struct {
	ip        netip.Addr
	on        bool
	hosts     map[*Host]struct{}
	streams   map[*stream]struct{} // including closed ones that still have something to send
	listeners map[uint16]*listener
	packets   map[uint16]*packetConn
	bound     int // how many ports were chosen for listening
	dialed    int // and for dialing
}

func (n *Network) machine(ip netip.Addr) *machine {
	ip = ip.Unmap()
	m := n.machines[ip]
	if m == nil {
		m = &machine{ip: ip, hosts: map[*Host]struct{}{}, streams: map[*stream]struct{}{},
			listeners: map[uint16]*listener{}, packets: map[uint16]*packetConn{}}
		n.machines[ip] = m
	}
	return m
}

// The ports that Linux chooses from.
const (
	firstEphemeral = 32768
	ephemerals     = 28232
)

// freePort returns the next port that nobody listens at, and counts it in chosen; 0 if there is
// none. So the port of a process that has stopped stays free for a long time.
func (m *machine) freePort(chosen *int) uint16 {
	for range ephemerals {
		port := uint16(firstEphemeral + *chosen%ephemerals)
		*chosen++
		if m.listeners[port] == nil && m.packets[port] == nil {
			return port
		}
	}
	return 0
}

// path carries packets from one machine to another.
type path struct {
	Link
	net     *Network
	to      *machine
	set     bool      // by SetLink
	busy    time.Time // until then the link sends earlier packets, at its Rate
	sent    int64     // bytes
	flights queue[flight]
	timer   *time.Timer // for the first flight
}

// flight is a packet on its way.
type flight struct {
	due    time.Time
	arrive func()
}

func (n *Network) path(from, to netip.Addr) *path {
	ends := [2]netip.Addr{from.Unmap(), to.Unmap()}
	p := n.paths[ends]
	if p == nil {
		p = &path{net: n, to: n.machine(to)}
		if ends[0] != ends[1] {
			p.Link = n.fallback
		}
		n.paths[ends] = p
	}
	return p
}

// open reports whether packets can arrive.
func (p *path) open() bool { return !p.Cut && p.to.on }

// loses decides whether the next packet is lost.
func (p *path) loses() bool { return p.Loss > 0 && p.net.rand.Float64() < p.Loss }

// send calls arrive when a packet of that size has crossed the link, which may be at once. It
// returns how long the packet takes to leave.
func (p *path) send(size int, arrive func()) (leaving time.Duration) {
	p.sent += int64(size)
	if p.Delay <= 0 && p.Rate <= 0 && p.flights.len() == 0 {
		arrive()
		return 0
	}
	now := time.Now()
	if p.Rate > 0 {
		leaving = max(p.busy.Sub(now), 0) + time.Duration(int64(size)*int64(time.Second)/p.Rate)
		p.busy = now.Add(leaving)
	}
	p.flights.push(flight{now.Add(leaving + p.Delay), arrive})
	if p.timer == nil {
		p.timer = p.net.after(leaving+p.Delay, p.deliver)
	} else if p.flights.len() == 1 {
		p.timer.Reset(leaving + p.Delay)
	}
	return leaving
}

// deliver delivers the packets that are due.
func (p *path) deliver() {
	for now := time.Now(); p.flights.len() > 0; {
		if left := p.flights.first().due.Sub(now); left > 0 {
			p.timer.Reset(left)
			return
		}
		p.flights.pop().arrive()
	}
}
