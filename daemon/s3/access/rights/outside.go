package rights

import (
	"slices"

	"weedd/daemon/s3/access/policy"
	"weedd/daemon/s3/api/s3rules"
)

// This file is about what a caller may do before it is in a bucket: to create one, and to find its buckets and folders.

// NewAccessOutside returns what who may do where no bucket decides: about none, or about a new one of this name.
// entitled says whether its key may do that without a policy.
func NewAccessOutside(who Principal, bucketName string, entitled bool) *Access {
	a := &Access{Who: who, bucket: Bucket{Name: bucketName}}
	if entitled {
		a.right = Own
	}
	return a
}

// IsAllowedByKey reports whether a policy of the caller's key allows an action that no bucket decides.
func (who Principal) IsAllowedByKey(act policy.Action, bucketName string) bool {
	return who.Policies != nil && NewAccessOutside(who, bucketName, false).Allows(act, Attempt{})
}

// MayCreateNone reports whether it is certain that the caller can create no bucket, of whatever name.
func (who Principal) MayCreateNone() bool { return !who.MayCreate && !who.keyPolicy().OffersCreation() }

// IsShown reports whether a policy of the caller's key puts a bucket into its list of buckets.
func (who Principal) IsShown(bucketName string) bool { return who.keyPolicy().Shows(bucketName) }

// Folders returns the folders that the caller may list, sorted, if it may not list the top of the bucket.
func (a *Access) Folders(pageSize int) []string {
	isClosed := func(folder string) bool {
		return !a.Allows(policy.ListBucket, Attempt{Lists: true, Listing: policy.Listing{Prefix: folder, Delimiter: "/", MaxKeys: pageSize}})
	}
	if !a.HasPolicy() || !isClosed("") {
		return nil
	}
	var named []string
	for _, p := range []*policy.Policy{a.Who.keyPolicy(), a.bucket.Policy, a.Who.Session} {
		named = append(named, p.Folders(a.Who.Name, a.bucket.Name)...)
	}
	slices.Sort(named)
	return slices.DeleteFunc(slices.Compact(named), func(folder string) bool { return len(folder) > s3rules.MaxKeyLength || isClosed(folder) })
}

// IsShutOut reports whether policies deny the caller all that would put the bucket into its list of buckets, and leave
// it neither a folder nor the policy, by which an owner can let itself in again.
func (a *Access) IsShutOut(pageSize int) bool {
	top := Attempt{Action: policy.ListBucket, Lists: true, Listing: policy.Listing{Delimiter: "/", MaxKeys: pageSize}}
	return a.IsDenied(top) && a.IsDenied(Attempt{Action: policy.GetBucketLocation}) &&
		!a.Allows(policy.PutBucketPolicy, Attempt{}) && len(a.Folders(pageSize)) == 0
}
