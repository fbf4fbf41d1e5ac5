package config

import (
	"cmp"
	"fmt"
	"math"
	"net"
	"net/netip"
	"net/url"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"weedd/cluster"
	"weedd/volume"
	"weedd/volume/web/access"
)

// Validate checks each value and how the values fit together on this host. The error is
// an *Error with all complaints. Unlike in a file, port 0 is allowed.
func (c Config) Validate() error {
	local, err := HostAddresses()
	if err != nil {
		return fmt.Errorf("list this host's addresses: %w", err)
	}
	ch := check{Config: c, local: local, where: func(string) string { return "" }}
	ch.all()
	if c.Address == "" {
		ch.complain("address", "is empty; write the IP address at which other nodes reach this node")
	}
	if c.Roles == 0 {
		ch.complain("roles", "is empty; the roles are master and volume")
	}
	return asError(ch.complaints)
}

// check collects complaints about a Config. It reads no files.
type check struct {
	Config
	local      []netip.Addr
	where      func(key string) string // "line 12", or "" if unknown
	complaints []Complaint
}

func (c *check) complain(key, format string, args ...any) {
	c.complaints = append(c.complaints, Complaint{Key: key, Text: fmt.Sprintf(format, args...)})
}

func (c *check) all() {
	c.values()
	c.address()
	c.trust()
	c.clients()
	c.paths()
	c.access()
	c.origins()
	c.ports()
	c.join()
	c.announcedNames()
	if c.Has(cluster.RoleMaster) {
		c.master()
		c.s3()
	}
	if c.Has(cluster.RoleVolume) {
		c.disks()
		c.publicURL()
	}
	c.hostDisks()
	c.limits()
	c.alerts()
}

// values checks each value on its own, by the limits in the table of keys.
func (c *check) values() {
	for _, k := range keys {
		if !c.applies(k) {
			continue
		}
		switch v := k.value(c.Config).(type) {
		case string:
			if len(k.choices) > 0 && !slices.Contains(k.choices, v) {
				c.complain(k.name, "%q is not one of %s%s", volume.Clip(v), strings.Join(k.choices, ", "), didYouMean(v, k.choices))
			}
		case int:
			c.between(k, int64(v), func(n int64) string { return fmt.Sprint(n) })
		case Share:
			if !(v >= 0 && v <= 1) { // also catches NaN
				c.complain(k.name, "%s is out of range; it must be from 0 to 1", v)
			}
		case Size:
			c.between(k, int64(v), func(n int64) string { return Size(n).String() })
		case Memory:
			c.between(k, int64(v.Bytes), func(n int64) string { return Size(n).String() })
		case time.Duration:
			c.between(k, int64(v), func(n int64) string { return duration(time.Duration(n)) })
		}
	}
}

// applies reports whether the key has a meaning for the node's roles.
func (c *check) applies(k key) bool {
	for _, s := range sections {
		if s.name == k.section() && s.role != 0 {
			return c.Has(s.role)
		}
	}
	return true
}

// between complains unless n is within the limits of k. A max of 0 is no limit. text formats a value of k.
func (c *check) between(k key, n int64, text func(int64) string) {
	top := k.max
	if top == 0 {
		top = math.MaxInt64
	}
	if n < k.min || n > top {
		c.complain(k.name, "%s is out of range; it must be from %s to %s", text(n), text(k.min), text(top))
	}
}

func (c *check) address() {
	if c.Address == "" {
		return // the caller reports it
	}
	ip, err := netip.ParseAddr(c.Address)
	switch {
	case err != nil:
		c.complain("address", "%q is not an IP address; write only the address, without a name, port or prefix length", volume.Clip(c.Address))
	case ip.IsUnspecified():
		c.complain("address", "%s is a wildcard address; write the address at which other nodes reach this node", ip)
	default:
		c.checkLocal("address", ip)
	}
}

// checkLocal complains about a key unless ip is an address that this host always has.
func (c *check) checkLocal(key string, ip netip.Addr) {
	if ip.Unmap() == c.Master.FloatingAddress {
		c.complain(key, "%s is master.floating_address, which moves between hosts; each host needs an address of its own, and a port without an address serves both", ip)
		return
	}
	if ip.IsLoopback() || slices.Contains(c.local, ip) {
		return
	}
	c.complain(key, "%s is not an address of this host%s", ip, reachableAddresses(c.local))
}

