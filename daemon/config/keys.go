package config

import (
	"reflect"
	"strings"
	"time"

	"weedd/cluster"
)

// A key is one setting of the file. Loading, the environment, `config default`, `config
// show` and reloading all use the table of keys, so that none of them can miss a key.
type key struct {
	name     string            // as in "master.http"
	live     bool              // SIGHUP changes it
	doc      string            // comment in the default file
	sample   string            // in TOML: shown in the default file if the default value is not a useful example
	required bool              // the default file has the sample uncommented
	choices  []string          // allowed values of a string
	optional bool              // for a port: 0 means none
	min, max int64             // of whole numbers, sizes and durations, inclusive
	field    func(*Config) any // pointer to where the value lives
}

// sections are the tables of the file, in the order of the default file. The first holds
// the top-level keys.
var sections = []struct {
	name string
	role cluster.Role // the section is required with this role and an error without it
	doc  string
	live bool // doc already says that all keys are live
}{
	{"", 0, "", false},
	{"log", 0, "Logging, to standard error. All keys are (live).", true},
	{"internal", 0, "The port for raft and calls between nodes. It is bound to address and always uses TLS.", false},
	{"gossip", 0, "How nodes discover each other. The port is bound to address, for both TCP and UDP.", false},
	{"pki", 0, "Your own certificate authority for the internal port. Set all three files or none. Without them,\nevery node derives its certificate from cluster_key. The files are reloaded when they change.\nGossip is encrypted with cluster_key either way.", false},
	{"tls", 0, "TLS for the public ports of both roles. Set cert and key, or nothing for plain HTTP. The files\nare reloaded when they change.", false},
	{"grpc", 0, "Mutual TLS for the gRPC ports of both roles, as in SeaweedFS's security.toml. Set all three files,\nor none for plaintext. With TLS every client needs a certificate, and an accepted certificate\ngrants full access. The files are reloaded when they change.", false},
	{"access", 0, "Who may use the public ports. Use the same settings on every node.", false},
	{"master", cluster.RoleMaster, "The master role: masters agree on which volumes exist, assign file ids and accept uploads at\n/submit.", false},
	{"volume", cluster.RoleVolume, "The volume role: stores files in volumes and serves them.", false},
	{"limits", 0, "Limits on the load that one daemon accepts. All keys are (live).", true},
	{"alerts", 0, "Messages to you about the problems of weedd status. Use the same settings on every master, and try\nthem with \"weedd alerts test\". In place of a URL, write the absolute path of a file with it, which\nkeeps the secret out of this file. All keys are (live).", true},
	// It is the last, so that its key http is an error, and no other role's port, while its header is a comment.
	{s3Section, 0, "Buckets and objects by Amazon's S3 protocol. The section turns S3 on, even if it is empty, and so\ndoes any WEEDD_S3_ variable. Add it on all masters. They then keep the metadata of the objects,\nand cannot be downgraded to a release without S3.", false},
}

const (
	maxPort     = 65535
	disksKey    = "volume.disks"
	maxDatSize  = int64(32*GiB - MiB) // offsets in .idx reach 32 GiB; some space is kept for deletions
	maxFileSize = int64(1 * GiB)      // sizes in a record are 32 bit, and a record is held in memory
)

