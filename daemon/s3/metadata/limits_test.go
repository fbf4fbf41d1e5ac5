package metadata_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"weedd/daemon/s3/access/rights"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/api/s3rules"
	"weedd/daemon/s3/metadata"
)

func TestBucketNames(t *testing.T) {
	for _, name := range []string{"abc", "a.b-c", "1.2.3", "1.2.3.4a", "a--b", strings.Repeat("a", 63)} {
		wantCode(t, metadata.CheckBucketName(name), "")
	}
	for _, name := range []string{"", "ab", "Abc", "a_b", "a/b", "a\x00b", "-ab", "ab-", ".ab", "a..b", "a.-b", "a-.b", "10.0.0.1", "aéb", strings.Repeat("a", 64)} {
		wantCode(t, metadata.CheckBucketName(name), s3error.InvalidBucketName)
	}
}

func tags(count int) (list []metadata.Pair) {
	for i := range count {
		list = append(list, metadata.Pair{Name: fmt.Sprint(i)})
	}
	return list
}

func TestEachLimitIsReachedButNotPassed(t *testing.T) {
	l := newLab(t)
	text := func(n int) string { return strings.Repeat("x", n) }
	withMeta := func(m metadata.Meta) metadata.Command {
		return l.inPhotos(metadata.Command{PutObject: &metadata.PutObject{Key: "k", Meta: m}})
	}
	update := func(u metadata.UpdateBucket) metadata.Command { return l.inPhotos(metadata.Command{UpdateBucket: &u}) }
	upload := l.largeUpload("k", 0).Upload
	for _, c := range []struct {
		limit   int
		code    s3error.Code
		command func(n int) metadata.Command
	}{
		{metadata.MaxKeyLength, s3error.KeyTooLongError, func(n int) metadata.Command { return l.put(text(n), l.content()) }},
		{metadata.MaxBlobSize, s3error.InternalError, func(n int) metadata.Command { return l.put("k", l.content(int64(n))) }},
		{metadata.MaxPutSize / metadata.MaxBlobSize, s3error.EntityTooLarge, func(n int) metadata.Command {
			return l.put("k", l.content(slices.Repeat([]int64{metadata.MaxBlobSize}, n)...))
		}},
		{metadata.MaxUserMetadataSize, s3error.MetadataTooLarge, func(n int) metadata.Command {
			return withMeta(metadata.Meta{User: []metadata.Pair{{Name: "a", Value: text(n - 1)}}})
		}},
		{metadata.MaxHeadersSize, s3error.MetadataTooLarge, func(n int) metadata.Command {
			return withMeta(metadata.Meta{Headers: []metadata.Pair{{Name: text(n)}}})
		}},
		{s3rules.MaxObjectTags, s3error.InvalidTag, func(n int) metadata.Command { return withMeta(metadata.Meta{Tags: tags(n)}) }},
		{128, s3error.InvalidTag, func(n int) metadata.Command {
			return withMeta(metadata.Meta{Tags: []metadata.Pair{{Name: strings.Repeat("é", n)}}})
		}},
		{256, s3error.InvalidTag, func(n int) metadata.Command {
			return withMeta(metadata.Meta{Tags: []metadata.Pair{{Name: "a", Value: text(n)}}})
		}},
		{1, s3error.InvalidTag, func(n int) metadata.Command { return withMeta(metadata.Meta{Tags: slices.Repeat(tags(1), n)}) }},
		{s3rules.MaxBucketTags, s3error.InvalidTag, func(n int) metadata.Command { return update(metadata.UpdateBucket{Tags: new(tags(n))}) }},
		{s3rules.MaxCORSRules, s3error.InvalidRequest, func(n int) metadata.Command {
			return update(metadata.UpdateBucket{CORS: new(make([]s3rules.CORSRule, n))})
		}},
		{s3rules.MaxCORSSize, s3error.InvalidRequest, func(n int) metadata.Command {
			return update(metadata.UpdateBucket{CORS: &[]s3rules.CORSRule{{ID: text(n)}}})
		}},
		{metadata.MaxParts, s3error.InvalidArgument, func(n int) metadata.Command { return l.putPart(upload, n, l.content()) }},
		{metadata.MaxPage, s3error.MalformedXML, func(n int) metadata.Command { return l.delete(slices.Repeat([]string{"k"}, n)...) }},
		{64, s3error.InvalidArgument, func(n int) metadata.Command {
			return createBucket(admin, "new", metadata.CreateBucket{Region: text(n)})
		}},
		{64, s3error.InvalidArgument, func(n int) metadata.Command {
			return metadata.Command{Caller: admin, PutKey: &metadata.PutKey{Key: metadata.Key{Name: text(n), AccessKey: "a", Secret: "s"}}}
		}},
	} {
		l.expect(c.code, c.command(c.limit+1))
		l.expect("", c.command(c.limit))
	}
}

