package buckets

import (
	"reflect"
	"strings"
	"testing"

	"weedd/daemon/s3/api/s3error"
)

const sample = "<CORSConfiguration><CORSRule><ID>a</ID><AllowedOrigin>*</AllowedOrigin><AllowedMethod>GET</AllowedMethod>" +
	"<AllowedHeader>x-*</AllowedHeader><ExposeHeader>ETag</ExposeHeader><MaxAgeSeconds>1</MaxAgeSeconds></CORSRule></CORSConfiguration>"

func TestBadRulesAreRefused(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		old, new string
		code     s3error.Code
	}{
		{"", "", ""},
		{"CORSRule", "Rule", s3error.MalformedXML},
		{"AllowedHeader", "AllowedHeaders", s3error.MalformedXML},
		{"<AllowedOrigin>*</AllowedOrigin>", "", s3error.MalformedXML},
		{">1<", ">-1<", s3error.MalformedXML},
		{"GET", "PATCH", s3error.InvalidRequest},
		{"x-*", "*-*", s3error.InvalidRequest},
		{"ETag", "*", s3error.InvalidRequest},
		{"ETag", "ETag&#xd;&#xa;Other", s3error.InvalidRequest},
	} {
		if _, err := parseCORS([]byte(strings.ReplaceAll(sample, c.old, c.new))); s3error.CodeOf(err) != c.code {
			t.Errorf("%s for %s: %v, want %s", c.new, c.old, err, c.code)
		}
	}
}

func TestAWildcardStandsForAnyText(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]bool{"abba": true, "AB.x.ba": true, "aba": false, "xabba": false, "abbax": false, "": false} {
		if matchesWildcard("ab*ba", text) != want {
			t.Errorf("%q: want %v", text, want)
		}
	}
}

// Rules that were accepted are the same after they have been written and read again.
func FuzzParse(f *testing.F) {
	f.Add([]byte(sample))
	f.Fuzz(func(t *testing.T, document []byte) {
		rules, err := parseCORS(document)
		if err != nil {
			return
		}
		if again, err := parseCORS(corsDocument(rules).Bytes()); err != nil || !reflect.DeepEqual(again, rules) {
			t.Fatalf("%+v has become %+v, %v", rules, again, err)
		}
	})
}
