package metadata

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"encoding/hex"
	"strconv"
	"strings"
	"time"

	"weedd/daemon/s3/access/rights"
	"weedd/daemon/s3/data/customerkey"
	"weedd/daemon/s3/data/seal"
	"weedd/volume"
)

// The tables. A row's key is the byte of its table, then the parts named here; numbers are big
// endian. A value is in the encoding of package positional. This is a permanent format: a struct in
// it may only grow at its end, and testdata/layout.txt holds them all.
const (
	stateTable     = 'S' // nothing: state
	lifecycleTable = 'E' // name of a bucket that has lifecycle rules: Lifecycle
	accessKeyTable = 'a' // first access key: Key
	bucketTable    = 'b' // name: bucketRow
	contentTable   = 'c' // content id: contentOwner, then []Blob
	completedTable = 'd' // upload id: rank; only while the parts are a version that has an id
	ruleTable      = 'e' // bucket id, prefix: s3rules.Group
	blobTable      = 'f' // volume, file key: blobRow
	garbageTable   = 'g' // time, content id or upload id: garbageRow
	grantTable     = 'h' // bucket id, name of a key: Right
	keyNameTable   = 'k' // name of a key: its first access key
	runTable       = 'l' // upload id: []run; only while the parts are an object, or in the trash
	markTable      = 'm' // Mark: true
	nullTable      = 'n' // bucket id, object key: the rank that its null version has or had as an old one
	objectTable    = 'o' // bucket id, object key: objectHead, then objectTail; no delete markers
	partTable      = 'p' // upload id, number: Part
	requestTable   = 'q' // Command.After, request id: Outcome
	rightTable     = 'r' // name of a key, 0, name of a bucket: Right; owners have a row too
	settingsTable  = 's' // bucket id: settingsRow
	uploadTable    = 'u' // bucket id, escaped object key, 0, 0, upload id: uploadRow
	versionTable   = 'v' // bucket id, escaped object key, 0, 0, inverted rank: as objectTable; see versionKey
	corsTable      = 'x' // bucket id: []CORSRule

	furtherTable = 'A' // an access key that is not its key's first: the name of the key
	lastUseTable = 'U' // access key: LastUse

	policyTable     = 'y' // bucket id: policy.Policy
	policyTextTable = 'Y' // bucket id: the policy's JSON
	principalTable  = 'z' // name of a key, 0, name of a bucket whose policy names it: true

	keyPolicyTable     = 'i' // name of a key, or with its prefix that of a group, a named policy or an access key: policy.OfKey
	keyPolicyTextTable = 'I' // name of a key, or with its prefix that of a group: []KeyPolicy
	namedPolicyTable   = 'P' // name: NamedPolicy
	groupTable         = 'G' // name: Group, without its own policies
	linkTable          = 'L' // see link: true

	targetTable       = 't' // name: Target, without its Feed
	feedTable         = 'F' // name of a target: feedRow
	changeTable       = 'w' // target id, sequencer: Change
	notificationTable = 'N' // bucket id: []NotificationRule
	reserveTable      = 'R' // target id, name of a bucket: the bytes of its changes that are InReserve

	importRecordTable = 'M' // bucket id: Import.Record

	trashTable       = 'T' // name of a bucket, 0, escaped object key, 0, 0, TrashRef: trashedRow
	trashOrderTable  = 'O' // name of a bucket, 0, TrashRef: the object key
	inTrashTable     = 'H' // content id or upload id that the trash owns: true
	bucketTrashTable = 'B' // name of a bucket: BucketTrash
)

