package restore

import (
	"context"
	"fmt"
	"slices"

	"weedd/daemon/backup"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
)

// targets is what a restore knows of the targets of feeds.
type targets struct {
	wanted  bool                         // those that the store lacks return
	present map[string]metadata.Target   // in the store, by name
	added   map[string]bool              // by this restore
	copies  map[string][]metadata.Target // the backup's mirrors and replicas, by the bucket for which they wait
}

// restoreWebhooks adds the backup's webhooks that the store lacks, since buckets' rules need them. Targets return
// if the operator asks for keys, or if all of S3 is restored into another store.
func (r *settingsRestore) restoreWebhooks(ctx context.Context) error {
	stored, err := metadata.ListTargets(ctx, r.store)
	if err != nil {
		return err
	}
	r.targets.wanted = r.opt.Keys || r.selection.Scope.Bucket == "" && !r.sameStore
	r.targets.present, r.targets.added, r.targets.copies = map[string]metadata.Target{}, map[string]bool{}, map[string][]metadata.Target{}
	for _, t := range stored {
		r.targets.present[t.Name] = t
	}
	return r.selection.Read(ctx, backup.Visitor{Target: func(t *metadata.Target) error {
		if t.Kind.IsChosenByRules() {
			return r.addTarget(ctx, *t)
		}
		r.targets.copies[t.Bucket.Name] = append(r.targets.copies[t.Bucket.Name], *t)
		return nil
	}})
}

// restoreCopies adds the mirrors and replicas of a bucket that the store lacks.
func (r *settingsRestore) restoreCopies(ctx context.Context, bucket string) error {
	for _, t := range r.targets.copies[bucket] {
		if err := r.addTarget(ctx, t); err != nil {
			return err
		}
	}
	return nil
}

// addTarget adds a target of the backup, paused (rule N21), unless the store has one of its name.
func (r *settingsRestore) addTarget(ctx context.Context, t metadata.Target) (err error) {
	switch {
	case r.targets.present[t.Name].Kind != "":
		if !deliversAlike(r.targets.present[t.Name], t) {
			r.report.Warnings = append(r.report.Warnings, fmt.Sprintf("target %s has another destination or another setting for deletions than in the backup, "+
				"and keeps that; check it with weedd s3 target list", t.Name))
		}
		return nil
	case !r.targets.wanted && r.selection.Scope.Prefix != "":
		return nil
	case !r.targets.wanted:
		r.report.TargetsLeftOut = withName(r.report.TargetsLeftOut, t.Name)
		return nil
	case t.Sealed != "":
		if t.Secret, err = r.selection.Keys.OpenSecret(t.Sealed, t.SealOwner()); err != nil {
			r.report.Problems = append(r.report.Problems, fmt.Sprintf("target %s is left out: its secret was encrypted with the encryption key %s, and cannot be decrypted", t.Name, t.Sealed.Key()))
			return nil
		}
		t.Sealed = ""
	}
	err = r.do(ctx, metadata.Command{PutTarget: &metadata.PutTarget{Target: t, Restored: true}})
	if err == nil || s3error.CodeOf(err) == s3error.EntityAlreadyExists { // the answer to an earlier attempt may be lost
		r.targets.present[t.Name], r.targets.added[t.Name] = t, true
		r.report.PausedTargets = withName(r.report.PausedTargets, t.Name)
		return nil
	}
	return r.reportRefusal("target "+t.Name, err)
}

func deliversAlike(a, b metadata.Target) bool {
	return a.Kind == b.Kind && a.URL == b.URL && a.RemoteBucket == b.RemoteBucket && a.Deletes == b.Deletes
}

// reportRefusal notes that the store has refused something, and returns an error that ends the restore.
func (r *settingsRestore) reportRefusal(what string, err error) error {
	if err == nil || !concernsOneObject(err) {
		return err
	}
	r.report.Problems = append(r.report.Problems, fmt.Sprintf("%s was refused: %v", what, err))
	return nil
}

// withWebhooks returns those notification rules of a bucket whose webhooks the store has, and that it may choose.
func (t *targets) withWebhooks(bucket string, rules []metadata.NotificationRule) (kept []metadata.NotificationRule) {
	for _, rule := range rules {
		if hook := t.present[rule.Target]; hook.Kind.IsChosenByRules() && hook.Serves(bucket) {
			kept = append(kept, rule)
		}
	}
	return kept
}

// chooseNotifications returns the present rules of a bucket, and the saved ones of the webhooks that have returned. A
// new bucket without rules gets all.
func (t *targets) chooseNotifications(present, saved []metadata.NotificationRule, isNew bool) []metadata.NotificationRule {
	chosen := slices.Clone(present)
	for _, rule := range saved {
		if isNew && len(present) == 0 || t.added[rule.Target] {
			chosen = append(chosen, rule)
		}
	}
	return chosen
}

func (r *settingsRestore) changeNotifications(ctx context.Context, ref metadata.BucketRef, chosen *[]metadata.NotificationRule) error {
	if chosen == nil {
		return nil
	}
	err := r.do(ctx, metadata.Command{Bucket: ref, UpdateBucket: &metadata.UpdateBucket{Notifications: chosen}})
	return r.reportRefusal("a notification rule of bucket "+ref.Name, err)
}

// reportPaused adds the mirrors and replicas that the restored objects have paused.
func (r *settingsRestore) reportPaused(ctx context.Context) error {
	stored, err := metadata.ListTargets(ctx, r.store)
	for _, t := range stored {
		if t.Feed.Paused == metadata.PausedAfterRestore {
			r.report.PausedTargets = withName(r.report.PausedTargets, t.Name)
		}
	}
	return err
}
