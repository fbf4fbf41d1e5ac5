package mastergrpc_test

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"weedd/cluster"
	"weedd/cluster/master"
	"weedd/cluster/mastergrpc"
	"weedd/cluster/masterpb"
	"weedd/cluster/ring"
	"weedd/volume"
)

// role is a single master, without raft and volumes of its own.
type role struct {
	mastergrpc.Master
	*ring.Coordinator

	mu     sync.Mutex
	leader string // set if another master leads
	places master.Places
	news   chan struct{}
}

func (r *role) Places() master.Places {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.places
}

// place puts volumes on volume servers, by address.
func (r *role) place(at map[string][]volume.ID) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.news != nil {
		close(r.news)
	}
	r.news = make(chan struct{})
	r.places = master.Places{ByURL: map[string]*master.Place{}, Decided: r.news}
	for url, ids := range at {
		r.places.ByURL[url] = &master.Place{Node: volume.Node{URL: url, PublicURL: "public-" + url, DataCenter: "dc1"}, Volumes: ids}
	}
}

func (r *role) Leads(context.Context) (cluster.ViewMaster, bool, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch r.leader {
	case "":
		return cluster.ViewMaster{ID: "m", Address: "m1:9333"}, true, nil
	case "nobody":
		return cluster.ViewMaster{}, false, &cluster.NotLeaderError{}
	}
	return cluster.ViewMaster{ID: "m", Address: r.leader}, false, nil
}

func (r *role) List(ctx context.Context, kind, group string) ([]ring.Client, error) {
	return r.Clients(ctx, kind, group)
}

// client is one KeepConnected stream, without a network.
type client struct {
	grpc.ServerStream
	ctx  context.Context
	hang context.CancelFunc
	up   chan *masterpb.KeepConnectedRequest
	down chan *masterpb.KeepConnectedResponse
	end  chan error
}

func (c *client) Context() context.Context { return c.ctx }

func (c *client) Recv() (*masterpb.KeepConnectedRequest, error) {
	select {
	case m := <-c.up:
		return m, nil
	case <-c.ctx.Done():
		return nil, io.EOF
	}
}

func (c *client) Send(m *masterpb.KeepConnectedResponse) error {
	select {
	case c.down <- m:
		return nil
	case <-c.ctx.Done():
		return c.ctx.Err()
	}
}

func connect(t *testing.T, s *mastergrpc.Service, req *masterpb.KeepConnectedRequest) *client {
	c := &client{up: make(chan *masterpb.KeepConnectedRequest, 1), down: make(chan *masterpb.KeepConnectedResponse), end: make(chan error, 1)}
	c.ctx, c.hang = context.WithCancel(t.Context())
	c.up <- req
	go func() {
		err := s.KeepConnected(c)
		c.hang() // as gRPC does
		c.end <- err
	}()
	return c
}

// said returns what arrives within a time, one word for each message.
func (c *client) said(within time.Duration) (all []string) {
	late := time.After(within + 1) // fake time passes when all goroutines wait
	for {
		select {
		case m := <-c.down:
			switch {
			case m.VolumeLocation != nil:
				v := m.VolumeLocation
				all = append(all, strings.TrimSpace(fmt.Sprintf("%s +%v -%v %s", v.Url, v.NewVids, v.DeletedVids, v.Leader)))
			case m.ClusterNodeUpdate != nil:
				u := m.ClusterNodeUpdate
				all = append(all, fmt.Sprintf("%s %s %v", u.NodeType, u.Address, u.IsAdd))
			default:
				all = append(all, fmt.Sprintf("ring %v", m.LockRingUpdate.Servers))
			}
		case <-late:
			return all
		}
	}
}

func (c *client) expect(t *testing.T, within time.Duration, want ...string) {
	t.Helper()
	got := c.said(within)
	slices.Sort(got) // maps have no order
	slices.Sort(want)
	if !slices.Equal(got, want) {
		t.Errorf("said %q\nwant %q", got, want)
	}
}

// lead makes a service whose master leads, until the returned function is called.
func lead(t *testing.T) (*role, *mastergrpc.Service, func()) {
	r := &role{Coordinator: ring.New(ring.Options{Self: "m1", Masters: func() []cluster.Node { return []cluster.Node{{ID: "m1"}} },
		LastLedAt: time.Now, Term: func() uint64 { return 1 }})}
	r.place(nil)
	ctx, depose := context.WithCancel(t.Context())
	go r.Lead(ctx)
	return r, mastergrpc.New(mastergrpc.Options{Master: r, Clients: r}), depose
}

