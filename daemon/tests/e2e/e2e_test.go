//go:build e2e

package e2e

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"weedd/cluster"
	"weedd/daemon/client"
	"weedd/daemon/tests/warnings"
	"weedd/volume"
	"weedd/volume/base/testkit"
)

// These tests run the real program as an operator does: built, started three times from
// the three host files in configs/, killed, stopped, and started again. Each node has its
// own loopback address, so that even the ports are those in the files.
//
// A warning or an error in a daemon's log fails a test, unless the test names it for one of
// its faults.
//
// E2E_TREE names the directory to upload, $(go env GOROOT)/src by default.

const wholeWithin = 90 * time.Second

// hosts are the addresses in configs/.
var hosts = [3]string{"192.168.100.117", "192.168.100.172", "192.168.100.2"}

// node is one daemon.
type node struct {
	testkit.Process // start sets its command and environment

	t      *testing.T
	logs   *testkit.Log // of its cluster
	binary string
	addr   string
	ports  [2]string // of master and volume server; "" for a role that it does not have
	config string
	data   string

	env   []string // in addition to the test's own
	under []string // a command that starts the daemon; nil for none
	typed string   // command for a shell in data, in place of "weedd run"
}

// usual are the ports in the files in configs/.
var usual = [2]string{"9333", "8080"}

func (n *node) master() string { return n.addr + ":" + n.ports[0] }
func (n *node) volume() string { return n.addr + ":" + n.ports[1] }

// endpoint returns where a load reaches the node.
func (n *node) endpoint() testkit.Endpoint {
	return testkit.Endpoint{Submit: "http://" + n.master() + "/submit", Files: "http://" + n.volume() + "/"}
}

func endpoints(nodes []*node) (all []testkit.Endpoint) {
	for _, n := range nodes {
		all = append(all, n.endpoint())
	}
	return all
}

// newLog returns the log of a cluster whose data is in a temporary directory.
func newLog(t *testing.T) *testkit.Log {
	logs := testkit.NewLog(t)
	logs.Expect(warnings.TemporaryState...)
	logs.Expect(warnings.BusyMachine...)
	logs.Expect(warnings.OpenFilePorts...)
	return logs
}

