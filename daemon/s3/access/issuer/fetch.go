package issuer

import (
	"cmp"
	"context"
	"crypto"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"github.com/go-jose/go-jose/v4"
	"golang.org/x/oauth2"

	"weedd/volume/base/iolock"
	"weedd/volume/base/textfile"
)

// The library's own key set fetches after every bad signature, and trusts a withdrawn key for ever. These
// bound both.
const (
	fetchPause   = 10 * time.Second // between two fetches, whatever tokens arrive
	refreshAfter = 15 * time.Minute // older keys are fetched again before they are used
	forgetAfter  = 24 * time.Hour   // until then they serve while the issuer is down

	fetchTimeout = 5 * time.Second
	maxResponse  = 1 << 20
	maxKeys      = 64
)

// Issuer is one provider, with the keys that it has published.
type Issuer struct {
	Config
	opts Options

	fetching iolock.Mutex
	known    atomic.Pointer[published]
	refused  refusals
}

// published is what the last good fetch has brought, and how the last one has ended. It never changes.
type published struct {
	keys     []crypto.PublicKey
	endpoint oauth2.Endpoint
	fetched  time.Time

	tried   time.Time
	failure error
}

func (p *published) isYoungerThan(age time.Duration) bool { return time.Since(p.fetched) < age }

// Endpoint returns where people sign in, and where their codes are exchanged.
func (i *Issuer) Endpoint(ctx context.Context) (oauth2.Endpoint, error) {
	known := i.known.Load()
	if !known.isYoungerThan(refreshAfter) {
		known = i.refresh(ctx)
	}
	if !known.isYoungerThan(forgetAfter) {
		return oauth2.Endpoint{}, i.unreachable(known.failure)
	}
	return known.endpoint, nil
}

// refresh fetches what the issuer publishes, unless that was tried a moment ago. So all who wait for one
// fetch share it.
func (i *Issuer) refresh(ctx context.Context) *published {
	i.fetching.Lock()
	defer i.fetching.Unlock()
	old := i.known.Load()
	if time.Since(old.tried) < fetchPause {
		return old
	}
	// A client that leaves must not fail the fetch of the others.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), fetchTimeout)
	defer cancel()
	next, err := i.fetch(ctx)
	if err != nil {
		next = *old
		next.failure = fmt.Errorf("%.300s", err) // the library quotes whole responses
		if old.failure == nil {
			i.opts.Log.Warn("cannot fetch the keys of an issuer; running sessions go on", "issuer", i.URL, "err", next.failure)
		}
	}
	next.tried = time.Now()
	i.known.Store(&next)
	return &next
}

func (i *Issuer) fetch(ctx context.Context) (p published, err error) {
	client, err := i.client(i.TokenFile)
	if err != nil {
		return p, err
	}
	var discovered struct {
		KeysURL string `json:"jwks_uri"`
	}
	if i.KeysURL == "" || i.ClientID != "" {
		provider, err := oidc.NewProvider(oidc.ClientContext(ctx, client), i.URL)
		if err != nil {
			return p, fmt.Errorf("discovery: %w", err)
		}
		if err := provider.Claims(&discovered); err != nil {
			return p, fmt.Errorf("discovery: %w", err)
		}
		p.endpoint = provider.Endpoint()
	}
	p.keys, err = fetchKeys(ctx, client, cmp.Or(i.KeysURL, discovered.KeysURL))
	p.fetched = time.Now()
	return p, err
}

// fetchKeys returns the public keys for signatures in a key set. It skips those of kinds that it does not know.
func fetchKeys(ctx context.Context, client *http.Client, url string) (keys []crypto.PublicKey, _ error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	response, err := client.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s answers %s", url, response.Status)
	}
	var set struct{ Keys []json.RawMessage }
	if err := json.NewDecoder(response.Body).Decode(&set); err != nil || set.Keys == nil {
		return nil, errors.Join(fmt.Errorf("%s has no key set", url), err)
	}
	for _, text := range set.Keys {
		var key jose.JSONWebKey
		if key.UnmarshalJSON(text) == nil && key.IsPublic() && key.Use != "enc" {
			keys = append(keys, key.Key)
		}
	}
	if len(keys) > maxKeys {
		return nil, fmt.Errorf("%s has more than %d keys", url, maxKeys)
	}
	return keys, nil
}

// Client returns a client for calls to the issuer. It bounds their time and their responses, and follows no redirect.
func (i *Issuer) Client() (*http.Client, error) { return i.client("") }

func (i *Issuer) client(tokenFile string) (*http.Client, error) {
	config := &tls.Config{}
	if i.CA != "" {
		authorities, err := textfile.ReadCertPool(i.CA)
		if err != nil {
			return nil, err
		}
		config.RootCAs = authorities
	}
	t := &transport{
		next:   &http.Transport{DialContext: i.opts.Dial, Proxy: http.ProxyFromEnvironment, TLSClientConfig: config, DisableKeepAlives: true},
		issuer: i.Config,
	}
	if tokenFile != "" {
		token, err := textfile.ReadSecret(tokenFile)
		if err != nil {
			return nil, err
		}
		t.bearer = token
	}
	noRedirect := func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	return &http.Client{Transport: t, Timeout: fetchTimeout, CheckRedirect: noRedirect}, nil
}

// transport holds the addresses that an issuer names to the rules for those of the configuration.
type transport struct {
	next   http.RoundTripper
	issuer Config
	bearer string
}

// RoundTrip implements http.RoundTripper.
func (t *transport) RoundTrip(r *http.Request) (*http.Response, error) {
	// Only an issuer on this host may name a port of it, where weedd would be an admin.
	allowsHTTP := strings.HasPrefix(t.issuer.URL, "http:") || r.URL.String() == t.issuer.KeysURL
	if CheckURL(r.URL.String()) != nil || r.URL.Scheme != "https" && !allowsHTTP {
		return nil, errors.New("the issuer names an address without TLS")
	}
	if t.bearer != "" {
		r = r.Clone(r.Context())
		r.Header.Set("Authorization", "Bearer "+t.bearer)
	}
	response, err := t.next.RoundTrip(r)
	if err == nil {
		response.Body = http.MaxBytesReader(nil, response.Body, maxResponse)
	}
	return response, err
}
