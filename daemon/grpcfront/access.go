package grpcfront

import (
	"net/netip"
	"path"

	"weedd/cluster/mastergrpc"
	"weedd/cluster/masterpb"
	"weedd/volume/volumegrpc"
	"weedd/volume/volumepb"
	"weedd/volume/web/access"
)

// right is what a caller needs for a gRPC method. These calls carry no tokens: only the
// address counts, or a certificate, which allows everything. A method needs what the same
// request needs over HTTP.
type right int

const (
	toChange right = iota // access.admin, like /cluster/operation: changes, or reads files without their cookies
	toDelete              // access.admin and access.allow, like /col/delete
	toUpkeep              // access.allow, and access.admin once admins or keys are set, like /vol/grow
	toAsk                 // access.allow: writes new files and finds existing ones
	toLook                // access.monitor: reads the state of the cluster
	toHear                // everybody
)

// rights lists all methods that are served. Any other method needs toChange.
var rights = map[string]right{
	masterpb.Seaweed_GetMasterConfiguration_FullMethodName: toAsk,
	masterpb.Seaweed_KeepConnected_FullMethodName:          toAsk,
	masterpb.Seaweed_ListClusterNodes_FullMethodName:       toAsk,
	masterpb.Seaweed_Assign_FullMethodName:                 toAsk,
	masterpb.Seaweed_StreamAssign_FullMethodName:           toAsk,
	masterpb.Seaweed_LookupVolume_FullMethodName:           toAsk,
	masterpb.Seaweed_LookupEcVolume_FullMethodName:         toAsk,
	masterpb.Seaweed_Statistics_FullMethodName:             toAsk,
	masterpb.Seaweed_CollectionList_FullMethodName:         toAsk,
	masterpb.Seaweed_Ping_FullMethodName:                   toLook,
	masterpb.Seaweed_CollectionStatistics_FullMethodName:   toLook,
	masterpb.Seaweed_VolumeList_FullMethodName:             toLook,
	masterpb.Seaweed_VolumeListStream_FullMethodName:       toLook,
	masterpb.Seaweed_GetAdminLockStatus_FullMethodName:     toLook,
	masterpb.Seaweed_RaftListClusterServers_FullMethodName: toLook,
	masterpb.Seaweed_CollectionDelete_FullMethodName:       toDelete,
	masterpb.Seaweed_VolumeGrow_FullMethodName:             toUpkeep,
	masterpb.Seaweed_VolumeMarkReadonly_FullMethodName:     toChange,
	masterpb.Seaweed_VacuumVolume_FullMethodName:           toUpkeep,
	masterpb.Seaweed_DisableVacuum_FullMethodName:          toChange,
	masterpb.Seaweed_EnableVacuum_FullMethodName:           toChange,
	masterpb.Seaweed_LeaseAdminToken_FullMethodName:        toChange,
	masterpb.Seaweed_ReleaseAdminToken_FullMethodName:      toChange,

	volumepb.VolumeServer_Ping_FullMethodName:                  toLook,
	volumepb.VolumeServer_GetState_FullMethodName:              toLook,
	volumepb.VolumeServer_VolumeStatus_FullMethodName:          toLook,
	volumepb.VolumeServer_VolumeServerStatus_FullMethodName:    toLook,
	volumepb.VolumeServer_ReadVolumeFileStatus_FullMethodName:  toLook,
	volumepb.VolumeServer_VolumeSyncStatus_FullMethodName:      toLook,
	volumepb.VolumeServer_BatchDelete_FullMethodName:           toDelete,
	volumepb.VolumeServer_VolumeMarkReadonly_FullMethodName:    toChange,
	volumepb.VolumeServer_VolumeMarkWritable_FullMethodName:    toChange,
	volumepb.VolumeServer_ScrubVolume_FullMethodName:           toChange,
	volumepb.VolumeServer_CopyFile_FullMethodName:              toChange,
	volumepb.VolumeServer_VolumeIncrementalCopy_FullMethodName: toChange,
	volumepb.VolumeServer_VolumeTailSender_FullMethodName:      toChange,
	volumepb.VolumeServer_ReadNeedleBlob_FullMethodName:        toChange,
	volumepb.VolumeServer_ReadNeedleMeta_FullMethodName:        toChange,
	volumepb.VolumeServer_VolumeNeedleStatus_FullMethodName:    toChange,
	volumepb.VolumeServer_ReadAllNeedles_FullMethodName:        toChange,
}

// changes reports whether methods with this right change the cluster.
func (r right) changes() bool { return r == toChange || r == toDelete || r == toUpkeep }

// lacks returns the lists of [access] that a caller must be added to; none if it has the right.
func (r right) lacks(a *access.Rules, addr netip.Addr) (lists []string) {
	if (r == toChange || r == toDelete || r == toUpkeep && a.GuardsUpkeep()) && !a.Administers(addr) {
		lists = append(lists, "admin")
	}
	if (r == toAsk || r == toDelete || r == toUpkeep) && !a.Allows(addr) {
		lists = append(lists, "allow")
	}
	if r == toLook && !a.Monitors(addr) {
		lists = append(lists, "monitor")
	}
	return lists
}

func rightFor(method string) right {
	if r, ok := rights[method]; ok {
		return r
	}
	if _, refused := instead(method); refused {
		return toHear // the answer says what to use instead
	}
	return toChange
}

// instead says what to use in place of a SeaweedFS method that is not served.
func instead(method string) (text string, ok bool) {
	switch path.Dir(method) {
	case "/" + masterpb.Seaweed_ServiceDesc.ServiceName:
		return mastergrpc.Refused(path.Base(method))
	case "/" + volumepb.VolumeServer_ServiceDesc.ServiceName:
		return volumegrpc.Refused(path.Base(method))
	}
	return "", false
}

// label returns a method's name for metrics. Unknown methods share one, so that clients
// cannot create labels.
func label(method string) string {
	if _, ok := rights[method]; ok {
		return path.Base(method)
	}
	if _, ok := instead(method); ok {
		return path.Base(method)
	}
	return "other"
}

// endless lists streams that last as long as client and server.
var endless = map[string]bool{
	masterpb.Seaweed_KeepConnected_FullMethodName:         true,
	masterpb.Seaweed_StreamAssign_FullMethodName:          true,
	volumepb.VolumeServer_VolumeTailSender_FullMethodName: true,
}
