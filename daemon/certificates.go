package daemon

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"weedd/cluster"
	"weedd/daemon/config"
)

// certificates are files that are read again when they change; connections made after
// that use the new ones. If the new files cannot be used, for example because they are
// still being written, the old certificates stay in effect. Safe for concurrent use.
type certificates struct {
	section string // of the configuration
	files   []string
	read    func() (from, until time.Time, err error) // returns their validity period
	log     *slog.Logger

	mu          sync.Mutex
	print       [sha256.Size]byte // hash of the files when last read
	from, until time.Time         // of the certificates in effect
	warned      time.Time
	tell        func(until time.Time) // called with each warning; may be nil
}

const (
	certificatesEvery = 5 * time.Second // how often the files are checked
	warnEvery         = 24 * time.Hour  // how often it warns that they expire soon
	warnFrom          = 14 * 24 * time.Hour
)

// open reads the files for the first time.
func (c *certificates) open() (err error) {
	c.print = c.printNow()
	c.from, c.until, err = c.read()
	return err
}

// printNow returns a hash of the files' contents, to notice changes.
func (c *certificates) printNow() (sum [sha256.Size]byte) {
	h := sha256.New()
	for _, path := range c.files {
		b, err := os.ReadFile(path)
		fmt.Fprintln(h, len(b), err)
		h.Write(b)
	}
	h.Sum(sum[:0])
	return sum
}

// look reads the files again if they have changed. It warns when they expire within two
// weeks, or within a fifth of their lifetime if that is less: some live for a day.
func (c *certificates) look(now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	log := c.log.With("section", c.section, "files", c.files)
	if p := c.printNow(); p != c.print {
		c.print = p
		if from, until, err := c.read(); err != nil {
			log.Warn("cannot load the new certificates; the old ones stay in effect", "until", c.until, "err", err)
		} else {
			c.from, c.until, c.warned = from, until, time.Time{}
			log.Info("new certificates are in effect", "until", until)
		}
	}
	if endSoon(c.from, c.until, now) && now.Sub(c.warned) >= warnEvery {
		c.warned = now
		log.Warn("certificates expire soon: replace their files", "until", c.until)
		if c.tell != nil {
			c.tell(c.until)
		}
	}
}

// endSoon reports whether certificates valid from one time until another should be
// replaced.
func endSoon(from, until, now time.Time) bool {
	return until.Sub(now) < min(warnFrom, until.Sub(from)/5)
}

// end returns when the certificates in effect expire, in seconds since 1970.
func (c *certificates) end() float64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return float64(c.until.Unix())
}

// openCertificates reads the certificates that the operator has configured, if any.
func (d *Daemon) openCertificates() error {
	if d.cfg.PKI.CA != "" {
		d.certs = append(d.certs, &certificates{section: "pki", files: []string{d.cfg.PKI.CA, d.cfg.PKI.Cert, d.cfg.PKI.Key}, read: d.trust.Renew})
	}
	if d.cfg.TLS.Cert != "" {
		d.pair = &publicPair{files: d.cfg.TLS, clients: map[cluster.Role]*clientAuthority{}}
		files := []string{d.cfg.TLS.Cert, d.cfg.TLS.Key}
		for _, role := range []cluster.Role{cluster.RoleMaster, cluster.RoleVolume} {
			if path, key := d.cfg.TLS.Authority(role); path != "" && d.cfg.Has(role) {
				d.pair.clients[role], files = &clientAuthority{key: key}, append(files, path)
			}
		}
		d.certs = append(d.certs, &certificates{section: "tls", files: slices.Compact(files), read: d.pair.read})
	}
	if d.cfg.GRPC.CA != "" {
		d.clients = &grpcTrust{files: d.cfg.GRPC}
		d.certs = append(d.certs, &certificates{section: "grpc", files: []string{d.cfg.GRPC.CA, d.cfg.GRPC.Cert, d.cfg.GRPC.Key}, read: d.clients.read})
	}
	for _, c := range d.certs {
		c.log = d.log
		if err := c.open(); err != nil {
			return err
		}
		d.metrics.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "weedd_certificates_end_seconds", ConstLabels: prometheus.Labels{"section": c.section},
			Help: "When the certificates of a section of the configuration expire, in seconds since 1970.",
		}, c.end))
	}
	return nil
}

// renewCertificates checks for changed certificate files until ctx ends.
func (d *Daemon) renewCertificates(ctx context.Context) {
	tick := time.NewTicker(certificatesEvery)
	defer tick.Stop()
	for {
		for _, c := range d.certs {
			c.look(time.Now())
		}
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

// publicPair is the certificate of the public ports, with the authorities of their clients.
type publicPair struct {
	files   config.TLS
	clients map[cluster.Role]*clientAuthority // of the roles that have one
	now     atomic.Pointer[tls.Certificate]
}

func (p *publicPair) read() (from, until time.Time, err error) {
	pair, err := tls.LoadX509KeyPair(p.files.Cert, p.files.Key)
	if err != nil {
		return from, until, fmt.Errorf("tls.cert %s, tls.key %s: %w", p.files.Cert, p.files.Key, err)
	}
	if p.now.Load() != nil && pair.Leaf.NotAfter.Before(time.Now()) {
		return from, until, fmt.Errorf("tls.cert %s expired at %v", p.files.Cert, pair.Leaf.NotAfter)
	}
	pools := map[*clientAuthority]*x509.CertPool{}
	for role, a := range p.clients {
		if pools[a], err = p.files.LoadAuthority(role); err != nil {
			return from, until, err
		}
	}
	for a, pool := range pools {
		a.pool.Store(pool)
	}
	p.now.Store(&pair)
	return pair.Leaf.NotBefore, pair.Leaf.NotAfter, nil
}

// get is tls.Config.GetCertificate.
func (p *publicPair) get(*tls.ClientHelloInfo) (*tls.Certificate, error) { return p.now.Load(), nil }
