package volumepeer

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"reflect"
	"slices"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/test/bufconn"

	"weedd/volume"
	"weedd/volume/base/membudget"
	"weedd/volume/erasure"
	"weedd/volume/needle"
	"weedd/volume/replica"
	"weedd/volume/server/holders"
	"weedd/volume/store"
	"weedd/volume/store/foreign"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// fakeNode answers what the test says.
type fakeNode struct {
	put     func(ctx context.Context, id volume.FileID, n *needle.Needle, createOnly bool, after volume.Epoch) (volume.PutResult, error)
	confirm func(ctx context.Context) (int64, error)
	follow  func(ctx context.Context, id volume.ID, link replica.Link) error
}

func (f fakeNode) PutHere(ctx context.Context, id volume.FileID, n *needle.Needle, createOnly bool, after volume.Epoch) (volume.PutResult, error) {
	return f.put(ctx, id, n, createOnly, after)
}

func (f fakeNode) DeleteHere(_ context.Context, id volume.FileID, _ volume.Epoch) (int64, error) {
	if id.Key == 404 {
		return 0, volume.ErrNotFound
	}
	return int64(id.Key), nil
}

// DeleteManyHere answers with what it was asked for.
func (f fakeNode) DeleteManyHere(_ context.Context, d volume.Deletions) ([]volume.Deleted, error) {
	if d.Volume == 404 {
		return nil, &volume.NotPrimaryError{Volume: 404}
	}
	out := make([]volume.Deleted, len(d.Files))
	for i, file := range d.Files {
		out[i].Size = int64(file.Key)
		if file.Cookie != 7 && d.Rule != volume.DeleteAny {
			out[i] = volume.Deleted{Err: fmt.Errorf("%w: %d", volume.ErrCookie, file.Cookie)}
		}
	}
	return out, nil
}

func (fakeNode) AdvancedHere(volume.ID) time.Time { return time.Time{} }

func (f fakeNode) HasHere(context.Context, volume.FileID) error { return volume.ErrNotFound }

func (f fakeNode) ConfirmHere(ctx context.Context, id volume.ID, epoch volume.Epoch, from volume.Holder) (int64, error) {
	if f.confirm != nil {
		return f.confirm(ctx)
	}
	return int64(id)*100 + int64(epoch), nil
}

func (f fakeNode) VerifyHere(_ context.Context, req holders.VerifyRequest) (holders.Verification, error) {
	if req.Copy == 0 {
		return holders.Verification{}, volume.ErrNoVolume
	}
	return holders.Verification{Epoch: 3, Committed: 99, At: req.At, Checksum: 7, Former: []store.Prefix{{Generation: 1, Length: 48, Checksum: 5}}}, nil
}

func (f fakeNode) FetchHere(_ volume.ID, p holders.RecordRef) ([]byte, error) {
	if p.Copy == 0 {
		return nil, volume.ErrCorrupt
	}
	return bytes.Repeat([]byte{byte(p.Generation)}, int(p.Length)), nil
}

func (f fakeNode) SurveyHere(_ context.Context, id volume.ID, print uint64) ([]foreign.SurveyRow, error) {
	if print == 0 {
		return nil, volume.ErrStale
	}
	rows := make([]foreign.SurveyRow, id)
	for i := range rows {
		rows[i] = surveyRow(i)
	}
	return rows, nil
}

func surveyRow(i int) foreign.SurveyRow {
	return foreign.SurveyRow{Key: volume.Key(i) << 33, Time: 1 << 60, Offset: int64(i) * 8, Size: int32(i)%7 - 1, Cookie: 0xfedcba98, Sum: uint32(i), Body: ^uint32(i)}
}

func (f fakeNode) RecordHere(_ volume.ID, _ uint64, row foreign.SurveyRow) ([]byte, error) {
	return bytes.Repeat([]byte{byte(row.Key >> 33)}, int(row.Offset)), nil
}

