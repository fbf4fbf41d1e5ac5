//go:build e2e

package drill

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"weedd/daemon/config"
	"weedd/volume/base/vfs"
)

const (
	chunkSize = 256 << 10 // limits.file_size, unless the story is large
	stopLimit = 30 * time.Second
	tokenKey  = "the key that signs the tokens of the drill"
)

// blobSize returns limits.file_size. That of a large story is long enough for padding and for the lanes of MD5.
func (s shape) blobSize() int {
	if s.large {
		return vfs.MinDirect
	}
	return chunkSize
}

func (w *world) writeKeys() {
	w.must(os.WriteFile(filepath.Join(w.dir, "cluster.key"), []byte(strings.Repeat("drill", 8)+"key=\n"), 0o600))
	w.must(os.WriteFile(filepath.Join(w.dir, "token.key"), []byte(tokenKey), 0o600))
	w.must(os.WriteFile(w.operatorKeyFile(), []byte(allKeyLines), 0o600))
}

func (h *host) hasLowRepairRate() bool { return h.reloads%2 == 1 }

// reload writes the host's configuration file, and sends SIGHUP.
func (h *host) reload() {
	if cfg := h.configure(); h.process != nil && len(h.process.Reloads) == 0 {
		h.process.Reloads <- func() config.Config { return cfg }
	}
}

// configure writes the host's configuration file, and loads it.
func (h *host) configure() config.Config {
	w, s := h.w, h.w.shape
	var text strings.Builder
	add := func(format string, args ...any) { fmt.Fprintf(&text, format+"\n", args...) }
	var roles, join []string
	if h.master {
		roles = append(roles, `"master"`)
	}
	if h.server {
		roles = append(roles, `"volume"`)
	}
	for _, other := range w.present() {
		if other.master || strings.Count(s.hosts, "m") > 1 { // a single master that may join others founds no cluster
			join = append(join, fmt.Sprintf("%q", other.ip))
		}
	}
	m := w.machine
	if m != nil {
		roles, join = []string{`"master"`, `"volume"`}, nil
		add("disks = [%q]\naddress = %q", filepath.Join(w.dir, "mnt", "disk*"), h.ip)
	} else {
		add("data = %q\naddress = %q\nrack = \"rack%d\"", h.dataDir(), h.ip, h.rack)
	}
	if s.names {
		add("name = %q", h)
	}
	add("roles = [%s]\ncluster_key = %q", strings.Join(roles, ", "), filepath.Join(w.dir, "cluster.key"))
	add("[gossip]\njoin = [%s]", strings.Join(join, ", "))
	add("[limits]\nfile_size = \"%dB\"\nstop = %q\nlane = %t", s.blobSize(), stopLimit, h.reloads%2 == 0)
	if w.inbox != nil {
		add("[alerts]\nto = [%q]", string(w.inbox.Channel()))
	}
	add("[access]")
	if s.secrets {
		add("proxies = [%q]", clientIP)
	}
	if s.guards {
		key := filepath.Join(w.dir, "token.key")
		add("write_key = %q\nread_key = %[1]q\nloopback = false", key)
		add("allow = [%q, %q]\nadmin = [%[2]q]\nmonitor = [%[2]q]", clientIP, operatorIP)
	}
	if m != nil { // the rest are the defaults of such a host
		add("[volume]\n[master]\nvolume_size_limit = \"%dMiB\"\nwritable_volumes = %d\nrepair_after = %q", s.volumeMiB, s.writable, s.repairAfter)
		if s.codeAfter > 0 {
			add("code_after = %q", s.codeAfter)
		}
	} else if h.master {
		add("[master]\nexpect = %d\ndefault_replication = %q", strings.Count(s.hosts, "m"), s.replication)
		if w.chapter.has(stateLost) { // no excuse: the help of this setting advises it for a single master
			add(`alone_after = "5s"`)
		}
		if !s.small {
			add("volume_size_limit = \"%dMiB\"", s.volumeMiB)
		}
		add("writable_volumes = %d\nrepair_after = %q", s.writable, s.repairAfter)
		add("code_after = %q\ncode_shards = %q\nbalance = %q", s.codeAfter, s.shards, []string{"on", "on", "off"}[h.reloads%3])
	}
	if (h.master || m != nil) && w.hasS3 && !w.lacksPorts {
		add("[s3]\ntrash_for = %q", s.trash)
		if path := h.writeKeyFile(); path != "" {
			add("encryption_key = %q", path)
		}
		if !s.small {
			add("garbage_after = %q", garbageAfter)
		}
	}
	if h.server && m == nil {
		add("[volume]\nrepair_rate = %q", map[bool]string{false: "64MiB", true: "1MiB"}[h.hasLowRepairRate()])
		for _, d := range h.disks {
			add("[[volume.disks]]\npath = %q\nmax = %d", d.path, s.slots)
		}
	}
	w.must(os.WriteFile(h.configFile(), []byte(text.String()), 0o600))
	cfg, err := config.Load(h.configFile(), nil)
	w.must(err)
	if m != nil {
		return m.nodeConfig(cfg, h)
	}
	return cfg
}
