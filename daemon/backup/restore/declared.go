package restore

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"weedd/daemon/backup"
	"weedd/daemon/s3/access/policy"
	"weedd/daemon/s3/access/rights"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/upkeep/declaration"
	"weedd/volume"
	"weedd/volume/base/pace"
)

// A new cluster has the keys and the buckets of its configuration before a restore can begin. The first
// restore into it ends as if the backup had come first, and the declaration after it.

// marks is what a restore into another store knows of declarations.
type marks struct {
	present, saved []metadata.Mark
	unknown        bool // the masters are too old for marks
	isFirst        bool // the store has only what was declared, and what this restore has brought before
	restoresKeys   bool

	yielding   []string // the names of the declared keys that give way
	successors []string // and of the backup's keys that take their places
}

// yieldToBackup handles the keys that the new cluster's configuration has declared. If this is the
// first restore of all of S3 into the store, each gives way of which the backup has its own version.
// givesWay may change the backup's version in saved.
//
// keys are those that the store has. It returns those that stay; replaceDeclared deletes the others.
func (r *settingsRestore) yieldToBackup(ctx context.Context, keys, saved []metadata.Key) ([]metadata.Key, error) {
	answer, err := r.store.Ask(ctx, metadata.Query{Marks: new(struct{})})
	r.marks.unknown = errors.Is(err, volume.ErrBadRequest)
	if r.marks.unknown {
		return keys, nil
	}
	if err != nil {
		return nil, err
	}
	r.marks.present = answer.Marks
	if len(answer.Marks) == 0 || slices.Contains(answer.Marks, r.restoreMark()) || r.selection.Scope.Bucket != "" {
		return keys, nil
	}
	declared, left, err := r.splitDeclaredKeys(ctx, keys, saved)
	if err != nil || !r.marks.isFirst {
		return keys, err
	}
	for _, key := range declared {
		if r.givesWay(key, saved) {
			r.marks.yielding = append(r.marks.yielding, key.Name)
		} else {
			left = append(left, key)
		}
	}
	return left, r.reportLostSecrets(ctx, keys)
}

// replaceGrace is how long replaceDeclared may go on after the restore was interrupted.
const replaceGrace = 30 * time.Second

// replaceDeclared deletes the declared keys that give way, and stores their successors. In between only this process
// has the declared secrets, so an interruption waits for the end.
func (r *settingsRestore) replaceDeclared(ctx context.Context, successors []metadata.PutKey, present map[string]metadata.Key) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	lasting, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	stop := context.AfterFunc(ctx, func() {
		pace.Sleep(lasting, replaceGrace)
		cancel()
	})
	defer stop()
	for _, name := range r.marks.yielding {
		err := r.do(lasting, metadata.Command{DeleteKey: &name})
		if err != nil && s3error.CodeOf(err) != s3error.NoSuchEntity { // the answer to an earlier attempt may be lost
			return fmt.Errorf("the declared key %s: %w", name, err)
		}
	}
	return r.putKeys(lasting, successors, present)
}

// reportLostSecrets warns if none of the store's keys has a secret that was declared here, and is new to the backup.
// That is so if an earlier restore was killed in replaceDeclared.
func (r *settingsRestore) reportLostSecrets(ctx context.Context, keys []metadata.Key) error {
	lost := slices.DeleteFunc(slices.Clone(r.marks.present), func(m metadata.Mark) bool { return !m.IsOfKey() || slices.Contains(r.marks.saved, m) })
	if len(lost) == 0 {
		return nil
	}
	for _, key := range keys {
		for _, a := range key.AccessKeys() {
			answer, err := r.store.Ask(ctx, metadata.Query{Secret: &a.ID})
			if err != nil {
				return err
			}
			lost = slices.DeleteFunc(lost, func(m metadata.Mark) bool { return m == metadata.KeyMark(a.ID, answer.Key.Secret) })
		}
	}
	if len(lost) > 0 {
		r.report.Warnings = append(r.report.Warnings, "No key has a secret that this store's configuration has declared, as after a restore was killed. "+
			"So the backup's secret may work in its place. To end that, declare another secret, and restart the masters.")
	}
	return nil
}

func (r *settingsRestore) restoreMark() metadata.Mark {
	return metadata.RestoreMark(r.selection.run.Metadata.Store)
}

// splitDeclaredKeys returns the declared keys with their secrets, and those that this restore has brought before.
// It notes whether these are all.
func (r *settingsRestore) splitDeclaredKeys(ctx context.Context, keys, saved []metadata.Key) (declared, restored []metadata.Key, _ error) {
	for _, key := range keys {
		if areAmong([]metadata.Key{key}, saved) {
			restored = append(restored, key)
			continue
		}
		answer, err := r.store.Ask(ctx, metadata.Query{Secret: &key.AccessKey})
		if err != nil || !slices.Contains(r.marks.present, metadata.KeyMark(key.AccessKey, answer.Key.Secret)) {
			return nil, nil, err
		}
		key.Secret = answer.Key.Secret
		declared = append(declared, key)
	}
	r.marks.isFirst = true
	return declared, restored, nil
}

