package daemontest_test

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"weedd/cluster"
	"weedd/daemon"
	"weedd/daemon/config"
	"weedd/daemon/tests/daemontest"
	"weedd/daemon/tests/warnings"
	"weedd/volume"
)

// s3Desk types commands as an operator does.
type s3Desk struct{ *daemontest.Cluster }

func (d s3Desk) try(line string) (exit int, out string) {
	o := d.Weedd(strings.TrimPrefix(line, "weedd ") + " --master " + d.Running()[0].Self.MasterHTTP)
	return o.Exit, o.Text()
}

// await repeats a command until it has that exit code, and prints all the texts.
func (d s3Desk) await(line string, wantExit int, texts ...string) (out string) {
	d.T.Helper()
	d.Await(fmt.Sprintf("%s exits with %d and prints %q", line, wantExit, texts), func() error {
		var exit int
		exit, out = d.try(line)
		if exit != wantExit || !hasAll(out, texts) {
			return fmt.Errorf("exit code %d:\n%s", exit, out)
		}
		return nil
	})
	return out
}

func hasAll(text string, parts []string) bool {
	return !slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(text, part) })
}

func (d s3Desk) awaitPage(n *daemontest.Node, path string, texts ...string) {
	d.T.Helper()
	d.Await(fmt.Sprintf("%s has %q", path, texts), func() error {
		if _, body, err := n.Master(http.MethodGet, path); !hasAll(string(body), texts) {
			return fmt.Errorf("it has not: %v", err)
		}
		return nil
	})
}

const (
	isHealthy = "  healthy\n"
	wholeLine = "weedd status --whole"
)

// S3 is turned on by a rolling restart, used, and hurt by one disk. Then its metadata loses its majority.
func TestOperatorsSeeTheLifeOfS3(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		d := s3Desk{daemontest.Start(t, 3, fewVolumes)}
		left, others := d.Nodes[0], d.Nodes[1:]
		if out := d.await(wholeLine, 0, isHealthy); strings.Contains(out, "S3") {
			t.Errorf("without S3:\n%s", out)
		}
		for i, n := range d.Nodes {
			n.Stop()
			daemontest.WithS3(i, &n.Config)
			n.Start()
			if i < 2 {
				d.await(wholeLine, 0, "S3 is not served, 1 warning", "→ add it to the configuration of "+d.Nodes[i+1].Self.MasterHTTP)
			}
		}
		d.await(wholeLine, 0, isHealthy, "3 of 3 masters up to date", left.Self.S3HTTP)

		created := d.await("weedd s3 key add app", 0, "AWS_SECRET_ACCESS_KEY=")
		d.await("weedd s3 bucket add photos --owner app", 0)
		putPublicObject(t, d.Cluster, left, "open")
		requestObject(t, d.Cluster, left, "PUT", "open", "replaced")
		collection := volume.ReservedCollection(left.MetadataState().Store)
		d.await("weedd status", 0, "1 in 2 buckets, 8 B; 9 B in the trash; 0 B of deleted data", collection+" (S3)", "would make objects of S3 unreadable")
		d.await(d.AwaitProblemOfType("single-copies").Command, 0)
		d.awaitPage(left, "/", "<dt>Objects</dt><dd>1 in 2 buckets", collection+` <span class="soft">(S3)</span>`)
		d.awaitPage(left, "/metrics", "weedd_names_served 1\n", "weedd_names_members_current 3\n")
		awaitStory(d.Cluster, d.Nodes, "are creating the metadata of S3", "The metadata of S3 is ready", "now leads the metadata of S3", left.Self.MasterHTTP+" now votes",
			`S3 key "app" was added, and may create buckets by 1`, `Bucket "photos" was created with the owner "app" and the ACL private by 1`)
		_, secret, _ := strings.Cut(created, "AWS_SECRET_ACCESS_KEY=")
		if events := d.await("weedd events", 0, "was added"); strings.Contains(events, strings.Trim(strings.Fields(secret)[0], "'")) {
			t.Errorf("the events have the secret:\n%s", events)
		}

		d.Expect("metadata of S3 has stopped")
		d.Expect(warnings.RaftStateLost...)
		breakMetadata := func(n *daemontest.Node) {
			n.Kill()
			loseDirs(t, n, "names")
			if err := os.WriteFile(filepath.Join(n.Config.Data, "names"), nil, 0o600); err != nil {
				t.Fatal(err)
			}
			n.Start()
		}
		breakMetadata(others[0])
		d.await("weedd status", 1, others[0].Self.MasterHTTP+" has stopped keeping the metadata of S3", "not a directory", "2 of 3 masters up to date")
		loseDirs(t, others[0], "names")
		d.await(wholeLine, 0, isHealthy, "3 of 3 masters up to date")

		killNodes(others...)
		d.await("weedd status --timeout 1s", 2, "no master leads", "not served: the metadata has no leader")
		for _, n := range others {
			loseDirs(t, n, "names")
		}
		startNodes(others...)
		d.await("weedd status", 1, "S3 is not served: the metadata has no leader", "stop "+left.Self.MasterHTTP+", and run weedd recover --names")
		others[1].Freeze()
		began := time.Now()
		for i := range 2 { // rule N11
			if _, _, err := d.Nodes[i].Master(http.MethodGet, "/cluster/known"); err != nil || time.Since(began) > time.Second {
				t.Errorf("the view waits for a frozen master: %v after %v", err, time.Since(began))
			}
		}
		others[1].Thaw()
		left.Stop()
		recoverNode(t, left, daemon.RecoverOptions{MetadataOnly: true})
		left.Start()
		d.await(d.AwaitProblemOfType("sweep-spares").Command, 0)
		d.await(wholeLine, 0, isHealthy)
		awaitStory(d.Cluster, d.Nodes, "The metadata of S3 was recovered from", "The cleanup of S3 may delete")
	})
}

