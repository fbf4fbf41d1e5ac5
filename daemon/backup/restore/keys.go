package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"weedd/daemon/backup"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/upkeep/declaration"
)

// ErrNoSuchName says that the backup lacks a key, a policy or a group that is to be replaced.
var ErrNoSuchName = errors.New("the backup has no")

// restoreKeys adds the backup's keys that the store lacks, if the operator asks for that, or if all
// of S3 is restored into a store that has no keys of its own. It reports the keys that the store
// has with another secret, or replaces them if that is asked for.
func (r *settingsRestore) restoreKeys(ctx context.Context, summary *metadata.Summary) error {
	answer, err := metadata.ListKeys(ctx, r.store, metadata.Caller{Admin: true}, metadata.KeyPage{})
	if err != nil {
		return err
	}
	saved, err := r.savedKeys(ctx)
	if err != nil {
		return err
	}
	whole := r.selection.Scope.Bucket == ""
	if !r.sameStore {
		if answer.Keys, err = r.yieldToBackup(ctx, answer.Keys, saved); err != nil {
			return fmt.Errorf("the declared key: %w", err)
		}
	}
	r.keys, r.added, r.namesakes = map[string]bool{}, map[string]bool{}, map[string]bool{}
	present := map[string]metadata.Key{}
	for _, k := range answer.Keys {
		r.keys[k.Name], present[k.Name] = true, k
	}
	interrupted := !r.sameStore && summary.Usage.Objects == 0 && areAmong(answer.Keys, saved)
	wanted := r.opt.Keys || whole && (len(answer.Keys) == 0 || interrupted || r.marks.isFirst)
	r.marks.restoresKeys = wanted && whole && !r.sameStore
	isKept := func(k metadata.Key) bool { return !slices.Contains(r.opt.ReplaceKeys, k.Name) }
	if err := r.restoreShared(ctx, wanted, slices.DeleteFunc(slices.Clone(saved), isKept)); err != nil {
		return err
	}
	var puts []metadata.PutKey
	for _, k := range saved {
		switch {
		case !isKept(k):
			puts = append(puts, metadata.PutKey{Key: k, Replace: true})
		case r.keys[k.Name]:
			if err := r.compareKey(ctx, k, present[k.Name], whole || r.opt.Keys); err != nil {
				return fmt.Errorf("key %s: %w", k.Name, err)
			}
		case wanted:
			puts = append(puts, metadata.PutKey{Key: k})
		case whole:
			r.report.KeysLeftOut = append(r.report.KeysLeftOut, k.Name)
		}
	}
	for _, k := range answer.Keys {
		if !r.sameStore && !r.isSaved(k.Name) && !k.Disabled && k.Name != declaration.KeyName {
			r.report.UnknownKeys = append(r.report.UnknownKeys, k.Name)
		}
	}
	isSuccessor := func(put metadata.PutKey) bool { return slices.Contains(r.marks.successors, put.Key.Name) }
	successors := slices.DeleteFunc(slices.Clone(puts), func(put metadata.PutKey) bool { return !isSuccessor(put) })
	if err := r.replaceDeclared(ctx, successors, present); err != nil {
		return err
	}
	return r.putKeys(ctx, slices.DeleteFunc(puts, isSuccessor), present)
}

// isSaved reports whether the backup has a key of that name.
func (r *settingsRestore) isSaved(key string) bool {
	_, found := r.saved[key]
	return found
}

// savedKeys returns the keys of the backup, by name, and notes its marks, named policies and groups. It fails if one that is to be
// replaced is not among them.
func (r *settingsRestore) savedKeys(ctx context.Context) (saved []metadata.Key, err error) {
	r.saved = map[string]metadata.PutKey{}
	err = r.selection.Read(ctx, backup.Visitor{
		Mark:   func(m metadata.Mark) { r.marks.saved = append(r.marks.saved, m) },
		Policy: func(p *metadata.NamedPolicy) { r.shared.policies = append(r.shared.policies, *p) },
		Group:  func(g *metadata.Group) { r.shared.groups = append(r.shared.groups, *g) },
		Key: func(k *metadata.Key, policies []metadata.KeyPolicy) error {
			saved = append(saved, r.selection.openSecrets(*k))
			r.saved[k.Name] = metadata.PutKey{Key: *k, Policies: policies}
			return nil
		},
	})
	return saved, cmp.Or(err,
		checkSaved("key", r.opt.ReplaceKeys, saved, func(k metadata.Key) string { return k.Name }),
		checkSaved("policy", r.opt.ReplacePolicies, r.shared.policies, func(p metadata.NamedPolicy) string { return p.Name }),
		checkSaved("group", r.opt.ReplaceGroups, r.shared.groups, func(g metadata.Group) string { return g.Name }))
}

func checkSaved[T any](kind string, names []string, saved []T, nameOf func(T) string) error {
	for _, name := range names {
		if !slices.ContainsFunc(saved, func(item T) bool { return nameOf(item) == name }) {
			return fmt.Errorf("%w %s named %q", ErrNoSuchName, kind, name)
		}
	}
	return nil
}

// areAmong reports whether each of keys was restored from saved, which is sorted by name. Equal
// times of creation prove it, because only a restore gives a key an earlier time.
func areAmong(keys, saved []metadata.Key) bool {
	return !slices.ContainsFunc(keys, func(k metadata.Key) bool {
		i, found := slices.BinarySearchFunc(saved, k, func(a, b metadata.Key) int { return cmp.Compare(a.Name, b.Name) })
		return !found || !saved[i].Created.Equal(k.Created)
	})
}
