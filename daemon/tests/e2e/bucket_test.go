//go:build e2e

package e2e

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"filippo.io/age"
	"golang.org/x/sync/errgroup"

	"weedd/daemon/backup/bucket/buckettest"
	"weedd/daemon/s3/access/signature"
	"weedd/volume/base/testkit"
)

// bucketKey is the access key at all servers of these tests, in the form that Garage demands.
var bucketKey = signature.Signer{AccessKey: "GK" + strings.Repeat("0a", 12), Secret: strings.Repeat("1b", 32)}

// s3Server is a running server of S3.
type s3Server struct {
	*testing.T
	url     string
	key     signature.Signer
	node    *node // nil unless it is a weedd
	process *testkit.Process
}

// request sends a request that must succeed. header is names and values.
func (s s3Server) request(method, path string, body []byte, header ...string) ([]byte, error) {
	req := must(http.NewRequest(method, s.url+path, bytes.NewReader(body)))(s.T)
	for pair := range slices.Chunk(header, 2) {
		req.Header.Set(pair[0], pair[1])
	}
	s.key.Sign(req, time.Now())
	r, err := testkit.Do(manyConnections, req)
	if err == nil && !r.Succeeded() {
		err = fmt.Errorf("%s %s: %v", method, path, r)
	}
	return r.Body, err
}

var manyConnections = &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 32}, Timeout: time.Minute}

// startWeedd starts one node with S3. With withKey it adds bucketKey.
func startWeedd(t *testing.T, binary string, withKey bool, env ...string) s3Server {
	n := loneNode(t, binary)
	n.env = append(env, "WEEDD_S3_HTTP="+n.addr+":9000")
	n.start()
	s := s3Server{t, "http://" + n.addr + ":9000", bucketKey, n, &n.Process}
	testkit.Await(t, "S3 is ready", func() error { return getOK(s.url + "/_health") })
	if withKey {
		s.weedd(0, "s3", "key", "add", "app", "--access-key", bucketKey.AccessKey, "--secret-file", tempFile(t, bucketKey.Secret), "--master", n.master())
	}
	return s
}

