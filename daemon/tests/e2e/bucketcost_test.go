//go:build e2e

package e2e

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
	"time"

	"filippo.io/age"

	"weedd/volume/base/testkit"
)

var bucketRounds = flag.Int("bucket.rounds", 3, "how often TestBucketCosts measures large objects")

const gnuTime = "/usr/bin/time"

// cost is what one command has taken.
type cost struct {
	wall                  time.Duration
	command, node, server time.Duration // of processor
	memory, spool         int64         // the most
}

func (c cost) String() string {
	return fmt.Sprintf("%.2f s; processor: command %.2f s, node %.2f s, server %.2f s; %d MiB, spool %d MiB",
		c.wall.Seconds(), c.command.Seconds(), c.node.Seconds(), c.server.Seconds(), c.memory>>20, c.spool>>20)
}

// measure runs a command against the node.
func (s s3Server) measure(server s3Server, args ...string) (c cost) {
	if _, err := os.Stat(gnuTime); err != nil {
		notChecked(s.T, "the costs of a backup in a bucket: GNU time is not installed")
	}
	syscall.Sync() // the command before must not leave its writes to this one
	cmd, done := s.command(append(args, "--master", s.node.master())...), make(chan struct{})
	var watching sync.WaitGroup
	watching.Go(func() {
		for tick := time.Tick(50 * time.Millisecond); ; {
			select {
			case <-tick:
				c.spool = max(c.spool, s.spooled())
			case <-done:
				return
			}
		}
	})
	defer watching.Wait()
	defer close(done)
	report := filepath.Join(s.TempDir(), "memory") // a child's own figure begins at the peak of this process
	cmd.Path, cmd.Args = gnuTime, append([]string{"time", "-f", "%M", "-o", report}, cmd.Args...)
	began, nodeBefore, serverBefore := time.Now(), must(s.process.CPU())(s.T), must(server.process.CPU())(s.T)
	s.run(0, cmd)
	c.node, c.server = must(s.process.CPU())(s.T)-nodeBefore, must(server.process.CPU())(s.T)-serverBefore
	c.wall, c.command = time.Since(began), cmd.ProcessState.UserTime()+cmd.ProcessState.SystemTime()
	must(fmt.Sscan(string(must(os.ReadFile(report))(s.T)), &c.memory))(s.T)
	c.memory <<= 10
	if c.memory > 256<<20 {
		s.Errorf("weedd %v has taken %d MiB", args, c.memory>>20)
	}
	return c
}

// TestBucketCosts is run by hand. It counts requests, and prints the speeds of a directory and of a bucket, which
// take turns. E2E_BUCKET_SERVER is weedd, MinIO or Garage.
func TestBucketCosts(t *testing.T) {
	binary := testkit.Build(t, "weedd/daemon/weedd")
	for _, c := range []struct {
		name   string
		set    objectSet
		rounds int
		flags  []string
	}{
		{"few", objectSet{0, 100, 4 << 10}, 1, nil},
		{"small", objectSet{0, 100_000, 4 << 10}, 1, []string{"--age-key", tempFile(t, must(age.GenerateHybridIdentity())(t).String())}},
		{"large", objectSet{0, 32, 16 << 20}, *bucketRounds, nil},
	} {
		t.Run(c.name, func(t *testing.T) {
			target := bucketServers[cmp.Or(os.Getenv("E2E_BUCKET_SERVER"), "weedd")](t, binary)
			old := startWeedd(t, binary, true, "WEEDD_VOLUME_REPAIR_RATE=0B")
			must(old.request("PUT", "/photos", nil))(t)
			old.store(c.set)
			counted, proxy := target.behindProxy()
			measure := func(s s3Server, args ...string) cost { return s.measure(target, append(args, c.flags...)...) }
			for round := range c.rounds {
				dir, path := filepath.Join(t.TempDir(), "backup"), fmt.Sprint("/backups/", round)
				compare := func(what string, inDir, inBucket cost) {
					t.Logf("%s: %.2f of the speed\n\tdirectory %v\n\tbucket    %v", what, inDir.wall.Seconds()/inBucket.wall.Seconds(), inDir, inBucket)
				}
				compare("backup", measure(old, "backup", dir), measure(old, "backup", target.url+path))

				proxy.Inject(nil)
				compare("no changes", measure(old, "backup", dir), measure(old, "backup", counted.url+path))
				t.Log(proxy.Requests(), "requests")
				if proxy.Requests() > 20 {
					t.Error("that is too many")
				}

				restore := func(place string) cost {
					fresh := startWeedd(t, binary, false)
					defer os.RemoveAll(fresh.node.data)
					defer stop(t, fresh.node)
					defer fresh.compare(objectSet{0, 1 + c.set.count/50, c.set.size})
					return measure(fresh, "restore", place)
				}
				if c.set.size > 1<<20 { // the proxy would slow it down
					compare("restore", restore(dir), restore(target.url+path))
					continue
				}
				proxy.Inject(nil)
				compare("restore", restore(dir), restore(counted.url+path))
				t.Log(proxy.Requests(), "requests")
				if proxy.Requests() > 20+c.set.count/20 {
					t.Error("that is too many")
				}
			}
		})
	}
}
