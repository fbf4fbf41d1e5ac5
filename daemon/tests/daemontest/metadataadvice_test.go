package daemontest_test

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"weedd/cluster"
	"weedd/daemon/tests/daemontest"
	"weedd/daemon/tests/warnings"
)

// followLossAdvice runs the commands of a problem in the order in which it names them.
func (h *s3BackupHost) followLossAdvice(is string, says ...string) {
	h.t.Helper()
	d := s3Desk{h.c}
	p := d.AwaitProblemOfType(is)
	if out := d.await(wholeLine, 0, says...); strings.Contains(out, "healthy") {
		h.t.Errorf("the loss is open:\n%s", out)
	}
	for _, command := range regexp.MustCompile(`weedd (s3 key remove \w+|restore DIR s3://|s3 salvage --bucket \w+)`).FindAllStringSubmatch(p.First, -1) {
		h.run(0, strings.Replace(command[1], "DIR", "/b", 1)+" --master "+h.node().Self.MasterHTTP)
	}
	d.await(strings.Replace(p.Command, "collection delete", "collection delete --yes", 1), 0)
	d.await(wholeLine, 0, "  healthy")
}

// wantSalvaged checks an object that weedd s3 salvage has copied.
func (h *s3BackupHost) wantSalvaged(target, want string) {
	h.t.Helper()
	h.run(0, "s3 key set app --read salvaged --master "+h.node().Self.MasterHTTP)
	h.wantObject("/salvaged"+target, want)
}

// saveMetadata copies the metadata of a master that does not run. The result puts it back.
func saveMetadata(t *testing.T, n *daemontest.Node) (restore func()) {
	dir, saved := filepath.Join(n.Config.Data, "names"), filepath.Join(daemontest.TempDir(t), "saved")
	if err := os.CopyFS(saved, os.DirFS(dir)); err != nil {
		t.Fatal(err)
	}
	return func() {
		if err := errors.Join(os.RemoveAll(dir), os.Rename(saved, dir)); err != nil {
			t.Fatal(err)
		}
	}
}

func awaitMetadataLeader(t *testing.T, c *daemontest.Cluster, n *daemontest.Node) {
	c.Await("the metadata has a leader", func() error { _, err := listBuckets(t, n); return err })
}

// Rule N15. One master's metadata is rolled back, and that master elects a leader with one that was behind.
func TestMetadataThatARestoredMasterHasLostIsReportedAndSpared(t *testing.T) {
	t.Parallel()
	for _, sameTerm := range []bool{false, true} {
		daemontest.Run(t, func(t *testing.T) {
			h := newS3BackupHost(t, 3, twoCopies)
			c := h.c
			c.Expect(warnings.MetadataLost...)
			c.Expect("metadata of S3 has stopped")
			restored, lagging, intact := c.Nodes[0], c.Nodes[1], c.Nodes[2]
			revoked := c.AddS3Key("revoked")
			h.s3("PUT", "/photos/early", "early")
			h.run(0, h.backupLine())
			backedUp := time.Now()
			store := c.AwaitMetadata().Store

			if sameTerm { // each side elects a leader once after the snapshot
				killNodes(c.Nodes...)
			}
			restored.Kill()
			restore := saveMetadata(t, restored)
			restored.Start()
			if sameTerm {
				intact.Start()
			} else {
				c.AwaitMetadata()
				lagging.Kill()
			}
			c.Await("an upload", func() error {
				if status, answer, err := restored.S3(h.key, "PUT", "/photos/late", []byte("late")); status != http.StatusOK {
					return fmt.Errorf("%d %s, %v", status, answer, err)
				}
				return nil
			})
			h.run(0, "s3 key remove revoked --master "+restored.Self.MasterHTTP)
			killNodes(intact, restored)
			restore()
			startNodes(restored, lagging)
			awaitMetadataLeader(t, c, restored)
			createBucket(t, restored, "newer")
			intact.Start()

			d := s3Desk{c}
			d.AwaitProblemOfType("names-dropped")
			v, _ := c.View()
			if losses := v.S3.Losses(); len(losses) != 1 || !losses[0].Follows(store, backedUp) || losses[0].Follows(store, time.Now()) {
				t.Errorf("%+v", losses)
			}
			if s := h.summary(); s.Spared == 0 {
				t.Errorf("nothing is spared, and lifecycle rules go on: %+v", s)
			}
			d.await("weedd s3 check", 0, "spared")
			if aside := metadataFiles(intact, "*/member.damaged-*/raft.db"); len(aside) != 1 {
				t.Errorf("set aside: %q", aside)
			}
			if status, _, _ := intact.S3(revoked, "GET", "/", nil); status != http.StatusOK {
				t.Errorf("the masters differ: the removed key gets %d", status)
			}
			h.followLossAdvice("names-dropped", "metadata is lost", `uploaded object`, `"photos/late"`, `work again as before: ["revoked"]`)
			h.wantSalvaged("/photos/late", "late")
			if status, _, _ := intact.S3(revoked, "GET", "/", nil); status != http.StatusForbidden {
				t.Errorf("the removed key gets %d", status)
			}
		})
	}
}

