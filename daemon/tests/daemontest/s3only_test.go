package daemontest_test

import (
	"bufio"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	"weedd/cluster/masterpb"
	"weedd/daemon/cli"
	"weedd/daemon/config"
	"weedd/daemon/network/admintoken"
	"weedd/daemon/network/internalnet"
	"weedd/daemon/tests/daemontest"
	"weedd/daemon/tests/warnings"
	"weedd/volume/volumepb"
)

// onlyS3 returns the settings of a store with S3 alone, and a new cluster key.
func onlyS3(t *testing.T) func(int, *config.Config) {
	key := filepath.Join(t.TempDir(), "cluster.key")
	if err := os.WriteFile(key, []byte(internalnet.NewKey().Text()), 0o600); err != nil {
		t.Fatal(err)
	}
	return func(i int, c *config.Config) {
		salvageSettings(i, c)
		c.Master.Files, c.ClusterKey, c.Access.S3Only = true, key, true
	}
}

// startClosed starts a cluster whose own client is an admin, as the commands are.
func startClosed(t *testing.T, c *daemontest.Cluster, hosts int, change ...func(int, *config.Config)) *s3BackupHost {
	c.HTTP.Transport = admintoken.NewTransport(c.HTTP.Transport.(*http.Transport), admintoken.Tokens{})
	return &s3BackupHost{backupHost: newBackupHost(t, c.Start(hosts, change...))}
}

func tokenPath(n *daemontest.Node) string { return filepath.Join(n.Config.Data, admintoken.FileName) }