func tempFile(t *testing.T, content string) string {
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func programOf(t *testing.T, variable string) string {
	if os.Getenv(variable) == "" {
		notChecked(t, "the buckets of another server: "+variable+" does not name its program")
	}
	return os.Getenv(variable)
}

// bucketServers start a server with the bucket "backups". Where it can, that has object lock with a default retention.
var bucketServers = map[string]func(t *testing.T, binary string) s3Server{
	"weedd": func(t *testing.T, binary string) s3Server { return startWeedd(t, binary, true).withLockedBucket() },
	"MinIO": func(t *testing.T, _ string) s3Server {
		address := newNetwork() + "9:9000"
		minio := &testkit.Process{
			Command: []string{programOf(t, "E2E_MINIO"), "server", t.TempDir(), "--address", address}, LogFile: filepath.Join(t.TempDir(), "log"),
			Env: []string{
				"HOME=" + t.TempDir(), "MINIO_ROOT_USER=" + bucketKey.AccessKey, "MINIO_ROOT_PASSWORD=" + bucketKey.Secret,
				"MINIO_UPDATE=off", "MINIO_BROWSER=off", "MINIO_CALLHOME_ENABLE=off",
			},
		}
		minio.Start(t)
		testkit.Await(t, "MinIO is ready", func() error { return getOK("http://" + address + "/minio/health/cluster") })
		return s3Server{T: t, url: "http://" + address, key: bucketKey, process: minio}.withLockedBucket()
	},
	"Garage": func(t *testing.T, _ string) s3Server {
		const script = `set -e
			"$GARAGE" server &
			until "$GARAGE" node id -q >id && "$GARAGE" layout assign -z here -c 100G $(cut -d@ -f1 id); do sleep 0.2; done
			"$GARAGE" layout apply --version 1
			"$GARAGE" key import --yes $KEY $SECRET
			"$GARAGE" key allow --create-bucket $KEY
			wait`
		host := newNetwork() + "9"
		config := fmt.Sprintf(`metadata_dir = "meta"
			data_dir = "data"
			replication_factor = 1
			rpc_secret = %q
			rpc_bind_addr = "%[2]s:3901"
			rpc_public_addr = "%[2]s:3901"
			s3_api = { api_bind_addr = "%[2]s:3900", s3_region = "garage" }`, bucketKey.Secret, host)
		garage := &testkit.Process{
			Command: []string{"sh", "-c", script}, Dir: t.TempDir(), LogFile: filepath.Join(t.TempDir(), "log"),
			Env: []string{
				"GARAGE=" + programOf(t, "E2E_GARAGE"), "GARAGE_CONFIG_FILE=" + tempFile(t, config), "RUST_LOG=warn",
				"KEY=" + bucketKey.AccessKey, "SECRET=" + bucketKey.Secret,
			},
		}
		garage.Start(t)
		s := s3Server{T: t, url: "http://" + host + ":3900", key: bucketKey, process: garage}
		s.key.Region = "garage"
		return s.withBucket()
	},
}

func (s s3Server) withBucket(header ...string) s3Server {
	testkit.Await(s, "the bucket is made", func() error {
		_, err := s.request("PUT", "/backups", nil, header...)
		return err
	})
	return s
}

func (s s3Server) withLockedBucket() s3Server {
	s.withBucket("X-Amz-Bucket-Object-Lock-Enabled", "true")
	rule := []byte("<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled>" +
		"<Rule><DefaultRetention><Mode>COMPLIANCE</Mode><Days>1</Days></DefaultRetention></Rule></ObjectLockConfiguration>")
	must(s.request("PUT", "/backups?object-lock", rule))(s.T)
	return s
}

// behindProxy returns the server as it is reached through a proxy, which injects no fault yet.
func (s s3Server) behindProxy() (s3Server, *buckettest.Proxy) {
	forward := httputil.NewSingleHostReverseProxy(must(url.Parse(s.url))(s.T))
	forward.Transport, forward.ErrorLog = manyConnections.Transport, log.New(io.Discard, "", 0)
	proxy := &buckettest.Proxy{Server: forward}
	server := httptest.NewServer(proxy)
	s.Cleanup(server.Close)
	s.url = server.URL
	return s, proxy
}

// command prepares a command of a weedd's program. It has bucketKey, and nothing of the user's environment.
func (s s3Server) command(args ...string) *exec.Cmd {
	ctx, cancel := context.WithTimeout(s.Context(), 10*time.Minute)
	s.Cleanup(cancel)
	cmd := exec.CommandContext(ctx, s.node.binary, args...)
	cmd.Env = []string{"TMPDIR=" + filepath.Dir(s.node.config), "AWS_ACCESS_KEY_ID=" + bucketKey.AccessKey, "AWS_SECRET_ACCESS_KEY=" + bucketKey.Secret}
	return cmd
}

func (s s3Server) weedd(exit int, args ...string) string {
	s.Helper()
	return s.run(exit, s.command(args...))
}

func (s s3Server) run(exit int, cmd *exec.Cmd, says ...string) string {
	s.Helper()
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState.ExitCode() != exit || slices.ContainsFunc(says, func(text string) bool { return !strings.Contains(string(out), text) }) {
		s.Fatalf("%v: %v, want exit code %d and %q\n%s", cmd.Args, err, exit, says, out)
	}
	return string(out)
}

// spooled returns the bytes in the spool of a weedd's commands.
func (s s3Server) spooled() (size int64) {
	for _, path := range must(filepath.Glob(filepath.Join(filepath.Dir(s.node.config), "weedd-spool-*/*/*.tmp")))(s.T) {
		if info, err := os.Stat(path); err == nil {
			size += info.Size()
		}
	}
	return size
}

// objectSet is objects of the bucket "photos", whose bytes follow from their numbers.
type objectSet struct{ first, count, size int }

// each calls do for the objects, in another order than that of their keys.
func (o objectSet) each(t *testing.T, do func(path string, content []byte) error) {
	t.Helper()
	var g errgroup.Group
	g.SetLimit(16)
	for _, i := range rand.New(rand.NewPCG(1, 2)).Perm(o.count) {
		g.Go(func() error {
			var seed [32]byte
			path, content := fmt.Sprintf("/photos/%08d", o.first+i), make([]byte, o.size)
			copy(seed[:], path)
			_, _ = rand.NewChaCha8(seed).Read(content) // never fails
			return do(path, content)
		})
	}
	if err := g.Wait(); err != nil {
		t.Fatal(err)
	}
}

func (s s3Server) store(o objectSet) {
	o.each(s.T, func(path string, content []byte) error {
		_, err := s.request("PUT", path, content)
		return err
	})
}

func (s s3Server) compare(o objectSet) {
	o.each(s.T, func(path string, content []byte) error {
		got, err := s.request("GET", path, nil)
		if err == nil && !bytes.Equal(got, content) {
			err = fmt.Errorf("%s differs", path)
		}
		return err
	})
}

// TestBuckets is run by hand. E2E_MINIO and E2E_GARAGE name the programs of these servers.
func TestBuckets(t *testing.T) {
	binary := testkit.Build(t, "weedd/daemon/weedd")
	for name, start := range bucketServers {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			outliveAllHosts(start(t, binary), binary)
		})
	}
}