// trust requires a cluster key or insecure on a network address, so that a missing line cannot open the
// internal ports to everybody. It also requires that [pki] and [grpc] name all their files or none.
func (c *check) trust() {
	ip, err := netip.ParseAddr(c.Address)
	switch {
	case c.ClusterKey != "" && c.Insecure:
		c.complain("insecure", "contradicts cluster_key (%s); remove one of them", c.ClusterKey)
	case c.HasDisks() && len(c.Gossip.Join) == 0: // its start makes a key, which no other host needs
	case c.ClusterKey == "" && !c.Insecure && err == nil && !ip.IsLoopback() && !ip.IsUnspecified():
		c.complain("cluster_key", "missing; without it anyone could use the internal ports (%d, %d) on %s: name a key file, or write insecure = true",
			c.Internal.Port, c.Gossip.Port, ip)
	}
	for section, files := range map[string][]string{"pki": {c.PKI.CA, c.PKI.Cert, c.PKI.Key}, "grpc": {c.GRPC.CA, c.GRPC.Cert, c.GRPC.Key}} {
		if slices.Contains(files, "") && strings.Join(files, "") != "" {
			c.complain(section, "needs all of ca, cert and key, or none of them")
		}
	}
}

// paths requires absolute paths, because a service may start in any directory. A node on
// loopback, for trying weedd out, may use relative ones.
func (c *check) paths() {
	if c.Data == "" {
		c.complain("data", "is empty; write a directory")
	}
	if ip, err := netip.ParseAddr(c.Address); err != nil || ip.IsLoopback() {
		return
	}
	for _, p := range c.files() {
		if p.path == "" || filepath.IsAbs(p.path) {
			continue
		}
		c.complain(p.key, "%q is a relative path; write an absolute one (only nodes on 127.0.0.1 may use relative paths)", volume.Clip(p.path))
	}
}

// A file is a path in the configuration, with its key.
type file struct{ key, path string }

// files returns all paths in the configuration.
func (c Config) files() []file {
	files := append([]file{{"data", c.Data}, {"s3.audit_log", c.S3.AuditLog}}, c.credentials()...)
	for _, path := range c.Disks {
		files = append(files, file{"disks", path})
	}
	if c.Has(cluster.RoleVolume) && !slices.Equal(c.Volume.Disks, []Disk{c.DefaultDisk()}) {
		for i, d := range c.Volume.Disks {
			files = append(files, file{diskName(i), d.Path}, file{diskName(i), d.Index})
		}
	}
	return files
}

// credentials returns the files with keys and certificates.
func (c Config) credentials() []file {
	return append([]file{
		{"cluster_key", c.ClusterKey}, {"pki.ca", c.PKI.CA}, {"pki.cert", c.PKI.Cert}, {"pki.key", c.PKI.Key},
		{"tls.cert", c.TLS.Cert}, {"tls.key", c.TLS.Key}, {"grpc.ca", c.GRPC.CA}, {"grpc.cert", c.GRPC.Cert}, {"grpc.key", c.GRPC.Key},
		{"access.write_key", c.Access.WriteKey}, {"access.read_key", c.Access.ReadKey}, {secretFileKey, c.S3.SecretKeyFile},
		{encryptionKeyKey, c.S3.EncryptionKey},
	}, slices.Concat(c.TLS.authorities(), c.S3.issuerFiles())...)
}

// access checks the settings for access to the public ports.
func (c *check) access() {
	if (c.TLS.Cert == "") != (c.TLS.Key == "") {
		c.complain("tls", "needs both cert and key, or neither")
	}
	for _, name := range c.Access.Names {
		if !isHostName(name) {
			c.complain("access.names", "%q is not a host name; write it without scheme and port, as in weedd.example.org", volume.Clip(name))
		}
	}
	for _, l := range []struct {
		key  string
		list []string
	}{{"access.allow", c.Access.Allow}, {"access.admin", c.Access.Admin}, {"access.monitor", c.Access.Monitor}, {"access.proxies", c.Access.Proxies}} {
		for _, s := range l.list {
			if _, err := access.ParsePrefix(s); err != nil {
				c.complain(l.key, "%q %v", volume.Clip(s), err)
			}
		}
	}
}