// A survey and a record arrive unchanged, however many frames they take.
func TestForeignCopiesAreRead(t *testing.T) {
	t.Parallel()
	c, _ := dial(t, fakeNode{}, limits(256<<20), 0)
	for _, n := range []int{0, 1, maxFrame/rowSize + 2} {
		rows, err := c.Survey(context.Background(), peer, volume.ID(n), 5)
		if err != nil || len(rows) != n || n > 0 && rows[n-1] != surveyRow(n-1) {
			t.Fatalf("%d rows of %d: %v", len(rows), n, err)
		}
	}
	if _, err := c.Survey(context.Background(), peer, 3, 0); !errors.Is(err, volume.ErrStale) {
		t.Errorf("%v, want the error of the other side", err)
	}
	row := surveyRow(77)
	row.Offset = 2*maxFrame + 5
	b, err := c.Record(context.Background(), peer, 3, 5, row)
	if err != nil || int64(len(b)) != row.Offset || b[len(b)-1] != 77 {
		t.Errorf("%d bytes, %v", len(b), err)
	}
}

// ForeignShardsHere answers with what it was asked for.
func (fakeNode) ForeignShardsHere(ask holders.ForeignShardRequest) (a holders.ForeignShardResponse, err error) {
	if ask.Volume == 404 {
		return a, volume.ErrNoVolume
	}
	a.Shards, a.Keys = ask.Shards, ask.Delete
	if ask.Read != nil {
		a.Data = bytes.Repeat([]byte{byte(ask.Read.Shard)}, ask.Read.Length)
	}
	return a, nil
}

// ShardsHere answers with what it was asked for.
func (fakeNode) ShardsHere(ask holders.ShardRequest) (a holders.ShardResponse, err error) {
	if ask.Volume == 404 {
		return a, volume.ErrStale
	}
	return holders.ShardResponse{Version: uint64(ask.Generation), Seed: &store.Seed{Rows: ask.End}, Bytes: bytes.Repeat([]byte{byte(ask.Shard)}, ask.Length)}, nil
}

func TestShardsAreAskedFor(t *testing.T) {
	t.Parallel()
	c, _ := dial(t, fakeNode{}, limits(256<<20), 0)
	ask := holders.ForeignShardRequest{Volume: 1, Shards: volume.Shards{Here: 5, Run: 9}, Delete: []volume.Key{7, 8}}
	for _, n := range []int{0, 1, erasure.MaxPiece} {
		ask.Read = &holders.ShardRange{Shard: 3, Length: n}
		a, err := c.ForeignShards(t.Context(), peer, ask)
		if err != nil || a.Shards != ask.Shards || len(a.Keys) != 2 || !bytes.Equal(a.Data, bytes.Repeat([]byte{3}, n)) {
			t.Errorf("%d bytes: %+v, %v", n, a.Shards, err)
		}
	}
	ask.Read.Length++
	if _, err := c.ForeignShards(t.Context(), peer, ask); !errors.Is(err, volume.ErrBadRequest) {
		t.Errorf("too much: %v", err)
	}
	if _, err := c.ForeignShards(t.Context(), peer, holders.ForeignShardRequest{Volume: 404}); !errors.Is(err, volume.ErrNoVolume) {
		t.Errorf("no such volume: %v", err)
	}
	part := holders.ShardRequest{Volume: 1, Generation: 8, End: 1 << 40, Kind: holders.RequestShard, Shard: 3}
	for _, part.Length = range []int{0, 1, erasure.MaxPiece} {
		a, err := c.Shards(t.Context(), peer, part)
		if err != nil || a.Version != 8 || a.Seed.Rows != 1<<40 || !bytes.Equal(a.Bytes, bytes.Repeat([]byte{3}, part.Length)) {
			t.Errorf("%d bytes of a part: %+v, %v", part.Length, a.Seed, err)
		}
	}
	part.Length++
	if _, err := c.Shards(t.Context(), peer, part); !errors.Is(err, volume.ErrBadRequest) {
		t.Errorf("too much of a part: %v", err)
	}
	if _, err := c.Shards(t.Context(), peer, holders.ShardRequest{Volume: 404}); !errors.Is(err, volume.ErrStale) {
		t.Errorf("no such part: %v", err)
	}
}

func (f fakeNode) Follow(ctx context.Context, id volume.ID, link replica.Link) error {
	return f.follow(ctx, id, link)
}

