package restore

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"weedd/daemon/s3/access/policy"
	"weedd/daemon/s3/access/rights"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
)

// settingsRestore restores keys and buckets. Unless it is asked to, it brings back no key and no
// right that an operator may have withdrawn.
type settingsRestore struct {
	store     metadata.Store
	selection *ObjectSelection
	opt       ObjectOptions
	report    *ObjectReport
	sameStore bool // as the one that was backed up

	mayBeRolledBack bool // the store's settings may be older than the backup's

	keys       map[string]bool // the names of those that the store has
	added      map[string]bool // by this restore
	namesakes  map[string]bool // have only their name in common with a key of the backup
	unfinished []pendingRules
	marks      marks
	targets    targets
	shared     shared

	saved map[string]metadata.PutKey // the keys of the backup with their policies, by name
}

// do sends a command to the store. In a dry run it does nothing.
func (r *settingsRestore) do(ctx context.Context, c metadata.Command) error {
	if r.opt.DryRun {
		return nil
	}
	_, err := r.store.Do(ctx, c)
	return err
}

// targetBucket is a bucket that objects are restored into.
type targetBucket struct {
	ref        metadata.BucketRef
	versioning metadata.Versioning
	hadObjects bool
	isSkipped  bool // it cannot keep the backup's versions or locks
}

// restoreBucket creates a bucket that the store lacks, and gives it its settings. Its lifecycle rules
// wait for finishLifecycles.
func (r *settingsRestore) restoreBucket(ctx context.Context, saved *metadata.Bucket) (targetBucket, error) {
	if r.selection.Scope.Prefix == "" {
		r.report.Uploads += saved.Usage.Uploads
	}
	if r.opt.NoLifecycle {
		saved.Lifecycle = nil
	}
	present, err := r.ensureBucket(ctx, saved)
	if err != nil {
		return targetBucket{}, fmt.Errorf("bucket %s: %w", saved.Name, err)
	}
	if saved.Import.IsOpen() && !present.Import.IsOpen() && isEmpty(present) { // so the status will not tell
		r.report.Problems = append(r.report.Problems, fmt.Sprintf("bucket %s may lack objects, because its import from %s was not finished at the time of the backup", saved.Name, saved.Import.Source))
	}
	chosen := r.chooseSettings(present, saved)
	if opens := isPublic(*saved) && isPublic(chosen) && (isEmpty(present) || !isPublic(*present)); opens && r.opt.Private {
		block := *cmp.Or(chosen.PublicAccess, &rights.PublicAccessBlock{})
		block.IgnorePublicACLs, block.RestrictPublicBuckets = true, true
		chosen.PublicAccess = &block
	} else if opens {
		r.report.Public = append(r.report.Public, saved.Name)
	}
	target := targetBucket{ref: metadata.BucketRef{Name: present.Name, ID: present.ID}, versioning: chosen.Versioning, hadObjects: !isEmpty(present)}
	chosen.Lifecycle = r.postponeLifecycle(target.ref, present.Lifecycle, chosen.Lifecycle)
	if err := r.changeSettings(ctx, target.ref, present, chosen); err != nil {
		return target, fmt.Errorf("bucket %s: %w", saved.Name, err)
	}
	if err := r.warnIfPublic(ctx, saved); err != nil {
		return target, fmt.Errorf("bucket %s: %w", saved.Name, err)
	}
	if lacking := lacksToKeep(&chosen, saved); lacking != "" {
		target.isSkipped = true
		r.report.Problems = append(r.report.Problems, fmt.Sprintf("nothing was restored into bucket %s, because it lacks the backup's %s; "+
			"turn that on, or restore the whole bucket with --overwrite", saved.Name, lacking))
	}
	if !r.replacesSettings(present) && !r.checkAccess(present, &chosen, saved) {
		target.isSkipped = true
	}
	return target, r.restoreCopies(ctx, saved.Name)
}