// state is the one row that describes the whole store. Each entry writes it.
type state struct {
	Format uint8
	Store  string
	Index  uint64
	Now    time.Time
	LastID uint64 // buckets, contents and uploads all draw from it

	Buckets, Keys int64
	Usage         Usage
	Garbage       garbageTotals
	Requests      requestWindow
	Holds         []hold

	Floor, Spared volume.Key
	Ceiling       volume.Key // the next floor
	CeilingNoted  time.Time

	Lifecycle lifecycleTotals
	Losses    []Loss // while isRecovered

	ActiveKey seal.KeyID // zero while encryption is off
	KeysInUse KeyUses

	Targets       int64 // without watches
	Watches       []lease
	Sequenced     uint64 // the time in the last sequencer
	TargetSecrets int64

	FeedLimit, FeedBytes int64 // of all backlogs together; both are 0 until Command.LimitFeeds

	UsesSince time.Time // from when the uses of access keys are stored; zero until Command.NoteUses

	NamedPolicies, Groups int64

	Trash Trash
}

// lease keeps a watch for WatchLease.
type lease struct {
	Target  string
	Renewed time.Time
}

// feedRow is what each change needs of a target. Each change writes it, so it is small.
type feedRow struct {
	ID     TargetID
	Kind   TargetKind
	Form   MessageForm
	Prefix string
	Limit  int64     // of the backlog
	First  Sequencer // of the oldest change. No scan crosses the tombstones before it.
	Feed
	Exact bool
}

// bucketRow is what each request needs of its bucket. Each write changes it, so it is small.
type bucketRow struct {
	ID      BucketID
	Owner   string
	Created time.Time
	Region  string
	ACL     rights.ACL
	Usage   Usage

	Versioning Versioning
	Lock       *BucketLock
	Quota      Quota
	Access     accessRow

	HasLifecycle bool
	Encryption   BucketEncryption

	Bound    []string // the names of its mirrors, replicas and watches
	Webhooks []string // that its notification rules name, sorted

	Replica ReplicaRole
	Import  ImportMark

	LikeMinIO, NamedOriginsOnly bool

	Expect Expectation
	Wait   UploadWait

	NoTrash bool
}

// objectHead is what a listing decodes of an object.
type objectHead struct {
	Size      int64
	MD5       [16]byte // of the bytes, or of the parts' sums
	Modified  time.Time
	Owner     string
	Checksum  Checksum
	PartCount int
	ETag      string // only if a restore has brought one that does not follow from MD5

	Rank     rank      // zero if it was written without versioning
	HasID    bool      // it is not the null version
	Marker   bool      // it is a delete marker
	Replaced time.Time // zero in the latest version

	SealedBytes int64 // how much of Size lies in sealed blobs

	SourceID string // see Object

	Customer customerkey.Stamp // of its content; for an object in parts only its check

	Origin  uint64    // the TrashRef.Serial of the row from which its bytes first came back; else 0
	Written time.Time // set in a store with a trash, if a copy onto itself or a restore has given it another Modified
}

// objectTail is the rest of an object's row. Exactly one of Content and Upload is set, except
// in a delete marker.
type objectTail struct {
	Meta    Meta
	Content ContentID
	Upload  uploadID
	Blobs   []Blob // a copy of the content's, if it has at most maxInlineBlobs; older rows lack it
}

// maxInlineBlobs is how many blobs an object's row repeats, so that a small GET reads no second row.
const maxInlineBlobs = 2

// uploadID owns rows of parts. They pass as a whole from the open upload to its object, and then
// to the garbage. So deleting an object costs the same whatever its size.
type uploadID uint64

type uploadRow struct {
	Started  time.Time
	Owner    string
	Meta     Meta
	Checksum Checksum
	Parts    int
	Bytes    int64

	// These are those of CreateUpload.
	Condition Condition
	KeyCheck  customerkey.Check
}

// contentOwner says for whom a content was stored. It stays when the content becomes garbage.
type contentOwner struct {
	Bucket, Key string
	Upload      uploadID
	Part        int
	Version     rank // zero for a part, and for a null version
}

// isPart reports whether the content was stored as a part of an upload, and not as a whole object.
func (o contentOwner) isPart() bool { return o.Upload != 0 }

type blobRow struct {
	Content  ContentID
	Cookie   volume.Cookie
	Size     int64
	Accepted bool // see AcceptLoss
	Seal     seal.Stamp
}

// garbageRow stands for one content, or for the parts of an upload.
type garbageRow struct {
	Parts int // that are left; 0 for one content
}

