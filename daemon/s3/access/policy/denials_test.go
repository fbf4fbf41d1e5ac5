package policy

import (
	"fmt"
	"strings"
	"testing"
)

func TestTheActionThatADenialMissesIsNamed(t *testing.T) {
	const tagged, public = `"StringEquals": {"s3:ExistingObjectTag/keep": "yes"}`, `"StringLike": {"s3:x-amz-acl": "public-*"}`
	for _, c := range []struct{ first, second, resource, condition, want string }{
		{"DeleteObject", "DeleteBucket", "home", "", "s3:DeleteObject: that action needs a resource such as arn:aws:s3:::BUCKET/*."},
		{"DeleteObject", "DeleteBucket", "home/*", "", "s3:DeleteBucket: that action needs a resource such as arn:aws:s3:::BUCKET."},
		{"ListBucket", "ListAllMyBuckets", "home", "", "s3:ListAllMyBuckets: that action needs the resource *."},
		{"DeleteObject", "GetObject", "home/*", tagged, "s3:DeleteObject: that action lacks a key of the conditions."},
		{"DeleteObject", "DeleteBucket", "home*", "", ""},
		{"DeleteObject*", "DeleteBucket", "home", "", ""},
		{"CreateBucket", "PutBucketAcl", "*", public, ""},
		{"DeleteObject", "GetObject", "home", "", ""}, // CheckDenials refuses it
	} {
		text := fmt.Sprintf(`{"Statement": {"Effect": "Deny", "Action": ["s3:%s", "s3:%s"], "Resource": "arn:aws:s3:::%s", "Condition": {%s}}}`,
			c.first, c.second, c.resource, c.condition)
		warnings := partialDenials(Document{Name: "keep", Text: text}, func(string) error { return nil })
		if got := strings.TrimPrefix(strings.Join(warnings, "\n"), `Policy "keep": Statement 1 does not deny `); got != c.want {
			t.Errorf("%+v: %s", c, got)
		}
	}
}

func TestTheBucketThatADenialMissesIsNamed(t *testing.T) {
	for _, c := range []struct{ action, first, second, want string }{
		{"DeleteObject", "home", "other/*", "home"},
		{"ListBucket", "home", "other/*", "other/*"},
		{"DeleteObject", "home", "home/*", ""},
		{"*", "home", "other/*", ""},
	} {
		text := fmt.Sprintf(`{"Statement": {"Effect": "Deny", "Action": "s3:%s", "Resource": ["arn:aws:s3:::%s", "arn:aws:s3:::%s"]}}`, c.action, c.first, c.second)
		warnings := partialDenials(Document{Name: "keep", Text: text}, func(string) error { return nil })
		_, got, _ := strings.Cut(strings.Join(warnings, "\n"), `denies nothing for "arn:aws:s3:::`)
		got, _, _ = strings.Cut(got, `"`)
		if got != c.want || len(warnings) > 1 {
			t.Errorf("%+v: %q", c, warnings)
		}
	}
}

func TestADenialOfKeysWithALeadingSlashGetsAWarning(t *testing.T) {
	const text = `{"Statement": {"Effect": "Deny", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::home//secret/*"}}`
	if warnings := partialDenials(Document{Name: "keep", Text: text}, func(string) error { return nil }); len(warnings) != 1 || !strings.Contains(warnings[0], "like MinIO") {
		t.Error(warnings)
	}
}
