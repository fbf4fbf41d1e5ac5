package policy

import (
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata/positional"

	"weedd/cluster"
)

// document makes a policy of one statement that allows everything. Each element replaces the one of its
// name, or with Not before that name; one without a value removes it.
func document(elements ...string) string {
	all := []string{`"Effect": "Allow"`, `"Principal": "*"`, `"Action": "s3:*"`, `"Resource": "*"`}
	for _, e := range elements {
		name, value, _ := strings.Cut(strings.Replace(e, `"Not`, `"`, 1), ":")
		all = slices.DeleteFunc(all, func(old string) bool { return strings.HasPrefix(old, name) })
		if value != "" {
			all = append(all, e)
		}
	}
	return `{"Version": "2012-10-17", "Statement": {` + strings.Join(all, ", ") + `}}`
}

func when(condition string) string { return document(`"Condition": {` + condition + `}`) }

func mustParse(t testing.TB, text string) *Policy {
	t.Helper()
	p, err := Parse("b", text)
	if err != nil {
		t.Fatalf("%v\n%s", err, text)
	}
	return p
}

var refused = []struct{ text, names string }{
	{``, "not valid JSON"},
	{document() + "{}", "not valid JSON"},
	{document("\"Sid\": \"\xff\""), "not valid JSON"},
	{`[]`, "JSON object"},
	{`{"Statement": []}`, "needs a Statement"},
	{`{"Version": "2026-01-01"}`, "Version"},
	{`{"statement": []}`, `"statement"`},
	{`{"Id": "a", "\u0049d": "a"}`, `"Id" twice`},
	{`{"Statement": [[[[[[[[[[]]]]]]]]]]}`, "too deeply"},
	{`{"Statement": [{"Sid": "a", "Effect": "Deny", "Principal": "*", "Action": "*", "Resource": "*"},
		{"Sid": "a", "Effect": "Deny", "Principal": "*", "Action": "*", "Resource": "*"}]}`, `Statement 2: another statement has the Sid "a"`},
	{`{"Statement": {"Action": "*", "NotAction": "*"}}`, "both Action and NotAction"},
	{document(`"Conditions": {}`), `"Conditions"`},
	{document(`"NotEffect": "Deny"`), `"NotEffect"`},
	{document(`"Effect": "allow"`), "Allow or Deny"},
	{document(`"Principal":`), "lacks the element Principal"},
	{document(`"Principal": "ann"`), `must be "*"`},
	{document(`"Principal": {"Service": "s3.amazonaws.com"}`), `"Service"`},
	{document(`"Principal": {"AWS": "arn:aws:iam::1:role/ann"}`), "role/ann"},
	{document(`"Principal": {"AWS": "arn:aws:iam::1:user/*"}`), "user/*"},
	{document(`"NotPrincipal": {"AWS": "ann"}`), "needs the Effect Deny"},
	{document(`"Action": ["s3:GetObject", "s3:GetObjects"]`), `"s3:GetObjects"`},
	{document(`"Action": "iam:*"`), `"iam:*"`},
	{document(`"NotAction": []`), "empty list"},
	{document(`"Action": [null]`), "list of strings"},
	{document(`"Resource": "b/*"`), `"b/*"`},
	{document(`"Resource": "arn:aws:s3:::other/*"`), "other/*"},
	{document(`"Resource": "arn:aws:s3:::b/${aws:username}/*"`), "${aws:username}"},
	{document(`"Resource": "arn:aws:s3:::b/*a?b*"`), "? between two *"},
	{document(`"Action": [` + strings.Repeat(`"s3:*Object*",`, maxSearches+1) + `"*"]`), "at most 100"},
	{document(`"Resource": [` + strings.Repeat(`"arn:aws:s3:::b/*a*",`, maxExtraWildcards) + `"arn:aws:s3:::b/??"]`), "at most 20"},
	{document(`"Action": "s3:GetObject"`, `"Resource": "arn:aws:s3:::b"`), "none of its actions applies"},
	{document(`"Action": "s3:ListBucket"`, `"Resource": "arn:aws:s3:::b/*"`), "none of its actions applies"},
	{document(`"Action": "s3:DeleteObject"`, `"Condition": {"StringEquals": {"s3:ExistingObjectTag/a": "b"}}`), "s3:ExistingObjectTag"},
	{when(`"DateLessThan": {"aws:CurrentTime": "2026-01-01"}`), `"DateLessThan"`},
	{when(`"ForAnyValue:StringLike": {"s3:prefix": "a"}`), `"ForAnyValue:StringLike"`},
	{when(`"NullIfExists": {"s3:prefix": true}`), `"NullIfExists"`},
	{when(`"StringLike": {"aws:UserAgent": "a"}`), `"aws:UserAgent"`},
	{when(`"StringLike": {"": "a"}`), `key ""`},
	{when(`"StringLike": {"s3:ExistingObjectTag": "a"}`), `"s3:ExistingObjectTag"`},
	{when(`"StringLike": {"s3:prefix": "a", "S3:Prefix": "b"}`), "twice"},
	{when(`"StringLike": {}`), "condition keys"},
	{when(`"StringLike": {"aws:SourceIp": "10.*"}`), "cannot compare aws:SourceIp"},
	{when(`"IpAddress": {"aws:SourceIp": "10.0.0.0/33"}`), "10.0.0.0/33"},
	{when(`"IpAddress": {"aws:SourceIp": "::ffff:10.0.0.1"}`), "::ffff:10.0.0.1"},
	{when(`"Bool": {"aws:SecureTransport": "no"}`), `"no"`},
	{when(`"NumericEquals": {"s3:max-keys": 1.5}`), `"1.5"`},
}