// inTurns gives every other request a fault, each in turn. The first requests get none, since a proxy's page
// would be taken for a wrong address. A frozen answer costs a minute, so each kind comes once.
func inTurns(injected map[string]int) func(int, *http.Request) buckettest.Fault {
	names := slices.Sorted(maps.Keys(buckettest.Faults))
	return func(n int, r *http.Request) buckettest.Fault {
		name := names[n/2%len(names)]
		if n%2 == 0 || r.URL.Query().Has("delimiter") || strings.HasPrefix(name, "frozen") && injected[name] > 0 {
			return nil
		}
		injected[name]++
		return buckettest.Faults[name]
	}
}

// outliveAllHosts backs up encrypted objects and a file with age, through faults, and restores them into a new cluster.
func outliveAllHosts(direct s3Server, binary string) {
	t := direct.T
	target, proxy := direct.behindProxy()
	//lint:ignore SA1019 Debian's age reads no other keys
	ageKey, storeKey := tempFile(t, must(age.GenerateX25519Identity())(t).String()), tempFile(t, strings.Repeat("2c", 32))
	old := startWeedd(t, binary, true, "WEEDD_S3_ENCRYPTION_KEY="+storeKey)
	old.weedd(0, "s3", "encryption", "use", "--master", old.node.master())
	must(old.request("PUT", "/photos", nil))(t)
	sets := []objectSet{{0, 300, 1000}, {1000, 2, 6 << 20}, {2000, 50, 3000}}
	old.store(sets[0])
	old.store(sets[1])
	fid := must(must(testkit.PostFile(manyConnections, old.node.endpoint().Submit, "a.txt", []byte("a file")))(t).SubmittedID(len("a file")))(t)
	place := target.url + "/backups/a b+c"
	backUp := func(place string, more ...string) *exec.Cmd {
		return old.command(append([]string{"backup", place, "--age-key", ageKey, "--master", old.node.master()}, more...)...)
	}

	old.run(exitError, backUp(old.url+"/photos/backups"), "served by the cluster that is to be backed up")
	old.run(exitError, backUp(target.url+"/absent"), "has no bucket absent")
	wrong := backUp(place)
	wrong.Env = append(wrong.Env, "AWS_SECRET_ACCESS_KEY=wrong")
	old.run(exitError, wrong, " wrong")
	target.checkRefusesLateWrites()

	killed, uploading := backUp(place), make(chan struct{})
	noteUpload := sync.OnceFunc(func() { close(uploading) })
	proxy.Inject(func(_ int, r *http.Request) buckettest.Fault {
		if r.Method == http.MethodPut && r.ContentLength > 1<<20 {
			noteUpload()
			return buckettest.Freeze
		}
		return nil
	})
	if err := killed.Start(); err != nil {
		t.Fatal(err)
	}
	select {
	case <-uploading:
	case <-time.After(time.Minute):
		t.Fatal("the backup uploads no segment")
	}
	elsewhere := backUp(place)
	elsewhere.Env = append(elsewhere.Env, "TMPDIR="+t.TempDir())
	old.run(exitError, elsewhere, "try again when it has ended")
	_ = killed.Process.Signal(syscall.SIGKILL)
	_ = killed.Wait() // it says "killed"
	if old.spooled() == 0 {
		t.Error("the killed backup has left nothing in its spool")
	}

	injected := map[string]int{}
	proxy.Inject(inTurns(injected))
	old.run(0, backUp(place))
	old.store(sets[2])
	old.run(0, backUp(place, "--keep-last", "1"), "removed 1 backup")
	if left := old.spooled(); left > 0 {
		t.Errorf("%d bytes are left in the spool", left)
	}
	old.run(0, old.command("backup", "check", place, "--age-key", ageKey), "intact")

	t.Run("rclone sync", func(t *testing.T) {
		old := old
		old.T = t
		dir, copied := filepath.Join(t.TempDir(), "backup"), direct.url+"/backups/copy"
		direct.sync(t, "server:backups/a b+c", dir)
		old.run(0, backUp(dir), "backup 3 ")
		direct.sync(t, dir, "server:backups/copy")
		old.run(0, backUp(copied, "--keep-last", "1"), "backup 4 ", "removed 2 backups")
		direct.sync(t, "server:backups/copy", dir)
		for _, place := range []string{dir, copied} {
			old.run(0, old.command("backup", "check", place, "--age-key", ageKey), "intact")
		}
	})

	old.node.kill()
	if err := os.RemoveAll(old.node.data); err != nil {
		t.Fatal(err)
	}
	fresh := startWeedd(t, binary, false, "WEEDD_S3_ENCRYPTION_KEY="+storeKey)
	fresh.weedd(0, "s3", "encryption", "use", "--master", fresh.node.master())
	fresh.weedd(0, "restore", place, "--age-key", ageKey, "--encryption-key", storeKey, "--master", fresh.node.master())
	for _, set := range sets {
		fresh.compare(set)
	}
	if got := must(testkit.Get(t.Context(), manyConnections, fresh.node.endpoint().Files+fid))(t); string(got) != "a file" {
		t.Errorf("the file is %q", got)
	}
	proxy.Inject(nil)
	t.Log("faults:", injected)
	if len(injected) < len(buckettest.Faults) {
		t.Error("not all faults were injected")
	}
}

