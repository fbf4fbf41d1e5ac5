package buckets

import (
	"encoding/xml"
	"slices"
	"strings"

	"weedd/cluster/names/s3error"
	"weedd/cluster/names/s3rules"
	"weedd/cluster/s3/s3request"
	"weedd/cluster/s3/signature"
)

// parseCORS reads a document CORSConfiguration. The names check the number and the size of the rules.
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
		if err := checkCORSRule(rule); err != nil {
			return nil, err
		}
		rules = append(rules, rule)
	}
	if len(rules) == 0 {
		return nil, s3error.New(s3error.MalformedXML, "A CORSConfiguration needs a CORSRule.")
	}
	return rules, nil
}

// checkCORSRule refuses a rule that Amazon refuses, or whose text could not stand in a header.
func checkCORSRule(rule s3rules.CORSRule) error {
	if len(rule.Origins) == 0 || len(rule.Methods) == 0 || len(rule.ID) > maxCORSRuleID || rule.MaxAgeSeconds != nil && *rule.MaxAgeSeconds < 0 {
		return s3error.New(s3error.MalformedXML,
			"A CORSRule needs an AllowedOrigin and an AllowedMethod. Its ID has at most %d bytes, and MaxAgeSeconds is not negative.", maxCORSRuleID)
	}
	for _, method := range rule.Methods {
		if !slices.Contains([]string{"GET", "HEAD", "PUT", "POST", "DELETE"}, method) {
			return s3error.New(s3error.InvalidRequest, "AllowedMethod %.40q is not GET, HEAD, PUT, POST or DELETE.", method)
		}
	}
	for _, pattern := range slices.Concat(rule.Origins, rule.Headers) {
		if strings.Count(pattern, "*") > 1 {
			return s3error.New(s3error.InvalidRequest, "%.100q has more than one wildcard.", pattern)
		}
	}
	for _, name := range rule.ExposeHeaders {
		if strings.Contains(name, "*") || !signature.ValidHeader(name, "") {
			return s3error.New(s3error.InvalidRequest, "ExposeHeader %.100q is not the name of one header.", name)
		}
	}
	return nil
}

const maxCORSRuleID = 255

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
