package server_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"weedd/volume"
)

// A primary dies after it has carried out a batch. The next one finds nothing left to do,
// and reports success.
func TestABatchOfDeletionsOutlivesThePrimary(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := start(t, "a", "b", "c")
		c.master.grow(1, spec001, "a", "b")
		c.open(1, 2)
		ids := []volume.FileID{fileID(1, 1), fileID(1, 2), fileID(1, 3)}
		for _, id := range ids {
			c.node("a").mustPut(t, id, "x")
		}
		c.frozen.Store(volume.NodeID("a"))
		done := make(chan []volume.Deleted, 1)
		go func() { done <- c.node("c").DeleteMany(context.Background(), ids, volume.DeleteAny) }()
		c.eventually("the batch is at a", func() bool { return c.held.Load() > 0 })
		c.master.change(1, func(e *volume.Entry) { e.Primary = "b" })
		for i, d := range <-done {
			if _, err := c.get("b", ids[i], false); d.Err != nil || !errors.Is(err, volume.ErrNotFound) {
				t.Errorf("file %d: %v; a read at the next primary: %v", i, d.Err, err)
			}
		}
	})
}
