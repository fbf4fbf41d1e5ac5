// Package config turns a node's configuration into typed values: the TOML file, and the
// environment. It rejects what it does not understand, and reports all errors at once. Each
// names the key, the place and the remedy. Only this package knows viper and the TOML parser;
// other packages take small Options of their own.
//
// A Config is plain data. Tests create it directly, without a file. The functions of this
// package are safe for concurrent use.
package config

import (
	"cmp"
	"net"
	"net/netip"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"weedd/cluster"
	"weedd/daemon/alerts"
	"weedd/volume"
)

// Config holds all settings of a daemon. Default returns the values that a file may leave
// out. Port 0 means "any free port", for tests; files may not use it, because nobody
// could find the daemon.
type Config struct {
	Data       string       `mapstructure:"data"`        // directory for node id, members, raft; locked by the process
	Name       string       `mapstructure:"name"`        // of this node alone; a new node of that name succeeds it. "" for none
	Address    string       `mapstructure:"address"`     // IP by which other nodes reach this one; Load finds it if the file does not give it
	Roles      cluster.Role `mapstructure:"roles"`       // at least one
	DataCenter string       `mapstructure:"data_center"` // the node's location, for placement
	Rack       string       `mapstructure:"rack"`        // within the data center
	ClusterKey string       `mapstructure:"cluster_key"` // file with the cluster's secret; "" for none
	Insecure   bool         `mapstructure:"insecure"`    // allows an address other than loopback without a cluster key
	// Alone says that the node has no cluster key, and admits no other node. It makes a key that only its admin can derive.
	Alone bool `mapstructure:"-"`
	// NoFile says that the daemon has its configuration from its command line, so that other commands cannot read it.
	NoFile bool `mapstructure:"-"`

	Disks        []string `mapstructure:"disks"`         // mount points that each get a node; see DiskPaths
	DisksTrial   bool     `mapstructure:"disks_trial"`   // they may share a device
	DisksSurvive int      `mapstructure:"disks_survive"` // how many of them a new store can lose; 0 for as many as suit
	DiskPorts    int      `mapstructure:"disk_ports"`    // the first of the ports of those nodes

	Log      Log      `mapstructure:"log"`
	Internal Internal `mapstructure:"internal"`
	Gossip   Gossip   `mapstructure:"gossip"`
	PKI      PKI      `mapstructure:"pki"`
	TLS      TLS      `mapstructure:"tls"`
	GRPC     GRPCTLS  `mapstructure:"grpc"`
	Access   Access   `mapstructure:"access"`
	Master   Master   `mapstructure:"master"` // ignored without the role
	Volume   Volume   `mapstructure:"volume"` // ignored without the role
	Limits   Limits   `mapstructure:"limits"`
	S3       S3       `mapstructure:"s3"` // see HasS3

	Alerts alerts.Settings `mapstructure:"alerts"` // without effect on a node that is no master
}

// Log says what is logged, to standard error.
type Log struct {
	Level  string `mapstructure:"level"`  // debug, info, warn, error
	Format string `mapstructure:"format"` // text, json
}

// Internal is the port for raft and the internal calls, bound to Config.Address.
type Internal struct {
	Port int `mapstructure:"port"`
}

// Gossip is the TCP and UDP port by which nodes find one another. It is bound to
// Config.Address.
type Gossip struct {
	Port int      `mapstructure:"port"`
	Join []string `mapstructure:"join"` // host or host:port of any nodes, or http://host:port of masters; may include this node; see Config.Join
}

// PKI names the PEM files of an operator's own certificate authority. Set all three or
// none; without them, certificates are derived from the cluster key.
type PKI struct {
	CA   string `mapstructure:"ca"`
	Cert string `mapstructure:"cert"`
	Key  string `mapstructure:"key"`
}

