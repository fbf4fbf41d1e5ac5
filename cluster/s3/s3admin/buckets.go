package s3admin

import (
	"cmp"
	"context"
	"time"

	"weedd/cluster/names"
	"weedd/cluster/names/action"
	"weedd/cluster/s3/s3error"
)

// Bucket is a bucket as admins see it.
type Bucket struct {
	Name    string           `json:"name"`
	Owner   string           `json:"owner,omitempty"`
	Rights  map[string]Right `json:"rights,omitempty"` // of other keys, by name
	ACL     string           `json:"acl"`
	Created time.Time        `json:"created"`
	Objects int64            `json:"objects"`
	Uploads int64            `json:"uploads"`
	Bytes   int64            `json:"bytes"`
}

// BucketList is the response to a GET of BucketsPath.
type BucketList struct {
	Buckets []Bucket `json:"buckets"`
}

// BucketChange is the body of a POST to BucketsPath. What is nil stays as it is. Adding a bucket
// that exists is refused unless it is as asked for.
type BucketChange struct {
	Action Action  `json:"action"`
	Name   string  `json:"name"`
	Owner  *string `json:"owner,omitempty"`
	ACL    *string `json:"acl,omitempty"`
}

// ChangedBucket is the response to a BucketChange.
type ChangedBucket struct {
	Bucket  Bucket `json:"bucket"`
	Changed bool   `json:"changed"`
}

func bucketOf(b names.Bucket) Bucket {
	out := Bucket{
		Name: b.Name, Owner: b.Owner, Rights: map[string]Right{}, ACL: cmp.Or(string(b.ACL), private), Created: b.Created.UTC(),
		Objects: b.Usage.Objects, Uploads: b.Usage.Uploads, Bytes: b.Usage.Bytes,
	}
	for key, right := range b.Grants {
		out.Rights[key] = rights[right]
	}
	return out
}

func (s admin) listBuckets(ctx context.Context) (BucketList, error) {
	list := BucketList{Buckets: []Bucket{}}
	for page := (names.Page{Limit: names.MaxPage}); ; {
		a, err := s.ask(ctx, names.Query{ListBuckets: &page})
		if err != nil {
			return list, err
		}
		for _, b := range a.Buckets {
			list.Buckets, page.After = append(list.Buckets, bucketOf(b)), b.Name
		}
		if !a.More {
			return list, nil
		}
	}
}

func (s admin) bucket(ctx context.Context, name string) (names.Bucket, error) {
	a, err := s.ask(ctx, names.Query{Bucket: names.BucketRef{Name: name}, GetBucket: new(action.GetBucketACL)})
	if err != nil {
		return names.Bucket{}, err
	}
	return *a.Bucket, nil
}

func (s admin) changeBucket(ctx context.Context, c BucketChange) (out ChangedBucket, err error) {
	if c.Action != Add && c.Action != Set && c.Action != Remove {
		return out, unknownAction(c.Action)
	}
	old, err := s.bucket(ctx, c.Name)
	isNew := c.Action == Add && s3error.CodeOf(err) == s3error.NoSuchBucket
	if err != nil && !isNew {
		return out, err
	}
	next := old
	if c.Owner != nil {
		next.Owner = *c.Owner
	}
	if c.ACL != nil {
		if next.ACL, err = parseACL(*c.ACL); err != nil {
			return out, err
		}
	}
	command := names.Command{Bucket: names.BucketRef{Name: c.Name, ID: old.ID}}
	switch {
	case isNew:
		command.CreateBucket = &names.CreateBucket{Owner: next.Owner, ACL: next.ACL}
	case c.Action == Remove:
		command.DeleteBucket = &struct{}{}
		return ChangedBucket{bucketOf(old), true}, s.do(ctx, command)
	case next.Owner == old.Owner && next.ACL == old.ACL:
		return ChangedBucket{Bucket: bucketOf(old)}, nil
	case c.Action == Add:
		return out, s3error.New(s3error.BucketAlreadyExists, "bucket %s exists, with another owner or ACL; weedd s3 bucket set changes it", c.Name)
	default:
		command.UpdateBucket = &names.UpdateBucket{Owner: c.Owner}
		if c.ACL != nil {
			command.UpdateBucket.ACL = &next.ACL
		}
	}
	if err := s.do(ctx, command); err != nil {
		return out, err
	}
	next, err = s.bucket(ctx, c.Name)
	return ChangedBucket{bucketOf(next), true}, err
}
