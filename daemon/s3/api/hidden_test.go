package api

import (
	"fmt"
	"strings"
	"testing"

	"weedd/daemon/s3/access/rights"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
)

// deniers gives bob a denial on "bucket" by each kind of policy, and returns the client that it holds for. The denial
// is the elements of a statement that follow its effect.
var deniers = map[string]func(l *lab, denial string) client{
	"its key": func(l *lab, denial string) client {
		l.givePolicy("bob", `{"Effect": "Allow", "Action": "s3:ListAllMyBuckets", "Resource": "*"}`, `{"Effect": "Deny", `+denial+`}`)
		return l.bob
	},
	"the bucket": func(l *lab, denial string) client {
		l.ann.send("PUT /bucket?policy", `{"Statement": {"Effect": "Deny", "Principal": {"AWS": "bob"}, `+denial+`}}`).is(204)
		return l.bob
	},
	"its session": func(l *lab, denial string) client {
		return l.bob.assume(`Policy={"Statement": [{"Effect": "Allow", "Action": "s3:*", "Resource": "*"}, {"Effect": "Deny", ` + denial + `}]}`)
	},
}

func (l *lab) grantBob(right rights.Right) {
	l.command(metadata.Command{Bucket: metadata.BucketRef{Name: "bucket"}, Grant: &metadata.Grant{Key: "bob", Right: right}})
}

const (
	previewOfAll = "POST /bucket?weedd-dry-run&at=2100-01-01"
	expiringAll  = `{"Rules": [{"Status": "Enabled", "Expiration": {"Days": 1}}]}`
)

func TestAPreviewOfRulesIsRefusedByAnyDenialOnListings(t *testing.T) {
	t.Parallel()
	for by, deny := range deniers {
		for _, c := range []struct {
			action, condition string
			refused           bool
		}{
			{"ListBucket", "", true},
			{"ListBucket", `"StringLike": {"s3:prefix": "secret/*"}`, true},
			{"ListBucketVersions", `"StringEquals": {"s3:prefix": ""}`, true},
			{"ListBucketMultipartUploads", `"StringEquals": {"s3:delimiter": ""}`, true},
			{"ListBucket", `"NumericGreaterThan": {"s3:max-keys": "0"}`, true},
			{"ListBucket*", `"StringLike": {"s3:prefix": "secret/*"}, "IpAddress": {"aws:SourceIp": "203.0.113.0/24"}`, false},
			{"DeleteBucket", "", false},
		} {
			t.Run(fmt.Sprint(by, c), func(t *testing.T) {
				l := newLab(t)
				l.putKeys("secret/plan")
				l.grantBob(rights.Own)
				bob := deny(l, fmt.Sprintf(`"Action": "s3:%s", "Resource": "arn:aws:s3:::bucket", "Condition": {%s}`, c.action, c.condition))
				if preview := bob.send(previewOfAll, expiringAll); c.refused {
					preview.fails(s3error.AccessDenied, c.action).lacks("plan")
				} else {
					preview.is(200, "secret/plan")
				}
			})
		}
	}
}

func TestNoAnswerNamesAnObjectThatListingsHide(t *testing.T) {
	t.Parallel()
	for by, deny := range deniers {
		t.Run(by, func(t *testing.T) {
			l := newLab(t)
			l.ann.send("PUT /bucket?versioning", "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>").is(200)
			l.putKeys("secret/plan")
			l.ann.send("POST /bucket/secret/plan?uploads", "").is(200)
			l.grantBob(rights.Own)
			bob := deny(l, `"Action": "s3:ListBucket*", "Resource": "arn:aws:s3:::bucket", "Condition": {"StringLike": {"s3:prefix": ["", "s*"]}}`)
			const rewind = "/bucket?weedd-rewind&at=2000-01-01T00:00:00Z"
			for _, request := range []string{"GET /bucket?max-keys=9", "GET /bucket?list-type=2", "GET /bucket?list-type=2&metadata=true", "GET /bucket?versions",
				"GET /bucket?uploads", "GET /bucket?weedd-archive", "GET " + rewind, "POST " + rewind} {
				for _, prefix := range []string{"", "&prefix=secret/"} {
					l.ann.send(request+prefix, "").is(200, "plan")
					bob.send(request+prefix, "").fails(s3error.AccessDenied).lacks("plan")
				}
			}
			bob.send(`GET /bucket?weedd-archive&names=%5B%22secret/%22%5D`, "").fails(s3error.AccessDenied).lacks("plan")
			bob.send(previewOfAll, expiringAll).fails(s3error.AccessDenied).lacks("plan")
			bob.send("DELETE /bucket", "").fails(s3error.BucketNotEmpty).lacks("plan")
		})
	}
}

func TestNoListHasABucketOnWhichTheCallerIsDeniedEverything(t *testing.T) {
	t.Parallel()
	const everything = `"Action": "s3:*", "Resource": ["arn:aws:s3:::bucket", "arn:aws:s3:::bucket/*"]`
	for by, deny := range deniers {
		for _, c := range []struct {
			right  rights.Right
			denial string
			shown  bool
		}{
			{rights.Write, everything, false},
			{rights.Own, everything, by == "the bucket"}, // an owner may replace that policy
			{rights.Write, everything + `, "Condition": {"StringNotLike": {"s3:prefix": "bob/*"}}`, true},
			{rights.Write, everything + `, "Condition": {"IpAddress": {"aws:SourceIp": "203.0.113.0/24"}}`, true},
			{rights.Write, `"Action": "s3:ListBucket", "Resource": "arn:aws:s3:::bucket"`, true},
		} {
			l := newLab(t)
			l.grantBob(c.right)
			l.bob.send("PUT /other", "").is(200)
			bob := deny(l, c.denial)
			for _, request := range []string{"GET /", "GET /?x-weedd-public-by", "GET /?max-buckets=1"} {
				if list := bob.send(request, "").is(200).texts("Name"); len(list) == 0 || (list[0] == "bucket") != c.shown {
					t.Errorf("%s, with a policy of %s and %+v: %q", request, by, c, list)
				}
			}
			if usage := bob.send("GET /minio/admin/v3/datausageinfo", "").is(200, `"other"`).Body.String(); !c.shown && strings.Contains(usage, `"bucket"`) {
				t.Errorf("with a policy of %s and %+v: %s", by, c, usage)
			}
		}
	}
}