// TLS names the PEM files of the certificate for the public ports of both roles. Set both
// or none; without them the ports are plain HTTP. The files are read again when they
// change.
type TLS struct {
	Cert string `mapstructure:"cert"`
	Key  string `mapstructure:"key"`

	CA       string `mapstructure:"ca"`        // authority of the certificates that clients need; "" asks for none
	MasterCA string `mapstructure:"master_ca"` // replaces CA for one role; see Authority
	VolumeCA string `mapstructure:"volume_ca"`
}

// GRPCTLS names the PEM files for mutual TLS on the gRPC ports. Set all three or none;
// without them the ports are plain. The files are read again when they change.
type GRPCTLS struct {
	CA    string   `mapstructure:"ca"`
	Cert  string   `mapstructure:"cert"`
	Key   string   `mapstructure:"key"`
	Names []string `mapstructure:"names"` // accepted common names of client certificates, ".example.org" for all with that suffix; none accepts all

	MasterNames []string `mapstructure:"master_names"` // replace Names for one role; see NamesOf
	VolumeNames []string `mapstructure:"volume_names"`
}

// Access says who may use the public ports.
type Access struct {
	S3Only    bool          `mapstructure:"s3_only"`    // strangers reach nothing but S3 and the health checks
	S3OnlySet bool          `mapstructure:"-"`          // the operator has set S3Only, to either value
	WriteKey  string        `mapstructure:"write_key"`  // file with the key for write tokens; "" requires no tokens
	ReadKey   string        `mapstructure:"read_key"`   // file with the key for read tokens; "" requires no tokens
	WriteLife time.Duration `mapstructure:"write_life"` // lifetime of issued tokens; 0 means no expiry
	ReadLife  time.Duration `mapstructure:"read_life"`
	Allow     []string      `mapstructure:"allow"`    // addresses and networks that may write, and ask masters; none allows all
	Admin     []string      `mapstructure:"admin"`    // those that may destroy data, in addition to loopback
	Loopback  bool          `mapstructure:"loopback"` // whether this host has the rights of Admin
	Monitor   []string      `mapstructure:"monitor"`  // those that may read the state of the cluster, in addition to the above; none allows all
	Proxies   []string      `mapstructure:"proxies"`  // those whose X-Forwarded-For and X-Forwarded-Proto count
	Names     []string      `mapstructure:"names"`    // of this node in URLs, in addition to its host name
	Origins   []string      `mapstructure:"origins"`  // web origins from which browsers may use masters and volume servers
}

// Master is the master role.
type Master struct {
	HTTP                Listen           `mapstructure:"http"`
	GRPC                GRPC             `mapstructure:"grpc"`
	FloatingAddress     netip.Addr       `mapstructure:"floating_address"`    // keepalived moves it among the masters' hosts; zero for none
	Files               bool             `mapstructure:"files"`               // the port assigns file ids, looks up volumes and takes uploads
	Expect              int              `mapstructure:"expect"`              // masters that genesis waits for; 1 or another odd number
	AloneAfter          time.Duration    `mapstructure:"alone_after"`         // how long a founder without other masters waits for a cluster that knows it
	Lease               time.Duration    `mapstructure:"lease"`               // how long the masters wait for each other before they change the leader, at least
	VolumeSizeLimit     Size             `mapstructure:"volume_size_limit"`   // a volume of this size gets no new ids
	DefaultReplication  volume.Placement `mapstructure:"default_replication"` // for requests that name none
	ReplicationSet      bool             `mapstructure:"-"`                   // the operator has set DefaultReplication on a host with disks
	RequireTwoCopies    bool             `mapstructure:"require_two_copies"`  // uploads are refused while a second copy has no place
	WritableVolumes     int              `mapstructure:"writable_volumes"`    // open volumes kept ready for each kind in use
	Collections         int              `mapstructure:"collections"`         // maximum number, of which a tenth may be created per minute; 0 for no limit
	Adopt               bool             `mapstructure:"adopt"`               // take over volumes that SeaweedFS left in the data directories
	RepairAfter         time.Duration    `mapstructure:"repair_after"`        // a copy missing for this long is replaced
	RepairCopies        int              `mapstructure:"repair_copies"`       // how many copies are rebuilt on one node at a time
	Balance             Hours            `mapstructure:"balance"`             // when volumes may be moved automatically to emptier disks
	GarbageThreshold    Share            `mapstructure:"garbage_threshold"`   // share of garbage at which a volume is compacted; 0 is never
	GarbageThresholdSet bool             `mapstructure:"-"`                   // see HasGarbageThreshold
	CodeAfter           time.Duration    `mapstructure:"code_after"`          // a full volume is erasure coded after this long without writes; 0 is never
	CodeCollections     []string         `mapstructure:"code_collections"`    // whose volumes are coded; none is all, see DefaultCollection
	CodeShards          Shards           `mapstructure:"code_shards"`         // shards per volume
	CodeShardsSet       bool             `mapstructure:"-"`                   // the operator has set CodeShards on a host with disks
	BackupOverdue       time.Duration    `mapstructure:"backup_overdue"`      // a last good backup older than this is a problem; 0 is never
}

