package policy

import (
	"fmt"
	"strings"
	"testing"
)

// applies reports whether a statement with an effect and one condition applies to r.
func applies(t *testing.T, effect, operator, key, value string, r Request) bool {
	t.Helper()
	r.Bucket = "b"
	condition := fmt.Sprintf(`"Condition": {%q: {%q: %s}}`, operator, key, value)
	return mustParse(t, document(fmt.Sprintf(`"Effect": %q`, effect), condition)).Evaluate(&r) == 0
}

func tagged(pairs ...string) Request {
	r := Request{Action: PutObjectTagging, Key: "k", StoredTags: map[string]string{}}
	for _, pair := range pairs {
		name, value, _ := strings.Cut(pair, "=")
		r.StoredTags[name] = value
	}
	r.NewTags = r.StoredTags
	return r
}

var tagKeys = []string{"s3:ExistingObjectTag/Kind", "s3:RequestObjectTag/Kind"}

// The wants follow Amazon's page "IAM JSON policy elements: Condition operators": without the fact only a
// negated operator holds, and each with IfExists. A want has a y for each request that meets the condition.
func TestEachOperatorWithMissingAndEmptyValues(t *testing.T) {
	type row struct{ operator, value, want string }
	page := func(size int) Request { return list(Listing{MaxKeys: size}) }
	linked := func(referer string) Request { return Request{Action: GetObject, Key: "k", Referer: referer} }
	textRows := []row{
		{"StringEquals", `"cat"`, "--y--"}, {"StringNotEquals", `"cat"`, "yy-yy"},
		{"StringEquals", `["cat", "dog"]`, "--y-y"}, {"StringNotEquals", `["cat", "dog"]`, "yy-y-"},
		{"StringEqualsIgnoreCase", `"Cat"`, "--yy-"}, {"StringNotEqualsIgnoreCase", `"Cat"`, "yy--y"},
		{"StringLike", `"c?t*"`, "--y--"}, {"StringNotLike", `"c?t*"`, "yy-yy"},
	}
	for _, c := range []struct {
		keys     []string
		requests requests // the first lacks the fact
		lacking  int      // how many do
		rows     []row
	}{
		{tagKeys, requests{tagged(), tagged("Kind="), tagged("Kind=cat"), tagged("Kind=CAT"), tagged("Kind=dog")}, 1, append([]row{
			{"StringEquals", `""`, "-y---"}, {"StringNotEquals", `""`, "y-yyy"},
			{"StringLike", `"*"`, "-yyyy"}, {"StringNotLike", `"*"`, "y----"},
			{"Null", "true", "y----"}, {"Null", "false", "-yyyy"},
		}, textRows...)},
		{[]string{"aws:Referer"}, requests{by(""), linked(""), linked("cat"), linked("CAT"), linked("dog")}, 2, append([]row{
			{"StringLike", `"*"`, "--yyy"}, {"Null", "true", "yy---"},
		}, textRows...)},
		{[]string{"s3:x-amz-acl"}, requests{get("k"), put(""), put("cat"), put("CAT"), put("dog")}, 2, textRows},
		// A listing without a prefix also counts as one with an empty prefix.
		{[]string{"s3:prefix"}, requests{get("k"), list(Listing{}), list(Listing{Prefix: "cat"}), list(Listing{Prefix: "CAT"}), list(Listing{Prefix: "dog"})}, 2, append([]row{
			{"StringEquals", `""`, "-y---"}, {"StringNotEquals", `""`, "y-yyy"}, {"Null", "true", "yy---"},
		}, textRows...)},
		{[]string{"s3:max-keys"}, requests{get("k"), page(9), page(10), page(11)}, 1, []row{
			{"NumericEquals", "10", "--y-"}, {"NumericNotEquals", "10", "yy-y"},
			{"NumericLessThan", "10", "-y--"}, {"NumericLessThanEquals", "10", "-yy-"},
			{"NumericGreaterThan", "10", "---y"}, {"NumericGreaterThanEquals", "10", "--yy"},
		}},
		{[]string{"aws:SourceIp"}, requests{from(""), from("192.0.2.1"), from("192.0.3.1"), from("::1")}, 1, []row{
			{"IpAddress", `"192.0.2.0/24"`, "-y--"}, {"NotIpAddress", `"192.0.2.0/24"`, "y-yy"}, {"IpAddress", `"0.0.0.0/0"`, "-yy-"},
		}},
		{[]string{"aws:SecureTransport"}, requests{by(""), {Action: DeleteBucket, TLS: true}}, 0, []row{
			{"Bool", "false", "y-"}, {"Bool", `"true"`, "-y"}, {"Null", "true", "--"},
		}},
	} {
		for _, r := range c.rows {
			wants := map[string]string{r.operator: r.want}
			if r.operator != "Null" {
				wants[r.operator+"IfExists"] = strings.Repeat("y", c.lacking) + r.want[c.lacking:]
			}
			for operator, want := range wants {
				for _, key := range c.keys {
					checkCondition(t, operator, key, r.value, c.requests, want)
				}
			}
		}
	}
}

func checkCondition(t *testing.T, operator, key, value string, all requests, want string) {
	t.Helper()
	for i, r := range all {
		for _, effect := range []string{"Allow", "Deny"} {
			if got := applies(t, effect, operator, key, value, r); got != (want[i] == 'y') {
				t.Errorf("%s with %s %s %s applies to %+v: %v", effect, key, operator, value, r, got)
			}
		}
	}
}

func TestTheNameOfATagCountsInAnyCase(t *testing.T) {
	for _, key := range tagKeys {
		others := requests{tagged("kind=cat"), tagged("KIND=dog"), tagged("kinds=cat")}
		checkCondition(t, "StringEquals", key, `"cat"`, others, "y--")
		checkCondition(t, "StringNotEquals", key, `"cat"`, others, "-yy")
		checkCondition(t, "Null", key, "true", others, "--y")
		for _, operator := range []string{"StringEquals", "StringNotEquals"} {
			for _, both := range []Request{tagged("Kind=cat", "kind=dog"), tagged("Kind=dog", "kind=cat")} {
				if !applies(t, "Deny", operator, key, `"cat"`, both) || applies(t, "Allow", operator, key, `"cat"`, both) {
					t.Errorf("%s %s favours %v", key, operator, both.NewTags)
				}
			}
		}
	}
}
