package policy

import (
	"fmt"
	"strings"
	"testing"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/api/s3rules"
	"weedd/daemon/s3/metadata/positional"
)

// ofKey returns a policy with one statement. The elements follow its effect and its action.
func ofKey(effect, action, elements string) string {
	return fmt.Sprintf(`{"Version": "2012-10-17", "Statement": {"Effect": %q, "Action": %q, %s}}`, effect, action, elements)
}

func on(resource string) string { return `"Resource": "arn:aws:s3:::` + resource + `"` }

func listsIf(operator, values string) string {
	return on("b") + fmt.Sprintf(`, "Condition": {%q: {"s3:prefix": %s}}`, operator, values)
}

func subject(value string) Variables {
	return Variables{Username: "staff", Claims: []s3rules.Pair{{Name: "sub", Value: value}}}
}

// boundCases are policies with variables. Each applies to the requests in meet, and not to those in miss.
var boundCases = []struct {
	text       string
	values     Variables
	meet, miss requests
}{
	{ofKey("Allow", "s3:*", on("b/${AWS:UserName}/*")), subject("ann"), requests{get("staff/k")}, requests{get("ann/k"), get("staffs/k")}},
	{ofKey("Allow", "s3:*", on("b/${jwt:sub}/*")), subject("a*"), requests{get("a*/k"), get("a*/?")}, requests{get("ann/k"), get("a?/k"), get("staff/k")}},
	{ofKey("Allow", "s3:*", on("b/${jwt:sub}/*")), subject("${aws:username}"), requests{get("${aws:username}/k")}, requests{get("staff/k")}},
	{ofKey("Allow", "s3:*", on("b/*${?}${*}${$}*")), subject(""), requests{get("a?*$b")}, requests{get("ab*$b"), get("a?b$b")}},
	{ofKey("Allow", "s3:*", listsIf("StringLike", `"${jwt:sub}/*"`)), subject("a?"), requests{list(Listing{Prefix: "a?/"})}, requests{list(Listing{Prefix: "ab/"})}},
	{ofKey("Allow", "s3:*", listsIf("StringEquals", `"${jwt:sub}/"`)), subject("a*"), requests{list(Listing{Prefix: "a*/"})}, requests{list(Listing{Prefix: "ab/"})}},

	// A variable without a value counts against the caller.
	{ofKey("Allow", "s3:*", `"Resource": ["arn:aws:s3:::b/${jwt:sub}*", "arn:aws:s3:::b/all"]`), subject(""), requests{get("all")}, requests{get("k"), get("/k")}},
	{ofKey("Allow", "s3:*", `"NotResource": "arn:aws:s3:::b/not/${jwt:sub}/*"`), subject("a/b"), requests{get("k")}, requests{get("not/ann/k")}},
	{ofKey("Deny", "s3:*", on("b/keep/${jwt:sub}/?")), subject(".."), requests{get("keep/ann/k")}, requests{get("k")}},
	{ofKey("Deny", "s3:*", `"NotResource": "arn:aws:s3:::b/${jwt:sub}*"`), subject(""), requests{get("k")}, nil},
	{ofKey("Allow", "s3:*", listsIf("StringLike", `["${jwt:sub}*", "all/"]`)), subject(""), requests{list(Listing{Prefix: "all/"})}, requests{list(Listing{})}},
	{ofKey("Allow", "s3:*", listsIf("StringNotEquals", `"${jwt:sub}"`)), subject(""), nil, requests{list(Listing{Prefix: "k"})}},
	{ofKey("Deny", "s3:*", listsIf("StringEquals", `"${jwt:sub}"`)), subject(""), requests{list(Listing{Prefix: "k"})}, nil},
	{ofKey("Deny", "s3:*", listsIf("StringNotLike", `"${jwt:sub}*"`)), subject(""), requests{list(Listing{Prefix: "k"})}, nil},
}

