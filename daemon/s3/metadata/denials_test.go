package metadata_test

import (
	"fmt"
	"strings"
	"testing"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
)

func TestADenialThatNoRequestCanMeetIsRefusedOnlyInANewPolicy(t *testing.T) {
	const noName, noAction, noKey = "no bucket can have the name", "none of its actions applies", "none of its actions has the condition key"
	const tagged, prefixed = `"StringEquals": {"s3:ExistingObjectTag/keep": "yes"}`, `"StringLike": {"s3:prefix": "keep/*"}`
	l := newLab(t)
	for _, c := range []struct{ action, resource, condition, want string }{
		{"DeleteObject", "home", "", noAction},
		{"DeleteObject", "home/", "", noAction},
		{"DeleteObject", "${aws:username}", "", noAction},
		{"ListBucket", "home/*", "", noAction},
		{"CreateBucket", "home/*", "", noAction},
		{"ListAllMyBuckets", "home", "", noAction},
		{"*", "!*", "", noAction},
		{"DeleteObject", "Home/*", "", noName},
		{"DeleteObject", "my_*", "", noName},
		{"DeleteObject", "/home/*", "", noName},
		{"DeleteObject", "s3://home/*", "", noName},
		{"DeleteObject", " home/*", "", noName},
		{"DeleteObject", "home/*,Work/*", "", noName},
		{"ListBucket", "ab", "", noName},
		{"ListBucket", "home${*}", "", noName},
		{"DeleteObject", "home/*", tagged, noKey},
		{"DeleteObject", "home/*", prefixed, noKey},
		{"*", "home/*", prefixed, noKey},
		{"*", "*", tagged + ", " + prefixed, noKey}, // no action has both

		{"DeleteObject", "home/*", "", ""},
		{"DeleteObject", "home,home/*", "", ""},
		{"DeleteObject", "home/Keep/", "", ""},
		{"DeleteObject", "*.JPG", "", ""},
		{"DeleteObject", "h*", "", ""},
		{"DeleteObject", "home-*/A", "", ""},
		{"DeleteObject", "h?me/*", "", ""},
		{"DeleteObject", strings.Repeat("a", 63) + "*", "", ""},
		{"DeleteObject", "${aws:username}/${jwt:sub}/*", "", ""},
		{"DeleteObject", "!Home/*", "", ""},
		{"ListBucket", "home-${jwt:sub}", prefixed, ""},
		{"CreateBucket", "tmp-*", "", ""},
		{"ListAllMyBuckets", "*", "", ""},
		{"ListAccessPoints", "*", "", ""},
		{"*Object", "home/*", tagged, ""},
		{"DeleteObject", "home/*", `"StringNotEquals": {"s3:ExistingObjectTag/keep": "no"}`, ""}, // it always holds
		{"*", "*", `"Bool": {"aws:SecureTransport": false}`, ""},
	} {
		element := "Resource"
		resources, negated := strings.CutPrefix(c.resource, "!")
		if negated {
			element = "NotResource"
		}
		text := fmt.Sprintf(`{"Statement": [{"Effect": "Allow", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::Idle"},
			{"Effect": "Deny", "Action": "s3:%s", %q: ["arn:aws:s3:::%s"], "Condition": {%s}}]}`,
			c.action, element, strings.ReplaceAll(resources, ",", `", "arn:aws:s3:::`), c.condition)
		p := metadata.KeyPolicy{Name: "keep", Text: text}
		l.must(putKeyPolicy("owner", p))

		err := metadata.CheckNewKeyPolicy(p)
		var warnings []string
		for key, policies := range metadata.StoredKeyPolicies(l.table) {
			warnings = append(warnings, metadata.DenialWarnings(key, policies)...)
		}
		if c.want == "" {
			if err != nil || warnings != nil {
				t.Errorf("%+v: %v, %q", c, err, warnings)
			}
			continue
		}
		if s3error.CodeOf(err) != s3error.MalformedPolicy || !strings.Contains(err.Error(), "Statement 2") || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%+v: %v", c, err)
		}
		if len(warnings) != 1 || !strings.Contains(warnings[0], c.want) || !strings.Contains(warnings[0], "weedd s3 key policy put owner keep FILE") {
			t.Errorf("%+v: %q", c, warnings)
		}
	}
}

func TestADenialOfPublicBucketsMustCoverTheActionThatDecidesThem(t *testing.T) {
	for actions, want := range map[string]bool{
		`"s3:CreateBucket"`:                      false,
		`["s3:CreateBucket", "s3:PutObject"]`:    false,
		`["s3:CreateBucket", "s3:PutBucketAcl"]`: true,
		`"s3:PutObject"`:                         true,
		`"s3:*"`:                                 true,
	} {
		text := `{"Statement": {"Effect": "Deny", "Action": ` + actions + `, "Resource": "*", "Condition": {"StringLike": {"s3:x-amz-acl": "public-*"}}}}`
		err := metadata.CheckNewKeyPolicy(metadata.KeyPolicy{Name: "private", Text: text})
		if (err == nil) != want || err != nil && !strings.Contains(err.Error(), "deny s3:PutBucketAcl too") {
			t.Errorf("%s: %v", actions, err)
		}
	}
}
