package filelist

import (
	"bytes"
	"encoding/csv"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	encoding "golang.org/x/text/encoding/unicode"
	"pgregory.net/rapid"

	"weedd/volume"
)

// asTable writes entries like a spreadsheet, with the columns in any order.
func asTable(t *rapid.T, entries []Entry) string {
	columns := rapid.Permutation([]string{"path", "fid", "size", "sha256", "my notes"}).Draw(t, "columns")
	var b bytes.Buffer
	b.WriteString(rapid.SampledFrom([]string{"", "sep=;\n", "Our photos\n\n"}).Draw(t, "above"))
	w := csv.NewWriter(&b)
	w.Comma = rapid.SampledFrom([]rune(",;\t")).Draw(t, "comma")
	w.Write(columns)
	for _, e := range entries {
		size := fmt.Sprint(e.Size)
		if e.Size == SizeUnknown {
			size = rapid.SampledFrom([]string{"1.2E+07", "1,2E+07", "12 345 678", "", "12.0"}).Draw(t, "size")
		}
		cells := map[string]string{"path": e.Path, "fid": e.FID, "size": size, "sha256": strings.ToUpper(e.SHA256), "my notes": "a \"note\""}
		var row []string
		for _, c := range columns {
			row = append(row, cells[c])
		}
		w.Write(row)
	}
	w.Flush()
	return b.String()
}

func TestManifestsAreReadHoweverTheyWereSaved(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		var entries []Entry
		for i := range rapid.IntRange(1, 5).Draw(t, "files") {
			id := volume.FileID{Volume: volume.ID(1 + i), Key: volume.Key(rapid.Uint64Min(1).Draw(t, "key")), Cookie: volume.Cookie(rapid.Uint32().Draw(t, "cookie"))}
			entries = append(entries, Entry{
				Path: fmt.Sprint("d/", i, rapid.StringMatching(`[a-zü漢 ",;'=\\{\[-]{0,9}x`).Draw(t, "name")), FID: id.String(),
				Size: rapid.Int64Min(SizeUnknown).Draw(t, "size"), SHA256: hex.EncodeToString(rapid.SliceOfN(rapid.Byte(), 32, 32).Draw(t, "sum")),
			})
		}
		var text string
		if rapid.Bool().Draw(t, "table") {
			text = asTable(t, entries)
		} else {
			var b bytes.Buffer
			if err := Encode(&b, entries); err != nil {
				t.Fatal(err)
			}
			text = b.String()
			if rapid.Bool().Draw(t, "sizes are text") {
				for _, e := range entries {
					text = strings.ReplaceAll(text, fmt.Sprintf(`"size":%d,`, e.Size), fmt.Sprintf(`"Size": "%d",`, e.Size))
				}
			}
		}
		text = strings.ReplaceAll(text, "\n", rapid.SampledFrom([]string{"\n", "\r\n", "\r", "\r\n\r\n"}).Draw(t, "ends"))
		saved := []byte(text)
		switch rapid.SampledFrom([]string{"UTF-8", "with a mark", "UTF-16LE", "UTF-16BE", "UTF-16 without a mark"}).Draw(t, "encoding") {
		case "with a mark":
			saved = append([]byte("\xef\xbb\xbf"), saved...)
		case "UTF-16LE":
			saved, _ = encoding.UTF16(encoding.LittleEndian, encoding.UseBOM).NewEncoder().Bytes(saved)
		case "UTF-16BE":
			saved, _ = encoding.UTF16(encoding.BigEndian, encoding.UseBOM).NewEncoder().Bytes(saved)
		case "UTF-16 without a mark":
			saved, _ = encoding.UTF16(encoding.LittleEndian, encoding.IgnoreBOM).NewEncoder().Bytes(saved)
		}
		got, bad, err := ReadAll(bytes.NewReader(saved))
		if err != nil || len(bad) > 0 || !slices.Equal(got, entries) {
			t.Fatalf("%q\nis read as %+v, %v, %v\nwant %+v", saved, got, bad, err, entries)
		}
	})
}