var peer = volume.Node{ID: "peer", Internal: "peer:1"}

// conn is a Conns with one connection.
type conn struct{ *grpc.ClientConn }

func (c conn) Conn(string, volume.NodeID, string) (grpc.ClientConnInterface, error) {
	return c.ClientConn, nil
}

// older is a node of a release that deletes files one by one.
type older struct{ grpc.ServiceRegistrar }

// RegisterService implements grpc.ServiceRegistrar.
func (r older) RegisterService(d *grpc.ServiceDesc, impl any) {
	d.Streams = slices.DeleteFunc(d.Streams, func(s grpc.StreamDesc) bool { return s.StreamName == "Delete" })
	r.ServiceRegistrar.RegisterService(d, impl)
}

// dial serves n on a connection in memory and returns a client of it, and a
// function that ends the server abruptly.
func dial(t *testing.T, n Node, l Limits, first time.Duration) (c *Client, kill func()) {
	t.Helper()
	return serve(t, func(srv *grpc.Server) { Register(srv, n, l) }, first)
}

func serve(t *testing.T, register func(*grpc.Server), first time.Duration) (c *Client, kill func()) {
	t.Helper()
	lis := bufconn.Listen(64 << 10)
	srv := grpc.NewServer(grpc.MaxRecvMsgSize(16 << 20))
	register(srv)
	var work sync.WaitGroup
	work.Go(func() { _ = srv.Serve(lis) })
	t.Cleanup(func() { srv.Stop(); work.Wait() })
	return client(t, lis, first), srv.Stop
}

func client(t *testing.T, lis *bufconn.Listener, first time.Duration) *Client {
	t.Helper()
	cc, err := grpc.NewClient("passthrough:///peer", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return lis.DialContext(ctx) }))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { cc.Close() })
	return NewClient(conn{cc}, nil, first)
}

func TestPutCarriesTheWholeNeedle(t *testing.T) {
	t.Parallel()
	var got *needle.Needle
	var onlyNew, hasDeadline bool
	var from volume.Epoch
	c, _ := dial(t, fakeNode{put: func(ctx context.Context, id volume.FileID, n *needle.Needle, createOnly bool, after volume.Epoch) (volume.PutResult, error) {
		got, onlyNew, from = n, createOnly, after
		got.Data = bytes.Clone(n.Data) // its frame is reused after the call
		_, hasDeadline = ctx.Deadline()
		return volume.PutResult{Unchanged: true, Checksum: 5, Size: int64(len(n.Data))}, nil
	}}, limits(256<<20), 0)
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	for _, size := range []int{0, 1, maxFrame - 1, maxFrame, maxFrame + 1, 5*maxFrame + 3} {
		want := &needle.Needle{
			Key: 7, Cookie: 9, Flags: needle.FlagName | needle.FlagMime, Data: bytes.Repeat([]byte("abc"), size)[:size], Name: []byte("a.txt"),
			Mime: []byte("text/plain"), Pairs: []byte(`{"A":"b"}`), Modified: 1700000000, TTL: volume.TTL{Count: 3, Unit: 2},
		}
		res, err := c.Put(ctx, peer, volume.FileID{Volume: 1, Key: 7, Cookie: 9}, want, true, 6)
		if err != nil {
			t.Fatalf("%d bytes: %v", size, err)
		}
		if !res.Unchanged || res.Checksum != 5 || res.Size != int64(size) || !onlyNew || !hasDeadline || from != 6 {
			t.Errorf("%d bytes: %+v, create-only %v, deadline %v, after %d", size, res, onlyNew, hasDeadline, from)
		}
		if !bytes.Equal(got.Data, want.Data) || got.Key != want.Key || got.Cookie != want.Cookie || got.Flags != want.Flags || string(got.Name) != "a.txt" ||
			string(got.Mime) != "text/plain" || string(got.Pairs) != string(want.Pairs) || got.Modified != want.Modified || got.TTL != want.TTL {
			t.Errorf("%d bytes: something was lost on the way", size)
		}
	}
}

