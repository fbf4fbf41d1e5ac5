package api

import (
	"strings"
	"testing"

	"weedd/daemon/s3/api/buckets"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/api/s3rules"
	"weedd/daemon/s3/metadata"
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

func TestWhichPagesMayUseABucketWithoutRules(t *testing.T) {
	t.Parallel()
	const page = "https://app.example.org"
	const from = "Origin: " + page
	named, others := []string{"https://*.example.org"}, []string{"https://other.test"}
	marked := metadata.UpdateBucket{LikeMinIO: new(true)}
	restricted := metadata.UpdateBucket{LikeMinIO: new(true), NamedOriginsOnly: new(true)}
	ruled := metadata.UpdateBucket{LikeMinIO: new(true), CORS: &[]s3rules.CORSRule{{Origins: others, Methods: []string{"GET"}}}}
	for name, c := range map[string]struct {
		store            buckets.StoreOrigins
		bucket           metadata.UpdateBucket
		signed, unsigned bool
	}{
		"by default":                   {},
		"like MinIO":                   {bucket: marked, signed: true},
		"a new server":                 {store: buckets.StoreOrigins{MinIOForAll: true}, signed: true},
		"the variable names it":        {store: buckets.StoreOrigins{MinIO: named}, bucket: marked, signed: true, unsigned: true},
		"the variable names others":    {store: buckets.StoreOrigins{MinIO: others, MinIOForAll: true}, bucket: marked},
		"the variable in an old store": {store: buckets.StoreOrigins{MinIO: named}},
		"the setting names it":         {store: buckets.StoreOrigins{Configured: named}, signed: true, unsigned: true},
		"the setting admits everybody": {store: buckets.StoreOrigins{Configured: []string{"https://*"}}, signed: true},
		"rules replace all":            {store: buckets.StoreOrigins{Configured: named}, bucket: ruled},
		"a restricted source":          {store: buckets.StoreOrigins{MinIOForAll: true}, bucket: restricted},
		"restricted, and named":        {store: buckets.StoreOrigins{MinIO: named}, bucket: restricted, signed: true, unsigned: true},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLab(t, func(o *Options) { o.Origins = c.store })
			l.updateBucket(c.bucket)
			allows := func(is bool, r reply) {
				t.Helper()
				r.has("Access-Control-Allow-Origin: "+map[bool]string{true: page}[is], "Access-Control-Allow-Credentials: ")
			}
			const put = "Access-Control-Request-Method: PUT"
			allows(c.signed, l.anonymous.send("OPTIONS /bucket/k", "", from, put, "Access-Control-Request-Headers: x-amz-date,Authorization"))
			allows(c.signed, l.anonymous.send("OPTIONS /bucket/k?X-Amz-Signature=0", "", from, put))
			allows(c.signed, l.anonymous.send("OPTIONS /bucket", "", from, "Access-Control-Request-Method: POST"))
			allows(c.signed, l.ann.send("PUT /bucket/k", "", from).is(200))
			allows(c.signed, l.ann.send("GET /bucket/missing", "", from).is(404))
			allows(c.signed, l.ann.postFields("", nil, from).is(204))
			allows(c.unsigned, l.anonymous.send("OPTIONS /bucket/k", "", from, put))
			allows(c.unsigned, l.anonymous.send("GET /bucket/k", "", from))
		})
	}
}

func TestAPageCannotWriteUnsignedAfterThePreflightOfASignedRequest(t *testing.T) {
	t.Parallel()
	const from = "Origin: https://stranger.test"
	l := newLab(t).likeMinIO(true)
	l.ann.send("PUT /bucket?policy", `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":"*","Action":"s3:*Object","Resource":"arn:aws:s3:::bucket/*"}]}`).is(204)
	l.anonymous.send("PUT /bucket/k", "", "Origin: http://localhost:9000").is(200)
	l.anonymous.send("DELETE /bucket/k", "", from, "Authorization: ").fails(s3error.AccessDenied, "s3.cors_origins")
	l.anonymous.postFields("", map[string]string{"key": "k"}, from).fails(s3error.AccessDenied, "s3.cors_origins")
	l.anonymous.send("GET /bucket/k", "", from, "Authorization: ").is(200).has("Access-Control-Allow-Origin: ")
}
