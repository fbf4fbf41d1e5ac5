// Package issuer verifies the tokens of OpenID Connect's providers. It knows only the issuers that the
// configuration names, and asks one for its keys only when a token needs them. So a provider that is
// down delays no start, and no token chooses an address.
package issuer

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"

	"weedd/daemon/s3/api/s3error"
)

// Config describes one issuer. Only URL is needed. The files are read for each fetch, since they may be renewed.
type Config struct {
	URL       string // as in the claim iss
	KeysURL   string // of its key set; "" to discover it
	CA        string // a file with the authorities of its certificate; "" for the host's
	TokenFile string // has a bearer token for fetching, as Kubernetes wants one

	// These are for the sign-in of people.
	Name, ClientID, ClientSecretFile, Scopes string
}

// CheckURL refuses an address from which keys could not be fetched safely.
func CheckURL(text string) error {
	u, err := url.Parse(text)
	if err != nil || u.Hostname() == "" || u.User != nil || u.Scheme != "https" && u.Scheme != "http" {
		return errors.New("is not an issuer's URL; write it with its scheme, as in https://id.example.org")
	}
	address, _ := netip.ParseAddr(u.Hostname())
	if u.Scheme == "http" && !address.IsLoopback() && u.Hostname() != "localhost" {
		return errors.New("lacks TLS, so anybody on the way could forge tokens; use https")
	}
	return nil
}

// Options are what a Set is made of. All are needed.
type Options struct {
	Issuers []Config
	Now     func() time.Time // by which tokens expire
	Dial    func(ctx context.Context, network, addr string) (net.Conn, error)
	Log     *slog.Logger
}

// Set is the issuers of a master. It has no goroutines of its own, and is safe for concurrent use. The zero
// value has no issuers, and keeps no refusals.
type Set struct {
	opts     Options
	issuers  []*Issuer
	unproven refusals // of clients without a valid token
}

// NewSet returns a Set. It fetches nothing.
func NewSet(o Options) *Set {
	s := &Set{opts: o}
	for _, c := range o.Issuers {
		i := &Issuer{Config: c, opts: o}
		i.known.Store(&published{})
		s.issuers = append(s.issuers, i)
	}
	return s
}

// All returns the issuers in the order of the configuration.
func (s *Set) All() []*Issuer { return s.issuers }

// find returns nil if no issuer has that URL.
func (s *Set) find(url string) *Issuer {
	if i := slices.IndexFunc(s.issuers, func(i *Issuer) bool { return i.URL == url }); i >= 0 {
		return s.issuers[i]
	}
	return nil
}

// algorithms have public keys. With any other, whoever can verify a token could also make one.
var algorithms = []string{oidc.RS256, oidc.RS384, oidc.RS512, oidc.PS256, oidc.PS384, oidc.PS512, oidc.ES256, oidc.ES384, oidc.ES512, oidc.EdDSA}

// Verify returns who a token says its holder is, if one of the issuers has signed it and it is valid now. The
// audience is for the caller to check. A refusal has an *s3error.Error that anybody may read; the text around
// that is for admins. Neither has the token.
func (s *Set) Verify(ctx context.Context, token string) (*Identity, error) {
	token = strings.TrimSpace(token) // clients send a file as it is
	id, err := readClaims(token)
	if err != nil {
		return nil, err
	}
	i := s.find(id.Issuer)
	if i == nil {
		return nil, invalid("its issuer %.200q is not in s3.issuers of this master", id.Issuer)
	}
	if err := id.checkBegun(s.opts.Now()); err != nil {
		return nil, err
	}
	if err := i.verify(ctx, token); err != nil {
		return nil, err
	}
	return id, nil
}

// verify checks the signature and the expiry of a token. If the known keys are old or do not fit, it tries
// once more with those that the issuer has now.
func (i *Issuer) verify(ctx context.Context, token string) error {
	if known := i.known.Load(); known.isYoungerThan(refreshAfter) {
		if err := i.verifyWith(ctx, known, token); !errors.Is(err, errNoKeyFits) {
			return err
		}
	}
	known := i.refresh(ctx)
	err := errNoKeyFits
	if known.isYoungerThan(forgetAfter) {
		err = i.verifyWith(ctx, known, token)
	}
	switch {
	case !errors.Is(err, errNoKeyFits):
		return err
	case known.failure != nil:
		return i.unreachable(known.failure)
	}
	return invalid("none of the keys of %s has signed it", i.URL)
}

var errNoKeyFits = errors.New("no key fits")

func (i *Issuer) verifyWith(ctx context.Context, known *published, token string) error {
	config := &oidc.Config{SkipClientIDCheck: true, SupportedSigningAlgs: algorithms, Now: i.opts.Now}
	_, err := oidc.NewVerifier(i.URL, &oidc.StaticKeySet{PublicKeys: known.keys}, config).Verify(ctx, token)
	if expired, ok := errors.AsType[*oidc.TokenExpiredError](err); ok {
		return s3error.New(s3error.ExpiredTokenException, "The token has expired at %s, and the server's time is %s.", formatTime(expired.Expiry), formatTime(i.opts.Now()))
	}
	if err != nil { // readClaims and checkBegun have refused what else the library would
		return errNoKeyFits
	}
	return nil
}

func (i *Issuer) unreachable(cause error) error {
	refusal := s3error.New(s3error.IDPCommunicationError, "This master cannot fetch the keys of %s. %s", i.URL, AskAnAdmin)
	return fmt.Errorf("%w (%v)", refusal, cause)
}

func invalid(format string, args ...any) error {
	return s3error.New(s3error.InvalidIdentityToken, "The token is not valid: "+format+".", args...)
}

func formatTime(t time.Time) string { return t.UTC().Format(time.RFC3339) }
