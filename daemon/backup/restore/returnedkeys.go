package restore

import (
	"context"
	"fmt"
	"slices"

	"weedd/daemon/backup"
	"weedd/daemon/s3/access/policy"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
)

// withReturnedKeys returns the policy of a bucket. If that is the saved one without some keys, the keys that
// mayEntitle get their places back. So do the denied keys that exist, unless somebody has removed and added them since.
func (r *settingsRestore) withReturnedKeys(b, saved *metadata.Bucket, mayEntitle func(key string) bool) string {
	if !differOnlyInKeys(b, saved) {
		return b.Policy
	}
	entitled, denied := principalsOf(b, false), principalsOf(b, true)
	return policyWithout(saved,
		func(key string) bool { return !slices.Contains(entitled, key) && !mayEntitle(key) },
		func(key string) bool {
			return !slices.Contains(denied, key) && (r.lacks(key) || r.sameStore && !r.added[key])
		})
}

// differOnlyInKeys reports whether the policies of two buckets are the same, but for keys that one of them has lost.
func differOnlyInKeys(a, b *metadata.Bucket) bool {
	all := func(string) bool { return true }
	return policyWithout(a, all, all) == policyWithout(b, all, all)
}

// denyInOtherBuckets gives the keys that a restore of one bucket has added their denials in the other buckets.
func (r *settingsRestore) denyInOtherBuckets(ctx context.Context) error {
	s := r.selection
	if s.Scope.Bucket == "" || len(r.added) == 0 {
		return nil
	}
	return backup.VisitMetadata(ctx, s.dir, s.run.Metadata, backup.Scope{}, backup.Visitor{Bucket: func(saved *metadata.Bucket) error {
		added := slices.DeleteFunc(principalsOf(saved, true), func(key string) bool { return !r.added[key] })
		if saved.Name == s.Scope.Bucket || len(added) == 0 {
			return nil
		}
		if err := r.denyAgain(ctx, saved, added); err != nil && s3error.CodeOf(err) != s3error.NoSuchBucket {
			return fmt.Errorf("bucket %s: %w", saved.Name, err)
		}
		return nil
	}})
}

// denyAgain puts keys back into the denials of a bucket, or reports that its policy has changed too much.
func (r *settingsRestore) denyAgain(ctx context.Context, saved *metadata.Bucket, keys []string) error {
	ref := metadata.BucketRef{Name: saved.Name}
	answer, err := r.store.Ask(ctx, metadata.Query{Bucket: ref, GetBucket: new(policy.GetBucketACL)})
	if err != nil {
		return err
	}
	mended := *answer.Bucket
	mended.Policy = r.withReturnedKeys(&mended, saved, func(string) bool { return false })
	for _, key := range keys {
		if !slices.Contains(principalsOf(&mended, true), key) {
			r.report.Problems = append(r.report.Problems, fmt.Sprintf("bucket %s denies key %s in the backup, but has another policy here; "+
				"change that, or restore the whole bucket with --overwrite", saved.Name, key))
		}
	}
	if mended.Policy == answer.Bucket.Policy {
		return nil
	}
	return r.do(ctx, metadata.Command{Bucket: ref, UpdateBucket: &metadata.UpdateBucket{Policy: &mended.Policy}})
}
