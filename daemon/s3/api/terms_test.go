package api

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"weedd/daemon/s3/access/signature"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
)

// withTerms gives a key a further access key.
func (l *lab) withTerms(keyName string, terms metadata.Terms) client {
	l.t.Helper()
	a := metadata.NewAccessKey()
	a.Terms = terms
	l.command(metadata.Command{AddAccessKey: &metadata.AddAccessKey{Key: keyName, AccessKey: a}})
	return client{l, signature.Signer{AccessKey: a.ID, Secret: a.Secret}}
}

// Rule N26.
func TestAnAccessKeyEndsWithItsSessionsAndItsURLs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, end := newLab(t), time.Now().Add(20*time.Minute).UTC()
		ann := l.withTerms("ann", metadata.Terms{Expires: end})
		begun := ann.call("AssumeRole", "DurationSeconds=3600").is(200, "<Expiration>"+end.Format("2006-01-02T15:04:05"))
		session, link := l.sessionOf(begun), l.anonymous.request("GET /bucket", "")
		ann.signer.Presign(link, time.Now(), time.Hour)

		time.Sleep(time.Until(end) - time.Second)
		ann.send("GET /bucket", "").is(200)
		session.send("GET /bucket", "").is(200)
		l.anonymous.send("GET "+link.URL.String(), "").is(200)

		time.Sleep(time.Second)
		ann.send("GET /bucket", "").fails(s3error.InvalidAccessKeyID, "has expired")
		ann.call("AssumeRole").is(403, "has expired")
		session.send("GET /bucket", "").fails(s3error.ExpiredToken)
		l.anonymous.send("GET "+link.URL.String(), "").fails(s3error.InvalidAccessKeyID, "has expired")
		ann.signer.Secret = "wrong"
		ann.send("GET /bucket", "").fails(s3error.SignatureDoesNotMatch)
		l.ann.send("GET /bucket", "").is(200)
	})
}

// rclone tries to create its bucket, and goes on only after this answer.
func TestANarrowedAccessKeyIsToldThatABucketForItsUploadsIsItsOwn(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.withTerms("ann", metadata.Terms{Policy: `{"Statement": ` + allow("PutObject", "bucket/ann/*") + `}`}).send("PUT /bucket", "").fails(s3error.BucketAlreadyOwnedByYou)
	l.withTerms("ann", metadata.Terms{Policy: `{"Statement": ` + allow("GetObject", "bucket/*") + `}`}).send("PUT /bucket", "").fails(s3error.AccessDenied)
}

func TestANarrowedAccessKeySeesItsBucketsAndBeginsNoSession(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.ann.send("PUT /other", "").is(200)
	ann := l.withTerms("ann", metadata.Terms{Policy: `{"Statement": ` + allow("ListBucket", "bucket") + `}`})
	ann.send("GET /", "").is(200, "<Name>bucket<").lacks("other")
	ann.send("GET /bucket", "").is(200)
	ann.send("GET /other", "").fails(s3error.AccessDenied, "policy of this access key")
	ann.send("PUT /third", "").fails(s3error.AccessDenied)
	ann.send("DELETE /bucket?policy", "").fails(s3error.AccessDenied)
	ann.call("AssumeRole").is(403, "cannot begin a session")
}

// Rule N25.
func TestAnAccessKeyWithTermsIsNoAdmin(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.adminKey().iam("ListUsers").is(200)
	for _, terms := range []metadata.Terms{{ServiceAccount: true}, {Expires: time.Now().Add(time.Hour)}, {Policy: `{"Statement": ` + allow("*", "*") + `}`}} {
		c := l.withTerms("root", terms)
		c.iam("CreateAccessKey").is(403, "never an admin")
		c.mc("GET list-users", "").is(403, "never an admin")
		signer, err := l.metadata.Ask(t.Context(), metadata.Query{Secret: &c.signer.AccessKey})
		if err != nil || signer.Key.Admin { // the console's sign-in goes by that
			t.Errorf("%+v is an admin: %v", terms, err)
		}
	}
}