// isUpload reports whether the id in the row's key is that of an upload. Otherwise it is that of a content.
func (g garbageRow) isUpload() bool { return g.Parts != 0 }

// written returns since when the version has had its bytes.
func (h *objectHead) written() time.Time { return cmp.Or(h.Written, h.Modified) }

func (h *objectHead) etag() string {
	switch {
	case h.ETag != "":
		return h.ETag
	case h.PartCount > 0:
		return hex.EncodeToString(h.MD5[:]) + "-" + strconv.Itoa(h.PartCount)
	}
	return hex.EncodeToString(h.MD5[:])
}

// listed returns the version as listings show it.
func (h *objectHead) listed(b *bucket, key string) Object {
	o := Object{Key: key, Size: h.Size, Checksum: h.Checksum, Modified: h.Modified, Owner: h.Owner, PartCount: h.PartCount, DeleteMarker: h.Marker, Replaced: h.Replaced}
	if !h.Marker {
		o.ETag, o.Sealed, o.KeyCheck = h.etag(), h.isSealed(), h.Customer.Check
	}
	if b.Import.IsOpen() { // later it might reach a replica of an older release, which could not read it
		o.SourceID = h.SourceID
	}
	if b.Versioning != Unversioned {
		o.Version = h.versionID()
		if !h.HasID { // the id "null" does not tell where the version stands among the others
			o.Place = h.rank().id()
		}
	}
	return o
}

// String returns the text for clients. Texts sort as their ids do.
func (id uploadID) String() string {
	return hex.EncodeToString(binary.BigEndian.AppendUint64(nil, uint64(id)))
}

// parseUploadID returns 0, which no upload has, for a text that String cannot give.
func parseUploadID(text string) uploadID {
	id, err := strconv.ParseUint(text, 16, 64)
	if err != nil || uploadID(id).String() != text {
		return 0
	}
	return uploadID(id)
}

func textKey(table byte, text string) []byte {
	return append(append(make([]byte, 0, 1+len(text)), table), text...)
}

func idKey[ID ~uint64](table byte, id ID) []byte {
	return binary.BigEndian.AppendUint64(append(make([]byte, 0, 32), table), uint64(id))
}

// lastID returns the id at the end of a row's key.
func lastID(key []byte) uint64 { return binary.BigEndian.Uint64(key[len(key)-8:]) }

// afterID returns what follows the byte of the table and the first id in a row's key.
func afterID(key []byte) []byte { return key[9:] }

// tableEnd returns the first key after all rows of a table.
func tableEnd(table byte) []byte { return []byte{table + 1} }

func stateKey() []byte { return []byte{stateTable} }

func rightKey(keyName, bucket string) []byte { return textKey(rightTable, keyName+"\x00"+bucket) }

func grantKey(bucket BucketID, keyName string) []byte {
	return append(idKey(grantTable, bucket), keyName...)
}

func objectKey(bucket BucketID, key string) []byte { return append(idKey(objectTable, bucket), key...) }

func nullKey(bucket BucketID, key string) []byte { return append(idKey(nullTable, bucket), key...) }

// escapedKey returns the bytes that begin the rows of all object keys with a prefix, in a table that
// has several rows for a key. There, two zeros end the object key. A zero within the key is escaped,
// so that a key still sorts before each longer one.
func escapedKey(table byte, bucket BucketID, prefix string) []byte {
	return append(idKey(table, bucket), escapeKey(prefix)...)
}

func escapeKey(key string) string { return strings.ReplaceAll(key, "\x00", "\x00\x01") }

func unescapeKey(escaped []byte) string {
	return strings.ReplaceAll(string(escaped), "\x00\x01", "\x00")
}

// versionKey returns the key of an old version's row. The rank is inverted, so the newest version sorts first.
// A delete marker that is its key's latest version has the row of topRank, where it is found without a scan.
func versionKey(bucket BucketID, key string, k rank) []byte {
	row := append(escapedKey(versionTable, bucket, key), 0, 0)
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(row, ^k.Time), ^k.Serial)
}

