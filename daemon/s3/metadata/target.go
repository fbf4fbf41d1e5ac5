package metadata

import (
	"slices"
	"strings"
	"time"

	"weedd/daemon/s3/data/seal"
)

// The limits of targets.
const (
	MaxTargets       = 500       // in the store, without watches
	MaxWatches       = 16        // in the store
	MaxBucketTargets = 16        // fed by one bucket, without watches
	MaxBacklog       = 1_000_000 // changes in one feed
	MaxDelivered     = 4096      // changes in one Delivered
	MaxBacklogBytes  = 256 << 20
	MaxNotifications = 100 // rules on one bucket
)

// WatchLease is how long, by the store's time, a watch outlives its last PutTarget or Delivered.
const WatchLease = time.Minute

// MessageForm is the form of a webhook's messages.
type MessageForm string

// The forms.
const (
	AmazonForm MessageForm = ""
	MinIOForm  MessageForm = "minio"
)

// TargetID names a target. It is never used again, even if the target's name is.
type TargetID uint64

// TargetRef names the target of a command or a query. One that is missing is refused with NoSuchEntity.
type TargetRef struct {
	Name string
	ID   TargetID // 0 for any
}

// Target is a receiver of changes, which an admin has defined.
type Target struct {
	Name string
	Kind TargetKind

	URL       string // http or https, without a user; its query may hold a token
	CA        string // certificates in PEM; "" for the system's
	AccessKey string // of a mirror or replica
	// Secret is only in the answer to Query.TargetSecret, and in a backup. A webhook may have none.
	Secret string
	Sealed seal.Secret // in place of Secret once encryption is on; it opens only for SealOwner

	Form   MessageForm // of a webhook
	Bearer bool        // a webhook's secret is sent as a token, and signs nothing

	Bucket       BucketRef // the source; Apply sets its ID
	Prefix       string    // of the keys that a watch gets
	RemoteBucket string    // of a mirror or replica
	Region       string
	VirtualHost  bool
	Deletes      bool // a mirror follows deletions

	BacklogLimit int64 // lowers MaxBacklog; 0 leaves it

	// Apply keeps these, and ignores them in a PutTarget.
	ID       TargetID
	Revision uint64 // rises with each PutTarget
	Feed     Feed

	Buckets []string // the only ones whose rules may choose a webhook; none for all
	Exact   bool     // MinIOForm also has MinIO's keys, metadata and token, unlike in 0.4.0
	// OverlapUntil is when a webhook stops signing with its old secret too. That is part of Secret, so that both
	// are sealed and backed up as one; see Secrets.
	OverlapUntil time.Time
}

// Serves reports whether the rules of a bucket may choose this webhook.
func (t *Target) Serves(bucket string) bool {
	return len(t.Buckets) == 0 || slices.Contains(t.Buckets, bucket)
}

// Secrets returns the plain secret, and the one before it if the two overlap, or did.
func (t *Target) Secrets() (secret, old string) {
	if t.OverlapUntil.IsZero() {
		return t.Secret, ""
	}
	secret, old, _ = strings.Cut(t.Secret, "\n")
	return secret, old
}

// Overlap gives a webhook two plain secrets until a time.
func (t *Target) Overlap(secret, old string, until time.Time) {
	t.Secret, t.OverlapUntil = secret+"\n"+old, until
}

// Ref names exactly this target.
func (t *Target) Ref() TargetRef { return TargetRef{t.Name, t.ID} }

// SealOwner returns for whom the secret is sealed. No access key has a space, so none equals it.
func (t *Target) SealOwner() string { return "target " + t.Name }

// Pause says why nothing is delivered to a target. A paused target still collects changes.
type Pause string

// The reasons. Only SteerTarget.Resume ends a pause.
const (
	NotPaused           Pause = ""
	PausedByOperator    Pause = "operator"
	PausedAfterRestore  Pause = "restore"  // of the target itself, or of objects into its bucket
	PausedAfterRecovery Pause = "recovery" // or after a loss of metadata
)

// Feed is the state of a target's changes.
type Feed struct {
	Paused     Pause
	BucketGone bool // its source was deleted; another bucket of that name does not feed it

	Backlog, BacklogBytes int64
	Oldest                time.Time // the store's time of the first change; zero without a backlog
	// Dropped counts the events for which a webhook or a watch had no room, until they are acknowledged.
	// A mirror or replica wants a comparison instead.
	Dropped int64

	Wanted   uint64     // counts the reasons to compare: the first copy, an overflow, a resume, another address
	Running  Comparison // as Requeue has noted it; zero if none has begun
	Compared Comparison // the last that has ended
}

// NeedsComparison reports whether the target may lack something that is not in its backlog.
func (f Feed) NeedsComparison() bool { return f.Compared.Round < f.Wanted }

// NextStep returns the comparison to go on with, or a new one. A routine one, which no reason has called for, yields to any other.
func (f Feed) NextStep() Comparison {
	if f.Running.Position == "" || f.NeedsComparison() && f.Running.Round <= f.Compared.Round {
		return Comparison{Round: f.Wanted}
	}
	return f.Running
}

// Comparison is a walk over a bucket and its mirror or replica.
type Comparison struct {
	Round    uint64 // Feed.Wanted when it began
	Position string // how far it has come; the metadata only keeps it, up to 4 KiB
	// Checked counts what the source has, Lacking what of that was queued, and Extra what only the target has.
	Checked, Lacking, Extra int64
	Ended                   time.Time // Apply sets it
}