// TestE2E builds the program once for all tests.
func TestE2E(t *testing.T) {
	binary := "weedd"
	if !alone() {
		binary = testkit.Build(t, "weedd/daemon/weedd")
	}
	run := func(name string, test func(*testing.T, string)) {
		t.Run(name, func(t *testing.T) { test(t, binary) })
	}
	// This one waits a minute for an alert, beside the others.
	var background sync.WaitGroup
	defer background.Wait()
	background.Go(func() { run("Prometheus tells that a node died, and nothing else", alerting) })

	// These wait for most of their time, and count failures. They run together.
	var waiting sync.WaitGroup
	waiting.Go(func() { run("no fault of one process costs a request", faults) })
	waiting.Go(func() { run("an upgrade costs no request, nor going back", upgrading) })
	waiting.Go(func() { run("a proxy that is installed by hand hides restarts", proxiesByHand) })
	waiting.Go(func() { run("no fault of one disk costs a request", diskFaults) })
	run("mistakes are refused at start", mistakes)
	run("a page signs as the commands do", pageSigner)
	run("systemd is told what it waits for", systemd)
	waiting.Wait()

	// These measure, or need all processors. They run one at a time.
	run("one node takes the first upload within two seconds, and bears a burst", firstUpload)
	run("copies that are made cost no request", copying)
	run("a node that joins takes its share", sharing)
	run("an upload outlives the leader", uploadOutlivesLeader)
	run("clients of S3 are served", s3Clients)
	run("the console, with a large folder", largeFolder)
	run("the advice of a host with disks works as printed", advice)
	run("the build for other systems keeps files and objects through kill -9", portableBuild)
	run("go install builds what make builds", goInstall)

	// These call t.Parallel, and run last.
	run("volumes go into shards, and outlive a host there", coding)
	run("disks of one host are replaced, added, removed and swapped", severalDisks)
	run("a store of 0.4.0 is converted, and then survives a disk", converting)
	run("a store of 0.5.0 grows to six disks, and then survives any two", survivingTwo)
	run("a host with disks is upgraded, and goes back", upgradingDisks)
	run("the disks of 0.5.0 open whole", openingReleasedDisks)
	run("the disks of 0.6.0 open whole, and survive any two", openingDisksThatSurviveTwo)
	run("the advice of weedd server works for root", mendingAlone)
	run("weedd server admits no other node without a key", stayingAlone)
	run("a host with disks grows to three hosts", growing)
	run("one disk with a master is enough to recover", recoveringOnDisks)
	run("weedd fix replaces one disk, and then two", fixingDisks)
	run("a host with several disks has one scrape, one audit log and one set of ports", disksActAsOne)
	run("a host with several disks keeps shards, and its backup fills an ordinary store", disksKeepShards)
	run("a host with disks keeps its replication through a restore", restoringOnDisks)
	run("a backup outlives a kill, and fills a new node", backingUp)
	run("an encrypted backup in a bucket outlives an intruder", outlivingAnIntruder)
	run("scripts of init containers run twice with mc admin", initContainers)
	run("imported users may do no more than at MinIO", importedUsers)
	run("a second site takes over, and hands back", secondSite)
	run("two hosts and a witness survive the loss of any one", twoHostsAndAWitness)
	run("the tools fetch the tokens they need", toolsWithTokens)
	run("other people's programs are served", otherPrograms)
	run("a proxy gives clients of S3 one address", behindProxies)
	run("a proxy keeps its connections, and its masters", proxiesBeforeMocks)
	run("the lane is switched, and left, without a lost request", laneUnderLoad)
	run("commands of SeaweedFS work as typed", typing)
	run("the page, in a browser", pages)
	run("the console", consoleScenario)
	run("the console has one sign-in", oneSignIn)
	run("the console, for admins and for a key with one folder", consoleViews)
	run("people sign in at a provider, and a web site cannot act for them", signingIn)
}

// The networks are numbered from a random start, which keeps two runs on one machine apart.
var (
	firstNetwork = rand.Int64N(254 * 255)
	networksUsed atomic.Int64
)

// newNetwork returns the beginning of loopback addresses that no other test uses, such as "127.5.6.".
func newNetwork() string {
	n := firstNetwork + networksUsed.Add(1)
	return fmt.Sprintf("127.%d.%d.", 1+n/255%254, n%255)
}

