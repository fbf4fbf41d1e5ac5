package metadata

import (
	"cmp"
	"slices"

	"weedd/daemon/s3/access/policy"
	"weedd/daemon/s3/access/rights"
	"weedd/daemon/s3/api/s3error"
)

// Size returns about how many bytes the headers, the user metadata and the tags take in memory.
func (m *Meta) Size() (n int) {
	const ofEmptyPair = 32
	for _, pair := range slices.Concat(m.Headers, m.User, m.Tags) {
		n += ofEmptyPair + len(pair.Name) + len(pair.Value)
	}
	return n
}

// addMeta gives each object of a page its Meta. It refuses the page if the caller may not read all of that:
// a client would take what is left out for absent, and might delete an object because it seems to lack a tag.
// A bucket like MinIO does leave that out, as its clients expect.
func addMeta(r *reader, a *access, page *Answer) error {
	size := 0
	for i := range page.Objects {
		listed := &page.Objects[i]
		if size > maxPageBytes {
			page.Prefixes = slices.DeleteFunc(page.Prefixes, func(prefix string) bool { return prefix > page.Objects[i-1].Key })
			page.Objects, page.More = page.Objects[:i], true
			return nil
		}
		o, err := r.version(a.bucket, listed.Key, listed.Version)
		if err != nil {
			return err
		}
		if o.present() == nil { // a delete marker has none
			continue
		}
		listed.Meta = o.Meta
		if a.bucket.LikeMinIO {
			listed.Meta = a.readableMeta(listed)
		} else if err := a.requireMeta(listed); err != nil {
			return s3error.New(s3error.AccessDenied, "A listing with metadata=true would be incomplete at %.1024q. %s", listed.Key, err.(*s3error.Error).Message)
		}
		size += o.Meta.Size()
	}
	return nil
}

// requireMeta checks that the caller may read o, and its tags, retention and legal hold if it has them. So a caller
// who may only list and read can mirror a bucket that has no tags or locks.
func (a *access) requireMeta(o *Object) error {
	try := rights.Attempt{Key: o.Key, OnVersion: !o.Replaced.IsZero(), Stored: o.Meta.stored()}
	return cmp.Or(
		a.requireIf(true, policy.GetObject, try),
		a.requireIf(len(o.Meta.Tags) > 0, policy.GetObjectTagging, try),
		a.requireIf(o.Meta.Lock.Retention.isSet(), policy.GetObjectRetention, try),
		a.requireIf(o.Meta.Lock.LegalHold != nil, policy.GetObjectLegalHold, try),
	)
}

// readableMeta returns the parts of o.Meta that the caller may read.
func (a *access) readableMeta(o *Object) Meta {
	try := rights.Attempt{Key: o.Key, OnVersion: !o.Replaced.IsZero(), Stored: o.Meta.stored()}
	may := func(action policy.Action) bool { return a.requireIf(true, action, try) == nil }
	readable := o.Meta
	if !may(policy.GetObject) {
		readable = Meta{Tags: o.Meta.Tags, Lock: o.Meta.Lock}
	}
	if !may(policy.GetObjectTagging) {
		readable.Tags = nil
	}
	if !may(policy.GetObjectRetention) {
		readable.Lock.Retention = Retention{}
	}
	if !may(policy.GetObjectLegalHold) {
		readable.Lock.LegalHold = nil
	}
	return readable
}