// bound returns a policy of a key as it is stored, read again, and bound to values. Another key has used it before.
func bound(text string, values Variables) (*Policy, error) {
	parsed, _, err := ParseOfKey(Newest, []Document{{"p", text}})
	if err != nil {
		return nil, err
	}
	var own OfKey
	err = positional.Decode(positional.Append(nil, parsed), &own)
	ofOther := own
	ofOther.Bind(Variables{Username: "other", Claims: subject("other").Claims})
	own.Bind(values)
	return &own.Policy, err
}

func TestVariablesMatchOnlyTheirValues(t *testing.T) {
	for _, c := range boundCases {
		p, err := bound(c.text, c.values)
		if err != nil {
			t.Fatalf("%s: %v", c.text, err)
		}
		for want, all := range map[int]requests{0: c.meet, NoStatement: c.miss} {
			for _, r := range all {
				r.Bucket = "b"
				if got := p.Evaluate(&r); got != want {
					t.Errorf("%s with %v: statement %d applies to %+v %+v", c.text, c.values, got, r, r.Listing)
				}
			}
		}
	}
}

var refusedOfKey = map[string]string{
	ofKey("Deny", "s3:GetObjekt", `"Resource": "*"`):                                                                              `"s3:GetObjekt"`,
	ofKey("Allow", "*", `"Principal": "*", "Resource": "*"`):                                                                      "has no Principal",
	ofKey("Allow", "*", on("b/${aws:SourceIp}/*")):                                                                                "${aws:SourceIp}",
	ofKey("Allow", "*", on("b/${ldap:username}/*")):                                                                               "${ldap:username}",
	ofKey("Allow", "*", on("b/${jwt:sub, 'guest'}/*")):                                                                            "${jwt:sub, 'guest'}",
	ofKey("Allow", "*", on("b/${}/*")):                                                                                            "${}",
	ofKey("Allow", "*", on("b/${jwt:sub/*")):                                                                                      "closing brace",
	ofKey("Allow", "*", on("b/*${jwt:sub}?*")):                                                                                    "a ? between two *",
	ofKey("Allow", "*", on("b/${jwt:"+strings.Repeat("x", 129)+"}")):                                                              "does not evaluate the variable",
	ofKey("Allow", "*", on("b/${jwt:a}${jwt:b}${jwt:c}${jwt:d}${jwt:e}${jwt:f}${jwt:g}${jwt:h}${jwt:i}${jwt:j}${jwt:k}")):         "at most 10 claims",
	strings.Replace(ofKey("Allow", "*", on("b/${jwt:sub}")), "2012", "2008", 1):                                                   "2012-10-17",
	ofKey("Allow", "*", `"Resource": ["arn:aws:s3:::b/${aws:username}/*", "arn:aws:s3:::b/${jwt:sub}/*"]`):                        "both ${aws:username} and ${jwt:sub}",
	ofKey("Allow", "*", listsIf("StringLike", `["${aws:username}/${jwt:sub}/*", "${AWS:username}/${jwt:preferred_username}/*"]`)): "both ${jwt:sub} and ${jwt:preferred_username}",
}

func TestWhatAKeyCannotHaveIsRefusedByName(t *testing.T) {
	for text, want := range refusedOfKey {
		if _, err := bound(text, Variables{}); s3error.CodeOf(err) != s3error.MalformedPolicy || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", text, err, want)
		}
	}
	if _, err := ParseSession(boundCases[0].text); err == nil {
		t.Error("a session has got a variable, which nothing would bind")
	}
}

// checkOfKey is the part of FuzzParse for a key. A caller without a claim must never get more than one who has it.
func checkOfKey(t *testing.T, text string, all requests) {
	without, err := bound(text, subject(""))
	if err != nil {
		if s3error.CodeOf(err) != s3error.MalformedPolicy {
			t.Fatalf("%v has another code", err)
		}
		return
	}
	for _, value := range []string{"ann", "k", "a*"} {
		with, _ := bound(text, subject(value))
		with.Folders("staff", "b")
		for _, r := range all {
			r.Bucket = "b"
			if worth(without, r) > worth(with, r) {
				t.Fatalf("%+v gets more without a subject than with %q", r, value)
			}
		}
	}
}
