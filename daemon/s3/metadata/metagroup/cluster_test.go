package metagroup

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials/insecure"

	"weedd/cluster"
	"weedd/cluster/clock"
	"weedd/cluster/consensus"
	"weedd/daemon/s3/metadata"
	"weedd/volume"
	"weedd/volume/base/testkit"
	"weedd/volume/base/vnet/faultnet"
)

const (
	hold     = 10 * time.Second
	raftPort = 9332
	callPort = 9333
)

var (
	founding = Founding{Store: "0123456789abcdef", Number: 1}
	admin    = metadata.Caller{Admin: true}
	bucket   = metadata.BucketRef{Name: "photos"}
)

// masters are three masters on a network that fails on demand. The first one founds the store.
type masters struct {
	t   *testing.T
	net *faultnet.Network
	all []*master
}

// master is a process with a Member and a Client. It can be killed and started again.
type master struct {
	*masters
	ip        netip.Addr
	dir       string
	heartbeat time.Duration // 0 for the default
	skew      atomic.Int64  // of its clock
	setClock  func()        // has all hosts confirm its clock
	full      atomic.Bool   // its disk is nearly full
	intercept atomic.Pointer[interceptor]

	batches        atomic.Int64 // that it was sent
	refusesBatches atomic.Bool

	process atomic.Pointer[process] // nil while it is down
}

// interceptor stands between a master's service and the other masters.
type interceptor func(ctx context.Context, r Request, serve func() (Response, error)) (Response, error)

type process struct {
	host    *faultnet.Host
	member  *Member
	client  *Client
	server  *grpc.Server
	conns   map[string]*grpc.ClientConn
	serving sync.WaitGroup
}

