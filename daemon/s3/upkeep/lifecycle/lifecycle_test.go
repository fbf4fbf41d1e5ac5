package lifecycle_test

import (
	"fmt"
	"net/http"
	"reflect"
	"strings"
	"testing"
	"time"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/api/s3rules"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/upkeep/lifecycle"
)

const (
	enabled = "<Status>Enabled</Status>"
	all     = enabled + "<Filter/>"
	daily   = "<Expiration><Days>1</Days></Expiration>"
	tag     = "<Tag><Key>k</Key><Value>v</Value></Tag>"
)

func document(rules ...string) string {
	return "<LifecycleConfiguration><Rule>" + strings.Join(rules, "</Rule><Rule>") + "</Rule></LifecycleConfiguration>"
}

func filtered(filter string) string { return enabled + "<Filter>" + filter + "</Filter>" }

var (
	fullXML = document(
		filtered("<And><Prefix> a&amp;b/</Prefix>"+tag+"<ObjectSizeGreaterThan>0</ObjectSizeGreaterThan><ObjectSizeLessThan>9</ObjectSizeLessThan></And>")+
			"<Expiration><Date>2030-01-01T00:00:00.000Z</Date></Expiration>"+
			"<NoncurrentVersionExpiration><NoncurrentDays>2</NoncurrentDays><NewerNoncurrentVersions>3</NewerNoncurrentVersions></NoncurrentVersionExpiration>",
		"<ID>rule-1</ID><Status>Disabled</Status><Filter/><Expiration><ExpiredObjectDeleteMarker>true</ExpiredObjectDeleteMarker></Expiration>"+
			"<AbortIncompleteMultipartUpload><DaysAfterInitiation>7</DaysAfterInitiation></AbortIncompleteMultipartUpload>",
		filtered(tag)+"<Expiration><Days>4</Days><ExpiredObjectDeleteMarker>false</ExpiredObjectDeleteMarker></Expiration>",
		all+"<Expiration><ExpiredObjectDeleteMarker>false</ExpiredObjectDeleteMarker></Expiration>")
	fullJSON = `{"TransitionDefaultMinimumObjectSize": "all_storage_classes_128K", "Rules": [
		{"Status": "Enabled", "Filter": {"And": {"Prefix": " a&b/", "Tags": [{"Key": "k", "Value": "v"}], "ObjectSizeGreaterThan": 0, "ObjectSizeLessThan": 9}},
		 "Expiration": {"Date": "2030-01-01"}, "NoncurrentVersionExpiration": {"NoncurrentDays": 2, "NewerNoncurrentVersions": 3}, "Transitions": []},
		{"ID": "rule-1", "Status": "Disabled", "Filter": {}, "Expiration": {"ExpiredObjectDeleteMarker": true}, "AbortIncompleteMultipartUpload": {"DaysAfterInitiation": 7}},
		{"Status": "Enabled", "Filter": {"Tag": {"Key": "k", "Value": "v"}}, "Expiration": {"Days": 4}},
		{"Status": "Enabled", "Expiration": {"ExpiredObjectDeleteMarker": false}}]}`
)

func TestXMLAndJSONGiveTheSameRules(t *testing.T) {
	tags := []metadata.Pair{{Name: "k", Value: "v"}}
	want := []s3rules.LifecycleRule{
		{ID: "rule-2", Prefix: " a&b/", Tags: tags, LargerThan: new(int64(0)), SmallerThan: new(int64(9)),
			ExpireDate: time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC), OldVersionDays: 2, KeptOldVersions: 3},
		{ID: "rule-1", Disabled: true, ExpireMarkers: true, AbortUploadsAfter: 7},
		{ID: "rule-3", Tags: tags, ExpireDays: 4},
		{ID: "rule-4"},
	}
	for _, text := range []string{fullXML, fullJSON, string(lifecycle.Document(want).Bytes())} {
		if got, err := lifecycle.ParseFile([]byte(text)); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s\ngives %+v, %v", text, got, err)
		}
	}
}

