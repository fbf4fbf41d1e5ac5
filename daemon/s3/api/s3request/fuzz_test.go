package s3request

import (
	"net/url"
	"slices"
	"strings"
	"testing"
	"unicode"

	"weedd/daemon/s3/access/rights"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
)

// Tags come out of a header as they went in, and so does a key out of a listing.
func FuzzEscapedText(f *testing.F) {
	f.Add("a b+c/%2F", "&=é\xff")
	f.Add("\x01", "")
	f.Fuzz(func(t *testing.T, name, value string) {
		tags, err := ParseTagHeader("first&" + url.QueryEscape(name) + "=" + url.QueryEscape(value))
		if strings.ContainsFunc(name+value, unicode.IsControl) {
			if err == nil || s3error.CodeOf(err) != s3error.InvalidTag {
				t.Fatalf("a control character gets %v", err)
			}
		} else if err != nil || !slices.Equal(tags, []metadata.Pair{{Name: "first"}, {Name: name, Value: value}}) {
			t.Fatalf("%q, %v", tags, err)
		}
		if _, err := ParseTagHeader(name); err != nil && s3error.CodeOf(err) != s3error.InvalidArgument && s3error.CodeOf(err) != s3error.InvalidTag {
			t.Fatal(err)
		}
		encoded := KeyEncoding("url").Encode(name)
		if key, err := url.PathUnescape(encoded); err != nil || key != name || strings.Contains(encoded, "+") {
			t.Fatalf("%q is encoded as %q", name, encoded)
		}
	})
}

// Tags and ACLs that were accepted are the same after they have been written and read again.
func FuzzDocuments(f *testing.F) {
	f.Add(TagsDocument([]metadata.Pair{{Name: "a", Value: "<\r>"}}).Bytes())
	f.Add(ACLDocument(rights.PublicReadWrite, "ann").Bytes())
	f.Fuzz(func(t *testing.T, document []byte) {
		if tags, err := ParseTags(document); err == nil {
			if again, err := ParseTags(TagsDocument(tags).Bytes()); err != nil || !slices.Equal(again, tags) {
				t.Fatalf("%q has become %q, %v", tags, again, err)
			}
		}
		if acl, err := parseACL(document, "ann", false); err == nil {
			if again, err := parseACL(ACLDocument(acl, "ann").Bytes(), "ann", false); err != nil || again != acl {
				t.Fatalf("%q has become %q, %v", acl, again, err)
			}
		}
	})
}