// latestKey returns the key of the row for o as the latest version. A delete marker goes into the
// table of versions, so that a plain listing, which reads the table of objects, never has to skip one.
func latestKey(bucket BucketID, key string, o *object) []byte {
	if o.Marker {
		return versionKey(bucket, key, topRank)
	}
	return objectKey(bucket, key)
}

func keyOfVersion(row []byte) string { return unescapeKey(row[9 : len(row)-18]) }

func uploadPrefix(bucket BucketID, prefix string) []byte {
	return escapedKey(uploadTable, bucket, prefix)
}

func uploadKey(bucket BucketID, key string, id uploadID) []byte {
	return binary.BigEndian.AppendUint64(append(uploadPrefix(bucket, key), 0, 0), uint64(id))
}

// keyOfUpload returns the object key within the key of an upload's row.
func keyOfUpload(row []byte) string { return unescapeKey(row[9 : len(row)-10]) }

func partKey(id uploadID, number int) []byte {
	return binary.BigEndian.AppendUint16(idKey(partTable, id), uint16(number))
}

func blobKey(id volume.ID, key volume.Key) []byte {
	row := binary.BigEndian.AppendUint32(append(make([]byte, 0, 13), blobTable), uint32(id))
	return binary.BigEndian.AppendUint64(row, uint64(key))
}

// garbageKey returns the key of the row for a content, or for the parts of an upload, that became
// garbage at a time. The two kinds of id come from one counter, so they never collide.
func garbageKey[ID ContentID | uploadID](since time.Time, id ID) []byte {
	return binary.BigEndian.AppendUint64(appendTime(textKey(garbageTable, ""), since), uint64(id))
}

func timeOfGarbage(row []byte) time.Time { return parseTime(row[1:]) }

const timeLength = 8 + 4

// appendTime adds a time to the key of a row. The sign of the seconds is flipped, so that the zero time sorts first.
func appendTime(row []byte, t time.Time) []byte {
	return binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint64(row, uint64(t.Unix())^1<<63), uint32(t.Nanosecond()))
}

func parseTime(b []byte) time.Time {
	return time.Unix(int64(binary.BigEndian.Uint64(b)^1<<63), int64(binary.BigEndian.Uint32(b[8:]))).UTC()
}

func changeKey(target TargetID, s Sequencer) []byte { return append(idKey(changeTable, target), s...) }

func reserveKey(target TargetID, bucket string) []byte {
	return append(idKey(reserveTable, target), bucket...)
}

func requestKey(after uint64, id RequestID) []byte {
	return append(idKey(requestTable, after), id[:]...)
}

// validKeyLength reports whether a row's key is long enough for the functions that parse it.
func validKeyLength(key []byte) bool {
	switch key[0] {
	case contentTable, runTable, settingsTable, corsTable, policyTable, policyTextTable, notificationTable, importRecordTable, inTrashTable:
		return len(key) == 1+8 // table, id
	case blobTable:
		return len(key) == 1+4+8 // table, volume, file key
	case garbageTable:
		return len(key) == 1+12+8 // table, time, id
	case objectTable, grantTable:
		return len(key) > 1+8 // table, bucket id, and a name
	case uploadTable:
		return len(key) > 1+8+2+8 // table, bucket id, the end of an object key, upload id
	case versionTable:
		return len(key) > 1+8+2+16 // table, bucket id, the end of an object key, rank
	case trashTable:
		return len(key) > bytes.IndexByte(key, 0)+1+2+trashRefLength // the end of the bucket's name, the end of an object key
	case trashOrderTable:
		return len(key) == bytes.IndexByte(key, 0)+1+trashRefLength
	}
	return true
}

// prefixEnd returns the first key after all that begin with prefix. The byte of a table is below
// 0xff, so there is one.
func prefixEnd(prefix []byte) []byte {
	n := len(prefix)
	for prefix[n-1] == 0xff {
		n--
	}
	return append(prefix[:n-1:n-1], prefix[n-1]+1)
}

// successor returns the first key after key.
func successor(key []byte) []byte { return append(key[:len(key):len(key)], 0) }