// TestBucketOutage is run by hand. The bucket is down for five minutes in the middle of a backup, with a full
// spool and streams from the node that stand still, and again in the middle of a restore.
func TestBucketOutage(t *testing.T) {
	t.Parallel()
	binary, set := testkit.Build(t, "weedd/daemon/weedd"), objectSet{0, 80, 16 << 20}
	target, proxy := bucketServers["weedd"](t, binary).behindProxy()
	old, fresh := startWeedd(t, binary, true, "WEEDD_VOLUME_REPAIR_RATE=0B"), startWeedd(t, binary, false)
	must(old.request("PUT", "/photos", nil))(t)
	old.store(set)
	for i, s := range []s3Server{old, fresh} {
		var ends time.Time
		segments := 0
		proxy.Inject(func(_ int, r *http.Request) buckettest.Fault {
			if strings.HasSuffix(r.URL.Path, ".seg") {
				segments++
				if segments == 1+100*i {
					ends = time.Now().Add(5 * time.Minute)
				}
			}
			if time.Now().Before(ends) {
				return buckettest.Faults["503"]
			}
			return nil
		})
		cost := s.measure(target, []string{"backup", "restore"}[i], target.url+"/backups")
		t.Log(cost)
		if cost.wall < 5*time.Minute || cost.spool > 1100<<20 {
			t.Error("there was no outage, or the spool was too large")
		}
	}
	fresh.compare(set)
}

// checkRefusesLateWrites checks what the lock relies on against a holder that was frozen.
func (s s3Server) checkRefusesLateWrites() {
	for _, method := range []string{"PUT", "DELETE"} {
		for age, works := range map[time.Duration]bool{7 * time.Minute: true, 9 * time.Minute: false} {
			req := must(http.NewRequest(method, s.url+"/backups/late", nil))(s.T)
			req.Header.Set("Content-MD5", "1B2M2Y8AsgTpgAmY7PhCfg==") // of nothing
			s.key.Presign(req, time.Now().Add(-age), 8*time.Minute)
			if r := must(testkit.Do(manyConnections, req))(s.T); r.Succeeded() != works {
				s.Errorf("%s, signed %v ago for 8 minutes: %v", method, age, r)
			}
		}
	}
}

// sync runs rclone, for which the server is "server:".
func (s s3Server) sync(t *testing.T, from, to string) {
	rclone, err := exec.LookPath(filepath.Join(os.Getenv("E2E_S3_CLIENTS"), "rclone"))
	if err != nil {
		notChecked(t, "copies of a backup with rclone: it is not installed; E2E_S3_CLIENTS may name the directory of programs")
	}
	cmd := exec.CommandContext(t.Context(), rclone, "sync", "--config", tempFile(t, fmt.Sprintf(
		"[server]\ntype = s3\nprovider = Minio\nendpoint = %s\naccess_key_id = %s\nsecret_access_key = %s\nregion = %s\n",
		s.url, s.key.AccessKey, s.key.Secret, s.key.Region)), from, to)
	cmd.Env = []string{"HOME=" + t.TempDir()}
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("rclone sync %s %s: %v\n%s", from, to, err, out)
	}
}