func TestWhatIsNotEvaluatedIsRefusedByName(t *testing.T) {
	for _, c := range refused {
		if _, err := Parse("b", c.text); s3error.CodeOf(err) != s3error.MalformedPolicy || !strings.Contains(err.Error(), c.names) {
			t.Errorf("%.300s\ngot %v, want a refusal with %s", c.text, err, c.names)
		}
	}
}

func get(key string) Request { return Request{Action: GetObject, Key: key} }

func by(name string) Request { return Request{Principal: name, Action: DeleteBucket} }

func from(address string) Request { return Request{Action: DeleteBucket, Address: address} }

func list(l Listing) Request { return Request{Action: ListBucket, Listing: &l} }

func put(acl string) Request { return Request{Action: PutObject, Key: "k", ACL: acl} }

type requests = []Request

var evaluated = []struct {
	text       string
	meet, miss requests
}{
	{document(`"Principal": {"AWS": ["*"]}`), requests{by(""), by("ann")}, nil},
	{document(`"Principal": {"AWS": ["arn:aws:iam:::user/a", "arn:aws:iam::12:user/x/y/b", "arn:aws:iam::c:root", "d", "deleted:f"], "CanonicalUser": "e"}`),
		requests{by("a"), by("b"), by("c"), by("d"), by("e")}, requests{by(""), by("A"), by("x"), by("12"), by("f"), by("root")}},
	{document(`"Effect": "Deny"`, `"NotPrincipal": {"AWS": "ann"}`), requests{by(""), by("bob")}, requests{by("ann")}},
	{document(`"Effect": "Deny"`, `"NotPrincipal": {"AWS": "deleted:ann"}`), requests{by(""), by("ann")}, nil},
	{document(`"Action": "S3:get*"`), requests{get("k")}, requests{put("")}},
	{document(`"NotAction": "s3:GetObject"`), requests{put(""), by("")}, requests{get("k")}},
	{document(`"Resource": "arn:aws:s3:::b"`), requests{by("")}, requests{get("k")}},
	{document(`"Resource": "arn:aws:s3:::b/a/*.jp?"`), requests{get("a/.jpg"), get("a/b/c.jpé")}, requests{by(""), get("A/.jpg"), get("a/.jp"), get("a/.jpeg")}},
	{document(`"NotResource": "arn:aws:s3:::b/a/*"`), requests{by(""), get("a")}, requests{get("a/")}},
	{when(`"IpAddress": {"aws:sourceip": ["192.0.2.9/24", "2001:db8::1"]}`),
		requests{from("192.0.2.1"), from("::ffff:192.0.2.1"), from("2001:db8::1%eth0")}, requests{from(""), from("192.0.3.1"), from("2001:db8::2")}},
	{when(`"NotIpAddress": {"aws:SourceIp": ["10.0.0.0/8", "::1"]}`), requests{from(""), from("11.0.0.1")}, requests{from("10.1.1.1"), from("::1")}},
	{when(`"Bool": {"aws:SecureTransport": "False"}`), requests{by("")}, requests{{Action: DeleteBucket, TLS: true}}},
	{when(`"StringEquals": {"s3:prefix": ["", "a*"], "s3:delimiter": "/"}`),
		requests{list(Listing{Delimiter: "/"}), list(Listing{Prefix: "a*", Delimiter: "/"})}, requests{list(Listing{}), list(Listing{Prefix: "ab", Delimiter: "/"}), {Action: ListBucket}}},
	{when(`"StringNotLike": {"s3:prefix": "a/*"}`), requests{list(Listing{}), list(Listing{Prefix: "a"}), get("a/b")}, requests{list(Listing{Prefix: "a/b"})}},
	{when(`"Null": {"s3:prefix": true}`), requests{list(Listing{})}, requests{list(Listing{Prefix: "a"})}},
	{when(`"NumericGreaterThan": {"s3:max-keys": 2}, "NumericLessThanEquals": {"s3:max-keys": "10"}, "NumericNotEquals": {"s3:max-keys": 5}`),
		requests{list(Listing{MaxKeys: 3}), list(Listing{MaxKeys: 10})}, requests{list(Listing{MaxKeys: 2}), list(Listing{MaxKeys: 5}), list(Listing{MaxKeys: 11}), by("")}},
	{when(`"NumericGreaterThanEquals": {"s3:max-keys": 2}, "NumericLessThan": {"s3:max-keys": 3}`),
		requests{list(Listing{MaxKeys: 2})}, requests{list(Listing{MaxKeys: 1}), list(Listing{MaxKeys: 3})}},
	{when(`"StringEqualsIgnoreCaseIfExists": {"s3:x-amz-acl": "PRIVATE"}`), requests{put(""), put("private")}, requests{put("public-read")}},
	{when(`"StringEquals": {"s3:ExistingObjectTag/A": ""}`), requests{{Action: GetObject, Key: "k", StoredTags: map[string]string{"A": ""}}},
		requests{get("k"), {Action: GetObject, Key: "k", StoredTags: map[string]string{"b": ""}, NewTags: map[string]string{"A": ""}}}},
	{when(`"StringLike": {"s3:RequestObjectTag/a": "b*"}`), requests{{Action: PutObject, Key: "k", NewTags: map[string]string{"a": "bc"}}}, requests{put("")}},
}

