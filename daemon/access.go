package daemon

import (
	"bytes"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"

	"weedd/daemon/config"
	"weedd/volume/base/textfile"
	"weedd/volume/web/access"
)

// openAccess loads the access rules of the public ports.
func openAccess(cfg config.Config) (a access.Rules, err error) {
	a = access.Rules{WriteLife: cfg.Access.WriteLife, ReadLife: cfg.Access.ReadLife}
	if a.WriteKey, err = signingKey("access.write_key", cfg.Access.WriteKey); err != nil {
		return a, err
	}
	if a.ReadKey, err = signingKey("access.read_key", cfg.Access.ReadKey); err != nil {
		return a, err
	}
	a.Allow, err = parsePrefixes(cfg.Access.Allow)
	if err != nil {
		return a, err
	}
	if a.Admin, err = parsePrefixes(cfg.Access.Admin); err != nil {
		return a, err
	}
	if a.Proxies, err = parsePrefixes(cfg.Access.Proxies); err != nil {
		return a, err
	}
	a.Monitor, err = parsePrefixes(cfg.Access.Monitor)
	a.Proxied = !cfg.Access.Loopback
	a.Names = ownNames(cfg)
	a.S3Only, a.Warning = cfg.Access.S3Only, cfg.OpenPortsNote()
	return a, err
}

func parsePrefixes(list []string) (out []netip.Prefix, err error) {
	for _, s := range list {
		p, err := access.ParsePrefix(s)
		if err != nil {
			return nil, fmt.Errorf("%s %w", s, err) // config has checked it
		}
		out = append(out, p)
	}
	return out, nil
}

// ownNames returns the host names under which clients may address this node, in lower case and
// without ports: the configured ones, the host's own with its aliases in /etc/hosts, and each
// search domain of the resolver with a leading dot.
func ownNames(cfg config.Config) []string {
	names := append([]string{cfg.Volume.PublicURL}, cfg.Access.Names...)
	host, _ := os.Hostname() // names can be configured if this fails
	names = append(names, host)
	for _, words := range readFields("/etc/hosts") {
		if slices.Contains(words, host) {
			names = append(names, words[1:]...)
		}
	}
	for _, words := range readFields("/etc/resolv.conf") {
		if words[0] == "search" || words[0] == "domain" {
			for _, domain := range words[1:] {
				names = append(names, "."+strings.Trim(domain, "."))
			}
		}
	}
	for i, name := range names {
		if host, _, err := net.SplitHostPort(name); err == nil {
			name = host
		}
		names[i] = strings.ToLower(name)
	}
	return names
}

// readFields returns the words of each line of a file; none if the file is missing.
func readFields(path string) (lines [][]string) {
	b, _ := os.ReadFile(path)
	for line := range strings.Lines(string(b)) {
		line, _, _ = strings.Cut(line, "#")
		if words := strings.Fields(line); len(words) > 0 {
			lines = append(lines, words)
		}
	}
	return lines
}

// signingKey reads a key without its trailing newline; nil if none is configured.
func signingKey(name, path string) ([]byte, error) {
	if path == "" {
		return nil, nil
	}
	b, err := textfile.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	b = bytes.TrimRight(b, "\r\n")
	if len(b) == 0 {
		return nil, fmt.Errorf("%s: %s is empty; anybody could sign tokens with an empty key", name, path)
	}
	return b, nil
}