// origins checks the web origins that may use masters and volume servers.
func (c *check) origins() {
	for _, s := range c.Access.Origins {
		u, err := url.Parse(s)
		if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" || s != u.Scheme+"://"+u.Host {
			c.complain("access.origins", "%q is not an origin; write scheme, host and port as browsers send them, as in https://app.example.org", volume.Clip(s))
		}
	}
}

func diskName(i int) string { return fmt.Sprintf("%s[%d]", disksKey, i) }

// ports finds conflicts between the ports of this daemon.
func (c *check) ports() {
	type port struct {
		key  string
		host string // "" for all addresses
		port int
	}
	own := cmp.Or(c.Address, "own")
	ports := []port{{"internal.port", own, c.Internal.Port}, {"gossip.port", own, c.Gossip.Port}}
	add := func(key string, l Listen) {
		host := l.Host
		if ip, err := netip.ParseAddr(host); err == nil && ip.IsUnspecified() {
			host = ""
		} else if err == nil {
			c.checkLocal(key, ip)
		} else if c.Loopback() {
			host = own
		}
		ports = append(ports, port{key, host, l.Port})
	}
	addGRPC := func(role string, http Listen, grpc GRPC) {
		if grpc.Off || grpc.Auto() { // an automatic port gives way to others
			return
		}
		add(role+".grpc", Listen{Host: cmp.Or(grpc.Host, http.Host), Port: grpc.Port})
		if reach := c.Reach(http, grpc.Port); grpc.Host != "" && c.Reach(grpc.Listen, grpc.Port) != reach {
			c.complain(role+".grpc", "%s: clients expect gRPC at the address of %s.http, %s; write only the port", grpc, role, reach)
		}
	}
	if c.Has(cluster.RoleMaster) {
		add("master.http", c.Master.HTTP)
		addGRPC("master", c.Master.HTTP, c.Master.GRPC)
	}
	if c.Has(cluster.RoleVolume) {
		add("volume.http", c.Volume.HTTP)
		addGRPC("volume", c.Volume.HTTP, c.Volume.GRPC)
		add("volume.public", c.Volume.Public)
	}
	if c.HasS3() {
		add("s3.http", c.S3.HTTP)
		add("s3.website", c.S3.Website)
		add("s3.console", c.S3.Console)
	}
	for i, p := range ports {
		if c.HasDisks() && i >= 2 && p.port >= c.DiskPorts && p.port <= c.lastDiskPort() {
			c.complain(p.key, "port %d is among those of the disks, %d to %d; choose another, or change disk_ports", p.port, c.DiskPorts, c.lastDiskPort())
		}
		for _, q := range ports[:i] {
			if p.port != 0 && p.port == q.port && (p.host == "" || q.host == "" || p.host == q.host) {
				c.reportClash(p.key, q.key, p.port)
			}
		}
	}
}

// reportClash reports a conflict of two keys, at the one that the operator has set if the other
// is a default.
func (c *check) reportClash(key, other string, port int) {
	if c.where(key) == "default" {
		key, other = other, key
	}
	at := c.where(other)
	if at != "" {
		at = " (" + at + ")"
	}
	c.complain(key, "port %d is also used by %s%s; give each its own port", port, other, at)
}

// join checks the entries of gossip.join. An entry with the number of another port of this node was probably
// meant to have the gossip port.
func (c *check) join() {
	for _, s := range c.Gossip.Join {
		_, port, err := splitJoin(s)
		if err != nil {
			c.complain("gossip.join", "%v", err)
			continue
		}
		if port == 0 || port == c.Gossip.Port || isURL(s) {
			continue
		}
		for key, p := range map[string]int{"volume.public": c.Volume.Public.Port, "master.http": c.Master.HTTP.Port, "volume.http": c.Volume.HTTP.Port, "internal.port": c.Internal.Port} {
			if port == p {
				c.complain("gossip.join", "%s: %d is the port of %s; use the gossip port, %d, or name a master as http://HOST:PORT", s, port, key, c.Gossip.Port)
			}
		}
	}
}

// nodeName matches names that need no quotes in the commands that weedd advises.
var nodeName = regexp.MustCompile(`^[A-Za-z0-9][\w.:-]{0,99}$`)

