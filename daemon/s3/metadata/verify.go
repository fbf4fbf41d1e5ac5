package metadata

import (
	"fmt"
	"hash/maphash"
	"slices"
	"time"

	"weedd/daemon/s3/access/rights"
	"weedd/daemon/s3/api/s3rules"
	"weedd/volume"
)

// Verify reads all rows, and returns the first contradiction among them. Each blob must have one
// content, each content one owner, and each counter must equal its rows. A contradiction matches
// volume.ErrCorrupt. Verify needs no more memory for many rows than for few.
func Verify(table Reader) error {
	v := &verifier{reader: &reader{table: table}, seed: maphash.MakeSeed()}
	v.stored = v.state()
	v.targets()
	v.keys()
	v.namedPolicies()
	v.groups()
	v.buckets()
	v.trash()
	v.garbage()
	v.expect(slices.Equal(v.keysInUse, v.stored.KeysInUse), "the encryption keys in use are %v, but the store counts %v", v.keysInUse, v.stored.KeysInUse)
	v.tables()
	return v.err
}

// verifier follows the references from keys, buckets, trash and garbage. Then it compares the rows that
// it has reached with the rows that there are.
type verifier struct {
	*reader
	stored  state
	seed    maphash.Seed
	reached [256]rowSet // by table

	keysInUse KeyUses
}

// rowSet identifies a multiset of rows by the sum of their keys' hashes.
type rowSet struct {
	count int64
	sum   uint64
}

func (v *verifier) add(set *rowSet, key []byte) {
	set.count++
	set.sum += maphash.Bytes(v.seed, key)
}

// reach notes a reference to a row, and returns its key.
func (v *verifier) reach(key []byte) []byte {
	v.add(&v.reached[key[0]], key)
	return key
}

func (v *verifier) expect(ok bool, format string, args ...any) {
	if !ok {
		v.fail(fmt.Errorf("%w: %s", volume.ErrCorrupt, fmt.Sprintf(format, args...)))
	}
}

func (v *verifier) expectIssued(id uint64) {
	v.expect(id != 0 && id <= v.stored.LastID, "id %d has not been given out", id)
}

func (v *verifier) keys() {
	for row, value := range v.under(keyNameTable) {
		accessKey := decode[string](v.reader, v.reach(row), value)
		key := need[Key](v.reader, v.reach(textKey(accessKeyTable, accessKey)))
		v.expect(key.Name == string(row[1:]) && key.AccessKey == accessKey, "the rows of key %q disagree", row[1:])
		v.policiesOfKey(key)
		v.keysInUse.countSecrets(key, 1)
		for _, a := range key.Further {
			v.expect(need[string](v.reader, v.reach(textKey(furtherTable, a.ID))) == key.Name, "an access key of key %q belongs to another", key.Name)
			v.termsOf(a)
		}
		for _, a := range key.AllAccessKeys() {
			if _, found := get[LastUse](v.reader, textKey(lastUseTable, a.ID)); found {
				v.reach(textKey(lastUseTable, a.ID))
			}
		}
	}
	count := v.reached[keyNameTable].count
	v.expect(count == v.stored.Keys, "there are %d keys, but the store counts %d", count, v.stored.Keys)
}

// targets checks each target against its feed, and each feed against its changes. It begins the count of keysInUse.
func (v *verifier) targets() {
	var counted state
	for _, f := range v.feeds() {
		v.reach(textKey(feedTable, f.name))
		v.reach(textKey(targetTable, f.name))
		t := v.target(f)
		counted.countTargetSecret(t, 1)
		want := *f
		want.follow(t)
		want.Backlog, want.BacklogBytes, want.First, want.Oldest = 0, 0, "", time.Time{}
		reserve := map[string]int64{}
		for row, value := range v.under(changeKey(f.ID, "")...) {
			c := decode[Change](v.reader, row, value)
			v.reach(changeKey(f.ID, c.Sequencer))
			want.count(c, len(value))
			if c.InReserve {
				reserve[c.Bucket] += int64(len(value))
			}
		}
		for bucket, size := range reserve {
			v.expect(need[int64](v.reader, v.reach(reserveKey(f.ID, bucket))) == size, "target %q miscounts the reserve of bucket %q", f.name, bucket)
		}
		v.expect(want == *f, "the feed of target %q is %+v, but counts as %+v", f.name, want.feedRow, f.feedRow)
		b, _ := v.bucket(t.Bucket.Name)
		v.expect(slices.Contains(b.Bound, f.name) == (!t.Kind.IsChosenByRules() && !f.BucketGone), "target %q and its bucket disagree", f.name)
	}
	v.expect(v.reached[feedTable].count == v.stored.Targets+int64(len(v.stored.Watches)), "the store miscounts its targets")
	v.expect(counted.TargetSecrets == v.stored.TargetSecrets, "the store miscounts the secrets of its targets")
	v.expect(v.stored.FeedLimit == 0 || v.stored.FeedBytes == backlogBytes(v.feeds()), "the store miscounts the bytes of its backlogs")
	v.keysInUse = counted.KeysInUse
}

