package cors

import (
	"encoding/xml"

	"weedd/cluster/names"
	"weedd/cluster/s3/s3error"
	"weedd/cluster/s3/s3xml"
)

// Parse reads a document CORSConfiguration. The names check what the rules say.
func Parse(document []byte) (rules []names.CORSRule, err error) {
	var configuration struct {
		XMLName  xml.Name `xml:"CORSConfiguration"`
		CORSRule []struct {
			ID                                                        string
			AllowedOrigin, AllowedMethod, AllowedHeader, ExposeHeader []string
			MaxAgeSeconds                                             *int
			Unknown                                                   []xml.Name `xml:",any"`
		}
	}
	if err := s3xml.Decode(document, &configuration); err != nil {
		return nil, err
	}
	for _, r := range configuration.CORSRule {
		if len(r.Unknown) > 0 {
			return nil, s3error.New(s3error.MalformedXML, "A CORSRule has no element %.40s.", r.Unknown[0].Local)
		}
		rules = append(rules, names.CORSRule{
			ID: r.ID, Origins: r.AllowedOrigin, Methods: r.AllowedMethod, Headers: r.AllowedHeader, ExposeHeaders: r.ExposeHeader, MaxAgeSeconds: r.MaxAgeSeconds,
		})
	}
	if len(rules) == 0 {
		return nil, s3error.New(s3error.MalformedXML, "A CORSConfiguration needs a CORSRule.")
	}
	return rules, nil
}

// Document returns the document CORSConfiguration.
func Document(rules []names.CORSRule) *s3xml.Document {
	d := s3xml.New("CORSConfiguration")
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
