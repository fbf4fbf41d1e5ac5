package s3request

import (
	"strings"
	"unicode/utf8"
)

// PlainXML reads a document in the form that most clients send, many times faster than DecodeXML. It
// knows no references, comments, prefixes or attributes but S3's namespace. If it cannot read a
// document to its end, the caller uses DecodeXML instead.
type PlainXML struct {
	rest string
}

// NewPlainXML returns a reader that stands behind the start tag of the root, if the document begins with one.
func NewPlainXML(document []byte, root string) (_ *PlainXML, ok bool) {
	p := &PlainXML{string(document)}
	if !p.skip(strings.TrimSuffix(XMLDeclaration, "\n")) {
		p.skip(`<?xml version='1.0' encoding='utf-8'?>`)
	}
	return p, p.Open(root) || p.skipTag("<", root, " "+namespace+">")
}

func (p *PlainXML) skip(text string) (ok bool) {
	p.rest, ok = strings.CutPrefix(p.rest, text)
	return ok
}

// skipTag skips white space and the tag that consists of before, name and after. If another text comes
// next, it skips nothing and reports false.
func (p *PlainXML) skipTag(before, name, after string) bool {
	next := *p
	for next.rest != "" && isSpace(next.rest[0]) {
		next.rest = next.rest[1:]
	}
	ok := next.skip(before) && next.skip(name) && next.skip(after)
	if ok {
		*p = next
	}
	return ok
}

func isSpace(c byte) bool { return c == ' ' || c == '\n' || c == '\t' || c == '\r' }

// Open skips the start tag of an element, if that comes next.
func (p *PlainXML) Open(name string) bool { return p.skipTag("<", name, ">") }

// Close skips the end tag of an element, if that comes next.
func (p *PlainXML) Close(name string) bool { return p.skipTag("</", name, ">") }

// Text skips the next element and returns its text, if it has this name and its text needs no
// decoding. The text shares the memory of the whole document.
func (p *PlainXML) Text(name string) (text string, ok bool) {
	next := *p
	if !next.Open(name) {
		return "", false
	}
	n := plainLength(next.rest)
	text, next.rest = next.rest[:n], next.rest[n:]
	if !next.skip("</") || !next.skip(name) || !next.skip(">") {
		return "", false
	}
	*p = next
	return text, true
}

// plainLength returns how many bytes at the start of s are characters that stand for themselves.
func plainLength(s string) (n int) {
	for n < len(s) {
		if isPlain[s[n]] {
			n++
			continue
		}
		r, size := utf8.DecodeRuneInString(s[n:])
		if r < utf8.RuneSelf || r >= utf8.RuneError && r <= 0xffff { // ASCII that is not plain, bad UTF-8, or U+FFFD to U+FFFF
			break
		}
		n += size
	}
	return n
}

// AtEnd reports whether only spaces are left.
func (p *PlainXML) AtEnd() bool { return strings.Trim(p.rest, " \n\t\r") == "" }
