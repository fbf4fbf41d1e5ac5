package server_test

import (
	"testing"
	"testing/synctest"

	"weedd/volume"
)

// A node reports its copies before it has their entries, and after `weedd recover` it gets
// none until it has reported. A copy in shards is healthy all the same.
func TestACopyInShardsIsHealthyBeforeItHasAnEntry(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := start(t, "a", "b", "c")
		w := inShards(t, c, "a", "b", "c")
		w.code()
		w.shed()
		for _, n := range []volume.NodeID{"a", "b", "c"} {
			c.halt(n)
		}
		c.master.mu.Lock()
		clear(c.master.entries)
		c.master.mu.Unlock()

		b := c.boot("b", c.node("b").fs)
		for _, when := range []string{"at the start", "after the first orders"} {
			if r, _ := b.Copy(w.id); r.State != volume.CopyHealthy || r.Reason != "" || r.Shards.Here == 0 {
				t.Errorf("%s the copy is %s (%s), with the shards %v", when, r.State, r.Reason, volume.ShardNumbers(r.Shards.Here))
			}
			synctest.Wait()
		}
	})
}
