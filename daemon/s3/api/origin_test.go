package api

import (
	"strings"
	"testing"

	"weedd/daemon/s3/api/s3error"
)

func TestResponsesWithoutAnOriginVaryByIt(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.ann.send("PUT /bucket/k", "bytes").is(200)
	l.ann.send("GET /bucket/k", "").is(200).has("Vary: Origin")
	l.ann.send("GET /bucket/k", "", "If-None-Match: *").is(304).has("Vary: Origin")
	l.ann.send("HEAD /bucket/none", "").is(404).has("Vary: Origin")
}

func TestAnOriginThatNoBrowserSendsGetsAWarning(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	for _, origin := range []string{"https://other.example.org", "https://app.example.org/upload"} {
		rule := "<CORSRule><AllowedMethod>PUT</AllowedMethod><AllowedOrigin>" + origin + "</AllowedOrigin></CORSRule>"
		l.ann.send("PUT /bucket?cors", "<CORSConfiguration>"+rule+"</CORSConfiguration>").is(200)
		l.ann.send("GET /bucket?cors", "").is(200, rule)
		refusal := l.anonymous.send("OPTIONS /bucket/k", "", "Origin: https://app.example.org", "Access-Control-Request-Method: PUT")
		refusal.fails(s3error.AccessForbidden).lacks(origin)
		hinted, logged := strings.Contains(refusal.Body.String(), "without a path"), strings.Contains(l.log.String(), "origin="+origin)
		if odd := strings.HasSuffix(origin, "/upload"); hinted != odd || logged != odd {
			t.Errorf("%s: hinted %t, logged %t", origin, hinted, logged)
		}
	}
}