// isPublic reports whether a bucket with these settings is public. A policy that this build cannot read may make it so.
func isPublic(b metadata.Bucket) bool {
	parsed, err := policy.Parse(b.Name, b.Policy)
	b.PublicPolicy = b.Policy != "" && (err != nil || parsed.IsPublic())
	return b.PublicBy() != ""
}

// warnIfPublic names a bucket that is public once it has its settings, since it may have been closed after the backup.
func (r *settingsRestore) warnIfPublic(ctx context.Context, saved *metadata.Bucket) error {
	if r.opt.DryRun || saved.Policy == "" && !saved.ACL.IsPublic() {
		return nil
	}
	get := metadata.Query{Bucket: metadata.BucketRef{Name: saved.Name}, GetBucket: new(policy.GetBucketACL)}
	answer, err := r.store.Ask(ctx, get)
	if err != nil {
		return err
	}
	if by := answer.Bucket.PublicBy(); by != "" {
		r.report.Warnings = append(r.report.Warnings,
			fmt.Sprintf("bucket %s is public by its %s; if you had closed it since the backup, close it again", saved.Name, by))
	}
	return nil
}

// replacesSettings reports whether a bucket gets all settings of the backup's.
func (r *settingsRestore) replacesSettings(present *metadata.Bucket) bool {
	return r.isOnlyDeclared(present) || r.opt.Overwrite && r.selection.Scope.Prefix == ""
}

func isEmpty(b *metadata.Bucket) bool {
	return b.Usage.Objects+b.Usage.OldVersions+b.Usage.DeleteMarkers == 0
}

// lacksToKeep names the setting without which b cannot keep the versions of saved, or returns "".
func lacksToKeep(b, saved *metadata.Bucket) string {
	switch {
	case saved.Lock != nil && b.Lock == nil:
		return "object lock"
	case saved.Versioning != metadata.Unversioned && b.Versioning == metadata.Unversioned:
		return "versioning"
	}
	return ""
}

// ensureBucket returns the store's bucket with the name of saved, and creates it if there is none.
// A dry run only returns what it would create.
func (r *settingsRestore) ensureBucket(ctx context.Context, saved *metadata.Bucket) (*metadata.Bucket, error) {
	get := metadata.Query{Bucket: metadata.BucketRef{Name: saved.Name}, GetBucket: new(policy.GetBucketACL)}
	answer, err := r.store.Ask(ctx, get)
	if s3error.CodeOf(err) != s3error.NoSuchBucket {
		return answer.Bucket, err
	}
	r.report.Buckets++
	if r.opt.DryRun {
		return &metadata.Bucket{Name: saved.Name, Created: saved.Created, ACL: saved.ACL, Import: saved.Import}, nil
	}
	create := metadata.CreateBucket{Region: saved.Region, ACL: saved.ACL, Created: saved.Created, Import: saved.Import,
		LikeMinIO: saved.LikeMinIO, NamedOriginsOnly: saved.NamedOriginsOnly}
	err = r.do(ctx, metadata.Command{Bucket: get.Bucket, CreateBucket: &create})
	if err != nil && s3error.CodeOf(err) != s3error.BucketAlreadyExists {
		return nil, err
	}
	answer, err = r.store.Ask(ctx, get)
	return answer.Bucket, err
}

