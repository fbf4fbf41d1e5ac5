package volumepeer

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"weedd/volume"
	"weedd/volume/base/bypass"
	"weedd/volume/base/progress"
	"weedd/volume/base/vnet"
	"weedd/volume/base/vnet/faultnet"
	"weedd/volume/needle"
	"weedd/volume/replica"
)

const longPayload = 2 << 20

// payload returns bytes that follow from a number.
func payload(number uint64, length int) []byte {
	b := make([]byte, length)
	_, _ = rand.NewChaCha8([32]byte{byte(number)}).Read(b)
	return b
}

// checkingNode takes only files whose key decides their bytes. It hands over each batch that it gets, and then
// acknowledges it.
func checkingNode(batches chan<- *replica.Message) fakeNode {
	return fakeNode{
		put: func(_ context.Context, id volume.FileID, n *needle.Needle, _ bool, _ volume.Epoch) (volume.PutResult, error) {
			if !bytes.Equal(n.Data, payload(uint64(id.Key), len(n.Data))) || n.Frame.Checksum(n.Data) != needle.Checksum(n.Data) {
				return volume.PutResult{}, volume.ErrCorrupt
			}
			return volume.PutResult{Size: int64(len(n.Data))}, nil
		},
		follow: func(_ context.Context, _ volume.ID, link replica.Link) error {
			for {
				m, err := link.Recv()
				if err != nil {
					return err
				}
				if m.Kind == replica.KindBatch {
					batches <- m
					_ = link.Send(&replica.Message{Kind: replica.KindAck, Seq: m.Seq}) // if it fails, Recv does, too
				}
			}
		},
	}
}

// twoNodes is a client and a server with bypasses, on a network in memory.
type twoNodes struct {
	*Client
	network        *faultnet.Network
	from, to       netip.Addr
	batches        chan *replica.Message
	bypassed       atomic.Int64 // bytes
	refusesBypass  atomic.Bool  // as an older build does
	breaksBypasses atomic.Bool  // in the middle of each payload
}

// watchedBypass counts what is sent, and breaks on demand.
type watchedBypass struct {
	net.Conn
	nodes *twoNodes
}

func (c watchedBypass) Socket() vnet.Socket { return vnet.SocketOf(c.Conn) }

func (c watchedBypass) Write(b []byte) (int, error) {
	if c.nodes.breaksBypasses.Load() {
		n, _ := c.Conn.Write(b[:len(b)/2])
		return n, errors.New("broken")
	}
	c.nodes.bypassed.Add(int64(len(b)))
	return c.Conn.Write(b)
}

// withTwoNodes runs test in fake time.
func withTwoNodes(t *testing.T, test func(*testing.T, *twoNodes)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := &twoNodes{network: faultnet.New(1), from: netip.MustParseAddr("10.0.0.1"), to: netip.MustParseAddr("10.0.0.2"), batches: make(chan *replica.Message)}
		n.network.SetDefault(faultnet.Link{Delay: time.Millisecond})
		client, server := n.network.Host(n.from), n.network.Host(n.to)
		calls, callsErr := server.Listen("10.0.0.2:1", net.KeepAliveConfig{})
		payloads, payloadsErr := server.Listen("10.0.0.2:2", net.KeepAliveConfig{})
		cc, err := grpc.NewClient("passthrough:///10.0.0.2:1", grpc.WithTransportCredentials(insecure.NewCredentials()),
			grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) { return client.DialContext(ctx, "tcp", addr) }))
		if err := errors.Join(callsErr, payloadsErr, err); err != nil {
			t.Fatal(err)
		}
		srv := grpc.NewServer()
		service := Register(srv, checkingNode(n.batches), limits(longPayload))
		var serving sync.WaitGroup
		serving.Go(func() { _ = srv.Serve(calls) })
		serving.Go(func() { _ = service.ServeBypasses(t.Context(), payloads) })
		pool := bypass.NewPool(func(ctx context.Context, _ volume.Node) (net.Conn, error) {
			if n.refusesBypass.Load() {
				return nil, errors.New("no application protocol")
			}
			conn, err := client.DialContext(ctx, "tcp", "10.0.0.2:2")
			return watchedBypass{conn, n}, err
		})
		t.Cleanup(func() {
			_, _, _ = pool.Close(), cc.Close(), payloads.Close()
			srv.Stop()
			serving.Wait()
		})
		n.Client = NewClient(conn{cc}, pool, 0)
		test(t, n)
	})
}

// put sends a file as a master does, and returns how many of its bytes took a bypass.
func (n *twoNodes) put(key volume.Key, length int) (bypassed int64, err error) {
	ctx, cancel := progress.Limit(context.Background(), 2500*time.Millisecond)
	defer cancel()
	before := n.bypassed.Load()
	_, err = n.Put(ctx, peer, volume.FileID{Volume: 1, Key: key}, &needle.Needle{Data: payload(uint64(key), length)}, false, 0)
	return n.bypassed.Load() - before, err
}

// openBypasses lets the pool open so many connections.
func (n *twoNodes) openBypasses(count int) {
	for count > 0 {
		if c := n.bypasses.Take(peer); c != nil {
			defer c.Release()
			count--
		}
		time.Sleep(time.Second)
	}
}

