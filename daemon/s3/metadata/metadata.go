// Package metadata holds the metadata of S3 as rows: buckets, objects, keys and the feeds of targets. It
// decides what a command changes and what a query may see. It knows no HTTP, no raft and no clock, so the
// same commands give the same rows on every master. The bytes of objects are blobs in ordinary volumes.
package metadata

import (
	"context"
	"time"

	"weedd/daemon/s3/access/rights"
	"weedd/daemon/s3/api/s3rules"
	"weedd/daemon/s3/data/customerkey"
	"weedd/daemon/s3/data/seal"
	"weedd/volume"
)

// Store is the metadata as a gateway sees it, wherever its leader is. Both calls are
// linearizable (rule N8), and wait for a leader as long as the node holds requests. A refusal is
// an *s3error.Error. Other errors match volume.ErrUnavailable or volume.ErrNoSpace if nothing has
// changed, and volume.ErrOutcomeUnknown if something may have.
type Store interface {
	// Do carries out a command at most once (rule N3).
	Do(ctx context.Context, c Command) (Result, error)
	// Ask answers a query from one snapshot.
	Ask(ctx context.Context, q Query) (Answer, error)
}

// S3's limits.
const (
	MaxKeyLength        = s3rules.MaxKeyLength // bytes of an object's key
	MaxUserMetadataSize = 2 << 10              // bytes of the names and values of user metadata
	MaxPutSize          = 5 << 30              // of one upload, part or copy
	MinPartSize         = 5 << 20              // of each part but the last
	MaxParts            = 10_000
	MaxObjectSize       = 5 << 40
	MaxPage             = 1000 // rows in a listing, and keys in one deletion
)

// MaxBlobSize is the plain size of the largest blob.
const MaxBlobSize = 8 << 20

// Blob is one stored file. It never changes, and belongs to exactly one content (rule N5).
type Blob struct {
	ID   volume.FileID
	Size int64      // of its plain bytes; see StoredSize
	Seal seal.Stamp // zero if it is plain
}

// ContentID names the blobs that one upload, or one part, has brought. It is never used again.
type ContentID uint64

// BucketID names a bucket. It is never used again, even if the bucket's name is.
type BucketID uint64

// Key is who signs requests and has rights; IAM calls it a user. AccessKey, Secret, Serial and Sealed are those of its
// first access key.
type Key struct {
	Name      string // chosen by the operator; it is the owner's id in S3
	AccessKey string
	Secret    string // only in the answer to Query.Secret, and in a backup
	Serial    uint64 // random; it changes with the secret, and no other store or recovery repeats it
	MayCreate bool   // buckets
	Created   time.Time
	// RequestLimit is how many requests the key may make in a second, at all gateways; 0 for any.
	RequestLimit int

	Disabled    bool         // its requests are refused; it keeps its secret, its rights and its buckets
	AllBuckets  rights.Right // the least right that it has on each bucket
	BucketLimit int          // it creates no bucket while it owns as many; 0 for any

	Trust      []TrustRule // who else may have a session of it
	Generation uint64      // Apply draws another when the key is disabled, which ends its sessions for good

	Sealed seal.Secret // in place of Secret once encryption is on; it opens only for AccessKey

	Policies PolicyBrief // their texts have a row of their own

	Admin bool   // it may manage keys and quotas; see Caller.Manages
	Path  string // of IAM; "" for /
	Tags  []Pair // of IAM

	Hidden   bool        // nobody is shown its first access key, which signs only the sessions of trust rules
	Inactive bool        // its first access key signs only those
	Further  []AccessKey // PutKey keeps the stored ones, unless it is Whole or Alone

	OwnerlessBuckets bool // the buckets that it creates get no owner, so creating one gives it no right there

	Attached, Groups []string // the names of its named policies and of its groups, sorted

	Terms Terms // only in the answer to Query.Secret: those of that access key
}

