package cli

import (
	"fmt"
	"io"
	"reflect"
	"strings"
	"unicode"
	"unicode/utf8"
)

// printer is the output of commands. It escapes control characters, because anybody who
// may store files can choose their names.
type printer struct{ io.Writer }

// Write implements io.Writer.
func (p printer) Write(b []byte) (int, error) {
	if _, err := io.WriteString(p.Writer, escapeControls(string(b))); err != nil {
		return 0, err
	}
	return len(b), nil
}

// escapeControls escapes control characters that could steer a terminal as in JSON, such as
// \u001b.
func escapeControls(s string) string {
	steers := func(r rune) bool { return unicode.IsControl(r) && r != '\n' && r != '\t' }
	var out strings.Builder
	for {
		i := strings.IndexFunc(s, steers)
		if i < 0 {
			out.WriteString(s)
			return out.String()
		}
		r, size := utf8.DecodeRuneInString(s[i:])
		fmt.Fprintf(&out, `%s\u%04x`, s[:i], r)
		s = s[i+size:]
	}
}

// escapeLine makes text that somebody else chose fit for a place in one line or in one cell of a
// table. Besides control characters it escapes tabs, line breaks, bytes that are not UTF-8, and
// the characters that reverse the direction of what follows.
func escapeLine(s string) string {
	var out strings.Builder
	for s != "" {
		r, size := utf8.DecodeRuneInString(s)
		switch {
		case r == '\n':
			out.WriteString(`\n`)
		case r == '\t':
			out.WriteString(`\t`)
		case r == utf8.RuneError && size == 1:
			fmt.Fprintf(&out, `\x%02x`, s[0])
		case breaksLine(r):
			fmt.Fprintf(&out, `\u%04x`, r)
		default:
			out.WriteString(s[:size])
		}
		s = s[size:]
	}
	return out.String()
}

func breaksLine(r rune) bool {
	return unicode.In(r, unicode.Cc, unicode.Zl, unicode.Zp, unicode.Bidi_Control)
}

// escapeLines applies escapeLine to every string in *v, before it is printed as text. Reasons, problems
// and events quote the names of files, clients and directories in too many places to list.
func escapeLines[T any](v *T) { escapeStrings(reflect.ValueOf(v)) }

func escapeStrings(v reflect.Value) {
	switch v.Kind() {
	case reflect.String:
		if s := escapeLine(v.String()); s != v.String() {
			v.SetString(s)
		}
	case reflect.Pointer:
		escapeStrings(v.Elem())
	case reflect.Slice:
		for i := range v.Len() {
			escapeStrings(v.Index(i))
		}
	case reflect.Struct:
		for i := range v.NumField() {
			if v.Field(i).CanSet() {
				escapeStrings(v.Field(i))
			}
		}
	}
}

// escapedError is an error whose text has names of files.
type escapedError struct{ error }

func (e escapedError) Error() string { return escapeLine(e.error.Error()) }
func (e escapedError) Unwrap() error { return e.error }

// unescaped returns the writer below a printer, for binary output.
func unescaped(w io.Writer) io.Writer {
	if p, ok := w.(printer); ok {
		return p.Writer
	}
	return w
}
