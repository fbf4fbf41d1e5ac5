package replica

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"weedd/volume"
	"weedd/volume/base/progress"
	"weedd/volume/base/trace"
	"weedd/volume/needle"
	"weedd/volume/store"
)

// Log is the storage of one copy: an append-only file of records and an index
// of them. *store.Volume implements it. At most one goroutine at a time calls
// Append, Cut, SetEpochs and AddEpoch. Sync may run during Append; the rest may
// be called at any time.
type Log interface {
	End() int64
	Durable() int64
	Committed() int64
	Append(records []byte) error
	// CheckSpace returns nil if n bytes of records other than deletions may be
	// appended, and volume.ErrNoSpace otherwise.
	CheckSpace(n int64) error
	// Room and ReachedLimit are described at store.Volume.
	Room() volume.Room
	ReachedLimit(pending int64) bool
	Sync() (durable int64, err error)
	Publish(committed int64)
	// SaveTail saves the records from an offset on for a while, if it can.
	SaveTail(from int64)
	Truncate(end int64) error
	Epochs() []volume.EpochStart
	SetEpochs([]volume.EpochStart) error
	AddEpoch(volume.EpochStart) error
	ReadAt(p []byte, off int64) (int, error)
	Checksum(upto int64) (uint32, error)
	// These copy a log that has damage, and are described at store.Volume. AppendPiece counts as Append.
	HasDamage() bool
	Resembles(upto int64, sum uint32) bool
	Piece(start int64) (store.Piece, error)
	ReadPastErrors(p []byte, off int64) (int, error)
	AppendPiece(p store.Piece, records []byte) error
	SettleDamage() error
	NextAppendTime(now time.Time) uint64
	Latest(key volume.Key) (store.Row, bool)
	ReadHeader(row store.Row) (needle.Header, error)
	Read(row store.Row) (*needle.Needle, error)
	ReadWithoutData(row store.Row) (*needle.Needle, error)
	Get(key volume.Key, cookie volume.Cookie, now time.Time, readDeleted bool) (*needle.Needle, error)
	Memory(key volume.Key, readDeleted bool) int64
	Expired(n *needle.Needle, now time.Time) bool
	Stats() volume.Stats
	Spec() volume.Spec
	Failed() error
	// Compactor makes new files and puts them in place of the old ones. Its Compact runs in
	// parallel to everything else. Its other methods run one at a time, when the core asks for them.
	Compactor() *store.Compactor
	// MayLackWrites reports whether acknowledged writes may be missing. Such a copy
	// becomes the primary only if no other can.
	MayLackWrites() bool
}

// Recover returns the Core of a copy whose log is open.
func Recover(self volume.Holder, id volume.ID, l Log) *Core {
	durable, err := l.Sync() // what a killed process left in the page cache counts only after this
	state := coreState{Epochs: l.Epochs(), End: l.End(), Durable: durable, Committed: l.Committed()}
	if c, length, sum, ok := l.Compactor().Prepared(); ok {
		state.Prepared = &prepared{Compaction: c, Length: length, Checksum: sum}
	}
	core := newCore(self, id, state)
	core.Fail(err)
	return core
}

// Apply carries out e on the log, and returns how much is durable then. If there
// was no space, nothing has changed; after any other error the log has failed.
func (e EnterEpoch) Apply(l Log) (durable int64, err error) {
	if durable, err = l.Sync(); err != nil {
		return durable, err
	}
	return durable, l.AddEpoch(volume.EpochStart(e))
}

// Apply carries out a on the log, and returns where it ends then and the checksum
// up to there. If there was no space, the log may have been truncated, but nothing else
// has changed.
func (a Attach) Apply(l Log) (sum uint32, end int64, err error) {
	if a.TruncateTo != keepAll && a.TruncateTo < l.End() {
		l.SaveTail(a.TruncateTo)
		if err := l.Truncate(a.TruncateTo); err != nil {
			return 0, 0, fmt.Errorf("truncate to %d: %w", a.TruncateTo, err)
		}
	}
	if end, err = l.Sync(); err != nil {
		return 0, 0, fmt.Errorf("fsync: %w", err)
	}
	if err := l.SetEpochs(a.Epochs); err != nil {
		return 0, 0, fmt.Errorf("save the list of epochs: %w", err)
	}
	sum, err = l.Checksum(end)
	return sum, end, err
}

