package consensus

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/go-msgpack/v2/codec"
)

// callKinds are the kinds of calls by raft's number, which is the first byte of each.
var callKinds = []string{"entries", "vote", "snapshot", "order to stand", "pre-vote"}

// simCall is a call between two members of a world.
type simCall struct {
	caller, callee *simHost
	kind           string
	term           uint64
}

func (c simCall) String() string {
	return fmt.Sprintf("%s to %s: %s of term %d", c.caller.name, c.callee.name, c.kind, c.term)
}

// outage holds back the messages from and to one member. They arrive in any order after its end.
type outage struct {
	host   *simHost
	spares string // a kind of call, whose connections work; "" for none
	end    time.Time
}

func (o outage) holds(call simCall) bool {
	return time.Now().Before(o.end) && (o.host == call.caller || o.host == call.callee) && call.kind != o.spares
}

// dial connects to another member through a relay, which decides the fate of each message.
func (h *simHost) dial(ctx context.Context, addr string) (net.Conn, error) {
	w := h.w
	callee := w.hosts[slices.IndexFunc(w.hosts, func(h *simHost) bool { return h.name == addr })]
	p := callee.process()
	if p == nil {
		return nil, syscall.ECONNREFUSED
	}
	calling, front := net.Pipe()
	back, called := net.Pipe()
	select {
	case p.listener.conns <- called:
	case <-p.listener.closed:
		return nil, syscall.ECONNREFUSED
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	var last atomic.Pointer[simCall]
	w.relays.Go(func() {
		relay(front, back, func(b []byte) bool {
			if call := last.Load(); bytes.HasPrefix(b, []byte(preambleMagic)) || call != nil && call.kind == "snapshot" {
				return true // the bytes of a snapshot follow its call, and end the connection
			}
			call := w.readCall(h, callee, b)
			last.Store(&call)
			return w.carry(call, "call")
		})
	})
	w.relays.Go(func() { relay(back, front, func([]byte) bool { return w.carry(*last.Load(), "response") }) })
	return calling, nil
}

// relay copies messages while carry lets them through. Raft writes each in one piece. As with TCP, a
// message may arrive after its sender has hung up.
func relay(from, to net.Conn, carry func([]byte) bool) {
	defer to.Close()
	defer from.Close()
	b := make([]byte, 16<<10)
	for {
		n, err := from.Read(b)
		if err != nil || !carry(b[:n]) {
			return
		}
		if _, err := to.Write(b[:n]); err != nil {
			return
		}
	}
}

// readCall decodes a call, and checks that its sender may make it.
func (w *world) readCall(caller, callee *simHost, b []byte) simCall {
	var args struct { // the fields of several kinds of calls
		Term, PrevLogEntry uint64
		LeadershipTransfer bool
	}
	if err := codec.NewDecoderBytes(b[1:], msgpack).Decode(&args); err != nil {
		w.fail("a call cannot be read: %v", err)
	}
	call := simCall{caller, callee, callKinds[b[0]], args.Term}
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case args.LeadershipTransfer:
		w.handedTo[call.term] = true
	case call.kind != "entries":
	case call.term == probeTerm:
		call.kind = "probe"
	default:
		w.checkLeaderLocked(caller, call.term, "sends entries or heartbeats")
		if args.PrevLogEntry == 0 {
			call.kind = "heartbeat"
		}
	}
	return call
}

// carry waits until a call or its response arrives, and reports whether it does.
func (w *world) carry(call simCall, what string) bool {
	if what == "response" {
		w.beginOutage(call)
	}
	w.mu.Lock()
	out := w.outage
	w.mu.Unlock()
	var late time.Duration
	switch {
	case out.holds(call):
		late = time.Until(out.end) + w.upTo(50*time.Millisecond)
	case w.happens(w.rates.delay):
		late = w.faultTime()
	case w.happens(w.rates.drop):
		w.note("%v: the %s is lost", call, what)
		time.Sleep(w.faultTime())
		return false
	}
	if late > 0 {
		w.note("%v: the %s is %v late", call, what, late.Round(time.Millisecond))
	}
	time.Sleep(late + w.upTo(2*time.Millisecond))
	return true
}

// beginOutage may cut one party of a call off, if nobody is. The call has taken effect, and the caller
// does not know it yet. Votes and snapshots are rare, so they have a higher chance.
func (w *world) beginOutage(call simCall) {
	chance := 0.3
	if call.kind != "vote" && call.kind != "snapshot" {
		chance = 0.02
	}
	if !w.happens(chance) {
		return
	}
	end := time.Now().Add(w.upTo(time.Second))
	w.mu.Lock()
	defer w.mu.Unlock()
	next := outage{oneOf(w.rng, call.caller, call.caller, call.callee), oneOf(w.rng, "", "heartbeat", "heartbeat", "entries", "vote"), end}
	if time.Now().After(w.outage.end) {
		w.outage = next
		w.noteLocked("%s is cut off for %v, but for %q", next.host.name, time.Until(end).Round(time.Millisecond), next.spares)
	}
}

// pipeListener accepts the connections that simHost.dial makes.
type pipeListener struct {
	conns   chan net.Conn
	closed  chan struct{}
	closing sync.Once
}

func newPipeListener() *pipeListener {
	return &pipeListener{conns: make(chan net.Conn), closed: make(chan struct{})}
}

func (l *pipeListener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.conns:
		return conn, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *pipeListener) Close() error {
	l.closing.Do(func() { close(l.closed) })
	return nil
}

func (l *pipeListener) Addr() net.Addr { return advertised("pipe") }
