package channel

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"mime"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

const secret = "s3cr3t"

func message(subject, body string) Message {
	return Message{Subject: subject, Urgent: true, Body: func(limit int) string { return body[:min(limit, len(body))] }}
}

func TestWrongURLsAreExplainedWithoutTheirText(t *testing.T) {
	t.Parallel()
	for address, want := range map[Address]string{
		"ntfy.sh/s3cr3t":                                 "must begin with",
		"discord://s3cr3t@1":                             "must begin with",
		"slack+smtp://s3cr3t":                            "must begin with",
		"https:///s3cr3t":                                "not valid",
		"smtp://me:s3cr3t#1@h?from=a@b&to=c@d":           "%23",
		"smtp://me:s3cr3t/1@h?from=a@b&to=c@d":           "%2F",
		"smtp://me:12?s3cr3t@h?from=a@b&to=c@d":          "%3F",
		"smtp://me:s3cr3t@h?to=c@d":                      "from and to",
		"smtp://me:s3cr3t@h?from=a@b&to=c":               "from and to",
		"smtp://me:s3cr3t@h:99999?from=a@b&to=c@d":       "HOST:PORT",
		"smtp://me:s3cr3t@h?from=a@b&to=c@d&tls=off":     "without a password",
		"https://h/s3cr3t\nhttps://h/other":              "several lines",
		"smtp://a@b:s3cr3t two@h?from=a@b&to=c+x@d,e@f":  "",
		"smtps://h/?from=Store <a@b>&to=c@d&to=e@f":      "",
		"smtp://h?from=a@b&to=c@d&tls=off":               "",
		"gotify+http://[::1]:81/message?token=s3cr3t":    "",
		"'slack+https://hooks.example/services/s3cr3t' ": "",
	} {
		got := fmt.Sprint(address.Check())
		if want == "" && got != "<nil>" || !strings.Contains(got, want) || strings.Contains(got+fmt.Sprint(address), secret) {
			t.Errorf("%q: %s, want %q", string(address), got, want)
		}
	}
}

// request is what a service has got.
type request struct {
	*http.Request
	body string
}

// service starts a server with TLS that answers with status, and returns the way to it as example.com.
func service(t *testing.T, status int) (Network, *httptest.Server, <-chan request) {
	requests := make(chan request, 1)
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		requests <- request{r, string(body)}
		w.Header().Set("Location", "/elsewhere")
		http.Error(w, r.URL.String(), status)
	}))
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS()
	t.Cleanup(server.Close)
	return networkTo(server.Listener, server.Certificate()), server, requests
}

func networkTo(l net.Listener, root *x509.Certificate) Network {
	n := Network{Roots: x509.NewCertPool(), Dial: func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, l.Addr().String())
	}}
	n.Roots.AddCert(root)
	return n
}

