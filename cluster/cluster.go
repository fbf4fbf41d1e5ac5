// Package cluster defines the types that describe a cluster: its nodes and their roles, who
// leads, what masters show, and what operators request. It does no I/O, and the only
// package of weedd that it imports is volume.
//
// The files view*.go define the status, and operation*.go the requests to the leader.
package cluster

import (
	"fmt"
	"slices"
	"strings"

	"weedd/volume"
)

// NodeID names a daemon.
type NodeID = volume.NodeID

// Role is the set of a daemon's roles, one bit each.
type Role uint8

// The two roles.
const (
	RoleMaster Role = 1 << iota
	RoleVolume
)

func (r Role) String() string {
	var s []string
	if r&RoleMaster != 0 {
		s = append(s, "master")
	}
	if r&RoleVolume != 0 {
		s = append(s, "volume")
	}
	return strings.Join(s, "+")
}

// Node is what a daemon announces about itself by gossip. It is only a hint: it helps to
// find addresses and to choose among nodes, but no decision rests on it.
type Node struct {
	ID         NodeID
	Name       string // from its configuration; "" for none
	Roles      Role
	Version    uint8  // ProtocolVersion of its build
	Ready      bool   // it is serving; false during startup and shutdown
	Stopping   bool   // a planned stop has begun; older builds do not say so
	NoForeign  bool   // it has no foreign volumes; false while that is unknown
	Returning  bool   // its data directory belonged to a cluster when it started; older builds do not say so
	ClusterID  string // of the data directory; "" before genesis
	RaftID     string // raft server id, "" without the master role or before it has one
	Expect     int    // masters that genesis waits for
	Gossip     string // host:port of each of its ports
	Internal   string
	MasterHTTP string
	VolumeHTTP string
	MasterGRPC int    // port on the host of MasterHTTP, 0 for none
	VolumeGRPC int    // port on the host of VolumeHTTP, 0 for none
	PublicURL  string // host:port of volume HTTP to give to clients
	DataCenter string
	Rack       string
	S3HTTP     string // host:port at which it serves S3; "" without the section [s3]
	MetadataID string // its raft id in the group of S3's metadata; "" while it has none
	Founding   uint64 // of the metadata, to which MetadataID belongs
	Stranger   string // a host whose gossip it receives, but with another cluster key or none; "" for no such host
	Denied     string // a host whose deletes over gRPC it has refused lately; "" for no such host
	LoneWrites uint64 // writes that it has lately acknowledged with one copy, where the replication asks for more
	Floating   string // that of its floating.env, or else master.floating_address; "" for none
	Holding    bool   // its host has that address now
	VRRPPeers  string // the masters that its weedd-floating knows, with spaces between; "" unless that runs
	OnDisk     bool   // it is one of the nodes of a host with the key disks
	Expiring   bool   // one of its certificates expires soon, or has expired
	Alive      bool   // set by the receiver: gossip does not suspect the node of being dead
}

// Volume returns what clients need to know about a node with the volume role.
func (n Node) Volume() volume.Node {
	return volume.Node{ID: n.ID, URL: n.VolumeHTTP, GRPC: n.VolumeGRPC, PublicURL: n.PublicURL, Internal: n.Internal, DataCenter: n.DataCenter, Rack: n.Rack}
}

// NotLeaderError means that only the leader can answer the request. It matches
// volume.ErrNotLeader.
type NotLeaderError struct {
	Leader   NodeID // "" while there is none
	Internal string // the leader's internal address, "" when unknown
}

func (e *NotLeaderError) Error() string {
	if e.Leader == "" {
		return "no master leads at the moment"
	}
	return fmt.Sprintf("this node is not the leader; node %s is", e.Leader)
}

// Is makes a NotLeaderError match volume.ErrNotLeader.
func (e *NotLeaderError) Is(target error) bool { return target == volume.ErrNotLeader }

// HasLeader reports whether a ready master of the cluster is among the nodes. A master is ready only
// while it knows a leader.
func HasLeader(nodes []Node, clusterID string) bool {
	return slices.ContainsFunc(nodes, func(n Node) bool {
		return n.ClusterID == clusterID && n.Alive && n.Ready && n.Roles&RoleMaster != 0
	})
}
