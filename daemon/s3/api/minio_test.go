package api

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
)

var listingsWithMetadata = []string{"GET /bucket?metadata=true", "GET /bucket?list-type=2&metadata=true", "GET /bucket?versions&metadata=true"}

const enableVersioning = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"

func allow(actions, resource string) string {
	return fmt.Sprintf(`{"Effect": "Allow", "Action": ["s3:%s"], "Resource": "arn:aws:s3:::%s"}`, strings.ReplaceAll(actions, " ", `", "s3:`), resource)
}

func TestAListingHasMetadataAsMinIOSpellsIt(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.ann.send("PUT /bucket/a", "", "X-Amz-Tagging: keep=yes&a%20b=c%2Bd", "X-Amz-Meta-my-color: <grün>", "Cache-Control: no-cache").is(200)
	const want = "<UserMetadata><cache-control>no-cache</cache-control><content-type>binary/octet-stream</content-type>" +
		"<X-Amz-Meta-My-Color>&lt;grün&gt;</X-Amz-Meta-My-Color></UserMetadata><UserTags>a+b=c%2Bd&amp;keep=yes</UserTags>"
	for _, listing := range listingsWithMetadata {
		l.ann.send(listing, "").is(200, want)
		l.ann.send(strings.Replace(listing, "true", "false", 1), "").is(200).lacks("User")
	}

	l.ann.send("PUT /bucket?versioning", enableVersioning).is(200)
	l.ann.send("PUT /bucket/a", "", "X-Amz-Tagging: keep=no").is(200)
	l.ann.send("GET /bucket?metadata=true", "").is(200, "keep=no").lacks("keep=yes")
	l.ann.send("DELETE /bucket/a", "").is(204)
	l.ann.send("GET /bucket?versions&metadata=true", "").is(200, want, "keep=no", "<DeleteMarker>")

	l.ann.send("PUT /bucket/odd", "", "X-Amz-Meta-a&b: c").is(200)
	l.ann.send("GET /bucket?metadata=true", "").fails(s3error.InvalidRequest, "odd")
}

// mc mirror --preserve lists so, and exits with 0 after a refusal.
func TestABucketLikeMinIOListsOnlyTheMetadataThatTheCallerMayRead(t *testing.T) {
	t.Parallel()
	l := newLab(t).likeMinIO(true)
	l.ann.send("PUT /bucket/a", "", "X-Amz-Tagging: keep=yes", "X-Amz-Meta-Color: blue").is(200)
	const request = "GET /bucket?list-type=2&metadata=true"
	list := allow("ListBucket", "bucket")
	l.givePolicy("bob", list)
	l.bob.send(request, "").is(200, "<Key>a<").lacks("keep=yes").lacks("blue")
	l.givePolicy("bob", list, allow("GetObject", "bucket/*"))
	l.bob.send(request, "").is(200, "blue").lacks("keep=yes")
	l.ann.send(request, "").is(200, "blue", "keep=yes")
}

// Rule N14.
func TestAListingWithMetadataIsCompleteOrRefused(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.ann.send("PUT /vault", "", "X-Amz-Bucket-Object-Lock-Enabled: true").is(200)
	for _, object := range [][]string{
		{"plain"}, {"tagged", "X-Amz-Tagging: a=b"}, {"held", "X-Amz-Object-Lock-Legal-Hold: ON"}, {"was-tagged", "X-Amz-Tagging: a=b"}, {"was-tagged"},
		{"retained", "X-Amz-Object-Lock-Mode: GOVERNANCE", "X-Amz-Object-Lock-Retain-Until-Date: 2100-01-01T00:00:00Z"},
	} {
		l.ann.send("PUT /vault/"+object[0], "", object[1:]...).is(200)
	}
	list := allow("ListBucket ListBucketVersions", "vault")
	for _, c := range []struct{ query, actions, text string }{
		{"prefix=plain", "GetObject", "<content-type>"},
		{"prefix=was-tagged", "GetObject", "<content-type>"},
		{"prefix=tagged", "GetObject GetObjectTagging", "a=b"},
		{"prefix=held", "GetObject GetObjectLegalHold", "<x-amz-object-lock-legal-hold>ON<"},
		{"prefix=retained", "GetObject GetObjectRetention", "<x-amz-object-lock-mode>GOVERNANCE<"},
		{"versions&prefix=was-tagged", "GetObject GetObjectVersion GetObjectVersionTagging", "a=b"},
	} {
		request := "GET /vault?metadata=true&" + c.query
		l.givePolicy("bob", list, allow(c.actions, "vault/*"))
		l.bob.send(request, "").is(200, c.text)
		for action := range strings.FieldsSeq(c.actions) {
			l.givePolicy("bob", list, allow("*", "vault/*"), strings.Replace(allow(action, "vault/*"), "Allow", "Deny", 1))
			l.bob.send(request, "").fails(s3error.AccessDenied, "incomplete", action).lacks(c.text)
		}
	}

	// Each object is decided by itself, with its tags.
	l.givePolicy("bob", allow("*", "*"), `{"Effect": "Deny", "Action": "s3:GetObject", "Resource": "*", "Condition": {"StringEquals": {"s3:ExistingObjectTag/a": "b"}}}`)
	l.bob.send("GET /vault?metadata=true&max-keys=3", "").is(200, "retained")
	l.bob.send("GET /vault?metadata=true", "").fails(s3error.AccessDenied, "tagged")
	l.bob.send("GET /vault", "").is(200, "tagged")
}

