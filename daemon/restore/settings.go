package restore

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"weedd/cluster/names"
	"weedd/cluster/names/action"
	"weedd/cluster/s3/s3error"
	"weedd/daemon/backupnames"
)

// settingsRestore restores access keys and buckets. Unless it is asked to, it brings back no key and no
// right that an operator may have withdrawn.
type settingsRestore struct {
	store     names.Store
	selection *ObjectSelection
	opt       ObjectOptions
	report    *ObjectReport
	sameStore bool // as the one that was backed up

	keys  map[string]bool // the names of those that the store has
	added map[string]bool // by this restore
}

// do is the store's Do, except in a dry run.
func (r *settingsRestore) do(ctx context.Context, c names.Command) error {
	if r.opt.DryRun {
		return nil
	}
	_, err := r.store.Do(ctx, c)
	return err
}

// restoreKeys adds the keys that the store lacks, if they are to return.
func (r *settingsRestore) restoreKeys(ctx context.Context, summary *names.Summary) error {
	answer, err := r.store.Ask(ctx, names.Query{ListKeys: &struct{}{}})
	if err != nil {
		return err
	}
	var saved []names.Key
	if err := r.selection.Read(ctx, backupnames.Visitor{Key: func(k *names.Key) error { saved = append(saved, *k); return nil }}); err != nil {
		return err
	}
	r.keys, r.added = map[string]bool{}, map[string]bool{}
	for _, k := range answer.Keys {
		r.keys[k.Name] = true
	}
	whole := r.selection.Scope.Bucket == ""
	interrupted := !r.sameStore && summary.Usage.Objects == 0 && areAmong(answer.Keys, saved)
	wanted := r.opt.Keys || whole && (len(answer.Keys) == 0 || interrupted)
	for _, k := range saved {
		switch {
		case r.keys[k.Name]:
		case wanted:
			if err := r.addKey(ctx, k); err != nil {
				return err
			}
		case whole:
			r.report.KeysLeftOut = append(r.report.KeysLeftOut, k.Name)
		}
	}
	return nil
}

// areAmong reports whether all keys are from saved, which is sorted. Only a restore repeats the time of a key.
func areAmong(keys, saved []names.Key) bool {
	return !slices.ContainsFunc(keys, func(k names.Key) bool {
		i, found := slices.BinarySearchFunc(saved, k, func(a, b names.Key) int { return cmp.Compare(a.Name, b.Name) })
		return !found || !saved[i].Created.Equal(k.Created)
	})
}

func (r *settingsRestore) addKey(ctx context.Context, k names.Key) error {
	err := r.do(ctx, names.Command{PutKey: &names.PutKey{Key: k}})
	if s3error.CodeOf(err) == s3error.EntityAlreadyExists { // the answer to an earlier attempt may be lost
		if answer, failed := r.store.Ask(ctx, names.Query{Secret: &k.AccessKey}); failed == nil && answer.Key.Name == k.Name {
			err = nil
		}
	}
	switch {
	case err == nil:
		r.keys[k.Name], r.added[k.Name] = true, true
		r.report.Keys++
	case !concernsOneObject(err):
		return fmt.Errorf("key %s: %w", k.Name, err)
	default:
		r.report.Problems = append(r.report.Problems, fmt.Sprintf("key %s was refused: %v", k.Name, err))
	}
	return nil
}

// restoreBucket creates a bucket that the store lacks, and gives it its settings.
func (r *settingsRestore) restoreBucket(ctx context.Context, saved *names.Bucket) (ref names.BucketRef, existed bool, err error) {
	if r.selection.Scope.Prefix == "" {
		r.report.Uploads += saved.Usage.Uploads
	}
	present, existed, err := r.ensureBucket(ctx, saved)
	if err == nil {
		ref = names.BucketRef{Name: present.Name, ID: present.ID}
		err = r.changeSettings(ctx, ref, present, r.chooseSettings(present, saved))
	}
	if err != nil {
		return ref, existed, fmt.Errorf("bucket %s: %w", saved.Name, err)
	}
	return ref, existed, nil
}