// A sole master has one object in a backup and a newer one. Whatever befalls its metadata, the status leads to both.
func TestTheAdviceForLostMetadataBringsTheObjectsBack(t *testing.T) {
	t.Parallel()
	zeroFirstPages := func(t *testing.T, n *daemontest.Node) {
		changeMetadataLog(t, n, func(b []byte) []byte { clear(b[:16<<10]); return b })
	}
	for _, c := range []struct {
		name           string
		harm           func(*testing.T, *daemontest.Node)
		drops, problem string
	}{
		{"an entry before the uploads is damaged", func(t *testing.T, n *daemontest.Node) { damageMetadataLog(t, n, "secret-of-other") },
			`of which 1 cannot be read, with 2 uploaded objects (the first: "photos/saved")`, "names-dropped"},
		{"the log has lost its first pages", zeroFirstPages, "without buckets", "s3-left-over"},
	} {
		t.Run(c.name, func(t *testing.T) {
			daemontest.Run(t, func(t *testing.T) {
				h := newS3BackupHost(t, 1)
				h.c.Expect(warnings.MetadataLost...)
				n := h.node()
				h.c.AddS3Key("other")
				h.s3("PUT", "/photos/saved", "saved")
				h.run(0, h.backupLine())
				h.s3("PUT", "/photos/newer", "newer")
				typeRecover(t, n, "--names", 2, "in use by another weedd")
				n.Stop()
				c.harm(t, n)
				n.Start()
				advice := h.c.AwaitProblemOfType("names-lost").First
				flags := regexp.MustCompile(`weedd recover ([- a-z]+) --yes`).FindStringSubmatch(advice)[1]
				n.Stop()
				typeRecover(t, n, flags, 2, "nothing was changed", c.drops)
				typeRecover(t, n, flags+" --yes", 0, c.drops)
				n.Start()
				h.followLossAdvice(c.problem, "metadata is lost", "DIR has the backup of")
				h.wantObject("/photos/saved", "saved")
				h.wantSalvaged("/photos/newer", "newer")
			})
		})
	}
}

func TestTheAdviceAfterATakeoverBringsTheObjectsBack(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		h := newS3BackupHost(t, 1)
		h.c.Expect(warnings.StateLost...)
		n := h.node()
		h.s3("PUT", "/photos/saved", "saved")
		h.run(0, h.backupLine())
		h.s3("PUT", "/photos/newer", "newer")
		n.Stop()
		loseDirs(t, n, "raft", "names")
		n.Start()
		h.c.Await("the volumes are taken over", func() error {
			out, err := h.c.TryOperate(cluster.Operation{TakeOver: &cluster.TakeOver{}})
			if err == nil && !out.TakeOver.Done {
				err = fmt.Errorf("%+v", *out.TakeOver)
			}
			return err
		})
		h.followLossAdvice("s3-left-over", "metadata is lost")
		h.wantObject("/photos/saved", "saved")
		h.wantSalvaged("/photos/newer", "newer")
	})
}

// The intact master has the later term, and wins the election when it returns. So the two others stop, and
// what they have taken meanwhile is the loss.
func TestMetadataOfTwoMastersThatLoseAnElectionIsReported(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		h := newS3BackupHost(t, 3, twoCopies)
		c, d := h.c, s3Desk{h.c}
		c.Expect(warnings.MetadataLost...)
		c.Expect("metadata of S3 has stopped")
		restored, lagging, intact := c.Nodes[0], c.Nodes[1], c.Nodes[2]
		c.AwaitMetadata()
		killNodes(c.Nodes...)
		restore := saveMetadata(t, restored)
		for i := range 4 {
			startNodes(restored, intact)
			awaitMetadataLeader(t, c, restored)
			createBucket(t, restored, fmt.Sprint("kept-", i))
			killNodes(restored, intact)
		}
		restore()
		startNodes(restored, lagging)
		awaitMetadataLeader(t, c, restored)
		createBucket(t, restored, "dropped")
		restored.Kill()
		intact.Start()
		c.Await("the second master stops", func() error {
			if !strings.Contains(lagging.Log(), "the leader lacks") {
				return errors.New("it runs")
			}
			return nil
		})
		restored.Start()
		d.await("weedd status", 1, "stop "+intact.Self.MasterHTTP+", and run weedd recover --names --yes")
		intact.Stop()
		typeRecover(t, intact, "--names --yes", 0)
		intact.Start()
		d.await(wholeLine, 0, "metadata is lost", "1 change of keys, buckets")
		wantBuckets(t, c, "kept-0", "kept-1", "kept-2", "kept-3", "photos")
	})
}
