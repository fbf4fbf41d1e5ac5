package metadata_test

import (
	"bytes"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"reflect"
	"strings"
	"testing"
	"time"

	"weedd/daemon/s3/access/policy"
	"weedd/daemon/s3/access/rights"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/api/s3rules"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/metadata/metatest"
)

// fill gives v a random value. It leaves half of all fields empty.
func fill(random *rand.Rand, v reflect.Value) {
	switch v.Kind() {
	case reflect.Bool:
		v.SetBool(true)
	case reflect.Uint8, reflect.Uint32, reflect.Uint64:
		v.SetUint(random.Uint64() >> random.IntN(64))
	case reflect.Int, reflect.Int64:
		v.SetInt(int64(random.Uint64()) >> random.IntN(64))
	case reflect.String:
		v.SetString("a\x00\xff<é"[:random.IntN(7)])
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		if random.IntN(3) > 0 {
			fill(random, v.Elem())
		}
	case reflect.Map:
		v.Set(reflect.MakeMap(v.Type()))
		for _, key := range []string{"a", "", "b"} {
			value := reflect.New(v.Type().Elem()).Elem()
			if key != "" {
				fill(random, value)
			}
			v.SetMapIndex(reflect.ValueOf(key), value)
		}
	case reflect.Slice, reflect.Array:
		if n := 1 + random.IntN(2); v.Kind() == reflect.Slice {
			v.Set(reflect.MakeSlice(v.Type(), n, n))
		}
		for i := range v.Len() {
			fill(random, v.Index(i))
		}
	case reflect.Struct:
		if t, ok := v.Addr().Interface().(*time.Time); ok {
			*t = time.Unix(random.Int64N(1<<36)-1<<35, random.Int64N(1e9)).UTC()
			return
		}
		for i := range v.NumField() {
			if random.IntN(2) == 0 {
				fill(random, v.Field(i))
			}
		}
	}
}

func randomValue[T any](seed uint64) (v T) {
	fill(rand.New(rand.NewPCG(seed, 0)), reflect.ValueOf(&v).Elem())
	return v
}

func roundTrips[M metadata.Message](t *testing.T) {
	for seed := range seeds(300, 30) {
		want := randomValue[M](seed)
		if got, err := metadata.Decode[M](metadata.Encode(want)); err != nil || !reflect.DeepEqual(got, want) {
			t.Fatalf("seed %d: got %#v, %v; want %#v", seed, got, err, want)
		}
	}
}

func TestEachMessageComesBackExactly(t *testing.T) {
	roundTrips[metadata.Entry](t)
	roundTrips[metadata.Command](t)
	roundTrips[metadata.Outcome](t)
	roundTrips[metadata.Result](t)
	roundTrips[metadata.Query](t)
	roundTrips[metadata.Answer](t)
	roundTrips[metadata.Item](t)
}

func TestEncodeEntryGivesTheBytesOfEncode(t *testing.T) {
	for seed := range uint64(100) {
		e := randomValue[metadata.Entry](seed)
		var commands [][]byte
		for _, c := range e.Commands {
			commands = append(commands, metadata.Encode(c))
		}
		equal(t, metadata.EncodeEntry(e.Store, e.Now, commands), metadata.Encode(e))
	}
	// EncodeEntry relies on this. A new field of Entry needs another way to pack.
	entry := reflect.TypeFor[metadata.Entry]()
	equal(t, entry.Field(entry.NumField()-1).Name, "Commands")
}

func TestANewerEntryAsksForAnUpgrade(t *testing.T) {
	for _, b := range [][]byte{{2, 0}, {1, 0x40}, {1, 4, 1, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 1}} {
		if _, err := metadata.Decode[metadata.Entry](b); err == nil || !strings.Contains(err.Error(), "upgrade") {
			t.Errorf("%x: %v", b, err)
		}
	}
}

func TestTheLargestValidCommandsFitTheLog(t *testing.T) {
	l := newLab(t)
	deletion, completion := l.delete(), &metadata.CompleteUpload{}
	for range metadata.MaxPage {
		deletion.DeleteObjects.Objects = append(deletion.DeleteObjects.Objects, metadata.Deletion{
			Key: strings.Repeat("k", metadata.MaxKeyLength), Condition: metadata.Condition{IfMatch: strings.Repeat("e", 64), Modified: &epoch},
			Version: absentVersion})
	}
	for i := range metadata.MaxParts {
		completion.Parts = append(completion.Parts, metadata.ChosenPart{
			Number: i, ETag: strings.Repeat("e", 32), Checksum: metadata.Checksum{Algorithm: "SHA256", Sum: make([]byte, 32)}})
	}
	for _, c := range []metadata.Command{deletion, l.complete(completion)} {
		_, err := metadata.EncodeCommand(c)
		wantCode(t, err, "")
	}
	_, err := metadata.EncodeCommand(l.delete(strings.Repeat("k", metadata.MaxCommandSize)))
	wantCode(t, err, s3error.MaxMessageLengthExceeded)
}

