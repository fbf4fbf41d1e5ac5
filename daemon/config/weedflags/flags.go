package weedflags

import (
	"slices"
	"strings"

	"weedd/daemon/config"
)

// A flag is one row of the table of flags. It sets a configuration key, has no effect
// (field why gives the reason), or requests something that weedd does not have (field
// instead names the alternative). Any other flag is combined with others in one of the
// steps of Parse.
type flag struct {
	names
	neutral string // default value, or one that changes nothing; "true" or "false" for a flag that needs no value
	key     string // key that it sets or contributes to; messages name the first flag of a key
	set     func(c *config.Config, value string) error
	why     string // why it has no effect
	instead string // what to use, if it asks for something that weedd does not have
}

// names are the names of a flag in each command, older ones last; "" if the command does
// not have it.
type names struct{ server, master, volume string }

func every(name string) names   { return names{name, name, name} }
func masters(name string) names { return names{"master." + name, name, ""} }
func volumes(name string) names { return names{"volume." + name, "", name} }

// storing is for flags of volume servers that have no "volume." prefix in `weed server`.
func storing(name string) names { return names{name, "", name} }

func (n names) in(command string) []string {
	switch command {
	case "server":
		return strings.Fields(n.server)
	case "master":
		return strings.Fields(n.master)
	}
	return strings.Fields(n.volume)
}

// id returns one name for the flag in all commands: the one in `weed server`, if there is
// one.
func (n names) id() string { return strings.Fields(n.server + " " + n.master + " " + n.volume)[0] }

func (f flag) isBool() bool { return f.neutral == "true" || f.neutral == "false" }

// find returns the flag with that name.
func find(command, name string) (flag, bool) {
	i := slices.IndexFunc(flags, func(f flag) bool { return slices.Contains(f.in(command), name) })
	if i < 0 {
		return flag{}, false
	}
	return flags[i], true
}

// Reasons shared by several flags.
const (
	noProfiles = "no profiles are served"
	oneIndex   = "there is only one kind of index"
	ofItself   = "the masters manage raft automatically"
	noPush     = "nothing is pushed; Prometheus reads /metrics on the public ports"
	onPublic   = "/metrics is on the public ports"
	minFree    = "a disk gets no new volumes once less than 64 MiB are free; -max limits the number of volumes"
	toStderr   = "the log always goes to standard error"
	oneLevel   = "one log level applies to all modules; -v=4 logs every request"
	silent     = "weedd sends no telemetry"
)

