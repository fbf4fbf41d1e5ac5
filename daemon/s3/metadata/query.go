package metadata

import (
	"time"

	"weedd/daemon/s3/access/policy"
	"weedd/daemon/s3/access/rights"
	"weedd/daemon/s3/data/seal"
	"weedd/volume"
)

// Query is one question to the metadata. Exactly one of its pointers is set.
type Query struct {
	Caller Caller
	Bucket BucketRef

	// Secret asks for the key with this access key, and CORS for Bucket.CORS and Bucket.Website. Neither
	// needs a right: the gateway asks them for itself.
	Secret *string
	CORS   *struct{}

	GetBucket   *policy.Action // which the caller must be allowed
	ListBuckets *Page          // those that the caller may see, with grants and tags for admins
	GetObject   *GetObject
	GetBlobs    *GetBlobs
	ListObjects *Page
	GetUpload   *UploadRef // needs the right to write
	ListUploads *ListUploads
	ListParts   *ListParts

	// Only admins ask these.
	ListKeys     *struct{} // without secrets; see the function ListKeys
	Summary      *struct{}
	Garbage      *GarbagePage
	Unreferenced *Unreferenced
	BlobRows     *BlobRows

	ListVersions *ListVersions
	Precheck     *Precheck
	Explain      *Explain // for admins

	// Only admins ask these too.
	Lifecycles *Page // the buckets that have lifecycle rules
	Scan       *Scan
	Room       *Room // the gateway asks it as an admin
	GetContent *ContentID
	GetKey     *string // by its name, without its secret
	Marks      *struct{}

	// Only admins ask these, too.
	Targets      *struct{}  // all but the watches, sorted by name, with their feeds and a summary; without secrets
	TargetSecret *TargetRef // one target with its feed and its secret
	Changes      *ChangePage

	// ForTarget makes any query fail with ServiceUnavailable while that target is paused. With it, a mirror or
	// replica never reads what a restore has brought back (rule N21).
	ForTarget TargetRef

	FindVersions *[]VersionRef // for admins; Answer.Objects has one for each

	LastUse *string // for admins: of the access keys of the key with this name, or with "" of all keys

	// WithFolders gives each bucket of ListBuckets the folders that the caller may list, if it may not list the top.
	// It also adds the buckets whose own policy gives the caller's key such a folder.
	WithFolders bool
	// OnlyListable limits ListBuckets to the buckets that the caller may list. It adds those whose own policy names
	// the caller's key and allows that.
	OnlyListable bool
	// WithMetadata gives each object of ListObjects or ListVersions its Meta. The page may then end before its limit.
	// An admin's GetBucket gets Answer.ImportRecord with it.
	WithMetadata bool
	// ForVisitor is for the GetObject of a web site. A leader of 0.5.0 needs it to tell a caller who may not list
	// that an object is missing.
	ForVisitor bool

	KeyPage KeyPage // of ListKeys

	// NothingHidden refuses a GetBucket if a policy denies the caller any listing, whatever its parameters.
	NothingHidden bool

	// CheckMarking is for admins. It is refused if the bucket should not be marked as like MinIO.
	CheckMarking *struct{}

	NamedPolicies, Groups *Selection // for admins

	DeniedIn *string // for admins: the buckets whose policy has a denial that names this key; only their names

	// Only admins ask these.
	Trashes   *Page // those of the buckets, also of deleted ones, with a summary
	ListTrash *TrashPage
	Histories *HistoryPage
}

// Answer is the answer to a query. Bucket is set for each query that names one; GetBucket adds
// its grants, tags and CORS rules. CORS adds only the rules and the web site.
type Answer struct {
	Bucket *Bucket

	Key      *Key     // of Secret and GetKey
	Keys     []Key    // of ListKeys
	Buckets  []Bucket // of ListBuckets and DeniedIn
	Object   *Object  // of GetObject
	Blobs    [][]Blob // of GetBlobs, for each content; of GetObject, for the first parts
	Objects  []Object // of ListObjects and ListVersions
	Prefixes []string // of ListObjects, ListVersions and ListUploads
	Upload   *Upload  // of GetUpload and ListParts
	Uploads  []Upload // of ListUploads, without Meta
	Parts    []Part   // of ListParts
	More     bool     // the listing goes on after the greatest key or prefix of this page

	Summary      *Summary     // of Summary, Unreferenced and BlobRows
	Garbage      []Garbage    // of Garbage
	Unreferenced []volume.Key // of Unreferenced
	BlobRows     []BlobRow    // of BlobRows

	Skipped int64 // of GetObject with Only: the bytes in the parts before Object.Parts[0]

	Explanation *rights.Explanation // of Explain
	Lifecycles  []Lifecycle         // of Lifecycles
	Scanned     *Scanned            // of Scan

	Content *ReferencedContent // of GetContent

	Rights map[string]rights.Right // of GetKey, by bucket; without Key.AllBuckets
	Marks  []Mark                  // of Marks, sorted

	Targets []Target // of Targets
	Target  *Target  // of TargetSecret
	Changes []Change // of Changes
	Feed    *Feed    // of Changes

	Policies []KeyPolicy // of GetKey, sorted by name

	LastUses map[string]LastUse // of LastUse and KeyPage.WithUses, by access key

	MayNotCreate bool // of ListBuckets with WithFolders: neither its key nor a policy of that lets the caller create any bucket

	ImportRecord string // of GetBucket with WithMetadata

	NamedPolicies []NamedPolicy // of NamedPolicies
	Groups        []Group       // of Groups

	Trashes   []BucketTrash    // of Trashes and Histories
	Trashed   []TrashedVersion // of ListTrash
	Histories []History        // of Histories
}

