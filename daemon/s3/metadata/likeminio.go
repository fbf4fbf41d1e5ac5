package metadata

import (
	"strings"

	"weedd/daemon/s3/access/policy"
	"weedd/daemon/s3/access/rights"
	"weedd/daemon/s3/api/s3error"
)

// A bucket that is marked as like MinIO has the habits on which MinIO's applications rely; daemon/docs/reference/S3.md
// lists them. The gateway drops the leading slashes of its keys. This file sees to it that no object gets out of reach by that.

// KeyFor returns the key that a client means in b.
func (b *Bucket) KeyFor(sent string) (string, error) {
	if !b.LikeMinIO {
		return sent, nil
	}
	if key := strings.TrimLeft(sent, "/"); key != "" {
		return key, nil
	}
	return sent, invalid("Bucket %q drops the leading slashes of a key, and this key has nothing else.", b.Name)
}

// newKey returns the key under which c stores a version or opens an upload, or "".
func (c *Command) newKey() string {
	switch {
	case c.PutObject != nil:
		return c.PutObject.Key
	case c.CreateUpload != nil:
		return c.CreateUpload.Key
	}
	return c.object().Key
}

// checkReachable refuses a key that no client could name in b.
func checkReachable(b *bucket, key string) error {
	if b.LikeMinIO && strings.HasPrefix(key, "/") {
		return invalid("Bucket %q is like MinIO, so no key in it can begin with a slash. An admin can change that: weedd s3 bucket set %[1]s --like-minio=false", b.name)
	}
	return nil
}

func (u *update) checkLikeMinIO() error {
	if !*u.LikeMinIO {
		return nil
	}
	return checkNoSlashedKey(u.w.reader, u.b)
}

// checkNoSlashedKey refuses to mark a bucket that has anything under a key with a leading slash.
func checkNoSlashedKey(r *reader, b *bucket) error {
	refusal := func(what, key string) error {
		return s3error.New(s3error.InvalidBucketState,
			"Bucket %q cannot be like MinIO: it has %s %q, and no client could reach a key that begins with a slash. Move or delete all such keys first.", b.name, what, key)
	}
	for row := range r.under(objectKey(b.ID, "/")...) {
		return refusal("the object", string(afterID(row)))
	}
	for row := range r.under(escapedKey(versionTable, b.ID, "/")...) {
		return refusal("an old version or a delete marker of", keyOfVersion(row))
	}
	for row := range r.under(uploadPrefix(b.ID, "/")...) {
		return refusal("an open upload of", keyOfUpload(row))
	}
	return nil
}

// checkNoSlashedDenial refuses to mark a bucket while a policy denies keys by their leading slash. Apply does not check
// this, because a restore must bring back the mark whatever the policies are.
func checkNoSlashedDenial(r *reader, b *bucket) error {
	check := func(p *policy.Policy, whose string) error {
		if resource := p.SlashedDenial(b.name); resource != "" {
			return s3error.New(s3error.InvalidBucketState,
				"Bucket %q cannot be like MinIO: %s has a denial with %q, which would match nothing once keys lose their leading slashes. Remove that slash from the policy first.", b.name, whose, resource)
		}
		return nil
	}
	for row, value := range r.under(keyPolicyTable) {
		ofKey := decode[policy.OfKey](r, row, value)
		if err := check(&ofKey.Policy, "a policy of "+strings.ReplaceAll(describeHolder(string(row[1:])), `"`, "")); err != nil {
			return err
		}
	}
	if !b.Access.HasPolicy {
		return nil
	}
	return check(r.policy(b), "its policy")
}

// checkACLCounts refuses to put a public ACL that would allow nothing. An admin restores the ACLs of before the mark.
func (a *access) checkACLCounts(acl *rights.ACL) error {
	if a.bucket.LikeMinIO && orZero(acl).IsPublic() && !a.Who.Admin {
		return s3error.New(s3error.NotImplemented, "Bucket %q is like MinIO, so it has only private ACLs. A bucket policy can make objects public.", a.bucket.name)
	}
	return nil
}
