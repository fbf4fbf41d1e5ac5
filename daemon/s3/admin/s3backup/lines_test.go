package s3backup

import (
	"bytes"
	"net/http/httptest"
	"os"
	"reflect"
	"strings"
	"testing"
	"time"

	"weedd/daemon/s3/access/rights"
	"weedd/daemon/s3/api/s3rules"
	"weedd/daemon/s3/data/customerkey"
	"weedd/daemon/s3/data/seal"
	"weedd/daemon/s3/metadata"
	"weedd/volume"
	"weedd/volume/base/textfile"
)

// golden returns what testdata/lines.txt holds: every field of the format.
func golden() []metadata.Item {
	at, sum := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC), [16]byte{1}
	crc := metadata.Checksum{Algorithm: "CRC32", Sum: []byte{1, 2, 3, 4}}
	b := metadata.Blob{ID: volume.FileID{Volume: 3, Key: 1, Cookie: 0x637037d6}, Size: 3}
	stamp := customerkey.Stamp{Check: customerkey.Check{Salt: customerkey.Salt{1}, Value: [16]byte{2}}, Salt: customerkey.Salt{3}}
	pairs := func(name, value string) []metadata.Pair { return []metadata.Pair{{Name: name, Value: value}} }
	return []metadata.Item{
		{Key: &metadata.Key{Name: "app", AccessKey: "AKapp", Secret: "secret-of-app", MayCreate: true, Created: at}},
		{Bucket: &metadata.Bucket{
			Name: "photos", ID: 3, Owner: "app", Grants: map[string]rights.Right{"ann": rights.Read, "bob": rights.Write, "eve": rights.Own}, Created: at, Region: "eu", ACL: rights.PublicRead,
			CORS: []s3rules.CORSRule{{ID: "web", Origins: []string{"*"}, Methods: []string{"GET"}, Headers: []string{"a"}, ExposeHeaders: []string{"ETag"}, MaxAgeSeconds: new(0)}},
			Tags: pairs("team", "a"), Usage: metadata.Usage{Objects: 3, Bytes: 12, Uploads: 1},
		}},
		{Blobs: [][]metadata.Blob{{b}}, Object: &metadata.Object{
			Key: "a\nb", Size: 3, ETag: "01000000000000000000000000000000", Checksum: crc, Modified: at.Add(1), Owner: "app", Parts: []metadata.Part{{Size: 3, MD5: sum, Checksum: crc}},
			Meta: metadata.Meta{Headers: pairs("Content-Type", "text/plain"), User: pairs("by", "\xff"), Tags: pairs("a", "b"), ACL: rights.PublicRead},
		}},
		{Blobs: [][]metadata.Blob{nil}, Object: &metadata.Object{Key: "empty", ETag: "other", Modified: at, Parts: []metadata.Part{{MD5: sum}}}},
		{Blobs: [][]metadata.Blob{{b, b}, {b}}, Object: &metadata.Object{
			Key: "large", Size: 9, ETag: "02000000000000000000000000000000-2", Checksum: metadata.Checksum{Algorithm: "CRC32", Composite: true, Sum: crc.Sum}, Modified: at,
			PartCount: 2, Parts: []metadata.Part{{Number: 2, Size: 6, MD5: sum, Checksum: crc}, {Number: 7, Size: 3, MD5: sum}},
		}},
		// Format 3 has added the fields below.
		{Key: &metadata.Key{Name: "limited", Created: at, RequestLimit: 5, Disabled: true, AllBuckets: rights.Read, BucketLimit: 6, Trust: []metadata.TrustRule{
			{Issuer: "https://id.example.org", Audience: "weedd", Claims: []metadata.Pair{{Name: "sub", Value: "ci"}}},
		}}},
		{Bucket: &metadata.Bucket{
			Name: "vault", ID: 4, Created: at, Usage: metadata.Usage{Bytes: 3, OldVersions: 1, DeleteMarkers: 2}, Versioning: metadata.VersioningEnabled,
			Lock: &metadata.BucketLock{Mode: metadata.Governance, Days: 1, Years: 2}, Quota: metadata.Quota{Bytes: 3, Objects: 4}, Policy: "{ }", Ownership: rights.BucketOwnerEnforced,
			PublicAccess: &rights.PublicAccessBlock{BlockPublicACLs: true, IgnorePublicACLs: true, BlockPublicPolicy: true, RestrictPublicBuckets: true},
			Website:      metadata.Website{Index: "index.html", Error: "404.html"},
			Encryption:   metadata.BucketEncryption{Algorithm: metadata.AES256, BucketKey: true, Blocked: "SSE-C"},
			Replica:      metadata.ReplicaRole{Key: "first-site", Source: "store", Promoted: time.Unix(1700000000, 0).UTC()},
			Lifecycle: []s3rules.LifecycleRule{{
				ID: "all", Disabled: true, Prefix: "a", Tags: pairs("a", "b"), LargerThan: new(int64(0)), SmallerThan: new(int64(9)), WithoutFilter: true,
				ExpireDays: 1, ExpireDate: at, ExpireMarkers: true, OldVersionDays: 2, KeptOldVersions: 3, AbortUploadsAfter: 4,
				Spelling: s3rules.RuleSpelling{EmptyFilter: true, EmptyPrefix: true, NeedlessAnd: true, KeepsMarkers: true, MinimumByClass: true},
			}},
		}},
		{Object: &metadata.Object{Key: "a", Modified: at, Version: "02", DeleteMarker: true}},
		{Blobs: [][]metadata.Blob{{b}}, Object: &metadata.Object{
			Key: "a", Size: 3, ETag: "01000000000000000000000000000000", Modified: at, Parts: []metadata.Part{{Size: 3, MD5: sum}}, Version: metadata.NullVersion, Place: "01", Replaced: at.Add(1),
			Meta: metadata.Meta{Lock: metadata.Lock{Retention: metadata.Retention{Mode: metadata.Compliance, Until: at.Add(2)}, LegalHold: new(false)}},
		}},
		{Blobs: [][]metadata.Blob{{{ID: b.ID, Size: 3, Seal: seal.Stamp{Key: seal.KeyID{1}, Salt: seal.Salt{2}}}}}, Object: &metadata.Object{
			Key: "sealed", Size: 3, ETag: "01000000000000000000000000000000", Modified: at, Parts: []metadata.Part{{Size: 3, MD5: sum}},
		}},
		{Bucket: &metadata.Bucket{Name: "without-defaults", Created: at, Lock: &metadata.BucketLock{}, PublicAccess: &rights.PublicAccessBlock{}}},
		{Mark: new(metadata.BucketMark("photos"))},
		{Target: &metadata.Target{
			Name: "site", Kind: metadata.Mirror, URL: "https://example.org", CA: "PEM", AccessKey: "AK", Secret: "hush", Sealed: "box", Form: metadata.MinIOForm, Bearer: true,
			Bucket: metadata.BucketRef{Name: "photos"}, RemoteBucket: "copy", Region: "eu", VirtualHost: true, Deletes: true, BacklogLimit: 7,
			Buckets: []string{"inbox"}, Exact: true, OverlapUntil: at,
		}},
		{Bucket: &metadata.Bucket{Name: "inbox", Created: at, Notifications: []metadata.NotificationRule{{
			ID: "new", Target: "hook", Events: []string{"s3:ObjectCreated:*"}, Prefix: "a b", Suffix: "\xff", Element: "Queue", ARN: "arn:weedd:sqs:::hook", Filter: pairs("prefix", "a+b"),
		}}}},
		// Format 5 has added this kind of line.
		{Policies: []metadata.KeyPolicy{{Name: "own", Text: "{ }"}}, Key: &metadata.Key{
			Name: "user", AccessKey: "AK1", Secret: "one", Created: at, Admin: true, Path: "/a/", Tags: pairs("a", "b"), Hidden: true, Inactive: true,
			Further:  []metadata.AccessKey{{ID: "AK2", Secret: "two", Sealed: "box", Inactive: true, Created: at}},
			Policies: metadata.PolicyBrief{Names: []string{"own"}},
		}},
		{Key: &metadata.Key{Name: "creator", Created: at, OwnerlessBuckets: true}},
		// Format 6 has added these kinds.
		{NamedPolicy: &metadata.NamedPolicy{
			Name: "p", Text: "{ }", Original: "{}", Path: "/a/", Description: "d", Tags: pairs("a", "b"), Imported: metadata.Imported{Source: "s", Name: "n", Digest: "01"}, Created: at,
		}},
		{Group: &metadata.Group{
			Name: "g", Attached: []string{"p"}, Policies: []metadata.KeyPolicy{{Name: "own", Text: "{ }"}}, Disabled: true, Path: "/a/",
			Imported: metadata.Imported{Source: "s", Name: "n", Digest: "01"}, Created: at,
		}},
		{Key: &metadata.Key{Name: "member", Created: at, Attached: []string{"p"}, Groups: []string{"g"}}},
		{Key: &metadata.Key{Name: "lender", Created: at, Further: []metadata.AccessKey{{
			ID: "AK3", Created: at, Terms: metadata.Terms{Expires: at, Policy: "{ }", Original: "{}", ServiceAccount: true, Title: "t", Description: "d"},
		}}}},
		{Blobs: [][]metadata.Blob{{b}}, Object: &metadata.Object{
			Key: "secret", Size: 3, ETag: "01000000000000000000000000000000", Modified: at, KeyCheck: stamp.Check, Parts: []metadata.Part{{Size: 3, MD5: sum, Customer: stamp}},
		}},
		{Blobs: [][]metadata.Blob{{b}}, Object: &metadata.Object{
			Key: "secret in parts", Size: 3, ETag: "1-1", Modified: at, KeyCheck: stamp.Check, PartCount: 1, Parts: []metadata.Part{{Number: 1, Size: 3, MD5: sum, Customer: stamp}},
		}},
	}
}

