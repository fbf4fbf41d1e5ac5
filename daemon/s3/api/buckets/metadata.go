package buckets

import (
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/api/s3request"
	"weedd/daemon/s3/metadata"
)

// This file is MinIO's parameter metadata=true, with which a listing has the headers, the user metadata and the tags of its objects.

// elementName matches the names of user metadata that XML allows in the name of an element. Headers allow more characters.
var elementName = regexp.MustCompile(`^[a-z0-9._-]+$`)

// checkElementNames refuses a page with user metadata that writeMetadata cannot write.
func checkElementNames(objects []metadata.Object) error {
	for i := range objects {
		for _, item := range objects[i].Meta.User {
			if !elementName.MatchString(item.Name) {
				return s3error.New(s3error.InvalidRequest, "A listing with metadata=true would be incomplete at %q, since XML cannot have its metadata %.100q as a name.", objects[i].Key, item.Name)
			}
		}
	}
	return nil
}

// writeMetadata adds the headers, the user metadata and the tags of o to the open element. mc compares names exactly, so they are
// spelled as at MinIO: those of user metadata and of encryption with capitals, and the others in lower case.
func writeMetadata(d *s3request.Document, o *metadata.Object) {
	header := http.Header{"Content-Type": {s3request.DefaultContentType}}
	for _, stored := range o.Meta.Headers {
		header.Set(stored.Name, stored.Value)
	}
	s3request.SetLock(header, o.Meta.Lock)
	d.Open("UserMetadata")
	for _, name := range slices.Sorted(maps.Keys(header)) {
		d.Text(strings.ToLower(name), header.Get(name))
	}
	for _, item := range o.Meta.User {
		d.Text(http.CanonicalHeaderKey("x-amz-meta-"+item.Name), item.Value)
	}
	if o.Sealed {
		d.Text(s3request.EncryptionHeader, "AES256")
	}
	tags := url.Values{}
	for _, tag := range o.Meta.Tags {
		tags.Set(tag.Name, tag.Value)
	}
	d.Close().Optional("UserTags", tags.Encode())
}