func TestWrongRulesAreRefusedWithTheirCause(t *testing.T) {
	many := func(n int, rule string) (rules []string) {
		for i := range n {
			rules = append(rules, fmt.Sprintf("<ID>%d</ID>%s", i, rule))
		}
		return rules
	}
	old := func(inner string) string {
		return "<NoncurrentVersionExpiration>" + inner + "</NoncurrentVersionExpiration>"
	}
	const abort = "<AbortIncompleteMultipartUpload><DaysAfterInitiation>1</DaysAfterInitiation></AbortIncompleteMultipartUpload>"
	for code, cases := range map[s3error.Code][]struct{ says, text string }{
		s3error.MalformedXML: {
			{"at least one Rule", "<LifecycleConfiguration/>"},
			{"Enabled or Disabled", document("<Status>enabled</Status><Filter/>" + daily)},
			{"either a Filter or a Prefix", document(all + "<Prefix>a</Prefix>" + daily)},
			{"into And", document(filtered("<Prefix>a</Prefix>"+tag) + daily)},
			{"only one Tag", document(filtered(tag+tag) + daily)},
			{`no element "prefix"`, document(filtered("<prefix>a</prefix>") + daily)},
			{"must hold elements", document(filtered("logs/") + daily)},
			{"ExpiredObjectAllVersions", document(all + "<Expiration><Days>1</Days><ExpiredObjectAllVersions>true</ExpiredObjectAllVersions></Expiration>")},
			{"exactly one", document(all + "<Expiration><Days>1</Days><Date>2030-01-01T00:00:00Z</Date></Expiration>")},
			{"exactly one", document(all + "<Expiration/>")},
			{"whole number", document(all + "<Expiration><Days>2147483648</Days></Expiration>")},
			{"needs NoncurrentDays", document(all + old(""))},
			{`no element "Filters"`, `{"Rules": [{"Status": "Enabled", "Filters": {"Prefix": "a"}, "Expiration": {"Days": 1}}]}`},
			{"follows", fullJSON + "{}"},
			{"neither XML nor", ""},
			{"line 3 has the quote", "\n{\n“Rules”: []\n}"},
			{"line 1 is not valid JSON (invalid character", "x"},
		},
		s3error.InvalidArgument: {
			{"positive", document(all + "<Expiration><Days>0</Days></Expiration>")},
			{"midnight", document(all + "<Expiration><Date>2030-01-01T00:00:00+01:00</Date></Expiration>")},
			{"midnight", document(all + "<Transition><Date>2030-01-01T10:00:00Z</Date></Transition>")},
			{"255", document("<ID>" + strings.Repeat("i", 256) + "</ID>" + all + daily)},
			{"Two rules", document("<ID>i</ID>"+all+daily, "<ID>i</ID>"+all+daily)},
			{"100", document(all + old("<NoncurrentDays>1</NoncurrentDays><NewerNoncurrentVersions>101</NewerNoncurrentVersions>"))},
			{"negative", document(filtered("<ObjectSizeGreaterThan>-1</ObjectSizeGreaterThan>") + daily)},
		},
		s3error.InvalidRequest: {
			{"one action", document(all)},
			{"tags or sizes", document(filtered(tag) + abort)},
			{"tags or sizes", document(filtered(tag) + "<Expiration><ExpiredObjectDeleteMarker>true</ExpiredObjectDeleteMarker></Expiration>")},
			{"greater than", document(filtered("<And><ObjectSizeGreaterThan>5</ObjectSizeGreaterThan><ObjectSizeLessThan>5</ObjectSizeLessThan></And>") + daily)},
			{"each rule a Filter", document(all+daily, enabled+"<Prefix/>"+daily)},
			{"limit is 1000", document(many(1001, all+daily)...)},
			{"limit is 262144", document(many(260, filtered("<Prefix>"+strings.Repeat("p", 1024)+"</Prefix>")+daily)...)},
		},
		s3error.InvalidTag: {{"Two tags", document(filtered("<And>"+tag+tag+"</And>") + daily)}},
		s3error.NotImplemented: {
			{"support Transition", document(all + daily + "<Transition><Days>0</Days><StorageClass>GLACIER</StorageClass></Transition>")},
			{"NoncurrentVersionTransition", `{"Rules": [{"Status": "Enabled", "Filter": {}, "NoncurrentVersionTransitions": [{"NoncurrentDays": 1}]}]}`},
		},
	} {
		for _, c := range cases {
			if _, err := lifecycle.ParseFile([]byte(c.text)); s3error.CodeOf(err) != code || !strings.Contains(err.Error(), c.says) {
				t.Errorf("%.200s\ngives %s, %v; want %s, %q", c.text, s3error.CodeOf(err), err, code, c.says)
			}
		}
	}
}

