package metadata

import (
	"time"

	"weedd/daemon/s3/access/rights"
	"weedd/daemon/s3/api/s3rules"
	"weedd/daemon/s3/data/customerkey"
	"weedd/volume"
)

// Command is one change of the metadata. Exactly one of its pointers is set, which is its operation.
type Command struct {
	// Store.Do sets these three. All attempts of a command must have the same.
	Request RequestID
	Store   string // the id of the store that it is meant for
	After   uint64 // a log index from before its first attempt; see rule N3

	Caller Caller
	Bucket BucketRef

	CreateBucket *CreateBucket
	UpdateBucket *UpdateBucket
	DeleteBucket *struct{}

	PutObject     *PutObject
	UpdateObject  *UpdateObject
	DeleteObjects *DeleteObjects

	CreateUpload   *CreateUpload
	PutPart        *PutPart
	CompleteUpload *CompleteUpload
	AbortUpload    *UploadRef

	// Only admins send these.
	PutKey        *PutKey
	DeleteKey     *string // its name; its rights go with it, and its buckets lose their owner
	Grant         *Grant
	RestoreObject *RestoreObject
	Hold          *Hold
	Collected     *Collected
	NoteCeiling   *NoteCeiling
	Recovered     *Recovered
	ResumeSweep   *struct{} // the operator's consent after Recovered
	Expire        *Expire
	ResetTime     *struct{} // takes the store's time back to the masters' time

	// TimeInDoubt is set by the leader, if no majority of clocks agrees on the time.
	TimeInDoubt bool

	SwapBlobs  *SwapBlobs  // for admins
	AcceptLoss *AcceptLoss // for admins

	NoteLoss *NoteLoss // for admins

	// Revised asks for the decisions of RevisedVersion. Store.Do sets it; see Dependence.
	Revised bool

	// Only admins send these; see Mark.
	DeclareKey    *Key
	DeclareBucket *DeclareBucket
	AddMarks      *[]Mark // of a backup

	// UndoableTo is set for a write that a return to this time must be able to undo; see checkUndoable.
	UndoableTo time.Time

	UseKey *UseKey // for admins

	ResealSecret *Key // for admins; only its access key, its serial and its sealed secret count
	// KeyMark is that of DeclareKey. Apply cannot compute it from a sealed secret, and a secret that returns has another.
	KeyMark Mark

	// Only admins send these.
	PutTarget    *PutTarget
	DeleteTarget *DeleteTarget
	SteerTarget  *SteerTarget
	Delivered    *Delivered
	Requeue      *Requeue
	ResealTarget *Target // only its name, its revision and its sealed secret count

	Via Via // counts only with Revised, which every command has once there is a target

	Replicate *Replicate // for the source of a replica

	// Only admins send these.
	LimitFeeds *int64 // the bytes of all backlogs together
	DropEvents *DropEvents

	// Admins and admin keys send these.
	PutKeyPolicy    *PutKeyPolicy
	DeleteKeyPolicy *DeleteKeyPolicy
	AddAccessKey    *AddAccessKey
	SetAccessKey    *SetAccessKey
	DeleteAccessKey *DeleteAccessKey

	NoteUses *NoteUses // the leader sends it

	DeclaredAccess DeclaredAccess // of DeclareKey

	Import *Import // for admins

	// PolicyVersion is the protocol version whose actions the policies in this command may name, if that is above
	// basePolicyVersion. Store.Do sets it to NeededPolicyVersion.
	PolicyVersion uint8

	// Admins and admin keys send these.
	ChangePolicy    *ChangePolicy
	ChangeGroup     *ChangeGroup
	NarrowAccessKey *NarrowAccessKey

	// Only admins send these.
	ChangeTrash    *ChangeTrash
	ReturnVersions *ReturnVersions
}

