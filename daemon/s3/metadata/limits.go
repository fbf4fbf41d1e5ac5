package metadata

import (
	"bytes"
	"cmp"
	"slices"
	"strings"
	"unicode/utf8"

	"weedd/daemon/s3/access/rights"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/api/s3rules"
	"weedd/daemon/s3/data/checksum"
)

// The store's own limits. They bound the size of each row, and the work of each command.
const (
	MaxBuckets          = 10_000
	MaxKeys             = 10_000
	MaxGrants           = 1000    // on one bucket
	MaxHeadersSize      = 8 << 10 // bytes of the names and values of Meta.Headers
	MaxAbortedUploads   = 10_000  // that the deletion of a bucket aborts
	MaxHolds            = 32
	maxUnreferencedKeys = 100_000 // in one query
)

const (
	maxNameLength   = 64  // of a key's name, a region, a hold's id, and a restored ETag
	maxSecretLength = 128 // and of an access key

	digits  = "0123456789"
	lower   = "abcdefghijklmnopqrstuvwxyz"
	letters = lower + "ABCDEFGHIJKLMNOPQRSTUVWXYZ"
)

func madeOf(s, alphabet string) bool { return strings.Trim(s, alphabet) == "" }

// CheckBucketName refuses what S3 does not allow as the name of a bucket.
func CheckBucketName(name string) error {
	labels := strings.Split(name, ".")
	badLabel := func(label string) bool { return label == "" || strings.Trim(label, "-") != label }
	var rule string
	switch {
	case len(name) < 3 || len(name) > 63:
		rule = "have 3 to 63 characters"
	case !madeOf(name, lower+digits+".-"):
		rule = "have only lower-case letters, digits, dots and hyphens"
	case slices.ContainsFunc(labels, badLabel):
		rule = "have a letter or a digit at each end, and on each side of a dot"
	case len(labels) == 4 && madeOf(name, digits+"."):
		rule = "not look like an IP address"
	default:
		return nil
	}
	return s3error.New(s3error.InvalidBucketName, "The bucket name %.64q must %s.", name, rule)
}

// CheckKey refuses what S3 does not allow as the key of an object.
func CheckKey(key string) error {
	switch {
	case key == "":
		return s3error.New(s3error.InvalidArgument, "The object key is empty.")
	case len(key) > MaxKeyLength:
		return s3error.New(s3error.KeyTooLongError, "The object key has %d bytes; the limit is %d.", len(key), MaxKeyLength)
	case !utf8.ValidString(key):
		return s3error.New(s3error.InvalidURI, "The object key is not valid UTF-8.")
	}
	return nil
}

// CheckMeta refuses metadata that is beyond a limit.
func CheckMeta(m Meta) error {
	return cmp.Or(
		checkPairs("user metadata", m.User, MaxUserMetadataSize),
		checkPairs("headers to store", m.Headers, MaxHeadersSize),
		s3rules.CheckTags(m.Tags, s3rules.MaxObjectTags),
		checkACL(m.ACL))
}

func checkPairs(what string, pairs []Pair, limit int) error {
	size := 0
	for _, p := range pairs {
		if p.Name == "" {
			return s3error.New(s3error.InvalidArgument, "A name in the %s is empty.", what)
		}
		size += len(p.Name) + len(p.Value)
	}
	if size > limit {
		return s3error.New(s3error.MetadataTooLarge, "The size of the %s is %d bytes; the limit is %d.", what, size, limit)
	}
	return nil
}

// CheckAccessKey refuses a key whose name, access key or secret cannot be stored, or could not
// stand in a signed request.
func CheckAccessKey(k Key) error { return checkAccessKey(k, true) }

// isPlainAccessKey reports whether an access key is one that PutKey takes without Command.Revised.
func isPlainAccessKey(text string) bool {
	return text != "" && len(text) <= maxSecretLength && madeOf(text, letters+digits+"._@+-")
}

// checkAccessKey is CheckAccessKey for a command. Unless revised is set, it allows only the few
// characters in an access key that the decisions before RevisedVersion allowed.
func checkAccessKey(k Key, revised bool) error {
	control := func(c rune) bool { return c < ' ' || c > '~' }
	endsCredential := func(c rune) bool { return c == ' ' || c == ',' || control(c) }
	switch {
	case k.Name == "" || len(k.Name) > maxNameLength || !madeOf(k.Name, letters+digits+"._@+-"):
		return s3error.New(s3error.InvalidArgument, "The name of a key must have 1 to %d letters, digits or characters of ._@+-", maxNameLength)
	case !revised && !isPlainAccessKey(k.AccessKey):
		return s3error.New(s3error.InvalidArgument, "An access key must have 1 to %d letters, digits or characters of ._@+-", maxSecretLength)
	case k.AccessKey == "" || len(k.AccessKey) > maxSecretLength || strings.ContainsFunc(k.AccessKey, endsCredential):
		return s3error.New(s3error.InvalidArgument, "An access key must have 1 to %d printable ASCII characters, and no space or comma.", maxSecretLength)
	case !k.hasSecret() || len(k.Secret) > maxSecretLength || strings.ContainsFunc(k.Secret, control):
		return s3error.New(s3error.InvalidArgument, "A secret must have 1 to %d printable ASCII characters.", maxSecretLength)
	}
	return nil
}

func checkACL(list rights.ACL) error {
	switch list {
	case rights.Private, rights.PublicRead, rights.PublicReadWrite, rights.AuthenticatedRead:
		return nil
	}
	return s3error.New(s3error.InvalidArgument, "The canned ACL %.64q is unknown.", list)
}

func checkName(what, name string) error {
	if len(name) > maxNameLength {
		return s3error.New(s3error.InvalidArgument, "The %s has %d bytes; the limit is %d.", what, len(name), maxNameLength)
	}
	return nil
}

func (c Checksum) algorithm() checksum.Algorithm { return checksum.Algorithm(c.Algorithm) }

func (c Checksum) sameSum(other Checksum) bool {
	return c.Algorithm == other.Algorithm && bytes.Equal(c.Sum, other.Sum)
}

// checkSum refuses a checksum whose sum does not fit its algorithm.
func (c Checksum) checkSum() error {
	if size := c.algorithm().Size(); len(c.Sum) != size || size == 0 && c.Algorithm != "" {
		return s3error.New(s3error.InvalidRequest, "%d bytes are no checksum of the algorithm %.16q.", len(c.Sum), c.Algorithm)
	}
	return nil
}

// checkKind refuses a kind of checksum that cannot be computed from the checksums of parts.
func (c Checksum) checkKind() error {
	switch {
	case c.Algorithm == "":
	case c.Composite && !c.algorithm().CanCompose():
		return s3error.New(s3error.InvalidRequest, "The checksum type COMPOSITE cannot be used with the algorithm %.16q.", c.Algorithm)
	case !c.Composite && !c.algorithm().CanCombine():
		return s3error.New(s3error.InvalidRequest, "The checksum type FULL_OBJECT cannot be used with the algorithm %.16q.", c.Algorithm)
	}
	return nil
}
