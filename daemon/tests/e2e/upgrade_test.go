//go:build e2e

package e2e

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"weedd/cluster"
	"weedd/daemon/cli/probe"
	"weedd/daemon/s3/metadata"
	"weedd/volume/base/testkit"
)

// buildRelease builds a released program from this repository, beside this build's binary, unless it is there.
// It uses today's versions of the modules, because the releases name a version of raft that is not approved. The build
// yields to the daemons of other tests.
func buildRelease(t *testing.T, release, binary string) string {
	t.Helper()
	if releases := cluster.EarlierReleases(); release != releases[len(releases)-1].Name {
		skipBuildIfShort(t)
	}
	program := binary + "-" + release
	if exists(program) {
		return program
	}
	if out, err := exec.Command("git", "cat-file", "-e", release+"^{commit}").CombinedOutput(); err != nil {
		t.Skipf("commit %s, a release, is not in this clone: %s", release, out)
	}
	script := `cd "$(git rev-parse --show-toplevel)" && git archive "$1" | tar -x -C "$2" && cp go.mod go.sum "$2" && cd "$2" && nice go build -ldflags=-s -o "$3" ./daemon/weedd`
	if out, err := exec.Command("bash", "-o", "pipefail", "-c", script, "-", release, t.TempDir(), program).CombinedOutput(); err != nil {
		t.Fatalf("build %s: %v\n%s", release, err, out)
	}
	return program
}

func skipBuildIfShort(t *testing.T) {
	t.Helper()
	if testing.Short() {
		t.Skip("it compiles another program, which takes minutes; make nightly runs it")
	}
}

// newConnections returns a client that uses each connection only once. A release that stops
// closes the persistent connections that remain, and a request sent at that very moment is lost.
func newConnections() *http.Client {
	return &http.Client{Transport: closedIsRefused{&http.Transport{DisableKeepAlives: true}}}
}

// closedIsRefused treats a new connection that ends without an answer as a refused one. A release
// that closes its port ends the connections whose first request it has not begun.
type closedIsRefused struct{ http.RoundTripper }

func (t closedIsRefused) RoundTrip(r *http.Request) (*http.Response, error) {
	resp, err := t.RoundTripper.RoundTrip(r)
	if wasClosed(err) {
		err = fmt.Errorf("%w: %w", syscall.ECONNREFUSED, err)
	}
	return resp, err
}

// wasClosed reports whether the server closed the connection instead of answering. The client sees a
// reset if its request had arrived, and else the end of the stream, before or after it began to send.
func wasClosed(err error) bool {
	return errors.Is(err, syscall.ECONNRESET) || errors.Is(err, io.EOF) ||
		err != nil && strings.Contains(err.Error(), "server closed idle connection") // net/http does not export it
}

// keptConnections returns a client for so many planned stops of this build. Each may lose one
// request, which is sent just as the port or its idle connection is closed. No handler has seen that
// request, so it counts as refused.
func keptConnections(stops int32) func() *http.Client {
	return func() *http.Client {
		t := &fewLosses{Transport: &http.Transport{MaxIdleConnsPerHost: 256}}
		t.left.Store(stops)
		return &http.Client{Transport: t}
	}
}

type fewLosses struct {
	*http.Transport
	left atomic.Int32
}

func (t *fewLosses) RoundTrip(r *http.Request) (*http.Response, error) {
	resp, err := t.Transport.RoundTrip(r)
	if wasClosed(err) && t.left.Add(-1) >= 0 {
		err = errors.Join(err, syscall.ECONNREFUSED)
	}
	return resp, err
}

// upgrading tries every release, all at once.
func upgrading(t *testing.T, binary string) {
	var all sync.WaitGroup
	defer all.Wait()
	for _, release := range cluster.EarlierReleases() {
		all.Go(func() { t.Run(release.Number, func(t *testing.T) { upgradingFrom(t, release, binary) }) })
	}
}

// trashSuggestion is in the note that the status of an upgraded store has for a week.
const trashSuggestion = "can now keep deleted objects in a trash"