func TestStatementsApplyToWhatTheyName(t *testing.T) {
	for _, c := range evaluated {
		p := mustParse(t, c.text)
		for i, r := range slices.Concat(c.meet, c.miss) {
			r.Bucket = "b"
			if applies := p.Evaluate(&r) == 0; applies != (i < len(c.meet)) {
				t.Errorf("%s\napplies to %+v: %v", c.text, r, applies)
			}
		}
	}
}

// worth orders the answers: a denial, no statement, an allowance.
func worth(p *Policy, r Request) int {
	switch i := p.Evaluate(&r); {
	case i < 0:
		return 0
	case p.Statements[i].Deny:
		return -1
	}
	return 1
}

// checkIncomplete wants no worse an answer for less knowledge. Else the gateway's early check would
// refuse what Apply allows.
func checkIncomplete(t *testing.T, p *Policy, r Request) {
	r.Bucket = "b"
	early := r
	early.Incomplete, early.ACL, early.StoredTags, early.NewTags = true, "", nil, nil
	keyless := early
	keyless.Key = ""
	if worth(p, early) < worth(p, r) || worth(p, keyless) < worth(p, r) {
		t.Errorf("%+v\nis harder on a part of %+v", p, r)
	}
}

func TestWhichPoliciesArePublic(t *testing.T) {
	for text, want := range map[string]bool{
		document():                                                             true,
		document(`"Effect": "Deny"`):                                           false,
		document(`"Principal": {"AWS": "ann"}`):                                false,
		document(`"Principal": {"AWS": ["ann", "*"]}`):                         true,
		when(`"Bool": {"aws:SecureTransport": true}`):                          true,
		when(`"IpAddress": {"aws:SourceIp": ["10.0.0.0/8", "2001:db8::/32"]}`): false,
		when(`"IpAddress": {"aws:SourceIp": ["10.0.0.0/8", "0.0.0.0/1"]}`):     true,
		when(`"IpAddress": {"aws:SourceIp": "2000::/8"}`):                      true,
		when(`"IpAddressIfExists": {"aws:SourceIp": "10.0.0.1"}`):              true,
		when(`"NotIpAddress": {"aws:SourceIp": "10.0.0.1"}`):                   true,
	} {
		if mustParse(t, text).IsPublic() != want {
			t.Errorf("%s: want public: %v", text, want)
		}
	}
}

func TestPatternsMatchAsRegularExpressionsDo(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	word := func(letters ...string) (w string) {
		for range random.IntN(7) {
			w += letters[random.IntN(len(letters))]
		}
		return w
	}
	for range 1000 {
		pattern := word("a", "é", "*", "*", "?")
		if strings.Contains(searches(pattern), "?") {
			continue
		}
		oracle := regexp.MustCompile("^" + strings.NewReplacer("*", ".*", "?", ".").Replace(pattern) + "$")
		for range 20 {
			if text := word("a", "a", "é", "*"); matches(pattern, text) != oracle.MatchString(text) {
				t.Fatalf("%q on %q: want %v", pattern, text, oracle.MatchString(text))
			}
		}
	}
}

