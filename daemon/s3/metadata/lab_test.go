package metadata_test

import (
	"crypto/md5"
	"encoding/binary"
	"encoding/hex"
	"reflect"
	"testing"
	"time"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/metadata/metatest"
	"weedd/volume"
)

var (
	admin  = metadata.Caller{Admin: true}
	photos = metadata.BucketRef{Name: "photos"}
	epoch  = time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	none   = &struct{}{}
)

// lab applies entries to a table. It begins with the key "owner" and its bucket "photos". When
// the test ends, it verifies the rows.
type lab struct {
	t        testing.TB
	table    *metatest.Table
	index    uint64
	now      time.Time
	requests uint64
	lastBlob volume.Key
	owner    metadata.Caller
}

func newLab(t testing.TB) *lab {
	l := &lab{t: t, table: &metatest.Table{}, now: epoch}
	l.apply()
	l.owner = l.addKey("owner")
	l.must(metadata.Command{Caller: l.owner, Bucket: photos, CreateBucket: &metadata.CreateBucket{}})
	t.Cleanup(l.verify)
	return l
}

func (l *lab) verify() {
	l.t.Helper()
	if err := metadata.Verify(l.table); err != nil {
		l.t.Fatal(err)
	}
}

// stamp sets what Store.Do would.
func (l *lab) stamp(c metadata.Command) metadata.Command {
	l.requests++
	binary.BigEndian.PutUint64(c.Request[:], l.requests)
	c.Store, c.After = metatest.StoreID, l.index
	return c
}

func (l *lab) entry(commands ...metadata.Command) metadata.Entry {
	return metadata.Entry{Store: metatest.StoreID, Now: l.now, Commands: commands}
}

func (l *lab) apply(commands ...metadata.Command) []metadata.Outcome {
	l.t.Helper()
	l.index++
	outcomes, err := metadata.Apply(l.table, l.index, l.entry(commands...))
	if err != nil {
		l.t.Fatal(err)
	}
	return outcomes
}

func (l *lab) pass(d time.Duration) {
	l.now = l.now.Add(d)
	l.apply()
}

func (l *lab) do(c metadata.Command) (metadata.Result, error) {
	l.t.Helper()
	outcome := l.apply(l.stamp(c))[0]
	return outcome.Result, outcome.Err()
}

func (l *lab) must(c metadata.Command) metadata.Result {
	l.t.Helper()
	result, err := l.do(c)
	if err != nil {
		l.t.Fatal(err)
	}
	return result
}

// expect carries out c, and wants the code; "" stands for success.
func (l *lab) expect(code s3error.Code, c metadata.Command) {
	l.t.Helper()
	_, err := l.do(c)
	wantCode(l.t, err, code)
}

// seeds returns how many seeds a test runs: all, or with -short the first few.
func seeds(all, short uint64) uint64 {
	if testing.Short() {
		return short
	}
	return all
}

func wantCode(t testing.TB, err error, code s3error.Code) {
	t.Helper()
	if s3error.CodeOf(err) != code || code == "" && err != nil {
		t.Fatalf("got %q (%v), want %q", s3error.CodeOf(err), err, code)
	}
}

func equal[T any](t testing.TB, got, want T) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Fatalf("got  %#v\nwant %#v", got, want)
	}
}

// ask asks as an admin, about "photos".
func (l *lab) ask(q metadata.Query) metadata.Answer {
	l.t.Helper()
	q.Caller, q.Bucket = admin, photos
	answer, err := metadata.Ask(l.table, q)
	if err != nil {
		l.t.Fatal(err)
	}
	return answer
}

func (l *lab) summary() *metadata.Summary { return l.ask(metadata.Query{Summary: none}).Summary }

func (l *lab) object(key string) *metadata.Object {
	l.t.Helper()
	return l.ask(metadata.Query{GetObject: &metadata.GetObject{Key: key}}).Object
}

func (l *lab) garbage() []metadata.Garbage {
	return l.ask(metadata.Query{Garbage: &metadata.GarbagePage{}}).Garbage
}

