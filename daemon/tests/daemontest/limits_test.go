package daemontest_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"weedd/cluster"
	"weedd/daemon/config"
	"weedd/daemon/tests/daemontest"
)

// Limits that change live also apply to writes that one node passes on to another.
func TestLimitsChangeLive(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		c := daemontest.New(t)
		const size = 100_000
		small := func(_ int, cfg *config.Config) { cfg.Limits.FileSize = size / 2 }
		front := c.Add(1, small)
		holder := c.Add(1, small, func(_ int, cfg *config.Config) { cfg.Roles = cluster.RoleVolume })
		c.AwaitReady()
		c.AwaitReported()
		var fid string
		c.Await("a volume of the second node is used", func() error {
			status, body, err := front.Master("GET", "/dir/assign?dataNode="+holder.Self.VolumeHTTP)
			if err != nil || status != 200 {
				return errors.Join(err, errors.New(string(body)))
			}
			fid = strings.Split(string(body), `"`)[3]
			return nil
		})
		write := func(want int) {
			t.Helper()
			if status, body, err := front.Do("PUT", "/"+fid, make([]byte, size)); err != nil || status != want {
				t.Fatalf("%d %s %v, want %d", status, body, err, want)
			}
		}
		write(413)
		for _, n := range c.Nodes {
			n.Reload(func(cfg *config.Config) { cfg.Limits.FileSize, cfg.Limits.Hold = 2*size, 300*time.Millisecond })
		}
		write(201)
		holder.Kill()
		time.Sleep(100 * time.Millisecond) // a write sent before the reset arrives has an unknown outcome
		began := time.Now()
		write(503)
		if took := time.Since(began); took >= 10*time.Second { // the default
			t.Errorf("held for %s", took)
		}
	})
}
