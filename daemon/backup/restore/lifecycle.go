package restore

import (
	"context"
	"fmt"
	"reflect"
	"slices"

	"weedd/daemon/s3/access/policy"
	"weedd/daemon/s3/api/s3rules"
	"weedd/daemon/s3/metadata"
)

// placeholder stands in for a bucket's lifecycle rules until its objects are restored. The rules could
// delete a marker whose older versions are still to come, or abort the restore's uploads. The next
// restore knows by it that the rules are owed, and were not deleted on purpose.
var placeholder = []s3rules.LifecycleRule{{ID: "weedd-restore-unfinished", Disabled: true, AbortUploadsAfter: 1}}

func isPlaceholder(rules []s3rules.LifecycleRule) bool { return reflect.DeepEqual(rules, placeholder) }

// pendingRules are the lifecycle rules that a bucket gets after its objects.
type pendingRules struct {
	bucket metadata.BucketRef
	rules  []s3rules.LifecycleRule
}

// postponeLifecycle returns the rules that a bucket has while its objects are restored. If it is to
// get new rules, that is the placeholder. finishLifecycles later sets the chosen rules, but only
// after a restore of all the bucket's objects.
func (r *settingsRestore) postponeLifecycle(bucket metadata.BucketRef, present, chosen []s3rules.LifecycleRule) []s3rules.LifecycleRule {
	whole, arePresent := r.selection.Scope.Prefix == "", reflect.DeepEqual(present, chosen)
	if (whole || arePresent) && slices.ContainsFunc(chosen, expiresObjects) {
		r.report.Expiring = append(r.report.Expiring, bucket.Name)
	}
	if arePresent || len(chosen) == 0 {
		return chosen
	}
	if whole {
		r.unfinished = append(r.unfinished, pendingRules{bucket, chosen})
	}
	return placeholder
}

func expiresObjects(r s3rules.LifecycleRule) bool {
	return !r.Disabled && (r.ExpireDays > 0 || !r.ExpireDate.IsZero() || r.OldVersionDays > 0)
}

// finishLifecycles replaces the placeholders, unless a client has done so.
func (r *settingsRestore) finishLifecycles(ctx context.Context) error {
	if wroteNothing := r.report.Objects+r.report.Versions == 0; wroteNothing && len(r.unfinished) == 0 {
		r.report.Expiring = nil // the rules and the objects are as they were
	}
	if r.opt.DryRun {
		return nil
	}
	for _, pending := range r.unfinished {
		answer, err := r.store.Ask(ctx, metadata.Query{Bucket: pending.bucket, GetBucket: new(policy.GetBucketACL)})
		if err == nil && isPlaceholder(answer.Bucket.Lifecycle) {
			err = r.do(ctx, metadata.Command{Bucket: pending.bucket, UpdateBucket: &metadata.UpdateBucket{Lifecycle: &pending.rules}})
		}
		if err != nil {
			return fmt.Errorf("the lifecycle rules of bucket %s: %w", pending.bucket.Name, err)
		}
	}
	return nil
}