// commandKind is all that follows from the operation of a command.
type commandKind struct {
	since uint8 // the protocol version that introduced it; 0 for FirstVersion

	// One of these two carries it out. inBucket is for a command in an existing bucket, and only admins may send
	// that unless authorizeCommand names it. Only admins may send one with inStore, unless it checksRights itself.
	inBucket     func(*writer, *access, *Command) (Result, error)
	inStore      func(*writer, *Command) (Result, error)
	checksRights bool
	managed      bool // an admin key may send it too, with Caller.Manages

	// An admin's command gets a line in the audit log, with its name and its bucket. report may add to that.
	report    func(*Command) Report
	unaudited bool // only for a step that changes nothing that a client can see
}

// commandKinds has a row for each pointer of Command, under the name of that field.
var commandKinds = map[string]commandKind{
	// Buckets.
	"CreateBucket": {checksRights: true, report: reportCreateBucket, inStore: func(w *writer, c *Command) (Result, error) {
		return createBucket(w, w.who, c.Bucket.Name, c.CreateBucket)
	}},
	"UpdateBucket": {report: reportUpdateBucket, inBucket: func(w *writer, a *access, c *Command) (Result, error) {
		return Result{}, updateBucket(w, a, c.UpdateBucket)
	}},
	"DeleteBucket": {
		inBucket: func(w *writer, a *access, c *Command) (Result, error) { return Result{}, deleteBucket(w, a.bucket) },
		report:   func(c *Command) Report { return event("Bucket %q was removed", c.Bucket.Name) },
	},

	// Objects.
	"PutObject": {
		inBucket: func(w *writer, a *access, c *Command) (Result, error) { return putObject(w, a, c.PutObject) },
		report:   func(c *Command) Report { return Report{Object: c.PutObject.Key} },
	},
	"UpdateObject": {
		inBucket: func(w *writer, a *access, c *Command) (Result, error) { return updateObject(w, a, c.UpdateObject) },
		report:   func(c *Command) Report { return Report{Object: c.UpdateObject.Key, Version: c.UpdateObject.Version} },
	},
	"DeleteObjects": {inBucket: func(w *writer, a *access, c *Command) (Result, error) { return deleteObjects(w, a, c.DeleteObjects) }},
	"RestoreObject": {report: reportRestoreObject, inBucket: func(w *writer, a *access, c *Command) (Result, error) {
		result, err := restoreObject(w, a.bucket, c.RestoreObject)
		if err == nil {
			pauseCopies(w, w.copiesOf(a.bucket), PausedAfterRestore)
		}
		return result, err
	}},
	"SwapBlobs": {
		since: 4,
		inBucket: func(w *writer, a *access, c *Command) (Result, error) {
			return Result{}, swapBlobs(w, a.bucket, c.SwapBlobs)
		},
		report: func(c *Command) Report { return Report{Object: c.SwapBlobs.Key, Version: c.SwapBlobs.Version} },
	},
	"Replicate": {since: 4, inBucket: func(w *writer, a *access, c *Command) (Result, error) { return replicate(w, a, c.Replicate) }},
	"Expire":    {inBucket: func(w *writer, a *access, c *Command) (Result, error) { return expire(w, a.bucket, c.Expire) }},

	// The trash.
	"ChangeTrash": {since: TrashVersion, report: reportChangeTrash, inStore: changeTrash},
	"ReturnVersions": {since: TrashVersion, inBucket: func(w *writer, a *access, c *Command) (Result, error) {
		return returnVersions(w, a, c.ReturnVersions)
	}},

	// The import of a bucket.
	"Import": {since: 5, report: reportImport, inBucket: func(w *writer, a *access, c *Command) (Result, error) { return importStep(w, a, c.Bucket, c.Import) }},

	// Multipart uploads. The audit log gets only the command that ends one.
	"CreateUpload": {unaudited: true, inBucket: func(w *writer, a *access, c *Command) (Result, error) { return createUpload(w, a, c.CreateUpload) }},
	"PutPart":      {unaudited: true, inBucket: func(w *writer, a *access, c *Command) (Result, error) { return Result{}, putPart(w, a, c.PutPart) }},
	"CompleteUpload": {
		inBucket: func(w *writer, a *access, c *Command) (Result, error) { return completeUpload(w, a, c.CompleteUpload) },
		report:   func(c *Command) Report { return Report{Object: c.CompleteUpload.Upload.Key} },
	},
	"AbortUpload": {
		inBucket: func(w *writer, a *access, c *Command) (Result, error) {
			return Result{}, abortUpload(w, a.bucket, *c.AbortUpload)
		},
		report: func(c *Command) Report { return Report{Object: c.AbortUpload.Key} },
	},

	// Keys and their access keys.
	"PutKey": {managed: true, report: reportPutKey, inStore: func(w *writer, c *Command) (Result, error) {
		return Result{}, putKey(w, c.PutKey, c.Request, c.Revised)
	}},
	"DeleteKey": {
		managed: true,
		inStore: func(w *writer, c *Command) (Result, error) { return Result{}, deleteKey(w, *c.DeleteKey) },
		report:  func(c *Command) Report { return event("S3 key %q was removed", *c.DeleteKey) },
	},
	"Grant": {managed: true, report: reportGrant, inBucket: func(w *writer, a *access, c *Command) (Result, error) { return Result{}, grant(w, a.bucket, c.Grant) }},
	"AddAccessKey": {since: 5, managed: true, report: reportAddAccessKey, inStore: func(w *writer, c *Command) (Result, error) {
		return Result{}, addAccessKey(w, c.AddAccessKey, c.Request)
	}},
	"SetAccessKey": {since: 5, managed: true, report: reportSetAccessKey, inStore: func(w *writer, c *Command) (Result, error) {
		return Result{}, setAccessKey(w, c.SetAccessKey, c.Request)
	}},
	"DeleteAccessKey": {since: 5, managed: true, report: reportDeleteAccessKey, inStore: func(w *writer, c *Command) (Result, error) {
		return Result{}, deleteAccessKey(w, c.DeleteAccessKey, c.Request)
	}},
	"NarrowAccessKey": {
		managed: true,
		since:   7,
		inStore: func(w *writer, c *Command) (Result, error) { return Result{}, narrowAccessKey(w, c.NarrowAccessKey) },
		report: func(c *Command) Report {
			return event("An access key of S3 key %q got a new policy", c.NarrowAccessKey.Key)
		},
	},
	"NoteUses": {since: LastUseVersion, unaudited: true, inStore: func(w *writer, c *Command) (Result, error) {
		noteUses(w, c.NoteUses)
		return Result{}, nil
	}},

	// The policies of keys.
	"PutKeyPolicy": {
		managed: true,
		since:   5,
		inStore: func(w *writer, c *Command) (Result, error) { return Result{}, putKeyPolicy(w, c.PutKeyPolicy) },
		report: func(c *Command) Report {
			return event("S3 key %q got the policy %q", c.PutKeyPolicy.Key, c.PutKeyPolicy.Policy.Name)
		},
	},
	"DeleteKeyPolicy": {
		managed: true,
		since:   5,
		inStore: func(w *writer, c *Command) (Result, error) { return Result{}, deleteKeyPolicy(w, c.DeleteKeyPolicy) },
		report: func(c *Command) Report {
			return event("S3 key %q lost the policy %q", c.DeleteKeyPolicy.Key, c.DeleteKeyPolicy.Policy)
		},
	},

	// Named policies and groups.
	"ChangePolicy": {since: SharedVersion, managed: true, report: reportChangePolicy, inStore: func(w *writer, c *Command) (Result, error) {
		return changePolicy(w, c.ChangePolicy)
	}},
	"ChangeGroup": {since: SharedVersion, managed: true, report: reportChangeGroup, inStore: func(w *writer, c *Command) (Result, error) {
		return changeGroup(w, c.ChangeGroup)
	}},

	// What the configuration declares.
	"DeclareKey":    {since: 4, inStore: func(w *writer, c *Command) (Result, error) { return declareKey(w, c) }},
	"DeclareBucket": {since: 4, inStore: func(w *writer, c *Command) (Result, error) { return declareBucket(w, w.who, c.DeclareBucket) }},
	"AddMarks": {since: 4, inStore: func(w *writer, c *Command) (Result, error) {
		addMarks(w, *c.AddMarks)
		return Result{}, nil
	}},

	// Encryption.
	"UseKey":       {since: 4, report: reportUseKey, inStore: func(w *writer, c *Command) (Result, error) { return Result{}, w.state.useKey(c.UseKey) }},
	"ResealSecret": {since: 4, inStore: func(w *writer, c *Command) (Result, error) { return Result{}, resealSecret(w, *c.ResealSecret) }},
	"ResealTarget": {since: 4, inStore: func(w *writer, c *Command) (Result, error) { return Result{}, resealTarget(w, c.ResealTarget) }},

	// Targets. Delivered only removes the events that their reader has got.
	"PutTarget":    {since: 4, report: reportPutTarget, inStore: func(w *writer, c *Command) (Result, error) { return Result{}, putTarget(w, c.PutTarget) }},
	"DeleteTarget": {since: 4, report: reportDeleteTarget, inStore: func(w *writer, c *Command) (Result, error) { return Result{}, deleteTarget(w, c.DeleteTarget) }},
	"SteerTarget":  {since: 4, report: reportSteerTarget, inStore: func(w *writer, c *Command) (Result, error) { return Result{}, steerTarget(w, c.SteerTarget) }},
	"DropEvents":   {since: 5, report: reportDropEvents, inStore: func(w *writer, c *Command) (Result, error) { return dropEvents(w, c.DropEvents) }},
	"Delivered":    {since: 4, unaudited: true, inStore: func(w *writer, c *Command) (Result, error) { return Result{}, delivered(w, c.Delivered) }},
	"Requeue":      {since: 4, inStore: func(w *writer, c *Command) (Result, error) { return Result{}, requeue(w, c.Requeue) }},
	"LimitFeeds":   {since: FeedLimitVersion, inStore: func(w *writer, c *Command) (Result, error) { return Result{}, limitFeeds(w, *c.LimitFeeds) }},

	// The upkeep of the store. A hold only delays the collection of garbage, and each backup renews one often.
	"Hold":       {unaudited: true, inStore: func(w *writer, c *Command) (Result, error) { return Result{}, w.state.hold(c.Hold) }},
	"Collected":  {inStore: func(w *writer, c *Command) (Result, error) { return Result{}, removeCollected(w, c.Collected.Garbage) }},
	"AcceptLoss": {since: 4, inStore: func(w *writer, c *Command) (Result, error) { return Result{}, acceptLoss(w, c.AcceptLoss) }},
	"NoteCeiling": {inStore: func(w *writer, c *Command) (Result, error) {
		w.state.noteCeiling(c.NoteCeiling)
		return Result{}, nil
	}},
	"Recovered": {inStore: func(w *writer, c *Command) (Result, error) {
		w.state.recovered(c.Recovered)
		w.state.doubtUses()
		doubtImports(w)
		pauseCopies(w, w.feeds(), PausedAfterRecovery)
		return Result{}, nil
	}},
	"NoteLoss": {since: 4, inStore: func(w *writer, c *Command) (Result, error) {
		w.state.noteLoss(c.NoteLoss)
		if c.NoteLoss.Ceiling != 0 { // else it only describes a loss that has paused them already
			pauseCopies(w, w.feeds(), PausedAfterRecovery)
			w.state.doubtUses()
			doubtImports(w)
		}
		return Result{}, nil
	}},
	"ResumeSweep": {
		inStore: func(w *writer, c *Command) (Result, error) {
			w.state.resumeSweep()
			return Result{}, nil
		},
		report: func(*Command) Report { return event("The cleanup of S3 may delete all data that belongs to no object") },
	},
	"ResetTime": {
		inStore: func(w *writer, c *Command) (Result, error) { return Result{}, resetTime(w, c) },
		report:  func(*Command) Report { return event("The time of S3's store was reset to the masters' time") },
	},
}