func TestAPageWithMuchUserMetadataEndsEarlyAndLosesNothing(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	for i := range 150 {
		l.ann.send(fmt.Sprintf("PUT /bucket/%03d", i), "", "Cache-Control: "+strings.Repeat("a", 8000)).is(200)
		l.ann.send(fmt.Sprintf("PUT /bucket/%03d/below", i), "").is(200)
	}
	for _, listing := range listingsWithMetadata {
		if size := l.ann.send(listing+"&delimiter=/", "").is(200, "<IsTruncated>true").Body.Len(); size > 1100<<10 {
			t.Errorf("%s has %d bytes", listing, size)
		}
	}
	for _, kind := range []string{"marker", "list-type=2&continuation-token", "versions&key-marker"} {
		got, want := listAll(l.ann, kind, "&delimiter=/&metadata=true"), listAll(l.ann, kind, "&delimiter=/")
		if len(got) != 300 || !slices.Equal(got, want) {
			t.Errorf("the listing %q has %d entries: %v", kind, len(got), got)
		}
	}
}

func TestTheUsageForMCIsThatOfTheBucketsThatTheCallerMayList(t *testing.T) {
	t.Parallel()
	const call = "GET /minio/admin/v3/datausageinfo?capacity=true"
	l := newLab(t)
	l.ann.send("PUT /bucket?versioning", enableVersioning).is(200)
	for _, request := range []string{"PUT /bucket/a", "PUT /bucket/a", "PUT /bucket/b", "PUT /bucket/c"} {
		l.ann.send(request, "12345").is(200)
	}
	l.ann.send("DELETE /bucket/c", "").is(204)
	const usage = `"bucket":{"size":20,"objectsCount":2,"versionsCount":4,"deleteMarkersCount":1}`
	l.ann.send(call, "").is(200, usage)
	l.anonymous.send(call, "").is(403, `"Code":"AccessDenied"`)
	forged := l.ann
	forged.signer.Secret = "wrong"
	forged.send(call, "").is(403, "SignatureDoesNotMatch")

	l.bob.send(call, "").is(200).lacks(`"bucket"`)
	l.givePolicy("bob", allow("ListAllMyBuckets GetBucketLocation", "*"))
	l.bob.send(call, "").is(200).lacks(`"bucket"`)
	l.givePolicy("bob", allow("GetObject", "other/*"))
	l.ann.send("PUT /bucket?policy", strings.Replace(policyOf("Allow ListBucket "), `"*"`, `{"AWS": "bob"}`, 1)).is(204)
	l.bob.send(call, "").is(200, usage)

	for i := range metadata.MaxPage {
		l.command(metadata.Command{Bucket: metadata.BucketRef{Name: fmt.Sprint("more-", i)}, CreateBucket: &metadata.CreateBucket{Owner: "ann"}})
	}
	l.ann.send(call, "").is(200, `"bucketsCount":1001`)
}