// A node is ready before its metadata has a leader (rule N11), and the status learns of that leader later still.
func TestARestartIsNotReportedAsAnOutageOfS3(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		d := s3Desk{daemontest.Start(t, 1, daemontest.WithS3, fewVolumes)}
		d.await(wholeLine, 0, isHealthy)
		d.Nodes[0].Stop()
		d.Nodes[0].Start()
		d.AwaitReady()
		d.Await("the status is healthy", func() error {
			_, out := d.try("weedd status")
			if strings.Contains(out, "not served") {
				t.Fatalf("the node is ready:\n%s", out)
			}
			if !strings.Contains(out, isHealthy) {
				return errors.New(out)
			}
			return nil
		})
	})
}

func TestTheAdviceForLostMetadataWorks(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		d := s3Desk{daemontest.Start(t, 1, daemontest.WithS3, fewVolumes)}
		n := d.Nodes[0]
		putPublicObject(t, d.Cluster, n, "open")
		n.Stop()
		loseDirs(t, n, "names")
		n.Start()
		d.await("weedd status", 1, "not served: all copies of the metadata are lost", "weedd recover --names --empty-names")
		d.awaitPage(n, "/", "Buckets and objects cannot be used.")
		n.Stop()
		recoverNode(t, n, daemon.RecoverOptions{MetadataOnly: true, EmptyMetadata: true})
		n.Start()
		leftover := d.AwaitProblemOfType("s3-left-over")
		d.await("weedd status", 0, "(earlier S3)")
		d.await(leftover.Command+" --yes", 0)
		d.Await("the problem ends", func() error {
			if _, out := d.try("weedd status"); strings.Contains(out, "problems:") {
				return errors.New(out)
			}
			return nil
		})
		awaitStory(d.Cluster, d.Nodes, "The metadata of S3 was given up")
	})
}

func TestStatusShowsGarbageThatStaysAndATimeThatIsAhead(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		d := s3Desk{daemontest.Start(t, 1, daemontest.WithS3, fewVolumes, func(_ int, cfg *config.Config) { cfg.S3.GarbageAfter = 5 * time.Second })}
		n := d.Nodes[0]
		putPublicObject(t, d.Cluster, n, "open")
		var ids []volume.ID
		for _, v := range d.AwaitWhole().Volumes {
			ids = append(ids, v.Entry.Volume)
		}
		d.Operate(cluster.Operation{ReadOnly: &cluster.ReadOnly{Volumes: ids}})
		requestObject(t, d.Cluster, n, "PUT", "open", "replaced")
		d.Skip(7 * time.Hour)
		d.await("weedd status", 0, "still take space, 7 h after it should have been freed", "make the volumes writable", "read-only")
		d.Operate(cluster.Operation{ReadOnly: &cluster.ReadOnly{Volumes: ids, Undo: true}})
		time.Sleep(time.Minute) // longer than the first pause after a failure
		d.await("weedd status", 0, isHealthy, "0 B of deleted data")

		d.Skip(-time.Hour)
		d.AwaitProblemOfType("names-time-ahead")
		d.Skip(time.Hour)
		d.await("weedd status", 0, isHealthy)
		d.Skip(-time.Hour)
		d.await(d.AwaitProblemOfType("names-time-ahead").Command, 0, "the store's time went back by")
		d.await("weedd status", 0, isHealthy)
	})
}
