package s3request

import (
	"bytes"
	"encoding/xml"
	"errors"
	"fmt"
	"io"

	"weedd/daemon/s3/api/s3error"
)

// The limits of a document in a request. A completion of 10,000 parts is the largest that S3 has.
const (
	maxXMLDepth    = 8
	maxXMLElements = 100_000
	maxTagSize     = 1 << 10 // the decoder needs many times the memory of a tag's attributes
)

// DecodeXML reads a document into v, as xml.Unmarshal does. It refuses a document type, and with that
// all entities but XML's own. The error is MalformedXML.
func DecodeXML(document []byte, v any) error {
	tokens := &checkedTokens{document: document, from: xml.NewDecoder(bytes.NewReader(document))}
	err := xml.NewTokenDecoder(tokens).Decode(v)
	if err == io.EOF {
		err = errors.New("it has no element")
	}
	for err == nil { // nothing but comments and spaces may follow
		_, err = tokens.Token()
	}
	if err != io.EOF {
		return s3error.New(s3error.MalformedXML, "The XML of the request is not valid: %.200s", err.Error())
	}
	return nil
}

// checkedTokens passes on the tokens of a document until one breaks a limit.
type checkedTokens struct {
	document        []byte
	from            *xml.Decoder
	depth, elements int
}

// Token implements xml.TokenReader.
func (c *checkedTokens) Token() (xml.Token, error) {
	if beginsLongTag(c.document[c.from.InputOffset():]) {
		return nil, fmt.Errorf("it has a tag of more than %d bytes", maxTagSize)
	}
	token, err := c.from.RawToken()
	if err == nil {
		err = c.check(token)
	}
	if err != nil {
		return nil, err
	}
	return token, nil
}

// beginsLongTag reports whether rest begins with a tag that does not end within maxTagSize.
func beginsLongTag(rest []byte) bool {
	if len(rest) <= maxTagSize || rest[0] != '<' || rest[1] == '!' { // comments and CDATA are text
		return false
	}
	var quote byte // that has begun the present value
	for _, c := range rest[:maxTagSize] {
		switch {
		case quote == 0 && c == '>':
			return false
		case quote == 0 && (c == '"' || c == '\''):
			quote = c
		case quote == c:
			quote = 0
		}
	}
	return true
}

// check counts a token, and refuses it if it breaks a limit, declares a document type, or stands
// outside the one root element.
func (c *checkedTokens) check(token xml.Token) error {
	switch token := token.(type) {
	case xml.Directive:
		return errors.New("document types and entities are not allowed")
	case xml.CharData:
		if c.depth == 0 && len(bytes.Trim(token, " \t\r\n\ufeff")) > 0 {
			return errors.New("it has text outside its root element")
		}
	case xml.StartElement:
		if c.depth == 0 && c.elements > 0 {
			return errors.New("it has two root elements")
		}
		c.depth++
		if c.depth > maxXMLDepth {
			return fmt.Errorf("its elements are nested more than %d deep", maxXMLDepth)
		}
		c.elements++
		if c.elements > maxXMLElements {
			return fmt.Errorf("it has more than %d elements", maxXMLElements)
		}
	case xml.EndElement:
		c.depth--
		if c.depth < 0 {
			return errors.New("it ends an element that has not begun")
		}
	}
	return nil
}