func TestErrorsKeepTheirIdentity(t *testing.T) {
	t.Parallel()
	c, _ := dial(t, fakeNode{put: func(context.Context, volume.FileID, *needle.Needle, bool, volume.Epoch) (volume.PutResult, error) {
		return volume.PutResult{}, &volume.NotPrimaryError{Volume: 1, Primary: "x"}
	}}, limits(10), 0)
	ctx := context.Background()
	if _, err := c.Put(ctx, peer, volume.FileID{Volume: 1}, &needle.Needle{}, false, 0); !errors.Is(err, volume.ErrNotPrimary) {
		t.Errorf("put: %v", err)
	}
	if _, err := c.Put(ctx, peer, volume.FileID{Volume: 1}, &needle.Needle{Data: make([]byte, 3*maxFrame)}, false, 0); !errors.Is(err, volume.ErrTooLarge) {
		t.Errorf("put above the limit: %v", err)
	}
	if _, err := c.Delete(ctx, peer, volume.FileID{Volume: 1, Key: 404}, 0); !errors.Is(err, volume.ErrNotFound) {
		t.Errorf("delete: %v", err)
	}
	if _, err := c.Verify(ctx, peer, holders.VerifyRequest{Volume: 1, At: 5}); !errors.Is(err, volume.ErrNoVolume) {
		t.Errorf("verify: %v", err)
	}
}

func TestQuestionsAreAnswered(t *testing.T) {
	t.Parallel()
	c, _ := dial(t, fakeNode{}, limits(256<<20), 0)
	ctx := context.Background()
	if size, err := c.Delete(ctx, peer, volume.FileID{Volume: 1, Key: 12}, 0); err != nil || size != 12 {
		t.Errorf("delete: %d, %v", size, err)
	}
	if n, err := c.Confirm(ctx, peer, 2, 3, volume.Holder{}); err != nil || n != 203 {
		t.Errorf("confirm: %d, %v", n, err)
	}
	want := holders.Verification{Epoch: 3, Committed: 99, At: 50, Checksum: 7, Former: []store.Prefix{{Generation: 1, Length: 48, Checksum: 5}}}
	if v, err := c.Verify(ctx, peer, holders.VerifyRequest{Volume: 1, Copy: 2, At: 50}); err != nil || !reflect.DeepEqual(v, want) {
		t.Errorf("verify: %+v, %v", v, err)
	}
}

// A node of an older release, without the call, gets the deletions one by one.
func TestDeletionsAreSentTogetherOrOneByOne(t *testing.T) {
	t.Parallel()
	now, _ := dial(t, fakeNode{}, limits(256<<20), 0)
	before, _ := serve(t, func(srv *grpc.Server) { Register(older{srv}, fakeNode{}, limits(256<<20)) }, 0)
	d := volume.Deletions{Volume: 1, After: 3, Files: []volume.Deletion{{Key: 12, Cookie: 7}, {Key: 404, Cookie: 7}, {Key: 1 << 20, Cookie: 8}}}
	for _, c := range []struct {
		client *Client
		rule   volume.DeleteRule
		want   string
	}{
		{now, volume.DeleteOwn, "[{12 <nil>} {404 <nil>} {0 cookie does not match}]"},
		{now, volume.DeleteAny, "[{12 <nil>} {404 <nil>} {1048576 <nil>}]"},
		{before, volume.DeleteAny, "[{12 <nil>} {0 not found} {1048576 <nil>}]"},
	} {
		d.Rule = c.rule
		if got, err := c.client.DeleteMany(t.Context(), peer, d); err != nil || fmt.Sprint(got) != c.want {
			t.Errorf("rule %d: %v, %v, want %s", c.rule, got, err, c.want)
		}
	}
	for _, n := range []int{0, deletionsHeaderSize - 1, deletionsHeaderSize + 1} {
		if err := new(deletions).Unframe(make([]byte, n)); !errors.Is(err, volume.ErrBadRequest) {
			t.Errorf("deletions in %d bytes: %v", n, err)
		}
	}
	d.Volume = 404
	if _, err := now.DeleteMany(t.Context(), peer, d); !errors.Is(err, volume.ErrNotPrimary) {
		t.Errorf("at a node that does not lead: %v", err)
	}
}