func TestSecretsAreNotPrinted(t *testing.T) {
	key := metadata.Key{Name: "app", Secret: "hush"}
	command := metadata.Command{PutKey: &metadata.PutKey{Key: key}}
	var out bytes.Buffer
	for _, v := range []any{
		key, &key, *command.PutKey, command.PutKey, command, &command,
		metadata.Entry{Commands: []metadata.Command{command}}, metadata.Answer{Key: &key}, metadata.Item{Key: &key},
	} {
		fmt.Fprintf(&out, "%v %+v %#v %s %q\n", v, v, v, v, v)
		slog.New(slog.NewTextHandler(&out, nil)).Info("", "v", v)
		slog.New(slog.NewJSONHandler(&out, nil)).Info("", "v", v)
	}
	for line := range strings.Lines(out.String()) {
		if strings.Contains(line, "hush") || !strings.Contains(line, "Name:app") {
			t.Error(line)
		}
	}
}

// history runs each kind of command that needs no versioning. It returns its entries.
func history(l *lab) (log []metadata.Entry) {
	do := func(c metadata.Command) metadata.Result {
		l.now = l.now.Add(time.Millisecond)
		c = l.stamp(c)
		log = append(log, l.entry(c))
		return l.apply(c)[0].Result
	}
	asAdmin := func(c metadata.Command) {
		c.Caller, c.Bucket = admin, photos
		do(c)
	}
	upload := func(key string, parts int) *metadata.CompleteUpload {
		create := &metadata.CreateUpload{Key: key, Meta: metadata.Meta{ACL: rights.PublicRead}, Checksum: metadata.Checksum{Algorithm: "CRC32"}}
		c := &metadata.CompleteUpload{Upload: metadata.UploadRef{Key: key, ID: do(l.inPhotos(metadata.Command{CreateUpload: create})).UploadID}}
		for i := range parts {
			content := l.content(metadata.MinPartSize)
			content.Checksum = metadata.Checksum{Algorithm: "CRC32", Sum: []byte{1, 2, 3, byte(i)}}
			do(l.putPart(c.Upload, i+1, content))
			c.Parts = append(c.Parts, metadata.ChosenPart{Number: i + 1, ETag: etagOf(content)})
		}
		return c
	}
	tags := []metadata.Pair{{Name: "t", Value: "v"}}
	for _, name := range []string{"reader", "gone"} {
		asAdmin(metadata.Command{PutKey: &metadata.PutKey{Key: metadata.Key{Name: name, AccessKey: "AK" + name, Secret: "s"}}})
		asAdmin(metadata.Command{Grant: &metadata.Grant{Key: name, Right: rights.Read}})
	}
	asAdmin(metadata.Command{DeleteKey: new("gone")})
	asAdmin(metadata.Command{UpdateBucket: &metadata.UpdateBucket{Tags: &tags, CORS: &[]s3rules.CORSRule{{Origins: []string{"*"}, MaxAgeSeconds: new(0)}}}})
	do(metadata.Command{Caller: l.owner, Bucket: metadata.BucketRef{Name: "other"}, CreateBucket: &metadata.CreateBucket{Region: "eu"}})
	do(metadata.Command{Caller: l.owner, Bucket: metadata.BucketRef{Name: "other"}, DeleteBucket: none})
	do(l.put("deleted", l.content(1)))
	do(l.delete("deleted"))
	do(collected(l.garbage()...))
	do(l.put("dir/small", l.content(1, 2)))
	do(l.putIf("dir/small", l.content(3), metadata.Condition{IfNoneMatch: "*"}))
	do(l.inPhotos(metadata.Command{UpdateObject: &metadata.UpdateObject{Key: "dir/small", Tags: &tags}}))
	do(l.complete(upload("large", 2)))
	do(l.inPhotos(metadata.Command{AbortUpload: &upload("aborted", 2).Upload}))
	upload("open\x00", 1)
	asAdmin(metadata.Command{RestoreObject: &metadata.RestoreObject{Object: metadata.Object{Key: "restored", ETag: "e", Modified: epoch.AddDate(-1, 0, 0)}}})
	asAdmin(metadata.Command{ResumeSweep: none})
	asAdmin(metadata.Command{Recovered: &metadata.Recovered{Ceiling: 500}})
	asAdmin(metadata.Command{NoteCeiling: &metadata.NoteCeiling{Ceiling: 2}})
	asAdmin(metadata.Command{NoteCeiling: &metadata.NoteCeiling{Ceiling: 9}})
	asAdmin(metadata.Command{Hold: &metadata.Hold{ID: "backup", For: time.Hour}})
	return log
}