// clientAt returns a client without a token, on a host of its own.
func clientAt(t *testing.T, c *daemontest.Cluster, address string) *http.Client {
	transport := &http.Transport{DialContext: c.DialFrom(address)}
	t.Cleanup(transport.CloseIdleConnections)
	return &http.Client{Transport: transport, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
}

// fetch sends a request. header is names and values.
func fetch(t *testing.T, c *http.Client, method, url, body string, header ...string) (*http.Response, string) {
	t.Helper()
	req, _ := http.NewRequest(method, "http://"+url, strings.NewReader(body))
	for pair := range slices.Chunk(header, 2) {
		req.Header.Set(pair[0], pair[1])
	}
	res, err := c.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	text, _ := io.ReadAll(res.Body)
	return res, string(text)
}

// allPaths returns the paths of all routes, which TestOpenAPIHasEveryRoute keeps complete, and some that have none.
func allPaths(t *testing.T, fid string) (paths []string) {
	text, err := os.ReadFile("../../docs/reference/openapi.json")
	var api struct{ Paths map[string]any }
	if err := errors.Join(err, json.Unmarshal(text, &api)); err != nil {
		t.Fatal(err)
	}
	id, key, _ := strings.Cut(fid, ",")
	examples := strings.NewReplacer("{fid}", fid, "{volume}", id, "{key}", key, "{name}", "a.txt", "{node}", "a", "{call}", "list", "{asset}", "main.js")
	for _, path := range slices.Sorted(maps.Keys(api.Paths)) {
		paths = append(paths, examples.Replace(path))
	}
	return append(paths, "/a/future/route", "/healthz/../submit", "//submit", "/healthz/")
}

func TestAStrangerReachesNothingButS3(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		const listed, monitor = "10.1.0.1", "10.2.3.4"
		h := startClosed(t, daemontest.New(t), 1, onlyS3(t), func(_ int, c *config.Config) {
			c.Access.Allow, c.Access.Admin = []string{listed, "127.0.0.0/8"}, []string{listed}
			c.Access.Monitor, c.Volume.Public = []string{"10.2.0.0/16"}, config.Listen{Port: 8081}
		})
		n := h.node()
		fid := h.put("", 100)
		ports := []struct{ addr, open, monitored string }{
			{n.Self.MasterHTTP, "/healthz /readyz /cluster/healthz /cluster/healthy /cluster/gossip /favicon.ico /ui/files /ui/files/ /ui/files/main.js /ui/files/s3 /ui/files/signin /ui/files/session /ui/files/admin",
				"/ /ui/index.html /metrics /raft/stats /cluster/status /cluster/view /cluster/known /cluster/events /cluster/traffic /cluster/operation"},
			{n.Self.VolumeHTTP, "/healthz /readyz /favicon.ico", "/ /ui/index.html /metrics /status"},
			{n.Config.Address + ":8081", "", ""},
		}
		walk := func(from string) {
			c := clientAt(t, h.c, from)
			for _, port := range ports {
				reached := port.open
				if from == monitor {
					reached += " " + port.monitored
				}
				for _, path := range allPaths(t, fid) {
					want := slices.Contains(strings.Fields(reached), path)
					for _, method := range []string{"GET", "HEAD", "POST", "PUT", "DELETE", "OPTIONS"} {
						res, _ := fetch(t, c, method, port.addr+path+"?proxied=true", "", "X-Forwarded-For", monitor, "Authorization", "Bearer ")
						if got := res.StatusCode != http.StatusUnauthorized; got != want && (got || method == "GET") {
							t.Errorf("%s %s%s from %s: %s", method, port.addr, path, from, res.Status)
						}
					}
				}
			}
		}
		for _, lane := range []bool{true, false} {
			n.Reload(func(c *config.Config) { c.Limits.Lane = lane })
			for _, from := range []string{"127.0.0.6", "10.9.9.9", listed, monitor} {
				walk(from)
			}
		}
		res, _ := fetch(t, clientAt(t, h.c, monitor), "POST", n.Self.MasterHTTP+"/cluster/operation", `{"repair":{}}`, "Content-Type", "application/json")
		if res.StatusCode != http.StatusUnauthorized {
			t.Errorf("a monitor changes the cluster: %s", res.Status)
		}
		if data, err := n.Read(fid); len(data) != 100 {
			t.Errorf("the admin's file after the walk: %q, %v", data, err)
		}

		h.c.Expect("gRPC call refused")
		wantClosed(t, n.MasterGRPC(), masterpb.Seaweed_ServiceDesc)
		wantClosed(t, n.VolumeGRPC(), volumepb.VolumeServer_ServiceDesc)
		wantRefusedBeforeTheBody(t, h.c, n.Self.MasterHTTP, "/submit")
		wantRefusedBeforeTheBody(t, h.c, n.Self.VolumeHTTP, "/"+fid)
	})
}

func wantClosed(t *testing.T, conn *grpc.ClientConn, service grpc.ServiceDesc) {
	methods := []string{"OfTheFuture"}
	for _, m := range service.Methods {
		methods = append(methods, m.MethodName)
	}
	for _, m := range service.Streams {
		methods = append(methods, m.StreamName)
	}
	for _, method := range methods {
		if err := conn.Invoke(t.Context(), "/"+service.ServiceName+"/"+method, &emptypb.Empty{}, &emptypb.Empty{}); status.Code(err) != codes.PermissionDenied {
			t.Errorf("%s: %v", method, err)
		}
	}
}

