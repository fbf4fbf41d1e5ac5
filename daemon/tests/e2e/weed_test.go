//go:build e2e

package e2e

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"weedd/daemon/tests/warnings"
	"weedd/volume/base/testkit"
)

// typings are commands as users of SeaweedFS know them, each typed in its own terminal,
// all in one empty directory. The file /tmp/1.jpg and the program weed exist.
var typings = []struct {
	name  string
	lines string
	play  func(t *testing.T, nodes []*node)
}{
	{"servers that name one another", `
weed server -master.port=9333 -dir=./1 -volume.port=8080 -master.peers=localhost:9333,localhost:9334,localhost:9335
weed server -master.port=9334 -dir=./2 -volume.port=8081 -master.peers=localhost:9333,localhost:9334,localhost:9335
weed server -master.port=9335 -dir=./3 -volume.port=8082 -master.peers=localhost:9333,localhost:9334,localhost:9335
`, threeMasters},
	{"servers that name one that runs", `
weed server -master.port=9333 -dir=./1 -volume.port=8080
weed server -master.port=9334 -dir=./2 -volume.port=8081 -master.peers=localhost:9333
weed server -master.port=9335 -dir=./3 -volume.port=8082 -master.peers=localhost:9334
`, threeMasters},
	{"the same in another order and one directory lost", `
weed server -master.port=9333 -dir=./1 -volume.port=8080
weed server -master.port=9334 -dir=./2 -volume.port=8081 -master.peers=localhost:9333
weed server -master.port=9335 -dir=./3 -volume.port=8082 -master.peers=localhost:9334
`, oneAfterAnother},
	{"masters and volume servers apart", `
weed master -port=9333 -mdir=./1
weed master -port=9334 -mdir=./2 -peers=localhost:9333
weed master -port=9335 -mdir=./3 -peers=localhost:9334
weed volume -dir=./1 -port=8080
weed volume -dir=./2 -port=8081 -mserver=localhost:9334
weed volume -dir=./3 -port=8082 -mserver=localhost:9335
`, threeMasters},
	{"three hosts", `
weed master -port=9333 -mdir=./1 -ip=192.168.100.117
weed volume -dir=./1 -port=8080 -mserver=192.168.100.117:9333 -ip=192.168.100.117
weed master -port=9333 -mdir=./2 -peers=192.168.100.117:9333 -ip=192.168.100.172
weed volume -dir=./2 -port=8080 -mserver=192.168.100.172:9333 -ip=192.168.100.172
weed master -port=9333 -mdir=./3 -peers=192.168.100.117:9333 -ip=192.168.100.2
weed volume -dir=./3 -port=8080 -mserver=192.168.100.2:9333 -ip=192.168.100.2
`, threeMasters},
}

const curlLine = "curl -F file=@/tmp/1.jpg http://localhost:9333/submit"

// typing runs them in parallel, each with the usual ports free and an empty /tmp.
func typing(t *testing.T, binary string) {
	t.Parallel()
	for _, c := range typings {
		t.Run(c.name, func(t *testing.T) {
			if alone() {
				c.play(t, terminals(t, c.lines))
				return
			}
			t.Parallel()
			runAlone(t, binary)
		})
	}
}

// alone reports whether this is the test process started by runAlone.
func alone() bool { return os.Getenv("E2E_ALONE") != "" }

// notAllowed is the exit code if a test cannot be isolated.
const notAllowed = 77

// runAlone runs the test t in a process with its own network and /tmp, so that it neither
// disturbs the machine nor leaves anything there.
func runAlone(t *testing.T, binary string) { runAloneFor(t, binary, 10*time.Minute) }

