package api

import (
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/data/checksum"
)

func TestWrongSignatureShowsWhatWasSigned(t *testing.T) {
	l := newLab(t)
	r := l.ann.request("GET /bucket/a", "")
	r.Host = "proxy:9000"
	l.serve(r).fails(s3error.SignatureDoesNotMatch, "<CanonicalRequest>GET", "host:proxy:9000", "<StringToSign>AWS4-HMAC-SHA256")
}

func TestURLIsValidForAWeekAtMost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const week = 7 * 24 * time.Hour
		l := newLab(t)
		use := func(age, lifetime time.Duration) reply {
			r := l.anonymous.request("GET /bucket", "")
			l.ann.signer.Presign(r, time.Now().Add(-age), lifetime)
			return l.serve(r)
		}
		use(week-time.Second, week).is(200)
		use(week, week).fails(s3error.AccessDenied, "expired")
		use(0, week+time.Second).fails(s3error.AccessDenied, "a week")
	})
}

func TestUploadWithAWrongLengthOrChecksumMakesNoObject(t *testing.T) {
	l := newLab(t)
	for _, algorithm := range checksum.Algorithms() {
		ofNothing := checksum.Format(algorithm.New().Sum(nil), 0)
		l.ann.send("PUT /bucket/a", "data", algorithm.Header()+": "+ofNothing).fails(s3error.BadDigest)
	}
	for _, length := range []int64{3, 5} {
		r := l.ann.request("PUT /bucket/a", "data")
		r.ContentLength = length
		l.serve(r).fails(s3error.IncompleteBody)
	}
	l.ann.send("GET /bucket/a", "").fails(s3error.NoSuchKey)
}

// These are the risks that the manual states.
func TestWhatVersion2DoesNotCover(t *testing.T) {
	l := newLab(t)
	put := l.ann.url2(http.MethodPut, "/bucket/private")
	l.anonymous.send("PUT "+strings.Replace(put, "localhost", "elsewhere", 1), "any body").is(200)

	list := l.ann.url2(http.MethodGet, "/bucket?prefix=public")
	l.anonymous.send("GET "+list, "").is(200).lacks("private")
	l.anonymous.send("GET "+strings.Replace(list, "prefix=public", "prefix=", 1), "").is(200, "private")

	status := l.ann.url2(http.MethodGet, "/bucket?policyStatus")
	l.anonymous.send("GET "+status, "").fails(s3error.InvalidRequest)
	l.anonymous.send("GET "+strings.Replace(status, "policyStatus=", "", 1), "").is(200, "private")
}