// RequestID makes a repeated command recognisable. It is random.
type RequestID [16]byte

// Result is what a command has done.
type Result struct {
	Bucket   BucketID     // of CreateBucket
	Object   *Object      // of PutObject, UpdateObject and CompleteUpload; as in listings
	UploadID string       // of CreateUpload
	Refused  []RefusedKey // of DeleteObjects and ReturnVersions
	Deleted  []Deleted    // of DeleteObjects, if the bucket has or had versioning
	Expired  []Expired    // of Expire
	Aborts   *s3rules.Due // of CreateUpload, if a lifecycle rule will abort it
	Declared string       // of a declaration: the name of what it has made or changed, if anything

	DroppedEvents int       // of DropEvents
	DroppedUntil  Sequencer // likewise; "" once it has seen the whole backlog

	More    bool   // of FinishImport, AbortImport, ReleaseTrash and EmptyTrash: the step must be sent again
	NextKey string // for Import.FromKey and EmptyTrash.AfterKey

	Released TrashUsage // of ReleaseTrash and EmptyTrash
	NextRef  TrashRef   // for EmptyTrash.After
}

// Deleted says what became of one key of a DeleteObjects.
type Deleted struct {
	Index        int       // in DeleteObjects.Objects
	Version      VersionID // that was removed, or of the new delete marker
	DeleteMarker bool      // that version is one
}

