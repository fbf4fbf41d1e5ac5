package signin

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"

	"weedd/daemon/s3/access/issuer"
	"weedd/daemon/s3/access/issuer/issuertest"
	"weedd/daemon/s3/access/sts"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/metadata/metatest"
)

const theCode = "the-secret-code"

// lab has two providers. The key "staff" trusts ann at either, for the console and for another audience.
type lab struct {
	t               *testing.T
	handler         *Handler
	provider, other *issuertest.Provider
	exchange        http.HandlerFunc // the first provider's
	log             strings.Builder
}

func newLab(t *testing.T) *lab {
	l := &lab{t: t, other: issuertest.Start(t)}
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodPost {
			l.provider.ServeHTTP(w, r)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		l.exchange(w, r)
	}))
	l.provider = issuertest.New("http://" + server.Listener.Addr().String())
	server.Start()
	t.Cleanup(server.Close)

	store, key := metatest.New(), metadata.Key{Name: "staff", AccessKey: "AKstaff", Secret: "secret-of-staff"}
	for _, url := range []string{l.provider.URL, l.other.URL} {
		for _, audience := range []string{issuertest.Audience, "other"} {
			key.Trust = append(key.Trust, metadata.TrustRule{Issuer: url, Audience: audience, Claims: []metadata.Pair{{Name: "sub", Value: "ann"}}})
		}
	}
	if _, err := store.Do(t.Context(), metadata.Command{Caller: metadata.Caller{Admin: true}, PutKey: &metadata.PutKey{Key: key}}); err != nil {
		t.Fatal(err)
	}
	log := slog.New(slog.NewTextHandler(&l.log, nil))
	configs := []issuer.Config{{URL: l.provider.URL, Name: "Example", ClientID: issuertest.Audience}, {URL: l.other.URL}}
	issuers := issuer.NewSet(issuer.Options{Issuers: configs, Now: time.Now, Dial: new(net.Dialer).DialContext, Log: log})
	l.handler = New(sts.Service{Metadata: store, Issuers: issuers, Now: time.Now}, nil)
	return l
}

func (l *lab) call(a attempt) *httptest.ResponseRecorder {
	body, _ := json.Marshal(a)
	w := httptest.NewRecorder()
	if err := l.handler.Serve(w, httptest.NewRequest(http.MethodPost, "/", bytes.NewReader(body))); err != nil {
		l.t.Fatal(err)
	}
	return w
}

// begin returns an attempt as it is when the person is back from the provider.
func (l *lab) begin() (a attempt) {
	if err := json.Unmarshal(l.call(attempt{Issuer: l.provider.URL, Redirect: "https://console.example/ui/files"}).Body.Bytes(), &a); err != nil {
		l.t.Fatal(err)
	}
	a.Code = theCode
	return a
}

func sendToken(token string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		json.NewEncoder(w).Encode(map[string]string{"access_token": "unused", "id_token": token})
	}
}

func sendFailure(status int, body string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(status)
		w.Write([]byte(body))
	}
}

func TestASignInIsBoundToItsAttempt(t *testing.T) {
	l := newLab(t)
	a, next := l.begin(), l.begin()
	sent, _ := url.Parse(a.URL)
	query, challenge := sent.Query(), sha256.Sum256([]byte(a.Verifier))
	if query.Get("state") != a.State || query.Get("nonce") != a.Nonce || query.Get("code_challenge") != base64.RawURLEncoding.EncodeToString(challenge[:]) ||
		a.State == next.State || a.Nonce == next.Nonce || a.Verifier == next.Verifier {
		t.Errorf("two attempts are %+v and %+v", a, next)
	}
	token := l.provider.Token("ann", issuertest.Claims{"nonce": a.Nonce})
	l.exchange = func(w http.ResponseWriter, r *http.Request) {
		if r.FormValue("code_verifier") != a.Verifier || r.FormValue("code") != theCode || r.FormValue("client_id") != issuertest.Audience {
			t.Errorf("the provider has got %v", r.Form)
		}
		sendToken(token)(w, r)
	}
	w := l.call(a)
	if text := w.Body.String(); w.Code != 200 || !strings.Contains(text, `"person":"ann","keyName":"staff"`) || strings.Contains(text, token) || w.Header().Get("Cache-Control") != "no-store" {
		t.Errorf("%d %v %s", w.Code, w.Header(), text)
	}
}

