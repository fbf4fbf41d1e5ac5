package volumegrpc

// Reasons for refusals, with what to do instead.
const (
	reasonPlacement = "the cluster places, creates and drops copies itself: to empty a server or a disk use weedd drain; to rebuild lost copies immediately use weedd repair"
	reasonDeletion  = "the cluster manages volumes: delete files with weedd rm, a collection with collection.delete, and permanently lost volumes with weedd forget"
	reasonVacuum    = "masters compact volumes on all servers together: use volume.vacuum, or /vol/vacuum of a master"
	reasonMount     = "a volume server finds the volumes in its directories when it starts: restart it"
	reasonShards    = "the cluster manages shards itself: use weedd code to put volumes into shards, and weedd code --undo to turn them back into copies"
	reasonRemote    = "weedd stores files only on the disks of its nodes: to copy them to other storage, use a client such as rclone"
	reasonWrite     = "write files over HTTP, so that they reach all copies"
)

// refused lists calls of SeaweedFS's programs for things that weedd decides itself, with
// what to do instead.
var refused = map[string]string{
	"AllocateVolume":     "the masters create volumes: use volume.grow, or /vol/grow of a master",
	"VolumeCopy":         reasonPlacement,
	"VolumeTailReceiver": reasonPlacement,
	"VolumeDelete":       reasonDeletion,
	"DeleteCollection":   reasonDeletion,
	"VolumeConfigure":    "the cluster creates and drops copies itself: to change their number for a collection or a volume, use weedd replication",
	"VolumeServerLeave":  "to remove a server from the cluster use weedd drain, and stop the server once it is drained",
	"SetState":           "to make volumes read-only use weedd readonly; to empty a server use weedd drain",

	"VacuumVolumeCheck":   reasonVacuum,
	"VacuumVolumeCompact": reasonVacuum,
	"VacuumVolumeCommit":  reasonVacuum,
	"VacuumVolumeCleanup": reasonVacuum,

	"VolumeMount":            reasonMount,
	"VolumeUnmount":          reasonMount,
	"VolumeConsolidateIndex": reasonMount,

	"WriteNeedleBlob":     reasonWrite,
	"ReceiveFile":         reasonWrite,
	"FetchAndWriteNeedle": reasonRemote,

	"VolumeTierMoveDatToRemote":   reasonRemote,
	"VolumeTierMoveDatFromRemote": reasonRemote,

	"VolumeEcShardsGenerate": reasonShards,
	"VolumeEcShardsRebuild":  reasonShards,
	"VolumeEcShardsCopy":     reasonShards,
	"VolumeEcShardsDelete":   reasonShards,
	"VolumeEcShardsMount":    reasonShards,
	"VolumeEcShardsUnmount":  reasonShards,
	"VolumeEcShardsInfo":     reasonShards,
	"VolumeEcShardsToVolume": reasonShards,
	"VolumeEcShardRead":      reasonShards,
	"VolumeEcBlobDelete":     reasonShards,
	"ScrubEcVolume":          reasonShards,

	"Query": "weedd does not query the content of files: read them over HTTP",
}

// Refused says what to do instead of a method that volume servers do not serve; ok is
// false for an unknown method.
func Refused(method string) (instead string, ok bool) {
	instead, ok = refused[method]
	return instead, ok
}
