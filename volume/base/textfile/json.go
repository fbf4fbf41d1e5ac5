package textfile

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// CheckJSON returns an *Error with the line and the cause, if a text is not one value of JSON.
func CheckJSON(text []byte) error {
	if json.Valid(text) {
		return checkUTF8(text)
	}
	// The appended zero is invalid anywhere in JSON. So the error's offset is that of a bad byte even if the text just ends too early.
	ended := jsontext.Value(append(slices.Clip(text), 0))
	broken, _ := errors.AsType[*jsontext.SyntacticError](ended.Format(jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true)))
	at := int(broken.ByteOffset)
	found, _ := utf8.DecodeRune(text[at:])
	before := bytes.TrimRight(text[:at], " \t\r\n")
	reason := fmt.Sprintf("is not valid JSON (%v)", broken.Err)
	switch {
	case len(bytes.TrimSpace(text)) == 0:
		return &Error{Reason: "is empty"}
	case at == len(text):
		at, reason = len(before), "is the last, but a closing bracket or quote is missing"
	case (found == ']' || found == '}') && bytes.HasSuffix(before, []byte(",")):
		at, reason = len(before), "has a comma after the last item; remove it"
	case found == '/' || found == '#':
		reason = "has a comment, which JSON does not allow; remove it"
	case strings.ContainsRune("'‘’“”„«»", found):
		reason = fmt.Sprintf(`has the quote %c; JSON has only the straight quote "`, found)
	case found == '\n' || found == '\r':
		reason = `lacks a straight quote " at the end of a text`
	case found == '"' || found == '{':
		reason = fmt.Sprintf("has an unexpected %c; a comma or a colon may be missing before it", found)
	case found == utf8.RuneError:
		reason = NotUTF8
	case !unicode.IsPrint(found):
		reason = fmt.Sprintf("has the invisible character %U, as text from a web page may; delete it, or type a plain space", found)
	case found > unicode.MaxASCII:
		reason = fmt.Sprintf("has an unexpected %c", found)
	}
	return &Error{lineOf(text, at), reason}
}
