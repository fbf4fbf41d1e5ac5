package s3backup

import (
	"bytes"
	"net/http/httptest"
	"os"
	"reflect"
	"strings"
	"testing"
	"time"

	"weedd/cluster/names"
	"weedd/cluster/names/rights"
	"weedd/cluster/names/s3rules"
	"weedd/cluster/names/seal"
	"weedd/volume"
	"weedd/volume/base/textfile"
)

// golden returns what testdata/lines.txt holds: every field of the format.
func golden() []names.Item {
	at, sum := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC), [16]byte{1}
	crc := names.Checksum{Algorithm: "CRC32", Sum: []byte{1, 2, 3, 4}}
	b := names.Blob{ID: volume.FileID{Volume: 3, Key: 1, Cookie: 0x637037d6}, Size: 3}
	pairs := func(name, value string) []names.Pair { return []names.Pair{{Name: name, Value: value}} }
	return []names.Item{
		{Key: &names.Key{Name: "app", AccessKey: "AKapp", Secret: "secret-of-app", MayCreate: true, Created: at}},
		{Bucket: &names.Bucket{
			Name: "photos", ID: 3, Owner: "app", Grants: map[string]rights.Right{"ann": rights.Read, "bob": rights.Write, "eve": rights.Own}, Created: at, Region: "eu", ACL: rights.PublicRead,
			CORS: []s3rules.CORSRule{{ID: "web", Origins: []string{"*"}, Methods: []string{"GET"}, Headers: []string{"a"}, ExposeHeaders: []string{"ETag"}, MaxAgeSeconds: new(0)}},
			Tags: pairs("team", "a"), Usage: names.Usage{Objects: 3, Bytes: 12, Uploads: 1},
		}},
		{Blobs: [][]names.Blob{{b}}, Object: &names.Object{
			Key: "a\nb", Size: 3, ETag: "01000000000000000000000000000000", Checksum: crc, Modified: at.Add(1), Owner: "app", Parts: []names.Part{{Size: 3, MD5: sum, Checksum: crc}},
			Meta: names.Meta{Headers: pairs("Content-Type", "text/plain"), User: pairs("by", "\xff"), Tags: pairs("a", "b"), ACL: rights.PublicRead},
		}},
		{Blobs: [][]names.Blob{nil}, Object: &names.Object{Key: "empty", ETag: "other", Modified: at, Parts: []names.Part{{MD5: sum}}}},
		{Blobs: [][]names.Blob{{b, b}, {b}}, Object: &names.Object{
			Key: "large", Size: 9, ETag: "02000000000000000000000000000000-2", Checksum: names.Checksum{Algorithm: "CRC32", Composite: true, Sum: crc.Sum}, Modified: at,
			PartCount: 2, Parts: []names.Part{{Number: 2, Size: 6, MD5: sum, Checksum: crc}, {Number: 7, Size: 3, MD5: sum}},
		}},
		// Format 3 has added the fields below.
		{Key: &names.Key{Name: "limited", Created: at, RequestLimit: 5, Disabled: true, AllBuckets: rights.Read, BucketLimit: 6, Trust: []names.TrustRule{
			{Issuer: "https://id.example.org", Audience: "weedd", Claims: []names.Pair{{Name: "sub", Value: "ci"}}},
		}}},
		{Bucket: &names.Bucket{
			Name: "vault", ID: 4, Created: at, Usage: names.Usage{Bytes: 3, OldVersions: 1, DeleteMarkers: 2}, Versioning: names.VersioningEnabled,
			Lock: &names.BucketLock{Mode: names.Governance, Days: 1, Years: 2}, Quota: names.Quota{Bytes: 3, Objects: 4}, Policy: "{ }", Ownership: rights.BucketOwnerEnforced,
			PublicAccess: &rights.PublicAccessBlock{BlockPublicACLs: true, IgnorePublicACLs: true, BlockPublicPolicy: true, RestrictPublicBuckets: true},
			Website:      names.Website{Index: "index.html", Error: "404.html"},
			Encryption:   names.BucketEncryption{Algorithm: names.AES256, BucketKey: true, Blocked: "SSE-C"},
			Replica:      names.ReplicaRole{Key: "first-site", Source: "store", Promoted: time.Unix(1700000000, 0).UTC()},
			Lifecycle: []s3rules.LifecycleRule{{
				ID: "all", Disabled: true, Prefix: "a", Tags: pairs("a", "b"), LargerThan: new(int64(0)), SmallerThan: new(int64(9)), WithoutFilter: true,
				ExpireDays: 1, ExpireDate: at, ExpireMarkers: true, OldVersionDays: 2, KeptOldVersions: 3, AbortUploadsAfter: 4,
				Spelling: s3rules.RuleSpelling{EmptyFilter: true, EmptyPrefix: true, NeedlessAnd: true, KeepsMarkers: true, MinimumByClass: true},
			}},
		}},
		{Object: &names.Object{Key: "a", Modified: at, Version: "02", DeleteMarker: true}},
		{Blobs: [][]names.Blob{{b}}, Object: &names.Object{
			Key: "a", Size: 3, ETag: "01000000000000000000000000000000", Modified: at, Parts: []names.Part{{Size: 3, MD5: sum}}, Version: names.NullVersion, Place: "01", Replaced: at.Add(1),
			Meta: names.Meta{Lock: names.Lock{Retention: names.Retention{Mode: names.Compliance, Until: at.Add(2)}, LegalHold: new(false)}},
		}},
		{Blobs: [][]names.Blob{{{ID: b.ID, Size: 3, Seal: seal.Stamp{Key: seal.KeyID{1}, Salt: seal.Salt{2}}}}}, Object: &names.Object{
			Key: "sealed", Size: 3, ETag: "01000000000000000000000000000000", Modified: at, Parts: []names.Part{{Size: 3, MD5: sum}},
		}},
		{Bucket: &names.Bucket{Name: "without-defaults", Created: at, Lock: &names.BucketLock{}, PublicAccess: &rights.PublicAccessBlock{}}},
		{Mark: new(names.BucketMark("photos"))},
		{Target: &names.Target{
			Name: "site", Kind: names.Mirror, URL: "https://example.org", CA: "PEM", AccessKey: "AK", Secret: "hush", Sealed: "box", Form: names.MinIOForm, Bearer: true,
			Bucket: names.BucketRef{Name: "photos"}, RemoteBucket: "copy", Region: "eu", VirtualHost: true, Deletes: true, BacklogLimit: 7,
			Buckets: []string{"inbox"}, Exact: true, OverlapUntil: at,
		}},
		{Bucket: &names.Bucket{Name: "inbox", Created: at, Notifications: []names.NotificationRule{{
			ID: "new", Target: "hook", Events: []string{"s3:ObjectCreated:*"}, Prefix: "a b", Suffix: "\xff", Element: "Queue", ARN: "arn:weedd:sqs:::hook", Filter: pairs("prefix", "a+b"),
		}}}},
		// Format 5 has added this kind of line.
		{Policies: []names.KeyPolicy{{Name: "own", Text: "{ }"}}, Key: &names.Key{
			Name: "user", AccessKey: "AK1", Secret: "one", Created: at, Admin: true, Path: "/a/", Tags: pairs("a", "b"), Hidden: true, Inactive: true,
			Further:  []names.AccessKey{{ID: "AK2", Secret: "two", Sealed: "box", Inactive: true, Created: at}},
			Policies: names.PolicyBrief{Names: []string{"own"}},
		}},
		{Key: &names.Key{Name: "creator", Created: at, OwnerlessBuckets: true}},
	}
}

