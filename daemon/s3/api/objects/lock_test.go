package objects_test

import (
	"testing"
	"time"
)

// Fake time begins in 2000.
const (
	in2001 = "2001-01-01T00:00:00.000Z"
	in2002 = "2002-01-01T00:00:00.000Z"

	bypass   = "X-Amz-Bypass-Governance-Retention: true"
	withLock = "X-Amz-Bucket-Object-Lock-Enabled: True"
	holdOn   = "X-Amz-Object-Lock-Legal-Hold: ON"
	noHold   = "X-Amz-Object-Lock-Legal-Hold: "
)

func modeIs(mode string) string { return "X-Amz-Object-Lock-Mode: " + mode }

func untilIs(date string) string { return "X-Amz-Object-Lock-Retain-Until-Date: " + date }

func lockDocument(retention string) string {
	if retention != "" {
		retention = "<Rule><DefaultRetention>" + retention + "</DefaultRetention></Rule>"
	}
	return "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled>" + retention + "</ObjectLockConfiguration>"
}

func retention(mode, date string) string {
	return "<Retention><Mode>" + mode + "</Mode><RetainUntilDate>" + date + "</RetainUntilDate></Retention>"
}

func legalHold(status string) string { return "<LegalHold><Status>" + status + "</Status></LegalHold>" }

func (f *fixture) enableLock() {
	f.t.Helper()
	f.setVersioning("Enabled")
	f.send("PUT /photos?object-lock", lockDocument("")).want(200)
}

func TestABucketWithoutObjectLockRefusesEveryLock(t *testing.T) {
	inFixture(t, func(t *testing.T, f *fixture) {
		f.send("PUT /photos/a", "x").want(200)
		f.send("GET /photos?object-lock", "").wantError(404, "ObjectLockConfigurationNotFoundError")
		f.send("PUT /photos?object-lock", lockDocument("")).wantError(409, "InvalidBucketState")
		f.send("PUT /photos", "", withLock).wantError(409, "BucketAlreadyOwnedByYou")
		for _, got := range []response{
			f.send("PUT /photos/b", "x", holdOn),
			f.send("PUT /photos/b", "", fromA, modeIs("COMPLIANCE"), untilIs(in2001)),
			f.send("PUT /photos/a", "", fromA, "X-Amz-Metadata-Directive: REPLACE", holdOn),
			f.send("POST /photos/b?uploads", "", holdOn),
			f.postForm(f.signedFields("key", "b", "x-amz-object-lock-legal-hold", "ON"), "x"),
			f.send("PUT /photos/a?retention", retention("GOVERNANCE", in2001)),
			f.send("PUT /photos/a?legal-hold", legalHold("ON")),
			f.send("GET /photos/a?retention", ""),
			f.send("GET /photos/a?legal-hold", ""),
		} {
			got.wantError(400, "InvalidRequest")
		}
		f.wantBlobs(1)
	})
}

func TestABucketGivesNewVersionsItsDefaultRetention(t *testing.T) {
	inFixture(t, func(t *testing.T, f *fixture) {
		f.send("PUT /vault", "", withLock).want(200)
		f.send("PUT /vault", "", withLock).want(200)
		f.send("GET /vault?versioning", "").wantElements("Status", "Enabled")
		f.send("PUT /vault?versioning", versioningDocument("<Status>Suspended</Status>")).wantError(409, "InvalidBucketState")
		f.send("GET /vault?object-lock", "").wantElements("ObjectLockEnabled", "Enabled").wantElements("Rule", "")

		const oneYear = "<Mode>COMPLIANCE</Mode><Years>1</Years>"
		f.stranger.send("PUT /vault?object-lock", lockDocument(oneYear)).wantError(403, "AccessDenied")
		f.send("PUT /vault?object-lock", lockDocument(oneYear)).want(200)
		f.send("GET /vault?object-lock", "").wantElements("DefaultRetention", oneYear)
		time.Sleep(500 * time.Microsecond)
		f.send("PUT /vault/a", "x").want(200)
		f.send("HEAD /vault/a", "").want(200, modeIs("COMPLIANCE"), untilIs(in2001), noHold)
		f.send("PUT /vault/a?retention", f.send("GET /vault/a?retention", "").body).want(200) // what was read shortens nothing

		f.send("PUT /vault?object-lock", lockDocument("")).want(200)
		f.send("PUT /vault/b", "x").want(200)
		f.send("GET /vault/b?retention", "").wantError(404, "NoSuchObjectLockConfiguration")
		f.send("GET /vault/b?legal-hold", "").wantError(404, "NoSuchObjectLockConfiguration")
	})
}