// Volume is the volume role.
type Volume struct {
	HTTP       Listen        `mapstructure:"http"`
	GRPC       GRPC          `mapstructure:"grpc"`
	Public     Listen        `mapstructure:"public"`      // an additional read-only port; the zero value is none
	PublicURL  string        `mapstructure:"public_url"`  // host or host:port given to clients; "" for address and port
	ReadMode   string        `mapstructure:"read_mode"`   // proxy, redirect, local: how to answer for volumes on other nodes
	Website    bool          `mapstructure:"website"`     // let browsers run scripts in files as pages of this server
	Sync       string        `mapstructure:"sync"`        // group (fsync before the response), os
	Images     Memory        `mapstructure:"images"`      // memory for resizing images; 0 serves them unchanged
	Scrub      time.Duration `mapstructure:"scrub"`       // how often every volume is verified; 0 is only on request
	RepairRate Size          `mapstructure:"repair_rate"` // bytes a second sent to copies that catch up; 0 for no limit
	Disks      []Disk        `mapstructure:"disks"`       // if the file names none, Load adds one below Data

	ScrubSet, RepairRateSet bool `mapstructure:"-"` // see HasScrub and HasRepairRate
}

// The defaults of three keys that weedd adapts to the disks, unless the operator has set them.
const (
	defaultGarbageThreshold = 0.3
	defaultScrub            = 7 * 24 * time.Hour
	defaultRepairRate       = 64 * MiB
)

// HasGarbageThreshold reports whether the operator has set that key.
func (m Master) HasGarbageThreshold() bool {
	return m.GarbageThresholdSet || m.GarbageThreshold != defaultGarbageThreshold
}

// HasScrub reports whether the operator has set that key.
func (v Volume) HasScrub() bool { return v.ScrubSet || v.Scrub != defaultScrub }

// HasRepairRate reports whether the operator has set that key.
func (v Volume) HasRepairRate() bool { return v.RepairRateSet || v.RepairRate != defaultRepairRate }

// ScrubPeriod returns how often a disk of that size is scrubbed. By default a large one is read at 8 MB/s on average.
func (v Volume) ScrubPeriod(diskSize uint64) time.Duration {
	const day, bytesADay, longest = 24 * time.Hour, 8e6 * 24 * 3600, 30
	if v.HasScrub() {
		return v.Scrub
	}
	return max(time.Duration(min(diskSize/bytesADay, longest))*day, defaultScrub)
}

// Disk is a directory for volumes.
type Disk struct {
	Path string          // created if its parent exists
	Type volume.DiskType // "" for hdd
	// Index is a directory where SeaweedFS kept the indexes of the volumes; "" for none.
	Index string
	Max   int // volumes; 0 for as many as fit
}