// targetsOf checks that the targets which a bucket feeds exist, and are meant for it.
func (v *verifier) targetsOf(b *bucket) {
	for _, name := range b.Bound {
		v.expect(v.target(v.feed(name)).Bucket == BucketRef{b.name, b.ID}, "bucket %q feeds target %q, which has another source", b.name, name)
	}
	for _, name := range b.Webhooks {
		v.expect(v.feed(name).Kind.IsChosenByRules(), "a rule of bucket %q names target %q, which is no webhook", b.name, name)
	}
	if len(b.Webhooks) > 0 {
		v.reach(idKey(notificationTable, b.ID))
	}
	v.expect(slices.Equal(b.Webhooks, webhooksOf(v.notificationsOf(b))), "bucket %q and its notification rules disagree", b.name)
}

// importOf checks that the mark of an import is in a state that commands can reach.
func (v *verifier) importOf(b *bucket) {
	m := b.Import
	if _, found := get[string](v.reader, idKey(importRecordTable, b.ID)); found {
		v.reach(idKey(importRecordTable, b.ID))
	}
	v.expect(ImportMark{Source: m.Source, AddsOnly: m.AddsOnly}.checkNew() == nil && (m.Source != "" || m.Finished.IsZero()), "the import of bucket %q has no valid source", b.name)
	v.expect(!m.Aborting || m.IsOpen() && !m.AddsOnly, "the import of bucket %q is being aborted, but may delete nothing", b.name)
	v.expect(!m.IsOpen() || b.Replica == ReplicaRole{} && len(v.copiesOf(b)) == 0, "bucket %q is being imported, but is or has a copy", b.name)
}

// buckets checks each bucket with all its rows, and compares the counts of the store with their sums.
func (v *verifier) buckets() {
	var total Usage
	for row, value := range v.under(bucketTable) {
		b := &bucket{string(row[1:]), decode[bucketRow](v.reader, v.reach(row), value)}
		v.expectIssued(uint64(b.ID))
		v.settingsOf(b)
		v.policyOf(b)
		verifyLifecycle(v, b)
		v.targetsOf(b)
		v.importOf(b)
		usage := v.objects(b)
		usage.add(v.uploads(b))
		v.expect(usage == b.Usage, "bucket %q holds %+v, but counts %+v", b.name, usage, b.Usage)
		total.add(usage)
	}
	count := v.reached[bucketTable].count
	v.expect(count == v.stored.Buckets, "there are %d buckets, but the store counts %d", count, v.stored.Buckets)
	v.expect(v.reached[lifecycleTable].count == v.stored.Lifecycle.Buckets, "the store miscounts the buckets that have lifecycle rules")
	v.expect(total == v.stored.Usage, "the buckets hold %+v, but the store counts %+v", total, v.stored.Usage)
}

// settingsOf checks the rights on a bucket, and notes the rows of its settings and grants as reached, that is
// referred to.
func (v *verifier) settingsOf(b *bucket) {
	if _, found := get[[]s3rules.CORSRule](v.reader, idKey(corsTable, b.ID)); found {
		v.reach(idKey(corsTable, b.ID))
	}
	if _, found := get[settingsRow](v.reader, idKey(settingsTable, b.ID)); found {
		v.reach(idKey(settingsTable, b.ID))
	}
	if b.Owner != "" {
		v.right(b, b.Owner, rights.Own)
	}
	for name, right := range v.grants(b.ID) {
		v.reach(grantKey(b.ID, name))
		v.right(b, name, right)
	}
}

func (v *verifier) right(b *bucket, keyName string, want rights.Right) {
	right := need[rights.Right](v.reader, v.reach(rightKey(keyName, b.name)))
	v.expect(right == want && v.has(textKey(keyNameTable, keyName)), "the rows disagree on the right of key %q on bucket %q", keyName, b.name)
}

