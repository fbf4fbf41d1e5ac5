package restore

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"weedd/daemon/s3/access/policy"
	"weedd/daemon/s3/access/rights"
	"weedd/daemon/s3/metadata"
)

// checkAccess reports a bucket that may be open to more callers than the saved one, unless somebody has opened it since
// the backup. It returns whether the bucket may get the backup's objects.
func (r *settingsRestore) checkAccess(present, chosen, saved *metadata.Bucket) bool {
	cause := "it was added anew"
	if r.mayBeRolledBack {
		cause = "the recovery may have brought that back"
	}
	isAddedAnew := !present.Created.Equal(saved.Created)
	if (isAddedAnew || r.mayBeRolledBack) && mayPublish(present, saved) {
		r.report.Problems = append(r.report.Problems, fmt.Sprintf("nothing was restored into bucket %s, because it is public by a setting that the backup lacks, "+
			"and %s; make it private, or restore the whole bucket with --overwrite", saved.Name, cause))
		return false
	}
	if wider := r.widerAccess(chosen, saved); isAddedAnew && len(wider) > 0 {
		r.report.Problems = append(r.report.Problems, fmt.Sprintf("bucket %s was added anew, and may allow more than the backup's, by %s; "+
			"to give it the backup's settings, restore the whole bucket with --overwrite", saved.Name, strings.Join(wider, " and by ")))
	}
	return true
}

// widerAccess names what of b may allow more than saved did. The rights of keys that the backup lacks do not count.
func (r *settingsRestore) widerAccess(b, saved *metadata.Bucket) (wider []string) {
	note := func(what string, isWider bool) {
		if isWider {
			wider = append(wider, what)
		}
	}
	backedUp, _ := policyWithout(saved, r.goneFrom(b))
	note("its policy", b.Policy != backedUp && (b.Policy != "" || hasDenial(saved)))
	note("its ACL", b.ACL != saved.ACL && b.ACL != rights.Private)
	note("its ownership", b.Ownership != saved.Ownership && saved.Ownership == rights.BucketOwnerEnforced)
	note("its public access block", saved.PublicAccess != nil && !reflect.DeepEqual(b.PublicAccess, saved.PublicAccess))
	for _, key := range slices.Compact(slices.Sorted(slices.Values(keysOf(b)))) {
		note("the right of key "+key, r.isSaved(key) && rightOf(key, b) > rightOf(key, saved))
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
	hasSameAccess := present.Policy == saved.Policy && present.ACL == saved.ACL && reflect.DeepEqual(present.PublicAccess, saved.PublicAccess)
	return present.PublicBy() != "" && !hasSameAccess
}
