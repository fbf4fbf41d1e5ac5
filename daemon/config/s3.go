package config

import (
	"fmt"
	"net/netip"
	"strings"
	"time"

	"weedd/cluster"
)

// DefaultS3Port is the port of a section [s3] that names none.
const DefaultS3Port = 9000

const s3Section = "s3"

// S3 is the gateway of a master.
type S3 struct {
	HTTP         Listen        `mapstructure:"http"`          // the zero value is no gateway; Load sets it if the section is given
	Domains      []string      `mapstructure:"domains"`       // a host BUCKET.DOMAIN names a bucket
	GarbageAfter time.Duration `mapstructure:"garbage_after"` // how long the bytes of replaced and deleted objects stay
}

// HasS3 reports whether the daemon serves S3.
func (c Config) HasS3() bool { return c.Has(cluster.RoleMaster) && c.S3.HTTP != Listen{} }

// S3Addr returns the host:port to bind for S3, as MasterAddr does; "" if there is none.
func (c Config) S3Addr() string {
	if !c.HasS3() {
		return ""
	}
	return c.bind(c.S3.HTTP)
}

// completeS3 turns the gateway on if the file or the environment has its section.
func (in *input) completeS3(cfg *Config) {
	place, given := in.sectionGiven(s3Section)
	if _, hasPort := in.origins["s3.http"]; given && !hasPort {
		cfg.S3.HTTP = Listen{Port: DefaultS3Port}
	}
	if cfg.S3.HTTP != (Listen{}) && !cfg.Has(cluster.RoleMaster) && !in.bad["roles"] {
		text := fmt.Sprintf("only masters serve S3; add \"master\" to roles (%s) or remove the section", in.where("roles"))
		in.complaints = append(in.complaints, Complaint{place, s3Section, text, in.lines[s3Section]})
	}
}

func (c *check) s3() {
	for _, name := range c.S3.Domains {
		_, err := netip.ParseAddr(name)
		if err == nil || !isHostName(name) || strings.Trim(name, ".") != name {
			c.complain("s3.domains", "%q is not a domain; write it without scheme, port and wildcard, as in s3.example.org", shorten(name))
		}
	}
}