// RefusedKey says why one key of a DeleteObjects or a ReturnVersions stays.
type RefusedKey struct {
	Index   int // among the keys of the command
	Code    string
	Message string
}

// CreateBucket makes Command.Bucket. The caller owns it.
type CreateBucket struct {
	Region    string
	ACL       rights.ACL
	Owner     string    // for admins: the name of a key
	Created   time.Time // for admins, who restore it; zero for now
	Lock      bool      // with object lock, and so with versioning
	Ownership rights.Ownership
	Tags      []Pair
	Import    ImportMark // for admins

	LikeMinIO, NamedOriginsOnly bool // see Bucket
}

// Condition is what must hold for the present object. Apply decides it (rule N2).
type Condition struct {
	IfMatch     string     // an ETag without quotes, or *
	IfNoneMatch string     // likewise
	Size        *int64     // for deletions
	Modified    *time.Time // for deletions; to the second
}

// PutObject stores uploaded blobs as an object. Whatever its answer, the blobs now belong to the metadata
// (rule N4).
type PutObject struct {
	Key       string
	Meta      Meta
	Content   Content
	Condition Condition
}

// UpdateObject replaces what is not nil in an object. It moves no bytes.
type UpdateObject struct {
	Key  string
	Tags *[]Pair
	ACL  *rights.ACL
	// Meta is for a copy of an object onto itself, which also sets its time. The copy is refused
	// with ConditionalRequestConflict unless the object's first part still is IfContent, and its
	// bucket has never had versioning.
	Meta      *Meta
	IfContent ContentID
	Condition Condition

	Version          VersionID
	Retention        *Retention
	LegalHold        *bool
	BypassGovernance bool

	PutsNoTags bool // Tags is empty because the request puts an empty set, and not because it deletes them
}