func TestAFilerIsToldAllItNeeds(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r, s, depose := lead(t)
		defer depose()
		const one, two, gateway = "f1:8888.18888", "F2:8888", "s1:18333"
		f1 := connect(t, s, &masterpb.KeepConnectedRequest{ClientType: ring.Filer, ClientAddress: one, Version: "30GB 4.44 "})
		f1.expect(t, 100*time.Millisecond, "+[] -[] m1:9333", "filer "+one+" true")
		nodes := func(kind string) (all []string) {
			a, err := s.ListClusterNodes(t.Context(), &masterpb.ListClusterNodesRequest{ClientType: kind})
			if err != nil {
				t.Error(err)
			}
			for _, n := range a.GetClusterNodes() {
				all = append(all, n.Address)
			}
			return all
		}
		if got := nodes(ring.Filer); !slices.Equal(got, []string{one}) {
			t.Errorf("filers: %q", got)
		}
		f1.expect(t, 5*time.Second, "ring ["+one+"]")

		r.place(map[string][]volume.ID{"v1:8080": {1, 2, 5}, "v2:8080": {2}})
		f1.expect(t, 0, "v1:8080 +[1 2 5] -[]", "v2:8080 +[2] -[]")
		f2 := connect(t, s, &masterpb.KeepConnectedRequest{ClientType: ring.Filer, ClientAddress: two})
		f2.expect(t, 0, "v1:8080 +[1 2 5] -[] m1:9333", "v2:8080 +[2] -[]", "filer "+one+" true", "filer "+two+" true", "ring ["+one+"]")
		f1.expect(t, 999*time.Millisecond, "filer "+two+" true")
		f1.expect(t, time.Millisecond, "ring ["+two+" "+one+"]")
		f2.expect(t, 0, "ring ["+two+" "+one+"]")

		// Clients do not see filers of another group. Those see their own group.
		other := connect(t, s, &masterpb.KeepConnectedRequest{ClientType: ring.Filer, ClientAddress: one, FilerGroup: "g"})
		other.expect(t, 2*time.Second, "v1:8080 +[1 2 5] -[] m1:9333", "v2:8080 +[2] -[]", "filer "+one+" true", "ring ["+one+"]")
		s3 := connect(t, s, &masterpb.KeepConnectedRequest{ClientType: ring.Gateway, ClientAddress: gateway})
		s3.expect(t, 2*time.Second, "v1:8080 +[1 2 5] -[] m1:9333", "v2:8080 +[2] -[]", "filer "+one+" true", "filer "+two+" true", "s3 "+gateway+" true",
			"ring ["+two+" "+one+"]")
		f1.expect(t, 0, "s3 "+gateway+" true")

		// A second connection from the same address changes nothing, and neither does the end of
		// one of the two.
		again := connect(t, s, &masterpb.KeepConnectedRequest{ClientType: ring.Filer, ClientAddress: two})
		again.said(2 * time.Second)
		f2.hang()
		f1.expect(t, 2*time.Second)
		again.hang()
		r.place(map[string][]volume.ID{"v1:8080": {1, 3}, "v3:8080": {2, 5}})
		f1.expect(t, 2*time.Second, "v1:8080 +[3] -[2 5]", "v2:8080 +[] -[2]", "v3:8080 +[2 5] -[]", "filer "+two+" false", "ring ["+one+"]")

		// A client that accepts no messages is disconnected.
		r.place(nil)
		time.Sleep(11 * time.Second)
		if err := <-f1.end; status.Code(err) != codes.ResourceExhausted {
			t.Errorf("the end of a slow client: %v", err)
		}
	})
}

func TestWhoDoesNotLeadSaysWhoDoes(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r, s, depose := lead(t)
		c := connect(t, s, &masterpb.KeepConnectedRequest{ClientType: ring.Filer, ClientAddress: "f1:8888"})
		c.expect(t, time.Second, "+[] -[] m1:9333", "filer f1:8888 true")
		r.leader = "m2:9333"
		depose()
		c.expect(t, time.Millisecond, "+[] -[] m2:9333")
		if err := <-c.end; err != nil {
			t.Errorf("the stream ended with %v", err)
		}
		c = connect(t, s, &masterpb.KeepConnectedRequest{ClientType: "client"})
		c.expect(t, time.Millisecond, "+[] -[] m2:9333")
		if err := <-c.end; err != nil {
			t.Errorf("the stream ended with %v", err)
		}
		r.leader = "nobody"
		c = connect(t, s, &masterpb.KeepConnectedRequest{ClientType: "client"})
		if err := <-c.end; status.Code(err) != codes.ResourceExhausted {
			t.Errorf("without a leader: %v", err)
		}
	})
}
