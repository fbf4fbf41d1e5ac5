package issuer_test

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"weedd/daemon/s3/access/issuer"
	"weedd/daemon/s3/access/issuer/issuertest"
	"weedd/daemon/s3/api/s3error"
	"weedd/volume/base/vnet/faultnet"
)

// lab is a provider on a network in memory, and a master's view of it.
type lab struct {
	t        *testing.T
	provider *issuertest.Provider
	set      *issuer.Set
	log      strings.Builder

	requests atomic.Int64
	fault    atomic.Pointer[http.HandlerFunc] // answers in place of the provider
}

func inLab(t *testing.T, test func(*lab)) {
	synctest.Test(t, func(t *testing.T) {
		const address = "127.0.0.1:80"
		l := &lab{t: t, provider: issuertest.New("http://127.0.0.1")}
		host := faultnet.New(1).Host(netip.MustParseAddr("10.0.0.1"))
		listener, err := host.Listen("10.0.0.1:80", net.KeepAliveConfig{})
		if err != nil {
			t.Fatal(err)
		}
		server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			l.requests.Add(1)
			if fault := l.fault.Load(); fault != nil {
				(*fault)(w, r)
				return
			}
			l.provider.ServeHTTP(w, r)
		})}
		go server.Serve(listener)
		defer server.Close()
		dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
			if addr != address {
				t.Errorf("%s was dialed", addr)
			}
			return host.DialContext(ctx, network, listener.Addr().String())
		}
		l.set = issuer.NewSet(issuer.Options{Issuers: []issuer.Config{{URL: l.provider.URL}}, Now: time.Now, Dial: dial, Log: slog.New(slog.NewTextHandler(&l.log, nil))})
		test(l)
	})
}

// expect verifies a token, and wants the code; "" stands for success.
func (l *lab) expect(token string, code s3error.Code, text string) {
	l.t.Helper()
	_, err := l.set.Verify(l.t.Context(), token)
	if got := fmt.Sprint(err); s3error.CodeOf(err) != code || code == "" && err != nil || !strings.Contains(got, text) || strings.Contains(got, token) {
		l.t.Errorf("got %q (%v), want %q with %q", s3error.CodeOf(err), err, code, text)
	}
}

func (l *lab) token() string { return l.provider.Token("ci", nil) }

// withHeader returns the claims of a token under another header, signed with HS256 if there is a secret.
func withHeader(token, header, secret string) string {
	text := base64.RawURLEncoding.EncodeToString([]byte(header)) + "." + strings.Split(token, ".")[1]
	if secret == "" {
		return text + "."
	}
	mac := hmac.New(sha256.New, []byte(secret))
	mac.Write([]byte(text))
	return text + "." + base64.RawURLEncoding.EncodeToString(mac.Sum(nil))
}

func TestOnlyATokenThatItsIssuerHasSignedForNowIsValid(t *testing.T) {
	inLab(t, func(l *lab) {
		with := func(name string, value any) string { return l.provider.Token("ci", issuertest.Claims{name: value}) }
		in := func(d time.Duration) int64 { return time.Now().Add(d).Unix() }
		const invalid = s3error.InvalidIdentityToken
		l.expect(with("iss", "http://127.0.0.1:81"), invalid, "not in s3.issuers")
		l.expect(with("iss", l.provider.URL+"/"), invalid, "not in s3.issuers")
		l.expect(with("nbf", in(6*time.Minute)), invalid, "it begins at")
		l.expect(with("iat", in(6*time.Minute)), invalid, "it begins at")
		l.expect(with("exp", nil), invalid, "needs the claim exp")
		l.expect(with("sub", nil), invalid, "a claim sub")
		l.expect(with("padding", strings.Repeat("x", issuer.MaxTokenSize)), invalid, "more than 20000")
		l.expect(withHeader(l.token(), `{"alg":"none"}`, ""), invalid, "no JWT that is signed")
		l.expect(withHeader(l.token(), `{"alg":"HS256"}`, "the public key"), invalid, "no JWT that is signed")
		if n := l.requests.Load(); n != 0 {
			t.Errorf("these tokens have caused %d requests", n)
		}

		l.expect(l.token(), "", "")
		l.expect(with("nbf", in(4*time.Minute)), "", "")
		l.expect(with("exp", in(-time.Second)), s3error.ExpiredTokenException, "has expired at")
		l.expect(issuertest.New(l.provider.URL).Token("ci", nil), invalid, "none of the keys")
		l.expect(withHeader(l.token(), `{"alg":"ES256","jku":"http://127.0.0.1:81/keys"}`, "x"), invalid, "none of the keys")
		theirs, ours := strings.Split(l.provider.Token("admin", nil), "."), strings.Split(l.token(), ".")
		l.expect(ours[0]+"."+theirs[1]+"."+ours[2], invalid, "none of the keys")
	})
}