// Caller is who sends a command or a query. The zero value is anonymous. The leader refuses a
// key that is gone, is disabled or has another serial with InvalidAccessKeyId, so revoking is immediate.
type Caller struct {
	AccessKey string
	Serial    uint64 // of the secret against which the gateway has checked the signature
	Admin     bool   // an admin of the cluster, or weedd itself
	Address   string // the client's IP address, for policies
	TLS       bool   // whether the client uses TLS, for policies
	// CannedACL is the request's x-amz-acl. Policies and ownership tell the private ones apart.
	CannedACL string
	// CountsForLimit marks the first call of a client's request. Only that one counts for Key.RequestLimit.
	CountsForLimit bool
	Referer        string // the request's header, for policies

	Session *Session // nil if the key itself has signed
	// Encryption is the request's x-amz-server-side-encryption, for policies.
	Encryption string
	// Manages marks a call that manages keys or quotas. It is refused unless the key is an admin key (rule N25).
	Manages bool
}

// Pair is a header, a tag, or an item of user metadata.
type Pair = s3rules.Pair

// Usage counts what is stored. Objects are the current versions that are no delete markers. Bytes
// include old versions, and the parts of open uploads.
type Usage struct {
	Objects, Uploads, Bytes    int64
	OldVersions, DeleteMarkers int64
}

// BucketRef names the bucket of a command or a query. With an ID, another bucket of that name
// counts as missing.
type BucketRef struct {
	Name string
	ID   BucketID // 0 for any
}

// Checksum is the checksum that a client chose for an object or a part.
type Checksum struct {
	Algorithm string // CRC32, CRC32C, CRC64NVME, SHA1 or SHA256; "" for none
	Composite bool   // it is the checksum of the parts' checksums, not of the bytes
	Sum       []byte
}

// Meta is what the writer of an object says about it.
type Meta struct {
	Headers []Pair // Content-Type and the like, by their canonical names
	User    []Pair // x-amz-meta-*, in lower case, without that prefix
	Tags    []Pair
	ACL     rights.ACL
	Lock    Lock
}

// Content is what one upload, or one part, brings.
type Content struct {
	Blobs    []Blob // none if it is empty
	MD5      [16]byte
	Checksum Checksum
	Customer customerkey.Stamp // zero unless the blobs have the cipher text of a client's key
}

// Part is a content that has a place in an object, or in an open upload.
type Part struct {
	Number   int // 0 in an object that was not uploaded in parts
	Content  ContentID
	Size     int64
	MD5      [16]byte
	Checksum Checksum
	Modified time.Time
	Sealed   bool              // it has blobs, and they are sealed
	Customer customerkey.Stamp // as in Content
}

// Object is an object without its bytes. Listings leave out Parts, and Meta unless they ask for it.
type Object struct {
	Key       string
	Size      int64
	ETag      string // without quotes
	Checksum  Checksum
	Modified  time.Time
	Owner     string // the name of the key that wrote it
	PartCount int    // 0 if it was not uploaded in parts
	Meta      Meta
	Parts     []Part // one, if it was not uploaded in parts

	Version      VersionID // "" in a bucket that never had versioning
	DeleteMarker bool      // it has only Key, Modified and Owner
	Replaced     time.Time // when it stopped being the current version; zero while it is
	Place        VersionID // of a null version: where it is among its key's versions, for a restore

	Expires *s3rules.Due // of a current version that a lifecycle rule will expire; not in listings

	Sealed bool // it has blobs, and all of them are sealed

	SourceID string // its version id in the source, while its bucket is being imported; backups lack it

	KeyCheck customerkey.Check // zero unless it is encrypted with a key of its client
}

// Upload is a multipart upload that is neither completed nor aborted.
type Upload struct {
	Key      string
	ID       string
	Started  time.Time
	Owner    string
	Meta     Meta
	Checksum Checksum          // without Sum
	Aborts   *s3rules.Due      // if a lifecycle rule will abort it; only of ListParts
	KeyCheck customerkey.Check // as in Object
}
