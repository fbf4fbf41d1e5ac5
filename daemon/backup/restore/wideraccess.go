package restore

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"weedd/daemon/s3/access/policy"
	"weedd/daemon/s3/access/rights"
	"weedd/daemon/s3/metadata"
)

// checkAccess reports a bucket that may be open to more callers than the saved one, unless it is that one, and somebody
// has opened it since. It returns whether the bucket may get the backup's objects.
func (r *settingsRestore) checkAccess(present, chosen, saved *metadata.Bucket) bool {
	isAnother := !r.sameStore || !present.Created.Equal(saved.Created)
	if (isAnother || r.mayBeRolledBack) && mayPublish(present, saved) {
		cause := ""
		if r.mayBeRolledBack {
			cause = ", and the recovery may have brought that back"
		}
		r.report.Problems = append(r.report.Problems, fmt.Sprintf("nothing was restored into bucket %s, because it is public by a setting that the backup lacks%s; "+
			"make it private, or restore the whole bucket with --overwrite", saved.Name, cause))
		return false
	}
	wider := r.widerAccess(chosen, saved)
	if !isAnother || len(wider) == 0 {
		return true
	}
	text := fmt.Sprintf("bucket %s may allow more than the backup's, by %s; to give it the backup's settings, restore the whole bucket with --overwrite", saved.Name, strings.Join(wider, " and by "))
	if r.selection.Scope.Prefix == "" {
		r.report.Problems = append(r.report.Problems, text)
	} else {
		r.report.Warnings = append(r.report.Warnings, text)
	}
	return true
}

// reportLostDenials reports the keys that a saved bucket's policy denies, and the store lacks. No policy can name them.
// In the store that was backed up, somebody has removed them on purpose.
func (r *settingsRestore) reportLostDenials(saved *metadata.Bucket, isNew bool) {
	for _, key := range slices.DeleteFunc(principalsOf(saved, true), func(key string) bool { return !r.lacks(key) }) {
		r.report.KeysLeftOut = withName(r.report.KeysLeftOut, key)
		text := fmt.Sprintf("the policy of bucket %s cannot deny key %s, which the store lacks, and will not deny a later key of that name; "+
			"restore this bucket with --keys, or again once the key exists", saved.Name, key)
		if !r.sameStore {
			r.report.Problems = append(r.report.Problems, text)
		} else if isNew {
			r.report.Warnings = append(r.report.Warnings, text)
		}
	}
}

// blocksLess reports whether a lacks a setting of b. Either may be nil.
func blocksLess(a, b *rights.PublicAccessBlock) bool {
	a, b = cmp.Or(a, &rights.PublicAccessBlock{}), cmp.Or(b, &rights.PublicAccessBlock{})
	return b.BlockPublicACLs && !a.BlockPublicACLs || b.IgnorePublicACLs && !a.IgnorePublicACLs ||
		b.BlockPublicPolicy && !a.BlockPublicPolicy || b.RestrictPublicBuckets && !a.RestrictPublicBuckets
}

// widerAccess names what of b may allow more than saved did. The rights of keys that the backup lacks do not count.
func (r *settingsRestore) widerAccess(b, saved *metadata.Bucket) (wider []string) {
	note := func(what string, isWider bool) {
		if isWider {
			wider = append(wider, what)
		}
	}
	backedUp := policyWithout(saved, r.goneFrom(b), r.lacks)
	note("its policy", b.Policy != backedUp && (b.Policy != "" || hasDenial(saved)))
	note("its ACL", b.ACL != saved.ACL && b.ACL != rights.Private)
	note("its ownership", b.Ownership != saved.Ownership && saved.Ownership == rights.BucketOwnerEnforced)
	note("its public access block", blocksLess(b.PublicAccess, saved.PublicAccess))
	for _, key := range slices.Compact(slices.Sorted(slices.Values(keysOf(b)))) {
		note("the right of key "+key, r.isSaved(key) && rightOf(key, b) > max(rightOf(key, saved), r.saved[key].Key.AllBuckets))
	}
	return wider
}

func hasDenial(b *metadata.Bucket) bool {
	parsed, err := policy.Parse(b.Name, b.Policy)
	return err == nil && slices.ContainsFunc(parsed.Statements, func(s policy.Statement) bool { return s.Deny })
}

func rightOf(key string, b *metadata.Bucket) rights.Right {
	if key == b.Owner {
		return rights.Own
	}
	return b.Grants[key]
}

// mayPublish reports whether the present bucket may show everybody what the saved one did not.
func mayPublish(present, saved *metadata.Bucket) bool {
	hasSameAccess := differOnlyInKeys(present, saved) && present.ACL == saved.ACL && reflect.DeepEqual(present.PublicAccess, saved.PublicAccess)
	return present.PublicBy() != "" && !hasSameAccess && !showsEverything(saved)
}

// showsEverything reports whether the policy of b lets everybody list it and read each object.
func showsEverything(b *metadata.Bucket) bool {
	parsed, err := policy.Parse(b.Name, b.Policy)
	if err != nil || hasDenial(b) || b.PublicAccess != nil {
		return false
	}
	const unlikelyKey = "\x00"
	return parsed.Evaluate(&policy.Request{Action: policy.GetObject, Bucket: b.Name, Key: unlikelyKey}) != policy.NoStatement &&
		parsed.Evaluate(&policy.Request{Action: policy.ListBucket, Bucket: b.Name, Listing: &policy.Listing{Prefix: unlikelyKey}}) != policy.NoStatement
}
