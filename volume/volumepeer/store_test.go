package volumepeer

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	"weedd/volume"
	"weedd/volume/needle"
)

var errOdd = errors.New("an error without a code")

// putter stores everything but some keys.
type putter func(ctx context.Context, key volume.Key) error

func (p putter) node() fakeNode {
	return fakeNode{put: func(ctx context.Context, id volume.FileID, n *needle.Needle, createOnly bool, after volume.Epoch) (volume.PutResult, error) {
		if !createOnly || after != 0 || id.Volume != 3 || n.Key != id.Key || n.Cookie != id.Cookie || string(n.Name) != "a" || n.Flags != needle.FlagName {
			return volume.PutResult{}, volume.ErrBadRequest
		}
		return volume.PutResult{Unchanged: id.Key%2 == 1, Checksum: needle.Checksum(n.Data), Size: int64(id.Key), AloneIn: volume.Epoch(id.Key % 3)}, p(ctx, id.Key)
	}}
}

func putNew(ctx context.Context, c *Client, key volume.Key) (volume.PutResult, error) {
	n := &needle.Needle{Key: key, Cookie: 9, Flags: needle.FlagName, Name: []byte("a"), Data: bytes.Repeat([]byte{byte(key)}, int(key))}
	return c.Put(ctx, peer, volume.FileID{Volume: 3, Key: key, Cookie: 9}, n, true, 0)
}

// state puts files until what is true of the Store to the peer.
func state(t *testing.T, c *Client, what func(s *storeStream) bool) {
	t.Helper()
	for s := c.storeStreamTo(peer.ID); t.Context().Err() == nil; time.Sleep(time.Millisecond) {
		if _, err := putNew(t.Context(), c, 2); err != nil {
			t.Fatal(err)
		}
		s.mu.Lock()
		is := what(s)
		s.mu.Unlock()
		if is {
			return
		}
	}
}

func isOpen(s *storeStream) bool { return s.stream != nil }

// Each of the files that share a stream gets its own answer.
func TestSmallNewFilesShareAStream(t *testing.T) {
	t.Parallel()
	errs := map[volume.Key]error{404: volume.ErrNoSpace, 405: &volume.NotPrimaryError{Volume: 3}, 406: errOdd}
	c, _ := dial(t, putter(func(_ context.Context, key volume.Key) error { return errs[key] }).node(), limits(500), 0)
	state(t, c, isOpen)
	wants := map[volume.Key]error{404: volume.ErrNoSpace, 405: volume.ErrNotPrimary, 406: volume.ErrOutcomeUnknown, 501: volume.ErrTooLarge}
	var work sync.WaitGroup
	for key := volume.Key(1); key < 502; key += 5 {
		for key := range map[volume.Key]bool{key: true, 404: true, 405: true, 406: true, 501: true} {
			work.Go(func() {
				res, err := putNew(t.Context(), c, key)
				want := volume.PutResult{Unchanged: key%2 == 1, Checksum: needle.Checksum(bytes.Repeat([]byte{byte(key)}, int(key))), Size: int64(key), AloneIn: volume.Epoch(key % 3)}
				if !errors.Is(err, wants[key]) || wants[key] == nil && res != want {
					t.Errorf("file %d: %+v, %v; want %+v, %v", key, res, err, want, wants[key])
				}
			})
		}
	}
	work.Wait()
	if s := c.storeStreamTo(peer.ID); s.lastNumber-readsAloneIn < 300 {
		t.Errorf("%d files went by the stream", s.lastNumber-readsAloneIn)
	}
}

func TestASenderBefore050GetsTheResponseThatItCanRead(t *testing.T) {
	t.Parallel()
	response := newFileResponse{number: 7, put: volume.PutResult{AloneIn: 3}}
	if b, _ := response.Frame(); len(b) != 21 {
		t.Errorf("it gets %d bytes", len(b))
	}
}

func TestANewFileWithoutAnAnswerIsUnknown(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		taken := make(chan struct{}, 1)
		const first = 50 * time.Millisecond
		c, kill := dial(t, putter(func(ctx context.Context, key volume.Key) error {
			if key == 2 {
				return nil
			}
			taken <- struct{}{}
			<-ctx.Done()
			return ctx.Err()
		}).node(), limits(256<<20), first)
		state(t, c, isOpen)
		ctx, cancel := context.WithTimeout(t.Context(), 2*first)
		defer cancel()
		if _, err := putNew(ctx, c, 1); !errors.Is(err, volume.ErrOutcomeUnknown) {
			t.Errorf("given up by the caller: %v", err)
		}
		<-taken
		state(t, c, func(s *storeStream) bool { return s.stream == nil }) // it was silent for too long
		c.storeStreamTo(peer.ID).retryAt = time.Time{}
		state(t, c, isOpen)
		go func() { <-taken; kill() }()
		if _, err := putNew(t.Context(), c, 1); !errors.Is(err, volume.ErrOutcomeUnknown) {
			t.Errorf("the node died: %v", err)
		}
	})
}

// A build that does not know Store gets each file with a Write of its own.
func TestNewFilesGoToOlderBuilds(t *testing.T) {
	t.Parallel()
	c, _ := serve(t, func(srv *grpc.Server) {
		Register(without{srv, "Store"}, putter(func(context.Context, volume.Key) error { return nil }).node(), limits(256<<20))
	}, 0)
	state(t, c, func(s *storeStream) bool { return time.Until(s.retryAt) > upgradeAfter/2 })
}

// without registers all streams but one.
type without struct {
	*grpc.Server
	stream string
}

func (w without) RegisterService(d *grpc.ServiceDesc, impl any) {
	d.Streams = slices.DeleteFunc(d.Streams, func(s grpc.StreamDesc) bool { return s.StreamName == w.stream })
	w.Server.RegisterService(d, impl)
}

func FuzzNewFile(f *testing.F) {
	file, err := encodeNewFile(3, &needle.Needle{Key: 1, Data: []byte("abc")})
	if err != nil {
		f.Fatal(err)
	}
	f.Add(file.bytes)
	for _, a := range []newFileResponse{{number: 1}, {number: 2, put: volume.PutResult{Unchanged: true, Checksum: 5, Size: 6}}, {number: 3, err: volume.ErrNoSpace}, {err: errOdd}} {
		b, _ := a.Frame()
		f.Add(b)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		var file newFile
		if file.Unframe(b) == nil {
			if n, err := file.needle(); err == nil {
				again, err := encodeNewFile(file.volume(), n)
				if err != nil || len(again.bytes) != len(b) {
					t.Errorf("%+v came back as %d bytes, %v", n, len(again.bytes), err)
				}
			}
		}
		var a, again newFileResponse
		if a.Unframe(b) != nil {
			return
		}
		sent, _ := a.Frame()
		if err := again.Unframe(sent); err != nil || again.number != a.number || again.put != a.put || (again.err == nil) != (a.err == nil) {
			t.Errorf("%+v came back as %+v, %v", a, again, err)
		}
	})
}