// runAloneFor is runAlone with another time limit.
func runAloneFor(t *testing.T, binary string, limit time.Duration) {
	dir := t.TempDir()
	bin := filepath.Join(dir, "bin")
	if err := os.Mkdir(bin, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.Link(binary, filepath.Join(bin, "weedd")); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink("weedd", filepath.Join(bin, "weed")); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(os.Args[0], "-test.v", "-test.timeout="+limit.String(), "-test.run=^"+strings.ReplaceAll(regexp.QuoteMeta(t.Name()), "/", "$/^")+"$")
	cmd.Env = append(os.Environ(), "E2E_ALONE="+dir, "PATH=/tmp/bin:"+os.Getenv("PATH"), "TMPDIR=/tmp")
	cmd.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNET | syscall.CLONE_NEWNS, Pdeathsig: syscall.SIGKILL}
	if os.Getuid() != 0 {
		cmd.SysProcAttr.Cloneflags = syscall.CLONE_NEWUSER
		cmd.SysProcAttr.UidMappings = []syscall.SysProcIDMap{{HostID: os.Getuid(), Size: 1}}
		cmd.SysProcAttr.GidMappings = []syscall.SysProcIDMap{{HostID: os.Getgid(), Size: 1}}
	}
	out, err := cmd.CombinedOutput()
	switch {
	case cmd.ProcessState == nil || cmd.ProcessState.ExitCode() == notAllowed:
		t.Skipf("NOT CHECKED: this machine gives a test no network of its own: %v %s", err, out)
	case err != nil:
		t.Errorf("%v\n%s", err, out)
	default:
		t.Logf("%s", out)
	}
}

// sh runs a script that prepares the network. If that is not allowed, the test ends.
func sh(script string, args ...string) {
	if out, err := exec.Command("sh", append([]string{"-ec", script}, args...)...).CombinedOutput(); err != nil {
		fmt.Printf("%v: %s", err, out)
		os.Exit(notAllowed)
	}
}

// terminals creates a node from each line. Those with -ip are on their own hosts.
func terminals(t *testing.T, lines string) []*node {
	sh(`mount --bind "$0" /tmp; mkdir /tmp/empty; head -c 100000 /dev/urandom >/tmp/1.jpg
		ip link set lo up; ip link add switch type bridge; ip link set switch up; ip addr add 192.168.100.1/24 dev switch`, os.Getenv("E2E_ALONE"))
	hosts := map[string][]string{}
	logs := newLog(t)
	var nodes []*node
	for _, line := range strings.Split(strings.TrimSpace(lines), "\n") {
		n := &node{t: t, logs: logs, typed: line, addr: "127.0.0.1", data: "/tmp/empty"}
		flags := map[string]string{}
		for _, word := range strings.Fields(line)[2:] {
			name, value, _ := strings.Cut(word, "=")
			flags[name] = value
		}
		switch strings.Fields(line)[1] {
		case "server":
			n.ports = [2]string{flags["-master.port"], flags["-volume.port"]}
		case "master":
			n.ports[0] = flags["-port"]
		case "volume":
			n.ports[1] = flags["-port"]
		}
		if ip := flags["-ip"]; ip != "" {
			if hosts[ip] == nil {
				hosts[ip] = newHost(t, ip)
			}
			n.addr, n.under = ip, hosts[ip]
		}
		nodes = append(nodes, n)
	}
	return nodes
}

// newHost creates a network namespace with one address, connected to the switch. It
// returns the command prefix that runs a program there. The namespace ends with the test.
func newHost(t *testing.T, ip string) []string {
	holder := exec.Command("sleep", "300")
	holder.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET, Pdeathsig: syscall.SIGKILL}
	if err := holder.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = holder.Process.Kill(), holder.Wait() })
	pid := fmt.Sprint(holder.Process.Pid)
	sh(`ip link add "cable$0" type veth peer name eth0 netns "$0"; ip link set "cable$0" master switch up
		nsenter --target "$0" --net sh -ec "ip link set lo up; ip addr add $1/24 dev eth0; ip link set eth0 up"`, pid, ip)
	return []string{"nsenter", "--target", pid, "--net"}
}

// curl uploads /tmp/1.jpg with a command typed on the host of a node, and returns the
// file id.
func curl(t *testing.T, n *node, typed string) string {
	t.Helper()
	command := append(slices.Clone(n.under), "bash", "-c", typed)
	out, err := exec.Command(command[0], command[1:]...).Output()
	var said struct{ FID string }
	if json.Unmarshal(out, &said) != nil || said.FID == "" {
		t.Fatalf("%s: %v %s", typed, err, out)
	}
	return said.FID
}

