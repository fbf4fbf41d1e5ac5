package cli

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"weedd/cluster"
	"weedd/daemon/client"
)

func TestReadyAsksAPortTheWayItServes(t *testing.T) {
	t.Parallel()
	port := func(secure bool, status int, body string) string {
		s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path != "/readyz" {
				t.Errorf("asked for %s", r.URL)
			}
			w.WriteHeader(status)
			_, _ = io.WriteString(w, body)
		}))
		s.Config.ErrorLog = log.New(io.Discard, "", 0)
		if secure {
			s.StartTLS()
		} else {
			s.Start()
		}
		t.Cleanup(s.Close)
		return s.Listener.Addr().String()
	}
	plain, waits := port(false, 200, "{}"), port(true, 503, `{"reasons":["no master leads"]}`)
	closed := strings.Replace(plain, "127.0.0.1", "127.0.0.2", 1)
	for name, c := range map[string]struct {
		addrs []string
		fails string
	}{
		"plain":              {[]string{plain}, ""},
		"TLS":                {[]string{port(true, 200, "{}")}, ""},
		"only a second role": {[]string{closed, plain}, ""},
		"not ready":          {[]string{waits, plain}, "not ready: no master leads"},
		"another program":    {[]string{port(false, 404, "")}, "answers 404"},
		"nobody":             {[]string{closed}, "no node listens at " + closed},
	} {
		var out bytes.Buffer
		err := ready(t.Context(), c.addrs, true, &out)
		if (err == nil) != (c.fails == "") || err != nil && !strings.Contains(err.Error(), c.fails) || strings.Contains(out.String(), `"ready": true`) != (err == nil) {
			t.Errorf("%s: %v\n%s", name, err, &out)
		}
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

// The playbooks name each master with both schemes.
func TestAMasterThatIsNamedWithBothSchemesMustAnswerOne(t *testing.T) {
	t.Parallel()
	s := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, `{"IsLeader":true}`) }))
	defer s.Close()
	plain := s.Listener.Addr().String()
	for masters, want := range map[string]int{s.URL + "," + plain: 0, plain: 1} {
		c, err := client.New(client.Options{Masters: []string{masters}, HTTP: s.Client()})
		if err != nil {
			t.Fatal(err)
		}
		if got := queryMasters(t.Context(), c, cluster.View{}, cluster.SeverityError); len(got) != want {
			t.Errorf("%s: %v", masters, got)
		}
	}
}
