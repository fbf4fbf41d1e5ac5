package daemontest_test

import (
	"bytes"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"weedd/cluster"
	"weedd/daemon/config"
	"weedd/daemon/s3/access/signature"
	"weedd/daemon/tests/daemontest"
)

// hostsWith returns how many nodes have data in a volume.
func hostsWith(c *daemontest.Cluster, data []byte) (hosts int) {
	for _, n := range c.Nodes {
		if slices.ContainsFunc(daemontest.Glob("*.dat", n), func(path string) bool {
			log, _ := os.ReadFile(path) // a volume that has gone has nothing
			return bytes.Contains(log, data)
		}) {
			hosts++
		}
	}
	return hosts
}

func mustPut(t *testing.T, n *daemontest.Node, key signature.Signer, target, body string) {
	t.Helper()
	if status, answer, err := n.S3(key, http.MethodPut, target, []byte(body)); status != http.StatusOK {
		t.Fatalf("PUT %s: %d %s %v", target, status, answer, err)
	}
}

func wantLoneWrites(t *testing.T, n *daemontest.Node, want float64) {
	t.Helper()
	if got, err := metric(n, "weedd_lone_writes_total"); err != nil || got != want {
		t.Errorf("%v lone writes, not %v: %v", got, want, err)
	}
}

// Each host stalls in turn, so the stall hits a follower, a primary and both leaders.
func TestAnUploadDuringAStallIsOnTwoHosts(t *testing.T) {
	for stalled := range 3 {
		t.Run(fmt.Sprint(stalled), func(t *testing.T) {
			daemontest.Run(t, func(t *testing.T) {
				c := daemontest.Start(t, 3, daemontest.WithS3, twoCopies)
				gateway, key := c.Nodes[(stalled+1)%3], c.AddS3Key("app")
				mustPut(t, gateway, key, "/open", "")
				mustPut(t, gateway, key, "/open/first", "the first object")
				gateway.MustSubmit("", []byte("the first file"))
				c.AwaitWhole()
				uploads := map[string]func(data []byte) error{
					"file": func(data []byte) error { _, err := gateway.Submit("", data); return err },
					"object": func(data []byte) error {
						if status, answer, err := gateway.S3(key, http.MethodPut, "/open/new", data); status != http.StatusOK {
							return fmt.Errorf("%d %s %v", status, answer, err)
						}
						return nil
					},
				}
				c.Nodes[stalled].Freeze()
				var running sync.WaitGroup
				for i := range 10 {
					for kind, upload := range uploads {
						running.Go(func() {
							time.Sleep(time.Duration(i) * 300 * time.Millisecond)
							began, data := time.Now(), fmt.Appendf(nil, "%s %d of the stall", kind, i)
							err := upload(data)
							if hosts := hostsWith(c, data); err != nil || hosts < 2 || time.Since(began) > 5*time.Second {
								t.Errorf("%s is on %d hosts after %v: %v", data, hosts, time.Since(began), err)
							}
						})
					}
				}
				running.Wait()
				wantLoneWrites(t, gateway, 0)
			})
		})
	}
}

func TestWithOneOfTwoHostsDownWritesAreCountedOrRefused(t *testing.T) {
	daemontest.Run(t, func(t *testing.T) {
		c := daemontest.New(t)
		left := c.Add(1, daemontest.WithS3, twoCopies)
		other := c.Add(1, func(_ int, cfg *config.Config) { cfg.Roles = cluster.RoleVolume })
		c.AwaitReady()
		c.AwaitReported()
		key := c.AddS3Key("app")
		mustPut(t, left, key, "/open", "")
		mustPut(t, left, key, "/open/first", "before")
		fid := left.MustSubmit("", []byte("before"))
		c.AwaitWhole()

		other.Kill()
		left.MustSubmit("", []byte("a lone file"))
		mustPut(t, left, key, "/open/lone", "a lone object")
		left.Overwrite(fid, []byte("under a fixed id"))
		wantLoneWrites(t, left, 3)
		c.AwaitProblem("that counts them", func(p cluster.ViewProblem) bool { return strings.Contains(p.What, "3 writes with only one copy") })

		left.Reload(func(cfg *config.Config) { cfg.Master.RequireTwoCopies = true })
		c.Await("/submit is refused", func() error {
			if _, err := left.Submit("", []byte("refused")); err == nil || !strings.Contains(err.Error(), "503") {
				return fmt.Errorf("it says %v", err)
			}
			return nil
		})
		if status, answer, err := left.S3(key, http.MethodPut, "/open/new", []byte("refused")); status != http.StatusServiceUnavailable {
			t.Errorf("S3 answers %d %s %v", status, answer, err)
		}
		left.Overwrite(fid, []byte("a fixed id is not refused"))

		before, err := c.View()
		if err != nil {
			t.Fatal(err)
		}
		other.Start()
		left.AwaitSubmit("", []byte("afterwards"))
		view := c.AwaitWhole()
		warns := slices.ContainsFunc(view.Problems, func(p cluster.ViewProblem) bool { return p.Type == "lone-writes" })
		if warns || hostsWith(c, []byte("a lone object")) != 2 || len(view.Volumes) != len(before.Volumes) {
			t.Errorf("%d volumes, and %d before; problems: %+v", len(view.Volumes), len(before.Volumes), view.Problems)
		}
	})
}