func TestClaimsAreReadAsTexts(t *testing.T) {
	inLab(t, func(l *lab) {
		id, err := l.set.Verify(t.Context(), l.provider.Token("ci", issuertest.Claims{
			"exp": int64(4102444800), "aud": []string{"a", "b"}, "realm": map[string]any{"roles": []string{"staff"}}, "repository_id": int64(123456789012),
			"email": "boss@example.org", "email_verified": false,
		}))
		want := map[string][]string{
			"iss": {l.provider.URL}, "sub": {"ci"}, "exp": {"4102444800"}, "aud": {"a", "b"}, "realm.roles": {"staff"},
			"repository_id": {"123456789012"}, "email_verified": {"false"},
		}
		if err != nil || !reflect.DeepEqual(id.Claims, want) {
			t.Errorf("got %v, %v", id, err)
		}
	})
}

func TestForgedTokensCauseOneFetchInTenSeconds(t *testing.T) {
	inLab(t, func(l *lab) {
		forged := issuertest.New(l.provider.URL).Token("ci", nil)
		for range 30 {
			var all sync.WaitGroup
			for range 3 {
				all.Go(func() { l.expect(forged, s3error.InvalidIdentityToken, "") })
			}
			all.Wait()
			time.Sleep(time.Second)
		}
		if n := l.requests.Load(); n != 3*2 { // a fetch is the discovery and the keys
			t.Errorf("%d requests in 30 s", n)
		}
	})
}

func TestChangedKeysAreLearnedAndWithdrawnOnesForgotten(t *testing.T) {
	inLab(t, func(l *lab) {
		l.expect(l.token(), "", "")
		time.Sleep(10 * time.Second)
		l.provider.Rotate()
		second := l.token()
		l.expect(second, "", "")

		l.provider.Rotate()
		time.Sleep(15 * time.Minute)
		l.expect(second, s3error.InvalidIdentityToken, "none of the keys")
	})
}

func TestKnownKeysServeForADayWhileTheProviderFails(t *testing.T) {
	for name, fault := range map[string]http.HandlerFunc{
		"503 Service Unavailable": func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusServiceUnavailable) },
		"discovery: Get":          func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() },
		"too large":               func(w http.ResponseWriter, _ *http.Request) { w.Write(make([]byte, 1<<20+1)) },
		"302 Found": func(w http.ResponseWriter, r *http.Request) {
			http.Redirect(w, r, "http://127.0.0.1:81", http.StatusFound)
		},
		"without TLS": func(w http.ResponseWriter, _ *http.Request) {
			fmt.Fprint(w, `{"issuer": "http://127.0.0.1", "jwks_uri": "http://keys.example.org"}`)
		},
	} {
		inLab(t, func(l *lab) {
			l.expect(l.token(), "", "")
			l.fault.Store(&fault)
			time.Sleep(23 * time.Hour)
			began := time.Now()
			l.expect(l.token(), "", "")
			l.expect(l.token(), "", "")
			if waited := time.Since(began); waited > 5*time.Second {
				t.Errorf("%s: waited %v", name, waited)
			}
			time.Sleep(time.Hour)
			l.expect(l.token(), s3error.IDPCommunicationError, name)
			if n := strings.Count(l.log.String(), "cannot fetch"); n != 1 {
				t.Errorf("%s: %d warnings", name, n)
			}
			l.fault.Store(nil)
			time.Sleep(10 * time.Second)
			l.expect(l.token(), "", "")
		})
	}
}

