package admintoken

import (
	"bytes"
	"context"
	"crypto/tls"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"weedd/volume/web/access"
)

var (
	ours   = New(bytes.Repeat([]byte{1}, 32))
	theirs = New(bytes.Repeat([]byte{2}, 32))
)

func tokenFile(t *testing.T, token string) string {
	path := filepath.Join(t.TempDir(), FileName)
	if err := Write(path, token); err != nil {
		t.Fatal(err)
	}
	return path
}

// closedNode echoes the bodies of admins.
func closedNode(token, path string) http.Handler {
	echo := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		_, _ = w.Write(body)
	})
	rules := access.Rules{S3Only: true, AdminToken: token}
	return Prove(token, path, rules.Gate(echo, nil, nil))
}

func serve(t *testing.T, secure bool, h http.Handler) *httptest.Server {
	s := httptest.NewUnstartedServer(h)
	s.Config.ErrorLog = log.New(io.Discard, "", 0)
	if secure {
		s.StartTLS()
	} else {
		s.Start()
	}
	t.Cleanup(s.Close)
	return s
}

// withoutOurToken fails the test if h gets it.
func withoutOurToken(t *testing.T, h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if text, _ := httputil.DumpRequest(r, false); bytes.Contains(text, []byte(ours)) {
			t.Error("a stranger has got the token")
		}
		h.ServeHTTP(w, r)
	})
}

func newClient(t *testing.T, given string) *http.Client {
	c := &http.Client{Transport: NewTransport(&http.Transport{DisableKeepAlives: true}, Tokens{Given: given})}
	t.Cleanup(c.CloseIdleConnections)
	return c
}

// post returns the body of the response, or the error.
func post(c *http.Client, target string) string {
	resp, err := c.Post(target+"/x", "text/plain", strings.NewReader("admitted"))
	if err != nil {
		return err.Error()
	}
	defer resp.Body.Close()
	body, _ := io.ReadAll(resp.Body)
	return string(body)
}

func plain(s *httptest.Server) string { return "http://" + s.Listener.Addr().String() }

func TestACommandFindsTheTokenOfANode(t *testing.T) {
	node := closedNode(ours, tokenFile(t, ours))
	secure := serve(t, true, node)
	for _, target := range []string{serve(t, false, node).URL, secure.URL, plain(secure)} {
		c := newClient(t, "")
		for range 2 {
			if got := post(c, target); got != "admitted" {
				t.Errorf("%s: %s", target, got)
			}
		}
	}
}

func TestANodeThatSeesAnotherBootIDIsAcceptedOnlyByItsNoteInAUsualPlace(t *testing.T) {
	path := filepath.Join(t.TempDir(), FileName)
	defer func(before []string) { usualFiles = before }(usualFiles)
	usualFiles = []string{path}
	if err := Write(path, ours); err != nil || !slices.Equal(notedHosts(), []string{thisHost()}) {
		t.Fatal(err, notedHosts())
	}
	const otherBoot = "another boot"
	node := closedNode(ours, path)
	s := serve(t, false, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != challengePath {
			node.ServeHTTP(w, r)
			return
		}
		w.Header().Set(proofHeader, proofOf(ours, r.Header.Get(challengeHeader), r.Host+" "+otherBoot))
		w.Header().Set(fileHeader, path)
		w.WriteHeader(http.StatusNoContent)
	}))
	isAdmitted := func() bool { return post(newClient(t, ""), s.URL) == "admitted" }
	if isAdmitted() {
		t.Error("the proof of another host has been accepted")
	}
	if err := os.WriteFile(path+hostSuffix, []byte(otherBoot), 0o600); err != nil || !isAdmitted() {
		t.Error("the proof of this host's node has been refused", err)
	}
	usualFiles = nil
	if isAdmitted() {
		t.Error("a note that the server has named has been believed")
	}
}

func TestAStreamIsSentWithTheTokenAtOnce(t *testing.T) {
	s := serve(t, false, closedNode(ours, tokenFile(t, ours)))
	req, _ := http.NewRequest(http.MethodPost, s.URL+"/x", io.MultiReader(strings.NewReader("once")))
	req.Header.Set("Expect", "100-continue")
	resp, err := newClient(t, "").Do(req)
	if err != nil || resp.StatusCode != http.StatusOK {
		t.Fatal(resp, err)
	}
	resp.Body.Close()
}

func TestAUserWithoutTheTokenIsToldWhatToDo(t *testing.T) {
	node := closedNode(ours, "/nowhere/"+FileName)
	for _, secure := range []bool{false, true} {
		target := plain(serve(t, secure, node))
		if got := post(newClient(t, ""), target); !strings.Contains(got, "sudo") || !strings.Contains(got, Variable) {
			t.Errorf("%s: %s", target, got)
		}
	}
	if got := post(newClient(t, ours), serve(t, false, node).URL); got != "admitted" {
		t.Errorf("with a token that is given: %s", got)
	}
}

func TestACommandSaysThatItSkipsATokenForItsMode(t *testing.T) {
	path := tokenFile(t, ours)
	if err := os.Chmod(path, 0o777); err != nil {
		t.Fatal(err)
	}
	for _, secure := range []bool{false, true} {
		got := post(newClient(t, ""), plain(serve(t, secure, closedNode(ours, path))))
		if !strings.Contains(got, "chmod 600 "+path) || strings.Contains(got, "sudo") {
			t.Errorf("with TLS %t: %s", secure, got)
		}
	}
}