// DeleteObjects deletes up to MaxPage objects or versions. A missing one is no error, unless its
// condition has IfMatch.
type DeleteObjects struct {
	Objects          []Deletion
	BypassGovernance bool
}

// Deletion is one object to delete.
type Deletion struct {
	Key       string
	Condition Condition
	Version   VersionID
}

// CreateUpload begins a multipart upload.
type CreateUpload struct {
	Key       string
	Meta      Meta
	Checksum  Checksum          // without Sum
	Condition Condition         // the completion decides it, beside its own
	KeyCheck  customerkey.Check // which the stamp of each part must have
}

// UploadRef names a multipart upload.
type UploadRef struct {
	Key, ID string
}

// PutPart adds a part to an upload, or replaces it. Rule N4 holds as for PutObject.
type PutPart struct {
	Upload  UploadRef
	Number  int
	Content Content
}

// CompleteUpload makes an object of parts. Apply computes its ETag and its checksum. The same
// completion gets the same result for as long as the object stays.
type CompleteUpload struct {
	Upload    UploadRef
	Parts     []ChosenPart
	Checksum  Checksum // what the client expects, if it says so
	Size      *int64   // likewise
	Condition Condition
}

// ChosenPart is a part as the client names it in a completion.
type ChosenPart struct {
	Number   int
	ETag     string // without quotes
	Checksum Checksum
}