// givesWay reports whether a declared key must go: the backup has a key in its place, or knows that it was
// removed. If the declaration is newer than the backup, that key gets the declared secret.
func (r *settingsRestore) givesWay(declared metadata.Key, saved []metadata.Key) bool {
	known := slices.Contains(r.marks.saved, metadata.KeyMark(declared.AccessKey, declared.Secret))
	isDeclared := func(a metadata.AccessKey) bool { return a.ID == declared.AccessKey }
	i := slices.IndexFunc(saved, func(k metadata.Key) bool { return slices.ContainsFunc(k.AllAccessKeys(), isDeclared) })
	if i < 0 {
		i = slices.IndexFunc(saved, func(k metadata.Key) bool { return k.Name == declared.Name })
	}
	switch {
	case i < 0 && known:
		r.report.Withdrawn = append(r.report.Withdrawn, "key "+declared.Name)
	case i < 0:
		return false
	case slices.Contains(r.opt.ReplaceKeys, saved[i].Name):
	case declared.Name == declaration.KeyName || declared.Name == saved[i].Name: // only that of s3.access_key takes another's place
		saved[i] = r.afterDeclaration(saved[i], declared)
	}
	if i >= 0 {
		r.marks.successors = append(r.marks.successors, saved[i].Name)
	}
	return true
}

// afterDeclaration returns a key of the backup as a start with the declared key would leave it.
func (r *settingsRestore) afterDeclaration(saved, declared metadata.Key) metadata.Key {
	stored := saved // with the access key whose secret is at stake
	for _, further := range saved.Further {
		if further.ID == declared.AccessKey {
			stored = saved.WithFirst(further)
		}
	}
	added, replaces := declaration.Replace(r.marks.saved, &stored, &declared)
	if replaces {
		r.marks.saved = append(r.marks.saved, added...)
		return withDeclaredSecret(saved, declared)
	}
	if isOpen := stored.Secret != ""; isOpen && stored.Secret != declared.Secret {
		r.report.Warnings = append(r.report.Warnings, fmt.Sprintf("The secret that the configuration declares for key %s no longer works. "+
			"The backup has a later secret, which works instead. To replace that one, declare a new secret, and restart the masters.", saved.Name))
	}
	return saved
}

// withDeclaredSecret returns a key of the backup with the secret of a declared key. It keeps its policies, and does not
// become an admin key. Only the key of s3.access_key also brings its rights, which are all.
func withDeclaredSecret(saved, declared metadata.Key) metadata.Key {
	if declared.Name == declaration.KeyName {
		saved.MayCreate, saved.AllBuckets, saved.Disabled = declared.MayCreate, declared.AllBuckets, declared.Disabled
		saved.RequestLimit, saved.BucketLimit, saved.Trust = declared.RequestLimit, declared.BucketLimit, declared.Trust
		saved.OwnerlessBuckets = declared.OwnerlessBuckets
	}
	return saved.WithDeclared(metadata.AccessKey{ID: declared.AccessKey, Secret: declared.Secret})
}

// isOnlyDeclared reports whether a bucket is there only because it was declared.
func (r *settingsRestore) isOnlyDeclared(b *metadata.Bucket) bool {
	return r.marks.isFirst && isEmpty(b) && slices.Contains(r.marks.present, metadata.BucketMark(b.Name))
}

func withGrants(b metadata.Bucket, more map[string]rights.Right) metadata.Bucket {
	grants := map[string]rights.Right{}
	maps.Copy(grants, b.Grants)
	maps.Copy(grants, more)
	delete(grants, b.Owner)
	b.Grants = grants
	return b
}

// withdrawBuckets deletes the declared buckets that had been removed before the backup, unless they are in use.
func (r *settingsRestore) withdrawBuckets(ctx context.Context) error {
	if !r.marks.isFirst {
		return nil
	}
	inBackup := map[string]bool{}
	err := r.selection.Read(ctx, backup.Visitor{Bucket: func(b *metadata.Bucket) error { inBackup[b.Name] = true; return nil }})
	if err != nil {
		return err
	}
	for _, mark := range r.marks.saved {
		if name, ok := mark.Bucket(); ok && !inBackup[name] {
			if err := r.withdrawBucket(ctx, name); err != nil {
				return fmt.Errorf("bucket %s: %w", name, err)
			}
		}
	}
	return nil
}

// withdrawBucket deletes one bucket if it exists only because it was declared, and holds nothing.
func (r *settingsRestore) withdrawBucket(ctx context.Context, name string) error {
	ref := metadata.BucketRef{Name: name}
	answer, err := r.store.Ask(ctx, metadata.Query{Bucket: ref, GetBucket: new(policy.GetBucketACL)})
	if err == nil && r.isOnlyDeclared(answer.Bucket) && answer.Bucket.Usage.Uploads == 0 {
		err = r.do(ctx, metadata.Command{Bucket: ref, DeleteBucket: new(struct{})})
		if err == nil {
			r.report.Withdrawn = append(r.report.Withdrawn, "bucket "+name)
		}
	}
	if code := s3error.CodeOf(err); code == s3error.NoSuchBucket || code == s3error.BucketNotEmpty {
		return nil
	}
	return err
}

// finishMarks adds the backup's marks to the store, with one for this restore, if the store has got
// the backup's keys. It comes last, so that an interrupted restore still counts as the first when
// it is repeated.
func (r *settingsRestore) finishMarks(ctx context.Context) error {
	m := r.marks
	if !m.restoresKeys || m.unknown || len(m.present)+len(m.saved) == 0 {
		return nil
	}
	return r.do(ctx, metadata.Command{AddMarks: new(append(m.saved, r.restoreMark()))})
}
