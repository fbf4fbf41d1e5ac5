package server

import (
	"context"
	"log/slog"
	"time"

	"weedd/volume"
	"weedd/volume/base/membudget"
	"weedd/volume/base/progress"
	"weedd/volume/base/trace"
	"weedd/volume/server/holders"
	"weedd/volume/server/scrub"
	"weedd/volume/store"
	"weedd/volume/store/foreign"
	"weedd/volume/store/ledger"
)

// Store is the part of *store.Store that this package uses.
type Store interface {
	scrub.Store
	Create(id volume.ID, spec volume.Spec, copy volume.CopyID) (*store.Volume, error)
	// CreateFromShards creates a copy from shards on other nodes, completely or not at all.
	CreateFromShards(ctx context.Context, id volume.ID, spec volume.Spec, copy volume.CopyID, seed store.Seed, shards uint32, from store.ShardSource, beside bool) (*store.Volume, error)
	// Volume returns a copy of ours, Foreign a foreign volume, and Served either. The error is
	// volume.ErrNoVolume.
	Volume(id volume.ID) (*store.Volume, error)
	Foreign(id volume.ID) (*foreign.Volume, error)
	Served(id volume.ID) (store.Served, error)
	Volumes() []*store.Volume
	ForeignVolumes() []*foreign.Volume
	AllServed() []store.Served
	// CreateBeside creates a second copy of a volume on this node, in another directory.
	// Beside lists the copies that are not served. Serve switches to one of them.
	CreateBeside(id volume.ID, spec volume.Spec, copy volume.CopyID) (*store.Volume, error)
	Beside() []*store.Volume
	Serve(id volume.ID, copy volume.CopyID) bool
	// SetReplication records the replication of the volume in the files of that copy.
	SetReplication(id volume.ID, copy volume.CopyID, p volume.Placement) error
	Aside() []volume.SetAside
	CutTails() []volume.CutTail
	Disks() []volume.DiskReport
	// AvoidDirs names the directories that get no new copies.
	AvoidDirs(dirs []string)
	// ExpectLength says how long a log is about to become, for the choice of directories.
	ExpectLength(id volume.ID, length int64)
	// Watch checks the directories until ctx ends, and calls changed when something has
	// changed. found are the volumes of a directory that has just appeared.
	Watch(ctx context.Context, changed func(found []store.Served))
	// CopiesOf lists the copies of a volume whose files are in the way of a new copy, and
	// reports whether foreign files are.
	CopiesOf(id volume.ID) (ours []volume.CopyID, hasForeign bool)
	// Remove deletes the files of that copy, SetAsideCopy renames them. Both refuse if the
	// copy here has another id.
	Remove(id volume.ID, copy volume.CopyID) error
	SetAsideCopy(id volume.ID, copy volume.CopyID, why string) error
	// SetAsideLeftover is SetAsideCopy for SeaweedFS's files, with a list of what only they have.
	SetAsideLeftover(id volume.ID, why string, only []foreign.SurveyRow) error
	// Thawed lists the frozen copies whose disks can be written again. Reopen replaces one.
	Thawed() []store.Served
	Reopen(store.Served) (store.Served, error)
	// Revive replaces a failed copy by one that can be written again.
	Revive(*store.Volume) (store.Served, error)
	// Failures rises whenever a copy has failed.
	Failures() uint64
	// YieldToReader makes a compaction rest for a client that reads.
	YieldToReader()
	// HurryCompactions sets whether compactions rest for no client.
	HurryCompactions(on bool)
	// Adopt turns a foreign volume into a copy of ours.
	Adopt(ctx context.Context, id volume.ID, a foreign.Adoption) (*store.Volume, error)
}

// Master is how a volume server talks to the masters. All calls find the leader,
// or wait for one, within ctx.
type Master interface {
	holders.Master
	// Heartbeat holds one stream to the leader until it breaks or ctx ends.
	Heartbeat(ctx context.Context, reports <-chan volume.Report, obey func(volume.Orders)) error
	// SendRequest returns the entry now in effect, also along with volume.ErrStale.
	SendRequest(ctx context.Context, req volume.Request) (volume.Entry, error)
}

// Options configure a Server. The field comments say what a zero duration means.
type Options struct {
	Node   volume.NodeID
	Store  Store
	Ledger *ledger.Ledger // of this node; the Store has the same
	Master Master
	Peers  holders.Peers
	Remote holders.Remote
	// Elsewhere lets Store read shards on other nodes.
	Elsewhere *holders.Elsewhere
	// Uploads is charged for the long records of backups and restores.
	Uploads *membudget.Uploads
	// ClusterID is the cluster that the data directory belongs to, "" for none yet.
	// SetClusterID records it durably. Orders of another cluster are refused.
	ClusterID    func() string
	SetClusterID func(string) error
	LeaveCluster func() error // makes ClusterID "" again, see volume.Orders.Replaces
	Logger       *slog.Logger
	Tracer       *trace.Tracer    // nil: no traces
	Now          func() time.Time // the masters' time, by which files are stamped and expire
	HostNow      func() time.Time // this host's clock, for reports
	Run          uint64           // differs for every run of the process
	Version      string           // of the program, for display
	// HurriesRebuilds exempts lost copies and shards from Repair while clients are idle; see replica.Throttle.
	HurriesRebuilds bool
	// OwnDisks measures the writes of the node. May be nil.
	OwnDisks *progress.Yardstick
	// OnLoneWrite is called for each Put that is acknowledged with one copy, where the replication asks for more. May be nil.
	OnLoneWrite func()

	Hold        time.Duration // how long a request is held for a primary; 0 is 10 s
	ReportEvery time.Duration // between reports of sizes; 0 is 1 s
	Scrub       time.Duration // each volume is scrubbed once in this time; 0: only on request
	Repair      int64         // bytes a second, in all, sent to copies on other nodes that catch up; 0: no limit
}