// Event is what has happened to an object, as Amazon names it without "s3:".
type Event string

// The events that notification rules can choose.
const (
	CreatedByPut    Event = "ObjectCreated:Put"
	CreatedByPost   Event = "ObjectCreated:Post"
	CreatedByCopy   Event = "ObjectCreated:Copy"
	CreatedByUpload Event = "ObjectCreated:CompleteMultipartUpload"
	Removed         Event = "ObjectRemoved:Delete" // also of one version or delete marker
	RemovedByMarker Event = "ObjectRemoved:DeleteMarkerCreated"
	Lapsed          Event = "LifecycleExpiration:Delete"
	LapsedByMarker  Event = "LifecycleExpiration:DeleteMarkerCreated"
	TagsPut         Event = "ObjectTagging:Put"
	TagsDeleted     Event = "ObjectTagging:Delete"
)

// The events that no webhook gets.
const (
	LockChanged Event = "ObjectLock:Put" // a retention or a legal hold
	Requeued    Event = "Requeued"       // by a comparison; it never deletes
	Unwanted    Event = "Unwanted"       // an operator removes what only the target has
)

// Sequencer orders all changes of the store, also across a recovery. It has 32 hexadecimal digits, and so
// compares as text. All targets get a change under the same one.
type Sequencer string

// Change is one row of a feed. It keeps no bytes of the object alive.
type Change struct {
	Sequencer Sequencer
	Event     Event
	Time      time.Time // the store's

	Bucket, Key  string
	Version      VersionID // that was written, changed or removed; "" in a bucket that never had versioning
	DeleteMarker bool      // that version is one
	Size         int64
	ETag         string // without quotes

	// Only webhooks and watches get these.
	Principal   string // the name of the caller's key; "" for an admin, a lifecycle rule, or an anonymous caller
	Address     string // the caller's
	BucketOwner string
	Region      string // as the bucket's creator named it
	RuleID      string // of the notification rule

	// Only webhooks in MinIO's form get these.
	ContentType string
	User        []Pair // as in Meta
	Headers     []Pair // as in Meta, if the form is exact

	InReserve bool // the feed was full; see fitsReserve
}

// Via says which request has caused a PutObject or an UpdateObject. It decides only the event.
type Via uint8

// The requests other than a plain one.
const (
	ViaCopy    Via = iota + 1
	ViaForm        // a browser's POST
	ViaRestore     // for admins; it causes no event, and pauses the copies of the bucket
)

// NotificationRule sends some events of a bucket to a webhook. Rules for the same webhook must not overlap.
type NotificationRule struct {
	ID     string
	Target string // the name of a webhook
	// Events are as they were put, such as s3:ObjectCreated:Put or s3:ObjectCreated:*. An unknown one
	// matches nothing.
	Events         []string
	Prefix, Suffix string // of the key

	Element, ARN string // as they were put; the metadata only keeps them
	Filter       []Pair // likewise: the prefix and the suffix, still encoded
}

// PutTarget adds a target, or with Replace also changes the one of that name, whose kind and bucket must
// stay. Without a secret it keeps the stored one. A new mirror or replica wants a comparison, and so does one
// whose URL or remote bucket changes. A replica needs a bucket whose versioning is enabled.
type PutTarget struct {
	Target   Target
	Replace  bool
	Restored bool // it is from a backup, and is paused
	// WithRules removes the notification rules of the buckets that Target.Buckets leaves out. Otherwise these make
	// the command fail with InvalidBucketState.
	WithRules bool
}

// DeleteTarget removes a target with its backlog. A webhook that notification rules name is refused with
// InvalidBucketState, unless WithRules removes these too.
type DeleteTarget struct {
	Target    TargetRef
	WithRules bool
}

// SteerTarget changes the state of a target's feed.
type SteerTarget struct {
	Target      TargetRef
	Pause       bool  // by the operator; another reason stays
	Resume      bool  // a mirror or replica then wants a comparison
	Compare     bool  // a mirror or replica wants a comparison
	Acknowledge int64 // so many dropped events are no longer counted
}

// Delivered removes up to MaxDelivered changes from a feed, in any order. It skips those that are gone. It also renews
// the lease of a watch.
type Delivered struct {
	Target  TargetRef
	Changes []Sequencer
}

// DropEvents removes the events of one bucket from the backlog of a webhook. It looks at up to MaxDelivered events.
type DropEvents struct {
	Target TargetRef
	Bucket string
	After  Sequencer // "" for the start, and then Result.DroppedUntil
}

// Requeue adds up to MaxPage changes to the feed of a mirror or replica, and notes how far a comparison has come.
// It is refused as a whole with SlowDown if it brings changes while the feed is half full, so that it leaves
// room for those of clients.
type Requeue struct {
	Target   TargetRef
	Revision uint64   // of the target that was compared; another is refused with PreconditionFailed. 0 for any.
	Changes  []Change // only Key, Version, DeleteMarker and Size count, and whether Event is Unwanted
	// Progress becomes Feed.Running, or with Ends Feed.Compared. With nil, both stay.
	Progress *Comparison
	Ends     bool
}

// ChangePage asks for the changes of a feed, the oldest first. A paused target gets none.
type ChangePage struct {
	Target TargetRef
	After  Sequencer // "" for the start. No later commit adds a change before one that was listed.
	From   Sequencer // instead of After: the first change, if it is still there
	Limit  int       // 0 means MaxPage
}