// announcedNames checks the names that nodes announce by gossip, which is limited to 512 bytes in
// total.
func (c *check) announcedNames() {
	if c.Name != "" && !nodeName.MatchString(c.Name) {
		c.complain("name", "%q: write a name of at most 100 letters, digits, - _ . and :, that begins with a letter or a digit", volume.Clip(c.Name))
	}
	for _, w := range []struct{ key, value string }{{"data_center", c.DataCenter}, {"rack", c.Rack}} {
		if _, err := volume.ParseCollection(w.value); err != nil || w.value == "" || len(w.value) > 64 {
			c.complain(w.key, "%q: write a name of at most 64 letters, digits, - _ and .", volume.Clip(w.value))
		}
	}
}

func (c *check) master() {
	if n := c.Master.Expect; n%2 == 0 && n > 0 {
		c.complain("master.expect", "%d masters tolerate no more failures than %d; write an odd number", n, n-1)
	}
	for _, name := range c.Master.CodeCollections {
		if _, err := volume.ParseCollection(name); err != nil && name != DefaultCollection {
			c.complain("master.code_collections", "%q is not a collection name; use letters, digits, _ . and -, or %q for the unnamed collection", volume.Clip(name), DefaultCollection)
		}
	}
}

func (c *check) publicURL() {
	text := c.Volume.PublicURL
	if text == "" {
		return
	}
	if _, rest, ok := strings.Cut(text, "://"); ok {
		c.complain("volume.public_url", "%q: write only host or host:port, as in %q", volume.Clip(text), volume.Clip(strings.TrimRight(rest, "/")))
		return
	}
	host := text
	if h, port, err := net.SplitHostPort(text); err == nil {
		if _, err := parseListen(port); err != nil {
			c.complain("volume.public_url", "%v", err)
		}
		host = h
	}
	if !isHostName(host) || len(text) > 100 {
		c.complain("volume.public_url", "%q is not a valid host; write host or host:port, at most 100 characters", volume.Clip(text))
	}
}

// disks checks each disk, and that no two share a directory.
func (c *check) disks() {
	if len(c.Volume.Disks) == 0 {
		c.complain(disksKey, "is empty; a volume server needs a directory")
	}
	for i, d := range c.Volume.Disks {
		if d.Path == "" {
			c.complain(diskName(i), "has no path")
			continue
		}
		if d.Max < 0 {
			c.complain(diskName(i), "max is %d; write the maximum number of volumes, or 0 for as many as fit", d.Max)
		}
		if d.Index != "" && filepath.Clean(d.Index) == filepath.Clean(d.Path) {
			c.complain(diskName(i), "index is the same as path; omit it, because weedd looks for indexes there anyway")
		}
	}
	c.nestedDisks()
}

// nestedDisks complains about each disk whose directory is that of another, or lies within it or around it.
func (c *check) nestedDisks() {
	type place struct {
		path string // ends in /
		disk int
	}
	var places []place
	for i, d := range c.Volume.Disks {
		if d.Path != "" {
			places = append(places, place{strings.TrimRight(filepath.Clean(d.Path), "/") + "/", i})
		}
	}
	slices.SortFunc(places, func(a, b place) int { return cmp.Or(cmp.Compare(a.path, b.path), a.disk-b.disk) })
	for i, outer := 1, 0; i < len(places); i++ { // subdirectories sort directly after their parent
		if !strings.HasPrefix(places[i].path, places[outer].path) {
			outer = i
			continue
		}
		first, last := places[outer].disk, places[i].disk
		if first > last {
			first, last = last, first
		}
		one, other := filepath.Clean(c.Volume.Disks[last].Path), filepath.Clean(c.Volume.Disks[first].Path)
		if one == other {
			c.complain(diskName(last), "%s is also the path of %s; each disk needs its own directory", one, diskName(first))
		} else {
			c.complain(diskName(last), "%s and %s (%s) are nested; each disk needs its own directory", one, other, diskName(first))
		}
	}
}

func (c *check) limits() {
	l := c.Limits
	if l.HeldBytes.Percent == 0 && l.HeldBytes.Bytes < l.FileSize {
		c.complain("limits.held_bytes", "%s is too small for one upload of limits.file_size (%s); make it at least as large", l.HeldBytes, l.FileSize)
	}
	if n := l.InFlight.Bytes; n != 0 && n < l.FileSize {
		c.complain("limits.in_flight", "%s is too small for one upload of limits.file_size (%s); make it at least as large, or 0B for no limit", l.InFlight, l.FileSize)
	}
}
