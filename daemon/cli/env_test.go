package cli

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/test/bufconn"

	"weedd/daemon/cli/clitest"
	"weedd/volume/base/vfs/faultfs"
)

// Each command runs against a node that answers, one that refuses, and one that hangs. The
// bubble fails the test if a goroutine is left.
func TestCommandsUseTheNetworkOfTheirEnvAndLeaveNothing(t *testing.T) {
	t.Parallel()
	const at, id = "127.1.2.3:9333", "3,01637037d6"
	for _, node := range []string{"answers", "refuses", "hangs"} {
		dir := clitest.WriteTree(t, map[string]string{"file": "x", "list": `{"path": "a", "fid": "` + id + `", "size": 1, "sha256": "` + strings.Repeat("0", 64) + `"}` + "\n"})
		lines := []string{"ready " + at, "volume check --server " + at, "chaos --nodes " + at, "__complete drain --master " + at + " x", "weed upload -master=" + at + " " + dir + "/file"}
		for _, line := range []string{"status", "status --whole --wait 5s", "events", "explain 3", "drain --wait node-1", "balance", "repair", "readonly 3", "code 3",
			"replication pics 001", "promote 3 node-1 --yes", "merge 3", "forget 3 --yes", "master remove node-1", "finalize --yes", "takeover", "put -", "get " + id + " -", "rm " + id, "stat " + id, "bench --count 2",
			"upload --manifest " + dir + "/manifest " + dir + "/file", "download " + dir + "/list " + dir + "/back"} {
			lines = append(lines, line+" --master "+at)
		}
		synctest.Test(t, func(t *testing.T) {
			var commands sync.WaitGroup
			for _, line := range lines {
				commands.Go(func() { runAgainst(t, node, at, line) })
			}
			commands.Wait()
		})
	}
}

// runAgainst runs a command line for at most a minute, on a network with one node.
func runAgainst(t *testing.T, node, at, line string) {
	var dials, open atomic.Int32
	l := bufconn.Listen(1 << 16)
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		io.Copy(io.Discard, r.Body) // only then does the server notice a closed connection
		if node == "hangs" {
			<-r.Context().Done()
		}
		if node == "refuses" && r.URL.Path != "/cluster/view" {
			w.WriteHeader(http.StatusNotFound)
		}
		fmt.Fprint(w, "{}")
	})}
	go server.Serve(l)
	defer server.Close()
	var out lockedBuffer
	env := Env{Stdin: strings.NewReader("x"), Stdout: &out, Stderr: &out, Version: "1", Dial: func(ctx context.Context, _, addr string) (net.Conn, error) {
		if addr != at {
			return nil, fmt.Errorf("no route to %s", addr)
		}
		dials.Add(1)
		conn, err := l.DialContext(ctx)
		if err != nil {
			return nil, err
		}
		open.Add(1)
		return closeFunc{conn, sync.OnceFunc(func() { open.Add(-1) })}, nil
	}}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	code := Run(ctx, env, strings.Fields(line))
	time.Sleep(time.Nanosecond) // goroutines that are ending get their turn
	if dials.Load() == 0 || open.Load() != 0 {
		t.Errorf("%s, at a node that %s: %d dials, %d connections left, exit code %d\n%s", line, node, dials.Load(), open.Load(), code, out.String())
	}
}

type closeFunc struct {
	net.Conn
	closed func()
}

func (c closeFunc) Close() error {
	c.closed()
	return c.Conn.Close()
}

func TestCommandsReadTheVariablesAndVersionOfTheirEnv(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	env := Env{Stdout: &out, Stderr: &out, Version: "7.7", Environ: []string{"WEEDD_CONFIG=/nowhere", "WEEDD_CONFIG=../../configs/one-node.toml", "WEEDD_RACK=r9"}}
	if code := Run(t.Context(), env, []string{"config", "show"}); code != 0 || !strings.Contains(out.String(), `rack = "r9"`) {
		t.Errorf("config show: exit code %d\n%s", code, &out)
	}
	out.Reset()
	var v versionInfo
	Run(t.Context(), env, []string{"version", "--json"})
	if json.Unmarshal([]byte(out.String()), &v) != nil || v.Version != "7.7" {
		t.Errorf("version: %s", &out)
	}
}

func TestVolumeCommandsUseTheFileSystemOfTheirEnv(t *testing.T) {
	t.Parallel()
	var tar, out strings.Builder
	if code := Run(t.Context(), Env{Stdout: &tar, Stderr: &out}, []string{"volume", "export", "--volume", "1", "--out", "-", seaweedVolume(t, "v3-basic", "")}); code != 0 {
		t.Fatal(&out)
	}
	disk, dir := faultfs.New(1), filepath.Join(t.TempDir(), "disk")
	if err := disk.MkdirAll(dir); err != nil {
		t.Fatal(err)
	}
	for _, line := range []string{"import DIR --volume 7 -", "list DIR", "check DIR", "fix --all DIR", "export --volume 7 --out - DIR"} {
		env := Env{FS: disk, Stdin: strings.NewReader(tar.String()), Stderr: &out}
		if code := Run(t.Context(), env, strings.Fields("volume "+strings.ReplaceAll(line, "DIR", dir))); code != 0 {
			t.Errorf("%s: exit code %d\n%s", line, code, &out)
		}
	}
	if _, err := os.Stat(dir); err == nil {
		t.Error("the directory exists on the host")
	}
}

// The three kinds of commands each make their own connections.
func TestCommandsShowTheCertificateOfTheEnvironment(t *testing.T) {
	t.Parallel()
	environ := []string{"WEED_HTTPS_CLIENT_ENABLED=true"}
	shown := make(chan bool, 100)
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		select {
		case shown <- len(r.TLS.PeerCertificates) > 0:
		default:
		}
		w.WriteHeader(http.StatusUnauthorized)
	}))
	s.TLS = &tls.Config{ClientAuth: tls.RequestClientCert}
	s.StartTLS()
	defer s.Close()
	key, err := x509.MarshalPKCS8PrivateKey(s.TLS.Certificates[0].PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	for name, b := range map[string]*pem.Block{"CERT": {Type: "CERTIFICATE", Bytes: s.Certificate().Raw}, "CA": {Type: "CERTIFICATE", Bytes: s.Certificate().Raw}, "KEY": {Type: "PRIVATE KEY", Bytes: key}} {
		path := filepath.Join(t.TempDir(), name)
		if err := os.WriteFile(path, pem.EncodeToMemory(b), 0o600); err != nil {
			t.Fatal(err)
		}
		environ = append(environ, "WEED_HTTPS_CLIENT_"+name+"="+path)
	}
	for _, line := range []string{"events --master", "volume check --server", "chaos --nodes"} {
		var out bytes.Buffer
		Run(t.Context(), Env{Stdout: &out, Stderr: &out, Environ: environ}, append(strings.Fields(line), s.Listener.Addr().String()))
		if len(shown) == 0 {
			t.Errorf("%s: no request came: %s", line, &out)
		}
		for len(shown) > 0 {
			if !<-shown {
				t.Errorf("%s: a request came without a certificate", line)
			}
		}
	}
}