func wantRefusedBeforeTheBody(t *testing.T, c *daemontest.Cluster, addr, path string) {
	conn, err := c.Dial(t.Context(), "tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	fmt.Fprintf(conn, "POST %s HTTP/1.1\r\nHost: %s\r\nContent-Length: 1000000\r\n\r\n", path, addr)
	began := time.Now()
	if line, _ := bufio.NewReader(conn).ReadString('\n'); !strings.Contains(line, " 401 ") || time.Since(began) > time.Second {
		t.Errorf("%s without its body: %q after %v", path, line, time.Since(began))
	}
}

func TestAPersonSignsInWithTheToken(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		h := startClosed(t, daemontest.New(t), 1, onlyS3(t), func(_ int, c *config.Config) { c.ClusterKey, c.Alone = "", true })
		n, browser := h.node(), clientAt(t, h.c, "127.0.0.6")
		token, _ := admintoken.Read(tokenPath(n))
		if token == admintoken.New(internalnet.InsecureKey().Admin()) {
			t.Error("everybody knows the token of a node without a cluster key")
		}
		res, _ := fetch(t, browser, "GET", n.Self.MasterHTTP+"/", "", "Accept", "text/html")
		if res.StatusCode != http.StatusSeeOther || res.Header.Get("Location") != "ui/files" {
			t.Errorf("the master's page, with no monitors: %s, %v", res.Status, res.Header)
		}
		res, _ = fetch(t, browser, "GET", n.Self.VolumeHTTP+"/", "", "Accept", "text/html")
		if res.StatusCode != http.StatusUnauthorized || !strings.HasPrefix(res.Header.Get("WWW-Authenticate"), "Basic ") {
			t.Errorf("the volume server's page, with no monitors: %s, %v", res.Status, res.Header)
		}
		n.Stop()
		n.Start()
		h.c.AwaitReady()
		browser = clientAt(t, h.c, "127.0.0.7")
		signedIn := "ann:" + token + "@" + n.Self.MasterHTTP
		if _, page := fetch(t, browser, "GET", signedIn+"/", "", "User-Agent", "Mozilla/5.0"); !strings.Contains(page, "serves only S3: <code>") {
			t.Errorf("the page, with the token of the last run: %.300s", page)
		}
		if res, _ := fetch(t, browser, "POST", signedIn+"/submit", "a", "Origin", "https://other.example"); res.StatusCode != http.StatusUnauthorized {
			t.Errorf("a page of another site uses the password: %s", res.Status)
		}
		if strings.Contains(n.Log(), token) {
			t.Error("the log has the token")
		}
	})
}

func TestCommandsWorkInAStoreWithS3Alone(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		h := startClosed(t, daemontest.New(t), 3, onlyS3(t), twoCopies)
		h.key = h.c.AddS3Key("app")
		h.s3("PUT", "/photos", "")
		h.s3("PUT", "/photos/cat", "a cat")
		masters := " --master " + h.c.MasterList()
		fid := h.put("", 100)
		for _, line := range []string{
			"status --whole --wait 5m", "events", "repair", "s3 key add other", "s3 key list", "s3 check", "s3 salvage --dry-run", "ls", "stat " + fid, "rm " + fid,
		} {
			h.run(0, line+masters)
		}
		h.run(0, "volume check --server "+h.node().Self.VolumeHTTP)
		h.c.Nodes[0].Kill()
		h.run(0, "backup /b"+masters)

		for _, n := range h.c.Nodes {
			n.Kill()
		}
		h.c = startClosed(t, h.c.Neighbor(), 3, onlyS3(t)).c
		h.c.AwaitMetadata()
		h.restore(0, "")
		h.wantObject("/photos/cat", "a cat")
	})
}

func TestUnderSystemdTheTokenIsInTheRuntimeDirectory(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "weedd-a")
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	t.Setenv("RUNTIME_DIRECTORY", dir)
	daemontest.Run(t, func(t *testing.T) {
		h := startClosed(t, daemontest.New(t), 1, onlyS3(t))
		h.run(0, "repair --master "+h.c.MasterList())
		if info, err := os.Stat(filepath.Join(dir, admintoken.FileName)); err != nil || info.Mode().Perm() != 0o600 {
			t.Error(info, err)
		}
	})
}