func decodeAll(text string) (items []metadata.Item, err error) {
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
	if saved := encodeTarget(&metadata.Target{CA: file}).CA; string(saved) != authority {
		t.Errorf("saved %q", saved)
	}
	if item, err := decodeTarget(&targetLine{CA: text(file)}); err != nil || item.Target.CA != authority {
		t.Errorf("restored %+v, %v", item, err)
	}
}

// A field that the metadata gets must reach the backup, or be listed as one that a restore makes anew.
func TestTheFormatKnowsEveryFieldOfTheMetadata(t *testing.T) {
	for value, want := range map[any]int{
		(*metadata.NamedPolicy)(nil): 14, (*metadata.Group)(nil): 9, // a restore numbers the version of a policy anew, and brings no draft
		(*metadata.Item)(nil): 9, (*metadata.Key)(nil): 24, (*metadata.AccessKey)(nil): 7, (*metadata.Bucket)(nil): 30, (*s3rules.CORSRule)(nil): 6, (*metadata.Target)(nil): 22, (*metadata.NotificationRule)(nil): 8,
		(*metadata.Object)(nil): 17, (*metadata.Meta)(nil): 5, (*metadata.Part)(nil): 8, (*metadata.Lock)(nil): 2, (*s3rules.LifecycleRule)(nil): 14,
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
	for saved, want := range map[metadata.ImportMark]metadata.ImportMark{
		{}:                               {},
		{Source: source}:                 {Source: source, AddsOnly: true},
		{Source: source, Aborting: true}: {Source: source, AddsOnly: true},
		{Source: source, Finished: time.Unix(1, 0)}: {},
	} {
		line := encodeBucket(&metadata.Bucket{Name: "photos", Import: saved})
		if item, err := new(MetadataDecoder).beginBucket(&line); err != nil || item.Bucket.Import != want {
			t.Errorf("%+v returns as %+v, %v", saved, item.Bucket.Import, err)
		}
	}
}
