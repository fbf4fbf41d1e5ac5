package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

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
	if whole && !r.sameStore {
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
		if whole && !r.sameStore && !r.isSaved(k.Name) && !k.Disabled && k.Name != declaration.KeyName {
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
	_, found := r.policies[key]
	return found
}

// savedKeys returns the keys of the backup, by name, and notes its marks, named policies and groups. It fails if one that is to be
// replaced is not among them.
func (r *settingsRestore) savedKeys(ctx context.Context) (saved []metadata.Key, err error) {
	r.policies = map[string][]metadata.KeyPolicy{}
	err = r.selection.Read(ctx, backup.Visitor{
		Mark:   func(m metadata.Mark) { r.marks.saved = append(r.marks.saved, m) },
		Policy: func(p *metadata.NamedPolicy) { r.shared.policies = append(r.shared.policies, *p) },
		Group:  func(g *metadata.Group) { r.shared.groups = append(r.shared.groups, *g) },
		Key: func(k *metadata.Key, policies []metadata.KeyPolicy) error {
			saved, r.policies[k.Name] = append(saved, r.selection.openSecrets(*k)), policies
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

// compareKey compares a saved key with the store's key of that name. If their secrets differ, the
// key was either rotated, or is a namesake that was created anew. With report, it lists the key as
// one or the other.
func (r *settingsRestore) compareKey(ctx context.Context, saved, present metadata.Key, report bool) error {
	same, err := r.hasSecretOf(ctx, present, saved)
	rotated := present.Created.Equal(saved.Created)
	if err != nil {
		return err
	}
	if same {
		return r.reportDifferences(ctx, saved, present, report)
	}
	r.namesakes[saved.Name] = !rotated
	switch {
	case report && rotated:
		r.report.RotatedKeys = append(r.report.RotatedKeys, saved.Name)
	case report:
		r.report.OtherKeys = append(r.report.OtherKeys, saved.Name)
	}
	return nil
}

// reportDifferences reports a key that may do other things than the saved one, whose secret it has. That is a problem if
// it was added anew, by hand or by a script. Otherwise somebody has changed it since, and it is only listed with report.
func (r *settingsRestore) reportDifferences(ctx context.Context, saved, present metadata.Key, report bool) error {
	isAddedAnew := !present.Created.Equal(saved.Created)
	if !isAddedAnew && !report {
		return nil
	}
	hasSameAccessKeys, err := r.hasAccessKeysOf(ctx, present, saved)
	if err != nil {
		return err
	}
	var own metadata.Answer
	if len(present.Policies.Names) > 0 {
		if own, err = r.store.Ask(ctx, metadata.Query{GetKey: &present.Name}); err != nil {
			return err
		}
	}
	var differing []string
	note := func(what string, isSame bool) {
		if !isSame {
			differing = append(differing, what)
		}
	}
	note("its policies", slices.Equal(own.Policies, r.policies[saved.Name]) && slices.Equal(present.Attached, saved.Attached))
	note("its groups", slices.Equal(present.Groups, saved.Groups))
	note("its access keys", hasSameAccessKeys)
	note("its right to all buckets", present.AllBuckets == saved.AllBuckets)
	note("whether it is disabled", present.Disabled == saved.Disabled)
	note("whether it is an admin", present.Admin == saved.Admin)
	note("its creation of buckets", present.MayCreate == saved.MayCreate && present.OwnerlessBuckets == saved.OwnerlessBuckets)
	note("its limits", present.RequestLimit == saved.RequestLimit && present.BucketLimit == saved.BucketLimit)
	note("its trust rules", slices.EqualFunc(present.Trust, saved.Trust, metadata.TrustRule.Equal))
	switch {
	case len(differing) == 0:
	case isAddedAnew:
		r.report.Problems = append(r.report.Problems, fmt.Sprintf("key %s was added anew, and differs from the backup's in %s; --replace-key %[1]s restores that one", saved.Name, strings.Join(differing, " and in ")))
	default:
		r.report.ChangedKeys = append(r.report.ChangedKeys, saved.Name)
	}
	return nil
}

// hasAccessKeysOf reports whether a listed key has just the access keys of a saved one, each with its secret, as limited and as active.
func (r *settingsRestore) hasAccessKeysOf(ctx context.Context, listed, saved metadata.Key) (bool, error) {
	for _, a := range listed.Further {
		i := slices.IndexFunc(saved.Further, func(b metadata.AccessKey) bool {
			return a.ID == b.ID && a.Inactive == b.Inactive && a.Terms.Equal(b.Terms)
		})
		if i < 0 {
			return false, nil
		}
		if same, err := r.hasSecretOf(ctx, listed.WithFirst(a), saved.WithFirst(saved.Further[i])); !same {
			return false, err
		}
	}
	return listed.Inactive == saved.Inactive && len(listed.Further) == len(saved.Further), nil
}

// hasSecretOf reports whether a listed key has the access key and the secret of a saved one. If either
// secret cannot be opened, the access key alone decides.
func (r *settingsRestore) hasSecretOf(ctx context.Context, listed, saved metadata.Key) (bool, error) {
	if listed.AccessKey != saved.AccessKey || listed.Serial == saved.Serial || saved.Sealed != "" {
		return listed.AccessKey == saved.AccessKey, nil
	}
	answer, err := r.store.Ask(ctx, metadata.Query{Secret: &listed.AccessKey})
	return err == nil && (answer.Key.Secret == saved.Secret || answer.Key.Secret == ""), err
}
