package server_test

import (
	"context"
	"errors"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	"weedd/volume"
	"weedd/volume/base/progress"
	"weedd/volume/volumepeer"
)

// slowLink is the network between the nodes of a cluster.
type slowLink struct {
	rate   atomic.Int64 // bytes a second of each connection, in each direction; 0 is no limit
	frozen atomic.Value // volume.NodeID: gets and sends nothing on the connections made to it
}

// path is a connection that knows when it last received something.
type path struct {
	*grpc.ClientConn
	received atomic.Pointer[time.Time]
}

func (p *path) Received() time.Time {
	if at := p.received.Load(); at != nil {
		return *at
	}
	return time.Time{}
}

func (*path) Backlog() func() bool { return func() bool { return false } }

// slowConn is the dialing end of a connection over a slowLink.
type slowConn struct {
	net.Conn
	link *slowLink
	path *path
	to   volume.NodeID
	over <-chan struct{} // the test has ended
}

// carry takes as long as the link needs for n bytes.
func (c *slowConn) carry(n int) {
	if rate := c.link.rate.Load(); rate > 0 {
		select {
		case <-time.After(time.Duration(n) * time.Second / time.Duration(rate)):
		case <-c.over:
		}
	}
	if c.link.frozen.Load() == c.to {
		<-c.over
	}
}

func (c *slowConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.carry(n)
	now := time.Now()
	c.path.received.Store(&now)
	return n, err
}

func (c *slowConn) Write(b []byte) (int, error) {
	c.carry(len(b))
	return c.Conn.Write(b)
}

// slowRate needs 3 s for one message of a transfer, and more than a request is held for largeFile.
const slowRate = 340 << 10

var largeFile = strings.Repeat("4 Mi", 1<<20)

// attempt is how long a master's upload may make no progress.
const attempt = 2500 * time.Millisecond

// submit stores a file at a's volume 1 as a master on c does.
func submit(t *testing.T, remote *volumepeer.Client, key int, data string) error {
	ctx, cancel := progress.Limit(t.Context(), attempt)
	defer cancel()
	_, err := remote.Put(ctx, volume.Node{ID: "a", Internal: "a"}, fileID(1, key), file(fileID(1, key), data), true, 0)
	return err
}

// twoSites returns a cluster whose volume 1 is on a and b, and a client on c.
func twoSites(t *testing.T) (*cluster, *volumepeer.Client) {
	c := start(t, "a", "b", "c")
	c.master.grow(1, spec001, "a", "b")
	c.open(1, 2)
	remote := volumepeer.NewClient(c.node("c").conns, nil, 0)
	if err := submit(t, remote, 1, "opens the stream for small files"); err != nil {
		t.Fatal(err)
	}
	synctest.Wait()
	c.link.rate.Store(slowRate)
	return c, remote
}

// A large file is forwarded and copied. Whatever waits behind it succeeds, too, and no copy is
// removed.
func TestWritesTakeAsLongAsTheLinkNeeds(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, remote := twoSites(t)
		epoch := c.master.entry(1).Epoch
		var work sync.WaitGroup
		run := func(what string, f func() error) {
			work.Go(func() {
				if err := f(); err != nil {
					t.Errorf("%s: %v", what, err)
				}
			})
		}
		run("the large file", func() error {
			_, err := c.node("c").Put(t.Context(), fileID(1, 2), file(fileID(1, 2), largeFile), false)
			return err
		})
		c.eventually("the primary copies it", func() bool { return c.sent.Load() > 1<<20 })
		run("a small file of a master", func() error { return submit(t, remote, 3, "small") })
		run("a larger file of a master", func() error { return submit(t, remote, 4, largeFile[:1<<20]) })
		run("a deletion", func() error {
			_, err := c.node("c").Delete(t.Context(), fileID(1, 1), 0)
			return err
		})
		run("a miss at the follower", func() error {
			if _, err := c.get("b", fileID(1, 404), false); !errors.Is(err, volume.ErrNotFound) {
				return errors.Join(errors.New("no certain miss"), err)
			}
			return nil
		})
		work.Wait()
		if e := c.master.entry(1); e.Epoch != epoch {
			t.Errorf("the copies changed: %+v", e)
		}
		c.wantSame(1, "a", "b")
	})
}

func TestANodeThatFreezesDuringATransferIsGivenUpInTime(t *testing.T) {
	t.Parallel()
	for frozen, want := range map[volume.NodeID]error{"a": context.DeadlineExceeded, "b": nil} {
		synctest.Test(t, func(t *testing.T) {
			c, remote := twoSites(t)
			done := make(chan error, 1)
			go func() { done <- submit(t, remote, 2, largeFile[:2<<20]) }()
			time.Sleep(map[volume.NodeID]time.Duration{"a": 4 * time.Second, "b": 10 * time.Second}[frozen])
			if len(done) > 0 || len(c.master.entry(1).InSync) != 2 {
				t.Fatalf("%s was given up before it froze", frozen)
			}
			c.link.frozen.Store(frozen)
			began := time.Now()
			c.eventually("it is given up", func() bool { return len(done) > 0 || len(c.master.entry(1).InSync) == 1 })
			if took := time.Since(began); took > attempt || frozen == "b" && took > 1200*time.Millisecond {
				t.Errorf("%s was given up after %v", frozen, took)
			}
			if err := <-done; want != nil && !errors.Is(err, want) {
				t.Errorf("with %s frozen: %v", frozen, err)
			}
		})
	}
}

// The leader would call the repair stuck if it saw only whole files arrive.
func TestACopyThatCatchesUpReportsPartsOfAFile(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := start(t, "a", "b")
		c.master.grow(1, spec001, "a")
		c.open(1, 1)
		c.node("a").mustPut(t, fileID(1, 1), largeFile)
		c.link.rate.Store(slowRate)
		c.master.change(1, func(e *volume.Entry) { e.Joining = []volume.Holder{{Node: "b", Copy: volume.NewCopyID()}} })
		c.eventually("half of the file is reported", func() bool { return c.master.report("b", 1).Receiving >= 2<<20 })
		c.open(1, 2)
		c.eventually("no part is left", func() bool { return c.master.report("b", 1).Receiving == 0 })
		c.wantSame(1, "a", "b")
	})
}

func TestShardsAreReadOverASlowLink(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := startLarge(t, "a", "b", "c")
		w := inShards(t, c, "a", "b", "c")
		w.code()
		w.shed()
		c.link.rate.Store(slowRate / 4)
		var last atomic.Pointer[time.Time]
		ctx := progress.Notify(t.Context(), func(at time.Time) { last.Store(&at) })
		began := time.Now()
		got, err := c.node("a").Get(ctx, fileID(w.id, 15), false)
		if err != nil || string(got.Data) != w.files[15] {
			t.Fatalf("after %v: %v", time.Since(began), err)
		}
		got.Release()
		if at := last.Load(); time.Since(began) < 6*time.Second || at == nil || time.Since(*at) > time.Second {
			t.Errorf("the read took %v, and last showed progress at %v", time.Since(began), at)
		}
	})
}