// Limits bound the load that a daemon accepts. All of them can change live.
type Limits struct {
	FileSize     Size          `mapstructure:"file_size"`     // of one file in one record
	InFlight     Memory        `mapstructure:"in_flight"`     // for all uploads at the volume role together; 0 for no limit
	Downloads    Memory        `mapstructure:"downloads"`     // for all files that a volume server is sending; 0 for no limit
	HeldBytes    Memory        `mapstructure:"held_bytes"`    // for all uploads at the master role together
	HeldRequests int           `mapstructure:"held_requests"` // how many requests may wait
	Hold         time.Duration `mapstructure:"hold"`          // how long a request may wait before it gets 503
	Stop         time.Duration `mapstructure:"stop"`          // how long a planned stop waits for requests in flight
	Lane         bool          `mapstructure:"lane"`          // whether package lane answers plain requests
}

// Default ports.
const (
	defaultInternalPort = 9332
	defaultGossipPort   = 7946
	defaultDiskPorts    = 9400
	DefaultMasterPort   = 9333
	DefaultVolumePort   = 8080
)

// Default returns the default values of all keys. It has no role and no address, so it is
// not yet a valid Config.
func Default() Config {
	return Config{
		Data:       "/var/lib/weedd",
		DataCenter: "DefaultDataCenter",
		Rack:       "DefaultRack",
		DiskPorts:  defaultDiskPorts,
		Log:        Log{Level: "info", Format: "text"},
		Internal:   Internal{Port: defaultInternalPort},
		Gossip:     Gossip{Port: defaultGossipPort},
		Access:     Access{WriteLife: 10 * time.Second, ReadLife: time.Minute, Loopback: true},
		Master: Master{
			HTTP:            Listen{Port: DefaultMasterPort},
			Files:           true,
			Expect:          1,
			Lease:           300 * time.Millisecond,
			VolumeSizeLimit: 30 * GB,
			WritableVolumes: 6, Collections: 20_000, Adopt: true,
			RepairAfter: 10 * time.Minute, RepairCopies: 4,

			GarbageThreshold: defaultGarbageThreshold,
		},
		Volume: Volume{
			HTTP:     Listen{Port: DefaultVolumePort},
			ReadMode: "proxy",
			Sync:     "group",
			Images:   Memory{Percent: 10},
			Scrub:    defaultScrub, RepairRate: defaultRepairRate,
		},
		Limits: Limits{
			FileSize:     256 * MiB,
			InFlight:     Memory{Percent: 20},
			Downloads:    Memory{Percent: 20},
			HeldBytes:    Memory{Percent: 20},
			HeldRequests: 1024,
			Hold:         10 * time.Second,
			Stop:         30 * time.Second,
			Lane:         true,
		},
		S3: S3{GarbageAfter: defaultGarbageAfter, TrashFor: DefaultTrashFor, SignatureV2: true},
	}
}

// Has reports whether the daemon has the role.
func (c Config) Has(role cluster.Role) bool { return c.Roles&role != 0 }

// Loopback reports whether the node's own address is a loopback address, which no other
// host can reach.
func (c Config) Loopback() bool {
	ip, err := netip.ParseAddr(c.Address)
	return err == nil && ip.IsLoopback()
}

// InternalAddr returns the host:port to bind for raft and internal calls.
func (c Config) InternalAddr() string { return hostPort(c.Address, c.Internal.Port) }

// GossipAddr returns the host:port to bind for gossip.
func (c Config) GossipAddr() string { return hostPort(c.Address, c.Gossip.Port) }

// MasterAddr returns the host:port to bind for the master's public HTTP. If the file
// gives no host, that is all addresses of the host; if the node's own address is
// loopback, only that one.
func (c Config) MasterAddr() string { return c.bind(c.Master.HTTP) }

// VolumeAddr returns the host:port to bind for the volume server's public HTTP, as
// MasterAddr does.
func (c Config) VolumeAddr() string { return c.bind(c.Volume.HTTP) }

// PublicAddr returns the host:port to bind for the volume server's read-only port, as
// MasterAddr does; "" if there is none.
func (c Config) PublicAddr() string {
	if c.Volume.Public == (Listen{}) {
		return ""
	}
	return c.bind(c.Volume.Public)
}

func (c Config) bind(l Listen) string {
	if l.Host == "" && c.Loopback() {
		return hostPort(c.Address, l.Port)
	}
	return hostPort(l.Host, l.Port)
}