func TestEveryKindOfUploadBringsItsLock(t *testing.T) {
	inFixture(t, func(t *testing.T, f *fixture) {
		f.enableLock()
		lock := []string{modeIs("GOVERNANCE"), untilIs(in2001), holdOn}
		f.send("PUT /photos/a", "x", append(lock, "X-Amz-Acl: public-read")...).want(200)
		f.send("PUT /photos/copied", "", append(lock, fromA)...).want(200)
		f.postForm(f.signedFields("key", "posted", "x-amz-object-lock-mode", "GOVERNANCE", "x-amz-object-lock-retain-until-date", "2001-01-01T01:00:00+01:00",
			"x-amz-object-lock-legal-hold", "ON"), "x").want(204)
		upload := f.createUpload("parts", lock...)
		f.send("PUT "+upload+"&partNumber=1", "x").want(200)
		f.send("POST "+upload, completion("x")).want(200)
		for _, key := range []string{"a", "copied", "posted", "parts"} {
			f.send("GET /photos/"+key, "").want(200, lock...)
		}

		none := []string{modeIs(""), untilIs(""), noHold}
		f.anonymous.send("GET /photos/a", "").want(200, none...)
		f.stranger.send("GET /photos/a", "").want(200, none...)
		f.stranger.send("GET /photos/a?retention", "").wantError(403, "AccessDenied")
		f.stranger.send("GET /photos/a?legal-hold", "").wantError(403, "AccessDenied")
		f.send("PUT /photos/b", "", fromA).want(200)
		f.send("HEAD /photos/b", "").want(200, none...)

		for _, wrong := range [][]string{
			{modeIs("GOVERNANCE")}, {untilIs(in2001)}, {modeIs("governance"), untilIs(in2001)}, {modeIs("GOVERNANCE"), untilIs("1999-01-01T00:00:00Z")},
			{modeIs("GOVERNANCE"), modeIs("COMPLIANCE"), untilIs(in2001)}, {noHold + "on"},
		} {
			f.send("PUT /photos/wrong", "x", wrong...).wantError(400, "InvalidArgument")
		}
	})
}

func TestOnlyGovernanceYieldsToTheHeaderThatBypassesIt(t *testing.T) {
	inFixture(t, func(t *testing.T, f *fixture) {
		f.enableLock()
		id := f.send("PUT /photos/a", "x").version()
		a := "/photos/a?versionId=" + id
		f.send("DELETE /photos/a", "").want(204, isMarker)

		f.send("PUT "+a+"&retention", retention("GOVERNANCE", in2002)).want(200, versionIs(id))
		f.send("PUT "+a+"&retention", retention("GOVERNANCE", in2001)).wantError(403, "AccessDenied")
		f.send("PUT "+a+"&retention", "<Retention/>").wantError(403, "AccessDenied")
		f.send("DELETE "+a, "", "X-Amz-Bypass-Governance-Retention: false").wantError(403, "AccessDenied")
		f.send("POST /photos?delete", deleteDocument("a", id)).wantElements("Code", "AccessDenied").wantElements("VersionId", id)
		f.send("PUT "+a+"&retention", "<Retention/>", bypass).want(200)
		f.send("GET "+a+"&retention", "").wantError(404, "NoSuchObjectLockConfiguration")

		f.send("PUT "+a+"&retention", retention("COMPLIANCE", in2001)).want(200)
		f.send("GET "+a+"&retention", "").wantElements("Mode", "COMPLIANCE").wantElements("RetainUntilDate", in2001)
		f.send("DELETE "+a, "", bypass).wantError(403, "AccessDenied")
		f.send("PUT "+a+"&legal-hold", legalHold("ON")).want(200)
		f.metadata.Advance(2 * 365 * 24 * time.Hour)
		f.send("DELETE "+a, "", bypass).wantError(403, "AccessDenied")
		f.send("PUT "+a+"&legal-hold", legalHold("OFF")).want(200)
		f.send("GET "+a+"&legal-hold", "").wantElements("Status", "OFF")
		f.send("DELETE "+a, "").want(204)

		governed := []string{modeIs("GOVERNANCE"), untilIs("2003-01-01T00:00:00Z")}
		f.send("DELETE /photos/b?versionId="+f.send("PUT /photos/b", "x", governed...).version(), "", bypass).want(204)
		f.send("POST /photos?delete", deleteDocument("b", f.send("PUT /photos/b", "x", governed...).version()), bypass).want(200)
		f.send("GET /photos?versions&prefix=b", "").want(200).wantElements("Key", "")
	})
}
