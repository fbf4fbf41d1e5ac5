//go:build e2e

package e2e

import (
	"cmp"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"log"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"weedd/cluster"
	"weedd/daemon/cli/clitest"
	"weedd/volume/base/testkit"
)

// oldServers start a server without buckets, which has bucketKey.
var oldServers = map[string]func(t *testing.T, binary string) s3Server{
	"weedd": func(t *testing.T, binary string) s3Server { return startWeedd(t, binary, true) },
	"MinIO": func(t *testing.T, _ string) s3Server {
		host := newNetwork() + "9"
		startMinIO(t, programOf(t, "E2E_MINIO"), host, bucketKey.AccessKey, bucketKey.Secret, "MINIO_COMPRESSION_ENABLE=on", "MINIO_SCANNER_SPEED=fastest")
		return s3Server{T: t, url: "http://" + host + ":9000", key: bucketKey}
	},
	"Garage": func(t *testing.T, binary string) s3Server {
		s := bucketServers["Garage"](t, binary)
		must(s.request("DELETE", "/backups", nil))(t)
		return s
	},
	"SeaweedFS": func(t *testing.T, _ string) s3Server {
		host := newNetwork() + "9"
		keys := fmt.Sprintf(`{"identities": [{"name": "root", "actions": ["Admin"], "credentials": [{"accessKey": %q, "secretKey": %q}]}]}`, bucketKey.AccessKey, bucketKey.Secret)
		weed := &testkit.Process{
			Command: []string{
				programOf(t, "WEED"), "server", "-dir=.", "-ip=" + host, "-ip.bind=" + host, "-s3", "-s3.config=" + tempFile(t, keys),
				"-master.volumeSizeLimitMB=64", "-volume.max=100", "-master.raftHashicorp", "-master.telemetry=false",
			},
			Dir: t.TempDir(), LogFile: filepath.Join(t.TempDir(), "log"),
		}
		weed.Start(t)
		s := s3Server{T: t, url: "http://" + host + ":8333", key: bucketKey}.withBucket()
		must(s.request("DELETE", "/backups", nil))(t)
		return s
	},
}

// startMinIO starts a MinIO at port 9000 of a host. It runs until the test ends. The result is its directory.
func startMinIO(t *testing.T, program, host, accessKey, secret string, env ...string) string {
	data := t.TempDir()
	minio := &testkit.Process{
		Command: []string{program, "server", data, "--address", host + ":9000"}, LogFile: filepath.Join(t.TempDir(), "minio.log"),
		Env: append(env, minIOEnvironment(t, accessKey, secret)...),
	}
	minio.Start(t)
	testkit.Await(t, "MinIO is ready", func() error { return getOK("http://" + host + ":9000/minio/health/cluster") })
	return data
}

func minIOEnvironment(t *testing.T, accessKey, secret string) []string {
	return []string{"HOME=" + t.TempDir(), "MINIO_ROOT_USER=" + accessKey, "MINIO_ROOT_PASSWORD=" + secret, "MINIO_UPDATE=off", "MINIO_BROWSER=off", "MINIO_CALLHOME_ENABLE=off"}
}

// TestMoving follows MOVING.md from each kind of server into three masters with TLS and encryption. An application writes
// meanwhile, and both the command and a master are killed. E2E_MINIO, E2E_GARAGE and WEED name the programs.
func TestMoving(t *testing.T) {
	binary := testkit.Build(t, "weedd/daemon/weedd")
	for name, start := range oldServers {
		t.Run(name, func(t *testing.T) { newMoving(t, name, start(t, binary), binary).follow() })
	}
}

// moving is an operator's shell on a master's host.
type moving struct {
	*testing.T
	source string
	old    s3Server
	nodes  [3]*node
	home   string
	env    []string
	blocks []string // of MOVING.md

	mu        sync.Mutex
	downloads int    // until event
	event     func() // may be nil
}

