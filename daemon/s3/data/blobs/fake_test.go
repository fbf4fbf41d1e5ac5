package blobs_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"weedd/cluster/master"
	"weedd/daemon/s3/data/blobs"
	"weedd/daemon/s3/data/seal"
	"weedd/daemon/s3/metadata"
	"weedd/volume"
	"weedd/volume/base/membudget"
	"weedd/volume/base/vfs"
	"weedd/volume/base/vnet/faultnet"
	"weedd/volume/blobpeer"
	"weedd/volume/needle"
	"weedd/volume/store/reader"
)

const storeID = "0123456789abcdef"

// fakeMaster keeps the files, which all nodes then serve.
type fakeMaster struct {
	storing time.Duration // how long Submit takes
	failAt  volume.Key    // this Submit fails

	mu       sync.Mutex
	last     volume.Key
	files    map[volume.Key]needle.Needle
	requests []master.Request
	holders  []volume.Node
	living   []volume.NodeID
}

func (m *fakeMaster) AwaitTurn(_ context.Context, req master.Request, _ int64) master.Request {
	return req
}

func (m *fakeMaster) Submit(ctx context.Context, req master.Request, n *needle.Needle) (a master.Assignment, _ volume.PutResult, err error) {
	if err := volume.CheckAccess(ctx, req.Spec.Collection); err != nil {
		return a, volume.PutResult{}, err
	}
	time.Sleep(m.storing)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.last++
	if m.last == m.failAt {
		return a, volume.PutResult{}, volume.ErrNoSpace
	}
	m.files[m.last] = needle.Needle{Flags: n.Flags, Pairs: n.Pairs, Data: bytes.Clone(n.Data)}
	m.requests = append(m.requests, req)
	a.ID = volume.FileID{Volume: 1, Key: m.last, Cookie: 7}
	return a, volume.PutResult{}, nil
}

func (m *fakeMaster) Discard(stored []master.Assignment) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, a := range stored {
		delete(m.files, a.ID.Key)
	}
}

func (m *fakeMaster) Lookup(context.Context, volume.ID, string) ([]volume.Node, error) {
	return slices.Clone(m.holders), nil
}

func (m *fakeMaster) Locate(context.Context, volume.ID) (volume.Entry, []volume.Node, bool) {
	return volume.Entry{}, slices.Clone(m.holders), true
}

func (m *fakeMaster) LivingServers(volume.ID) []volume.NodeID { return slices.Clone(m.living) }

// fakeNode is the volume role of one node.
type fakeNode struct {
	master *fakeMaster
	host   *faultnet.Host
	memory atomic.Int64
	reads  atomic.Int64
	// These are set before a read.
	getErr    error
	upAt      time.Time
	delay     time.Duration
	afterSome func() error        // is called in the middle of each blob
	change    func([]byte) []byte // makes what this node has of a blob, with a right checksum
}

func (f *fakeNode) GetBlob(ctx context.Context, id volume.FileID) (*needle.Needle, error) {
	f.reads.Add(1)
	if err := errors.Join(volume.CheckAccess(ctx, volume.ReservedCollection(storeID)), needle.Reserve(ctx, needle.LongPiece), f.getErr); err != nil {
		return nil, err
	}
	if time.Now().Before(f.upAt) {
		return nil, volume.ErrUnavailable
	}
	time.Sleep(f.delay)
	f.master.mu.Lock()
	defer f.master.mu.Unlock()
	n, ok := f.master.files[id.Key]
	if !ok {
		return nil, volume.ErrNotFound
	}
	if f.change != nil {
		n.Data = f.change(bytes.Clone(n.Data))
	}
	if f.afterSome != nil {
		n.Data, n.Long = nil, halting{n.Data, f.afterSome}
	}
	return &n, nil
}

func (f *fakeNode) CaughtUp(context.Context, volume.ID) (*reader.Reader, vfs.File, error) {
	return nil, nil, volume.ErrNoVolume
}

// halting is data with a fault in its middle.
type halting struct {
	data  []byte
	fault func() error
}

func (h halting) Len() int64 { return int64(len(h.data)) }