func (r *settingsRestore) ensureBucket(ctx context.Context, saved *names.Bucket) (_ *names.Bucket, existed bool, _ error) {
	get := names.Query{Bucket: names.BucketRef{Name: saved.Name}, GetBucket: new(action.GetBucketACL)}
	answer, err := r.store.Ask(ctx, get)
	if s3error.CodeOf(err) != s3error.NoSuchBucket {
		return answer.Bucket, true, err
	}
	r.report.Buckets++
	if r.opt.DryRun {
		return &names.Bucket{Name: saved.Name, Created: saved.Created, ACL: saved.ACL}, false, nil
	}
	err = r.do(ctx, names.Command{Bucket: get.Bucket, CreateBucket: &names.CreateBucket{Region: saved.Region, ACL: saved.ACL, Created: saved.Created}})
	if err != nil && s3error.CodeOf(err) != s3error.BucketAlreadyExists {
		return nil, false, err
	}
	answer, err = r.store.Ask(ctx, get)
	return answer.Bucket, false, err
}

// chooseSettings returns the settings that a bucket shall have, and reports what then differs from the backup.
//
// An empty bucket that is not the one that was backed up gets the settings that it lacks. This restore
// has made it, or one that was interrupted, or it was declared for a new cluster. Any bucket gets the
// rights of the keys that have returned.
func (r *settingsRestore) chooseSettings(present, saved *names.Bucket) names.Bucket {
	backedUp, whole := r.withPresentKeys(saved), r.selection.Scope.Prefix == ""
	if r.opt.Overwrite && whole {
		return backedUp
	}
	chosen := *present
	isNew := present.Usage.Objects == 0 && (!r.sameStore || present.ID != saved.ID)
	if isNew && len(chosen.CORS) == 0 {
		chosen.CORS = saved.CORS
	}
	if isNew && len(chosen.Tags) == 0 {
		chosen.Tags = saved.Tags
	}
	if isNew || r.added[backedUp.Owner] {
		chosen.Owner = cmp.Or(chosen.Owner, backedUp.Owner)
	}
	chosen.Grants = map[string]names.Right{}
	for key, right := range backedUp.Grants {
		if isNew || r.added[key] {
			chosen.Grants[key] = right
		}
	}
	maps.Copy(chosen.Grants, present.Grants)
	delete(chosen.Grants, chosen.Owner)
	if whole && !hasSameSettings(&chosen, &backedUp) {
		r.report.OtherSettings = append(r.report.OtherSettings, saved.Name)
	}
	return chosen
}

// withPresentKeys returns a bucket without the rights of keys that the store lacks, and reports these.
func (r *settingsRestore) withPresentKeys(saved *names.Bucket) names.Bucket {
	b := *saved
	b.Grants = maps.Clone(b.Grants)
	for _, key := range append(slices.Sorted(maps.Keys(b.Grants)), b.Owner) {
		if key == "" || r.keys[key] {
			continue
		}
		if delete(b.Grants, key); key == b.Owner {
			b.Owner = ""
		}
		if i, found := slices.BinarySearch(r.report.KeysLeftOut, key); !found {
			r.report.KeysLeftOut = slices.Insert(r.report.KeysLeftOut, i, key)
		}
	}
	return b
}

func hasSameSettings(a, b *names.Bucket) bool {
	return a.Owner == b.Owner && a.ACL == b.ACL && maps.Equal(a.Grants, b.Grants) && slices.Equal(a.Tags, b.Tags) && reflect.DeepEqual(a.CORS, b.CORS)
}

// changeSettings sends what differs between the present settings and the chosen ones.
func (r *settingsRestore) changeSettings(ctx context.Context, ref names.BucketRef, present *names.Bucket, chosen names.Bucket) error {
	if hasSameSettings(present, &chosen) {
		return nil
	}
	update := &names.UpdateBucket{ACL: &chosen.ACL, CORS: &chosen.CORS, Tags: &chosen.Tags, Owner: &chosen.Owner}
	if err := r.do(ctx, names.Command{Bucket: ref, UpdateBucket: update}); err != nil {
		return err
	}
	for _, key := range slices.Sorted(maps.Keys(r.keys)) {
		if right := chosen.Grants[key]; right != present.Grants[key] && key != chosen.Owner {
			if err := r.do(ctx, names.Command{Bucket: ref, Grant: &names.Grant{Key: key, Right: right}}); err != nil {
				return err
			}
		}
	}
	return nil
}
