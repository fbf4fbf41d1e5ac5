package daemontest_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"weedd/cluster/masterpb"
	"weedd/daemon/tests/daemontest"
)

// keptFiler stays connected to the leader like SeaweedFS's clients. It tries the masters
// in turn, follows redirects, and pauses for a second after each round.
type keptFiler struct {
	cluster *daemontest.Cluster
	addr    string
	masters []string // host:port of gRPC

	mu      sync.Mutex
	at      string // the master that it is connected to; "" for none
	since   time.Time
	version int64
	ring    []string
	where   map[uint32]map[string]bool // volumes by the addresses of their servers
	wrong   error
}

// dial returns the gRPC address of a master written as host:http.grpc.
func dial(leader string) string {
	host, port, _ := net.SplitHostPort(leader)
	_, port, _ = strings.Cut(port, ".")
	return net.JoinHostPort(host, port)
}

func (f *keptFiler) run(ctx context.Context) {
	for ctx.Err() == nil {
		failed := map[string]bool{}
		for _, m := range f.masters {
			for at := m; at != "" && !failed[at] && ctx.Err() == nil; {
				next := f.stay(ctx, at)
				failed[at] = next == ""
				at = next
			}
		}
		select {
		case <-ctx.Done():
		case <-time.After(time.Second):
		}
	}
}

// stay keeps one stream open, and returns the master that it was redirected to.
func (f *keptFiler) stay(ctx context.Context, m string) (next string) {
	conn, err := f.cluster.DialGRPC(m)
	if err != nil {
		return ""
	}
	defer conn.Close()
	stream, err := masterpb.NewSeaweedClient(conn).KeepConnected(ctx)
	if err != nil || stream.Send(&masterpb.KeepConnectedRequest{ClientType: "filer", ClientAddress: f.addr}) != nil {
		return ""
	}
	defer f.take(func() { f.at = "" })
	for {
		a, err := stream.Recv()
		if err != nil {
			return ""
		}
		if l := a.GetVolumeLocation().GetLeader(); l != "" && dial(l) != m {
			return dial(l)
		}
		f.take(func() {
			if f.at == "" {
				f.at, f.since, f.where = m, time.Now(), map[uint32]map[string]bool{}
			}
			if l := a.VolumeLocation; l != nil {
				for _, v := range l.NewVids {
					if f.where[v] == nil {
						f.where[v] = map[string]bool{}
					}
					f.where[v][l.Url] = true
				}
				for _, v := range l.DeletedVids {
					delete(f.where[v], l.Url)
				}
			}
			if r := a.LockRingUpdate; r != nil {
				if r.Version < f.version || r.Version == f.version && !slices.Equal(r.Servers, f.ring) || len(r.Servers) == 0 {
					f.wrong = fmt.Errorf("ring %d %v after %d %v", r.Version, r.Servers, f.version, f.ring)
				}
				f.version, f.ring = r.Version, r.Servers
			}
		})
	}
}

func (f *keptFiler) take(do func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	do()
}

// When the leader changes, clients soon connect to the new one, and no client is missing
// in their lock ring.
func TestFilersFollowTheLeader(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		c := daemontest.Start(t, 3, fewVolumes)
		var masters []string
		for _, n := range c.Nodes {
			masters = append(masters, dial(n.Self.MasterHTTP+"."+strconv.Itoa(n.Self.MasterGRPC)))
		}
		var filers []*keptFiler
		ctx, stop := context.WithCancel(t.Context())
		var run sync.WaitGroup
		defer run.Wait()
		defer stop()
		last, leave := context.WithCancel(ctx)
		for i, ctx := range []context.Context{ctx, ctx, last} {
			f := &keptFiler{cluster: c, addr: fmt.Sprintf("f%d:8888.18888", i), masters: masters}
			filers = append(filers, f)
			run.Go(func() { f.run(ctx) })
		}
		stands := func(what string, began time.Time, ring ...string) {
			t.Helper()
			c.Await(what, func() (err error) {
				leader := c.Leader()
				for _, f := range filers[:len(ring)] {
					f.take(func() {
						if want := dial(leader.Self.MasterHTTP + "." + strconv.Itoa(leader.Self.MasterGRPC)); f.at != want || !slices.Equal(f.ring, ring) {
							err = errors.Join(err, fmt.Errorf("%s stands at %q, not %s, with ring %v", f.addr, f.at, want, f.ring))
						}
						err = errors.Join(err, f.wrong)
					})
				}
				return err
			})
			for _, f := range filers[:len(ring)] {
				t.Logf("%s: %s stood at the leader after %v", what, f.addr, f.since.Sub(began).Round(time.Millisecond))
			}
		}
		all := []string{filers[0].addr, filers[1].addr, filers[2].addr}
		stands("all have come", time.Now(), all...)
		since := func(n *daemontest.Node) (out []int64) {
			a, err := masterpb.NewSeaweedClient(n.MasterGRPC()).ListClusterNodes(t.Context(), &masterpb.ListClusterNodesRequest{ClientType: "filer"})
			if err != nil {
				t.Error(err)
			}
			for _, n := range a.GetClusterNodes() {
				out = append(out, n.CreatedAtNs)
			}
			return out
		}
		first := since(c.Nodes[0])
		if len(first) != 3 {
			t.Errorf("%d filers are known", len(first))
		}
		for _, change := range []struct {
			what       string
			fail, heal func(*daemontest.Node)
		}{
			{"the leader stops", (*daemontest.Node).Stop, (*daemontest.Node).Start},
			{"the leader dies", (*daemontest.Node).Kill, (*daemontest.Node).Start},
			{"the leader is away", (*daemontest.Node).Isolate, (*daemontest.Node).Reconnect},
		} {
			old, began := c.Leader(), time.Now()
			change.fail(old)
			c.Await("another leads", func() error {
				for _, n := range c.Nodes {
					if _, body, _ := n.Master(http.MethodGet, "/cluster/status"); n != old && n.Running() && bytes.Contains(body, []byte(`"IsLeader":true`)) {
						return nil
					}
				}
				return errors.New("none does")
			})
			stands(change.what, began, all...)
			change.heal(old)
			c.AwaitReady()
			for _, n := range c.Nodes {
				if got := since(n); !slices.Equal(got, first) {
					t.Errorf("%s: filers came at %d, not %d", change.what, got, first)
				}
			}
		}
		leave()
		stands("one has left", time.Now(), all[:2]...)
	})
}