func TestWhatASpreadsheetHasSpoiltIsNamed(t *testing.T) {
	t.Parallel()
	const sum = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"
	const columns = "path;fid;size;sha256\n"
	for text, want := range map[string]string{
		columns + "a;30163703712;1;" + sum:                       `line 2: fid "30163703712" is not a file id: a spreadsheet probably converted it to a number`,
		columns + "\na;3,01637E+06;1;" + sum:                     `line 3: fid "3,01637E+06" is not a file id: a spreadsheet`,
		columns + "a;3,016370371;1;" + sum:                       `a spreadsheet`, // a digit is missing
		columns + "a;3,0163703712;1;1.2E+63":                     `line 2: sha256 "1.2e+63" is not 64 hex digits: a spreadsheet`,
		columns + "a;b;3,0163703712;1;" + sum:                    `line 2: it has 5 fields for 4 columns`,
		columns + "\"a;3,0163703712;1;" + sum:                    `line 2: `,
		columns + "\xfc;3,0163703712;1;" + sum:                   `line 2: "?" is not in UTF-8`,
		`{"path":"` + "\xfc" + `","fid":"3,0163703712"}`:         `is not in UTF-8`,
		`{"path":"a","fid":3.0163703712,"sha256":"` + sum + `"}`: `line 1: fid "3.0163703712" is not a file id: a spreadsheet`,
		"path,size\na,1\n":                                       "neither JSON lines nor a header with the columns",
		"[\n{}\n]":                                               "line 1: the entries are one JSON array",
		"{\n\"path\": \"a\"\n}":                                  "line 1: an entry spans several lines",
		"PK\x03\x04...":                                          "save the sheet as CSV UTF-8",
		"\x1f\x8b\x08...":                                        "gunzip",
		`{"path":"` + strings.Repeat("x", maxLineLength) + `"}`:  "line 1 is too long",
	} {
		entries, bad, err := ReadAll(strings.NewReader(text))
		if said := fmt.Sprint(bad, err); len(entries) > 0 || !strings.Contains(said, want) {
			t.Errorf("%.99q: %v, %s; want %q", text, entries, said, want)
		}
	}
}

func TestNoIDOfAListIsPassedOver(t *testing.T) {
	t.Parallel()
	const a, b = "3,01637037d6", "4,02637037d6"
	for _, c := range []struct {
		why, text string
		ids       int
		bad       string
	}{
		{"a title and a comment", "Files, December\n# " + a + "\n" + b, 1, "[]"},
		{"a column of CSV", "\"fid\"\r\n\"" + a + "\"\r\n\"" + b + "\"\r\n", 2, "[]"},
		{"joined files", "\ufeff" + a + "\r\n\ufeff" + b + "\r\n\x1a", 2, "[]"},
		{"a first id without its volume", "\n,01637037d6\n" + b, 1, "[line 2: "},
		{"a title with a number", "Report,202612\n" + b, 1, "[]"},
		{"a first id with a space", "3, 01637037d6\n" + b, 1, "[line 1: "},
		{"a first id with colour codes", "3,\x1b[32m01637037d6\x1b[0m\n" + b, 1, "[line 1: "},
		{"a first id in two cells", "3;01637037d6\n" + b, 1, `[line 1: `},
	} {
		entries, bad, err := ReadAll(strings.NewReader(c.text))
		if err != nil || len(entries) != c.ids || !strings.HasPrefix(fmt.Sprint(bad), c.bad) {
			t.Errorf("%s: %v, %v, %v", c.why, entries, bad, err)
		}
	}
}

func FuzzManifest(f *testing.F) {
	f.Add([]byte(`{"path":"a","fid":"3,0163703712","size":1,"sha256":"e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"}`))
	f.Add([]byte("path;fid;sha256\r\na;\"3,0163703712\";e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"))
	f.Add([]byte("3,01637037d6  12  2026-01-31T12:00:00Z  never  ../a b\n4,02637037d6"))
	f.Add([]byte(`{"fid":"3,01637037d6","size":1,"name":"a/\n"}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		entries, _, _ := ReadAll(bytes.NewReader(text))
		entries = slices.DeleteFunc(entries, func(e Entry) bool {
			if e.SHA256 == "" {
				checkListedPath(t, e)
			}
			return e.SHA256 == ""
		})
		var b bytes.Buffer
		if err := Encode(&b, entries); err != nil {
			t.Fatal(err)
		}
		again, bad, err := ReadAll(&b)
		if err != nil || len(bad) > 0 || !slices.Equal(again, entries) {
			t.Errorf("%+v is read again as %+v, %v, %v", entries, again, bad, err)
		}
		for _, e := range entries {
			if e.check() != nil || !utf8.ValidString(e.Path) {
				t.Errorf("%+v is taken", e)
			}
		}
	})
}
