package s3request

import (
	"maps"
	"net/http"
	"slices"
	"strings"

	"weedd/daemon/s3/api/s3error"
)

// knownHeaders are the x-amz-* headers that weedd obeys, or that ask for nothing in a bucket
// without MFA delete, annotations and charges. The names lack their prefix.
// daemon/docs/reference/S3-OPERATIONS.md gives the reasons.
var knownHeaders = strings.Fields(`
	algorithm credential date signature security-token user-agent api-version te
	content-sha256 decoded-content-length trailer sdk-checksum-algorithm
	checksum-algorithm checksum-type checksum-mode checksum-crc32 checksum-crc32c checksum-crc64nvme checksum-sha1 checksum-sha256
	acl tagging storage-class mp-object-size expected-bucket-owner if-match-size if-match-last-modified-time
	copy-source copy-source-range metadata-directive tagging-directive object-annotation-directive
	copy-source-if-match copy-source-if-none-match copy-source-if-modified-since copy-source-if-unmodified-since
	source-expected-bucket-owner website-redirect-location
	request-payer bypass-governance-retention mfa cf-id
	server-side-encryption-bucket-key-enabled bucket-object-lock-token confirm-remove-self-bucket-access`)

// optionalHeaders begin the names of further headers of S3, which ask for nothing if they are empty.
var optionalHeaders = strings.Fields("server-side-encryption grant- object-lock- checksum- copy-source- write-offset-bytes")

func isKnownHeader(name string) bool {
	return strings.HasPrefix(name, "meta-") || slices.Contains(knownHeaders, name)
}

// IsHeader reports whether a query parameter stands for an x-amz-* header of S3, or for one of the further
// headers that the operation obeys. Any other parameter might select an operation, even without a value.
func IsHeader(parameter string, obeyed []string) bool {
	name, ok := strings.CutPrefix(strings.ToLower(parameter), "x-amz-")
	begins := func(prefix string) bool { return strings.HasPrefix(name, prefix) }
	return ok && (isKnownHeader(name) || slices.ContainsFunc(optionalHeaders, begins) || slices.Contains(obeyed, http.CanonicalHeaderKey(parameter)))
}

// CheckHeaders refuses each x-amz-* header of a write that weedd does not know, or such a field of
// a form. It may ask for encryption, a lock or an append, so it must not be ignored. obeyed
// lists the further headers that the operation knows.
func CheckHeaders(h http.Header, obeyed []string) error {
	for _, canonical := range slices.Sorted(maps.Keys(h)) {
		name, ok := strings.CutPrefix(strings.ToLower(canonical), "x-amz-")
		if !ok || isKnownHeader(name) || slices.Contains(obeyed, canonical) {
			continue
		}
		if strings.Join(h[canonical], "") != "" { // an empty header asks for nothing
			return UnsupportedHeader(canonical)
		}
	}
	return nil
}

// UnsupportedHeader returns the error for a header that weedd would have to ignore.
func UnsupportedHeader(name string) error {
	return s3error.New(s3error.NotImplemented, "weedd does not support the header %.100s in this request.", name).With("Header", name)
}