func (l *lab) garbageBlobs() (blobs []metadata.Blob) {
	for _, g := range l.garbage() {
		blobs = append(blobs, g.Blobs...)
	}
	return blobs
}

func collected(garbage ...metadata.Garbage) metadata.Command {
	c := metadata.Command{Caller: admin, Collected: &metadata.Collected{}}
	for _, g := range garbage {
		c.Collected.Garbage = append(c.Collected.Garbage, g.Ref)
	}
	return c
}

func (l *lab) addKey(name string) metadata.Caller {
	l.t.Helper()
	key := metadata.Key{Name: name, AccessKey: "AK" + name, Secret: "secret", MayCreate: true}
	l.must(metadata.Command{Caller: admin, PutKey: &metadata.PutKey{Key: key}})
	return metadata.Caller{AccessKey: key.AccessKey, Serial: l.ask(metadata.Query{Secret: &key.AccessKey}).Key.Serial}
}

// content returns new blobs of these sizes, with an MD5 of their own.
func (l *lab) content(sizes ...int64) metadata.Content {
	l.lastBlob++
	c := metadata.Content{MD5: md5.Sum(binary.AppendUvarint(nil, uint64(l.lastBlob)))}
	for _, size := range sizes {
		l.lastBlob++
		c.Blobs = append(c.Blobs, metadata.Blob{ID: volume.FileID{Volume: 7, Key: l.lastBlob, Cookie: 99}, Size: size})
	}
	return c
}

func etagOf(c metadata.Content) string { return hex.EncodeToString(c.MD5[:]) }

// inPhotos makes c a command of the owner, in "photos".
func (l *lab) inPhotos(c metadata.Command) metadata.Command {
	c.Caller, c.Bucket = l.owner, photos
	return c
}

func (l *lab) put(key string, c metadata.Content) metadata.Command {
	return l.putIf(key, c, metadata.Condition{})
}

func (l *lab) putIf(key string, c metadata.Content, condition metadata.Condition) metadata.Command {
	return l.inPhotos(metadata.Command{PutObject: &metadata.PutObject{Key: key, Content: c, Condition: condition}})
}

func (l *lab) delete(keys ...string) metadata.Command {
	d := &metadata.DeleteObjects{}
	for _, key := range keys {
		d.Objects = append(d.Objects, metadata.Deletion{Key: key})
	}
	return l.inPhotos(metadata.Command{DeleteObjects: d})
}

func (l *lab) putPart(ref metadata.UploadRef, number int, c metadata.Content) metadata.Command {
	return l.inPhotos(metadata.Command{PutPart: &metadata.PutPart{Upload: ref, Number: number, Content: c}})
}

// upload stores the contents as parts 1, 2 and so on, and returns the completion of them all.
func (l *lab) upload(key string, kind metadata.Checksum, contents ...metadata.Content) *metadata.CompleteUpload {
	l.t.Helper()
	id := l.must(l.inPhotos(metadata.Command{CreateUpload: &metadata.CreateUpload{Key: key, Checksum: kind}})).UploadID
	complete := &metadata.CompleteUpload{Upload: metadata.UploadRef{Key: key, ID: id}}
	for i, c := range contents {
		l.must(l.putPart(complete.Upload, i+1, c))
		complete.Parts = append(complete.Parts, metadata.ChosenPart{Number: i + 1, ETag: etagOf(c), Checksum: c.Checksum})
	}
	return complete
}

// largeUpload is upload for count parts of one blob each.
func (l *lab) largeUpload(key string, count int) *metadata.CompleteUpload {
	contents := make([]metadata.Content, count)
	for i := range contents {
		contents[i] = l.content(metadata.MinPartSize)
	}
	return l.upload(key, metadata.Checksum{}, contents...)
}

func (l *lab) complete(c *metadata.CompleteUpload) metadata.Command {
	return l.inPhotos(metadata.Command{CompleteUpload: c})
}
