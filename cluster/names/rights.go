package names

import "weedd/cluster/s3/s3error"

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

// allows decides every right. The list is the bucket's for listing and writing, the object's for
// reading it, and Private for what no list can allow. Having written an object gives no right to
// it, so a grant that is withdrawn is withdrawn in full.
func (a *access) allows(need Right, list ACL) bool {
	switch {
	case a.right >= need:
		return true
	case list == PublicReadWrite:
		return need <= Write
	case list == PublicRead, list == AuthenticatedRead && a.who.name != "":
		return need <= Read
	}
	return false
}

func (a *access) require(need Right, list ACL) error {
	switch {
	case a.allows(need, list):
		return nil
	case a.who.name == "":
		return s3error.New(s3error.AccessDenied, "Access denied: this request to bucket %q must be signed.", a.bucket.name)
	}
	return s3error.New(s3error.AccessDenied, "Access denied: key %q lacks the right %q on bucket %q.", a.who.name, need, a.bucket.name)
}

// missingObject tells only those who may list the bucket that an object is missing.
func (a *access) missingObject(key string) error {
	if err := a.require(Read, a.bucket.ACL); err != nil {
		return err
	}
	return noSuchKey(key)
}

// openBucket finds a bucket on which who has a right, by grant or by the bucket's list.
func openBucket(r *reader, who principal, ref BucketRef, need Right) (*access, error) {
	b, found := r.bucket(ref.Name)
	if !found || ref.ID != 0 && ref.ID != b.ID {
		return nil, s3error.New(s3error.NoSuchBucket, "Bucket %.64q does not exist.", ref.Name)
	}
	a := accessTo(r, who, b)
	return a, a.require(need, b.ACL)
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