func TestARefusedCommandSaysHowToGetIn(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		h := startClosed(t, daemontest.New(t), 3, onlyS3(t), func(i int, c *config.Config) { c.Access.S3Only = i > 0 })
		h.c.AwaitMetadata()
		carried := tokenPath(h.c.Nodes[1]) + ".copy"
		if err := errors.Join(os.Rename(tokenPath(h.c.Nodes[1]), carried), os.Remove(tokenPath(h.c.Nodes[2]))); err != nil {
			t.Fatal(err)
		}
		closed := " --master " + h.c.Nodes[2].Self.MasterHTTP
		for _, line := range []string{"status", "s3 key list", "backup /b", "repair"} {
			if exit, _, said := h.try(t.Context(), line+closed); exit == 0 || !strings.Contains(said, "sudo") || !strings.Contains(said, admintoken.Variable) {
				t.Errorf("%s: exit code %d: %s", line, exit, said)
			}
			env := cli.Env{Dial: h.c.Dial, FS: h.disk, Environ: []string{admintoken.Variable + "=" + carried}}
			if err := daemontest.Command(t.Context(), env, strings.Fields(line+closed)...).Want(0); err != nil {
				t.Errorf("%s, as advised: %v", line, err)
			}
		}
		h.run(0, "s3 key list --token-file "+carried+closed)
		h.run(0, "status --whole --wait 1m --master "+h.c.MasterList()) // as on a host that is not closed yet
	})
}

func TestCommandsNeedNoSettingsForTLS(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		files := config.TLS{Cert: filepath.Join(t.TempDir(), "cert.pem"), Key: filepath.Join(t.TempDir(), "key.pem")}
		writeSelfSigned(t, files)
		c := daemontest.New(t)
		c.Expect(warnings.HandOverFailed...)
		h := startClosed(t, c, 1, onlyS3(t), func(_ int, c *config.Config) { c.TLS = files })
		c.AwaitMetadata()
		for _, scheme := range []string{"", "https://"} {
			for _, line := range []string{"status", "repair", "s3 key list", "backup /b"} {
				h.run(0, line+" --master "+scheme+h.node().Self.MasterHTTP)
			}
		}
		newMove(t, h).imports(0, "--finish --yes", "held: no new access")
		s3 := &http.Transport{DialContext: c.Dial, DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}
		res, err := (&http.Client{Transport: s3}).Get("https://" + h.node().Self.S3HTTP + "/_health")
		if err != nil || res.StatusCode != http.StatusOK {
			t.Fatal(res, err)
		}
		res.Body.Close()
	})
}

func TestAnExportOfSecretsIsRecorded(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		audit := filepath.Join(t.TempDir(), "audit.jsonl")
		h := newS3BackupHost(t, 1, func(_ int, c *config.Config) { c.S3.AuditLog = audit })
		h.run(0, h.backupLine())
		h.restore(0, "") // it compares the secret of the key that is there
		said := []string{"with the secrets of all keys", "The secret of S3 key"}
		if events := h.run(0, "events --master "+h.node().Self.MasterHTTP, said...); strings.Contains(events, h.key.Secret) {
			t.Errorf("the events have the secret:\n%s", events)
		}
		h.c.Await("the audit log has both", func() error {
			text, _ := os.ReadFile(audit)
			for _, what := range append(said, `"actor":"admin","address":"127.0.0.1","operation":"ExportSecrets"`) {
				if !strings.Contains(string(text), what) {
					return fmt.Errorf("no %s in %s", what, text)
				}
			}
			return nil
		})
	})
}

func TestOpenPortsForFilesAreNotedOnce(t *testing.T) {
	runParallel(t, func(t *testing.T) {
		c := daemontest.New(t)
		c.Expect(warnings.OpenFilePorts...)
		n := c.Start(1, daemontest.WithS3, func(_ int, c *config.Config) { c.Master.HTTP.Host, c.Insecure = "0.0.0.0", true }).Nodes[0]
		_, page, _ := n.Master("GET", "/")
		for _, text := range []string{n.Log(), string(page)} {
			if count := strings.Count(text, "s3_only = true"); count != 1 {
				t.Errorf("%d notes in %.2000s", count, text)
			}
		}
	})
}
