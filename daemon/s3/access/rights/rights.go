// Package rights decides who may do what in a bucket (rule N14). It is pure, and sees no rows: package metadata
// gives it a caller, a bucket's settings and one action, and it weighs rights, policies and ACLs.
//
// Its constants, PublicAccessBlock and Explanation are in the encoding of package positional. So the constants keep
// their values, and the structs may only grow at their ends.
package rights

import "weedd/daemon/s3/api/s3error"

// Right is what a key may do with a bucket. Each includes those before it.
type Right uint8

// The rights.
const (
	None  Right = iota
	Read        // list, and read objects
	Write       // also write and delete objects
	Own         // also change the settings of the bucket, and delete it
)

// String returns the word that operators use for r.
func (r Right) String() string {
	if r > Own {
		return "unknown"
	}
	return [...]string{"none", "read", "write", "own"}[r]
}

// ACL is one of S3's canned access control lists. The zero value is private.
type ACL string

// The lists that give others a right. On a bucket, reading means listing.
const (
	Private           ACL = ""
	PublicRead        ACL = "public-read"
	PublicReadWrite   ACL = "public-read-write"
	AuthenticatedRead ACL = "authenticated-read"
)

// gives returns the right that an ACL gives to who.
func (list ACL) gives(who Principal) Right {
	switch {
	case list == PublicReadWrite:
		return Write
	case list == PublicRead, list == AuthenticatedRead && who.HasKey():
		return Read
	}
	return None
}

// IsPublic reports whether an ACL gives a right to callers whom it does not name.
func (list ACL) IsPublic() bool {
	return list == PublicRead || list == PublicReadWrite || list == AuthenticatedRead
}

// PublicAccessBlock keeps a bucket from being public.
type PublicAccessBlock struct {
	BlockPublicACLs, IgnorePublicACLs, BlockPublicPolicy, RestrictPublicBuckets bool
}

// Ownership says who is shown as the owner of an object. The zero value acts like ObjectWriter.
type Ownership string

// The kinds of ownership.
const (
	ObjectWriter         Ownership = "ObjectWriter"
	BucketOwnerPreferred Ownership = "BucketOwnerPreferred" // if the writer sends bucket-owner-full-control
	BucketOwnerEnforced  Ownership = "BucketOwnerEnforced"  // always, and ACLs are off
)

// Check refuses an unknown ownership, and one that would hide the ACL of its bucket.
func (o Ownership) Check(list ACL) error {
	switch {
	case o != "" && o != ObjectWriter && o != BucketOwnerPreferred && o != BucketOwnerEnforced:
		return s3error.New(s3error.InvalidArgument, "The ownership must be ObjectWriter, BucketOwnerPreferred or BucketOwnerEnforced, not %.32q.", o)
	case o == BucketOwnerEnforced && list != Private:
		return s3error.New(s3error.InvalidBucketACLWithObjectOwnership, "BucketOwnerEnforced turns ACLs off, so the bucket's ACL must be private.")
	}
	return nil
}
