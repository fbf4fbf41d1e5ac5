package daemontest_test

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"weedd/daemon/config"
	"weedd/daemon/tests/daemontest"
	"weedd/daemon/tests/warnings"
)

// It follows "From one host to three" in OPERATE.md, and the advice of the status. The new hosts forget [s3] at first.
func TestAStoreGrowsFromOneHostToThree(t *testing.T) {
	page, err := os.ReadFile("../../docs/guide/OPERATE.md")
	if err != nil {
		t.Fatal(err)
	}
	_, procedure, _ := strings.Cut(string(page), "### From one host to three")
	wait := regexp.MustCompile("weedd status --whole[^`]*").FindString(procedure)
	runParallel(t, func(t *testing.T) {
		h := newS3BackupHost(t, 1)
		d, first := s3Desk{h.c}, h.c.Nodes[0]
		files := map[string][]byte{}
		write := func(when string) {
			for _, query := range []string{"", "collection=docs"} {
				fid, err := h.node().Submit(query, []byte(when))
				if err != nil {
					t.Fatalf("upload %s: %v", when, err)
				}
				files[fid] = []byte(when)
			}
			h.s3("PUT", "/photos/"+when, when)
		}
		awaitNoProblem := func() {
			d.Await("nothing depends on one host", func() error {
				if exit, out := d.try(wait); exit != 0 || !strings.Contains(out, isHealthy) || strings.Contains(out, "problems:") {
					return fmt.Errorf("exit code %d:\n%s", exit, out)
				}
				return nil
			})
		}
		write("before")
		awaitNoProblem()

		newHost := func(i int, c *config.Config) { backupSettings(i, c); twoCopies(i, c) }
		h.c.Add(3, newHost)
		d.await("weedd status", 0, "one host down would stop S3", "one host down would make files and objects of S3 unreadable")
		h.c.AwaitMetadata()
		h.c.Add(3, newHost)
		h.c.AwaitMetadata()
		write("meanwhile")
		d.AwaitProblemOfType("s3-port-on-one-host")
		twoCopies(0, &first.Config)
		first.Config.Master.Expect, first.Config.Gossip.Join = 3, []string{h.c.Nodes[1].Self.Gossip}
		for i, n := range h.c.Nodes {
			d.await(wait, 0)
			n.Stop()
			daemontest.WithS3(i, &n.Config)
			n.Start()
		}
		d.await(wait, 0)
		for command := range strings.SplitSeq(d.AwaitProblemOfType("single-copies").Command, " && ") {
			d.await(strings.ReplaceAll(command, "'", ""), 0)
		}
		awaitNoProblem()

		h.c.Expect(warnings.Unreachable...)
		first.Kill()
		write("after")
		readAll(t, h.c, files)
		for _, when := range []string{"before", "meanwhile", "after"} {
			h.wantObject("/photos/"+when, when)
			h.s3("DELETE", "/photos/"+when, "")
		}
	})
}