// newMasters returns a store with one bucket.
func newMasters(t *testing.T, change ...func(i int, m *master)) *masters {
	ms := &masters{t: t, net: faultnet.New(1)}
	ms.net.SetDefault(faultnet.Link{Delay: time.Millisecond})
	for i := range 3 {
		m := &master{masters: ms, ip: netip.AddrFrom4([4]byte{10, 0, 0, byte(i + 1)}), dir: t.TempDir()}
		for _, c := range change {
			c(i, m)
		}
		ms.all = append(ms.all, m)
	}
	for _, m := range ms.all {
		m.start()
		t.Cleanup(m.kill)
	}
	group := ms.all[0].member().Group()
	must(t, group.Bootstrap([]consensus.Member{ms.all[0].seat()}))
	testkit.AwaitWithin(t, 5*time.Minute, "the founder leads", func() error { return group.Confirm(t.Context()) })
	ms.leader()
	for _, m := range ms.all[1:] {
		must(t, group.Admit(t.Context(), m.seat()))
	}
	_, err := ms.all[0].client().Do(t.Context(), metadata.Command{Caller: admin, Bucket: bucket, CreateBucket: &metadata.CreateBucket{}})
	must(t, err)
	time.Sleep(2 * time.Second) // all learn that they vote, and the leader polls them
	return ms
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (m *master) addr(port uint16) string { return netip.AddrPortFrom(m.ip, port).String() }
func (m *master) id() cluster.NodeID      { return cluster.NodeID(m.ip.String()) }
func (m *master) member() *Member         { return m.process.Load().member }
func (m *master) client() *Client         { return m.process.Load().client }

func (m *master) seat() consensus.Member {
	return consensus.Member{RaftID: m.member().Group().RaftID(), Addr: m.addr(raftPort), Voter: true}
}

func (m *master) start() {
	p := &process{host: m.net.Host(m.ip), server: grpc.NewServer(grpc.WaitForHandlers(true)), conns: map[string]*grpc.ClientConn{}}
	dial := func(ctx context.Context, addr string) (net.Conn, error) {
		return p.host.Dial(ctx, addr, net.KeepAliveConfig{})
	}
	var nodes []cluster.Node
	for _, other := range m.all {
		conn, err := grpc.NewClient("passthrough:///"+other.addr(callPort), grpc.WithTransportCredentials(insecure.NewCredentials()),
			grpc.WithContextDialer(dial), grpc.WithNoProxy(), grpc.WithConnectParams(grpc.ConnectParams{
				Backoff: backoff.Config{BaseDelay: 50 * time.Millisecond, Multiplier: 1.6, MaxDelay: time.Second}, MinConnectTimeout: 2 * time.Second,
			}))
		must(m.t, err)
		p.conns[other.addr(raftPort)] = conn
		nodes = append(nodes, cluster.Node{ID: other.id(), Internal: other.addr(raftPort), Alive: true})
	}
	forRaft, err := p.host.Listen(m.addr(raftPort), net.KeepAliveConfig{})
	must(m.t, err)
	forCalls, err := p.host.Listen(m.addr(callPort), net.KeepAliveConfig{})
	must(m.t, err)
	peers, metrics := NewPeerClient(p), NewMetrics()
	p.member, err = Open(Options{
		Dir: m.dir, Founding: founding, Peers: peers, Metrics: metrics, Log: slog.New(slog.DiscardHandler),
		Clock: m.newClock(nodes), NearlyFull: m.full.Load,
		Raft: consensus.Options{
			Advertise: m.addr(raftPort), Listener: forRaft, Dial: dial, Heartbeat: m.heartbeat,
			NodeID: func(_, addr string) cluster.NodeID {
				return cluster.NodeID(netip.MustParseAddrPort(addr).Addr().String())
			},
		},
	})
	must(m.t, err)
	p.client = NewClient(ClientOptions{
		Self: m.id(), Peers: peers, Metrics: metrics,
		Masters: func() []cluster.Node { return nodes }, Hold: func() time.Duration { return hold },
	})
	p.client.Use(State{Founding: founding, Member: p.member})
	Register(p.server, service{p.client.Service(), m})
	p.serving.Go(func() { _ = p.server.Serve(forCalls) })
	m.process.Store(p)
}

func (m *master) newClock(nodes []cluster.Node) *clock.Clock {
	c := clock.New(func() time.Time { return time.Now().AddDate(30, 0, 0).Add(time.Duration(m.skew.Load())) })
	m.setClock = func() {
		c.Set(m.t.Context(), m.id(), nodes, func(context.Context, cluster.Node) (clock.Reading, error) { return c.Read(), nil })
	}
	return c
}

// Conn implements Conns.
func (p *process) Conn(addr string, _ volume.NodeID, _ string) (grpc.ClientConnInterface, error) {
	return p.conns[addr], nil
}

type service struct {
	Service
	m *master
}

func (s service) Serve(ctx context.Context, r Request) (Response, error) {
	if f := s.m.intercept.Load(); f != nil {
		return (*f)(ctx, r, func() (Response, error) { return s.Service.Serve(ctx, r) })
	}
	return s.Service.Serve(ctx, r)
}

func (s service) ServeBatch(ctx context.Context, b Batch) ([]Response, error) {
	s.m.batches.Add(1)
	if s.m.refusesBatches.Load() {
		return nil, volume.ErrUnavailable
	}
	return s.Service.ServeBatch(ctx, b)
}

func (m *master) kill() {
	p := m.process.Swap(nil)
	if p == nil {
		return
	}
	p.host.Kill()
	if err := p.member.Close(); err != nil {
		m.t.Error(err)
	}
	p.server.Stop()
	p.serving.Wait()
	for _, conn := range p.conns {
		conn.Close()
	}
}

func (m *master) freeze(on bool) { m.process.Load().host.Freeze(on) }

// leader waits for a master that leads and has passed its barrier.
func (ms *masters) leader() (leader *master) {
	ms.t.Helper()
	testkit.AwaitTrue(ms.t, "a leader", func() bool {
		for _, m := range ms.all {
			if p := m.process.Load(); p != nil && p.member.term.Load() != nil && p.member.Group().Leading() {
				leader = m
			}
		}
		return leader != nil
	})
	return leader
}

func (m *master) others() []*master {
	return slices.DeleteFunc(slices.Clone(m.all), func(o *master) bool { return o == m })
}

// cut ends the traffic from one master to others.
func (m *master) cut(to ...*master) {
	for _, o := range to {
		m.net.SetLink(m.ip, o.ip, faultnet.Link{Cut: true})
	}
}

func (m *master) isolate() {
	for _, o := range m.others() {
		m.cut(o)
		o.cut(m)
	}
}

func (ms *masters) heal() {
	for _, m := range ms.all {
		for _, o := range m.others() {
			ms.net.SetLink(m.ip, o.ip, faultnet.Link{Delay: time.Millisecond})
		}
	}
}

// etagOf returns the ETag of the object that put(key, value) makes; "" for the value 0.
func etagOf(value int) string {
	if value == 0 {
		return ""
	}
	return fmt.Sprintf("%x", md5Of(value))
}

func md5Of(value int) [16]byte { return [16]byte{byte(value >> 16), byte(value >> 8), byte(value)} }

// put stores an object that is known by its ETag.
func put(key string, value int, c metadata.Condition) metadata.Command {
	content := metadata.Content{MD5: md5Of(value), Blobs: []metadata.Blob{{ID: volume.FileID{Volume: 1, Key: volume.Key(value), Cookie: 1}, Size: 1}}}
	return metadata.Command{Caller: admin, Bucket: bucket, PutObject: &metadata.PutObject{Key: key, Content: content, Condition: c}}
}

func remove(key string) metadata.Command {
	return metadata.Command{Caller: admin, Bucket: bucket, DeleteObjects: &metadata.DeleteObjects{Objects: []metadata.Deletion{{Key: key}}}}
}

func get(key string) metadata.Query {
	return metadata.Query{Caller: admin, Bucket: bucket, GetObject: &metadata.GetObject{Key: key}}
}

func (m *master) do(c metadata.Command) error {
	_, err := m.client().Do(m.t.Context(), c)
	return err
}

func (m *master) mustPut(key string, value int) {
	m.t.Helper()
	must(m.t, m.do(put(key, value, metadata.Condition{})))
}

func (m *master) mustHave(key string, value int) {
	m.t.Helper()
	a, err := m.client().Ask(m.t.Context(), get(key))
	must(m.t, err)
	if a.Object.ETag != etagOf(value) {
		m.t.Fatalf("%s has the ETag %s at %s, want %s", key, a.Object.ETag, m.ip, etagOf(value))
	}
}
