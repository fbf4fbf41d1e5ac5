package s3request

import (
	"encoding/xml"
	"net/url"
	"strings"
	"unicode"

	"weedd/daemon/s3/access/signature"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
)

// ParseTagHeader reads the tags of x-amz-tagging, which has the form of a query. The metadata checks
// their number and their length.
func ParseTagHeader(header string) (tags []metadata.Pair, err error) {
	for item := range strings.SplitSeq(header, "&") {
		if item == "" {
			continue
		}
		name, value, _ := strings.Cut(item, "=")
		name, nameErr := url.QueryUnescape(name)
		value, valueErr := url.QueryUnescape(value)
		if nameErr != nil || valueErr != nil {
			return nil, InvalidArgument("x-amz-tagging", header, "must be encoded like the query of a URL")
		}
		tags = append(tags, metadata.Pair{Name: name, Value: value})
	}
	return tags, CheckTagText(tags)
}

// ParseTags reads a document Tagging. The metadata checks the number and the length of the tags.
func ParseTags(document []byte) (tags []metadata.Pair, err error) {
	var tagging struct {
		XMLName xml.Name `xml:"Tagging"`
		TagSet  *struct {
			Tag []struct{ Key, Value *string }
		}
	}
	if err := DecodeXML(document, &tagging); err != nil {
		return nil, err
	}
	if tagging.TagSet == nil {
		return nil, s3error.New(s3error.MalformedXML, "Tagging needs a TagSet.")
	}
	for _, tag := range tagging.TagSet.Tag {
		if tag.Key == nil || tag.Value == nil {
			return nil, s3error.New(s3error.MalformedXML, "Each Tag needs a Key and a Value.")
		}
		tags = append(tags, metadata.Pair{Name: *tag.Key, Value: *tag.Value})
	}
	return tags, CheckTagText(tags)
}

// CheckTagText refuses tags with control characters, most of which no XML parser reads back. The metadata
// take those, so that tags which are stored can still be copied and restored.
func CheckTagText(tags []metadata.Pair) error {
	for _, tag := range tags {
		if strings.ContainsFunc(tag.Name+tag.Value, unicode.IsControl) {
			return s3error.New(s3error.InvalidTag, "The tag %.128q has a control character in its key or its value.", tag.Name)
		}
	}
	return nil
}

// ReadTags reads the tags in the body.
func (r *Request) ReadTags() ([]metadata.Pair, error) {
	document, err := r.Document(MaxSettingSize, signature.BodyOptions{})
	if err != nil {
		return nil, err
	}
	return ParseTags(document)
}

// TagsDocument returns the document Tagging.
func TagsDocument(tags []metadata.Pair) *Document {
	d := NewDocument("Tagging").Open("TagSet")
	for _, tag := range tags {
		d.Open("Tag").Text("Key", tag.Name).Text("Value", tag.Value).Close()
	}
	return d
}
