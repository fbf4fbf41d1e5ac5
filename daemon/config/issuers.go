package config

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pelletier/go-toml/v2/unstable"

	"weedd/daemon/s3/access/issuer"
	"weedd/volume"
)

const issuersKey = "s3.issuers"

// Issuer is a provider of OpenID Connect whose tokens the masters verify.
type Issuer = issuer.Config

// issuerKeys are the keys of one [[s3.issuers]], in the order of issuerValues.
var issuerKeys = []string{"url", "keys_url", "ca", "token_file", "name", "client_id", "client_secret_file", "scopes"}

func issuerValues(i *Issuer) []*string {
	return []*string{&i.URL, &i.KeysURL, &i.CA, &i.TokenFile, &i.Name, &i.ClientID, &i.ClientSecretFile, &i.Scopes}
}

func issuerName(i int) string { return fmt.Sprintf("%s[%d]", issuersKey, i) }

// parseIssuers reads the issuers of a variable: URLs with commas between them, or a list of tables as in the file.
func parseIssuers(text string) (issuers []Issuer, _ error) {
	if !strings.HasPrefix(strings.TrimSpace(text), "[") {
		for _, url := range splitWords(cleanText(text)) {
			issuers = append(issuers, Issuer{URL: url})
		}
		return issuers, nil
	}
	s := scanFile("", []byte(issuersKey+" = "+text))
	if len(s.complaints) > 0 {
		return nil, errors.New(s.complaints[0].Text)
	}
	issuers, _ = s.values[issuersKey].([]Issuer)
	return issuers, nil
}

// issuer begins a new issuer, and returns the function that reads the keys below its header.
func (s *scan) issuer(header []string, line int) keyReader {
	issuers, _ := s.values[issuersKey].([]Issuer)
	n := len(issuers)
	issuers = append(issuers, Issuer{})
	s.values[issuersKey] = issuers
	s.lines[issuersKey], s.lines[issuerName(n)] = cmp.Or(s.lines[issuersKey], line), line
	k, _ := findKey(issuersKey)
	s.markSection(k, line)
	return func(path []string, line int, v *unstable.Node) {
		name := strings.Join(path[len(header):], ".")
		text, isText := literal(v).(string)
		switch i := slices.Index(issuerKeys, name); {
		case i < 0:
			s.complain(line, issuersKey, "unknown key %s%s", volume.Clip(name), cmp.Or(didYouMean(name, issuerKeys), "; an issuer has "+strings.Join(issuerKeys, ", ")))
		case !isText:
			s.complain(line, issuersKey, "%s is not a string; write it in quotes", name)
		default:
			*issuerValues(&issuers[n])[i] = text
		}
	}
}

// formatIssuers returns issuers as a list of inline tables.
func formatIssuers(issuers []Issuer) string {
	var tables []string
	for _, one := range issuers {
		var pairs []string
		for i, value := range issuerValues(&one) {
			if *value != "" {
				pairs = append(pairs, issuerKeys[i]+" = "+quote(*value))
			}
		}
		tables = append(tables, "{ "+strings.Join(pairs, ", ")+" }")
	}
	return "[" + strings.Join(tables, ", ") + "]"
}

func (s S3) issuerFiles() (files []file) {
	for n, i := range s.Issuers {
		files = append(files, file{issuerName(n), i.CA}, file{issuerName(n), i.TokenFile}, file{issuerName(n), i.ClientSecretFile})
	}
	return files
}

func (c *check) issuers() {
	for n, i := range c.S3.Issuers {
		if err := issuer.CheckURL(i.URL); err != nil {
			c.complain(issuerName(n), "url: %q %v", volume.Clip(i.URL), err)
		}
		if err := issuer.CheckURL(i.KeysURL); err != nil && i.KeysURL != "" {
			c.complain(issuerName(n), "keys_url: %q %v", volume.Clip(i.KeysURL), err)
		}
		if slices.ContainsFunc(c.S3.Issuers[:n], func(other Issuer) bool { return other.URL == i.URL }) {
			c.complain(issuerName(n), "another issuer has the url %q; remove one", volume.Clip(i.URL))
		}
		if i.ClientID == "" && i.ClientSecretFile+i.Scopes != "" {
			c.complain(issuerName(n), "client_secret_file and scopes need a client_id")
		}
	}
}
