package upload

import (
	"bytes"
	"cmp"
	"io"
	"net/http"
	"strings"

	"weedd/volume/base/membudget"
	"weedd/volume/web"
)

// openPlain finds the file in the form that most clients send, as curl -F file=@NAME does:
// one part, a file with a name, in a body of up to membudget.FirstPiece bytes. It reads the body in
// one piece, which takes a tenth of the time that package multipart needs.
//
// If anything is unusual it reports false. Then f is of no use, and body is to be read in
// place of r.Body.
func openPlain(r *http.Request, o Options) (f bodyFile, body io.Reader, ok bool) {
	boundary, ok := strings.CutPrefix(firstValue(r.Header[headerType]), "multipart/form-data; boundary=")
	if !ok || !isPlainBoundary(boundary) || r.ContentLength <= 0 || r.ContentLength > min(membudget.FirstPiece, o.Limit) {
		return f, r.Body, false
	}
	b := make([]byte, r.ContentLength)
	if n, err := io.ReadFull(r.Body, b); err != nil {
		return f, io.MultiReader(bytes.NewReader(b[:n]), r.Body), false
	}
	name, mediaType, data, ok := parsePlain(b, boundary)
	if !ok {
		return f, bytes.NewReader(b), false
	}
	f.name = cmp.Or(baseName(name), o.Name)
	f.mime = web.MediaTypeOf(mediaType, f.name, o.TypeName)
	f.inForm, f.data = true, data
	return f, nil, true
}

// isPlainBoundary reports whether s needs no quotes, and is not longer than the standard
// allows.
func isPlainBoundary(s string) bool {
	for i := range len(s) {
		if c := s[i] | 0x20; (c < 'a' || c > 'z') && (s[i] < '0' || s[i] > '9') && s[i] != '-' && s[i] != '_' {
			return false
		}
	}
	return s != "" && len(s) <= 70
}

// parsePlain returns the file in a form of exactly one part, whose only headers are a Content-Disposition with a
// file name and perhaps a Content-Type. For any other form ok is false.
func parsePlain(form []byte, boundary string) (name, mediaType string, data []byte, ok bool) {
	var buf [80]byte
	line := append(append(buf[:0], "--"...), boundary...)
	rest, ok := bytes.CutPrefix(form, line)
	rest, begun := bytes.CutPrefix(rest, newline)
	if !ok || !begun {
		return "", "", nil, false
	}
	for {
		field, after, ok := bytes.Cut(rest, newline)
		rest = after
		if !ok {
			return "", "", nil, false
		}
		if len(field) == 0 {
			break
		}
		if value, is := bytes.CutPrefix(field, []byte("Content-Disposition: form-data; name=\"")); is && name == "" {
			name, ok = plainFileName(value)
		} else if value, is := bytes.CutPrefix(field, []byte("Content-Type: ")); is && mediaType == "" {
			mediaType = string(value)
			ok = isPlainText(value) && value[0] != ' ' && value[len(value)-1] != ' '
		} else {
			ok = false
		}
		if !ok {
			return "", "", nil, false
		}
	}
	rest = bytes.TrimSuffix(rest, newline)
	rest, closed := bytes.CutSuffix(rest, []byte("--"))
	rest, ended := bytes.CutSuffix(rest, line)
	data, apart := bytes.CutSuffix(rest, newline)
	return name, mediaType, data, name != "" && closed && ended && apart && !bytes.Contains(data, line)
}

var newline = []byte("\r\n")

// plainFileName reads the rest of a Content-Disposition, from the value of name on. There
// may only be that value and a file name, with nothing escaped in them.
func plainFileName(b []byte) (string, bool) {
	field, b, _ := bytes.Cut(b, []byte("\"; filename=\""))
	name, after, closed := bytes.Cut(b, []byte(`"`))
	ok := closed && len(after) == 0 && isPlainText(name) && (len(field) == 0 || isPlainText(field)) &&
		bytes.IndexByte(field, '"') < 0 && bytes.IndexByte(name, '/') < 0
	return string(name), ok
}

// isPlainText reports whether b is a text in one line in which nothing is escaped.
func isPlainText(b []byte) bool {
	for _, c := range b {
		if c < ' ' || c == 0x7f || c == '\\' {
			return false
		}
	}
	return len(b) > 0
}