// withoutOutcomes drops the rows of outcomes, which would only slow a large test.
type withoutOutcomes struct{ metadata.Batch }

func (b withoutOutcomes) Set(key, value []byte) {
	if key[0] != 'q' {
		b.Batch.Set(key, value)
	}
}

// fill applies n commands in one entry, and wants all to succeed.
func (l *lab) fill(n int, command func(i int) metadata.Command) {
	l.t.Helper()
	commands := make([]metadata.Command, n)
	for i := range commands {
		commands[i] = l.stamp(command(i))
	}
	l.index++
	outcomes, err := metadata.Apply(withoutOutcomes{l.table}, l.index, l.entry(commands...))
	wantCode(l.t, err, "")
	for _, outcome := range outcomes {
		wantCode(l.t, outcome.Err(), "")
	}
}

func TestTheNumbersOfThingsAreLimited(t *testing.T) {
	if testing.Short() {
		t.Skip("it adds as many buckets as a store may have")
	}
	l := newLab(t)
	addHold := func(i int) metadata.Command { return hold(metadata.Hold{ID: fmt.Sprint(i), For: time.Hour}) }
	l.fill(metadata.MaxHolds, addHold)
	l.expect(s3error.SlowDown, addHold(-1))

	addBucket := func(i int) metadata.Command {
		return createBucket(admin, fmt.Sprintf("z%05d", i), metadata.CreateBucket{})
	}
	l.fill(metadata.MaxBuckets-1, addBucket)
	l.expect(s3error.TooManyBuckets, addBucket(metadata.MaxBuckets))

	addUpload := func(int) metadata.Command {
		return l.inPhotos(metadata.Command{CreateUpload: &metadata.CreateUpload{Key: "k"}})
	}
	l.fill(metadata.MaxAbortedUploads+1, addUpload)
	l.expect(s3error.BucketNotEmpty, l.inPhotos(metadata.Command{DeleteBucket: none}))
}

// stateOnly drops all rows but the state, with its counters.
type stateOnly struct{ metadata.Batch }

func (b stateOnly) Set(key, value []byte) {
	if key[0] == 'S' {
		b.Batch.Set(key, value)
	}
}

func TestKeysAndGrantsAreLimited(t *testing.T) {
	if testing.Short() {
		t.Skip("it adds as many keys as a store may have")
	}
	l := newLab(t)
	addKey := func(i int) metadata.Command {
		name := fmt.Sprintf("k%05d", i)
		return metadata.Command{Caller: admin, PutKey: &metadata.PutKey{Key: metadata.Key{Name: name, AccessKey: name, Secret: "s"}}}
	}
	commands := make([]metadata.Command, metadata.MaxKeys)
	for i := range commands {
		commands[i] = l.stamp(addKey(i))
	}
	outcomes, err := metadata.Apply(stateOnly{l.table.Clone()}, l.index+1, l.entry(commands...))
	wantCode(t, err, "")
	wantCode(t, outcomes[metadata.MaxKeys-2].Err(), "")
	wantCode(t, outcomes[metadata.MaxKeys-1].Err(), s3error.InvalidRequest)

	l.fill(metadata.MaxGrants+1, addKey)
	l.fill(metadata.MaxGrants, func(i int) metadata.Command { return grant(fmt.Sprintf("k%05d", i), rights.Read) })
	l.expect(s3error.InvalidRequest, grant(fmt.Sprintf("k%05d", metadata.MaxGrants), rights.Read))
	l.must(grant("k00000", rights.Write))
}

