package buckets

import (
	"encoding/xml"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/api/s3request"
	"weedd/daemon/s3/api/s3rules"
)

// parseCORS reads a document CORSConfiguration. The metadata checks the number and the size of the rules.
func parseCORS(document []byte) (rules []s3rules.CORSRule, err error) {
	var configuration struct {
		XMLName  xml.Name `xml:"CORSConfiguration"`
		CORSRule []struct {
			ID                                                        string
			AllowedOrigin, AllowedMethod, AllowedHeader, ExposeHeader []string
			MaxAgeSeconds                                             *int
			Unknown                                                   []xml.Name `xml:",any"`
		}
	}
	if err := s3request.DecodeXML(document, &configuration); err != nil {
		return nil, err
	}
	for _, r := range configuration.CORSRule {
		if len(r.Unknown) > 0 {
			return nil, s3error.New(s3error.MalformedXML, "A CORSRule has no element %.40s.", r.Unknown[0].Local)
		}
		rule := s3rules.CORSRule{
			ID: r.ID, Origins: r.AllowedOrigin, Methods: r.AllowedMethod, Headers: r.AllowedHeader, ExposeHeaders: r.ExposeHeader, MaxAgeSeconds: r.MaxAgeSeconds,
		}
		if err := rule.Check(); err != nil {
			return nil, err
		}
		rules = append(rules, rule)
	}
	if len(rules) == 0 {
		return nil, s3error.New(s3error.MalformedXML, "A CORSConfiguration needs a CORSRule.")
	}
	return rules, nil
}

// corsDocument returns the document CORSConfiguration.
func corsDocument(rules []s3rules.CORSRule) *s3request.Document {
	d := s3request.NewDocument("CORSConfiguration")
	each := func(name string, texts []string) {
		for _, text := range texts {
			d.Text(name, text)
		}
	}
	for _, r := range rules {
		d.Open("CORSRule").Optional("ID", r.ID)
		each("AllowedHeader", r.Headers)
		each("AllowedMethod", r.Methods)
		each("AllowedOrigin", r.Origins)
		each("ExposeHeader", r.ExposeHeaders)
		if r.MaxAgeSeconds != nil {
			d.Int("MaxAgeSeconds", int64(*r.MaxAgeSeconds))
		}
		d.Close()
	}
	return d
}