// questions has each kind of query about the rows of history.
func questions(l *lab) []metadata.Query {
	open := l.ask(metadata.Query{ListUploads: &metadata.ListUploads{Page: metadata.Page{Limit: 1}}}).Uploads[0]
	ref := metadata.UploadRef{Key: open.Key, ID: open.ID}
	queries := []metadata.Query{
		{Secret: new("AKowner")}, {CORS: none}, {GetBucket: new(policy.GetBucketACL)}, {ListBuckets: &metadata.Page{}},
		{GetObject: &metadata.GetObject{Key: "large", Blobs: true}},
		{GetObject: &metadata.GetObject{Key: "large", Only: &metadata.Span{Start: -1, Length: 1}}},
		{GetBlobs: &metadata.GetBlobs{Contents: []metadata.ContentID{l.object("dir/small").Parts[0].Content}}},
		{ListObjects: &metadata.Page{Delimiter: "/", Limit: 9}}, {GetUpload: &ref},
		{ListUploads: &metadata.ListUploads{Page: metadata.Page{Limit: 9}}}, {ListParts: &metadata.ListParts{Upload: ref, Limit: 9}},
		{ListKeys: none}, {Summary: none}, {Garbage: &metadata.GarbagePage{}}, {BlobRows: &metadata.BlobRows{}},
		{Unreferenced: &metadata.Unreferenced{Volume: 7, Keys: keysUpTo(l.lastBlob)}},
	}
	for i := range queries {
		queries[i].Bucket, queries[i].Caller = photos, l.owner
		queries[i].Caller.Admin = true
	}
	return queries
}

// rows returns the keys and values of a table, in order.
func rows(table *metatest.Table) (all [][2][]byte) {
	c, _ := table.Scan(nil, []byte{0xff})
	defer c.Close()
	for ok := c.Seek(nil); ok; ok = c.Next() {
		all = append(all, [2][]byte{bytes.Clone(c.Key()), bytes.Clone(c.Value())})
	}
	return all
}

func TestTheLogAndTheRowsKeepTheirBytes(t *testing.T) {
	l := newLab(t)
	var got strings.Builder
	for _, e := range wholeHistory(l) {
		fmt.Fprintf(&got, "entry %x\n", metadata.Encode(e))
	}
	for _, row := range rows(l.table) {
		if row[0][0] == 'q' { // an outcome has a message, whose words may change
			row[1] = nil
		}
		fmt.Fprintf(&got, "row %c %x:%x\n", row[0][0], row[0][1:], row[1])
	}
	if want, err := os.ReadFile("testdata/history.txt"); err != nil || got.String() != string(want) {
		t.Errorf("the format on disk has changed (%v); it now is:\n%s", err, &got)
	}
}

// An error from Apply would stop every member, so no command that decodes may cause one.
func FuzzCommand(f *testing.F) {
	l := newLab(f)
	for _, e := range wholeHistory(l) {
		f.Add(metadata.Encode(e.Commands[0]))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		c, err := metadata.Decode[metadata.Command](b)
		if err != nil {
			return
		}
		equal(t, metadata.Encode(c), b)
		trial := *l
		trial.t, trial.table = t, l.table.Clone()
		trial.apply(trial.stamp(c))
		trial.verify()
	})
}

func FuzzQuery(f *testing.F) {
	l := newLab(f)
	wholeHistory(l)
	for _, q := range append(questions(l), versionQuestions(l)...) {
		f.Add(metadata.Encode(q))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		if q, err := metadata.Decode[metadata.Query](b); err == nil {
			if _, err := metadata.Ask(l.table, q); err != nil && s3error.CodeOf(err) == "" {
				t.Fatal(err)
			}
		}
	})
}
