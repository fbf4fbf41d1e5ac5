package s3admin

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"weedd/cluster/names"
)

// Noted returns a store that calls note with a sentence for each change of a key, a bucket or the
// sweep. No sentence has a secret or an access key.
func Noted(store names.Store, note func(ctx context.Context, what string)) names.Store {
	return notedStore{store, note}
}

type notedStore struct {
	names.Store
	note func(ctx context.Context, what string)
}

// Do implements names.Store.
func (s notedStore) Do(ctx context.Context, c names.Command) (names.Result, error) {
	result, err := s.Store.Do(ctx, c)
	if what := describe(c); err == nil && what != "" {
		s.note(ctx, what)
	}
	return result, err
}

func describe(c names.Command) string {
	switch {
	case c.PutKey != nil:
		return describeKey(c.PutKey)
	case c.DeleteKey != nil:
		return fmt.Sprintf("S3 key %q was removed", *c.DeleteKey)
	case c.Grant != nil:
		return fmt.Sprintf("S3 key %q now has the right %s on bucket %q", c.Grant.Key, rights[c.Grant.Right], c.Bucket.Name)
	case c.CreateBucket != nil:
		return fmt.Sprintf("Bucket %q was created with %s", c.Bucket.Name, describeSettings(&names.UpdateBucket{Owner: &c.CreateBucket.Owner, ACL: &c.CreateBucket.ACL}))
	case c.UpdateBucket != nil:
		return fmt.Sprintf("Bucket %q now has %s", c.Bucket.Name, describeSettings(c.UpdateBucket))
	case c.DeleteBucket != nil:
		return fmt.Sprintf("Bucket %q was removed", c.Bucket.Name)
	case c.ResumeSweep != nil:
		return "The sweep of S3 may delete all blobs that have no name"
	case c.UseKey != nil:
		return fmt.Sprintf("S3 seals new objects and secrets with the encryption key %s", c.UseKey.ID)
	case c.ResetTime != nil:
		return "The time of S3's store was reset to the masters' time"
	}
	return ""
}

func describeKey(c *names.PutKey) string {
	verb, may := "was added", "may not"
	if c.Replace && c.Key.Secret != "" {
		verb = "got a secret"
	} else if c.Replace {
		verb = "was changed"
	}
	if c.Key.MayCreate {
		may = "may"
	}
	what := fmt.Sprintf("S3 key %q %s, and %s create buckets", c.Key.Name, verb, may)
	if c.Key.RequestLimit > 0 {
		what += fmt.Sprintf("; its limit is %d requests a second", c.Key.RequestLimit)
	}
	if c.Key.BucketLimit > 0 {
		what += fmt.Sprintf("; its bucket limit is %d", c.Key.BucketLimit)
	}
	if c.Key.AllBuckets != names.NoRight {
		what += fmt.Sprintf("; it has the right %s on all buckets", c.Key.AllBuckets)
	}
	for _, rule := range rulesOf(c.Key.Trust) {
		what += "; it trusts " + rule.String()
	}
	if c.Key.Disabled {
		what += "; it is disabled"
	}
	return what
}

// describeSettings describes those that are not nil.
func describeSettings(c *names.UpdateBucket) string {
	owner, acl := c.Owner, c.ACL
	var parts []string
	if owner != nil && *owner == "" {
		parts = append(parts, "no owner")
	} else if owner != nil {
		parts = append(parts, fmt.Sprintf("the owner %q", *owner))
	}
	if acl != nil {
		parts = append(parts, "the ACL "+cmp.Or(string(*acl), private))
	}
	if c.Quota != nil && *c.Quota == (names.Quota{}) {
		parts = append(parts, "no quota")
	} else if c.Quota != nil {
		parts = append(parts, "a quota of "+c.Quota.String())
	}
	if c.Replica != nil && c.Replica.IsReadOnly() {
		parts = append(parts, fmt.Sprintf("the role of a replica for key %q", c.Replica.Key))
	} else if c.Replica != nil {
		parts = append(parts, "the role of a promoted replica")
	}
	return cmp.Or(strings.Join(parts, " and "), "other settings")
}