func TestADerivedTokenGoesOnlyToANodeThatProvesIt(t *testing.T) {
	c := &http.Client{Transport: NewTransport(&http.Transport{DisableKeepAlives: true}, Tokens{Derived: ours})}
	for _, secure := range []bool{false, true} {
		if got := post(c, plain(serve(t, secure, closedNode(ours, "/nowhere/"+FileName)))); got != "admitted" {
			t.Errorf("our node: %s", got)
		}
		if got := post(c, plain(serve(t, secure, withoutOurToken(t, closedNode(theirs, "/nowhere/"+FileName))))); got == "admitted" {
			t.Error("another cluster has admitted the command")
		}
	}
}

func TestStrangersDoNotGetTheToken(t *testing.T) {
	path := tokenFile(t, ours)
	for _, secure := range []bool{false, true} {
		real, _ := url.Parse(serve(t, secure, closedNode(ours, path)).URL)
		relay := httputil.NewSingleHostReverseProxy(real)
		relay.Transport = &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableKeepAlives: true}
		for name, h := range map[string]http.Handler{"another cluster that names our file": closedNode(theirs, path), "a relay to a real node": relay} {
			s := serve(t, secure, withoutOurToken(t, h))
			for _, target := range []string{s.URL, plain(s)} {
				if post(newClient(t, ""), target) == "admitted" {
					t.Errorf("%s at %s has admitted the command", name, target)
				}
			}
		}
	}
}

func TestACommandGoesOnAfterARestartHasChangedTheToken(t *testing.T) {
	path := tokenFile(t, ours)
	var node atomic.Value
	node.Store(closedNode(ours, path))
	s := serve(t, false, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { node.Load().(http.Handler).ServeHTTP(w, r) }))
	c := newClient(t, "")
	for _, token := range []string{ours, theirs, theirs} {
		if err := Write(path, token); err != nil {
			t.Fatal(err)
		}
		node.Store(closedNode(token, path))
		if got := post(c, s.URL); got != "admitted" {
			t.Fatal(got)
		}
	}
}

func TestWhoTakesOverThePortOfANodeDoesNotGetTheToken(t *testing.T) {
	path := tokenFile(t, ours)
	var down atomic.Bool
	node, stranger := closedNode(ours, path), withoutOurToken(t, closedNode(theirs, path))
	s := serve(t, false, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if down.Load() {
			stranger.ServeHTTP(w, r)
			return
		}
		node.ServeHTTP(w, r)
	}))
	c := newClient(t, "")
	if got := post(c, s.URL); got != "admitted" {
		t.Fatal(got)
	}
	down.Store(true)
	if got := post(c, s.URL); !strings.Contains(got, "does not get it") {
		t.Error(got)
	}
}

func TestTheTokenOfAnotherUserReplacesNoCertificate(t *testing.T) {
	path := tokenFile(t, theirs)
	if os.Geteuid() != 0 || os.Chown(path, 65534, 65534) != nil {
		t.Skip("NOT CHECKED: only root can read the file of another user")
	}
	if got := post(newClient(t, ""), serve(t, true, closedNode(theirs, path)).URL); !strings.Contains(got, "certificate") {
		t.Error(got)
	}
}

func TestOtherServersAreNotChallenged(t *testing.T) {
	var dials atomic.Int32
	s := serve(t, false, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusUnauthorized) }))
	base := &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
		dials.Add(1)
		return new(net.Dialer).DialContext(ctx, network, addr)
	}}
	post(&http.Client{Transport: NewTransport(base, Tokens{})}, s.URL)
	if dials.Load() != 1 {
		t.Errorf("%d connections for one request", dials.Load())
	}
}

func TestOnlyItsOwnerCanReadTheFile(t *testing.T) {
	path := tokenFile(t, theirs)
	if err := os.Chmod(path, 0o644); err != nil {
		t.Fatal(err)
	}
	if token, _ := Read(path); token != "" {
		t.Error("a file that everybody can read is used")
	}
	if err := Write(path, ours); err != nil {
		t.Fatal(err)
	}
	info, _ := os.Stat(path)
	if token, _ := Read(path); token != ours || info.Mode().Perm() != 0o600 {
		t.Errorf("%q with mode %v", token, info.Mode())
	}
}

func TestATokenThatOthersCanReadGetsAWarning(t *testing.T) {
	path := filepath.Join(t.TempDir(), FileName)
	if err := Write(path, New(make([]byte, 32))); err != nil {
		t.Fatal(err)
	}
	if warning := CheckPrivate(path); warning != "" {
		t.Errorf("of a private file: %s", warning)
	}
	for mode, who := range map[os.FileMode]string{0o644: "every user", 0o770: "every member"} {
		if err := os.Chmod(path, mode); err != nil {
			t.Fatal(err)
		}
		if warning := CheckPrivate(path); !strings.HasPrefix(warning, who) || !strings.Contains(warning, "chmod 600") {
			t.Errorf("of a file with mode %o: %q", mode, warning)
		}
	}
}