var keys = []key{
	{name: "data", field: func(c *Config) any { return &c.Data },
		doc: "Directory for the node's id, the cluster members it knows and, on a master, the raft state. Only\none process can use it at a time."},
	{name: "name", sample: `"weedd-1"`, field: func(c *Config) any { return &c.Name },
		doc: "Name of this node alone. A node with an empty data directory succeeds the stopped node of the same\nname; without names, the one that had its address. Set it where addresses change."},
	{name: "address", sample: `"192.168.100.117"`, field: func(c *Config) any { return &c.Address },
		doc: "The IP address at which other nodes reach this node, or a host name that resolves to it. Optional\nif the host has only one address, or if gossip.join lists one of its addresses."},
	{name: "roles", sample: `["master", "volume"]`, required: true, field: func(c *Config) any { return &c.Roles },
		doc: "What this node does. Each role needs its section below, even an empty one."},
	{name: "data_center", field: func(c *Config) any { return &c.DataCenter },
		doc: "The node's location. A file's replication code decides whether its copies go to other data\ncenters, racks or hosts."},
	{name: "rack", field: func(c *Config) any { return &c.Rack }},
	{name: "cluster_key", sample: `"/etc/weedd/cluster.key"`, required: true, field: func(c *Config) any { return &c.ClusterKey },
		doc: "File with the secret that makes the cluster private. It must be the same on every node, and\nreadable only by weedd. Create it with:\n(umask 077; head -c 32 /dev/urandom | base64 > cluster.key)\nIf systemd provides the credential cluster.key, as the packaged units do, weedd uses that instead,\nand only root needs to read this file."},
	{name: "insecure", field: func(c *Config) any { return &c.Insecure },
		doc: "Allow running on a network address without a cluster key. Anyone who can reach the internal ports\ncan then read, change and delete everything."},
	{name: "disks", live: true, sample: `["/srv/weedd/disk*"]`, field: func(c *Config) any { return &c.Disks },
		doc: "Mount points of three or more disks, for a store on one host that survives the loss of any one. A path\nmay have a range, as in disk{1...4}, or end with a star. Everything is then kept on these disks, and\nnothing in data. The defaults become default_replication = \"001\", require_two_copies = true,\ncode_after = \"1h\" and code_shards = \"4+2\". After the first start, only \"weedd disk\" takes another\ndisk into use."},
	{name: "disks_trial", field: func(c *Config) any { return &c.DisksTrial },
		doc: "Allow disks that are only directories on one device. Such a store survives no dead disk."},
	{name: "disks_survive", max: 2, field: func(c *Config) any { return &c.DisksSurvive },
		doc: "How many disks a new store can lose at once: 1, or 2 with six or more disks. 0 means 2 if the disks,\ndefault_replication and code_shards allow it. With 2, the defaults are three copies, and 6+2 shards,\nor fewer on fewer than eight disks. After the first start, only \"weedd disk survive\" changes it."},
	{name: "disk_ports", max: maxPort, field: func(c *Config) any { return &c.DiskPorts },
		doc: "With disks, the first of 132 ports on address, which take the place of internal.port and gossip.port.\nEach disk uses four. Clients need none of them."},

	{name: "log.level", live: true, choices: []string{"debug", "info", "warn", "error"}, field: func(c *Config) any { return &c.Log.Level },
		doc: "debug, info, warn or error. debug logs every request."},
	{name: "log.format", live: true, choices: []string{"text", "json"}, field: func(c *Config) any { return &c.Log.Format },
		doc: "text or json."},

	{name: "internal.port", max: maxPort, field: func(c *Config) any { return &c.Internal.Port }},

	{name: "gossip.port", max: maxPort, field: func(c *Config) any { return &c.Gossip.Port }},
	{name: "gossip.join", live: true, sample: `["192.168.100.117", "192.168.100.172", "192.168.100.2"]`, field: func(c *Config) any { return &c.Gossip.Join },
		doc: "Nodes to contact in order to discover the cluster. One running node is enough, and every node can\nuse the same list. An entry is a host, a host:port with the gossip port, or the public URL of a\nmaster (http://host:9333), which is asked for its gossip address. Host names are resolved again as\nlong as no node answers."},

	{name: "pki.ca", sample: `"/etc/weedd/ca.pem"`, field: func(c *Config) any { return &c.PKI.CA }},
	{name: "pki.cert", sample: `"/etc/weedd/node.pem"`, field: func(c *Config) any { return &c.PKI.Cert }},
	{name: "pki.key", sample: `"/etc/weedd/node.key"`, field: func(c *Config) any { return &c.PKI.Key }},

	{name: "tls.cert", sample: `"/etc/weedd/public.pem"`, field: func(c *Config) any { return &c.TLS.Cert }},
	{name: "tls.key", sample: `"/etc/weedd/public.key"`, field: func(c *Config) any { return &c.TLS.Key }},
	{name: "tls.ca", sample: `"/etc/weedd/clients.pem"`, field: func(c *Config) any { return &c.TLS.CA },
		doc: "The authority of clients. If it is set, the http ports of both roles serve only clients with a\ncertificate that it has signed, and [access] applies in addition. /healthz, /readyz,\n/cluster/healthz, /cluster/gossip and volume.public stay open. The gRPC ports need [grpc]."},
	{name: "tls.master_ca", sample: `"/etc/weedd/clients.pem"`, field: func(c *Config) any { return &c.TLS.MasterCA },
		doc: "The authority of one role's clients, in place of ca."},
	{name: "tls.volume_ca", sample: `"/etc/weedd/clients.pem"`, field: func(c *Config) any { return &c.TLS.VolumeCA }},

	{name: "grpc.ca", sample: `"/etc/weedd/grpc-ca.pem"`, field: func(c *Config) any { return &c.GRPC.CA }},
	{name: "grpc.cert", sample: `"/etc/weedd/grpc.pem"`, field: func(c *Config) any { return &c.GRPC.Cert }},
	{name: "grpc.key", sample: `"/etc/weedd/grpc.key"`, field: func(c *Config) any { return &c.GRPC.Key }},
	{name: "grpc.names", sample: `["filer1", ".example.org"]`, field: func(c *Config) any { return &c.GRPC.Names },
		doc: "Common names that client certificates may have. \".example.org\" matches every name with that\nsuffix. If the list is empty, every certificate signed by the authority is accepted."},
	{name: "grpc.master_names", sample: `["filer1"]`, field: func(c *Config) any { return &c.GRPC.MasterNames },
		doc: "The names that one role accepts, in place of names."},
	{name: "grpc.volume_names", sample: `["filer1", "backup"]`, field: func(c *Config) any { return &c.GRPC.VolumeNames }},

	{name: "access.s3_only", sample: "true", field: func(c *Config) any { return &c.Access.S3Only },
		doc: "If true, bytes are reached only through S3: /submit, file ids and gRPC are closed, and being on this\nhost makes nobody an admin. Write false to serve both S3 and file ids without a warning."},
	{name: "access.write_key", sample: `"/etc/weedd/jwt-write.key"`, field: func(c *Config) any { return &c.Access.WriteKey },
		doc: "Files with the keys that sign tokens (JWT with HS256, as in SeaweedFS): write_key for writes and\ndeletes, read_key for reads. Without a key, no token is required. /dir/assign and /dir/lookup\nissue tokens, so keep untrusted clients away from the masters. If systemd provides jwt-write.key\nor jwt-read.key in $CREDENTIALS_DIRECTORY, weedd uses that file instead."},
	{name: "access.read_key", sample: `"/etc/weedd/jwt-read.key"`, field: func(c *Config) any { return &c.Access.ReadKey }},
	{name: "access.write_life", max: int64(365 * 24 * time.Hour), field: func(c *Config) any { return &c.Access.WriteLife },
		doc: "How long an issued token is valid. \"0s\" means that it never expires."},
	{name: "access.read_life", max: int64(365 * 24 * time.Hour), field: func(c *Config) any { return &c.Access.ReadLife }},
	{name: "access.allow", sample: `["192.168.100.0/24", "10.9.8.7"]`, field: func(c *Config) any { return &c.Access.Allow },
		doc: "Addresses and networks that may write and delete on volume servers, and send requests to masters.\nAn empty list allows everyone. Behind a proxy that is not in proxies, only its address counts, so\nlist the proxy. Listed clients may name any chunks in the manifests they write; if write_key is\nset, other clients need a token for each chunk. This list does not restrict reading files (see\nread_key) or viewing the state of the cluster (see monitor)."},
	{name: "access.monitor", sample: `["192.168.100.9"]`, field: func(c *Config) any { return &c.Access.Monitor },
		doc: "Addresses and networks that may view the state of the cluster, in addition to those in allow and\nadmin. An empty list allows everyone. On masters this covers /, /ui/index.html, /cluster/view,\n/cluster/status, /raft/stats, /metrics, \"weedd explain\" and redirects to files (/3,01637037d6). On\nvolume servers it covers /status, /ui/index.html and /metrics. /healthz, /readyz and\n/cluster/healthz are always open."},
	{name: "access.admin", sample: `["192.168.100.2"]`, field: func(c *Config) any { return &c.Access.Admin },
		doc: "Addresses and networks, in addition to this host, that may make calls that destroy data or keep\ndisks busy: /col/delete, /cluster/operation and /admin/scrub. Once admins or keys are set,\n/vol/grow and /vol/vacuum are restricted too. Also list the hosts that run SeaweedFS's filer,\nshell or backup: over gRPC they read and delete files without their full ids. If allow is set,\nadmins must be listed there too to delete files or collections, and to grow or compact, over HTTP\nand gRPC alike. A token for the fid \"*\", signed with write_key, grants the same rights as this list."},
	{name: "access.loopback", field: func(c *Config) any { return &c.Access.Loopback },
		doc: "Whether this host is an admin without being listed. Set it to false if a proxy on this host is not\nin proxies, or sends no X-Forwarded-For: otherwise every client of the proxy is an admin. This host\nthen has only the rights that admin and allow give it."},
	{name: "access.proxies", sample: `["192.168.100.5"]`, field: func(c *Config) any { return &c.Access.Proxies },
		doc: "Addresses and networks of trusted HTTP proxies, which must set X-Forwarded-For and X-Forwarded-Proto.\nThe lists above, bucket policies and the audit log then see the address and the scheme of the client.\nFrom anyone else these headers count for nothing. List only proxies: a listed host can claim any\naddress."},
	{name: "access.names", sample: `["weedd.example.org"]`, field: func(c *Config) any { return &c.Access.Names },
		doc: "More host names under which admins call this node. Its addresses, its host name, names in its\ndomain and volume.public_url are always accepted. \".example.org\" matches every name in that\ndomain. Under any other name, admin calls need a token, because a web page could have pointed its\nown name at this node (DNS rebinding)."},
	{name: "access.origins", sample: `["https://app.example.org"]`, field: func(c *Config) any { return &c.Access.Origins },
		doc: "Origins of the web pages that may use masters and volume servers from a browser, with cookies and\ntokens (CORS). If the list is empty, every page may use volume servers without cookies, and no\npage may use masters."},

	{name: "master.http", field: func(c *Config) any { return &c.Master.HTTP },
		doc: "Port of the public API, or \"address:port\" to bind one address only."},
	{name: "master.grpc", sample: "19333", field: func(c *Config) any { return &c.Master.GRPC },
		doc: "The gRPC port, used by SeaweedFS's filer, S3 gateway, shell and tools. 0 disables it. The default\nis the http port + 10000, where those programs expect it. That default port is not opened if\nanother program uses it, or if master.files is false."},
	{name: "master.floating_address", sample: `"192.168.100.50"`, field: func(c *Config) any { return &c.Master.FloatingAddress },
		doc: "The IP address for clients that moves among the masters' hosts, once you enable weedd-floating.service.\nweedd reports which master holds it, and never takes it for its own. Use the same value on every master."},
	{name: "master.files", field: func(c *Config) any { return &c.Master.Files },
		doc: "If false, the http port only reports the state of the cluster. Clients must then use other masters\nfor file ids, lookups and uploads."},
	{name: "master.expect", min: 1, max: 7, field: func(c *Config) any { return &c.Master.Expect },
		doc: "How many masters start a new cluster together. For three masters, set 3 on each of them. With 1, a\nsingle master starts the cluster, and more can join later. It has no effect once the cluster\nexists."},
	{name: "master.alone_after", max: int64(time.Hour), field: func(c *Config) any { return &c.Master.AloneAfter },
		doc: "How long a single master (expect = 1) waits before it starts a new cluster, in case an existing\ncluster knows its address. A master that lost its data directory then rejoins that cluster instead\nof starting a second one."},
	{name: "master.lease", min: int64(300 * time.Millisecond), max: int64(3 * time.Second), field: func(c *Config) any { return &c.Master.Lease },
		doc: "How long masters wait for each other before they change the leader. After late responses they wait\nlonger, up to 1s. Raise it on all masters if their hosts stall and the leader keeps changing.\nReplacing a lost leader then takes that much longer."},
	{name: "master.volume_size_limit", min: int64(MiB), max: maxDatSize, field: func(c *Config) any { return &c.Master.VolumeSizeLimit },
		doc: "A volume that reaches this size gets no new files. Use the same value on every master."},
	{name: "master.default_replication", field: func(c *Config) any { return &c.Master.DefaultReplication },
		doc: "Replication for requests that do not specify one. The three digits are the numbers of extra copies\nin other data centers, on other racks and on other hosts. 000 is a single copy; 001 is two copies\non two hosts."},
	{name: "master.require_two_copies", live: true, field: func(c *Config) any { return &c.Master.RequireTwoCopies },
		doc: "Whether an upload to S3 or /submit gets 503 while the cluster has no place for its second copy.\nOtherwise it is acknowledged with one. This does not apply to replication 000, or to ids from\n/dir/assign. Use the same value on every master."},
	{name: "master.writable_volumes", min: 1, max: 1000, field: func(c *Config) any { return &c.Master.WritableVolumes },
		doc: "How many volumes are kept ready for new files, for each combination of collection, replication and\ndisk type in use. A combination that holds little data gets only one to three."},
	{name: "master.collections", max: 10_000_000, field: func(c *Config) any { return &c.Master.Collections },
		doc: "The maximum number of collections; 0 means no limit. Any client that uploads to a new collection\ncauses volumes to be created for it. Collections beyond the limit are refused with 507. At most a\ntenth of the limit may be created per minute; more are refused with 429. Use the same value on\nevery master."},
	{name: "master.adopt", field: func(c *Config) any { return &c.Master.Adopt },
		doc: "Adopt the volumes that SeaweedFS left in the volume servers' directories: they are replicated, and\ntheir files can be overwritten and deleted. If false, they are only read. Use the same value on\nevery master."},
	{name: "master.repair_after", min: int64(time.Second), max: int64(30 * 24 * time.Hour), field: func(c *Config) any { return &c.Master.RepairAfter },
		doc: "A copy that has been unavailable for this long is rebuilt elsewhere. Set it longer than a restart\ntakes."},
	{name: "master.repair_copies", min: 1, max: 1000, field: func(c *Config) any { return &c.Master.RepairCopies },
		doc: "How many copies one volume server rebuilds at a time. Use the same value on every master."},
	{name: "master.balance", live: true, field: func(c *Config) any { return &c.Master.Balance },
		doc: "Move volumes automatically until all disks are equally full: \"on\", \"off\", or a daily window such\nas \"22:00-06:00\" in the leader's local time. At any hour, \"weedd balance\" still works, and volumes\nstill move off a nearly full disk. Use the same value on every master."},
	{name: "master.garbage_threshold", field: func(c *Config) any { return &c.Master.GarbageThreshold },
		doc: "A volume is compacted when overwritten and deleted files make up this fraction of its size. 0\nmeans never. Unless you set this key, large volumes wait for up to 0.9 while the disks have room\nto spare. Use the same value on every master."},

	{name: "master.code_after", live: true, max: int64(10 * 365 * 24 * time.Hour), sample: `"30d"`, field: func(c *Config) any { return &c.Master.CodeAfter },
		doc: "A full volume that has had no writes for this long is erasure-coded into shards on three or more\nhosts. The shards take at most 1.5 times the volume's size, instead of two or three full copies,\nand survive the loss of as many hosts as the copies did. Disks with under a quarter free do not\nwait that long. The default, \"0s\", means never; \"weedd\ncode\" does it on demand. Use the same value on every master."},
	{name: "master.code_collections", live: true, sample: `["photos", "(default)"]`, field: func(c *Config) any { return &c.Master.CodeCollections },
		doc: "Apply code_after only to these collections; an empty list means all. \"(default)\" stands for the\nunnamed collection."},
	{name: "master.code_shards", live: true, sample: `"4+2"`, field: func(c *Config) any { return &c.Master.CodeShards },
		doc: "The number of data shards + parity shards. A volume survives the loss of as many shards as it has\nparity shards. The default, \"auto\", is 10+4 (as in SeaweedFS) if there are enough hosts, and 4+2\notherwise."},

	{name: "master.backup_overdue", live: true, max: int64(10 * 365 * 24 * time.Hour), sample: `"36h"`, field: func(c *Config) any { return &c.Master.BackupOverdue },
		doc: "\"weedd status\" warns if the last good backup began longer ago than this, or if there is none.\nAllow for the time between two backups and for the time that one takes. The default, \"0s\", means\nthat no backup is expected. Use the same value on every master."},

	{name: "volume.http", field: func(c *Config) any { return &c.Volume.HTTP },
		doc: "Port of the public API, or \"address:port\" to bind one address only."},
	{name: "volume.grpc", sample: "18080", field: func(c *Config) any { return &c.Volume.GRPC },
		doc: "The volume server's gRPC port. The default is the http port + 10000; 0 disables it."},
	{name: "volume.public", sample: "8081", optional: true, field: func(c *Config) any { return &c.Volume.Public },
		doc: "An extra port that only serves file reads. Expose it to untrusted clients, and keep the http port\nprivate. Clients are given this port in publicUrl. 0 disables it."},
	{name: "volume.public_url", sample: `"files.example.org:8080"`, field: func(c *Config) any { return &c.Volume.PublicURL },
		doc: "The host or host:port given to clients, if it differs from the node's address and the port above."},
	{name: "volume.read_mode", choices: []string{"proxy", "redirect", "local"}, field: func(c *Config) any { return &c.Volume.ReadMode },
		doc: "How to serve a read of a file that is on another node: \"proxy\" fetches it, \"redirect\" sends the\nclient there, and \"local\" serves only local files."},
	{name: "volume.website", field: func(c *Config) any { return &c.Volume.Website },
		doc: "Set it to true to serve a web site from here; anyone who may store files can then change that\nsite. If false, browsers do not sniff content types, service workers are refused, and each page\nthat can run scripts (HTML, SVG, XML) is sandboxed as a separate site without cookies or storage.\nUse the same value on every node."},
	{name: "volume.sync", choices: []string{"group", "os"}, field: func(c *Config) any { return &c.Volume.Sync },
		doc: "When a write is acknowledged. \"group\": once the file is on disk on every copy. \"os\": once it is in\nthe page cache, where a power failure may lose it."},
	{name: "volume.images", max: int64(TiB), field: func(c *Config) any { return &c.Volume.Images },
		doc: "Total memory for resizing images on reads (?width=200), as a size or a percentage of the available\nmemory. An image that needs more than this is served unchanged; 12 megapixels need 40 to 140 MiB.\nA cache of results takes a quarter of this amount in addition. \"0B\" disables resizing."},
	{name: "volume.scrub", max: int64(365 * 24 * time.Hour), field: func(c *Config) any { return &c.Volume.Scrub },
		doc: "How often every volume is read in full and checked. Damaged data is repaired from another copy.\n\"0s\" means only on request. Unless you set this key, a disk of more than 5 TB gets longer, up to\n30 days at 21 TB."},
	{name: "volume.repair_rate", live: true, max: int64(TiB), field: func(c *Config) any { return &c.Volume.RepairRate },
		doc: "The maximum bytes per second that this node sends to backups, and to copies that are being rebuilt\nor are catching up, or takes from a restore. The limit keeps these transfers from slowing down\nclients. \"0B\" means no limit. Unless you set this key, lost copies and shards are rebuilt without\na limit while clients are idle."},
	{name: disksKey, sample: "", field: func(c *Config) any { return &c.Volume.Disks },
		doc: "Directories for volumes, one table each. If there are none, volumes go to \"volumes\" in the data\ndirectory. type is hdd, ssd or a name of your choice. max is the maximum number of volumes, or 0\nfor as many as fit. index is the directory where SeaweedFS kept the indexes of the volumes in path\n(-dir.idx); weedd uses them to read those volumes."},

	{name: "limits.file_size", live: true, min: int64(KiB), max: maxFileSize, field: func(c *Config) any { return &c.Limits.FileSize },
		doc: "The largest file that is stored in one piece. Volume servers reject larger files; a master's\n/submit splits them into chunks."},
	{name: "limits.in_flight", live: true, max: int64(TiB), field: func(c *Config) any { return &c.Limits.InFlight },
		doc: "Memory for uploads in progress: in_flight for the volume role, held_bytes for the master role.\nEach is a size or a percentage of the available memory (the host's, or the cgroup limit or\nGOMEMLIMIT if lower). A node with both roles pools the two amounts. A quarter is reserved for\nuploads forwarded by other nodes. An upload takes memory as its bytes arrive. When none is left,\nthe next upload waits up to limits.hold and then gets 429. For in_flight, \"0B\" means no limit."},
	{name: "limits.held_bytes", live: true, max: int64(TiB), field: func(c *Config) any { return &c.Limits.HeldBytes }},
	{name: "limits.downloads", live: true, max: int64(TiB), field: func(c *Config) any { return &c.Limits.Downloads },
		doc: "Memory for the local files that a volume server is sending. At the limit, a read waits up to\nlimits.hold and then gets 429. \"0B\" means no limit."},
	{name: "limits.held_requests", live: true, min: 1, max: 1 << 20, field: func(c *Config) any { return &c.Limits.HeldRequests },
		doc: "Requests are held while a volume or the leader is unavailable. held_requests is how many may wait,\nand hold is how long each waits before it gets 503."},
	{name: "limits.hold", live: true, min: int64(100 * time.Millisecond), max: int64(10 * time.Minute), field: func(c *Config) any { return &c.Limits.Hold }},
	{name: "limits.stop", live: true, min: int64(time.Second), max: int64(time.Hour), field: func(c *Config) any { return &c.Limits.Stop },
		doc: "How long a planned stop waits for requests in flight."},
	{name: "limits.lane", live: true, field: func(c *Config) any { return &c.Limits.Lane },
		doc: "Serve simple requests to the public ports on a fast path. If false, they take the same, slower\npath as all other requests, which can help with debugging."},

	{name: alertsToKey, live: true, sample: `["/etc/weedd/alerts.url"]`, field: func(c *Config) any { return &c.Alerts.To },
		doc: "The channels that get each message:\n" +
			"  https://ntfy.sh/TOPIC                        ntfy, or any receiver of plain text\n" +
			"  slack+https://HOST/PATH                      Slack, Mattermost, or Discord's /slack\n" +
			"  gotify+https://HOST/message?token=TOKEN      Gotify\n" +
			"  smtp://USER:PASSWORD@HOST:587?from=A&to=B    mail with STARTTLS; smtps:// for port 465"},
	{name: heartbeatKey, live: true, sample: `"/etc/weedd/heartbeat.url"`, field: func(c *Config) any { return &c.Alerts.Heartbeat },
		doc: "A monitor's URL, which gets a GET each minute. That stops when no master leads, or when messages\nreach no channel."},
	{name: "alerts.name", live: true, sample: `"office"`, field: func(c *Config) any { return &c.Alerts.Name },
		doc: "What the messages call this store. The default is the name of the host that sends them."},

	{name: "s3.http", sample: "9000", optional: true, field: func(c *Config) any { return &c.S3.HTTP },
		doc: "Port of the S3 API, or \"address:port\" to bind one address only. The default is 9000. 0 is the same\nas having no section. [tls], access.allow and [limits] apply as on master.http."},
	{name: "s3.access_key", sample: `"app"`, field: func(c *Config) any { return &c.S3.AccessKey },
		doc: "An access key, and the file with its secret, for a key that may do everything in S3. The cluster adds\nthat key once, under the name \"declared\": if you remove it, it stays removed. Another access key or\nsecret here replaces the old one. The variable WEEDD_S3_SECRET_KEY, or systemd's credential\ns3-secret.key, is used instead of the file."},
	{name: "s3.secret_key_file", sample: `"/etc/weedd/s3-secret.key"`, field: func(c *Config) any { return &c.S3.SecretKeyFile }},
	{name: "s3.admin", sample: "true", field: func(c *Config) any { return &c.S3.Admin },
		doc: "Add that key as an admin key, which also manages the other keys. A key that exists never becomes one."},
	{name: "s3.buckets", sample: `["photos", "site:download"]`, field: func(c *Config) any { return &c.S3.Buckets },
		doc: "Buckets that the cluster creates once: one that you remove stays removed. After a colon comes what\neverybody may do with a new bucket, without a key: none, download, upload or public (both)."},
	{name: declarationKey, sample: `"/etc/weedd/s3.toml"`, field: func(c *Config) any { return &c.S3.Declaration },
		doc: "A file with more keys and buckets that the cluster adds once: [[keys]] with their rights and policies,\nand [[buckets]] with versioning and CORS. A value of several lines is that text itself."},
	{name: "s3.domains", sample: `["s3.example.org"]`, field: func(c *Config) any { return &c.S3.Domains },
		doc: "Domains under which the host names the bucket, as in http://photos.s3.example.org:9000/cat.jpg.\nUnder any other host, the path names it: http://s3.example.org:9000/photos/cat.jpg."},
	{name: "s3.public_url", sample: `"https://s3.example.org"`, field: func(c *Config) any { return &c.S3.PublicURL },
		doc: "Where browsers reach S3, such as a balancer. The console uses it for downloads and links. The\ndefault is the host in the page's address, with the port of s3.http."},
	{name: "s3.stop_delay", max: int64(30 * time.Minute), sample: `"5s"`, field: func(c *Config) any { return &c.S3.StopDelay },
		doc: "How long a master that is told to stop goes on serving while /_health fails, so that a balancer can\nleave it first. The default, \"0s\", is right without a balancer. The delay is part of limits.stop,\nand takes at most half of it."},
	{name: "s3.console", sample: "9001", optional: true, field: func(c *Config) any { return &c.S3.Console },
		doc: "A port that serves only the console, or \"address:port\". It is off by default. master.http serves the\nconsole in any case. [tls] and access.allow apply as there."},
	{name: "s3.website", sample: "9080", optional: true, field: func(c *Config) any { return &c.S3.Website },
		doc: "A port on which buckets with a website configuration are served as web sites, or \"address:port\".\nThe host's name is the bucket's. It is off by default. [tls] and access.allow apply as on s3.http."},
	{name: "s3.website_url", sample: `"https://sites.example.net"`, field: func(c *Config) any { return &c.S3.WebsiteURL },
		doc: "Where browsers reach that port. The bucket docs is then also at https://docs.sites.example.net.\nPages there run scripts, so choose a domain that shares no cookies with your applications."},
	{name: "s3.audit_log", live: true, sample: `"/var/log/weedd/s3-audit.jsonl"`, field: func(c *Config) any { return &c.S3.AuditLog },
		doc: "A file that gets a line of JSON for each request to this master, and for each change by an admin.\nIts directory must exist. To rotate the log, rename the file."},
	{name: "s3.encryption_key", live: true, sample: `"/etc/weedd/s3-encryption.key"`, field: func(c *Config) any { return &c.S3.EncryptionKey },
		doc: "A file with the keys for encryption at rest, one in each line, the same on every master. A key that\nyou add is read within seconds. \"weedd s3 encryption use\" turns encryption on. Objects are lost with\ntheir key. If systemd provides the credential s3-encryption.key, weedd uses that file instead."},
	{name: issuersKey, sample: `[{ url = "https://token.actions.githubusercontent.com" }]`, field: func(c *Config) any { return &c.S3.Issuers },
		doc: "Providers of OpenID Connect, whose tokens get sessions by the rules of \"weedd s3 key trust\". Each is\na table, here or below [[s3.issuers]]. url is the tokens' iss. If its keys are not found from there,\nkeys_url has them. ca is a file with the authority of its certificate, and token_file one with a\nbearer token for fetching them. With client_id people can sign in there: name is shown to them,\nand client_secret_file and scopes are optional. Use the same value on every master."},
	{name: "s3.like_minio", field: func(c *Config) any { return &c.S3.LikeMinIO },
		doc: "Mark the buckets that clients create, and declared ones, as like MinIO; see\n\"weedd s3 bucket set --help\". Buckets that exist stay as they are.\nUse the same value on every master."},
	{name: "s3.cors_origins", sample: `["https://app.example.org"]`, field: func(c *Config) any { return &c.S3.CORSOrigins },
		doc: "Origins whose web pages may use a bucket that has no CORS rules. \"*\" admits every origin, but only\nfor signed requests. That is the default for a bucket like MinIO. Use the same value on every master."},
	{name: "s3.signature_v2", field: func(c *Config) any { return &c.S3.SignatureV2 },
		doc: "Accept signatures of version 2, in headers, URLs and forms. The holder of such a URL can edit it\nto do another operation. boto3 makes such URLs by default. Use the same value on every master."},
	{name: "s3.garbage_after", min: int64(time.Second), max: int64(24 * time.Hour), field: func(c *Config) any { return &c.S3.GarbageAfter },
		doc: "How long the bytes of a replaced or deleted object are kept for downloads that have begun. A\ndownload that takes longer is broken off. If you set this and not trash_for, the store has no\ntrash. Use the same value on every master."},
	{name: "s3.trash_for", max: int64(365 * 24 * time.Hour), sample: `"7d"`, field: func(c *Config) any { return &c.S3.TrashFor },
		doc: "How long \"weedd s3 rewind\" can bring back what was deleted or replaced, while there is room; \"0\" for\nno trash. Without this key a new store has 7 days, and an existing one keeps what it has,\nunless garbage_after is set. A trash rules out a downgrade to 0.6.0. Use the same value on every master."},
}

