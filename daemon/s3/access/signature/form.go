package signature

import (
	"io"
	"net/http"
	"time"

	"weedd/daemon/s3/api/s3error"
)

// ParseForm returns the claim in the fields of a browser's form. The signature covers only the
// policy, so the caller must check the other fields against that.
func ParseForm(fields http.Header) (*Claim, error) {
	switch {
	case fields.Get("X-Amz-Algorithm")+fields.Get("X-Amz-Credential")+fields.Get("X-Amz-Signature") != "":
		return formClaim4(fields)
	case fields.Get("AWSAccessKeyId")+fields.Get("Signature") != "":
		if err := requireFields(fields, "AWSAccessKeyId", "signature", "policy"); err != nil {
			return nil, err
		}
		return &Claim{AccessKey: fields.Get("AWSAccessKeyId"), Header: fields, signature: fields.Get("Signature"), texts: []string{fields.Get("Policy")}}, nil
	}
	return &Claim{Header: fields}, nil
}

func formClaim4(fields http.Header) (*Claim, error) {
	if err := requireFields(fields, "x-amz-algorithm", "x-amz-credential", "x-amz-date", "x-amz-signature", "policy"); err != nil {
		return nil, err
	}
	if err := checkAlgorithm(fields.Get("X-Amz-Algorithm"), s3error.InvalidArgument); err != nil {
		return nil, err
	}
	signed, err := time.Parse(timeLayout, fields.Get("X-Amz-Date"))
	if err != nil {
		return nil, s3error.New(s3error.InvalidArgument, "The field x-amz-date must have the form YYYYMMDDTHHMMSSZ.")
	}
	c, err := newClaim4(fields, serviceS3, fields.Get("X-Amz-Credential"), fields.Get("X-Amz-Signature"), signed, s3error.InvalidArgument)
	if err != nil {
		return nil, err
	}
	c.texts = []string{fields.Get("Policy")}
	return c, nil
}

func requireFields(fields http.Header, names ...string) error {
	for _, name := range names {
		if fields.Get(name) == "" {
			return s3error.New(s3error.InvalidArgument, "A signed form must have the field %s before its file.", name)
		}
	}
	return nil
}

// FormBody is Body for the file of a form. It checks the file against the sums in the fields.
func (c *Claim) FormBody(file io.Reader) (*Body, error) {
	if err := c.requireVerified(); err != nil {
		return nil, err
	}
	sums, err := newDigests(c.Header, BodyOptions{})
	if err != nil {
		return nil, err
	}
	if sums.inTrailer {
		return nil, s3error.New(s3error.InvalidRequest, "A form has no trailer. Give the checksum in a field before the file.")
	}
	return &Body{source: file, size: -1, digests: sums}, nil
}