func TestLongFilesTakeABypassWhereThereIsOne(t *testing.T) {
	withTwoNodes(t, func(t *testing.T, n *twoNodes) {
		n.refusesBypass.Store(true)
		for i, step := range []struct {
			what     string
			before   func()
			length   int
			bypassed int64
			err      error
		}{
			{what: "to an older build", length: longPayload},
			{what: "the first after its upgrade", length: longPayload, before: func() { n.refusesBypass.Store(false); time.Sleep(time.Minute) }},
			{what: "the next", length: longPayload - 1, bypassed: longPayload - 1},
			{what: "a short one", length: bypass.MinPayload - 1},
			{what: "the shortest", length: bypass.MinPayload, bypassed: bypass.MinPayload},
			{what: "one that is refused unread", length: longPayload + 1, bypassed: longPayload + 1, err: volume.ErrTooLarge},
			{what: "the one after that, which must not get those bytes", length: longPayload},
			{what: "one that breaks off", length: longPayload, before: func() { n.breaksBypasses.Store(true) }, err: volume.ErrUnavailable},
			{what: "the one after that", length: longPayload, before: func() { n.breaksBypasses.Store(false) }},
			{what: "the next", length: longPayload, bypassed: longPayload},
			{what: "one after an idle minute", length: longPayload, before: func() { time.Sleep(time.Minute) }},
		} {
			if step.before != nil {
				step.before()
			}
			if bypassed, err := n.put(volume.Key(i), step.length); bypassed != step.bypassed || !errors.Is(err, step.err) {
				t.Errorf("%s: %d bytes took a bypass, and the error is %v; want %d and %v", step.what, bypassed, err, step.bypassed, step.err)
			}
			time.Sleep(time.Second)
		}
	})
}

func TestWritesByBypassTakeAsLongAsTheLinkNeeds(t *testing.T) {
	withTwoNodes(t, func(t *testing.T, n *twoNodes) {
		const writes = 4
		n.openBypasses(writes)
		const rate = 340 << 10
		n.network.SetLink(n.from, n.to, faultnet.Link{Delay: time.Millisecond, Rate: rate})
		var all sync.WaitGroup
		for key := range volume.Key(writes) {
			all.Go(func() {
				if _, err := n.put(key, longPayload); err != nil {
					t.Errorf("write %d: %v", key, err)
				}
			})
			time.Sleep(time.Second)
			// These bytes fill a router's queue, in which the next call waits longer than for a sign of life.
			n.network.SetLink(n.from, n.to, faultnet.Link{Delay: 1200 * time.Millisecond, Rate: rate})
			time.Sleep(2 * time.Second)
		}
		all.Wait()
		if bypassed := n.bypassed.Load(); bypassed != writes*longPayload {
			t.Errorf("only %d bytes took a bypass", bypassed)
		}
	})
}

func TestAStreamKeepsItsBypassUntilItsBatchesAreRead(t *testing.T) {
	withTwoNodes(t, func(t *testing.T, n *twoNodes) {
		n.openBypasses(1)
		link, err := n.Dial(t.Context(), peer)
		if err != nil {
			t.Fatal(err)
		}
		defer link.Close()
		_ = link.Send(&replica.Message{Kind: replica.KindHello}) // if these fail, Recv says why
		lengths := []int{longPayload, 100, longPayload - 8, bypass.MinPayload}
		for seq, length := range lengths {
			m := &replica.Message{Kind: replica.KindBatch, Seq: uint64(seq)}
			*m.Memory(), m.Bytes = needle.Borrow(length)
			copy(m.Bytes, payload(m.Seq, length))
			_ = link.Send(m)
		}
		for seq, length := range lengths {
			if m := <-n.batches; m.Seq != uint64(seq) || !bytes.Equal(m.Bytes, payload(m.Seq, length)) {
				t.Fatalf("batch %d came as %d, or with other bytes", seq, m.Seq)
			}
			if _, err := link.Recv(); err != nil {
				t.Fatal(err)
			}
			if _, err := n.put(99, longPayload); err != nil {
				t.Fatalf("a write after batch %d: %v", seq, err)
			}
		}
		if n.bypassed.Load() < 2*longPayload-8+bypass.MinPayload || link.(*clientLink).bypass != nil {
			t.Errorf("%d bytes took a bypass, which the stream keeps: %t", n.bypassed.Load(), link.(*clientLink).bypass != nil)
		}
	})
}

func TestABrokenBypassEndsItsStreamAtBothEnds(t *testing.T) {
	withTwoNodes(t, func(t *testing.T, n *twoNodes) {
		n.openBypasses(1)
		n.breaksBypasses.Store(true)
		link, err := n.Dial(t.Context(), peer)
		if err != nil {
			t.Fatal(err)
		}
		defer link.Close()
		_ = link.Send(&replica.Message{Kind: replica.KindHello})
		sendErr := link.Send(&replica.Message{Kind: replica.KindBatch, Bytes: payload(1, longPayload)})
		if m, err := link.Recv(); sendErr == nil || !errors.Is(err, volume.ErrUnavailable) {
			t.Errorf("Send: %v; the follower responds %v, %v", sendErr, m, err)
		}
	})
}