// diskKeys are the keys of one [[volume.disks]].
var diskKeys = []string{"path", "type", "max", "index"}

func findKey(name string) (key, bool) {
	for _, k := range keys {
		if k.name == name {
			return k, true
		}
	}
	return key{}, false
}

// section returns the name up to the first dot, "" for top-level keys.
func (k key) section() string {
	s, _, ok := strings.Cut(k.name, ".")
	if !ok {
		return ""
	}
	return s
}

// short returns the name within its section.
func (k key) short() string {
	if s := k.section(); s != "" {
		return strings.TrimPrefix(k.name, s+".")
	}
	return k.name
}

// env returns the variable that overrides the key.
func (k key) env() string {
	return envPrefix + strings.ToUpper(strings.ReplaceAll(k.name, ".", "_"))
}

// value returns the key's value in c.
func (k key) value(c Config) any { return reflect.ValueOf(k.field(&c)).Elem().Interface() }

// Diff returns the names of keys whose values differ: those that SIGHUP applies, and
// those that need a restart.
func Diff(old, new Config) (live, restart []string) {
	for _, k := range keys {
		if reflect.DeepEqual(k.value(old), k.value(new)) {
			continue
		}
		if k.live {
			live = append(live, k.name)
		} else {
			restart = append(restart, k.name)
		}
	}
	return live, restart
}

// Live returns old, with the values of new for the keys that can change live.
func Live(old, new Config) Config {
	for _, k := range keys {
		if k.live {
			reflect.ValueOf(k.field(&old)).Elem().Set(reflect.ValueOf(k.field(&new)).Elem())
		}
	}
	old.Volume.RepairRateSet = new.Volume.RepairRateSet
	return old
}

// Keys returns the names of all keys, in the order of the default file.
func Keys() []string {
	names := make([]string, len(keys))
	for i, k := range keys {
		names[i] = k.name
	}
	return names
}
