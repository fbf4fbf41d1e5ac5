package config

import (
	"bytes"
	"fmt"
	"unicode/utf8"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/encoding/unicode/utf32"
)

// byteOrderMarks are the byte order marks by which editors show a file's encoding. Those of UTF-32
// come first, because one begins like that of UTF-16.
var byteOrderMarks = []struct {
	mark     string
	encoding encoding.Encoding
}{
	{"\xff\xfe\x00\x00", utf32.UTF32(utf32.LittleEndian, utf32.IgnoreBOM)},
	{"\x00\x00\xfe\xff", utf32.UTF32(utf32.BigEndian, utf32.IgnoreBOM)},
	{"\xff\xfe", unicode.UTF16(unicode.LittleEndian, unicode.IgnoreBOM)},
	{"\xfe\xff", unicode.UTF16(unicode.BigEndian, unicode.IgnoreBOM)},
	{"\xef\xbb\xbf", encoding.Nop},
}

// fileSignatures lists other file formats by their first bytes.
var fileSignatures = []struct{ begin, name string }{
	{"{\\rtf", "a rich text document (RTF)"}, {"PK\x03\x04", "a ZIP archive or an office document"}, {"\xd0\xcf\x11\xe0", "an office document"},
	{"%PDF", "a PDF document"}, {"\x1f\x8b", "compressed with gzip"}, {"\x7fELF", "a program"}, {"<!DOCTYPE", "a web page"}, {"<html", "a web page"}, {"<?xml", "XML"},
}

// toUTF8 converts a file to what TOML requires: UTF-8 without a byte order mark. fault
// says what is wrong with the file, in which line, or in line 0 for the whole. If text is
// nil, nothing more can be checked.
func toUTF8(data []byte) (text []byte, line int, fault string) {
	for _, k := range fileSignatures {
		if bytes.HasPrefix(data, []byte(k.begin)) {
			return nil, 0, fmt.Sprintf("is %s; save it as plain text", k.name)
		}
	}
	for _, m := range byteOrderMarks {
		if rest, ok := bytes.CutPrefix(data, []byte(m.mark)); ok {
			data, _ = m.encoding.NewDecoder().Bytes(rest) // invalid characters become U+FFFD
			break
		}
	}
	if len(data) > 1 && len(data)%2 == 0 && (data[0] == 0) != (data[1] == 0) { // UTF-16 without a byte order mark: TOML begins with ASCII
		order := unicode.LittleEndian
		if data[0] == 0 {
			order = unicode.BigEndian
		}
		data, _ = unicode.UTF16(order, unicode.IgnoreBOM).NewDecoder().Bytes(data)
	}
	data = bytes.TrimRight(data, "\x1a") // DOS end-of-file marks
	if i := bytes.IndexByte(data, 0); i >= 0 {
		return nil, lineOf(data, i), "contains zero bytes; it is not a text file, or was damaged by a power failure"
	}
	if bytes.Count(data, []byte("\r")) != bytes.Count(data, []byte("\r\n")) { // line ends of old Macs, or converted twice
		data = bytes.ReplaceAll(bytes.ReplaceAll(data, []byte("\r\r\n"), []byte("\n")), []byte("\r\n"), []byte("\n"))
		data = bytes.ReplaceAll(data, []byte("\r"), []byte("\n"))
	}
	if utf8.Valid(data) {
		return data, 0, ""
	}
	at := 0
	for r, n := utf8.DecodeRune(data); r != utf8.RuneError || n != 1; r, n = utf8.DecodeRune(data[at:]) {
		at += n
	}
	line = lineOf(data, at)
	data, _ = charmap.Windows1252.NewDecoder().Bytes(data)
	return data, line, "is not in UTF-8, but in an encoding such as Windows-1252; save the file as UTF-8"
}

func lineOf(data []byte, at int) int { return 1 + bytes.Count(data[:at], []byte("\n")) }