func TestARecordIsFetchedWhole(t *testing.T) {
	t.Parallel()
	c, _ := dial(t, fakeNode{}, limits(4*maxFrame), 0)
	for _, n := range []int64{1, maxFrame, 3*maxFrame + 5} {
		b, err := c.Fetch(t.Context(), peer, 1, holders.RecordRef{Copy: 2, Generation: 9, Length: n})
		if err != nil || int64(len(b)) != n || b[n-1] != 9 {
			t.Errorf("%d of %d bytes: %v", len(b), n, err)
		}
	}
	if _, err := c.Fetch(t.Context(), peer, 1, holders.RecordRef{Length: 40}); !errors.Is(err, volume.ErrCorrupt) {
		t.Errorf("a damaged record: %v", err)
	}
	if _, err := c.Fetch(t.Context(), peer, 1, holders.RecordRef{Copy: 2, Length: 5 * maxFrame}); !errors.Is(err, volume.ErrTooLarge) {
		t.Errorf("a record over the limit: %v", err)
	}
}

// A frozen process keeps its sockets open. Here nobody accepts the connection.
func TestAWriteToAFrozenNodeWasCertainlyNotDone(t *testing.T) {
	t.Parallel()
	lis := bufconn.Listen(1 << 20)
	var work sync.WaitGroup
	work.Go(func() {
		for {
			c, err := lis.Accept()
			if err != nil {
				return
			}
			t.Cleanup(func() { c.Close() })
		}
	})
	t.Cleanup(func() { lis.Close(); work.Wait() })
	c := client(t, lis, 50*time.Millisecond)
	_, err := c.Put(context.Background(), peer, volume.FileID{Volume: 1}, &needle.Needle{Data: []byte("x")}, false, 0)
	if !errors.Is(err, volume.ErrUnavailable) || errors.Is(err, volume.ErrOutcomeUnknown) {
		t.Errorf("put: %v", err)
	}
	if _, err := c.Dial(context.Background(), peer); !errors.Is(err, volume.ErrUnavailable) {
		t.Errorf("dial: %v", err)
	}
	if _, err := c.Confirm(context.Background(), peer, 1, 1, volume.Holder{}); !errors.Is(err, volume.ErrUnavailable) {
		t.Errorf("confirm: %v", err)
	}
}

func TestAWriteThatWasTakenAndNotAnsweredIsUnknown(t *testing.T) {
	t.Parallel()
	taken := make(chan struct{}, 2)
	c, kill := dial(t, fakeNode{put: func(ctx context.Context, _ volume.FileID, _ *needle.Needle, _ bool, _ volume.Epoch) (volume.PutResult, error) {
		taken <- struct{}{}
		<-ctx.Done()
		return volume.PutResult{}, ctx.Err()
	}}, limits(256<<20), 0)
	put := func(ctx context.Context) error {
		_, err := c.Put(ctx, peer, volume.FileID{Volume: 1}, &needle.Needle{Data: []byte("x")}, false, 0)
		return err
	}
	ctx, cancel := context.WithCancel(context.Background())
	go func() { <-taken; cancel() }()
	if err := put(ctx); !errors.Is(err, volume.ErrOutcomeUnknown) {
		t.Errorf("put given up by the caller: %v", err)
	}
	go func() { <-taken; kill() }()
	if err := put(context.Background()); !errors.Is(err, volume.ErrOutcomeUnknown) {
		t.Errorf("put to a node that died: %v", err)
	}
}

