package metadata

import (
	"weedd/daemon/s3/access/policy"
	"weedd/daemon/s3/access/rights"
	"weedd/daemon/s3/api/s3error"
)

// listBuckets returns a page of the buckets that the caller may see: all, or those on which its key has a right, or
// which its policies show. It leaves out those from which a policy shuts the caller out.
func listBuckets(r *reader, who rights.Principal, q *Query) (a Answer, err error) {
	p := *q.ListBuckets
	addsNamed := q.WithFolders || q.OnlyListable // these queries add the buckets whose own policy names the key
	if !who.Admin && !who.HasKey() {
		return a, s3error.New(s3error.AccessDenied, "Access denied: a request to list buckets must be signed.")
	}
	onlyNamed := who.ListsOnlyNamed()
	if err := rights.NewAccessOutside(who, "", true).Require(rights.Attempt{Action: policy.ListAllMyBuckets}); err != nil && !onlyNamed {
		return a, err
	}
	a.MayNotCreate = q.WithFolders && who.MayCreateNone()
	ofKey := who
	ofKey.Session = nil
	seesAll := who.Admin || who.AllBuckets != rights.None || ofKey.IsAllowedByKey(policy.ListAllMyBuckets, "")
	table, filters := []byte{bucketTable}, !seesAll
	if filters && who.Policies == nil && !addsNamed { // it sees only the buckets on which it has a right, so those rows suffice
		table, filters = rightKey(who.Name, ""), false
	}
	first, size := string(table)+p.Prefix, 0
	for row := range r.between([]byte(max(first, string(table)+p.After+"\x00")), prefixEnd([]byte(first))) {
		name := string(row[len(table):])
		isSeen := !filters || who.IsShown(name) || r.has(rightKey(who.Name, name))
		if !isSeen && !(addsNamed && r.has(principalKey(who.Name, name))) || onlyNamed && !who.Session.Shows(name) {
			continue
		}
		in := accessTo(r, who, &bucket{name, need[bucketRow](r, textKey(bucketTable, name))})
		b := listedBucket(r, &in, q.WithFolders)
		switch {
		case in.HasPolicy() && in.IsShutOut(MaxPage), q.OnlyListable && !in.mayList():
			continue
		case q.WithFolders && !isSeen && len(b.Folders) == 0: // its policy names the key, but gives it no folder
			continue
		case len(a.Buckets) == limitOrMax(p.Limit) || size > maxPageBytes:
			a.More = true
			return a, nil
		default:
			a.Buckets = append(a.Buckets, *b)
			size += encodedSize(b)
		}
	}
	return a, nil
}

// mayList reports whether HeadBucket would answer the caller.
func (a *access) mayList() bool {
	return a.authorizeQuery(&Query{GetBucket: new(policy.ListBucket)}) == nil
}

func listedBucket(r *reader, a *access, withFolders bool) *Bucket {
	b := a.bucket.brief()
	switch {
	case a.Who.Admin:
		b.Grants, b.Tags = r.grants(b.ID), r.settings(b.ID).Tags // the other settings would make a page too large
	case withFolders:
		b.Folders = a.Folders(MaxPage)
	}
	return b
}