// The rows of the metadata hold these bytes.
func TestTheStoredFormStays(t *testing.T) {
	p := mustParse(t, document(`"Sid": "s"`, `"Effect": "Deny"`, `"NotPrincipal": {"AWS": "a"}`, `"Condition": {"StringNotLikeIfExists": {"s3:RequestObjectTag/t": "v"}}`))
	got := fmt.Sprintln(hex.EncodeToString(positional.Append(nil, p)),
		[]fact{sourceIP, secureTransport, prefix, delimiter, maxKeys, cannedACL, existingTag, requestTag, referer},
		[]test{equals, equalsFold, like, numberEquals, numberLess, numberAtMost, numberGreater, numberAtLeast, boolean, inNetwork, isNull})
	if want := "01013f01730103010161010101047333" + "3a2a0101012a013f080174030101010176 [1 2 3 4 5 6 7 8 9] [1 2 3 4 5 6 7 8 9 10 11]\n"; got != want {
		t.Errorf("got  %swant %s", got, want)
	}
}

// A policy is refused with its code, or else it is JSON, survives being stored, and stays a policy
// without its keys. The seeds run each statement against each request.
func FuzzParse(f *testing.F) {
	var all requests
	for _, c := range evaluated {
		all = slices.Concat(all, c.meet, c.miss)
		f.Add(c.text)
		f.Add(strings.Replace(c.text, "Allow", "Deny", 1))
	}
	for _, c := range refused {
		f.Add(c.text)
	}
	for _, c := range boundCases {
		all = slices.Concat(all, c.meet, c.miss)
		f.Add(c.text)
	}
	for _, text := range slices.Sorted(maps.Keys(refusedOfKey)) {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		checkOfKey(t, text, all)
		p, err := Parse("b", text)
		if err != nil {
			if s3error.CodeOf(err) != s3error.MalformedPolicy {
				t.Fatalf("%v has another code", err)
			}
			return
		}
		var stored Policy
		if err := positional.Decode(positional.Append(nil, p), &stored); err != nil || !json.Valid([]byte(text)) || !reflect.DeepEqual(&stored, p) {
			t.Fatalf("%+v is stored as %+v (%v)", p, stored, err)
		}
		for _, r := range all {
			checkIncomplete(t, p, r)
		}
		without, err := WithoutKeys("b", text, func(string, bool) bool { return true })
		if rest := mustParse(t, without); err != nil || len(rest.Keys()) > 0 || rest.IsPublic() != p.IsPublic() {
			t.Fatalf("without its keys it is %s (%v)", without, err)
		}
	})
}

func TestAMemoLeavesOnlyTheResourcesToEachKey(t *testing.T) {
	p := mustParse(t, document(`"Action": "s3:GetObject"`, `"Resource": "arn:aws:s3:::b/a"`))
	memo := Memo{}
	evaluate := func(act Action, key string) int {
		return p.Evaluate(&Request{Action: act, Bucket: "b", Key: key, Memo: memo})
	}
	got := []int{evaluate(GetObject, "other"), evaluate(PutObject, "a")}
	p.Statements[0].Actions = Set{} // it must not be read again
	got = append(got, evaluate(GetObject, "a"))
	if !slices.Equal(got, []int{-1, -1, 0}) {
		t.Errorf("got %v", got)
	}
}

// Masters that disagree on whether a policy is valid would store different rows.
func TestEachActionHasTheVersionSinceWhichMastersKnowIt(t *testing.T) {
	const path = "testdata/released-actions.txt"
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	unseen := strings.Split(strings.TrimSpace(string(text)), "\n")
	versions := maps.Clone(idleActions)
	for a, row := range Actions {
		versions[string(a)] = row.Since
	}
	earlier := cluster.EarlierReleases()
	last := earlier[len(earlier)-1]
	for action, since := range versions {
		line := fmt.Sprint(since, " ", action)
		switch i := slices.Index(unseen, line); {
		case i >= 0:
			unseen = slices.Delete(unseen, i, i+1)
		case since <= last.Protocol:
			t.Errorf("%s has version %d, but no release is known to have it. A new action needs cluster.ProtocolVersion, which must be above %d. If release %s has the action, add %q to %s",
				action, since, last.Protocol, last.Number, line, path)
		case since != cluster.ProtocolVersion:
			t.Errorf("%s has version %d, and cluster.ProtocolVersion is %d", action, since, cluster.ProtocolVersion)
		}
	}
	if len(unseen) > 0 {
		t.Errorf("these actions are released, and must keep their versions: %q", unseen)
	}
}