func decodeAll(text string) (items []names.Item, err error) {
	var d MetadataDecoder
	for line := range strings.Lines(text) {
		kind, value, _ := strings.Cut(line, " ")
		item, err := d.Decode(kind, []byte(value))
		if err != nil {
			return items, err
		}
		if item != nil {
			items = append(items, *item)
		}
	}
	return items, nil
}

func readGolden(t testing.TB) string {
	b, err := os.ReadFile("testdata/lines.txt")
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

func TestTheLinesStayAsTheyAre(t *testing.T) {
	var written bytes.Buffer
	e := NewMetadataEncoder(&written)
	for _, item := range golden() {
		if err := e.Encode(item); err != nil {
			t.Fatal(err)
		}
	}
	if written.String() != readGolden(t) {
		t.Errorf("the lines are\n%s", &written)
	}
	later := "rule {}\n" + strings.ReplaceAll(readGolden(t), `"size":`, `"later":1,"size":`)
	for _, text := range []string{readGolden(t), later} {
		if items, err := decodeAll(text); err != nil || !reflect.DeepEqual(items, golden()) {
			t.Errorf("read %+v, %v", items, err)
		}
	}
}

func TestAPrivateKeyInAnAuthorityIsNeitherSavedNorRestored(t *testing.T) {
	server := httptest.NewTLSServer(nil)
	server.Close()
	authority := textfile.EncodeCertificates(server.Certificate())
	file := authority + "-----BEGIN PRIVATE KEY-----\naHVzaA==\n-----END PRIVATE KEY-----\n"
	if saved := encodeTarget(&names.Target{CA: file}).CA; string(saved) != authority {
		t.Errorf("saved %q", saved)
	}
	if item, err := decodeTarget(&targetLine{CA: text(file)}); err != nil || item.Target.CA != authority {
		t.Errorf("restored %+v, %v", item, err)
	}
}

// A field that the names get must reach the backup, or be listed as one that a restore makes anew.
func TestTheFormatKnowsEveryFieldOfTheNames(t *testing.T) {
	for value, want := range map[any]int{
		(*names.Item)(nil): 7, (*names.Key)(nil): 21, (*names.AccessKey)(nil): 6, (*names.Bucket)(nil): 25, (*s3rules.CORSRule)(nil): 6, (*names.Target)(nil): 22, (*names.NotificationRule)(nil): 8,
		(*names.Object)(nil): 16, (*names.Meta)(nil): 5, (*names.Part)(nil): 7, (*names.Lock)(nil): 2, (*s3rules.LifecycleRule)(nil): 14,
	} {
		if kind := reflect.TypeOf(value).Elem(); kind.NumField() != want {
			t.Errorf("%v has %d fields, and the format knows %d; add the new ones to it, and to the restore", kind, kind.NumField(), want)
		}
	}
}

func TestLinesOutOfPlaceAreRefused(t *testing.T) {
	const bucket = `bucket {"name":"b"}` + "\n"
	for _, text := range []string{
		`object {"bucket":"b","parts":1}`,
		bucket + `object {"bucket":"other","parts":1}`,
		bucket + `object {"bucket":"b","parts":-1}`,
		bucket + `object {"bucket":"b","etag":"no md5"}`,
		bucket + `object {"bucket":"b","parts":1}` + "\n" + bucket,
		bucket + `part {"number":1}`,
		bucket + `object {"bucket":"b","version":"null","delete_marker":true,"parts":1}`,
		`bucket {"name":"b","grants":{"a":"all"}}`,
	} {
		if _, err := decodeAll(text); err == nil {
			t.Errorf("accepted %s", text)
		}
	}
}

// A restore indexes the blobs of an object by its parts.
func FuzzDecode(f *testing.F) {
	f.Add(readGolden(f))
	f.Fuzz(func(t *testing.T, text string) {
		items, _ := decodeAll(text)
		for _, item := range items {
			if o := item.Object; o != nil && (len(o.Parts) != max(o.PartCount, 1) && !o.DeleteMarker || len(item.Blobs) != len(o.Parts)) {
				t.Errorf("%d parts and %d lists of blobs for a count of %d", len(o.Parts), len(item.Blobs), o.PartCount)
			}
		}
	})
}

// Rule N12.
func TestAnUnfinishedImportReturnsWithoutTheRightToDelete(t *testing.T) {
	const source = "https://minio.test"
	for saved, want := range map[names.ImportMark]names.ImportMark{
		{}:                               {},
		{Source: source}:                 {Source: source, AddsOnly: true},
		{Source: source, Aborting: true}: {Source: source, AddsOnly: true},
		{Source: source, Finished: time.Unix(1, 0)}: {},
	} {
		line := encodeBucket(&names.Bucket{Name: "photos", Import: saved})
		if item, err := new(MetadataDecoder).beginBucket(&line); err != nil || item.Bucket.Import != want {
			t.Errorf("%+v returns as %+v, %v", saved, item.Bucket.Import, err)
		}
	}
}
