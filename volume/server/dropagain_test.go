package server_test

import (
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"weedd/volume"
)

func (c *cluster) dropWarnings() int {
	return strings.Count(c.node("c").log.String(), `level=WARN msg="cannot drop a copy yet"`)
}

// repeat sends the orders again every ten seconds, as the leader does.
func (c *cluster) repeat(during time.Duration) {
	for ; during > 0; during -= 10 * time.Second {
		c.master.mu.Lock()
		c.master.notifyLocked()
		c.master.mu.Unlock()
		time.Sleep(10 * time.Second)
	}
}

// In a move the order arrives before the other copies have entered its epoch.
func TestAnEarlyDropIsRetriedSoonAndQuietly(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, d := surplus(t)
		d.Epoch++
		c.master.order("c", d)
		time.Sleep(10 * time.Millisecond)
		c.master.change(1, func(e *volume.Entry) { e.Epoch++ })
		time.Sleep(500 * time.Millisecond)
		if _, there := c.node("c").Copy(1); there || c.dropWarnings() > 0 {
			t.Errorf("the copy is there: %v; %d warnings", there, c.dropWarnings())
		}
	})
}

func TestADropThatKeepsFailing(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		repeated time.Duration
		warnings int
	}{
		"is forgotten if the leader does not repeat it": {},
		"causes a warning if the leader repeats it":     {40 * time.Second, 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				c, d := surplus(t)
				d.Remaining = d.Remaining[:1]
				var attempts atomic.Int64
				c.verify.Store(func() { attempts.Add(1) })
				c.master.order("c", d)
				c.repeat(tc.repeated)
				time.Sleep(30 * time.Second)
				before := attempts.Load()
				time.Sleep(20 * time.Second)
				if n := attempts.Load(); n != before || n < 5 || n > 15 || c.dropWarnings() != tc.warnings {
					t.Errorf("%d attempts, then %d; %d warnings", before, n, c.dropWarnings())
				}
			})
		})
	}
}

func TestADropEndsWhenItsCopyIsListedAgain(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, d := surplus(t)
		d.Remaining = d.Remaining[:1]
		c.master.order("c", d)
		c.repeat(20 * time.Second)
		c.master.mu.Lock()
		c.master.notifyLocked()
		c.master.mu.Unlock()
		synctest.Wait()
		c.master.mu.Lock()
		clear(c.master.drops)
		c.master.mu.Unlock()
		c.master.change(1, func(e *volume.Entry) { e.Joining = []volume.Holder{{Node: "c", Copy: d.Copy}} })
		time.Sleep(25 * time.Second)
		if n := c.dropWarnings(); n > 0 {
			t.Errorf("%d warnings", n)
		}
	})
}