func newMoving(t *testing.T, source string, old s3Server, binary string) *moving {
	c := &s3Cluster{nodes: threeHosts(t, binary)}
	m := &moving{T: t, source: source, old: old, nodes: c.nodes, home: t.TempDir()}
	key, storeKey := c.certify(t), tempFile(t, strings.Repeat("2c", 32))
	var masters []string
	for _, n := range c.nodes {
		n.env = []string{"WEEDD_TLS_CERT=" + c.certificate, "WEEDD_TLS_KEY=" + key, "WEEDD_S3_HTTP=" + n.addr + ":9000", "WEEDD_S3_ENCRYPTION_KEY=" + storeKey}
		n.start()
		masters = append(masters, "https://"+n.master())
	}
	proxy := m.startProxy()
	authority := tempFile(t, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: proxy.Certificate().Raw})))
	program := fmt.Sprintf("#!/bin/bash\n[ $2 != import ] || set -- \"$@\" --ca %s\nunset ${!AWS_*}\nexec %s \"$@\" --master %s\n", authority, binary, strings.Join(masters, ","))
	if err := os.WriteFile(filepath.Join(m.home, "weedd"), []byte(program), 0o700); err != nil {
		t.Fatal(err)
	}
	m.env = []string{
		"PATH=" + m.home + ":" + clientsPath(), "HOME=" + m.home, "LC_ALL=C.UTF-8", "WEED_HTTPS_CLIENT_CA=" + c.certificate, "MC_UPDATE=off",
		"AWS_ACCESS_KEY_ID=" + bucketKey.AccessKey, "AWS_SECRET_ACCESS_KEY=" + bucketKey.Secret, "AWS_DEFAULT_REGION=" + cmp.Or(old.key.Region, "us-east-1"),
		"AWS_CA_BUNDLE=" + c.certificate, "AWS_EC2_METADATA_DISABLED=true", "OLD=" + proxy.URL, "NEW=https://" + c.address(1), "SOURCE=" + source,
		"OBJECTS=2500", "TESTDATA=" + must(filepath.Abs("testdata/s3"))(t),
		"MC_HOST_old=" + strings.Replace(old.url, "://", "://"+bucketKey.AccessKey+":"+bucketKey.Secret+"@", 1),
	}
	changes := []string{"https://minio.example.org:9000", proxy.URL, "ROOT-USER", bucketKey.AccessKey, "ROOT-PASSWORD", bucketKey.Secret, "SERVICE-ACCOUNT", "root-job"}
	if source != "MinIO" {
		changes = append(changes, " --users", "")
	}
	for _, block := range regexp.MustCompile("(?s)```sh\n(.*?)\n```").FindAllStringSubmatch(string(must(os.ReadFile("../../docs/guide/MOVING.md"))(t)), -1) {
		m.blocks = append(m.blocks, strings.NewReplacer(changes...).Replace(block[1]))
	}
	if len(m.blocks) != 7 {
		t.Fatalf("MOVING.md has other steps than this test: %q", m.blocks)
	}
	if m.command(`python3 -c "import boto3" && mc --version | grep -i minio`).Run() != nil {
		notChecked(t, "MOVING.md: boto3 or mc is not installed; E2E_S3_CLIENTS may name the directory of programs")
	}
	return m
}

// startProxy gives the old server TLS. Only the import goes through the proxy, so that sees whether it writes.
func (m *moving) startProxy() *httptest.Server {
	forward := httputil.NewSingleHostReverseProxy(must(url.Parse(m.old.url))(m.T))
	forward.Transport, forward.ErrorLog = &http.Transport{DisableCompression: true, MaxIdleConnsPerHost: 64}, log.New(io.Discard, "", 0)
	proxy := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet && r.Method != http.MethodHead {
			m.Errorf("the import has sent %s %s", r.Method, r.URL)
		}
		if r.Method == http.MethodGet && strings.HasPrefix(r.URL.Path, "/invoices/many/") && !r.URL.Query().Has("tagging") {
			m.countDownload()
		}
		w.Header()["Content-Type"] = nil // or net/http would guess one
		forward.ServeHTTP(w, r)
	}))
	proxy.Config.ErrorLog = forward.ErrorLog
	proxy.StartTLS()
	m.Cleanup(proxy.Close)
	return proxy
}

func (m *moving) countDownload() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.downloads--
	if m.downloads == 0 {
		m.event()
	}
}

// amidCopying starts a command, and calls event while that has many objects in flight.
func (m *moving) amidCopying(script string, event func(*testkit.Process)) *testkit.Process {
	reached, done := make(chan struct{}), make(chan struct{})
	defer close(done)
	m.mu.Lock()
	m.downloads, m.event = 40, func() { close(reached); <-done }
	m.mu.Unlock()
	p := &testkit.Process{
		Command: append(append([]string{"env", "-i"}, m.env...), "bash", "-c", "exec "+script), Dir: m.home, LogFile: filepath.Join(m.TempDir(), "log"),
	}
	p.Start(m.T)
	select {
	case <-reached:
	case <-time.After(3 * time.Minute):
		m.Fatalf("the import copies too little:\n%s", p.Tail())
	}
	event(p)
	return p
}

func (m *moving) command(script string) *exec.Cmd {
	cmd := exec.CommandContext(m.Context(), "bash", "-euo", "pipefail", "-c", script)
	cmd.Dir, cmd.Env = m.home, m.env
	return cmd
}

func (m *moving) run(exit int, script string, says ...string) string {
	m.Helper()
	return m.old.run(exit, m.command(script), says...)
}

func (m *moving) python(step string) string {
	m.Helper()
	return m.run(0, fmt.Sprintf("OLD=%s python3 -B $TESTDATA/moving.py %s", m.old.url, step))
}

const busyKeys = 8