func TestWhatAProviderSendsIsChecked(t *testing.T) {
	l := newLab(t)
	a := l.begin()
	for name, c := range map[string]struct {
		exchange http.HandlerFunc
		want     string
	}{
		"another attempt":   {sendToken(l.provider.Token("ann", issuertest.Claims{"nonce": "other"})), "not for this sign-in"},
		"no nonce":          {sendToken(l.provider.Token("ann", nil)), "not for this sign-in"},
		"another audience":  {sendToken(l.provider.Token("ann", issuertest.Claims{"nonce": a.Nonce, "aud": "other"})), "not for this sign-in"},
		"another issuer":    {sendToken(l.other.Token("ann", issuertest.Claims{"nonce": a.Nonce})), "not for this sign-in"},
		"an old token":      {sendToken(l.provider.Token("ann", issuertest.Claims{"nonce": a.Nonce, "exp": 1})), "expired"},
		"no token":          {sendToken(""), "no JWT"},
		"a stranger":        {sendToken(l.provider.Token("eve", issuertest.Claims{"nonce": a.Nonce})), "no key admits you"},
		"a used code":       {sendFailure(400, `{"error":"invalid_grant","error_description":"`+theCode+`"}`), "(invalid_grant)"},
		"a wrong secret":    {sendFailure(401, `{"error":"invalid_client"}`), "client_secret_file"},
		"a failing gateway": {sendFailure(502, theCode), "cannot reach Example"},
	} {
		l.exchange = c.exchange
		if w := l.call(a); w.Code < 400 || !strings.Contains(w.Body.String(), c.want) || strings.Contains(w.Body.String()+l.log.String()+fmt.Sprint(l.handler.sessions.Issuers.Refusals()), theCode) {
			t.Errorf("%s: %d %s, want %q; the log has %s", name, w.Code, w.Body, c.want, &l.log)
		}
	}
}

func TestOnlyAdminsLearnWhyASignInHasFailed(t *testing.T) {
	l := newLab(t)
	a := l.begin()
	for want, exchange := range map[string]http.HandlerFunc{
		`key staff does not admit it: it wants the claim sub to be "ann"`: sendToken(l.provider.Token("eve", issuertest.Claims{"nonce": a.Nonce})),
		"502 Bad Gateway": sendFailure(502, ""),
	} {
		l.exchange = exchange
		page := l.call(a).Body.String()
		if kept := fmt.Sprint(l.handler.sessions.Issuers.Refusals()); !strings.Contains(kept, want) || strings.Contains(page, want[:9]) || !strings.Contains(page, "--sign-ins") {
			t.Errorf("the person gets %s, and the admins %s; want %s", page, kept, want)
		}
	}
}

func TestASignInCarriesTheClaimsThatPoliciesName(t *testing.T) {
	l := newLab(t)
	text := `{"Version": "2012-10-17", "Statement": {"Effect": "Allow", "Action": "s3:*", "Resource": "arn:aws:s3:::home/${jwt:team}/*"}}`
	key := metadata.Key{Name: "people", AccessKey: "AKpeople", Secret: "secret-of-people"}
	key.Trust = []metadata.TrustRule{{Issuer: l.provider.URL, Audience: issuertest.Audience, Claims: []metadata.Pair{{Name: "sub", Value: "bob"}}}}
	put := &metadata.PutKey{Key: key, Policies: []metadata.KeyPolicy{{Name: "folder", Text: text}}}
	if _, err := l.handler.sessions.Metadata.Do(t.Context(), metadata.Command{Caller: metadata.Caller{Admin: true}, PutKey: put}); err != nil {
		t.Fatal(err)
	}
	a := l.begin()
	l.exchange = sendToken(l.provider.Token("bob", issuertest.Claims{"nonce": a.Nonce, "team": "red", "phone": "123"}))
	var sessions []session
	if w := l.call(a); json.Unmarshal(w.Body.Bytes(), &sessions) != nil {
		t.Fatal(w.Body)
	}
	if token, err := sts.ParseToken(sessions[0].Token, time.Now()); err != nil || fmt.Sprint(token.Session.Claims) != "[{team red}]" {
		t.Errorf("got %+v, %v", token, err)
	}
}

func TestOnlyAnIssuerWithAClientIsOffered(t *testing.T) {
	l := newLab(t)
	if offered := l.handler.Providers(); len(offered) != 1 || offered[l.provider.URL] != "Example" {
		t.Errorf("offered: %v", offered)
	}
	for _, url := range []string{l.other.URL, l.provider.URL + "/other", ""} {
		if w := l.call(attempt{Issuer: url, Code: theCode}); !strings.Contains(w.Body.String(), "has no sign-in at") {
			t.Errorf("%q: %d %s", url, w.Code, w.Body)
		}
	}
}

func TestStrangersCannotMakeManyCallsAtOnce(t *testing.T) {
	l := newLab(t)
	a := l.begin()
	for range maxExchanges {
		l.handler.exchanges <- struct{}{}
	}
	if w := l.call(a); w.Code != http.StatusServiceUnavailable {
		t.Errorf("%d %s", w.Code, w.Body)
	}
}