func TestACallForMinIOsAdminsIsRefusedWithAdviceAndStoresNothing(t *testing.T) {
	t.Parallel()
	const library = "User-Agent: MinIO (linux; amd64) madmin-go/3.0.70 mc/DEVELOPMENT"
	l := newLab(t)
	l.ann.send("PUT /minio", "").is(200)
	before := l.metadata.commands.Load()
	calls := map[string]string{
		"GET /minio/admin/v3/storageinfo":                 "weedd status",
		"PUT /minio/admin/v4/import-iam":                  "weedd s3 import",
		"PUT /minio/admin/v3/datausageinfo":               "weedd s3 bucket list",
		"GET /minio/admin/v3/idp/builtin/policy-entities": "weedd s3 policy list",
		"POST /minio/admin/v3/heal/bucket/a/b/c/d":        "weedd s3 check",
		"DELETE /minio/admin/v3/tier/WARM":                "weedd code",
		"POST /minio/kms/v1/key/create?key-id=a":          "weedd s3 encryption",
	}
	for _, call := range slices.Sorted(maps.Keys(calls)) {
		for _, c := range []client{l.ann, l.anonymous} {
			var refusal struct{ Code, Message string }
			err := json.Unmarshal(c.send(call, "{}").is(http.StatusNotImplemented).Body.Bytes(), &refusal)
			if err != nil || refusal.Code != "NotImplemented" || !strings.Contains(refusal.Message, calls[call]) {
				t.Errorf("%s: %+v (%v)", call, refusal, err)
			}
		}
	}
	l.ann.send("PUT /minio/admin/v3/of-a-later-release", "{}", library).is(501, "weedd s3 --help")
	if l.metadata.commands.Load() != before {
		t.Error("a call has changed the metadata")
	}
	for _, key := range []string{"/minio/admin", "/minio/admin/v3/notes.txt", "/minio/admin/v1/info", "http://bucket.example.org/minio/admin/v3/info", "http://minio.example.org/admin/v3/info"} {
		l.ann.send("PUT "+key, "an object").is(200)
		l.ann.send("GET "+key, "").is(200, "an object")
	}
}

func TestWhatOnlyMinIODoesIsNotTakenForSomethingElse(t *testing.T) {
	t.Parallel()
	const extract, purge = "X-Minio-Extract: true", "X-Minio-Force-Delete: true"
	l := newLab(t)
	for _, key := range []string{"a.zip", "folder/a", "empty/"} {
		l.ann.send("PUT /bucket/"+key, "").is(200)
	}
	for _, request := range [][]string{
		{"GET /bucket?list-type=2&prefix=a.zip/", extract}, {"GET /bucket/a.zip/inside", extract},
		{"DELETE /bucket/folder", purge}, {"DELETE /bucket/folder/", purge},
		{"PUT /bucket/a.tar", "X-Amz-Meta-Snowball-Auto-Extract: true"},
		{"GET /bucket?events=s3:ObjectCreated:*&suffix=.jpg"}, {"GET /?events=s3:ObjectCreated:*"}, {"GET /bucket?replication-metrics=2"},
	} {
		l.ann.send(request[0], "", request[1:]...).fails(s3error.NotImplemented)
	}
	l.ann.send("GET /bucket/a.zip?events=1", "", extract).is(200)
	l.ann.send("DELETE /bucket/a.zip", "", purge).is(204)
	l.ann.send("DELETE /bucket/empty/", "", purge).is(204)
	l.ann.send("PUT /bucket?versioning", enableVersioning).is(200)
	l.ann.send("DELETE /bucket/folder/a", "", purge).fails(s3error.NotImplemented, "mc rm")
	l.ann.send("GET /bucket?versions", "").is(200, "folder/a").lacks("DeleteMarker").lacks("a.zip").lacks("a.tar")
}

func TestTheCompletionDecidesTheConditionThatAnUploadHasBegunWith(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	first, second := l.ann.beginUpload("/bucket/k", "first", "If-None-Match: *"), l.ann.beginUpload("/bucket/k", "second", "If-None-Match: *")
	second().is(200)
	second().is(200)
	first().fails(s3error.PreconditionFailed)
	unchanged := "If-Match: " + etagIn(l.ann.send("GET /bucket/k", "").is(200, "second").Header())
	third, fourth := l.ann.beginUpload("/bucket/k", "third", unchanged), l.ann.beginUpload("/bucket/k", "fourth", unchanged)
	third().is(200)
	fourth().fails(s3error.PreconditionFailed)
	l.givePolicy("bob", allow("PutObject", "bucket/*"))
	l.bob.send("POST /bucket/k?uploads", "", unchanged).fails(s3error.AccessDenied)
}
