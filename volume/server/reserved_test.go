package server_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"weedd/volume"
	"weedd/volume/needle"
)

var blobSpec = volume.Spec{Collection: volume.ReservedCollection("0123456789abcdef"), Placement: 1}

func (n *node) mustPutBlob(t *testing.T, id volume.FileID, data string) {
	t.Helper()
	if _, err := n.Put(volume.WithReservedAccess(t.Context()), id, file(id, data), false); err != nil {
		t.Fatalf("put %s at %s: %v", id, n.id, err)
	}
}

func (n *node) getBlob(id volume.FileID) (string, error) {
	got, err := n.GetBlob(volume.WithReservedAccess(context.Background()), id)
	if err != nil {
		return "", err
	}
	defer got.Release()
	return string(got.Data), nil
}

func (n *node) wantBlobAtOnce(t *testing.T, id volume.FileID, want string) {
	t.Helper()
	began := time.Now()
	if got, err := n.getBlob(id); err != nil || got != want || time.Since(began) > 0 {
		t.Errorf("blob %s at %s: %d bytes instead of %d after %v: %v", id, n.id, len(got), len(want), time.Since(began), err)
	}
}

func (n *node) wantNoBlob(t *testing.T, id volume.FileID) {
	t.Helper()
	if got, err := n.getBlob(id); !errors.Is(err, volume.ErrUnavailable) && !errors.As(err, new(*volume.ElsewhereError)) {
		t.Errorf("blob %s at %s: %d bytes, %v; want an error that is not final", id, n.id, len(got), err)
	}
}

func TestACopyThatIsBehindServesItsBlobs(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := start(t, "a", "b")
		c.master.grow(7, blobSpec, "a", "b")
		c.open(7, 2)
		c.node("a").mustPutBlob(t, fileID(7, 1), "older")
		fill(c.node("b").fs)
		c.node("a").mustPutBlob(t, fileID(7, 2), strings.Repeat("newer", 1000))
		c.open(7, 1)
		time.Sleep(time.Second)
		c.node("b").wantBlobAtOnce(t, fileID(7, 1), "older")
		c.node("b").wantNoBlob(t, fileID(7, 2))

		c.halt("a")
		c.halt("b")
		c.boot("b", c.node("b").fs)
		c.node("b").wantBlobAtOnce(t, fileID(7, 1), "older") // without the wait of rule R25
		c.node("b").wantNoBlob(t, fileID(7, 2))
	})
}

// The primary may acknowledge a write, and die before its follower learns that.
func TestAPendingBlobIsServedWithoutAPrimary(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := start(t, "a", "b")
		c.master.grow(7, blobSpec, "a", "b")
		c.open(7, 2)
		id, b, data := fileID(7, 1), c.node("b"), strings.Repeat("long", 1<<19)
		c.node("a").mustPutBlob(t, id, data)
		c.halt("a")
		v, _ := b.disk.Volume(7)
		if row, _ := v.Latest(id.Key); !row.Pending {
			t.Fatal("the follower has learned of the commit")
		}
		b.wantBlobAtOnce(t, id, data)
		b.wantNoBlob(t, volume.FileID{Volume: 7, Key: id.Key, Cookie: id.Cookie + 1})
	})
}

// truncatingReserver runs between the lookup of a record and its read.
type truncatingReserver func()

func (f truncatingReserver) Reserve(_ context.Context, n int64) error {
	if n > 0 {
		f()
	}
	return nil
}

func TestTheRecordInThePlaceOfATruncatedOneIsNotServed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := start(t, "a", "b")
		c.master.grow(7, blobSpec, "a", "b")
		c.open(7, 2)
		id, b := fileID(7, 1), c.node("b")
		c.node("a").mustPutBlob(t, id, "first")
		c.halt("a")
		v, _ := b.disk.Volume(7)
		replace := func() {
			other := file(fileID(7, 2), "other")
			other.AppendedAt = v.NextAppendTime(time.Now())
			record, err := needle.Append(nil, other)
			if err := errors.Join(err, v.Truncate(v.Committed()), v.Append(record)); err != nil {
				t.Error(err)
			}
		}
		ctx := context.WithValue(volume.WithReservedAccess(t.Context()), needle.ReserverKey{}, truncatingReserver(replace))
		if got, err := b.GetBlob(ctx, id); err == nil {
			t.Errorf("got %q", got.Data)
		}
	})
}

func TestNoBlobComesFromAnotherVolumeOrARestore(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := start(t, "a")
		a := c.node("a")
		c.master.grow(6, spec000, "a")
		c.master.grow(7, volume.Spec{Collection: blobSpec.Collection}, "a")
		c.open(6, 1)
		c.open(7, 1)
		a.mustPut(t, fileID(6, 1), "a file")
		a.mustPutBlob(t, fileID(7, 1), "a blob")
		c.master.change(7, func(e *volume.Entry) {
			e.State, e.Restoring = volume.StateReadOnly, &volume.Restoring{Log: volume.LogPrefix{End: 1 << 20}}
		})
		time.Sleep(time.Second)
		for _, id := range []volume.ID{6, 7, 8} {
			a.wantNoBlob(t, fileID(id, 1))
		}
	})
}

func TestBlobsAreReadFromShardsOfOneEncoding(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := start(t, "a", "b", "c")
		w, b, data := &shardWorld{cluster: c, id: 7}, c.node("b"), strings.Repeat("blob", 10_000)
		c.master.grow(7, blobSpec, "a", "b", "c")
		c.open(7, 3)
		for key := 1; key <= 6; key++ {
			c.node("a").mustPutBlob(t, fileID(7, key), data)
		}
		c.master.change(7, func(e *volume.Entry) { e.State = volume.StateFull })
		w.code()
		w.shed()
		c.halt("a")
		c.master.change(7, func(e *volume.Entry) { e.InSync, e.Joining = e.InSync[:1], e.InSync[1:] })
		time.Sleep(time.Second)
		for key := 1; key <= 6; key++ {
			if got, err := b.getBlob(fileID(7, key)); err != nil || got != data {
				t.Errorf("blob %d: %d bytes, %v", key, len(got), err)
			}
		}

		c.master.change(7, func(e *volume.Entry) { e.Generation++; e.Epoch++ }) // it was rewritten and coded again
		time.Sleep(time.Second)
		for key := 1; key <= 6; key++ {
			b.wantNoBlob(t, fileID(7, key))
		}
	})
}