// threeHosts prepares three nodes from configs/, but does not start them.
func threeHosts(t *testing.T, binary string) [3]*node {
	t.Helper()
	dir := t.TempDir()
	key := filepath.Join(dir, "cluster.key")
	if err := os.WriteFile(key, []byte(strings.Repeat("0123456789abcdef", 4)+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	network := newNetwork()
	logs := newLog(t)
	var nodes [3]*node
	for i, host := range hosts {
		n := &node{t: t, logs: logs, binary: binary, addr: fmt.Sprint(network, i+1), ports: usual, data: filepath.Join(dir, host, "data")}
		n.config = filepath.Join(dir, host+".toml")
		text, err := os.ReadFile("../../../configs/host-" + host + ".toml")
		if err != nil {
			t.Fatal(err)
		}
		replace := []string{"/var/lib/weedd", n.data, "/etc/weedd/cluster.key", key}
		for j, h := range hosts {
			replace = append(replace, `"`+h+`"`, fmt.Sprintf("%q", fmt.Sprint(network, j+1)))
		}
		if err := os.WriteFile(n.config, []byte(strings.NewReplacer(replace...).Replace(string(text))), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.MkdirAll(n.data, 0o700); err != nil {
			t.Fatal(err)
		}
		nodes[i] = n
	}
	return nodes
}

// start starts the daemon.
func (n *node) start() {
	n.t.Helper()
	if n.Log == nil {
		n.Log = n.logs.Source(cmp.Or(n.typed, n.addr))
	}
	if n.typed != "" {
		n.Command, n.Dir, n.Env = slices.Concat(n.under, []string{"bash", "-c", n.typed}), n.data, n.env
	} else { // the three share a file system, and a volume of the default size needs 30 GB of it
		n.Command = slices.Concat(n.under, []string{n.binary, "run", "--config", n.config})
		n.Env = append([]string{"WEEDD_MASTER_VOLUME_SIZE_LIMIT=1GiB"}, n.env...)
	}
	n.Start(n.t)
}

// kill kills the daemon, as a power cut would.
func (n *node) kill() {
	n.logs.Expect(warnings.Died...)
	n.Kill()
}

// stop stops nodes, all at once. Each must exit with 0.
func stop(t *testing.T, nodes ...*node) {
	t.Helper()
	nodes[0].logs.Expect(warnings.CompactionInterrupted...)
	if len(nodes) > 1 {
		defer nodes[0].logs.Expect(warnings.AllStopped...)()
	}
	var processes []*testkit.Process
	for _, n := range nodes {
		processes = append(processes, &n.Process)
	}
	if err := testkit.Stop(processes...); err != nil {
		t.Error(err)
	}
}

// awaitReady waits until all given nodes report that they are ready.
func awaitReady(t *testing.T, nodes ...*node) {
	t.Helper()
	for _, n := range nodes {
		for _, port := range n.ports {
			if port == "" {
				continue
			}
			at := n.addr + ":" + port
			testkit.Await(t, at+" is ready", func() error {
				if err := n.Ended(); err != nil {
					t.Fatal(err)
				}
				return getOK("http://" + at + "/readyz")
			})
		}
	}
}

func getOK(url string) error {
	_, err := testkit.Get(context.Background(), &http.Client{Timeout: 5 * time.Second}, url)
	return err
}

// tool runs the program until it exits.
func tool(t *testing.T, binary string, args ...string) (code int, stdout, stderr string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, binary, args...)
	var out, errOut bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &errOut
	err := cmd.Run()
	var exit *exec.ExitError
	if err != nil && !errors.As(err, &exit) {
		t.Fatalf("weedd %s: %v", strings.Join(args, " "), err)
	}
	return cmd.ProcessState.ExitCode(), out.String(), errOut.String()
}

// view returns one node's view of the cluster.
func view(ctx context.Context, n *node) (cluster.View, error) {
	c, err := client.New(client.Options{Masters: []string{n.master()}, Attempts: 1})
	if err != nil {
		return cluster.View{}, err
	}
	defer c.Close()
	return c.Status(ctx)
}

// leaderOf returns the leading node, as known by n.
func leaderOf(t *testing.T, n *node, nodes [3]*node) (leader *node, others []*node) {
	t.Helper()
	testkit.Await(t, "a leader is known", func() error {
		v, err := view(t.Context(), n)
		leader, others = nil, nil
		for _, n := range nodes {
			if n.master() == v.Leader.Address {
				leader = n
			} else {
				others = append(others, n)
			}
		}
		if err == nil && leader == nil {
			err = fmt.Errorf("the leader is %q", v.Leader.Address)
		}
		return err
	})
	return leader, others
}

// awaitWhole waits until `weedd status` at n reports no problem, and all copies exist
// with equal length. A problem that contains one of the excused texts does not count.
func awaitWhole(t *testing.T, n *node, excusedProblems ...string) cluster.View {
	t.Helper()
	var v cluster.View
	testkit.AwaitWithin(t, wholeWithin, "the cluster is whole", func() error {
		code, out, errOut := tool(t, n.binary, "status", "--master", n.master(), "--json")
		v = cluster.View{}
		if err := json.Unmarshal([]byte(out), &v); err != nil || code != 0 {
			return fmt.Errorf("exit code %d, %v, %s", code, err, errOut)
		}
		for _, text := range excusedProblems {
			v.Problems = slices.DeleteFunc(v.Problems, func(p cluster.ViewProblem) bool { return strings.Contains(p.What, text) })
		}
		return errors.Join(restored(v), equal(v))
	})
	return v
}

// restored returns an error unless every volume has all its copies in sync.
func restored(v cluster.View) error {
	if len(v.Problems) > 0 {
		return fmt.Errorf("%d problems, such as %s", len(v.Problems), v.Problems[0].What)
	}
	for _, vol := range v.Volumes {
		e := vol.Entry
		if len(e.InSync) != e.Copies() || len(e.Joining) > 0 || len(vol.Copies) != len(e.InSync) {
			return fmt.Errorf("volume %d: %d copies in sync, %d joining", e.Volume, len(e.InSync), len(e.Joining))
		}
	}
	return nil
}

// equal returns an error unless all copies of each volume are committed to their ends.
func equal(v cluster.View) error {
	for _, vol := range v.Volumes {
		for _, c := range vol.Copies {
			first := vol.Copies[0].Report
			if c.Report == nil || first == nil {
				return fmt.Errorf("volume %d: no report of %s", vol.Entry.Volume, c.Node)
			}
			if c.Report.Committed != first.Committed || c.Report.Size != first.Size || c.Report.Committed != c.Report.Size {
				return fmt.Errorf("volume %d: copies have %d of %d and %d of %d bytes", vol.Entry.Volume,
					first.Committed, first.Size, c.Report.Committed, c.Report.Size)
			}
		}
	}
	return nil
}

// compareCopies finds the files of every volume on the three disks. It fails unless there
// are as many as there should be, with the same content.
func compareCopies(t *testing.T, v cluster.View, nodes [3]*node) {
	t.Helper()
	if len(v.Volumes) == 0 {
		t.Error("there are no volumes to compare")
	}
	for _, vol := range v.Volumes {
		e := vol.Entry
		name := fmt.Sprintf("%d.dat", e.Volume)
		if e.Spec.Collection != "" {
			name = e.Spec.Collection + "_" + name
		}
		var paths []string
		for _, n := range nodes {
			if path := filepath.Join(n.data, "volumes", name); exists(path) {
				paths = append(paths, path)
			}
		}
		if len(paths) != e.Spec.Placement.Copies() {
			t.Errorf("volume %d: %d copies on disk, want %d", e.Volume, len(paths), e.Spec.Placement.Copies())
		}
		for _, path := range paths[min(1, len(paths)):] {
			if err := sameFile(paths[0], path); err != nil {
				t.Errorf("volume %d: copies differ: %v", e.Volume, err)
			}
		}
	}
	t.Logf("%d volumes have equal copies", len(v.Volumes))
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// sameFile compares two files byte by byte.
func sameFile(a, b string) error {
	x, err := os.ReadFile(a)
	if err != nil {
		return err
	}
	y, err := os.ReadFile(b)
	if err != nil {
		return err
	}
	if !bytes.Equal(x, y) {
		return fmt.Errorf("%s has %d bytes, %s has %d, and they are not the same", a, len(x), b, len(y))
	}
	return nil
}

// sourceTree returns the directory to upload, and the number of files in it.
func sourceTree(t *testing.T) (dir string, files int) {
	t.Helper()
	dir = os.Getenv("E2E_TREE")
	if dir == "" {
		out, err := exec.Command("go", "env", "GOROOT").Output()
		if err != nil {
			t.Fatal(err)
		}
		dir = filepath.Join(strings.TrimSpace(string(out)), "src")
	}
	err := filepath.WalkDir(dir, func(_ string, d fs.DirEntry, err error) error {
		if err == nil && d.Type().IsRegular() {
			files++
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return dir, files
}

func uploadOutlivesLeader(t *testing.T, binary string) {
	tree, count := sourceTree(t)
	nodes := threeHosts(t, binary)
	for _, n := range nodes {
		n.start()
	}
	awaitReady(t, nodes[:]...)
	leader, others := leaderOf(t, nodes[0], nodes)

	work := t.TempDir()
	manifest := filepath.Join(work, "manifest.jsonl")
	report := make(chan transferReport, 1)
	go func() {
		masters := others[0].master() + "," + others[1].master()
		code, out, errOut := tool(t, binary, "upload", "--master", masters, "--replication", "001", "--manifest", manifest, "--json", tree)
		var r transferReport
		if err := json.Unmarshal([]byte(out), &r); err != nil || code != 0 {
			t.Errorf("upload: exit code %d, %v\n%s", code, err, errOut[:min(len(errOut), 4000)])
		}
		report <- r
	}()
	testkit.Await(t, "a fifth is uploaded", func() error {
		v, err := view(t.Context(), others[0])
		if files := filesIn(v); err == nil && files < count/5 {
			err = fmt.Errorf("%d files of %d", files, count)
		}
		return err
	})
	leader.kill()
	select {
	case r := <-report:
		t.Fatalf("the upload was over before the leader was killed: %+v", r)
	default:
	}
	killed := time.Now()
	leaderOf(t, others[0], nodes)
	r := <-report
	t.Logf("uploaded %d files, %d MiB, in %.1f s, the last %s without the old leader; %d needed another attempt",
		r.Files, r.Bytes>>20, r.Seconds, time.Since(killed).Round(time.Second), r.Retried)
	if r.Files != count || len(r.Failed) > 0 {
		t.Fatalf("uploaded %d files of %d, %d failed", r.Files, count, len(r.Failed))
	}
	if r.Retried > 0 {
		t.Errorf("%d requests at nodes that lived were refused or broke off", r.Retried)
	}
	checkManifest(t, manifest, count)

	leader.start()
	awaitReady(t, leader)
	v := awaitWhole(t, leader)
	downloadAndCompare(t, leader, manifest, tree, count)
	stop(t, nodes[:]...)
	compareCopies(t, v, nodes)
}

// checkManifest checks that no id was assigned twice.
func checkManifest(t *testing.T, path string, count int) {
	t.Helper()
	seen := map[string]string{}
	for _, e := range manifestLines(t, path) {
		if other, again := seen[e.FID]; again {
			t.Errorf("%s and %s have the same id %s", other, e.Path, e.FID)
		}
		seen[e.FID] = e.Path
	}
	if len(seen) != count {
		t.Errorf("the manifest lists %d files of %d", len(seen), count)
	}
}

// downloadAndCompare downloads all files through one node and compares them with the
// tree.
func downloadAndCompare(t *testing.T, n *node, manifest, tree string, count int) {
	t.Helper()
	began := time.Now()
	back := t.TempDir()
	code, out, errOut := tool(t, n.binary, "download", "--master", n.master(), "--json", manifest, back)
	var r transferReport
	if err := json.Unmarshal([]byte(out), &r); err != nil || code != 0 || r.Files != count {
		t.Fatalf("download: exit code %d, %v, %d files\n%s", code, err, r.Files, errOut[:min(len(errOut), 4000)])
	}
	compared := 0
	err := filepath.WalkDir(tree, func(path string, d fs.DirEntry, err error) error {
		if err != nil || !d.Type().IsRegular() {
			return err
		}
		rel, err := filepath.Rel(filepath.Dir(tree), path)
		if err != nil {
			return err
		}
		compared++
		return sameFile(path, filepath.Join(back, rel))
	})
	if err != nil || compared != count {
		t.Errorf("compared %d files of %d: %v", compared, count, err)
	}
	t.Logf("downloaded and compared %d files in %s", compared, time.Since(began).Round(100*time.Millisecond))
}

// submit does the same as `curl -F file=@name http://master/submit`.
func submit(master, name string, body []byte) (fid string, err error) {
	r, err := testkit.PostFile(http.DefaultClient, "http://"+master+"/submit", name, body)
	if err != nil {
		return "", err
	}
	return r.SubmittedID(len(body))
}

// request sends a plain request and returns status and body.
func request(method, url string) (int, []byte, error) {
	r, err := testkit.Send(http.DefaultClient, method, url, nil)
	return r.Status, r.Body, err
}

// serves stores a file at one node, reads it at all, deletes it at one, and checks at all
// that it is gone.
func serves(t *testing.T, n *node, nodes [3]*node) {
	t.Helper()
	for _, body := range []string{"hello", "", strings.Repeat("0123456789", 100_000)} {
		fid, err := submit(n.master(), "hello.txt", []byte(body))
		if err != nil {
			t.Fatal(err)
		}
		everywhere := func(when string, want int, text string) {
			for _, at := range nodes {
				for _, url := range []string{"http://" + at.volume() + "/" + fid, "http://" + at.master() + "/" + fid} {
					status, got, err := request(http.MethodGet, url)
					if err != nil || status != want || want == http.StatusOK && string(got) != text {
						t.Errorf("GET %s %s: %d with %d bytes, %v; want %d with %d", url, when, status, len(got), err, want, len(text))
					}
				}
			}
		}
		everywhere("after the upload", http.StatusOK, body)
		if status, _, err := request(http.MethodDelete, "http://"+n.volume()+"/"+fid); err != nil || status != http.StatusAccepted {
			t.Errorf("DELETE %s at %s: %d, %v", fid, n.addr, status, err)
		}
		everywhere("after the delete", http.StatusNotFound, "")
	}
}

func mistakes(t *testing.T, binary string) {
	nodes := threeHosts(t, binary)
	n := nodes[0]
	wrong := filepath.Join(t.TempDir(), "wrong.toml")
	if err := os.WriteFile(wrong, []byte("roles = [\"master\"]\naddress = \"127.0.0.1\"\n[master]\nhtpp = 9333\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	code, _, said := tool(t, binary, "run", "--config", wrong)
	if code != exitUsage || !strings.Contains(said, wrong+":4: master.htpp: unknown key; did you mean master.http?") {
		t.Errorf("wrong key: exit code %d\n%s", code, said)
	}
	n.start()
	testkit.Await(t, "the first process serves", func() error { return getOK("http://" + n.master() + "/healthz") })
	code, _, said = tool(t, binary, "run", "--config", n.config)
	if code != exitError || !strings.Contains(said, n.data+" is in use by another weedd") {
		t.Errorf("second process on one data directory: exit code %d\n%s", code, said)
	}
	if getOK("http://"+n.master()+"/healthz") != nil {
		t.Error("the first process suffered from the second")
	}
	stop(t, n)
}

// firstUpload checks the first upload to an empty cluster.
func firstUpload(t *testing.T, binary string) {
	n := loneNode(t, binary)
	capMemory(t, n)
	began := time.Now()
	n.start()
	testkit.AwaitWithin(t, 10*time.Second, "the first upload succeeds", func() error {
		fid, err := submit(n.master(), "first.txt", []byte("first"))
		if err == nil {
			_, err = volume.ParseFileID(fid)
		}
		return err
	})
	if took := time.Since(began); took > 2*time.Second {
		t.Errorf("the first upload took %s from the start", took)
	}
	burst(t, n)
	everyWayIn(t, n)
	stop(t, n)
}

// loneNode prepares a node from configs/ that forms a cluster alone.
func loneNode(t *testing.T, binary string) *node {
	t.Helper()
	n := &node{t: t, logs: newLog(t), binary: binary, addr: newNetwork() + "9", ports: usual}
	dir := t.TempDir()
	n.config, n.data = filepath.Join(dir, "weedd.toml"), filepath.Join(dir, "data")
	text, err := os.ReadFile("../../../configs/one-node.toml")
	if err != nil {
		t.Fatal(err)
	}
	config := strings.NewReplacer(`"./data"`, fmt.Sprintf("%q", n.data), "127.0.0.1", n.addr).Replace(string(text))
	if err := os.WriteFile(n.config, []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	return n
}