// Reach returns the host:port by which other nodes reach a public port of this node. port
// is the one really bound, which differs from l's if that is 0.
func (c Config) Reach(l Listen, port int) string {
	if ip, err := netip.ParseAddr(l.Host); err == nil && !ip.IsUnspecified() {
		return hostPort(l.Host, port)
	}
	return hostPort(c.Address, port)
}

// Join returns the addresses of Gossip.Join as host:port. Those without a port get this
// node's gossip port, since all nodes of a cluster usually share it. Public ports of
// masters stay http://host:port.
func (c Config) Join() []string {
	out := make([]string, 0, len(c.Gossip.Join))
	for _, s := range c.Gossip.Join {
		host, port, err := splitJoin(s)
		if err != nil {
			continue
		}
		if port == 0 {
			port = c.Gossip.Port
		}
		scheme := ""
		if isURL(s) {
			scheme, _, _ = strings.Cut(s, "//")
			scheme += "//"
		}
		out = append(out, scheme+hostPort(host, port))
	}
	return out
}

// DefaultDisk returns the disk that is used if the file names none.
func (c Config) DefaultDisk() Disk { return Disk{Path: filepath.Join(c.Data, "volumes")} }

// Listen is a port for public HTTP and, if the file gives one, the IP address to bind it
// to. As text it is "9333" or "10.0.0.5:9333".
type Listen struct {
	Host string
	Port int
	// Behind is set for the own port of a disk's node. It is the host:port of the host's port with the same routes.
	Behind string
}

func (l Listen) String() string {
	if l.Host == "" {
		return strconv.Itoa(l.Port)
	}
	return hostPort(l.Host, l.Port)
}

// GRPC is the gRPC port of a role. The zero value is the HTTP port plus grpcAbove, if
// that is free. As text it is "auto", "0" for none, or as Listen.
type GRPC struct {
	Listen
	Off bool
}

func (g GRPC) String() string {
	switch {
	case g.Off:
		return "0"
	case g.Auto():
		return autoPort
	}
	return g.Listen.String()
}

// Auto reports whether the port is derived from the HTTP port.
func (g GRPC) Auto() bool { return g == GRPC{} }

const (
	autoPort  = "auto"
	grpcAbove = 10000 // where SeaweedFS's programs look for gRPC
)

// MasterGRPCAddr returns the host:port to bind for the master's gRPC, "" for none. If the
// master's public port assigns no file ids, gRPC needs an explicitly configured port.
func (c Config) MasterGRPCAddr() string {
	if c.Master.GRPC.Auto() && !c.Master.Files {
		return ""
	}
	return c.bindGRPC(c.Master.HTTP, c.Master.GRPC)
}

// VolumeGRPCAddr returns the host:port to bind for the volume server's gRPC, "" for none.
func (c Config) VolumeGRPCAddr() string { return c.bindGRPC(c.Volume.HTTP, c.Volume.GRPC) }

// bindGRPC derives a gRPC address from that of HTTP. If HTTP uses any free port, so does
// gRPC.
func (c Config) bindGRPC(http Listen, g GRPC) string {
	switch {
	case g.Off || g.Auto() && http.Port+grpcAbove > maxPort:
		return ""
	case !g.Auto():
		return c.bind(Listen{Host: cmp.Or(g.Host, http.Host), Port: g.Port})
	case http.Port != 0:
		http.Port += grpcAbove
	}
	return c.bind(http)
}

func hostPort(host string, port int) string { return net.JoinHostPort(host, strconv.Itoa(port)) }

// String returns the form used in environment variables: "/srv/a:ssd:20:/ssd/indexes".
// Empty parts at the end are left out.
func (d Disk) String() string {
	s := []string{d.Path, string(d.Type), strconv.Itoa(d.Max), d.Index}
	if d.Index == "" {
		s = s[:3]
	}
	if d.Index == "" && d.Max == 0 {
		s = s[:2]
		if d.Type == "" {
			s = s[:1]
		}
	}
	return strings.Join(s, ":")
}
