package positional

import (
	"bytes"
	"encoding/hex"
	"errors"
	"reflect"
	"strings"
	"testing"
	"time"
)

type sample struct {
	Flag    bool
	Small   uint8
	Signed  int64
	Text    string
	Time    time.Time
	Pointer *[]string
	Map     map[string]bool
	Array   [2]byte
	Bytes   []byte
	Nested  struct{ Count uint64 }
}

func unhex(text string) []byte {
	b, err := hex.DecodeString(strings.ReplaceAll(text, " ", ""))
	if err != nil {
		panic(err)
	}
	return b
}

var samples = map[string]sample{
	"00":                       {},
	"01 01":                    {Flag: true},
	"06 ff01 03":               {Small: 255, Signed: -2},
	"08 02ff00":                {Text: "\xff\x00"},
	"10 0105":                  {Time: time.Unix(-1, 5).UTC()},
	"20 00":                    {Pointer: new([]string)},
	"20 02 00 0161":            {Pointer: &[]string{"", "a"}},
	"40 03 0001 016100 016201": {Map: map[string]bool{"b": true, "a": false, "": true}},
	"8003 0007 0109":           {Array: [2]byte{0, 7}, Bytes: []byte{9}},
	"8004 0103":                {Nested: struct{ Count uint64 }{3}},
}

func TestEachKindHasItsBytes(t *testing.T) {
	for text, want := range samples {
		b := unhex(text)
		if got := Append(nil, &want); !bytes.Equal(got, b) {
			t.Errorf("%+v is %x, want %s", want, got, text)
		}
		got := sample{Text: "left over"}
		for n := range b {
			if Decode(b[:n], &got) == nil {
				t.Errorf("%d bytes of %s were accepted", n, text)
			}
		}
		err := Decode(b, &got)
		clear(b)
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s is %+v, %v; want %+v", text, got, err, want)
		}
	}
}

func TestEqualValuesHaveEqualBytes(t *testing.T) {
	now := time.Now()
	a := sample{Time: now.In(time.FixedZone("", 3600)), Map: map[string]bool{}, Bytes: []byte{}}
	if b := (sample{Time: now.UTC()}); !bytes.Equal(Append(nil, &a), Append(nil, &b)) {
		t.Error("a zone, an empty map or an empty slice shows in the bytes")
	}
}

func TestOtherBytesAreRefused(t *testing.T) {
	for why, text := range map[string]string{
		"a byte follows":            "00 00",
		"a varint is padded":        "8000",
		"a varint overflows":        "04 ffffffffffffffffff7f",
		"a number overflows":        "02 8102",
		"a bool is 2":               "40 01 0002",
		"an empty field is present": "08 00",
		"a second has 1e9 ns":       "10 00 8094ebdc03",
		"keys are out of order":     "40 02 016201 016101",
		"a key is repeated":         "40 02 016101 016101",
		"a length is huge":          "20 ffffffffffffffff7f",
	} {
		if Decode(unhex(text), &sample{}) == nil {
			t.Errorf("accepted although %s", why)
		}
	}
}

func TestAStructGrowsAtItsEnd(t *testing.T) {
	type older struct{ A string }
	type newer struct{ A, B string }
	if !bytes.Equal(Append(nil, &older{"a"}), Append(nil, &newer{A: "a"})) {
		t.Error("an empty new field changes the bytes")
	}
	if err := Decode(Append(nil, &newer{"a", "b"}), &older{}); !errors.Is(err, errUnknownField) {
		t.Errorf("an older build reads a new field: %v", err)
	}
}

func FuzzDecode(f *testing.F) {
	for text := range samples {
		f.Add(unhex(text))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		var v sample
		if Decode(b, &v) == nil && !bytes.Equal(Append(nil, &v), b) {
			t.Errorf("%x is accepted, but its value is encoded as %x", b, Append(nil, &v))
		}
	})
}
