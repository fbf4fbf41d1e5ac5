package consensus

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"weedd/cluster"
	"weedd/volume/base/progress"
)

// transport is raft's network transport. It records what each member has acknowledged, because raft
// does not publish that. It also holds back, refuses and responds to calls in raft's place;
// daemon/docs/internals/MASTERS.md lists where, and what each such place relies on.
type transport struct {
	*raft.NetworkTransport
	group       *Group
	stream      *stream
	inbox       *inbox
	progress    acknowledgements
	tolerance   adaptiveTimeout
	leases      leases
	preVotes    preVotes
	replacement replacement
	idleAppends idleAppends
	otherDisks  *progress.Yardstick // how long the followers take to store entries
	quietUntil  time.Time
	silent      atomic.Bool // send neither heartbeats nor entries
	commandDue  atomic.Bool // a member may have nothing but a snapshot; see Group.Applied

	leadership atomic.Pointer[Leadership] // nil unless LeadConfirmed runs a term
	calls      tasks                      // its calls, and those of a hand-over
}

// rpcTimeout is how long a call to another member may make no progress. A follower syncs its
// disk before it answers.
const rpcTimeout = 5 * time.Second

func newTransport(g *Group, logger hclog.Logger) *transport {
	s := &stream{
		Listener: g.opt.Listener, addr: advertised(g.opt.Advertise), dial: g.opt.Dial, resolve: g.opt.Resolve,
		raftID: g.raftID, clusterID: g.opt.ClusterID, ctx: g.ctx, logs: g.logs, conns: make(map[net.Conn]struct{}),
	}
	t := &transport{group: g, stream: s, inbox: newInbox(g), quietUntil: time.Now().Add(g.opt.NoElectionFor), tolerance: adaptiveTimeout{minTimeout: g.opt.Heartbeat, maxTimeout: g.opt.Election}}
	t.otherDisks = g.opt.OwnDisks.ForOthers()
	t.progress.members = make(map[string]memberProgress)
	t.replacement.group = g
	t.idleAppends.told = make(map[raft.ServerID]logEnd)
	t.preVotes.members = make(map[string]preVote)
	t.NetworkTransport = raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Logger: logger, Stream: s, MaxPool: 3, Timeout: rpcTimeout,
		MaxRPCsInFlight:         1, // no pipeline: all acknowledgements pass through AppendEntries
		MsgpackUseNewTimeFormat: true,
	})
	return t
}

func (t *transport) closeAll() error {
	err := t.NetworkTransport.Close()
	t.NetworkTransport.CloseStreams()
	t.stream.closeConns()
	t.calls.stop()
	return err
}

func (t *transport) noteCall(id raft.ServerID, addr raft.ServerAddress, err error) error {
	t.stream.logs.noteCall(string(id), plainAddress(addr), err)
	return err
}

// rpcHeader is for the calls that this package makes besides raft.
func (g *Group) rpcHeader() raft.RPCHeader {
	return raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(g.raftID), Addr: []byte(g.opt.Advertise)}
}

// target returns the address that stream.Dial expects. It has the raft id, so that the other end can refuse a
// call that is meant for another member.
func target(id raft.ServerID, addr raft.ServerAddress) raft.ServerAddress {
	return raft.ServerAddress(string(id) + "@" + plainAddress(addr))
}

// AppendEntries implements raft.Transport. It sends nothing while this leader is silent. It paces heartbeats,
// holds back calls that tell a member nothing new, and turns the refusal of a member whose disk has failed
// into an error.
func (t *transport) AppendEntries(id raft.ServerID, addr raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if t.silent.Load() {
		return errSilent
	}
	if isHeartbeat(args) {
		var err error
		*resp, err = t.heartbeat(id, addr, *args)
		return err
	}
	if term := t.group.currentTerm(); term != nil {
		if leaveOut := t.idleAppends.hold(id, args, idleAppendInterval(t.group.opt.Heartbeat), term.ctx.Done()); leaveOut {
			*resp = raft.AppendEntriesResponse{Term: args.Term, LastLog: args.PrevLogEntry, Success: true} // as the member has responded before
			return nil
		}
	}
	err := t.appendEntries(id, addr, t.group.withPreviousTime(*args), resp)
	// Raft sets NoRetryBackoff if the logs do not match. In the same term, any other refusal comes from the disk.
	if err == nil && !resp.Success && !resp.NoRetryBackoff && resp.Term == args.Term {
		return errNotStored
	}
	return err
}

// errNotStored stands for the refusal of a member whose log fits, but whose disk has failed. After a
// refusal raft would go back by one entry each time, and in the end send a snapshot that is too old.
var errNotStored = errors.New("the member could not store the entries")