// keepWriting overwrites and deletes objects, until it is stopped.
func (s s3Server) keepWriting(buckets ...string) (stop func()) {
	stopping := make(chan struct{})
	var writer sync.WaitGroup
	writer.Go(func() {
		for tick, random := time.Tick(150*time.Millisecond), rand.New(rand.NewPCG(1, 2)); ; {
			select {
			case <-stopping:
				return
			case <-tick:
			}
			method, body := "PUT", randomBytes(random.IntN(5000))
			if random.IntN(4) == 0 {
				method, body = "DELETE", nil
			}
			path := fmt.Sprintf("/%s/busy/%d", buckets[random.IntN(len(buckets))], random.IntN(busyKeys))
			if _, err := s.request(method, path, body, "Content-Type", "image/png"); err != nil {
				s.Error(err)
			}
		}
	})
	stop = sync.OnceFunc(func() { close(stopping); writer.Wait() })
	s.Cleanup(stop)
	return stop
}

// leader returns the master that leads the metadata.
func (m *moving) leader() (leader *node) {
	testkit.Await(m, "the metadata has a leader", func() error {
		var v cluster.View
		out, _ := m.command("weedd status --json").Output() // an unfinished import is a problem
		if err := json.Unmarshal(out, &v); err != nil || v.S3 == nil {
			return fmt.Errorf("%v: %s", err, out)
		}
		for _, n := range m.nodes {
			if slices.ContainsFunc(v.S3.Members, func(o cluster.NamesMember) bool { return o.ID == v.S3.Leader && o.Address == n.master() }) {
				leader = n
				return nil
			}
		}
		return fmt.Errorf("the members are %v", v.S3.Members)
	})
	return leader
}

// follow takes the steps of the page.
func (m *moving) follow() {
	prepare, look, copying, addKey := m.blocks[0], m.blocks[1], m.blocks[2], m.blocks[3]
	enable, compare, finish := m.blocks[4], m.blocks[5], m.blocks[6]
	m.python("fill")
	differences := []string{"the usable space is", "That fits", "uploads that are not completed"}
	if m.source == "MinIO" {
		m.run(0, ". $TESTDATA/moving-users.sh")
		differences = append(differences, "any origin may send signed requests", "--quota-bytes 1073741824B", "new ids")
	}
	testkit.Await(m, "encryption is on", func() error { return m.command("weedd s3 encryption use").Run() })
	m.run(0, prepare)
	m.Log(m.run(0, look, differences...))
	m.run(0, "weedd s3 bucket list", "no buckets")

	stopWriting := m.old.keepWriting("invoices", "history")
	m.amidCopying(copying, (*testkit.Process).Kill)
	leader := m.leader()
	following := m.amidCopying(copying+" --master https://"+leader.master(), func(*testkit.Process) { leader.kill() }) // it tries that master first
	testkit.AwaitWithin(m, 10*time.Minute, "the import has made a round", func() error {
		if !strings.Contains(following.Tail(), "--finish would take") {
			return fmt.Errorf("it says:\n%s", following.Tail())
		}
		return nil
	})
	if err := cmp.Or(following.Signal(syscall.SIGINT), following.Wait()); err != nil {
		m.Fatalf("%v\n%s", err, following.Tail())
	}
	leader.start()
	m.run(0, addKey)
	if m.source == "MinIO" {
		m.run(0, `mc admin user svcacct add old $AWS_ACCESS_KEY_ID --access-key root-job --secret-key "secret of root-job"`)
	}
	m.run(exitError, finish+" --yes", "the source still changes")
	if m.source == "MinIO" {
		m.run(0, enable)
	}
	stopWriting()
	m.run(0, strings.TrimSuffix(copying, " --follow"))
	testkit.AwaitWithin(m, 3*time.Minute, "nothing differs, not even MinIO's lagging count", func() error {
		if out, err := m.command(compare).CombinedOutput(); err != nil {
			return fmt.Errorf("%w\n%s", err, out)
		}
		return nil
	})

	if m.source == "MinIO" { // the search has found nothing
		m.run(0, "touch hidden-keys.txt")
		finish += " --keys hidden-keys.txt"
	}
	m.answerYes(finish)
	m.Log(m.run(0, "cat report.txt", "The move is done", "invoices: finished at"))
	m.run(0, compare+" --details", "No check has found a difference", "held: no new access")
	m.Log(m.python("compare"))
	if m.source == "MinIO" {
		m.python("users")
	}
	m.run(0, "weedd s3 check")
	stop(m.T, m.nodes[:]...)
}

// answerYes runs a command at a terminal.
func (m *moving) answerYes(script string) {
	screen, tty := clitest.OpenTerminal(m.T)
	cmd := m.command(script)
	cmd.Stdin, cmd.Stderr = tty, tty
	must(screen.WriteString("yes\n"))(m.T)
	shown := make(chan []byte)
	go func() {
		text, _ := io.ReadAll(screen) // it ends with an error
		shown <- text
	}()
	err := cmd.Run()
	tty.Close()
	if text := string(<-shown); err != nil || !strings.Contains(text, "for good?") || m.source != "Garage" && !strings.Contains(text, "until 2090-01-01") {
		m.Fatalf("%s: %v\n%s", script, err, text)
	}
}
