package config

import (
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"strings"
	"time"

	"weedd/cluster"
	"weedd/volume"
)

// DefaultS3Port is the port of a section [s3] that names none.
const DefaultS3Port = 9000

// DefaultTrashFor is the trash of a new store.
const DefaultTrashFor = 7 * 24 * time.Hour

const defaultGarbageAfter = 6 * time.Hour

const (
	s3Section        = "s3"
	encryptionKeyKey = "s3.encryption_key"
)

// S3 is the gateway of a master.
type S3 struct {
	HTTP          Listen        `mapstructure:"http"`            // the zero value is no gateway; Load sets it if the section is given
	Domains       []string      `mapstructure:"domains"`         // a host BUCKET.DOMAIN names a bucket
	PublicURL     string        `mapstructure:"public_url"`      // where the links of the console lead; "" for the page's host
	Console       Listen        `mapstructure:"console"`         // a port with only the console; the zero value is none
	Website       Listen        `mapstructure:"website"`         // the port of web sites; the zero value is none
	WebsiteURL    string        `mapstructure:"website_url"`     // a site is at BUCKET and a dot before its host; may be ""
	GarbageAfter  time.Duration `mapstructure:"garbage_after"`   // how long the bytes of replaced and deleted objects stay
	TrashFor      time.Duration `mapstructure:"trash_for"`       // how long removed objects can come back; see Trash
	StopDelay     time.Duration `mapstructure:"stop_delay"`      // how long a stopping master serves after its health check fails
	AuditLog      string        `mapstructure:"audit_log"`       // a file; "" for no log
	AccessKey     string        `mapstructure:"access_key"`      // a key that is added once; "" for none
	SecretKeyFile string        `mapstructure:"secret_key_file"` // has its secret
	Buckets       []string      `mapstructure:"buckets"`         // are created once
	Admin         bool          `mapstructure:"admin"`           // the key of AccessKey is an admin key, if it is new
	Declaration   string        `mapstructure:"declaration"`     // a file with more keys and buckets, or its text; see ReadDeclaration
	SignatureV2   bool          `mapstructure:"signature_v2"`    // accept signatures of version 2
	LikeMinIO     bool          `mapstructure:"like_minio"`      // new buckets of clients and of the declaration get that mark
	CORSOrigins   []string      `mapstructure:"cors_origins"`    // whose pages may use a bucket without CORS rules
	EncryptionKey string        `mapstructure:"encryption_key"`  // a file with the keys that encrypt objects; "" for none
	Issuers       []Issuer      `mapstructure:"issuers"`         // whose tokens can get sessions

	SecretKey Secret   `mapstructure:"-"` // from a variable, in place of SecretKeyFile; see ReadSecret
	Ignored   []string `mapstructure:"-"` // the names of MinIO's variables that are set in vain

	TrashForSet, GarbageAfterSet bool `mapstructure:"-"` // see Trash

	MinIOOrigins []string `mapstructure:"-"` // from MinIO's variable; they count for buckets like MinIO
	MinIOCORS    bool     `mapstructure:"-"` // all buckets treat web pages as those do, because `weedd server` has begun the store
}

// Trash returns for how long the configuration wants a trash, and whether it says so at all. Whoever has
// set only s3.garbage_after has said when deleted objects are to go, and so wants none.
func (s S3) Trash() (keep time.Duration, isSet bool) {
	if s.TrashForSet || s.TrashFor != DefaultTrashFor {
		return s.TrashFor, true
	}
	return 0, s.GarbageAfterSet || s.GarbageAfter != defaultGarbageAfter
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

// WebsiteAddr is S3Addr for the port of web sites.
func (c Config) WebsiteAddr() string { return c.besideS3(c.S3.Website) }

// ConsoleAddr is S3Addr for the port of the console.
func (c Config) ConsoleAddr() string { return c.besideS3(c.S3.Console) }

func (c Config) besideS3(l Listen) string {
	if !c.HasS3() || l == (Listen{}) {
		return ""
	}
	return c.bind(l)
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

// isOrigin reports whether text is a scheme of the web with a host, and nothing else.
func isOrigin(text string) bool {
	u, err := url.Parse(text)
	return err == nil && (u.Scheme == "http" || u.Scheme == "https") && u.Hostname() != "" && strings.TrimSuffix(text, "/") == u.Scheme+"://"+u.Host
}

// isOriginPattern allows any scheme, since the pages of apps have their own, such as capacitor://localhost.
func isOriginPattern(text string) bool {
	scheme, host, _ := strings.Cut(strings.TrimSuffix(text, "/"), "://")
	return scheme != "" && host != "" && !strings.ContainsAny(host, "/?#@, ") && strings.Count(text, "*") <= 1
}

// isOriginByName is isOrigin for a host that is no IP address.
func isOriginByName(text string) bool {
	u, err := url.Parse(text)
	return err == nil && isOrigin(text) && net.ParseIP(u.Hostname()) == nil
}

func (c *check) s3() {
	c.declaration()
	c.issuers()
	if text := c.S3.PublicURL; text != "" && !isOrigin(text) {
		c.complain("s3.public_url", "%q is not an address of S3; write it with a scheme and without a path, as in https://s3.example.org", volume.Clip(text))
	}
	if text := c.S3.WebsiteURL; text != "" && !isOriginByName(text) {
		c.complain("s3.website_url", "%q is not the address of a domain; write it with a scheme and without a path, as in https://sites.example.net", volume.Clip(text))
	}
	for _, origin := range c.S3.CORSOrigins {
		if origin != "*" && !isOriginPattern(origin) {
			c.complain("s3.cors_origins", "%q is not an origin; write *, or a scheme and a host with at most one *, as in https://*.example.org", volume.Clip(origin))
		}
	}
	for _, name := range c.S3.Domains {
		_, err := netip.ParseAddr(name)
		if err == nil || !isHostName(name) || strings.Trim(name, ".") != name {
			c.complain("s3.domains", "%q is not a domain; write it without scheme, port and wildcard, as in s3.example.org", volume.Clip(name))
		}
	}
}