// Page selects a page of a listing. A Limit of 0 selects no objects, uploads or parts, as in S3.
// For buckets, garbage and the rows of blobs it means MaxPage.
type Page struct {
	Prefix, Delimiter string
	After             string // a key, or a common prefix whose keys are skipped too
	Limit             int    // of keys and prefixes together, at most MaxPage
}

// GetObject asks for an object.
type GetObject struct {
	Key    string
	Blobs  bool          // also the blobs of its first parts, as many as fit a small answer
	Action policy.Action // which the caller must be allowed; "" for GetObject. Version selects its variant.
	Only   *Span         // the parts to return of an object that was uploaded in parts; nil for all

	Version VersionID
}

// ListVersions asks for a page of all versions and delete markers, by key, the newest first.
type ListVersions struct {
	Page         Page
	AfterVersion VersionID // with Page.After: that key's older versions are listed too
}

// Span selects the parts that hold some bytes of an object, or one part. The zero value selects
// none. The cost of a query grows only with the parts that it selects.
type Span struct {
	Start, Length int64 // a negative Start counts from the end
	Place         int   // of one part, from 1; if it is set, the bytes are ignored
}

// GetBlobs asks for the blobs of up to MaxPage contents that GetObject has named, even if they are
// garbage by now. It needs no right. A content that is gone is an InternalError.
type GetBlobs struct {
	Contents []ContentID
}

// ListUploads asks for a page of the open uploads.
type ListUploads struct {
	Page    Page
	AfterID string // with Page.After: that key's later uploads are listed too
}

// ListParts asks for a page of the parts of an upload.
type ListParts struct {
	Upload       UploadRef
	After, Limit int
}

// Summary describes the whole store. It costs the same whatever is stored.
type Summary struct {
	Store         string
	Index         uint64 // of the last entry applied
	Now           time.Time
	Buckets, Keys int64
	Usage         Usage
	Garbage       int64     // contents
	GarbageBytes  int64     // in these
	OldestGarbage time.Time // zero without garbage
	Floor         volume.Key
	Spared        volume.Key // no blob with a key below it is swept; see IsRecovered
	Holds         int

	Lifecycles       int64  // buckets that have lifecycle rules
	LifecycleChanged uint64 // the log index at which any of those last changed
	Losses           []Loss // see NoteLoss

	ActiveKey seal.KeyID // that seals all new blobs; zero while encryption is off
	KeysInUse KeyUses

	Targets       int64 // without watches
	TargetSecrets int64 // how many of them have one

	Trash     Trash
	HeldSince time.Time // when the oldest hold began; zero without one, and until Trash.IsChosen
}

// IsRecovered reports whether the metadata was recovered or has lost entries, and the operator has not yet
// agreed to go on. Until then the sweep spares older blobs, and lifecycle rules pause.
func (s *Summary) IsRecovered() bool { return s.Spared != 0 }

// GarbagePage asks for garbage that no hold keeps, the oldest first.
type GarbagePage struct {
	MinAge time.Duration // by the store's time
	After  GarbageRef
	Limit  int
}

// Garbage is a content that no object or upload refers to any more. None ever does again (rule N5).
type Garbage struct {
	Ref   GarbageRef
	Blobs []Blob
}

// Unreferenced asks which of a volume's keys have no row. Those among them that are below
// Summary.Floor, and not below Summary.Spared, are orphans (rule N6).
type Unreferenced struct {
	Volume volume.ID
	Keys   []volume.Key
}

// BlobRows asks for a page of all blobs that have a row, by volume and key.
type BlobRows struct {
	After volume.FileID
	Limit int
	Bare  bool // without their owners, which cost two more reads each
}

// BlobRow is a blob with its owner.
type BlobRow struct {
	Blob        Blob
	Content     ContentID
	Bucket, Key string    // of the object or the upload; "" for garbage and trash
	Version     VersionID // of the object, if its bucket has or had versioning
	Accepted    bool      // see AcceptLoss
	InTrash     bool      // then it has no Bucket, but a rewind may give it one
}

// IsReferenced reports whether the blob belongs to an object or an open upload, and so is neither garbage nor trash. It is
// false for all rows of a Bare query.
func (r BlobRow) IsReferenced() bool { return r.Bucket != "" }