func TestAPolicyCanDemandThatNothingIsOverwritten(t *testing.T) {
	t.Parallel()
	for _, statements := range [][]string{
		{strings.Replace(allow("PutObject", "bucket/*"), "}", `, "Condition": {"Null": {"s3:if-none-match": "false"}}}`, 1)},
		{allow("*", "bucket/*"), `{"Effect": "Deny", "Action": "s3:PutObject", "Resource": "*",
			"Condition": {"Null": {"s3:if-none-match": "true"}, "Bool": {"s3:ObjectCreationOperation": "true"}}}`},
	} {
		l := newLab(t)
		l.givePolicy("bob", append(statements, allow("GetObject", "bucket/*"))...)
		l.bob.send("PUT /bucket/k", "a").fails(s3error.AccessDenied)
		l.bob.send("PUT /bucket/k", "a", "If-None-Match: *").is(200)
		l.bob.send("PUT /bucket/k", "b", "If-None-Match: *").fails(s3error.PreconditionFailed)
		if r := l.bob.send("PUT /bucket/k", "b", `If-None-Match: "other"`); r.Code == 200 {
			t.Error("a condition on another ETag has passed for *")
		}
		l.bob.send("PUT /bucket/k", "", "X-Amz-Copy-Source: bucket/k", "X-Amz-Metadata-Directive: REPLACE").fails(s3error.AccessDenied)

		upload := "/bucket/large?uploadId=" + l.bob.send("POST /bucket/large?uploads", "").is(200).texts("UploadId")[0]
		etag := etagIn(l.bob.send("PUT "+upload+"&partNumber=1", "part").is(200).Header())
		parts := "<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>" + etag + "</ETag></Part></CompleteMultipartUpload>"
		l.bob.send("POST "+upload, parts).fails(s3error.AccessDenied)
		l.bob.send("POST "+upload, parts, "If-None-Match: *").is(200)
	}
}

func TestAPolicyCanBoundARetentionAndNameAKey(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.ann.send("PUT /vault", "", "X-Amz-Bucket-Object-Lock-Enabled: true").is(200)
	l.ann.send("PUT /vault?policy", `{"Statement": [{"Effect": "Allow", "Principal": "*", "Action": "s3:*", "Resource": "arn:aws:s3:::vault/*",
		"Condition": {"StringEquals": {"aws:userid": "bob"}}}, {"Effect": "Deny", "Principal": "*", "Action": "s3:PutObjectRetention", "Resource": "arn:aws:s3:::vault/*",
		"Condition": {"NumericGreaterThan": {"s3:object-lock-remaining-retention-days": 10}}}]}`).is(204)
	l.anonymous.send("PUT /vault/k", "").fails(s3error.AccessDenied)
	for hours, status := range map[time.Duration]int{239: 200, 241: 403} {
		until := time.Now().Add(hours * time.Hour).UTC().Format(time.RFC3339)
		l.bob.send("PUT /vault/k", "", "X-Amz-Object-Lock-Mode: COMPLIANCE", "X-Amz-Object-Lock-Retain-Until-Date: "+until).is(status)
		l.bob.send("PUT /vault/plain", "").is(200)
		l.bob.send("PUT /vault/plain?retention", "<Retention><Mode>COMPLIANCE</Mode><RetainUntilDate>"+until+"</RetainUntilDate></Retention>").is(status)
	}
}

func TestTheRootOfAnAccountIsRefusedWithWhatToWrite(t *testing.T) {
	t.Parallel()
	const root = `{"Statement": {"Effect": "Allow", "Principal": {"AWS": "arn:aws:iam::000000000000:root"}, "Action": "s3:*", "Resource": "arn:aws:s3:::bucket/*"}}`
	newLab(t).ann.send("PUT /bucket?policy", root).fails(s3error.MalformedPolicy, "in place of 000000000000 name each key")
}
