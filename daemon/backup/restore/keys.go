package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"weedd/daemon/backup"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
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
	for _, k := range saved {
		switch {
		case slices.Contains(r.opt.ReplaceKeys, k.Name):
			err = r.putKey(ctx, metadata.PutKey{Key: k, Replace: true}, present[k.Name])
		case r.keys[k.Name]:
			err = r.compareKey(ctx, k, present[k.Name], whole || r.opt.Keys)
		case wanted:
			err = r.putKey(ctx, metadata.PutKey{Key: k}, metadata.Key{})
		case whole:
			r.report.KeysLeftOut = append(r.report.KeysLeftOut, k.Name)
		}
		if err != nil {
			return fmt.Errorf("key %s: %w", k.Name, err)
		}
	}
	return nil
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
	if same && !rotated { // it was added by hand or by a script, and gets its rights to buckets back
		return r.reportDifferences(ctx, saved, present)
	}
	if same || err != nil {
		return err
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

// reportDifferences reports a key that was added anew, if it may do other things than the saved one.
func (r *settingsRestore) reportDifferences(ctx context.Context, saved, present metadata.Key) error {
	var own metadata.Answer
	if len(present.Policies.Names) > 0 {
		var err error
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
	note("its access keys", present.Inactive == saved.Inactive && haveSameTerms(present.Further, saved.Further))
	note("its right to all buckets", present.AllBuckets == saved.AllBuckets)
	note("whether it is disabled", present.Disabled == saved.Disabled)
	if len(differing) > 0 {
		r.report.Problems = append(r.report.Problems, fmt.Sprintf("key %s was added anew, and differs from the backup's in %s; --replace-key %[1]s restores that one", saved.Name, strings.Join(differing, " and in ")))
	}
	return nil
}

// haveSameTerms reports whether two lists have the same access keys in any order, each as limited and as active.
func haveSameTerms(these, those []metadata.AccessKey) bool {
	return len(these) == len(those) && !slices.ContainsFunc(these, func(a metadata.AccessKey) bool {
		return !slices.ContainsFunc(those, func(b metadata.AccessKey) bool {
			return a.ID == b.ID && a.Inactive == b.Inactive && a.Terms.Equal(b.Terms)
		})
	})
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

// putKey stores a key of the backup; present is zero if the store has none of its name. The key's rights
// return with it, unless only its secret had changed.
func (r *settingsRestore) putKey(ctx context.Context, put metadata.PutKey, present metadata.Key) error {
	k := put.Key
	for _, a := range k.AllAccessKeys() {
		if a.Sealed != "" {
			r.namesakes[k.Name] = r.keys[k.Name]
			r.report.Problems = append(r.report.Problems, fmt.Sprintf("key %s is left out: its secret was encrypted with the encryption key %s, and cannot be decrypted", k.Name, a.Sealed.Key()))
			return nil
		}
	}
	if foreign := r.shared.foreignOf(k.Attached, k.Groups); foreign != "" && !k.Disabled {
		put.Key.Disabled = true
		r.report.Problems = append(r.report.Problems, fmt.Sprintf("key %s is restored disabled, because its %s gives other rights here than in the backup; to give it the backup's, restore with --replace-key %[1]s --replace-%[2]s; if it may have those here: weedd s3 key enable %[1]s", k.Name, foreign))
	}
	put.Policies = r.policies[k.Name]
	put.Whole = k.IsNewerThanVersion4() || present.IsNewerThanVersion4() // otherwise it would needlessly rule out a downgrade
	err := r.do(ctx, metadata.Command{PutKey: &put})
	if s3error.CodeOf(err) == s3error.EntityAlreadyExists { // the answer to an earlier attempt may be lost
		if answer, failed := r.store.Ask(ctx, metadata.Query{Secret: &k.AccessKey}); failed == nil && answer.Key.Name == k.Name && answer.Key.Secret == k.Secret {
			err = nil
		}
	}
	switch {
	case err == nil:
		r.keys[k.Name], r.added[k.Name] = true, !present.Created.Equal(k.Created)
		r.report.Keys++
		r.report.Warnings = append(r.report.Warnings, metadata.DenialWarnings(k.Name, put.Policies)...)
	case !concernsOneObject(err):
		return err
	default:
		r.namesakes[k.Name] = r.keys[k.Name]
		r.report.Problems = append(r.report.Problems, fmt.Sprintf("key %s was refused: %v", k.Name, err))
	}
	return nil
}