// upgradingFrom replaces the program on one node after another, under load at all three:
// first by this build, then by the released one again. One volume is in shards, if the release
// knows them. If it knows S3, that is under load too, and each build restores a backup of the other.
// If it knows encryption and targets, the store has them.
func upgradingFrom(t *testing.T, release cluster.Release, binary string) {
	released := buildRelease(t, release.Name, binary)
	nodes := threeHosts(t, released)
	for _, n := range nodes {
		n.Log = n.logs.ReleaseSource(n.addr + " with " + release.Number)
	}
	// The releases log errors of raft at every election, and the others miss them at every planned stop.
	nodes[0].logs.Expect("raft: ", "a master does not answer")
	opt := probe.Options{Masters: []string{nodes[0].master(), nodes[1].master(), nodes[2].master()}, MoveOn: true, Replication: "001",
		Steady: time.Second, For: time.Second, Recover: wholeWithin, Progress: func(step string) { t.Log(step) }}
	var objects *releasedObjects
	ports := int32(1) // that a stop closes under load
	if release.Protocol >= metadata.FirstVersion {
		objects = storeObjects(t, release, nodes)
		opt.S3 = &probe.S3Options{Key: objects.key, Bucket: "chaos", Rate: 10}
		objects.restoreWith(t, binary)
		ports++
	} else {
		for _, n := range nodes {
			n.start()
		}
		awaitReady(t, nodes[:]...)
	}
	files := filled(t, nodes[0], 1, 256<<10)
	if release.Protocol > 1 {
		testkit.Await(t, "weedd code takes the volume", func() error {
			id, _, _ := strings.Cut(slices.Min(slices.Collect(maps.Keys(files))), ",")
			if code, _, said := tool(t, released, "code", "--master", nodes[0].master(), id); code != 0 {
				return errors.New(said)
			}
			return nil
		})
		awaitCoded(t, nodes[0], 1, nodes[:])
	}
	var reports []*probe.Report
	for _, to := range []struct{ name, binary string }{{"upgrade", binary}, {"back", released}} {
		for i, n := range nodes {
			n.binary = to.binary
			nextLog := n.logs.ReleaseSource
			if to.binary == binary {
				nextLog = n.logs.Source
			}
			opt.Client = keptConnections(ports)
			if to.binary == binary { // a release stops
				opt.Client = newConnections
			}
			reports = append(reports, probed(t, opt, probe.Fault{
				Name:   fmt.Sprintf("%s of node %d", to.name, i+1),
				Inject: func(ctx context.Context) error { return stopped(ctx, n) },
				Heal: func(ctx context.Context) error {
					n.Log = nextLog(n.addr + " after the step " + to.name)
					return started(ctx, n)
				},
			}))
			awaitReady(t, n) // the probe has not waited for a node that holds no copy
			serves(t, n, nodes)
			if objects != nil {
				objects.addVersion(t, n, []int{1000, 5 << 20}[i%2]) // the long one has padded records, and takes a bypass between new nodes
				objects.check(t, n)
			}
			if objects != nil && to.binary == binary && i == 0 { // the refusals must also leave a downgrade possible
				isRefused(t, n, "upgrade", "finalize", "--yes")
				if release.Protocol < sealingVersion {
					isRefused(t, n, nodes[2].master()+" runs a release without encryption", "s3", "encryption", "use")
				}
			}
			for fid, want := range files {
				status, b, err := request(http.MethodGet, "http://"+n.volume()+"/"+fid)
				if err != nil || !bytes.Equal(b, want) {
					t.Errorf("%s of node %d: %s, which the release stored: %d, %v", to.name, i+1, fid, status, err)
				}
			}
		}
		if to.binary == binary {
			if objects != nil {
				objects.cutAndBackUp(t, binary, nodes[0])
				objects.restoreWith(t, released)
				succeeds(t, released, "backup", objects.backups, "--master", nodes[0].master())
				succeeds(t, released, "backup", "prune", objects.backups, "--keep-last", "2")
				objects.cutAndBackUp(t, binary, nodes[0])
			}
			if objects != nil && release.Protocol < sealingVersion {
				refusesEncryptedBackup(t, released, binary, nodes[0])
				isRefused(t, nodes[0], "weedd finalize", "s3", "watch", "released")
			}
			if oldest := awaitWhole(t, nodes[0], trashSuggestion).Oldest; oldest.Protocol == 0 || oldest.Protocol > release.Protocol {
				t.Fatalf("nothing new was used, but the oldest release is %s", oldest)
			}
		}
	}
	show(t, reports)
	if objects != nil && release.Protocol >= sealingVersion {
		objects.awaitTargets(t, nodes[0])
	}
	if objects != nil && release.Protocol < cluster.JournalVersion {
		finalizing(t, nodes, binary, objects)
	}
	excused := []string{trashSuggestion}
	if release.Number == "0.2.0" { // limit 26
		excused = append(excused, "/aside/cold0_")
	}
	v := awaitWhole(t, nodes[0], excused...)
	stop(t, nodes[:]...)
	v.Volumes = slices.DeleteFunc(v.Volumes, func(v cluster.ViewVolume) bool { return v.Entry.Coding != nil })
	compareCopies(t, v, nodes)
}

// isRefused runs a command of n's program at n, which must fail and say a text.
func isRefused(t *testing.T, n *node, text string, args ...string) {
	t.Helper()
	if code, _, said := tool(t, n.binary, append(args, "--master", n.master())...); code != exitError || !strings.Contains(said, text) {
		t.Errorf("weedd %s: exit code %d, want a refusal with %q\n%s", strings.Join(args, " "), code, text, said)
	}
}

// finalizing upgrades the nodes once more, and rules out a downgrade. Only then do the masters begin their journals.
func finalizing(t *testing.T, nodes [3]*node, binary string, objects *releasedObjects) {
	hasJournal := func(n *node) bool {
		found, _ := filepath.Glob(filepath.Join(n.data, "names", "*", "member", "journal"))
		return len(found) > 0
	}
	for _, n := range nodes {
		stop(t, n)
		n.binary, n.Log = binary, n.logs.Source(n.addr+" after its second upgrade")
		n.start()
		awaitReady(t, n)
	}
	awaitWhole(t, nodes[0], trashSuggestion)
	if _, status, _ := tool(t, binary, "status", "--master", nodes[0].master()); !strings.Contains(status, "weedd finalize") || slices.ContainsFunc(nodes[:], hasJournal) {
		t.Fatalf("a master has a journal before weedd finalize, or the status does not name that:\n%s", status)
	}
	succeeds(t, binary, "finalize", "--yes", "--master", nodes[0].master())
	var lastBucket string
	added := 0
	testkit.AwaitTrue(t, "each master has a journal", func() bool { // it begins with the first write after its master has heard of that
		added++
		lastBucket = fmt.Sprint("final-", added)
		succeeds(t, binary, "s3", "bucket", "add", lastBucket, "--master", nodes[0].master())
		return !slices.ContainsFunc(nodes[:], func(n *node) bool { return !hasJournal(n) })
	})
	stop(t, nodes[:]...)
	for _, n := range nodes {
		n.start()
	}
	awaitReady(t, nodes[:]...)
	for _, n := range nodes {
		objects.check(t, n)
	}
	if _, buckets, _ := tool(t, binary, "s3", "bucket", "list", "--master", nodes[0].master()); !strings.Contains(buckets, lastBucket) {
		t.Errorf("the bucket that was in the journals is gone:\n%s", buckets)
	}
}