// threeMasters starts all nodes at once and kills the leader, while clients continue at
// the others. Then all nodes are stopped, and started in another order.
func threeMasters(t *testing.T, nodes []*node) {
	for _, n := range nodes {
		n.start()
	}
	awaitReady(t, nodes...)
	files := map[string][]byte{}
	masters := withRole(nodes, 0)
	for _, n := range masters {
		files[curl(t, n, curlLine)] = photo(t)
	}
	leader, _ := leaderOf(t, masters[0], [3]*node(masters))
	leader.kill()
	load := testkit.StartLoad(t, testkit.LoadOptions{Endpoints: clients(nodes, leader), Clients: 4})
	next := masters[(slices.Index(masters, leader)+1)%3]
	leaderOf(t, next, [3]*node(masters))
	load.Await(50)
	maps.Copy(files, load.Stop())

	stop(t, slices.DeleteFunc(slices.Clone(nodes), func(n *node) bool { return n == leader })...)
	slices.Reverse(nodes)
	for _, n := range nodes {
		n.start()
	}
	awaitReady(t, nodes...)
	readAll(t, nodes, files)
	stop(t, nodes...)
}

// oneAfterAnother starts the last server, then the first, then the one that joins both.
// Then the first loses its directory, and the same command brings it back to its cluster.
func oneAfterAnother(t *testing.T, nodes []*node) {
	first, second, third := nodes[0], nodes[1], nodes[2]
	third.start()
	first.start()
	awaitReady(t, first)
	if err := getOK("http://" + third.master() + "/readyz"); err == nil {
		t.Errorf("%s serves without the master that it was told to join", third.master())
	}
	second.start()
	awaitReady(t, nodes...)
	id := together(t, nodes, "")
	files := map[string][]byte{curl(t, first, strings.Replace(curlLine, "submit", "submit?replication=001", 1)): photo(t)}

	first.kill()
	first.logs.Expect(warnings.RaftStateLost...)
	if err := os.RemoveAll("/tmp/empty/1"); err != nil {
		t.Fatal(err)
	}
	first.start()
	awaitReady(t, first)
	together(t, nodes, id)
	readAll(t, nodes, files)
	stop(t, nodes...)
}

// together waits until all nodes are in one cluster, and returns its id. If id is given,
// the cluster must have that id.
func together(t *testing.T, nodes []*node, id string) string {
	t.Helper()
	for _, n := range nodes {
		testkit.Await(t, n.master()+" is with the others", func() error {
			v, err := view(t.Context(), n)
			if err != nil {
				return err
			}
			if id == "" {
				id = v.ClusterID
			}
			if v.ClusterID != id || len(v.Masters) != len(nodes) {
				return fmt.Errorf("cluster %s has %d masters, want %s with %d", v.ClusterID, len(v.Masters), id, len(nodes))
			}
			return nil
		})
	}
	return id
}

func photo(t *testing.T) []byte {
	t.Helper()
	b, err := os.ReadFile("/tmp/1.jpg")
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// withRole returns the nodes that are masters (0) or volume servers (1).
func withRole(nodes []*node, role int) []*node {
	return slices.DeleteFunc(slices.Clone(nodes), func(n *node) bool { return n.ports[role] == "" })
}

// clients pairs each master with the volume server typed next to it, without the one that
// is gone.
func clients(nodes []*node, gone *node) (pairs []testkit.Endpoint) {
	volumes := withRole(nodes, 1)
	for i, m := range withRole(nodes, 0) {
		if m != gone {
			pairs = append(pairs, testkit.Endpoint{Submit: m.endpoint().Submit, Files: volumes[i].endpoint().Files})
		}
	}
	return pairs
}

// readAll reads every file at every master, which redirects to a volume server that has
// it.
func readAll(t *testing.T, nodes []*node, files map[string][]byte) {
	t.Helper()
	for id, want := range files {
		for _, n := range withRole(nodes, 0) {
			status, got, err := request(http.MethodGet, "http://"+n.master()+"/"+id)
			if err != nil || status != http.StatusOK || !bytes.Equal(got, want) {
				t.Errorf("%s at %s: %d, %d bytes of %d, %v", id, n.master(), status, len(got), len(want), err)
			}
		}
	}
	t.Logf("%d files are read at every master", len(files))
}
