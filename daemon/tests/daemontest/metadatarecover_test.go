package daemontest_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"weedd/cluster"
	"weedd/daemon"
	"weedd/daemon/cli"
	"weedd/daemon/s3/access/signature"
	"weedd/daemon/tests/daemontest"
	"weedd/daemon/tests/warnings"
)

// typeRecover runs weedd recover on the host of a node. It must exit with wantExit, and print all the texts.
func typeRecover(t *testing.T, n *daemontest.Node, flags string, wantExit int, says ...string) string {
	t.Helper()
	file := filepath.Join(daemontest.TempDir(t), "weedd.toml")
	host, _, _ := strings.Cut(n.Self.MasterHTTP, ":")
	text := fmt.Sprintf("data = %q\naddress = %q\nroles = [\"master\"]\n[master]\n[internal]\nport = %d\n", n.Config.Data, host, n.Config.Internal.Port)
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	out := daemontest.Command(t.Context(), cli.Env{}, append([]string{"recover", "--config", file}, strings.Fields(flags)...)...)
	if err := out.Want(wantExit, says...); err != nil {
		t.Fatalf("weedd recover %s: %v", flags, err)
	}
	return out.Text()
}

func TestTheFlagsOfRecoverForTheMetadata(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		c := daemontest.Start(t, 1, daemontest.WithS3)
		n := c.Nodes[0]
		createBucket(t, n, "first")
		founded := c.AwaitMetadata()
		n.Stop()
		typeRecover(t, n, "--names", 2, "metadata of S3; add --yes")
		typeRecover(t, n, "--names --empty-names", 2, "add --yes")
		typeRecover(t, n, "--names --yes --without 10.0.0.1", 2, "--names leaves alone")
		if out := typeRecover(t, n, "--names --yes", 0, "store "+founded.Store, "start the daemon"); strings.Contains(out, "the only master") {
			t.Errorf("the catalog was recovered too:\n%s", out)
		}
		n.Start()
		wantBuckets(t, c, "first")
		n.Stop()
		var done daemon.Recovered
		out := typeRecover(t, n, "--names --empty-names --yes --json", 0)
		if err := json.Unmarshal([]byte(out), &done); err != nil || done.Recovered != nil || !done.Metadata.Emptied || len(done.Metadata.Aside) != 1 {
			t.Errorf("%v:\n%s", err, out)
		}
		typeRecover(t, n, "--names --yes", 1, "has no readable metadata", "--empty-names")
		typeRecover(t, n, "--names --empty-names --yes", 0, "S3 begins again")
		n.Start()
		wantBuckets(t, c)
	})
}

func TestTheStatusAdvisesFinishingAnInterruptedRecovery(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		c := daemontest.Start(t, 3, daemontest.WithS3, fewVolumes)
		c.Expect(warnings.StateLost...)
		n := c.Nodes[0]
		createBucket(t, n, "first")
		c.AwaitMetadata()
		killNodes(c.Nodes...)
		typeRecover(t, n, "--yes", 0)
		done, _ := filepath.Glob(filepath.Join(n.Config.Data, "names", "*.recovered"))
		if err := os.Rename(done[0], strings.TrimSuffix(done[0], "ed")+"ing"); err != nil {
			t.Fatal(err)
		}
		n.Start()
		c.Await("the status advises the recovery", func() error {
			out := c.Weedd("status --master " + n.Self.MasterHTTP)
			if strings.Contains(out.Text(), "--empty-names") {
				t.Fatalf("it advises giving the metadata up:\n%s", out.Text())
			}
			return out.Want(1, "a recovery of the metadata was interrupted", "weedd recover --names --yes")
		})
		n.Stop()
		typeRecover(t, n, "--names --yes", 0)
		n.Start()
		wantBuckets(t, c, "first")
	})
}

// One master misses a bucket, and then another loses its metadata. The first is recovered by mistake.
func TestRecoveredMetadataDoesNotReplaceNewerMetadata(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		c := daemontest.Start(t, 3, daemontest.WithS3)
		c.Expect(warnings.RaftStateLost...)
		c.Expect("recovered metadata of S3 is not used")
		c.AwaitMetadata()
		lagging, newest, lost := c.Nodes[0], c.Nodes[1], c.Nodes[2]
		lagging.Kill()
		createBucket(t, newest, "missed")
		lost.Kill()
		loseDirs(t, lost, "names")
		lost.Start()
		awaitMetadataPhase(c, lost, cluster.NamesOpen, "no leader", "stop "+newest.Self.MasterHTTP)
		for range 4 { // a repetition does not make the metadata look newer
			recoverNode(t, lagging, daemon.RecoverOptions{MetadataOnly: true})
		}
		lagging.Start()
		c.Await("the recovery is refused", func() error {
			if says := "master " + newest.Self.MasterHTTP + " has newer metadata"; !strings.Contains(lagging.Log(), says) {
				return fmt.Errorf("the log does not say %q", says)
			}
			return nil
		})
		awaitMetadataPhase(c, lagging, cluster.NamesOpen, "stop "+newest.Self.MasterHTTP)
		newest.Stop()
		recoverNode(t, newest, daemon.RecoverOptions{MetadataOnly: true})
		newest.Start()
		c.AwaitMetadata()
		wantBuckets(t, c, "missed")
	})
}

// Only an operator can give the other masters their section.
func TestS3SaysAtOnceThatItWaitsForAnOperator(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		d := s3Desk{daemontest.Start(t, 3)}
		first, last := d.Nodes[0], d.Nodes[2]
		for i, n := range d.Nodes[:2] {
			n.Stop()
			daemontest.WithS3(i, &n.Config)
			n.Start()
			d.AwaitReady()
		}
		for _, limit := range []time.Duration{20 * time.Second, time.Second} { // the cause is new, and then it is not
			began := time.Now()
			exit, out := d.try("weedd s3 key add app")
			if exit == 0 || !strings.Contains(out, "configuration of "+last.Self.MasterHTTP) || time.Since(began) > limit {
				t.Errorf("exit code %d after %v:\n%s", exit, time.Since(began), out)
			}
		}
		began := time.Now()
		status, answer, err := first.S3(signature.Signer{AccessKey: "AKapp", Secret: "secret"}, "GET", "/", nil)
		if status != http.StatusServiceUnavailable || time.Since(began) > time.Second {
			t.Errorf("%d %s, %v after %v", status, answer, err, time.Since(began))
		}

		last.Stop() // the rolling restart goes on, and is slow
		awaitMetadataPhase(d.Cluster, first, cluster.NamesWaiting, "start "+last.Self.MasterHTTP)
		time.Sleep(8 * time.Second)
		added := make(chan string)
		go func() { _, out := d.try("weedd s3 key add app"); added <- out }()
		time.Sleep(12 * time.Second)
		daemontest.WithS3(2, &last.Config)
		last.Start()
		if out := <-added; !strings.Contains(out, "AWS_SECRET_ACCESS_KEY=") {
			t.Errorf("during the restart:\n%s", out)
		}
	})
}
