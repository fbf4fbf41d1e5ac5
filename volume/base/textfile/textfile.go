// Package textfile reads text files in the encodings in which editors or shells save them.
//
// Notepad and Excel put a byte order mark before UTF-8, and PowerShell's > writes UTF-16. Every
// file that a person may have written is read through this package. The Go client uses it, so it
// imports only the standard library.
package textfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"unicode/utf8"
)

// Error says why a file is not usable as text.
type Error struct {
	Line   int    // 0 for the whole file
	Reason string // a sentence without its subject: "is compressed ..."
}

// NotUTF8 is the Reason for text in a code page.
const NotUTF8 = "is not in UTF-8, but in an encoding such as Windows-1252; save the file as UTF-8"

func (e *Error) Error() string {
	if e.Line == 0 {
		return "the file " + e.Reason
	}
	return fmt.Sprintf("line %d %s", e.Line, e.Reason)
}

// maxFile is far more than any file needs that is read as a whole. It stops a device or a disk's image that was named
// by mistake.
const maxFile = 32 << 20

// ReadAll is io.ReadAll, but refuses more than a file of settings can have.
func ReadAll(r io.Reader) ([]byte, error) {
	data, err := io.ReadAll(io.LimitReader(r, maxFile+1))
	if len(data) > maxFile {
		return nil, &Error{Reason: fmt.Sprintf("has more than %d MiB; name a smaller one", maxFile>>20)}
	}
	return data, err
}

// ReadFile is os.ReadFile with the limit of ReadAll.
func ReadFile(path string) ([]byte, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	data, err := ReadAll(file)
	if _, tooLarge := errors.AsType[*Error](err); tooLarge {
		return nil, &fs.PathError{Op: "read", Path: path, Err: err}
	}
	return data, err
}

// Read returns the text of a file, as Decode does. Its errors name the file.
func Read(path string) ([]byte, error) {
	data, err := ReadFile(path)
	if err != nil {
		return nil, err
	}
	text, err := Decode(data)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return text, nil
}

// Decode returns the text of a file as Normalize does, or an *Error if it is no text in Unicode.
// It does not guess a code page, since a wrong guess would change names and secrets.
func Decode(data []byte) ([]byte, error) {
	if err := CheckFormat(data); err != nil {
		return nil, err
	}
	text := Normalize(data)
	if at := bytes.IndexByte(text, 0); at >= 0 {
		return nil, &Error{lineOf(text, at), "contains zero bytes; it is not a text file, or was damaged by a power failure"}
	}
	if err := checkUTF8(text); err != nil {
		return nil, err
	}
	return text, nil
}

func checkUTF8(text []byte) error {
	for at := 0; at < len(text); {
		r, size := utf8.DecodeRune(text[at:])
		if r == utf8.RuneError && size == 1 {
			return &Error{lineOf(text, at), NotUTF8}
		}
		at += size
	}
	return nil
}

// otherFormats lists formats that are mistaken for text, by their first bytes.
var otherFormats = []struct{ begin, reason string }{
	{"{\\rtf", "is a rich text document (RTF); save it as plain text"},
	{"PK\x03\x04", "is a ZIP archive or an office document; save it as plain text, or save the sheet as CSV UTF-8"},
	{"\xd0\xcf\x11\xe0", "is an office document; save it as plain text, or save the sheet as CSV UTF-8"},
	{"%PDF", "is a PDF document; save it as plain text"},
	{"\x1f\x8b", "is compressed with gzip; gunzip it first"},
	{"\x7fELF", "is a program; name a text file"},
}

// CheckFormat returns an *Error if a file begins like a format that is not plain text.
func CheckFormat(start []byte) error {
	for _, f := range otherFormats {
		if bytes.HasPrefix(start, []byte(f.begin)) {
			return &Error{Reason: f.reason}
		}
	}
	return nil
}

func lineOf(text []byte, at int) int { return 1 + bytes.Count(text[:at], []byte("\n")) }

// Normalize converts UTF-16 and UTF-32 to UTF-8, ends lines with \n, and removes the byte order
// mark and DOS's end-of-file mark. It keeps all other bytes, also those that are not UTF-8. So it
// suits formats that are ASCII except in their comments.
func Normalize(data []byte) []byte {
	text := bytes.TrimRight(ToUTF8(data), "\x1a")
	for _, end := range []string{"\r\r\n", "\r\n", "\r"} { // \r\r\n comes from converting to CRLF twice
		text = bytes.ReplaceAll(text, []byte(end), []byte("\n"))
	}
	return text
}