// objects checks all versions of a bucket, and returns the usage that they add up to.
func (v *verifier) objects(b *bucket) (usage Usage) {
	var key string
	var newer *object // of the same key
	for k, o := range allVersions(v.reader, b.ID) {
		if k != key {
			key, newer = k, nil
		}
		v.place(b, key, o, newer)
		v.version(b, key, o)
		if o.HasID && o.isMultipart() {
			v.expect(need[rank](v.reader, v.reach(idKey(completedTable, o.Upload))) == o.Rank, "an upload of %q in bucket %q names another version", key, b.name)
		}
		usage.add(o.usage(newer == nil))
		newer = o
	}
	return usage
}

// place checks that a version is in the right row, and notes that row as reached. The argument newer is the next
// newer version of the key, or nil if o is the latest.
func (v *verifier) place(b *bucket, key string, o, newer *object) {
	isPlain := newer == nil && !o.Marker && o.Rank == rank{}
	v.expect(b.Versioning != Unversioned || isPlain, "bucket %q has no versioning, but versions of %q", b.name, key)
	v.expect(o.Meta.Lock.checkIn(b) == nil, "bucket %q cannot keep the lock of %q", b.name, key)
	if newer == nil {
		v.reach(latestKey(b.ID, key, o))
		v.expect(o.Replaced.IsZero(), "the latest version of %q in bucket %q counts as replaced", key, b.name)
		if o.HasID && v.has(nullKey(b.ID, key)) { // the rank of an old null version, which may be gone by now
			v.reach(nullKey(b.ID, key))
		}
		return
	}
	v.reach(versionKey(b.ID, key, o.rank()))
	v.expect(o.rank().below(newer.rank()), "the versions of %q in bucket %q are out of order", key, b.name)
	v.expect(o.HasID || need[rank](v.reader, nullKey(b.ID, key)) == o.rank(), "the null version of %q in bucket %q cannot be found", key, b.name)
}

// version checks the content or the parts of a version, and notes their rows as reached.
func (v *verifier) version(b *bucket, key string, o *object) {
	owner := contentOwner{Bucket: b.name, Key: key, Upload: o.Upload}
	switch {
	case o.Marker:
	case !o.isMultipart():
		if o.HasID {
			owner.Version = o.Rank
		}
		v.referenced(o.onlyPart(), owner)
		v.expect(o.Blobs == nil || slices.Equal(o.Blobs, v.blobs(o.Content)), "the row of %q in bucket %q has other blobs than its content", key, b.name)
	default:
		parts := v.referencedParts(owner, o.PartCount, o.Size)
		v.expect(sealedSizeOfParts(parts) == o.SealedBytes, "the row of %q in bucket %q miscounts its sealed parts", key, b.name)
		runs := need[[]run](v.reader, v.reach(idKey(runTable, o.Upload)))
		v.expect(slices.Equal(runs, runsOf(parts)), "the runs of %q in bucket %q disagree with its parts", key, b.name)
	}
}

func (v *verifier) uploads(b *bucket) (usage Usage) {
	for row, value := range v.under(uploadPrefix(b.ID, "")...) {
		u := upload{v.reach(row), decode[uploadRow](v.reader, row, value)}
		v.referencedParts(contentOwner{Bucket: b.name, Key: keyOfUpload(row), Upload: u.id()}, u.Parts, u.Bytes)
		usage.add(Usage{Uploads: 1, Bytes: u.Bytes})
	}
	return usage
}

// referencedParts checks that an upload has count parts of size bytes in all, each stored for owner, and returns them.
func (v *verifier) referencedParts(owner contentOwner, count int, size int64) []Part {
	v.expectIssued(uint64(owner.Upload))
	parts := v.allParts(owner.Upload, count)
	var total int64
	for _, part := range parts {
		v.reach(partKey(owner.Upload, part.Number))
		owner.Part = part.Number
		v.referenced(part, owner)
		total += part.Size
	}
	v.expect(total == size, "the parts of %q in bucket %q do not add up to its size", owner.Key, owner.Bucket)
	return parts
}