// appendEntries sends entries or a heartbeat to a member. From the response it records how far the member's log
// reaches, that the member follows this leader, and which waiting reads it thereby confirms. If a call other than a
// heartbeat fails, the error is held back until the member responds again, because raft would otherwise retry with
// ever longer pauses.
func (t *transport) appendEntries(id raft.ServerID, addr raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	began, leadership := time.Now(), t.leadership.Load()
	ticket := leadership.ticketFor(args.Term) // the reads waiting now, which this call can confirm; 0 for none
	err := t.noteCall(id, addr, t.NetworkTransport.AppendEntries(id, target(id, addr), args, resp))
	last := args.PrevLogEntry + uint64(len(args.Entries)) // 0 for a heartbeat, which says nothing about the log
	if err != nil {
		t.idleAppends.forget(id)
		t.progress.noteUnreached(string(id))
		if last > 0 {
			t.awaitResponse(string(id), began)
		}
		return err
	}
	if resp.Success && len(args.Entries) > 0 {
		t.otherDisks.Note(began)
	}
	if resp.Success { // only a call that the member has accepted need not be repeated
		t.idleAppends.noteAccepted(id, args)
	} else {
		t.idleAppends.forget(id)
	}
	if back := t.progress.noteResponse(string(id), began, last, resp.Success); back {
		t.commandDue.Store(true) // it may have restarted from a snapshot, and only a new command raises its Applied
	}
	if resp.Term == args.Term && ticket > 0 { // even a refusal of the entries accepts the term
		leadership.noteAccepted(string(id), ticket)
	}
	return nil
}

var errSilent = errors.New("this node cannot commit, and is letting another master take over")

// awaitResponse waits until a member has answered a call made after since (a heartbeat, in practice),
// is no longer a member, or this node no longer leads. After each failure in a row to send entries
// raft pauses longer, up to 10 s. So a member that comes back after half a minute would have a
// leader at once, but old decisions for up to 10 s. Because failed calls are held here until they
// can succeed, there are few failures in a row.
func (t *transport) awaitResponse(id string, since time.Time) {
	term := t.group.currentTerm()
	if term == nil {
		return
	}
	t.progress.addWaiting(1)
	defer t.progress.addWaiting(-1)
	for {
		changed := t.progress.changed.Wait()
		if t.progress.of(id).respondedAt.After(since) {
			return
		}
		if _, ok := t.group.member(id); !ok {
			return // raft stops calling it once this call is over
		}
		select {
		case <-changed:
		case <-term.ctx.Done():
			return
		}
	}
}

// RequestVote implements raft.Transport. A candidate votes for itself, so it first waits until its own promise
// to the last leader has run out.
func (t *transport) RequestVote(id raft.ServerID, addr raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	t.inbox.holdVote(args)
	return t.noteCall(id, addr, t.NetworkTransport.RequestVote(id, target(id, addr), args, resp))
}

var errNotStanding = errors.New("this node does not stand for election so soon after it was stuck")

// RequestPreVote implements raft.WithPreVote. It fails while this node must not stand for
// election, and ignores a grant while another member refuses; see preVotes.
func (t *transport) RequestPreVote(id raft.ServerID, addr raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	if time.Now().Before(t.quietUntil) {
		return errNotStanding
	}
	if err := t.group.stores.probeWritable(); err != nil {
		return fmt.Errorf("this node cannot write, so it does not stand for election: %w", err)
	}
	began := time.Now()
	err := t.noteCall(id, addr, t.NetworkTransport.RequestPreVote(id, target(id, addr), args, resp))
	t.preVotes.note(string(id), began, resp.Granted, err)
	if err == nil && resp.Granted && t.ignoresGrant(string(id), began) {
		resp.Granted = false
	}
	return err
}

// InstallSnapshot implements raft.Transport. After a success it has the watchdog commit an empty command,
// which raises the member's Group.Applied.
func (t *transport) InstallSnapshot(id raft.ServerID, addr raft.ServerAddress, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	err := t.noteCall(id, addr, t.NetworkTransport.InstallSnapshot(id, target(id, addr), args, resp, data))
	if err == nil && resp.Success {
		t.commandDue.Store(true)
	}
	return err
}

func (t *transport) TimeoutNow(id raft.ServerID, addr raft.ServerAddress, args *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse) error {
	return t.NetworkTransport.TimeoutNow(id, target(id, addr), args, resp)
}

// tellToStand has a member stand for election at once. The others vote although they have a leader.
func (t *transport) tellToStand(m Member) error {
	request := &raft.TimeoutNowRequest{RPCHeader: t.group.rpcHeader()}
	return t.TimeoutNow(raft.ServerID(m.RaftID), raft.ServerAddress(m.Addr), request, new(raft.TimeoutNowResponse))
}