var flags = slices.Concat([]flag{
	{names: every("ip"), key: "address"},
	{names: masters("port"), key: "master.http"},
	{names: volumes("port"), key: "volume.http"},
	{names: volumes("port.public"), key: "volume.public"},
	{names: names{"ip.bind", "ip.bind", ""}, key: "master.http"},
	{names: names{"", "", "ip.bind"}, key: "volume.http"},
	{names: names{"master.dir", "mdir", ""}, key: "data"},
	{names: storing("dir"), key: "volume.disks"},
	{names: volumes("max"), key: "volume.disks"},
	{names: volumes("disk"), key: "volume.disks"},
	{names: volumes("dir.idx"), key: "volume.disks"},
	{names: masters("peers"), key: "gossip.join"},
	{names: names{"", "", "master mserver"}, key: "gossip.join"},
	{names: names{"master", "", ""}, neutral: "true", key: "roles"},
	{names: names{"volume", "", ""}, neutral: "true", key: "roles"},
	{names: every("clusterKey"), key: "cluster_key"},
	{names: names{"s3.auto", "", ""}, neutral: "false"},
	{names: every("options")},
	{names: every("config_dir")},
	{names: every("toml"), neutral: "false"},

	{names: storing("dataCenter"), key: "data_center", set: func(c *config.Config, v string) error { return text(&c.DataCenter, v) }},
	{names: storing("rack"), key: "rack", set: func(c *config.Config, v string) error { return text(&c.Rack, v) }},
	{names: every("whiteList"), key: "access.allow", set: func(c *config.Config, v string) error { return list(&c.Access.Allow, v) }},
	{names: names{"disableHttp", "disableHttp", ""}, neutral: "false", key: "master.files", set: func(c *config.Config, v string) error { return unless(&c.Master.Files, v) }},
	{names: names{"master.defaultReplication master.defaultReplicaPlacement", "defaultReplication defaultReplicaPlacement", ""},
		key: "master.default_replication", set: func(c *config.Config, v string) error { return copies(&c.Master.DefaultReplication, v) }},
	{names: masters("volumeSizeLimitMB"), key: "master.volume_size_limit", set: func(c *config.Config, v string) error { return size(&c.Master.VolumeSizeLimit, v, config.MB) }},
	{names: masters("garbageThreshold"), key: "master.garbage_threshold", set: func(c *config.Config, v string) error { return share(&c.Master.GarbageThreshold, v) }},
	{names: volumes("publicUrl"), key: "volume.public_url", set: func(c *config.Config, v string) error { return text(&c.Volume.PublicURL, v) }},
	{names: volumes("readMode"), key: "volume.read_mode", set: func(c *config.Config, v string) error { return text(&c.Volume.ReadMode, v) }},
	{names: volumes("read.redirect"), neutral: "false", key: "volume.read_mode", set: redirect},
	{names: volumes("maintenanceMBps"), key: "volume.repair_rate", set: func(c *config.Config, v string) error { return size(&c.Volume.RepairRate, v, config.MiB) }},
	{names: volumes("fileSizeLimitMB"), key: "limits.file_size", set: func(c *config.Config, v string) error { return size(&c.Limits.FileSize, v, config.MiB) }},
	{names: volumes("concurrentUploadLimitMB"), key: "limits.in_flight", set: func(c *config.Config, v string) error { return memory(&c.Limits.InFlight, v) }},
	{names: volumes("concurrentDownloadLimitMB"), key: "limits.downloads", set: func(c *config.Config, v string) error { return memory(&c.Limits.Downloads, v) }},
	{names: masters("port.grpc"), key: "master.grpc", set: func(c *config.Config, v string) error { return grpcPort(&c.Master.GRPC, v) }},
	{names: volumes("port.grpc"), key: "volume.grpc", set: func(c *config.Config, v string) error { return grpcPort(&c.Volume.GRPC, v) }},
	{names: every("v"), key: "log.level", set: verbose},
	{names: every("log_json"), neutral: "false", key: "log.format", set: logJSON},

	{names: storing("idleTimeout"), why: "a connection is closed after 2 minutes without a request"},
	{names: every("pulseSeconds"), why: "nodes detect failed nodes automatically"},
	{names: volumes("minFreeSpacePercent"), why: minFree},
	{names: volumes("minFreeSpace"), why: minFree},
	{names: every("metricsPort"), neutral: "0", why: onPublic},
	{names: every("metricsIp"), why: onPublic},
	{names: every("cpuprofile"), why: noProfiles},
	{names: every("memprofile"), why: noProfiles},
	{names: every("debug"), neutral: "false", why: noProfiles},
	{names: every("debug.port"), why: noProfiles},
	{names: volumes("pprof"), neutral: "false", why: noProfiles},
	{names: masters("volumePreallocate"), neutral: "false", why: "a volume takes disk space only as it fills"},
	{names: masters("maxParallelVacuumPerServer"), why: "a volume server compacts one volume at a time"},
	{names: masters("metrics.address"), why: noPush},
	{names: masters("metrics.intervalSeconds"), why: noPush},
	{names: masters("resumeState"), neutral: "true", why: "a master always resumes from its data directory"},
	{names: masters("raftHashicorp"), neutral: "false", why: ofItself},
	{names: masters("raftBootstrap"), neutral: "false", why: ofItself},
	{names: masters("heartbeatInterval"), why: ofItself},
	{names: masters("electionTimeout"), why: ofItself},
	{names: masters("telemetry.url"), why: silent},
	{names: masters("telemetry"), neutral: "false", why: silent},
	{names: volumes("id"), why: "a node generates its id and keeps it in its data directory"},
	{names: volumes("index"), why: oneIndex},
	{names: volumes("index.leveldbTimeout"), why: oneIndex},
	{names: volumes("tags"), why: "volumes are placed by disk type, not by tags"},
	{names: volumes("images.fix.orientation"), neutral: "false", why: "files are stored unchanged"},
	{names: volumes("compactionMBps"), neutral: "0", why: "compaction is not rate-limited"},
	{names: volumes("preStopSeconds"), why: "a stop waits for the requests in flight"},
	{names: volumes("inflightUploadDataTimeout"), why: "an upload waits up to 10 s for memory"},
	{names: volumes("inflightDownloadDataTimeout"), why: "a read waits up to 10 s for memory"},
	{names: volumes("hasSlowRead"), neutral: "true", why: "slow readers do not block other requests"},
	{names: volumes("readBufferSizeMB"), why: "reads have no such buffer"},
	{names: names{"volume.allowUntrustedRemoteEndpoints", "", "volume.allowUntrustedRemoteEndpoints"}, neutral: "false", why: "nothing is fetched from remote storage"},
	{names: every("maxCpu"), neutral: "0", why: "the variable GOMAXPROCS limits the number of processors used"},

	{names: every("logtostderr"), neutral: "true", why: toStderr},
	{names: every("alsologtostderr"), neutral: "true", why: toStderr},
	{names: every("stderrthreshold"), why: toStderr},
	{names: every("logdir"), why: toStderr},
	{names: every("log_max_size_mb"), why: toStderr},
	{names: every("log_max_files"), why: toStderr},
	{names: every("log_rotate_hours"), why: toStderr},
	{names: every("log_compress"), neutral: "false", why: toStderr},
	{names: every("vmodule"), why: oneLevel},
	{names: every("log_backtrace_at"), why: oneLevel},
},
	service("filer", "leave -filer out, and run SeaweedFS's own program alongside weedd: weed filer -master=HOST:9333",
		"filerGroup collection port port.grpc port.public allowedOrigins defaultReplicaPlacement maxMB dirListLimit saveToFilerLimit concurrentUploadLimitMB concurrentFileUploadLimit localSocket downloadMaxMBps disk tusBasePath tusMaxSizeMB tusSessionExpiry",
		"disableDirListing encryptVolumeData ui.deleteDir exposeDirectoryData"),
	service("s3", "leave -s3 out. "+S3Advice,
		"port port.https port.grpc port.iceberg port.lance iceberg.credentialRole iceberg.credentialDurationSeconds domainName allowedOrigins key.file cert.file cacert.file config iam.config auditLogConfig localSocket ip.bind idleTimeout concurrentUploadLimitMB concurrentFileUploadLimit externalUrl defaultFileMode cacheCapacityMB",
		"tlsVerifyClientCert allowEmptyFolder allowDeleteBucketNotEmpty autoCreateBucket iam iam.readOnly encryptVolumeData"),
	service("sftp", "leave -sftp out, and run SeaweedFS's own program alongside weedd: weed sftp -filer=HOST:8888",
		"port sshPrivateKey hostKeysFolder authMethods maxAuthTries bannerMessage loginGraceTime clientAliveInterval clientAliveCountMax userStoreFile trustedUserCAKeysFile localSocket", ""),
	service("iam", "-whiteList and the keys in security.toml control who may write; leave -iam out", "port config", ""),
	service("webdav", "leave -webdav out, and run SeaweedFS's own program alongside weedd: weed webdav -filer=HOST:8888",
		"port collection replication disk key.file cert.file cacheDir cacheCapacityMB maxMB filer.path", ""),
	service("mq.broker", "leave -mq.broker out, and use a separate message queue", "port logFlushInterval", ""),
	service("mq.agent", "leave -mq.agent out, and use a separate message queue", "brokers port", ""),
)

// S3Advice says how to get S3 with SeaweedFS's command lines. -s3 does not turn it on, since the
// buckets of a filer would seem lost, and a cluster cannot turn it off again.
const S3Advice = "weedd serves S3 itself, without a filer: start every master with WEEDD_S3_HTTP=8333 in its environment, and run `weed s3 key add app`. " +
	"That S3 begins empty; MOVING.md shows how to copy a filer's buckets. To keep them in the filer, run SeaweedFS's own program " +
	"by its full path, as in `/opt/seaweedfs/weed filer -s3 -master=HOST:9333`"

// service returns the flags of a service that weedd does not have: the one that starts
// it, and its options, which have no effect on their own.
func service(name, instead, texts, yesnos string) []flag {
	out := []flag{{server: name, neutral: "false", instead: instead}}
	for _, s := range strings.Fields(texts) {
		out = append(out, flag{server: name + "." + s})
	}
	for _, s := range strings.Fields(yesnos) {
		out = append(out, flag{server: name + "." + s, neutral: "false"})
	}
	return out
}