// PutKey adds a key, or with Replace also changes the one of that name. Its serial
// changes only if its access key or its secret does. An empty access key and secret keep those
// that it has.
type PutKey struct {
	Key     Key
	Replace bool
	// Was has the settings from which Key was derived. If the key is gone or has others, the command is
	// refused with PreconditionFailed, so that it undoes no change that came between. May be nil.
	Was *Key
	// Policies replace all that the key has, in the same step. Without any, it keeps those that it has.
	Policies []KeyPolicy
	// Whole is for a restore: the key gets exactly the access keys of Key, and exactly Policies. Only admins send it.
	Whole bool
	// Alone deletes the further access keys, so that no old secret works beside a new one.
	Alone bool
}

// Grant sets the right of a key on Command.Bucket.
type Grant struct {
	Key   string // its name
	Right rights.Right
}

// RestoreObject is PutObject for an object from a backup: it keeps the time, the owner, the ETag
// and the checksum. An object in parts is restored as an upload: CreateUpload, PutPart, and then
// this with Upload instead of Content. No quota and no default retention apply.
//
// Without Object.Version it writes a new version, as PutObject does. With one, it puts that version
// or delete marker at its place among the key's others. The condition then is about the version of
// that id, which is replaced unless it is locked. Object.Replaced is kept if a newer version is there.
type RestoreObject struct {
	Object    Object // without Parts
	Content   Content
	Upload    string
	Condition Condition
}

// SwapBlobs gives a version, or a part of a version or of an open upload, other blobs with the same bytes.
// All else stays, so it may be locked. The old blobs become garbage, and rule N4 holds for the new ones.
//
// The master that sends it has computed the digests of New from its blobs, and has compared these with the
// old blobs that are not lost (rule N12).
type SwapBlobs struct {
	Key     string
	Version VersionID // as Query.GetContent gives it
	Old     ContentID // which must still belong to that version
	New     Content   // with the kind of checksum that Old has
}

// AcceptLoss marks up to MaxPage blobs whose loss an operator has accepted. It changes no object, so
// they may be of locked versions. Blobs without a row are skipped.
type AcceptLoss struct {
	Blobs []volume.FileID
}

// Hold keeps the blobs of all contents that an object or an upload refers to now, until it expires or is released.
// The same ID renews it. Renewing a hold that has lapsed is refused.
type Hold struct {
	ID    string
	For   time.Duration // 0 releases it
	Renew bool
}

// Collected removes the rows of garbage whose blobs are deleted.
type Collected struct {
	Garbage []GarbageRef
}

// GarbageRef names a content that belongs to no object or upload any more. Pass it on as Query.Garbage gave it.
type GarbageRef struct {
	Since   time.Time
	Content ContentID
	Upload  uint64 // with Part, the place of a part that became garbage with all others of its upload
	Part    int
}

// NoteCeiling records the catalog's ceiling, which is above every file key that has been given out.
// The ceiling that was noted before becomes the floor, below which the sweep may delete. If that
// ceiling is younger than MinAge by the store's time, nothing changes.
type NoteCeiling struct {
	Ceiling volume.Key
	MinAge  time.Duration
}

// Recovered records that the metadata may lack its newest rows. Until ResumeSweep, no blob with a
// key below Ceiling counts as an orphan (rule N10).
type Recovered struct {
	Ceiling volume.Key
}