// acknowledgements records what other members have acknowledged to this node as the leader.
type acknowledgements struct {
	mu      sync.Mutex
	members map[string]memberProgress // by raft id
	waiting int                       // calls that wait for a member to respond
	changed cluster.Signal
}

func (p *acknowledgements) addWaiting(more int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.waiting += more
}

type memberProgress struct {
	match       uint64 // index of the last entry known to be on its disk
	contact     time.Time
	respondedAt time.Time // last response, even a refusal
	followedAt  time.Time // it accepted this node as the leader at this time or later
	unreached   bool      // the last call got no response
}

// noteUnreached records that a call got no response.
func (p *acknowledgements) noteUnreached(raftID string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	m := p.members[raftID]
	m.unreached = true
	p.members[raftID] = m
}

// noteResponse records the response to a call that began at that time, and reports whether the member is back. If it
// has accepted the call, it has entries up to match, and follows this node.
func (p *acknowledgements) noteResponse(raftID string, began time.Time, match uint64, accepted bool) (back bool) {
	p.mu.Lock()
	m, now := p.members[raftID], time.Now()
	back = m.unreached
	news := p.waiting > 0 // awaitResponse waits for any response; the others only for more entries
	m.respondedAt, m.unreached = now, false
	if accepted { // a refusal does not restart the member's election timer
		news = news || match > m.match
		m.match = max(m.match, match)
		m.contact = now
		m.followedAt = began // the time of arrival would not do: a process that was frozen finds old responses
	}
	p.members[raftID] = m
	p.mu.Unlock()
	if news {
		p.changed.Raise()
	}
	return back
}

func (p *acknowledgements) forget(raftID string) {
	p.mu.Lock()
	delete(p.members, raftID)
	p.mu.Unlock()
	p.changed.Raise()
}

func (p *acknowledgements) of(raftID string) memberProgress {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.members[raftID]
}

// stream makes and accepts connections for raft. Each begins with a preamble:
//
//	"wrf1"                 4 bytes
//	target raft id         1 byte length, bytes
//	cluster id of dialer   1 byte length, bytes; empty while it has none
//
// Raft itself addresses members by host and port, and takes whoever answers there for the right
// one. A master that lost its directory would then vote, and acknowledge entries, as the member it
// was. So the accepting side compares the preamble, and hangs up if the raft id or the cluster is
// another.
type stream struct {
	net.Listener
	addr      advertised
	dial      func(ctx context.Context, addr string) (net.Conn, error)
	resolve   func(raftID string) (string, bool)
	raftID    string
	clusterID func() string
	ctx       context.Context
	logs      *logSink

	mu     sync.Mutex
	conns  map[net.Conn]struct{} // all that are open
	closed bool
}

const preambleMagic = "wrf1"

// advertised is the address of this node for others.
type advertised string

func (advertised) Network() string  { return "tcp" }
func (a advertised) String() string { return string(a) }

func (s *stream) Addr() net.Addr { return s.addr }

// Dial connects to "raftid@host:port", or to the address that this member is known to have now. It sends the
// preamble, by which the other side checks that it is the member meant.
func (s *stream) Dial(address raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	id, addr, _ := strings.Cut(string(address), "@")
	if now, ok := s.resolve(id); ok {
		addr = now
	}
	ctx, cancel := context.WithTimeout(s.ctx, timeout)
	defer cancel()
	conn, err := s.dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	conn.SetWriteDeadline(time.Now().Add(timeout))
	if _, err := conn.Write(preamble(id, s.clusterID())); err != nil {
		conn.Close()
		return nil, fmt.Errorf("begin raft connection to %s: %w", addr, err)
	}
	conn.SetWriteDeadline(time.Time{})
	return s.track(&outgoing{Conn: conn, stream: s})
}

// Accept returns the next connection at once. Its preamble is read with the first Read, so that a
// silent peer delays nobody.
func (s *stream) Accept() (net.Conn, error) {
	conn, err := s.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return s.track(&incoming{Conn: conn, stream: s})
}

// track remembers conn, so that closeConns can close it. After closeConns it closes conn at once.
func (s *stream) track(conn net.Conn) (net.Conn, error) {
	s.mu.Lock()
	closed := s.closed
	if !closed {
		s.conns[conn] = struct{}{}
	}
	s.mu.Unlock()
	if closed {
		conn.Close()
		return nil, net.ErrClosed
	}
	return conn, nil
}

func (s *stream) untrack(conn net.Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.conns, conn)
}

func (s *stream) closeConns() {
	s.mu.Lock()
	s.closed = true
	conns := slices.Collect(maps.Keys(s.conns))
	s.mu.Unlock()
	for _, c := range conns {
		c.Close()
	}
}

