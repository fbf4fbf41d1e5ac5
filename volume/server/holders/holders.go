// Package holders is how a volume server deals with the other nodes that hold a volume.
//
//	Router           finds the holders and the primary, and holds requests while none can answer
//	Client           reads checksums, records and shards from the other copies
//	RedundancyCheck  decides by their responses whether a copy here may be deleted (rule R14)
//	ForeignShards    reads and deletes in SeaweedFS's shards, together with their other holders
//
// The package also defines the messages of these calls. Package volumepeer carries them, and
// package server responds to them. Nothing here creates or removes a copy.
package holders

import (
	"context"
	"log/slog"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"weedd/volume"
	"weedd/volume/base/progress"
	"weedd/volume/needle"
	"weedd/volume/replica"
	"weedd/volume/store"
	"weedd/volume/store/foreign"
)

// Options say what this package needs of its node.
type Options struct {
	Node     volume.NodeID
	Store    Store
	Volumes  Volumes
	Master   Master
	Peers    Peers
	Remote   Remote
	Throttle *replica.Throttle   // limits the decoding of SeaweedFS's shards
	OwnDisks *progress.Yardstick // stretches the hold; may be nil
	Logger   *slog.Logger
	Now      func() time.Time // the masters' time, by which files expire

	Forwards    prometheus.Counter // counts the writes that are passed on to another node
	RemoteReads prometheus.Counter // counts the pieces of shards that are read from other nodes
}

// env is what a Router shares with the types that are built on it. Its fields never change.
type env struct {
	opts      Options
	log       *slog.Logger
	volumes   Volumes
	ctx       context.Context // ends when the server closes
	startedAt time.Time
}

// Store is the part of *store.Store that this package uses.
type Store interface {
	Volume(id volume.ID) (*store.Volume, error)
	Served(id volume.ID) (store.Served, error)
	Beside() []*store.Volume
	ForeignVolumes() []*foreign.Volume
}

// Volumes is what the server knows of the volumes on this node, besides their files.
type Volumes interface {
	// Copy returns the copy of a volume that is served, or nil.
	Copy(id volume.ID) *replica.Replica
	// CheckNotDeleted returns volume.ErrNoVolume if the volume was deleted and a copy is still here.
	// AllowIfRestored ends that refusal if e shows that the volume was restored.
	CheckNotDeleted(id volume.ID) error
	AllowIfRestored(e volume.Entry)
	// IsSuperseded reports whether the cluster has a volume of its own in place of the foreign one here.
	IsSuperseded(id volume.ID) bool
	MarkSuperseded(id volume.ID)
	// MarkChanged has the volume reported to the leader.
	MarkChanged(id volume.ID)
	// Background runs f in a goroutine that the server waits for. It reports false once the server has closed.
	Background(f func()) bool
}

// Master finds volumes. Its calls find the leader, or wait for one, within ctx.
type Master interface {
	// Locate asks the masters for a volume's entry and the nodes of its holders. It returns
	// an entry newer than version past if any of them has one.
	Locate(ctx context.Context, id volume.ID, past uint64) (volume.Entry, []volume.Node, error)
}

// Peers knows the addresses of other nodes, by gossip.
type Peers interface {
	Node(id volume.NodeID) (volume.Node, bool)
	Alive(id volume.NodeID) bool // as far as it knows
	Servers() []volume.NodeID    // all volume servers, dead or alive
}

// Remote calls other volume servers. If Put or DeleteMany fails, nothing was done, unless
// the error is volume.ErrOutcomeUnknown. For the argument after see replica.Replica.
type Remote interface {
	Put(ctx context.Context, node volume.Node, id volume.FileID, n *needle.Needle, createOnly bool, after volume.Epoch) (volume.PutResult, error)
	// DeleteMany returns the outcomes in the order of d. An error is that of all files. An
	// error that is worth a retry may also be that of a single file.
	DeleteMany(ctx context.Context, node volume.Node, d volume.Deletions) ([]volume.Deleted, error)
	Confirm(ctx context.Context, node volume.Node, id volume.ID, epoch volume.Epoch, from volume.Holder) (committed int64, err error)
	Verify(ctx context.Context, node volume.Node, req VerifyRequest) (Verification, error)
	// Fetch reads one whole record of a copy; see server.Server.FetchHere.
	Fetch(ctx context.Context, node volume.Node, id volume.ID, p RecordRef) ([]byte, error)
	Dial(ctx context.Context, node volume.Node) (replica.Link, error)
	// Survey and Record read the foreign copy of a volume that has this fingerprint. With OwnCopy,
	// Survey reads our own copy.
	Survey(ctx context.Context, node volume.Node, id volume.ID, fingerprint uint64) ([]foreign.SurveyRow, error)
	Record(ctx context.Context, node volume.Node, id volume.ID, fingerprint uint64, row foreign.SurveyRow) ([]byte, error)
	// ForeignShards asks another holder of SeaweedFS's shards; see ForeignShards.Respond.
	ForeignShards(ctx context.Context, node volume.Node, req ForeignShardRequest) (ForeignShardResponse, error)
	// Shards asks another holder of a volume whose prefix is in shards; see server.Server.ShardsHere.
	Shards(ctx context.Context, node volume.Node, req ShardRequest) (ShardResponse, error)
}
