package names

import (
	"weedd/cluster/names/action"
	"weedd/cluster/s3/s3error"
)

// principal is a caller whose key has been checked. The zero value is anonymous.
type principal struct {
	name      string // of the key
	admin     bool
	mayCreate bool
}

// identify refuses a caller whose key is gone, or has another secret by now.
func identify(r *reader, c Caller) (principal, error) {
	if c.AccessKey == "" {
		return principal{admin: c.Admin, mayCreate: c.Admin}, nil
	}
	key, found := get[Key](r, textKey(accessKeyTable, c.AccessKey))
	if !found || key.Serial != c.Serial {
		return principal{}, unknownAccessKey()
	}
	return principal{name: key.Name, admin: c.Admin, mayCreate: c.Admin || key.MayCreate}, nil
}

// access is what a principal may do in one bucket.
type access struct {
	who    principal
	bucket *bucket
	right  Right // as an admin, as its owner, or by a grant
}

func accessTo(r *reader, who principal, b *bucket) *access {
	a := &access{who: who, bucket: b}
	switch {
	case who.admin, who.name != "" && who.name == b.Owner:
		a.right = Own
	case who.name != "":
		a.right, _ = get[Right](r, rightKey(who.name, b.name))
	}
	return a
}

// attempt is one action that a caller wants to do, with what its decision may depend on.
type attempt struct {
	action  action.Action
	key     string    // of the object; "" for the bucket
	version VersionID // that the request names
	stored  *Meta     // of the object, if it exists and is read or changed
	tags    []Pair    // that the request brings
	page    *Page     // of a listing
	creates bool      // the action is part of writing a new object
	early   bool      // see Precheck
}

// needs returns the right that allows try, and the ACL that may allow it instead.
func (a *access) needs(try attempt) (Right, ACL) {
	switch class := try.action.Class(); {
	case class == action.ReadsObject && try.stored != nil:
		return Read, try.stored.ACL
	case class == action.ListsBucket:
		return Read, a.bucket.ACL
	case class == action.ReadsObject, class == action.InspectsObject, class == action.InspectsBucket:
		return Read, Private
	case class == action.WritesObject, class == action.ChangesObject && try.creates:
		return Write, a.bucket.ACL
	case class == action.ChangesObject:
		return Write, Private
	}
	return Own, Private
}

// decide decides every action (rule N14). Having written an object gives no right to it, so a grant
// that is withdrawn is withdrawn in full.
func (a *access) decide(try attempt) bool {
	switch need, list := a.needs(try); {
	case a.right >= need:
		return true
	case list == PublicReadWrite:
		return need <= Write
	case list == PublicRead, list == AuthenticatedRead && a.who.name != "":
		return need <= Read
	}
	return false
}

// require returns the refusal of try, if it is not allowed.
func (a *access) require(try attempt) error {
	if try.version != "" {
		try.action = try.action.OnVersion()
	}
	switch need, _ := a.needs(try); {
	case a.decide(try):
		return nil
	case a.who.name == "":
		return s3error.New(s3error.AccessDenied, "Access denied: this request to bucket %q must be signed.", a.bucket.name)
	default:
		return s3error.New(s3error.AccessDenied, "Access denied: key %q lacks the right %q on bucket %q.", a.who.name, need, a.bucket.name)
	}
}

// openBucket finds a bucket. It checks no right.
func openBucket(r *reader, who principal, ref BucketRef) (*access, error) {
	b, found := r.bucket(ref.Name)
	if !found || ref.ID != 0 && ref.ID != b.ID {
		return nil, s3error.New(s3error.NoSuchBucket, "Bucket %.64q does not exist.", ref.Name)
	}
	return accessTo(r, who, b), nil
}

// String returns the word that operators use for r.
func (r Right) String() string {
	if r > Own {
		return "unknown"
	}
	return [...]string{"none", "read", "write", "own"}[r]
}

func unknownAccessKey() error {
	return s3error.New(s3error.InvalidAccessKeyID, "The access key does not exist, or has been changed.")
}

func adminsOnly() error {
	return s3error.New(s3error.AccessDenied, "Access denied: only an admin of the cluster may do this.")
}

// PublicAccessBlock keeps a bucket from being public.
type PublicAccessBlock struct {
	BlockPublicACLs, IgnorePublicACLs, BlockPublicPolicy, RestrictPublicBuckets bool
}
