// Package s3rules defines the rules that S3 has for tags, CORS and lifecycles. It checks them, and computes when a
// lifecycle rule deletes something. Its structs are stored in the rows of package metadata, whose Apply depends on it.
package s3rules

import (
	"reflect"
	"slices"
	"strings"
	"unicode/utf8"

	"weedd/daemon/s3/api/s3error"
)

// The limits.
const (
	MaxKeyLength  = 1024 // bytes of an object's key, and so of a prefix
	MaxObjectTags = 10
	MaxBucketTags = 50
	MaxCORSRules  = 100
	MaxCORSSize   = 64 << 10 // bytes of text in a bucket's rules

	maxTagName  = 128 // characters
	maxTagValue = 256
)

// Pair is a header, a tag, or an item of user metadata.
type Pair struct {
	Name, Value string
}

// CORSRule says which pages of other origins may use a bucket.
type CORSRule struct {
	ID                                       string
	Origins, Methods, Headers, ExposeHeaders []string
	MaxAgeSeconds                            *int
}

// Check refuses a rule that Amazon refuses, or whose text could not stand in a header.
func (rule CORSRule) Check() error {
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
	isForeign := func(r rune) bool { return r <= ' ' || r > '~' || strings.ContainsRune(`*"(),/:;<=>?@[\]{}`, r) }
	for _, name := range rule.ExposeHeaders {
		if name == "" || strings.ContainsFunc(name, isForeign) {
			return s3error.New(s3error.InvalidRequest, "ExposeHeader %.100q is not the name of one header.", name)
		}
	}
	return nil
}

const maxCORSRuleID = 255

// EqualCORS reports whether a and b are the same rules. An empty list is as good as none.
func EqualCORS(a, b []CORSRule) bool {
	return slices.EqualFunc(a, b, func(a, b CORSRule) bool {
		return a.ID == b.ID && slices.Equal(a.Origins, b.Origins) && slices.Equal(a.Methods, b.Methods) && slices.Equal(a.Headers, b.Headers) &&
			slices.Equal(a.ExposeHeaders, b.ExposeHeaders) && reflect.DeepEqual(a.MaxAgeSeconds, b.MaxAgeSeconds)
	})
}

// CheckTags refuses tags that S3 does not allow. The limit is MaxObjectTags or MaxBucketTags.
func CheckTags(tags []Pair, limit int) error {
	if len(tags) > limit {
		return s3error.New(s3error.InvalidTag, "There are %d tags; the limit is %d.", len(tags), limit)
	}
	for i, tag := range tags {
		switch {
		case !utf8.ValidString(tag.Name) || !utf8.ValidString(tag.Value):
			return s3error.New(s3error.InvalidTag, "A tag is not valid UTF-8.")
		case tag.Name == "" || utf8.RuneCountInString(tag.Name) > maxTagName:
			return s3error.New(s3error.InvalidTag, "The key of a tag must have 1 to %d characters.", maxTagName)
		case utf8.RuneCountInString(tag.Value) > maxTagValue:
			return s3error.New(s3error.InvalidTag, "The value of tag %q has more than %d characters.", tag.Name, maxTagValue)
		case slices.ContainsFunc(tags[:i], func(p Pair) bool { return p.Name == tag.Name }):
			return s3error.New(s3error.InvalidTag, "Two tags have the key %q.", tag.Name)
		}
	}
	return nil
}

// CheckCORS refuses rules that are too many or too large.
func CheckCORS(rules []CORSRule) error {
	if len(rules) > MaxCORSRules {
		return s3error.New(s3error.InvalidRequest, "There are %d CORS rules; the limit is %d.", len(rules), MaxCORSRules)
	}
	size := 0
	for _, rule := range rules {
		size += len(rule.ID)
		for _, text := range slices.Concat(rule.Origins, rule.Methods, rule.Headers, rule.ExposeHeaders) {
			size += 1 + len(text) // so that empty texts count too
		}
	}
	if size > MaxCORSSize {
		return s3error.New(s3error.InvalidRequest, "The CORS rules have %d bytes; the limit is %d.", size, MaxCORSSize)
	}
	return nil
}
