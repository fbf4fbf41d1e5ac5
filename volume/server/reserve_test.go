package server_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"

	"weedd/volume"
	"weedd/volume/needle"
)

// refusing is a context without memory for reads, which notes how much was asked for.
type refusing struct {
	context.Context
	asked int64
}

func (r *refusing) Value(key any) any {
	if key == (needle.ReserverKey{}) {
		return r
	}
	return r.Context.Value(key)
}

func (r *refusing) Reserve(_ context.Context, n int64) error {
	r.asked = n
	return volume.ErrBusy
}

// A read asks for its memory first. A large file takes one piece, whatever it contains.
func TestAReadReservesItsMemoryFirst(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := start(t, "a")
		c.master.grow(1, spec000, "a")
		c.open(1, 1)
		for i, f := range []struct {
			size  int
			flags needle.Flags
			want  int64
		}{{100_000, 0, 128 << 10}, {1 << 21, needle.FlagGzip, needle.LongPiece}, {1 << 21, needle.FlagManifest, needle.LongPiece}} {
			id := fileID(1, i+1)
			n := file(id, strings.Repeat("x", f.size))
			n.Flags |= f.flags
			if _, err := c.node("a").Put(t.Context(), id, n, false); err != nil {
				t.Fatal(err)
			}
			ctx := &refusing{Context: t.Context()}
			if _, err := c.node("a").Get(ctx, id, false); !errors.Is(err, volume.ErrBusy) || ctx.asked != f.want {
				t.Errorf("%+v: %d bytes were asked for: %v", f, ctx.asked, err)
			}
			got, err := c.node("a").Get(t.Context(), id, false)
			if err != nil || got.Memory() > f.want {
				t.Fatalf("%+v: it takes more, or %v", f, err)
			}
			got.Release()
		}
	})
}