// Send returns while gRPC still has the batch. Its memory must not be lent again before it was written out.
func TestLongBatchesArriveWholeAlthoughTheirMemoryIsReused(t *testing.T) {
	t.Parallel()
	const batches = 64
	content := func(seq uint64) []byte { return bytes.Repeat([]byte{byte(seq)}, maxFrame) }
	c, _ := dial(t, fakeNode{follow: func(_ context.Context, _ volume.ID, link replica.Link) error {
		for {
			m, err := link.Recv()
			if err != nil {
				return err
			}
			if m.Kind == replica.KindBatch && (*m.Memory() == nil || !bytes.Equal(m.Bytes, content(m.Seq))) {
				return fmt.Errorf("batch %d has other bytes, or is not in a frame", m.Seq)
			}
			(*m.Memory()).Release()
			if m.Seq == batches {
				return link.Send(&replica.Message{Kind: replica.KindAck})
			}
		}
	}}, limits(256<<20), 0)
	link, err := c.Dial(t.Context(), peer)
	if err != nil {
		t.Fatal(err)
	}
	defer link.Close()
	_ = link.Send(&replica.Message{Kind: replica.KindHello}) // if it fails, Recv says why
	for seq := uint64(1); seq <= batches; seq++ {
		m := &replica.Message{Kind: replica.KindBatch, Seq: seq}
		*m.Memory(), m.Bytes = needle.Borrow(maxFrame)
		copy(m.Bytes, content(seq))
		_ = link.Send(m)
	}
	if _, err := link.Recv(); err != nil {
		t.Error(err)
	}
}

func TestAStreamCarriesMessagesBothWaysUntilEitherSideCloses(t *testing.T) {
	t.Parallel()
	ended := make(chan error, 1)
	c, _ := dial(t, fakeNode{follow: func(ctx context.Context, id volume.ID, link replica.Link) error {
		for {
			m, err := link.Recv()
			if err != nil {
				ended <- err
				return err
			}
			if m.Kind == replica.KindBatch && string(m.Bytes) == "end" {
				link.Close()
				<-ctx.Done()
				ended <- ctx.Err()
				return ctx.Err()
			}
			if err := link.Send(&replica.Message{Kind: replica.KindAck, Stream: m.Stream, Seq: uint64(id), Durable: int64(len(m.Bytes))}); err != nil {
				return err
			}
		}
	}}, limits(256<<20), 0)
	open := func() replica.Link {
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		link, err := c.Dial(ctx, peer)
		cancel() // bounds only the opening
		if err != nil {
			t.Fatal(err)
		}
		hello := &replica.Message{Kind: replica.KindHello, Stream: 5, Entry: volume.Entry{Volume: 42}}
		if err := link.Send(hello); err != nil {
			t.Fatal(err)
		}
		if m, err := link.Recv(); err != nil || m.Kind != replica.KindAck || m.Seq != 42 {
			t.Fatalf("answer to hello: %+v, %v", m, err)
		}
		return link
	}
	link := open()
	if err := link.Send(&replica.Message{Kind: replica.KindBatch, Stream: 5, Bytes: bytes.Repeat([]byte("r"), maxFrame)}); err != nil {
		t.Fatal(err)
	}
	if m, err := link.Recv(); err != nil || m.Durable != maxFrame {
		t.Errorf("answer to a batch: %+v, %v", m, err)
	}
	link.Close()
	if _, err := link.Recv(); err == nil {
		t.Error("a closed link received")
	}
	if err := <-ended; err == nil {
		t.Error("the other side did not notice")
	}
	link = open()
	if err := link.Send(&replica.Message{Kind: replica.KindBatch, Bytes: []byte("end")}); err != nil {
		t.Fatal(err)
	}
	if err := <-ended; err == nil {
		t.Error("the follower's own Close did not end its context")
	}
	if _, err := link.Recv(); err == nil {
		t.Error("the primary did not notice that the follower closed")
	}
	link.Close()
}

func FuzzWriteFrame(f *testing.F) {
	head, data := (&writeFrame{Header: &writeHeader{Volume: 1, Key: 2, Size: 3}, Data: []byte("abc")}).Frame()
	f.Add(append(head, data...))
	f.Add([]byte{0, 0, 0, 0, 'x'})
	f.Add([]byte{255, 255, 255, 255})
	f.Fuzz(func(t *testing.T, b []byte) {
		var w writeFrame
		if w.Unframe(b) != nil {
			return
		}
		head, data := w.Frame()
		var again writeFrame
		if err := again.Unframe(append(head, data...)); err != nil || !bytes.Equal(again.Data, w.Data) || (again.Header == nil) != (w.Header == nil) {
			t.Errorf("%+v came back as %+v, %v", w, again, err)
		}
	})
}

// limits allows files of so many bytes, and any number of them.
func limits(file int64) Limits { return Limits{File: file, Uploads: membudget.NewUploads(0, 0)} }