func TestTheIDOfARuleStaysTextInHeaders(t *testing.T) {
	h, due := http.Header{}, &s3rules.Due{At: time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC), Rule: "a \"b\"\r\n"}
	lifecycle.SetExpiration(h, due)
	lifecycle.SetAbortDate(h, due)
	want := http.Header{
		"X-Amz-Expiration":    {`expiry-date="Tue, 01 Jan 2030 00:00:00 GMT", rule-id="a%20%22b%22%0D%0A"`},
		"X-Amz-Abort-Date":    {"Tue, 01 Jan 2030 00:00:00 GMT"},
		"X-Amz-Abort-Rule-Id": {"a%20%22b%22%0D%0A"},
	}
	if !reflect.DeepEqual(h, want) {
		t.Errorf("got %v", h)
	}
}

// Each refusal has a code, and the document of accepted rules gives the same rules.
func FuzzParseFile(f *testing.F) {
	for _, seed := range []string{fullXML, fullJSON, document(enabled + "<Prefix>a</Prefix>" + daily)} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		rules, err := lifecycle.ParseFile(text)
		if err != nil {
			if s3error.CodeOf(err) == "" {
				t.Fatalf("%v has no code", err)
			}
			return
		}
		if again, err := lifecycle.Parse(lifecycle.Document(rules).Bytes()); err != nil || !reflect.DeepEqual(again, rules) {
			t.Fatalf("%+v come back as %+v, %v", rules, again, err)
		}
	})
}

func TestARuleOfMinIOMayHaveAnEmptyPrefixBesideItsFilter(t *testing.T) {
	const filter = "<Status>Enabled</Status><Filter><Prefix>logs/</Prefix></Filter>"
	rules, err := lifecycle.Parse([]byte(document(filter + "<Prefix/>" + daily)))
	if err != nil || rules[0].Prefix != "logs/" {
		t.Errorf("got %+v, %v", rules, err)
	}
	if rules, err := lifecycle.Parse([]byte(document(filter + "<Prefix>a</Prefix>" + daily))); err == nil {
		t.Errorf("two prefixes give %+v", rules)
	}
}

func TestARuleWithoutAnAgeMayNotKeepFewerVersionsThanAnEarlierOne(t *testing.T) {
	keeps := func(versions, age string) string {
		return all + "<NoncurrentVersionExpiration>" + age + "<NewerNoncurrentVersions>" + versions + "</NewerNoncurrentVersions></NoncurrentVersionExpiration>"
	}
	const day = "<NoncurrentDays>1</NoncurrentDays>"
	for later, isRefused := range map[string]bool{keeps("1", ""): true, keeps("5", ""): false, keeps("1", day): false} {
		if _, err := lifecycle.Parse([]byte(document(keeps("5", day), later))); (err != nil) != isRefused {
			t.Errorf("%s: %v", later, err)
		}
	}
}

func TestARuleOfMinIOWithoutAnAgeGetsOneDay(t *testing.T) {
	for _, text := range []string{
		document(all + "<NoncurrentVersionExpiration><NewerNoncurrentVersions>3</NewerNoncurrentVersions></NoncurrentVersionExpiration>"),
		`{"Rules": [{"Status": "Enabled", "NoncurrentVersionExpiration": {"NewerNoncurrentVersions": 3}}]}`,
	} {
		rules, err := lifecycle.ParseFile([]byte(text))
		if err != nil || rules[0].OldVersionDays != 1 || rules[0].KeptOldVersions != 3 {
			t.Errorf("%s gives %+v, %v", text, rules, err)
		}
	}
}
