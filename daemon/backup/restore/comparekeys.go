package restore

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"weedd/daemon/s3/metadata"
)

// compareKey compares a saved key with the store's key of that name. If their secrets differ, the key was either
// rotated, or is a namesake that was created anew. report says that all of S3, or all keys, are restored.
func (r *settingsRestore) compareKey(ctx context.Context, saved, present metadata.Key, report bool) error {
	same, err := r.hasSecretOf(ctx, present, saved)
	if err != nil {
		return err
	}
	isRedeclared := false
	if !same {
		if isRedeclared, err = r.hasNewDeclaration(ctx, present); err != nil {
			return err
		}
	}
	rotated := present.Created.Equal(saved.Created)
	if !same && !isRedeclared {
		r.namesakes[saved.Name] = !rotated
		switch {
		case report && rotated:
			r.report.RotatedKeys = append(r.report.RotatedKeys, saved.Name)
		case report:
			r.report.OtherKeys = append(r.report.OtherKeys, saved.Name)
		}
		if !rotated {
			r.noteOtherRights("key " + saved.Name)
			return nil
		}
	}
	if r.sameStore && rotated && !report {
		return nil
	}
	d, err := r.differenceOf(ctx, saved, present)
	switch {
	case err != nil || len(d.kinds) == 0:
	case r.sameStore && rotated:
		r.report.ChangedKeys = append(r.report.ChangedKeys, saved.Name)
	case !same: // its secret is newer than the backup's, and is to stay
		r.reportDifference(report, saved.Name, d, "change it by hand, since --replace-key would bring back its former secret")
	default:
		r.noteOtherRights("key " + saved.Name)
		r.reportDifference(report || !rotated, saved.Name, d, "--replace-key "+saved.Name+" restores that one")
	}
	return err
}

// noteOtherRights adds a key, a policy or a group to ObjectReport.OtherRights.
func (r *settingsRestore) noteOtherRights(what string) {
	r.report.OtherRights = append(r.report.OtherRights, what)
}

// hasNewDeclaration reports whether a key has its secret from a declaration that is newer than the backup, as root
// has with a new password.
func (r *settingsRestore) hasNewDeclaration(ctx context.Context, key metadata.Key) (bool, error) {
	if len(r.marks.present) == 0 {
		return false, nil
	}
	answer, err := r.store.Ask(ctx, metadata.Query{Secret: &key.AccessKey})
	if err != nil {
		return false, err
	}
	mark := metadata.KeyMark(key.AccessKey, answer.Key.Secret)
	return slices.Contains(r.marks.present, mark) && !slices.Contains(r.marks.saved, mark), nil
}

// difference is how a key of the store differs from the backup's, apart from its first access key.
type difference struct {
	kinds      []string
	accessKeys []string // the store's further ones that the backup lacks, or has with another secret, state or terms
}

// reportDifference reports it as a problem, or else as a warning.
func (r *settingsRestore) reportDifference(isProblem bool, key string, d difference, advice string) {
	text := fmt.Sprintf("key %s differs from the backup's in %s; %s", key, strings.Join(d.kinds, " and in "), advice)
	for _, id := range d.accessKeys {
		text += fmt.Sprintf("; to end its access key %s: weedd s3 key access remove %s %[1]s", id, key)
	}
	if isProblem {
		r.report.Problems = append(r.report.Problems, text)
	} else {
		r.report.Warnings = append(r.report.Warnings, text)
	}
}

func (r *settingsRestore) differenceOf(ctx context.Context, saved, present metadata.Key) (d difference, err error) {
	if d.accessKeys, err = r.otherAccessKeys(ctx, present, saved); err != nil {
		return d, err
	}
	var own metadata.Answer
	if len(present.Policies.Names) > 0 {
		if own, err = r.store.Ask(ctx, metadata.Query{GetKey: &present.Name}); err != nil {
			return d, err
		}
	}
	note := func(what string, isSame bool) {
		if !isSame {
			d.kinds = append(d.kinds, what)
		}
	}
	note("its policies", slices.Equal(own.Policies, r.saved[saved.Name].Policies) && slices.Equal(present.Attached, saved.Attached))
	note("its groups", slices.Equal(present.Groups, saved.Groups))
	note("its access keys", len(d.accessKeys) == 0 && present.Inactive == saved.Inactive)
	for _, a := range saved.Further {
		note("lacking the access key "+a.ID, a.Inactive || slices.ContainsFunc(present.Further, func(b metadata.AccessKey) bool { return a.ID == b.ID }))
	}
	note("its right to all buckets", present.AllBuckets == saved.AllBuckets)
	note("whether it is disabled", present.Disabled == saved.Disabled)
	note("whether it is an admin", present.Admin == saved.Admin)
	note("its creation of buckets", present.MayCreate == saved.MayCreate && present.OwnerlessBuckets == saved.OwnerlessBuckets)
	note("its limits", present.RequestLimit == saved.RequestLimit && present.BucketLimit == saved.BucketLimit)
	note("its trust rules", slices.EqualFunc(present.Trust, saved.Trust, metadata.TrustRule.Equal))
	return d, nil
}

// otherAccessKeys returns difference.accessKeys.
func (r *settingsRestore) otherAccessKeys(ctx context.Context, listed, saved metadata.Key) (ids []string, err error) {
	for _, a := range listed.Further {
		i := slices.IndexFunc(saved.Further, func(b metadata.AccessKey) bool {
			return a.ID == b.ID && a.Inactive == b.Inactive && a.Terms.AllowSame(b.Terms)
		})
		same := false
		if i >= 0 {
			if same, err = r.hasSecretOf(ctx, listed.WithFirst(a), saved.WithFirst(saved.Further[i])); err != nil {
				return nil, err
			}
		}
		if !same {
			ids = append(ids, a.ID)
		}
	}
	return ids, nil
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