func TestEachServiceGetsItsForm(t *testing.T) {
	t.Parallel()
	n, _, requests := service(t, http.StatusOK)
	send := func(to Address, m Message) (r request, fields map[string]any) {
		t.Helper()
		if err := n.Send(t.Context(), to, m); err != nil {
			t.Fatal(err)
		}
		r = <-requests
		_ = json.Unmarshal([]byte(r.body), &fields) // plain text has none
		return r, fields
	}

	file := filepath.Join(t.TempDir(), "url")
	if err := os.WriteFile(file, []byte("\ufeffhttps://:tk_1@example.com/topic\r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	r, _ := send(Address(file), message("büro: 1 error", "text"))
	title, _ := new(mime.WordDecoder).DecodeHeader(r.Header.Get("Title"))
	if _, token, _ := r.BasicAuth(); token != "tk_1" || title != "büro: 1 error" || r.body != "text" || r.URL.Path != "/topic" {
		t.Errorf("ntfy gets %v %v %q", r.URL, r.Header, r.body)
	}

	r, fields := send("gotify+https://example.com/message?token=t", message("title", "text"))
	if fmt.Sprint(fields) != "map[message:text priority:8 title:title]" || r.URL.RawQuery != "token=t" {
		t.Errorf("Gotify gets %v at %v", fields, r.URL)
	}

	_, fields = send("slack+https://example.com/hook", message("<!here>", "``` @Everyone a@b "+strings.Repeat("<", 3000)))
	text := fields["text"].(string)
	if len(text) > 2000 || strings.Count(text, "```") != 2 || strings.Contains(text, "<") || strings.Contains(text, "@Every") || !strings.Contains(text, "a@b") {
		t.Errorf("a chat gets %d bytes: %q", len(text), text)
	}

	if err := n.Beat(t.Context(), "https://example.com/ping"); err != nil || (<-requests).Method != http.MethodGet {
		t.Errorf("the heartbeat is no GET, or has failed: %v", err)
	}
}

func wantFailure(t *testing.T, err error, want string) {
	t.Helper()
	if got := fmt.Sprint(err); !strings.Contains(got, want) || strings.Contains(got, secret) || strings.Contains(got, "127.0.0.1") {
		t.Errorf("%s, want %q and no part of the URL", got, want)
	}
}

func TestFailuresNameTheirCauseAndNoSecret(t *testing.T) {
	t.Parallel()
	m := message("subject", "text")
	for status, want := range map[int]string{301: "redirects", 403: "check the token", 404: "path", 429: "limits", 500: "trouble"} {
		n, _, _ := service(t, status)
		wantFailure(t, n.Send(t.Context(), "https://example.com/s3cr3t", m), want)
	}
	n, server, _ := service(t, http.StatusOK)
	wantFailure(t, n.Send(t.Context(), "https://s3cr3t.example.org/", m), "another host name")
	wantFailure(t, Network{Dial: n.Dial, Roots: x509.NewCertPool()}.Send(t.Context(), "https://example.com/s3cr3t", m), "SSL_CERT_FILE")
	server.Close()
	wantFailure(t, n.Send(t.Context(), "https://example.com/s3cr3t", m), "connection refused")
	wantFailure(t, n.Send(t.Context(), "smtp://u:s3cr3t@example.com?from=a@b&to=c@d", m), "connection refused")
	n.Dial = func(context.Context, string, string) (net.Conn, error) {
		return nil, &net.OpError{Op: "dial", Err: &net.DNSError{Name: secret, Err: "no such host"}}
	}
	wantFailure(t, n.Send(t.Context(), "https://s3cr3t/", m), "cannot be looked up")
}

func TestASilentServerCostsOnlyTheTimeout(t *testing.T) {
	t.Parallel()
	for _, to := range []Address{"http://h/s3cr3t", "https://h/s3cr3t", "smtp://h?from=a@b&to=c@d", "smtps://h?from=a@b&to=c@d"} {
		synctest.Test(t, func(t *testing.T) {
			ours, theirs := net.Pipe()
			go func() { _, _ = io.Copy(io.Discard, theirs) }() // it ends only if the sender closes its connection
			n := Network{Dial: func(context.Context, string, string) (net.Conn, error) { return ours, nil }}
			began := time.Now()
			wantFailure(t, n.Send(t.Context(), to, message("subject", "text")), "no answer within 15s")
			if took := time.Since(began); took != Timeout {
				t.Errorf("%s: %v", string(to), took)
			}
		})
	}
}

// relay speaks just enough SMTP, and knows only the login LOGIN. It returns all that the client has said.
func relay(conn net.Conn, secure *tls.Config, offersTLS bool) string {
	defer conn.Close()
	var heard strings.Builder
	in := bufio.NewReader(conn)
	ask := func(reply string) string {
		fmt.Fprint(conn, reply+"\r\n")
		line, _ := in.ReadString('\n')
		heard.WriteString(line)
		return line
	}
	for reply := "220 relay"; ; {
		word, _, _ := strings.Cut(strings.TrimSpace(ask(reply)), " ")
		reply = "250 ok"
		switch word {
		case "RCPT":
			if strings.HasSuffix(heard.String(), "<gone@example.org>\r\n") {
				reply = "550 no such user"
			}
		case "", "QUIT": // it hangs up without a goodbye
			return heard.String()
		case "EHLO":
			reply = "250-relay\r\n250 AUTH LOGIN"
			if offersTLS {
				reply = "250-relay\r\n250 STARTTLS"
			}
			if _, name, _ := strings.CutLast(heard.String(), "EHLO "); !strings.Contains(name, ".") {
				reply = "504 need a fully qualified name"
			}
		case "STARTTLS":
			fmt.Fprint(conn, "220 go\r\n")
			return relayAfterHello(tls.Server(conn, secure))
		case "AUTH":
			ask("334 VXNlcm5hbWU6")
			reply = "235 ok"
			password, _ := base64.StdEncoding.DecodeString(ask("334 UGFzc3dvcmQ6"))
			if string(password) != "right one" {
				reply = "535 not with " + string(password)
			}
		case "DATA":
			for line := ask("354 go"); line != ".\r\n" && line != ""; {
				line, _ = in.ReadString('\n')
				heard.WriteString(line)
			}
		}
	}
}

// relayAfterHello is relay without the greeting, which is not repeated after STARTTLS.
func relayAfterHello(conn net.Conn) string { return relay(&withoutFirstWrite{Conn: conn}, nil, false) }

type withoutFirstWrite struct {
	net.Conn
	skipped bool
}

func (c *withoutFirstWrite) Write(b []byte) (int, error) {
	if !c.skipped {
		c.skipped = true
		return len(b), nil
	}
	return c.Conn.Write(b)
}

// relayOnce returns a listener whose relay takes one connection, and what that has heard.
// kind is "plain", "starttls" or "tls".
func relayOnce(t *testing.T, secure *tls.Config, kind string) (net.Listener, <-chan string) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	heard := make(chan string, 1)
	go func() {
		conn, err := l.Accept()
		if err != nil {
			return
		}
		if kind == "tls" {
			conn = tls.Server(conn, secure)
		}
		heard <- relay(conn, secure, kind == "starttls")
	}()
	return l, heard
}

func TestARefusedRecipientKeepsTheMailFromNoOther(t *testing.T) {
	t.Parallel()
	_, server, _ := service(t, http.StatusOK) // for its certificate
	for to, delivered := range map[Address]int{"gone@example.org,a@b,c@d": 2, "a@b,gone@example.org": 1, "gone@example.org": 0} {
		l, heard := relayOnce(t, nil, "plain")
		err := networkTo(l, server.Certificate()).Send(t.Context(), "smtp://example.com?from=a@b&to="+to, message("subject", "the text"))
		wantFailure(t, err, "no such user")
		if said := <-heard; strings.Count(said, "the text") != delivered || errors.Is(err, ErrPartly) != (delivered > 0) {
			t.Errorf("%s: %v, and the relay has heard:\n%s", string(to), err, said)
		}
	}
}

func TestAPasswordNeedsOnlyFourEscapes(t *testing.T) {
	t.Parallel()
	for _, r := range " !\"$&'()*+,-.:;<=>@[\\]^_`{|}~äß€" {
		password := "a" + string(r) + "b"
		u, err := Address("smtp://me@work:" + password + "%23%25%2F%3F@h?from=a@b&to=c@d").url()
		if err != nil {
			t.Errorf("%q: %v", r, err)
		} else if got, _ := u.User.Password(); got != password+"#%/?" || u.User.Username() != "me@work" || u.Host != "h" {
			t.Errorf("%q: %v", r, u)
		}
	}
}

func TestMailNeedsTLSForAPassword(t *testing.T) {
	t.Parallel()
	_, server, _ := service(t, http.StatusOK) // for its certificate
	for _, c := range []struct {
		url, relay, failure string
	}{
		{"smtp://me:right one@example.com", "starttls", ""},
		{"smtps://me:right%20one@example.com", "tls", ""},
		{"smtp://example.com", "plain", ""},
		{"smtp://me:s3cr3t@example.com", "starttls", "refuses the user or the password"},
		{"smtp://me:s3cr3t@example.com", "plain", "offers no STARTTLS"},
		{"smtp://me:s3cr3t@localhost", "plain", "offers no STARTTLS"},
		{"smtps://me:s3cr3t@example.com", "plain", "does not begin with TLS"},
		{"smtp://me:s3cr3t@other.example", "starttls", "another host name"},
	} {
		l, heard := relayOnce(t, server.TLS, c.relay)
		to := Address(c.url + "?from=store@example.org&to=me+weedd@example.org")
		err := networkTo(l, server.Certificate()).Send(t.Context(), to, message("büro", "the text"))
		said := <-heard
		if c.failure != "" {
			wantFailure(t, err, c.failure)
			if c.relay == "plain" && strings.Contains(said, "AUTH") {
				t.Errorf("%s: a login without TLS: %s", c.url, said)
			}
			continue
		}
		if err != nil || !strings.Contains(said, "RCPT TO:<me+weedd@example.org>") || !strings.Contains(said, "b=C3=BCro") || !strings.Contains(said, "the text") {
			t.Errorf("%s: %v, and the relay has heard:\n%s", c.url, err, said)
		}
	}
}
