// Package certs keeps the certificates of a node in effect while their files are replaced.
//
// There are three sections in the configuration: [pki] for the internal port, [tls] for the
// public HTTP ports, and [grpc] for the ports of SeaweedFS's programs.
package certs

import (
	"context"
	"crypto/tls"
	"log/slog"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"weedd/cluster"
	"weedd/daemon/config"
	"weedd/daemon/network/internalnet"
	"weedd/volume/base/pace"
)

// Set is all certificates in the configuration of a node. Safe for concurrent use.
type Set struct {
	sections []*section
	public   *publicPair // nil for plain HTTP
	grpc     *grpcTrust  // nil for plain gRPC
}

// Open reads the certificates that the operator has configured, if any. It renews those of
// trust, too.
func Open(cfg config.Config, trust *internalnet.Trust, log *slog.Logger) (*Set, error) {
	s := &Set{}
	if cfg.PKI.CA != "" {
		s.sections = append(s.sections, &section{name: "pki", files: []string{cfg.PKI.CA, cfg.PKI.Cert, cfg.PKI.Key}, read: trust.Renew})
	}
	if cfg.TLS.Cert != "" {
		s.public = &publicPair{files: cfg.TLS, clients: map[cluster.Role]*clientAuthority{}}
		files := []string{cfg.TLS.Cert, cfg.TLS.Key}
		for _, role := range []cluster.Role{cluster.RoleMaster, cluster.RoleVolume} {
			if path, key := cfg.TLS.Authority(role); path != "" && cfg.Has(role) {
				s.public.clients[role] = &clientAuthority{key: key}
				files = append(files, path)
			}
		}
		s.sections = append(s.sections, &section{name: "tls", files: slices.Compact(files), read: s.public.read})
	}
	if cfg.GRPC.CA != "" {
		s.grpc = &grpcTrust{files: cfg.GRPC}
		s.sections = append(s.sections, &section{name: "grpc", files: []string{cfg.GRPC.CA, cfg.GRPC.Cert, cfg.GRPC.Key}, read: s.grpc.read})
	}
	for _, c := range s.sections {
		c.log = log
		if err := c.open(); err != nil {
			return nil, err
		}
	}
	return s, nil
}

// HTTP returns the configuration of a role's HTTP port; nil for plain HTTP. If its clients need
// certificates, authorityKey is the configuration key that names their authority. The handshake
// refuses a wrong certificate, but not a missing one.
func (s *Set) HTTP(role cluster.Role) (_ *tls.Config, authorityKey string) {
	if s.public == nil {
		return nil, ""
	}
	clients := s.public.clients[role]
	if clients != nil {
		authorityKey = clients.key
	}
	return s.public.config(clients), authorityKey
}

// ReadOnlyHTTP is HTTP for the read-only port. That is for everybody, and asks for no
// certificates.
func (s *Set) ReadOnlyHTTP() *tls.Config { return s.public.config(nil) }

// GRPC returns the configuration of a role's gRPC port; nil for plain gRPC.
func (s *Set) GRPC(role cluster.Role) *tls.Config {
	if s.grpc == nil {
		return nil
	}
	return s.grpc.config(role)
}

// OnExpiry has f called with each warning that certificates expire soon. Call it before Run.
func (s *Set) OnExpiry(f func(section string, until time.Time)) {
	for _, c := range s.sections {
		c.onExpiry = f
	}
}

// Check reads the files that have changed, and warns of certificates that expire soon.
func (s *Set) Check(now time.Time) {
	for _, c := range s.sections {
		c.check(now)
	}
}

// Run calls Check until ctx ends. It calls announce whenever it changes whether any certificate expires soon.
func (s *Set) Run(ctx context.Context, announce func(expiring bool)) {
	for announced := false; ; {
		s.Check(time.Now())
		if expiring := slices.ContainsFunc(s.sections, (*section).isExpiring); expiring != announced {
			announced = expiring
			announce(expiring)
		}
		select {
		case <-ctx.Done():
			return
		case <-pace.AfterTick(checkInterval):
		}
	}
}

// Collectors returns the metrics of the certificates.
func (s *Set) Collectors() (all []prometheus.Collector) {
	for _, c := range s.sections {
		all = append(all, prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "weedd_certificates_end_seconds", ConstLabels: prometheus.Labels{"section": c.name},
			Help: "When the certificates of a section of the configuration expire, in seconds since 1970.",
		}, c.expiresAt))
	}
	return all
}

// Expiry says when the certificates of a section of the configuration expire.
type Expiry struct {
	Section string
	Until   time.Time
	Soon    bool // they should be replaced
}

// Expiries returns when the configured certificates expire. It leaves out those that cannot be read.
func Expiries(cfg config.Config) (list []Expiry) {
	note := func(section string, from, until time.Time, err error) {
		if err == nil {
			list = append(list, Expiry{Section: section, Until: until, Soon: expiresSoon(from, until, time.Now())})
		}
	}
	if cfg.PKI.CA != "" {
		if t, err := internalnet.LoadPKI(internalnet.PKI(cfg.PKI), ""); err == nil {
			from, until, err := t.Renew()
			note("pki", from, until, err)
		}
	}
	if cfg.TLS.Cert != "" {
		from, until, err := (&publicPair{files: cfg.TLS}).read()
		note("tls", from, until, err)
	}
	if cfg.GRPC.CA != "" {
		files, err := cfg.GRPC.Load()
		note("grpc", files.From, files.Until, err)
	}
	return list
}