// Kubernetes has an authority of its own, wants a token, and names an issuer that only its pods reach.
func TestKeysAreFetchedWithAnAuthorityAndAToken(t *testing.T) {
	provider := issuertest.New("https://kubernetes.invalid")
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "Bearer hush" {
			w.WriteHeader(http.StatusForbidden)
			return
		}
		provider.ServeHTTP(w, r)
	}))
	server.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)
	server.StartTLS()
	defer server.Close()
	ca, token := filepath.Join(t.TempDir(), "ca"), filepath.Join(t.TempDir(), "token")
	for path, text := range map[string][]byte{ca: pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), token: []byte("\ufeffhush\r\n")} {
		if err := os.WriteFile(path, text, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for want, c := range map[string]issuer.Config{"<nil>": {CA: ca, TokenFile: token}, "403 Forbidden": {CA: ca}, "unknown authority": {TokenFile: token}} {
		c.URL, c.KeysURL = provider.URL, server.URL+"/keys"
		set := issuer.NewSet(issuer.Options{Issuers: []issuer.Config{c}, Now: time.Now, Dial: new(net.Dialer).DialContext, Log: slog.New(slog.DiscardHandler)})
		if _, err := set.Verify(t.Context(), provider.Token("ci", nil)); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

// On a port of its own host a master may be an admin.
func TestOnlyTheConfigurationOrALocalIssuerNamesAPlainPort(t *testing.T) {
	const keys, other = "http://127.0.0.1:81/keys", "http://127.0.0.1:81/token"
	for _, c := range []struct {
		url, keysURL, asked string
		dials               bool
	}{
		{"https://id.invalid", keys, keys, true},
		{"https://id.invalid", keys, other, false},
		{"https://id.invalid", "", other, false},
		{"http://127.0.0.1:81", "https://id.invalid/keys", other, true},
	} {
		var dialed atomic.Bool
		dial := func(context.Context, string, string) (net.Conn, error) {
			dialed.Store(true)
			return nil, net.ErrClosed
		}
		client, err := issuer.NewSet(issuer.Options{Issuers: []issuer.Config{{URL: c.url, KeysURL: c.keysURL}}, Dial: dial}).All()[0].Client()
		if err != nil {
			t.Fatal(err)
		}
		if _, err := client.Get(c.asked); dialed.Load() != c.dials {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestAnEmailCountsOnlyIfNothingDoubtsIt(t *testing.T) {
	inLab(t, func(l *lab) {
		for verified, counts := range map[string]bool{
			`true`: true, `"true"`: true, `"True"`: true, `1`: true,
			`false`: false, `"False"`: false, `0`: false, `"0"`: false, `"no"`: false, `""`: false, `null`: false, `[true, false]`: false, `{}`: false,
		} {
			id, err := l.set.Verify(t.Context(), l.provider.Token("ann", issuertest.Claims{"email": "a@b", "email_verified": json.RawMessage(verified)}))
			if err != nil || id.Has("email", "a@b") != counts || (id.Single("email") != "") != counts || strings.Contains(id.Describe("email"), "unverified") == counts {
				t.Errorf("%s: %v, %v", verified, id, err)
			}
		}
	})
}

func TestAClaimIsDescribedAsItIs(t *testing.T) {
	inLab(t, func(l *lab) {
		for text, want := range map[string]struct{ description, single string }{
			`"a"`: {`has ["a"]`, "a"}, `7`: {`has ["7"]`, "7"}, `["a"]`: {`has ["a"]`, ""}, `["a", "b"]`: {`has ["a" "b"]`, ""},
			`[]`: {"but empty", ""}, `{}`: {"but empty", ""}, `null`: {"but empty", ""},
			`{"admin": {"1": "x"}}`: {`member: "roles.admin.1" with ["x"]`, ""}, `[{"name": "a"}]`: {`member: "roles.name" with ["a"]`, ""},
		} {
			id, err := l.set.Verify(t.Context(), l.provider.Token("ann", issuertest.Claims{"roles": json.RawMessage(text)}))
			if err != nil {
				t.Fatal(err)
			}
			if got := id.Describe("roles"); !strings.HasSuffix(got, want.description) || id.Single("roles") != want.single || id.Single("roles.name") != "" {
				t.Errorf("%s: the token %s, and its value is %q", text, got, id.Single("roles"))
			}
			if got := id.Describe("role"); !strings.HasPrefix(got, `lacks that claim; it has the claims ["aud" "exp" "iss" "roles`) {
				t.Errorf("%s: the token %s", text, got)
			}
		}
	})
}

func TestStrangersNeitherFloodTheLogNorHideARefusal(t *testing.T) {
	inLab(t, func(l *lab) {
		for _, reason := range []string{"earlier", "latest"} {
			l.set.NoteRefusal(issuer.Refusal{Issuer: l.provider.URL, Subject: "ann", Reasons: []string{reason}})
		}
		for i := range 180 {
			l.set.NoteRefusal(issuer.Refusal{Address: fmt.Sprint("10.0.1.", i), Reasons: []string{"forged"}})
			time.Sleep(time.Second)
		}
		kept := l.set.Refusals()
		if text := fmt.Sprint(kept); len(kept) != 21 || !strings.Contains(text, "latest") || !strings.Contains(text, "10.0.1.179") {
			t.Errorf("kept %s", text)
		}
		if lines := strings.Count(l.log.String(), "\n"); lines != 1+3 {
			t.Errorf("the log has %d lines", lines)
		}
	})
}

func TestAFailureOfAnIssuerIsReportedForTenMinutes(t *testing.T) {
	inLab(t, func(l *lab) {
		l.fault.Store(new(http.HandlerFunc(http.NotFound)))
		l.expect(l.provider.Token("ci", nil), s3error.IDPCommunicationError, "")
		for _, isReported := range []bool{true, true, false} {
			if state := l.set.States()[0]; strings.Contains(state.Failure, "404") != isReported {
				t.Errorf("got %v", state)
			}
			time.Sleep(5 * time.Minute)
		}
	})
}
