package certs

import (
	"crypto/sha256"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"time"
)

// section is the certificate files of one section of the configuration. They are read again when
// they change; connections made after that use the new ones. If the new files cannot be used, for
// example because they are still being written, the old certificates stay in effect. Safe for
// concurrent use.
type section struct {
	name  string // of the configuration
	files []string
	read  func() (from, until time.Time, err error) // returns their validity period
	log   *slog.Logger

	mu          sync.Mutex
	fingerprint [sha256.Size]byte // hash of the files when last read
	from, until time.Time         // of the certificates in effect
	warnedAt    time.Time
	onExpiry    func(section string, until time.Time) // called with each warning; may be nil
}

const (
	checkInterval = 5 * time.Second // how often the files are checked
	warnInterval  = 24 * time.Hour  // how often it warns that they expire soon
	warnBefore    = 14 * 24 * time.Hour
)

// open reads the files for the first time.
func (c *section) open() (err error) {
	c.fingerprint = c.readFingerprint()
	c.from, c.until, err = c.read()
	return err
}

// readFingerprint returns a hash of the files' contents, to notice changes.
func (c *section) readFingerprint() (sum [sha256.Size]byte) {
	h := sha256.New()
	for _, path := range c.files {
		b, err := os.ReadFile(path)
		fmt.Fprintln(h, len(b), err)
		h.Write(b)
	}
	h.Sum(sum[:0])
	return sum
}

// check reads the files again if they have changed. It warns when they expire within two
// weeks, or within a fifth of their lifetime if that is less: some live for a day.
func (c *section) check(now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	log := c.log.With("section", c.name, "files", c.files)
	if p := c.readFingerprint(); p != c.fingerprint {
		c.fingerprint = p
		if from, until, err := c.read(); err != nil {
			log.Warn("cannot load the new certificates; the old ones stay in effect", "until", c.until, "err", err)
		} else {
			c.from, c.until, c.warnedAt = from, until, time.Time{}
			log.Info("new certificates are in effect", "until", until)
		}
	}
	if expiresSoon(c.from, c.until, now) && now.Sub(c.warnedAt) >= warnInterval {
		c.warnedAt = now
		log.Warn("certificates expire soon: replace their files", "until", c.until)
		if c.onExpiry != nil {
			c.onExpiry(c.name, c.until)
		}
	}
}

// expiresSoon reports whether certificates valid from one time until another should be
// replaced.
func expiresSoon(from, until, now time.Time) bool {
	return until.Sub(now) < min(warnBefore, until.Sub(from)/5)
}

func (c *section) isExpiring() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return expiresSoon(c.from, c.until, time.Now())
}

// expiresAt returns when the certificates in effect expire, in seconds since 1970.
func (c *section) expiresAt() float64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return float64(c.until.Unix())
}
