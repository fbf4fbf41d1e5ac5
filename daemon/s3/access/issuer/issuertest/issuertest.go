// Package issuertest is a provider of OpenID Connect for tests.
package issuertest

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"maps"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"github.com/coreos/go-oidc/v3/oidc/oidctest"
)

// Audience is that of the tokens, unless a test names another.
const Audience = "weedd"

// Provider publishes one key, and signs tokens with it. It is safe for concurrent use.
type Provider struct {
	URL string
	key atomic.Pointer[ecdsa.PrivateKey]
}

// New returns a provider that the caller serves at url.
func New(url string) *Provider {
	p := &Provider{URL: url}
	p.Rotate()
	return p
}

// Start serves a provider on loopback until the test ends.
func Start(t testing.TB) *Provider {
	server := httptest.NewUnstartedServer(nil)
	p := New("http://" + server.Listener.Addr().String())
	server.Config.Handler = p
	server.Start()
	t.Cleanup(server.Close)
	return p
}

// Rotate replaces the key.
func (p *Provider) Rotate() {
	key, _ := ecdsa.GenerateKey(elliptic.P256(), rand.Reader) // it fails only for an unknown curve
	p.key.Store(key)
}

// ServeHTTP serves the discovery, and the keys at /keys.
func (p *Provider) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	server := &oidctest.Server{PublicKeys: []oidctest.PublicKey{{PublicKey: p.key.Load().Public(), KeyID: "key", Algorithm: oidc.ES256}}}
	server.SetIssuer(p.URL)
	server.ServeHTTP(w, r)
}

// Claims are added to a token. A nil value removes the claim.
type Claims map[string]any

// Token returns a token for subject that lasts an hour.
func (p *Provider) Token(subject string, more Claims) string {
	claims := Claims{"iss": p.URL, "sub": subject, "aud": Audience, "exp": time.Now().Add(time.Hour).Unix()}
	maps.Copy(claims, more)
	maps.DeleteFunc(claims, func(_ string, value any) bool { return value == nil })
	text, _ := json.Marshal(claims)
	return oidctest.SignIDToken(p.key.Load(), "key", oidc.ES256, string(text))
}
