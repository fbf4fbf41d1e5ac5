package daemon

import (
	"crypto/tls"
	"crypto/x509"
	"net/http"
	"sync/atomic"

	"weedd/cluster"
	"weedd/volume/web/respond"
)

// clientAuthority signs the certificates that the clients of one role's HTTP port need.
// Safe for concurrent use.
//
// The handshake refuses a wrong certificate, but not a missing one: that is left to each
// request. So health checks need no certificate, and other clients are told what they lack.
type clientAuthority struct {
	key  string // of the configuration
	pool atomic.Pointer[x509.CertPool]
}

// demandCertificates gives the HTTP ports the authorities of their clients. The read-only
// port is for strangers, and gets none.
func (d *Daemon) demandCertificates() {
	if d.pair == nil {
		return
	}
	if d.master != nil {
		d.master.http.demand(d.pair.clients[cluster.RoleMaster])
	}
	if d.volume != nil {
		d.volume.http.demand(d.pair.clients[cluster.RoleVolume])
	}
}

// demand makes a port that does not serve yet ask for certificates of a, unless a is nil.
func (s *httpServer) demand(a *clientAuthority) {
	if a == nil {
		return
	}
	open := s.handler
	s.clients, s.handler = a, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if a.admit(w, r) {
			open.ServeHTTP(w, r)
		}
	})
}

// tlsConfig returns a configuration that always uses the newest files.
func (s *httpServer) tlsConfig(pair *publicPair) *tls.Config {
	c := &tls.Config{MinVersion: tls.VersionTLS12, GetCertificate: pair.get}
	if s.clients == nil {
		return c
	}
	// A resumed session is checked against ClientCAs, too.
	c.GetConfigForClient = func(*tls.ClientHelloInfo) (*tls.Config, error) {
		return &tls.Config{
			MinVersion: tls.VersionTLS12, GetCertificate: pair.get, NextProtos: []string{"h2", "http/1.1"},
			ClientAuth: tls.VerifyClientCertIfGiven, ClientCAs: s.clients.pool.Load(),
		}, nil
	}
	return c
}

// admit reports whether a request may be served. If not, it has answered it.
func (a *clientAuthority) admit(w http.ResponseWriter, r *http.Request) bool {
	if r.TLS != nil && len(r.TLS.VerifiedChains) > 0 {
		return true
	}
	switch r.URL.Path {
	case "/healthz", "/readyz", "/cluster/healthz", "/cluster/gossip": // nodes ask the last one where to join; the cluster key guards that
		return true
	}
	w.Header().Set("Connection", "close") // only a new handshake can bring a certificate
	respond.ErrorStatus(w, r, http.StatusUnauthorized, "this port needs a client certificate from the authority in "+a.key+
		"; weedd's commands take one from WEED_HTTPS_CLIENT_CERT and WEED_HTTPS_CLIENT_KEY, and curl from --cert and --key")
	return false
}
