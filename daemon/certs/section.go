package certs

import (
	"crypto/sha256"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"time"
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
	tell        func(section string, until time.Time) // called with each warning; may be nil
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
			c.tell(c.section, c.until)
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