func (h halting) CopyTo(w io.Writer, off, n int64) error {
	if _, err := w.Write(h.data[off : off+n/2]); err != nil {
		return err
	}
	time.Sleep(time.Millisecond) // those bytes arrive
	if err := h.fault(); err != nil {
		return err
	}
	_, err := w.Write(h.data[off+n/2 : off+n])
	return err
}

// lab is a gateway on node a, and the nodes b and c behind a network in memory.
type lab struct {
	*blobs.Cluster
	store   atomic.Value // its id
	t       *testing.T
	master  *fakeMaster
	nodes   map[volume.NodeID]*fakeNode
	uploads *membudget.Uploads

	keys     *seal.Keys
	sealWith seal.KeyID // for write
}

func newLab(t *testing.T, blobSize int64, holders ...volume.NodeID) *lab {
	l := &lab{t: t, master: &fakeMaster{files: map[volume.Key]needle.Needle{}}, nodes: map[volume.NodeID]*fakeNode{}, uploads: membudget.NewUploads(0, time.Second)}
	network, addrs, locals := faultnet.New(1), map[string]string{}, map[volume.NodeID]blobpeer.Node{}
	for i, id := range []volume.NodeID{"a", "b", "c"} {
		ip := netip.AddrFrom4([4]byte{127, 0, 1, byte(i + 1)})
		n := &fakeNode{master: l.master, host: network.Host(ip)}
		l.nodes[id], addrs[string(id)+":80"] = n, ip.String()+":80"
		locals[id] = blobpeer.Local{Volumes: n, Memory: membudget.NewGate(0, 0, &n.memory)}
		listener, err := n.host.Listen(ip.String()+":80", net.KeepAliveConfig{})
		if err != nil {
			t.Fatal(err)
		}
		server := &http.Server{Handler: blobpeer.Handler(locals[id], http.NotFoundHandler())}
		go func() { _ = server.Serve(listener) }()
		t.Cleanup(func() {
			n.host.Freeze(false)
			_ = server.Close()
			n.host.Kill()
			time.Sleep(time.Minute)
			if n.memory.Load() != 0 {
				t.Errorf("node %s still holds %d bytes", id, n.memory.Load())
			}
		})
	}
	for _, id := range holders {
		l.master.holders = append(l.master.holders, volume.Node{ID: id})
	}
	client := blobpeer.NewClient(func(ctx context.Context, _, addr string) (net.Conn, error) {
		return l.nodes["a"].host.DialContext(ctx, "tcp", addrs[addr])
	})
	t.Cleanup(func() { _ = client.Close() })
	l.store.Store(storeID)
	l.Cluster = blobs.New(blobs.Options{
		Master: l.master, Self: "a", Store: func() string { return l.store.Load().(string) }, Replication: 1, Uploads: l.uploads,
		Limits: blobs.Limits{FileSize: blobSize, Hold: 10 * time.Second}, Keys: func() *seal.Keys { return l.keys },
		Node: func(id volume.NodeID) blobpeer.Node {
			if id == "a" {
				return locals[id]
			}
			return client.Node(id)
		},
	})
	return l
}

func randomBytes(n int) []byte {
	b := make([]byte, n)
	_, _ = rand.NewChaCha8([32]byte{}).Read(b)
	return b
}

func (l *lab) write(data []byte) []metadata.Blob {
	l.t.Helper()
	list, err := l.Write(l.t.Context(), blobs.Origin{Bucket: "photos", Key: "a", SealWith: l.sealWith}, bytes.NewReader(data), int64(len(data)))
	if err != nil {
		l.t.Fatal(err)
	}
	return list
}

// expect reads a range, and compares it with data.
func (l *lab) expect(list []metadata.Blob, data []byte, offset, length int) {
	l.t.Helper()
	var got bytes.Buffer
	if err := l.Read(l.t.Context(), &got, list, int64(offset), int64(length)); err != nil || !bytes.Equal(got.Bytes(), data[offset:offset+length]) {
		l.t.Fatalf("%d bytes from %d: got %d bytes, or others; %v", length, offset, got.Len(), err)
	}
}
