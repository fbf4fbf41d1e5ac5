package s3request

import (
	"encoding/xml"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
)

// ParseVersioning reads the document of PutBucketVersioning.
func ParseVersioning(document []byte) (metadata.Versioning, error) {
	var c struct {
		XMLName   xml.Name `xml:"VersioningConfiguration"`
		Status    metadata.Versioning
		MFADelete string     `xml:"MfaDelete"`
		Other     []xml.Name `xml:",any"`
	}
	switch err := DecodeXML(document, &c); {
	case err != nil:
		return "", err
	case len(c.Other) > 0:
		return "", unsupportedElement(c.Other[0])
	case c.MFADelete == "Enabled":
		return "", s3error.New(s3error.NotImplemented, "weedd does not support MFA delete. Object lock keeps versions from being deleted.")
	case c.MFADelete != "" && c.MFADelete != "Disabled":
		return "", malformed("MfaDelete must be Enabled or Disabled.")
	case c.Status == metadata.Unversioned:
		return "", s3error.New(s3error.IllegalVersioningConfigurationException, "VersioningConfiguration needs a Status.")
	case c.Status != metadata.VersioningEnabled && c.Status != metadata.VersioningSuspended:
		return "", malformed("Status must be Enabled or Suspended.")
	}
	return c.Status, nil
}

func malformed(message string) error { return s3error.New(s3error.MalformedXML, "%s", message) }

// unsupportedElement returns the refusal of an element that weedd does not know. It must not be ignored:
// a misspelt or a new element could leave versions with less protection than the client expects.
func unsupportedElement(name xml.Name) error {
	return s3error.New(s3error.NotImplemented, "weedd does not support the element %.40s in this request.", name.Local)
}
