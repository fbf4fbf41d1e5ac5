package s3request

import (
	"encoding/xml"

	"weedd/daemon/s3/metadata"
)

// RetentionDocument is the answer to GetObjectRetention.
func RetentionDocument(r metadata.Retention) *Document {
	return NewDocument("Retention").Text("Mode", string(r.Mode)).Text("RetainUntilDate", formatDate(r.Until))
}

// ParseRetention returns the zero value for an empty document, which asks to end a retention.
func ParseRetention(document []byte) (r metadata.Retention, err error) {
	var c struct {
		XMLName         xml.Name `xml:"Retention"`
		Mode            metadata.LockMode
		RetainUntilDate string
		Other           []xml.Name `xml:",any"`
	}
	switch err := DecodeXML(document, &c); {
	case err != nil:
		return r, err
	case len(c.Other) > 0:
		return r, unsupportedElement(c.Other[0])
	case c.Mode == "" && c.RetainUntilDate == "":
		return r, nil
	case !isMode(c.Mode):
		return r, malformed("Mode " + mustBeMode + ".")
	}
	until, ok := parseDate(c.RetainUntilDate)
	if !ok {
		return r, malformed("RetainUntilDate " + mustBeDate + ".")
	}
	return metadata.Retention{Mode: c.Mode, Until: until}, nil
}

// LegalHoldDocument is the answer to GetObjectLegalHold.
func LegalHoldDocument(on bool) *Document {
	return NewDocument("LegalHold").Text("Status", formatHold(on))
}

// ParseLegalHold reads the document of PutObjectLegalHold.
func ParseLegalHold(document []byte) (bool, error) {
	var c struct {
		XMLName xml.Name `xml:"LegalHold"`
		Status  string
		Other   []xml.Name `xml:",any"`
	}
	if err := DecodeXML(document, &c); err != nil {
		return false, err
	}
	if len(c.Other) > 0 {
		return false, unsupportedElement(c.Other[0])
	}
	on, ok := parseHold(c.Status)
	if !ok {
		return false, malformed("Status " + mustBeHold + ".")
	}
	return on, nil
}