type outgoing struct {
	net.Conn
	stream *stream
	stall  time.Duration // what SetDeadline last allowed; raft uses a connection from one goroutine at a time
}

// SetDeadline is called by raft before each call. Write moves that deadline.
func (c *outgoing) SetDeadline(t time.Time) error {
	c.stall = time.Until(t)
	return c.Conn.SetDeadline(t)
}

// writePiece is how many bytes of a call count as progress.
const writePiece = 32 << 10

// Write writes b in pieces, and renews the deadline after each full one, so that long entries and snapshots
// cross a slow link. c.stall is the time that raft has allowed for the whole call.
func (c *outgoing) Write(b []byte) (n int, err error) {
	for n < len(b) && err == nil {
		var wrote int
		wrote, err = c.Conn.Write(b[n:min(n+writePiece, len(b))])
		n += wrote
		if err == nil && wrote == writePiece && c.stall > 0 {
			err = c.Conn.SetDeadline(time.Now().Add(c.stall))
		}
	}
	return n, err
}

func (c *outgoing) Close() error {
	c.stream.untrack(c)
	return c.Conn.Close()
}

// receiveTimeout is how long a call that is arriving may make no progress. Raft waits for the rest of a
// snapshot without a limit, and does not vote meanwhile. So a leader that dies while sending would
// block the next election. (The sender's limit grows with the size, by rpcTimeout for each 256 KiB.)
const receiveTimeout = 3 * rpcTimeout

// incoming is a connection that another member has opened. Raft reads it from one goroutine at a time.
type incoming struct {
	outgoing
	begun  bool
	inCall atomic.Bool // a call has begun to arrive, and has no response yet
}

func (c *incoming) Close() error {
	c.stream.untrack(c)
	return c.Conn.Close()
}

// Read checks the preamble before the first bytes. While a call is arriving, it closes the connection if a
// read makes no progress for receiveTimeout.
func (c *incoming) Read(b []byte) (int, error) {
	if !c.begun {
		c.SetReadDeadline(time.Now().Add(rpcTimeout))
		if err := c.stream.checkPreamble(c.Conn); err != nil {
			return 0, err
		}
		c.SetReadDeadline(time.Time{})
		c.begun = true
	}
	if c.inCall.Load() {
		stalled := time.AfterFunc(receiveTimeout, func() { c.Close() })
		defer stalled.Stop()
	}
	n, err := c.Conn.Read(b)
	c.inCall.Store(true) // until the response is written
	return n, err
}

func (c *incoming) Write(b []byte) (int, error) {
	c.inCall.Store(false)
	return c.outgoing.Write(b)
}

// checkPreamble reads the preamble and refuses connections meant for another member.
func (s *stream) checkPreamble(conn net.Conn) error {
	id, clusterID, err := readPreamble(conn)
	if err != nil {
		return err
	}
	if id != s.raftID {
		s.logs.write(slog.LevelWarn, "a raft connection meant for another member was refused; this master has a new raft id, or has taken over that member's address",
			"peer", host(conn), "wanted", id, "self", s.raftID)
		return io.EOF // raft does not log this one
	}
	if own := s.clusterID(); own != "" && clusterID != "" && own != clusterID {
		s.logs.write(slog.LevelWarn, "a raft connection from another cluster was refused",
			"peer", host(conn), "cluster", clusterID, "own", own)
		return io.EOF
	}
	return nil
}

func host(conn net.Conn) string {
	addr := conn.RemoteAddr().String()
	if h, _, err := net.SplitHostPort(addr); err == nil {
		return h
	}
	return addr
}

func preamble(raftID, clusterID string) []byte {
	b := append([]byte(preambleMagic), byte(len(raftID)))
	b = append(b, raftID...)
	b = append(b, byte(len(clusterID)))
	return append(b, clusterID...)
}

// readPreamble reads the raft id and the cluster id with which a connection begins; see stream.
func readPreamble(r io.Reader) (raftID, clusterID string, err error) {
	var magic [len(preambleMagic)]byte
	if _, err := io.ReadFull(r, magic[:]); err != nil {
		return "", "", io.EOF // the connection was closed unused
	}
	if string(magic[:]) != preambleMagic {
		return "", "", fmt.Errorf("not a raft connection: it begins with %x", magic)
	}
	for _, s := range []*string{&raftID, &clusterID} {
		var n uint8
		if err := binary.Read(r, binary.BigEndian, &n); err != nil {
			return "", "", fmt.Errorf("read preamble: %w", err)
		}
		b := make([]byte, n)
		if _, err := io.ReadFull(r, b); err != nil {
			return "", "", fmt.Errorf("read preamble: %w", err)
		}
		*s = string(b)
	}
	return raftID, clusterID, nil
}
