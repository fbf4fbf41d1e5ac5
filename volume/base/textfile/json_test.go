package textfile

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

var brokenJSON = map[string]string{
	"":                             "the file is empty",
	"{\n\"a\": [1,\n\n]}":          "line 2 has a comma after the last item",
	"{\r\n\"a\": 1,\r\n}":          "line 2 has a comma after the last item",
	"{\n\"a\": 1 // one\n}":        "line 2 has a comment",
	"# rules\n{}":                  "line 1 has a comment",
	"{\n\"a\":\u00a01}":            "line 2 has the invisible character U+00A0",
	"\ufeff{}":                     "line 1 has the invisible character U+FEFF",
	"{\n“a”: 1}":                   "line 2 has the quote “",
	"{\n'a': 1}":                   "line 2 has the quote '",
	"{\"a\": \"b”\n}":              "line 1 lacks a straight quote",
	"{\"a\": 1\n\"b\": 2}":         "line 2 has an unexpected \"; a comma",
	"{\"a\": [1]\n\n":              "line 1 is the last, but a closing bracket",
	"{\"a\"：1}":                    "line 1 has an unexpected ：",
	"{\n\"a\": \"caf\xe9\"}":       "line 2 is not in UTF-8",
	"{\n\x93a\x94: 1}":             "line 2 is not in UTF-8",
	"{}\n}":                        "line 2 is not valid JSON (invalid character '}' after top-level value)",
	"{\n\"a\": True}":              "line 2 is not valid JSON (invalid character 'T'",
	strings.Repeat("[", 20_000):    "line 1 is not valid JSON",
	"{\n\"a\": \"C:\\Users\\a\"\n": "line 2 is not valid JSON (invalid escape sequence `\\U` in string)",
}

func TestBrokenJSONGetsItsLineAndItsCause(t *testing.T) {
	for text, want := range brokenJSON {
		if err := CheckJSON([]byte(text)); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%.40q: %v, want %s", text, err, want)
		}
	}
	if err := CheckJSON([]byte("{\"a\": \"“\u00a0//\"}\r\n")); err != nil {
		t.Error(err)
	}
}

func FuzzCheckJSON(f *testing.F) {
	for text := range brokenJSON {
		f.Add([]byte(text))
	}
	f.Fuzz(func(_ *testing.T, text []byte) { _ = CheckJSON(text) })
}

func TestNoFileIsReadWithoutALimit(t *testing.T) {
	path := filepath.Join(t.TempDir(), "image")
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Truncate(path, maxFile+1); err != nil {
		t.Fatal(err)
	}
	_, textErr := Read(path)
	_, pemErr := ReadCertificates(path)
	for _, err := range []error{textErr, pemErr} {
		if err == nil || !strings.Contains(err.Error(), path+": the file has more than 32 MiB") {
			t.Error(err)
		}
	}
}