// chooseSettings returns the settings that a bucket shall have, and reports what then differs from the backup.
//
// An empty bucket that is not the one that was backed up gets the settings that it lacks. This restore
// has made it, or one that was interrupted, or it was declared for a new cluster. Any bucket gets the
// rights of the keys that have returned.
func (r *settingsRestore) chooseSettings(present, saved *metadata.Bucket) metadata.Bucket {
	gone, whole := r.goneFrom(present), r.selection.Scope.Prefix == ""
	isNew := isEmpty(present) && (!r.sameStore || present.ID != saved.ID)
	r.reportGoneKeys(saved, gone, whole || isNew)
	r.reportLostDenials(saved, isNew)
	backedUp := r.withoutKeys(saved, gone)
	backedUp.Notifications = r.targets.withWebhooks(present.Name, saved.Notifications)
	keepIrreversible(&backedUp, present)
	if !isNew || present.Replica.Key != "" { // only an operator accepts or promotes a bucket that is in use
		backedUp.Replica = present.Replica
	}
	if r.isOnlyDeclared(present) {
		return withGrants(backedUp, present.Grants) // those of the declared keys that the backup lacks
	}
	if r.replacesSettings(present) {
		return backedUp
	}
	chosen := *present
	if isNew {
		addLackingSettings(&chosen, backedUp)
	}
	chosen.Notifications = r.targets.chooseNotifications(present.Notifications, backedUp.Notifications, isNew)
	chosen.Policy = r.withReturnedKeys(&chosen, saved, func(key string) bool { return r.added[key] })
	if isPlaceholder(chosen.Lifecycle) {
		chosen.Lifecycle = saved.Lifecycle
	}
	if r.added[backedUp.Owner] {
		chosen.Owner = cmp.Or(chosen.Owner, backedUp.Owner)
	}
	chosen.Grants = map[string]rights.Right{}
	for key, right := range backedUp.Grants {
		if isNew || r.added[key] {
			chosen.Grants[key] = right
		}
	}
	maps.Copy(chosen.Grants, present.Grants)
	delete(chosen.Grants, chosen.Owner)
	if whole && !chosen.HasSettingsOf(&backedUp) {
		r.report.OtherSettings = append(r.report.OtherSettings, saved.Name)
	}
	return chosen
}

// keepIrreversible gives b what the present bucket can never lose: versioning and object lock.
func keepIrreversible(b, present *metadata.Bucket) {
	b.Versioning, b.Lock = cmp.Or(b.Versioning, present.Versioning), cmp.Or(b.Lock, present.Lock)
	if b.Lock != nil || present.Replica.IsReadOnly() {
		b.Versioning = metadata.VersioningEnabled
	}
}

// addLackingSettings gives b each setting of saved that it has none of, apart from grants and the ACL.
func addLackingSettings(b *metadata.Bucket, saved metadata.Bucket) {
	// Private is a choice, and not the lack of an ACL.
	saved.ACL = b.ACL
	if b.ACL != rights.Private && saved.Ownership == rights.BucketOwnerEnforced { // which allows no other ACL
		saved.Ownership = ""
	}
	if b.Lock != nil && b.Lock.Mode == "" { // it lacks a default retention
		b.Lock = saved.Lock
	}
	b.AddSettingsOf(&saved)
	keepIrreversible(b, &saved)
}

// goneFrom returns a function that tells which keys get none of the backup's rights on a bucket: those that
// the store lacks, and namesakes that the bucket does not name already.
func (r *settingsRestore) goneFrom(present *metadata.Bucket) func(key string) bool {
	named := keysOf(present)
	return func(key string) bool { return !r.keys[key] || r.namesakes[key] && !slices.Contains(named, key) }
}

// keysOf returns the keys that a bucket names, other than to deny them: in its grants, in its policy, as its owner, or as its source.
func keysOf(b *metadata.Bucket) []string {
	keys := slices.Concat(slices.Collect(maps.Keys(b.Grants)), principalsOf(b, false))
	if b.Owner != "" {
		keys = append(keys, b.Owner)
	}
	if b.Replica.IsReadOnly() {
		keys = append(keys, b.Replica.Key)
	}
	return keys
}

// noKey is a name that no key can have. A replica with this source stays read-only, until it accepts another.
const noKey = "(no key)"

// withoutKeys returns a bucket without the rights of the keys that are gone.
func (r *settingsRestore) withoutKeys(saved *metadata.Bucket, gone func(key string) bool) metadata.Bucket {
	b := *saved
	b.Policy = policyWithout(saved, gone, r.lacks)
	b.Grants = maps.Clone(b.Grants)
	maps.DeleteFunc(b.Grants, func(key string, _ rights.Right) bool { return gone(key) })
	if gone(b.Owner) {
		b.Owner = ""
	}
	if b.Replica.Key != "" && gone(b.Replica.Key) {
		b.Replica.Key = noKey
	}
	return b
}

