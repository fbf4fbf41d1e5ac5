package s3request

import (
	"encoding/xml"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"weedd/daemon/s3/api/s3error"
)

type value struct {
	XMLName xml.Name `xml:"Root"`
	Key     string
}

func TestOnlyPlainAndSmallDocumentsAreRead(t *testing.T) {
	t.Parallel()
	nested := func(n int) string {
		return "<Root><Key>k</Key>" + strings.Repeat("<a>", n-1) + strings.Repeat("</a>", n-1) + "</Root>"
	}
	for document, valid := range map[string]bool{
		"\ufeff" + XMLDeclaration + `<Root xmlns="x"><Key>&#x6b;</Key></Root><!-- end -->` + "\n": true,
		`<s:Root xmlns:s="x"><s:Key><![CDATA[k]]></s:Key></s:Root>`:                               true,

		nested(maxXMLDepth):     true,
		nested(maxXMLDepth + 1): false,
		"<Root>" + strings.Repeat("<a/>", maxXMLElements) + "</Root>": false,

		`<Root a="'>" b='"'><!--` + strings.Repeat(" ", maxTagSize) + "--><Key>k</Key></Root>": true,

		"<Root" + strings.Repeat(` a=">"`, maxTagSize) + "><Key>k</Key></Root>": false,

		`<!DOCTYPE Root [<!ENTITY e "k">]><Root><Key>k</Key></Root>`: false,
		`<?xml version="1.0" encoding="ISO-8859-1"?><Root/>`:         false,

		"<Root><Key>&e;</Key></Root>": false,
		"<Root><Key>k</Root></Key>":   false,
		"<Root><Key>k</Key>":          false,
		"<Root/><Root/>":              false,
		"<Root/></Root>":              false,
		"<Root/>text":                 false,
		"<Root/><":                    false,
		"<Other/>":                    false,
		"":                            false,
	} {
		var v value
		if err := DecodeXML([]byte(document), &v); valid && (err != nil || v.Key != "k") || !valid && s3error.CodeOf(err) != s3error.MalformedXML {
			t.Errorf("%.80q: %+v, %v", document, v, err)
		}
	}
}

func TestElementsAreWrittenAsAmazonDoes(t *testing.T) {
	t.Parallel()
	d := NewDocument("Root").Open("A").Time("T", time.Date(2030, 1, 2, 4, 4, 5, 999e6, time.FixedZone("", 3600))).ETag("e").Optional("None", "").Text("K", "\x00\x1b\xff")
	const want = `<Root xmlns="http://s3.amazonaws.com/doc/2006-03-01/"><A><T>2030-01-02T03:04:05.000Z</T><ETag>&quot;e&quot;</ETag>` + "<K>&#x0;&#x1b;\ufffd</K></A></Root>"
	if got := string(d.Root()); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

// A reader gets the text that was written, or refuses the document if XML cannot carry that text.
func FuzzTextStaysText(f *testing.F) {
	for _, seed := range []string{"</Key><Key>", "]]>&amp;", " \r\n\t", "\x01", "\u0085\u2028\uffff", "\xff"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		document := NewDocument("Root").Text("Key", text).Root()
		if strings.Count(string(document), "<") != 4 || !utf8.Valid(document) {
			t.Fatalf("%q", document)
		}
		forbidden := strings.ContainsFunc(text, func(r rune) bool {
			return r < ' ' && r != '\t' && r != '\n' && r != '\r' || r == 0xfffe || r == 0xffff
		})
		var v value
		if err := DecodeXML(document, &v); (err != nil) != forbidden || err == nil && v.Key != string([]rune(text)) {
			t.Fatalf("%q is read as %q, %v", text, v.Key, err)
		}
	})
}

// DecodeXML refuses more than xml.Unmarshal does, and otherwise reads the same.
func FuzzDecode(f *testing.F) {
	f.Add([]byte(XMLDeclaration + `<Root xmlns="x"><Key a="b">k<!-- c --></Key><Other/></Root>`))
	f.Fuzz(func(t *testing.T, document []byte) {
		var got, want value
		if err := DecodeXML(document, &got); err != nil {
			if s3error.CodeOf(err) != s3error.MalformedXML {
				t.Fatal(err)
			}
			return
		}
		if err := xml.Unmarshal(document, &want); err != nil || got.Key != want.Key {
			t.Fatalf("%q is read as %q, want %q, %v", document, got.Key, want.Key, err)
		}
	})
}