// Link is one side of a stream between two copies of a volume. It is ordered, and
// reliable until it breaks. Send and Recv may each be called by one goroutine.
// Close may be called by anybody, and ends both. On the follower's side, Recv may
// end only when Serve has returned: there Close ends the context that Serve was
// given.
type Link interface {
	Send(*Message) error
	Recv() (*Message, error)
	Close()
}

// Options are the dependencies and settings of a Replica.
type Options struct {
	Self   volume.Holder
	Volume volume.ID
	Log    Log
	// Dial opens a stream to the copy of the same volume on node.
	Dial func(ctx context.Context, node volume.NodeID) (Link, error)
	// SendRequest sends a request to the leader and returns the entry now in effect,
	// also together with volume.ErrStale.
	SendRequest func(ctx context.Context, ask volume.Request) (volume.Entry, error)
	// Confirm asks the primary on node for the committed length of epoch; from
	// is the copy that asks.
	Confirm func(ctx context.Context, node volume.NodeID, id volume.ID, epoch volume.Epoch, from volume.Holder) (committed int64, err error)
	// Repair fetches the record at offset from another copy of entry whose files
	// are of that generation. length includes the padding. The record has passed
	// its own check; volume.ErrCorrupt says that no copy has a good one. It may be
	// nil.
	Repair func(ctx context.Context, entry volume.Entry, generation uint32, offset, length int64) ([]byte, error)
	// Compacted is called at the end of every compaction that this copy led. err
	// is nil if the masters decided for the new files. It must not block, and may
	// be nil.
	Compacted func(err error)
	// Changed is called when Report has something new that should not wait. It must not block.
	Changed func()
	// Active is called after every step of the copy, which may have changed its log or its Report.
	// It must be cheap, and may be nil.
	Active func()
	// DiskHangs reports whether the disk is known to hang. It must not block, and may be nil.
	DiskHangs func() bool
	// LastBeat is vfs.Pulse.LastBeat of the disk. It may be nil.
	LastBeat func() time.Time
	// AwaitBacklogTurn is volumedir.Dir.AwaitBacklogTurn of the disk. It may be nil.
	AwaitBacklogTurn func() (done func())
	// OwnDisks measures the writes of this node, and OtherDisks those of its followers. Each is the yardstick for
	// the other. The copies of one node share them; without them, no disk gets more time because all are slow.
	OwnDisks, OtherDisks *progress.Yardstick
	// SlowSync is how long an fsync may make no progress before the primary asks to be
	// replaced; 0 means 2 s.
	SlowSync time.Duration
	// Throttle limits what is sent to copies that catch up. The copies of one node share
	// it; nil is no limit.
	Throttle *Throttle
	Tracer   *trace.Tracer // shows what takes long; nil for none
	Logger   *slog.Logger
	Now      func() time.Time
}

// Timing of the links. Dead copies are detected by their streams, so these
// figures bound how long a write waits for one. They count from the last progress.
const (
	ackTimeout        = time.Second            // a batch without an acknowledgement for so long, while a write waits, makes its copy suspect
	linkTimeout       = 300 * time.Millisecond // the same for a copy whose link broke or cannot be opened
	startupGrace      = 3 * time.Second        // nor is a copy suspect so soon after the primary has started: it may have more (rule R25)
	minFollowerRate   = 32 << 20               // bytes a second that a copy should manage: it gets more time for more data
	minRedialDelay    = 20 * time.Millisecond
	maxRedialDelay    = time.Second
	requestRetryDelay = 500 * time.Millisecond
	// handOverPause is how long a primary waits before it hands over, if it cannot enter its epoch or has got its volume back.
	// The next one may fail likewise and hand back, and each turn is a decision of the masters.
	handOverPause     = 100 * time.Millisecond
	commitNoticeDelay = 5 * time.Millisecond // an idle stream sends a new committed length after this delay
	maxFrame          = 1 << 20              // bytes of records that are read back for one message
	maxBatch          = 4 << 20              // bytes of records in one append
	maxBatchOps       = 4096
	maxUnsynced       = 32 << 20              // bytes of records that share a sync, if one batch does not hold them
	backlogGap        = 50 * time.Millisecond // a copy that is far behind waits so long for the next batch before it syncs,
	backlogTurn       = time.Second           // and appends for so long at most
	watchdogTick      = 50 * time.Millisecond
)