// reportGoneKeys reports the keys whose rights on a saved bucket cannot be restored. A key that has
// only its name in common with the backup's is reported only if the bucket's settings are restored.
func (r *settingsRestore) reportGoneKeys(saved *metadata.Bucket, gone func(key string) bool, withSettings bool) {
	for _, key := range keysOf(saved) {
		switch {
		case !r.keys[key]:
			r.report.KeysLeftOut = withName(r.report.KeysLeftOut, key)
		case gone(key) && withSettings:
			r.report.OtherKeys = withName(r.report.OtherKeys, key)
			r.report.WithoutRights = withName(r.report.WithoutRights, saved.Name)
		}
	}
}

// withName adds a name to sorted ones, unless they have it.
func withName(sorted []string, name string) []string {
	i, found := slices.BinarySearch(sorted, name)
	if found {
		return sorted
	}
	return slices.Insert(sorted, i, name)
}

// policyWithout returns a bucket's policy as it is once some keys are gone. A denial loses only those that are missing,
// so it holds for a namesake. A policy that this build cannot read stays as it is, for the masters to judge.
func policyWithout(b *metadata.Bucket, gone, missing func(key string) bool) string {
	document, err := policy.WithoutKeys(b.Name, b.Policy, func(key string, isDenied bool) bool {
		return isDenied && missing(key) || !isDenied && gone(key)
	})
	if err != nil {
		return b.Policy
	}
	return document
}

// principalsOf returns the keys that a bucket's policy names in its denials, or else those that it names otherwise.
func principalsOf(b *metadata.Bucket, inDenials bool) (keys []string) {
	_, _ = policy.WithoutKeys(b.Name, b.Policy, func(key string, isDenied bool) bool { // one that cannot be read names none
		if isDenied == inDenials {
			keys = withName(keys, key)
		}
		return false
	})
	return keys
}

// lacks reports whether the store has no key of that name.
func (r *settingsRestore) lacks(key string) bool { return !r.keys[key] }

// changeSettings sends what differs between the present settings and the chosen ones.
func (r *settingsRestore) changeSettings(ctx context.Context, ref metadata.BucketRef, present *metadata.Bucket, chosen metadata.Bucket) error {
	if present.HasSettingsOf(&chosen) {
		return nil
	}
	update := present.UpdateTo(chosen)
	// The store may refuse these two, which must not keep the objects and the other settings from returning.
	encryption, notifications := update.Encryption, update.Notifications
	update.Encryption, update.Notifications = nil, nil
	if err := r.do(ctx, metadata.Command{Bucket: ref, UpdateBucket: update}); err != nil {
		return err
	}
	if err := r.changeEncryption(ctx, ref, encryption); err != nil {
		return err
	}
	if err := r.changeNotifications(ctx, ref, notifications); err != nil {
		return err
	}
	for _, key := range slices.Sorted(maps.Keys(r.keys)) {
		if right := chosen.Grants[key]; right != present.Grants[key] && key != chosen.Owner {
			if err := r.do(ctx, metadata.Command{Bucket: ref, Grant: &metadata.Grant{Key: key, Right: right}}); err != nil {
				return err
			}
		}
	}
	return nil
}

// changeEncryption sets a bucket's encryption, unless chosen is nil. A store without a key takes only its block of SSE-C.
func (r *settingsRestore) changeEncryption(ctx context.Context, ref metadata.BucketRef, chosen *metadata.BucketEncryption) error {
	if chosen == nil {
		return nil
	}
	err := r.do(ctx, metadata.Command{Bucket: ref, UpdateBucket: &metadata.UpdateBucket{Encryption: chosen}})
	if s3error.CodeOf(err) != s3error.NotImplemented {
		return err
	}
	r.report.Problems = append(r.report.Problems, fmt.Sprintf("bucket %s lacks the backup's encryption setting, because encryption is off in this store", ref.Name))
	if chosen.BlocksCustomerKeys() && !chosen.OnlyBlocks() {
		return r.changeEncryption(ctx, ref, &metadata.BucketEncryption{Blocked: chosen.Blocked})
	}
	return nil
}