func (v *verifier) referenced(part Part, owner contentOwner) {
	id := part.Content
	v.expect(ownerOf(v.reader, id) == owner, "content %d of %q in bucket %q was stored for another owner", id, owner.Key, owner.Bucket)
	v.expect(v.contentSize(id) == part.Size, "the blobs of %q in bucket %q do not add up to its size", owner.Key, owner.Bucket)
	v.expect(sealedSizeOf(v.blobs(id)) == part.sealedSize(), "the rows of %q in bucket %q disagree on whether it is sealed", owner.Key, owner.Bucket)
}

// contentSize checks a content against the rows of its blobs, notes all as reached, and returns its size.
func (v *verifier) contentSize(id ContentID) int64 {
	v.expectIssued(uint64(id))
	v.reach(idKey(contentTable, id))
	blobs := v.blobs(id)
	for _, b := range blobs {
		row := need[blobRow](v.reader, v.reach(blobKey(b.ID.Volume, b.ID.Key)))
		v.expect(row == blobRow{Content: id, Cookie: b.ID.Cookie, Size: b.Size, Accepted: row.Accepted, Seal: b.Seal}, "blob %d of volume %d disagrees with content %d", b.ID.Key, b.ID.Volume, id)
		v.keysInUse.countBlob(b, 1)
	}
	return sizeOf(blobs)
}

// trash checks the trash of each bucket against its description, and the count of the store against their sum.
func (v *verifier) trash() {
	var total TrashUsage
	for row, value := range v.under(bucketTrashTable) {
		of := decode[BucketTrash](v.reader, v.reach(row), value)
		var found TrashUsage
		for t := range oldestTrash(v.reader, &of) {
			v.trashed(t)
			found.Add(t.usage())
		}
		v.expect(of.Bucket == string(row[1:]) && found == of.Usage, "the trash of bucket %q has %+v, but counts %+v", row[1:], found, of.Usage)
		v.expect(found.Rows > 0 || v.has(textKey(bucketTable, of.Bucket)), "the empty trash of the deleted bucket %q is still described", of.Bucket)
		total.Add(found)
	}
	v.expect(total == v.stored.Trash.Usage, "the trash is %+v, but the store counts %+v", total, v.stored.Trash.Usage)
}

// trashed checks the content or the parts of a row of the trash, and notes all their rows as reached.
func (v *verifier) trashed(t *trashed) {
	v.expectIssued(t.ref.Serial)
	v.reach(trashKey(t.bucket, t.key, t.ref))
	v.reach(trashOrderKey(t.bucket, t.ref))
	if t.hasBytes() {
		v.reach(inTrashKey(t.Tail.Content, t.Tail.Upload))
		v.version(&bucket{name: t.bucket}, t.key, t.object())
	}
}

// garbage checks that no content in the table of garbage is still in use, and that the totals are right.
func (v *verifier) garbage() {
	for row, value := range v.under(garbageTable) {
		if g := decode[garbageRow](v.reader, v.reach(row), value); g.isUpload() {
			v.allParts(uploadID(lastID(row)), g.Parts)
		}
	}
	var found garbageTotals
	for ref := range garbageAfter(v.reader, GarbageRef{}) {
		if ref.isPart() {
			v.reach(partKey(uploadID(ref.Upload), ref.Part))
		}
		_, isReferenced := v.referrerOf(ref.Content, ownerOf(v.reader, ref.Content))
		v.expect(!isReferenced, "content %d is garbage, but an object or an upload refers to it", ref.Content)
		found.add(ref.Since, 1, v.contentSize(ref.Content))
	}
	v.expect(found == v.stored.Garbage, "the garbage is %+v, but the store counts %+v", found, v.stored.Garbage)
}

// tables finds rows that nothing refers to, or that two rows refer to: it compares the rows of each table with those
// that the other checks have reached. Nothing refers to the state, to marks or to outcomes, so the latter two are
// only decoded.
func (v *verifier) tables() {
	var present [256]rowSet
	for row, value := range v.between([]byte{0}, []byte{0xff}) {
		switch row[0] {
		case stateTable:
		case markTable:
			decode[bool](v.reader, row, value)
		case requestTable:
			decode[Outcome](v.reader, row, value)
			v.expect(string(row) >= string(v.stored.Requests.DeletedTo), "the outcome %q will never be deleted", row)
		default:
			v.add(&present[row[0]], row)
		}
	}
	for table, rows := range present {
		v.expect(rows == v.reached[table], "the %d rows of table %q do not match the %d references to them", rows.count, rune(table), v.reached[table].count)
	}
}