func TestBadValuesAreRefused(t *testing.T) {
	l := newLab(t)
	l.must(l.put("k", l.content()))
	l.expect(s3error.InvalidArgument, grant("owner", rights.Own+1))
	l.expect(s3error.InvalidArgument, l.put("", l.content()))
	l.expect(s3error.InvalidArgument, l.inPhotos(metadata.Command{UpdateObject: &metadata.UpdateObject{Key: "k", ACL: new(rights.ACL("public"))}}))
	l.expect(s3error.InvalidArgument, l.inPhotos(metadata.Command{UpdateObject: &metadata.UpdateObject{Key: "k", Meta: &metadata.Meta{User: []metadata.Pair{{}}}}}))
	l.expect(s3error.InvalidTag, l.inPhotos(metadata.Command{UpdateObject: &metadata.UpdateObject{Key: "k", Tags: &[]metadata.Pair{{Name: "a", Value: "\xff"}}}}))
	for _, key := range []metadata.Key{{Name: "a\x00", AccessKey: "a", Secret: "s"}, {Name: "a", AccessKey: "a/b", Secret: "s"}, {Name: "a", AccessKey: "a", Secret: "s\n"}, {Name: "a", AccessKey: "a"}} {
		l.expect(s3error.InvalidArgument, metadata.Command{Caller: admin, PutKey: &metadata.PutKey{Key: key}})
	}
}

func TestAPutCostsTheSameWhateverTheBucketsSettings(t *testing.T) {
	l := newLab(t)
	l.must(l.put("k", l.content(1)))
	plain := l.metered(l.put("a", l.content(1)))
	l.must(l.inPhotos(metadata.Command{UpdateBucket: &metadata.UpdateBucket{Tags: new(tags(50)), CORS: &[]s3rules.CORSRule{{ID: strings.Repeat("x", 9000)}}}}))
	for i := range 20 {
		l.addKey(fmt.Sprint(i))
		l.must(grant(fmt.Sprint(i), rights.Read))
	}
	rich := l.metered(l.put("b", l.content(1)))
	equal(t, []int{rich.reads, rich.writes, rich.written}, []int{plain.reads, 6, plain.written})
}

// reads returns how many reads a query needs.
func (l *lab) reads(q metadata.Query) int {
	m := &meter{Batch: l.table}
	q.Caller, q.Bucket = admin, photos
	_, err := metadata.Ask(m, q)
	wantCode(l.t, err, "")
	return m.reads
}

func TestAnObjectsPartsCostNothingInRangesListingsAndDeletions(t *testing.T) {
	cost := func(parts int) []int {
		l := newLab(t)
		l.must(l.complete(l.largeUpload("k", parts)))
		withBlobs := len(l.ask(metadata.Query{GetObject: &metadata.GetObject{Key: "k", Blobs: true}}).Blobs)
		equal(t, withBlobs, min(parts, 256))
		ranged := l.reads(metadata.Query{GetObject: &metadata.GetObject{Key: "k", Blobs: true, Only: &metadata.Span{Start: -9, Length: 9}}})
		listing, deletion := l.reads(metadata.Query{ListObjects: &metadata.Page{Limit: 9}}), l.metered(l.delete("k"))
		return []int{ranged, listing, deletion.reads, deletion.writes, l.reads(metadata.Query{Summary: none})}
	}
	equal(t, cost(300), cost(1))
}

func TestAPageReadsOneRowForEachKeyOrPrefix(t *testing.T) {
	l := newLab(t)
	l.fill(1200, func(i int) metadata.Command { return l.put(fmt.Sprintf("%d/%04d", i/200, i), metadata.Content{}) })
	const fixed = 3 // the bucket, the cursor, and the row that tells whether there is more
	equal(t, l.reads(metadata.Query{ListObjects: &metadata.Page{Delimiter: "/", Limit: 1000}}), 6+fixed)
	equal(t, l.reads(metadata.Query{ListObjects: &metadata.Page{After: "3", Limit: 10}}), 10+fixed)
	equal(t, l.reads(metadata.Query{ListObjects: &metadata.Page{Prefix: "4/", Limit: 1000}}), 200+fixed)
	equal(t, l.reads(metadata.Query{ListObjects: &metadata.Page{Limit: 5000}}), metadata.MaxPage+fixed)
}

func TestListingWithMetaCostsAFewReadsForEachVersion(t *testing.T) {
	cost := func(versions, limit int) int {
		l := newLab(t)
		l.must(l.setVersioning(metadata.VersioningEnabled))
		l.fill(versions, func(int) metadata.Command { return l.put("k", metadata.Content{}) })
		q := metadata.Query{ListVersions: &metadata.ListVersions{Page: metadata.Page{Limit: limit}}}
		plain := l.reads(q)
		q.WithMetadata = true
		return l.reads(q) - plain
	}
	equal(t, cost(20, 10), 1+2*9) // the latest version's row, and for an old one its own too
	equal(t, cost(200, 10), 1+2*9)
	equal(t, cost(200, 100), 1+2*99)
}
