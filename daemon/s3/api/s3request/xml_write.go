package s3request

import (
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"weedd/daemon/s3/api/s3error"
)

// XMLDeclaration begins every document. A response that keeps its connection alive sends it first,
// then spaces, then Document.Root.
const XMLDeclaration = `<?xml version="1.0" encoding="UTF-8"?>` + "\n"

// XMLContentType is that of all documents.
const XMLContentType = "application/xml"

const namespace = `xmlns="http://s3.amazonaws.com/doc/2006-03-01/"`

// Document is an XML document that is being written. Texts are escaped, so whatever users have written stays text.
// The names of its elements are not, so they must be the program's own, or checked. Its methods return it, so that calls can be chained.
type Document struct {
	text []byte
	open []string // the elements that have no end tag yet
}

// NewDocument begins a document in S3's namespace.
func NewDocument(root string) *Document {
	return (&Document{text: []byte(XMLDeclaration)}).OpenWith(root, namespace)
}

// ErrorDocument returns the document of an error. It has no namespace, as at Amazon.
func ErrorDocument(e *s3error.Error, resource, requestID string) *Document {
	d := (&Document{text: []byte(XMLDeclaration)}).Open("Error").Text("Code", string(e.Code)).Text("Message", e.Message)
	for _, detail := range e.Details {
		d.Text(detail.Name, detail.Value)
	}
	return d.Text("Resource", resource).Text("RequestId", requestID)
}

// Open begins an element.
func (d *Document) Open(name string) *Document {
	d.text = d.beginElement(name)
	d.open = append(d.open, name)
	return d
}

// OpenWith begins an element with attributes, which are not escaped.
func (d *Document) OpenWith(name, attributes string) *Document {
	d.text = append(d.text, "<"+name+" "+attributes+">"...)
	d.open = append(d.open, name)
	return d
}

// Close ends the element that was begun last.
func (d *Document) Close() *Document {
	last := len(d.open) - 1
	d.endElement(d.text, d.open[last])
	d.open = d.open[:last]
	return d
}

// Content adds text to the open element.
func (d *Document) Content(text string) *Document {
	d.text = appendEscaped(d.text, text)
	return d
}

// Text adds an element with a text.
func (d *Document) Text(name, text string) *Document {
	return d.endElement(appendEscaped(d.beginElement(name), text), name)
}

// beginElement returns the text of d with a start tag. The caller appends the content, and calls endElement.
func (d *Document) beginElement(name string) []byte {
	return append(append(append(d.text, '<'), name...), '>')
}

func (d *Document) endElement(text []byte, name string) *Document {
	d.text = append(append(append(text, "</"...), name...), '>')
	return d
}

// Grow makes room for n more bytes.
func (d *Document) Grow(n int) *Document {
	d.text = slices.Grow(d.text, n)
	return d
}

// Optional adds an element with a text, unless that is empty.
func (d *Document) Optional(name, text string) *Document {
	if text == "" {
		return d
	}
	return d.Text(name, text)
}

// Int adds an element with a number.
func (d *Document) Int(name string, n int64) *Document {
	return d.endElement(strconv.AppendInt(d.beginElement(name), n, 10), name)
}

// Bool adds an element with true or false.
func (d *Document) Bool(name string, b bool) *Document { return d.Text(name, strconv.FormatBool(b)) }

// Time adds an element with a time. It is cut to the second, so that it equals the time in headers.
func (d *Document) Time(name string, t time.Time) *Document {
	text := t.UTC().AppendFormat(d.beginElement(name), time.RFC3339) // much quicker than any other layout
	return d.endElement(append(text[:len(text)-len("Z")], ".000Z"...), name)
}

// ExactTime is Time with milliseconds.
func (d *Document) ExactTime(name string, t time.Time) *Document {
	return d.endElement(t.UTC().AppendFormat(d.beginElement(name), "2006-01-02T15:04:05.000Z"), name)
}

// ETag adds the element ETag, and puts the quotes around etag.
func (d *Document) ETag(etag string) *Document {
	text := appendEscaped(append(d.beginElement("ETag"), "&quot;"...), etag)
	return d.endElement(append(text, "&quot;"...), "ETag")
}

// Owner adds an element that names a key, such as Owner or Initiator.
func (d *Document) Owner(name, key string) *Document {
	return d.Open(name).Text("ID", key).Text("DisplayName", key).Close()
}

// Bytes ends all open elements, and returns the document.
func (d *Document) Bytes() []byte {
	for len(d.open) > 0 {
		d.Close()
	}
	return d.text
}

// Root ends all open elements, and returns the document without the XMLDeclaration.
func (d *Document) Root() []byte { return d.Bytes()[len(XMLDeclaration):] }

// Send sends the document as a whole response.
func (d *Document) Send(w http.ResponseWriter, status int) error {
	b := d.Bytes()
	w.Header().Set("Content-Type", XMLContentType)
	w.Header().Set("Content-Length", strconv.Itoa(len(b)))
	w.WriteHeader(status)
	_, err := w.Write(b)
	return err
}

// isPlain holds for the bytes that stand for themselves in the content of an element.
var isPlain = func() (table [256]bool) {
	for c := ' '; c <= '~'; c++ {
		table[c] = !strings.ContainsRune(`&<>"`, c)
	}
	return table
}()

// appendEscaped appends s as the content of an element. A character that XML 1.0 forbids becomes a
// reference, as at Amazon. A strict parser then refuses the document, which is better than reading
// the key of another object. A byte that is not UTF-8 becomes U+FFFD; no key has one.
func appendEscaped(b []byte, s string) []byte {
	plain := 0
	for plain < len(s) && isPlain[s[plain]] {
		plain++
	}
	b = append(b, s[:plain]...)
	for _, r := range s[plain:] {
		switch {
		case r == '&':
			b = append(b, "&amp;"...)
		case r == '<':
			b = append(b, "&lt;"...)
		case r == '>':
			b = append(b, "&gt;"...)
		case r == '"':
			b = append(b, "&quot;"...)
		case r < ' ', r >= 0x7f && r <= 0x9f, r == 0x2028, r == 0xfffe, r == 0xffff: // controls, the line separator, and no characters
			b = append(strconv.AppendInt(append(b, "&#x"...), int64(r), 16), ';')
		default:
			b = utf8.AppendRune(b, r)
		}
	}
	return b
}
