package objects

import (
	"encoding/xml"
	"reflect"
	"strings"
	"testing"

	"weedd/daemon/s3/api/s3request"
)

// deleteDocuments says of each document whether it is plain.
var deleteDocuments = map[string]bool{
	`<Delete><Object><Key>a</Key></Object></Delete>`:                                                                    true,
	`<Delete><Quiet>false</Quiet><Object><Key> é/😀 </Key></Object><Object><Key></Key></Object></Delete>` + "\n":         true,
	s3request.XMLDeclaration + "<Delete>\n <Object>\n  <Key>a</Key>\n  <VersionId>v</VersionId>\n </Object>\n</Delete>": true,
	`<Delete xmlns="http://s3.amazonaws.com/doc/2006-03-01/"><Object><Key>a</Key></Object><Quiet>true</Quiet></Delete>`: true,

	`<Delete><Object><Key>a&amp;b</Key></Object></Delete>`:              false,
	"<Delete><Object><Key>a\r</Key></Object></Delete>":                  false,
	"<Delete><Object><Key>\xff\uffff</Key></Object></Delete>":           false,
	`<Delete><Object><Key>a</Key><ETag>e</ETag></Object></Delete>`:      false,
	`<Delete><Object><Key>a</Key><Key>b</Key></Object></Delete>`:        false,
	`<Delete><Quiet>1</Quiet><Object><Key>a</Key></Object></Delete>`:    false,
	`<Delete><Object><Key>a</Key></Object></Delete><Delete></Delete>`:   false,
	`<Delete><Object><Key>a</Key></Object>`:                             false,
	`<Delete><Object><Key>a<!-- b -->c</Key></Object></Delete>`:         false,
	`<Delete><Object><VersionId>v</VersionId><Key>a</Key></Object></D>`: false,
}

func TestOnlyPlainListsOfDeletionsAreReadWithoutTheDecoder(t *testing.T) {
	for document, plain := range deleteDocuments {
		if got := readPlainDeleteList([]byte(document)) != nil; got != plain {
			t.Errorf("%q: plain is %v", document, got)
		}
	}
	page := []byte("<Delete>" + strings.Repeat("<Object><Key>a</Key></Object>", 1000) + "</Delete>")
	if n := testing.AllocsPerRun(1, func() { _, _ = parseDeleteList(page) }); n > 2000 { // the decoder needs 15,000
		t.Errorf("1,000 keys take %v allocations", n)
	}
}

// Whatever is read as plain, the decoder reads the same.
func FuzzPlainDeleteList(f *testing.F) {
	for document := range deleteDocuments {
		f.Add([]byte(document))
	}
	f.Fuzz(func(t *testing.T, document []byte) {
		got := readPlainDeleteList(document)
		if got == nil {
			return
		}
		var want deleteList
		err := s3request.DecodeXML(document, &want)
		want.XMLName = (xml.Name{})
		if err != nil || !reflect.DeepEqual(*got, want) {
			t.Fatalf("%q is read as %+v; the decoder gives %+v, %v", document, got, want, err)
		}
	})
}
