package names

import (
	"weedd/cluster/names/policy"
	"weedd/cluster/names/rights"
	"weedd/cluster/names/s3error"
)

// listBuckets returns a page of the buckets that the caller may see: all, or those on which its key has a right, or
// which its policies show.
func listBuckets(r *reader, who rights.Principal, q *Query) (a Answer, err error) {
	p := *q.ListBuckets
	addsNamed := q.WithFolders || q.OnlyListable // a bucket's own policy may show it too
	if !who.Admin && !who.HasKey() {
		return a, s3error.New(s3error.AccessDenied, "Access denied: a request to list buckets must be signed.")
	}
	if err := rights.NewAccessOutside(who, "", true).Require(rights.Attempt{Action: policy.ListAllMyBuckets}); err != nil {
		return a, err
	}
	a.MayNotCreate = q.WithFolders && who.MayCreateNone()
	seesAll := who.Admin || who.AllBuckets != rights.None || who.IsAllowedByKey(policy.ListAllMyBuckets, "")
	table, filters := []byte{bucketTable}, !seesAll
	if filters && who.Policies == nil && !addsNamed { // the rows of its rights name all that it sees
		table, filters = rightKey(who.Name, ""), false
	}
	first, size := string(table)+p.Prefix, 0
	for row := range r.between([]byte(max(first, string(table)+p.After+"\x00")), prefixEnd([]byte(first))) {
		name := string(row[len(table):])
		isSeen := !filters || who.IsShown(name) || r.has(rightKey(who.Name, name))
		if !isSeen && !(addsNamed && r.has(principalKey(who.Name, name))) {
			continue
		}
		b := listedBucket(r, who, name, q.WithFolders)
		switch {
		case q.OnlyListable && !mayList(r, who, name):
		case q.WithFolders && !isSeen && len(b.Folders) == 0: // its policy names the key, but gives it no folder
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
func mayList(r *reader, who rights.Principal, name string) bool {
	a, err := openBucket(r, who, BucketRef{Name: name})
	return err == nil && a.authorizeQuery(&Query{GetBucket: new(policy.ListBucket)}) == nil
}

func listedBucket(r *reader, who rights.Principal, name string, withFolders bool) *Bucket {
	stored := &bucket{name, need[bucketRow](r, textKey(bucketTable, name))}
	b := stored.brief()
	switch {
	case who.Admin:
		b.Grants, b.Tags = r.grants(b.ID), r.settings(b.ID).Tags // the other settings would make a page too large
	case withFolders:
		a := accessTo(r, who, stored)
		b.Folders = a.Folders(MaxPage)
	}
	return b
}
