package restore

import (
	"context"
	"fmt"
	"slices"
	"time"

	"weedd/daemon/s3/access/manage"
	"weedd/daemon/s3/metadata"
)

// shared is what a restore knows of named policies and groups.
type shared struct {
	policies []metadata.NamedPolicy // of the backup
	groups   []metadata.Group       // likewise

	foreign []metadata.Mark // of those that have only their name in common with the backup's
	lacking []string        // those that the store lacks, and does not get
}

// foreignOf returns the foreign ones among the policies and groups of a saved key, and among the policies of those groups.
// Each is named as in "policy app".
func (s *shared) foreignOf(k metadata.Key) (foreign []string) {
	policies := k.Attached
	for _, g := range s.groups {
		if !slices.Contains(k.Groups, g.Name) {
			continue
		}
		policies = slices.Concat(policies, g.Attached)
		if slices.Contains(s.foreign, metadata.GroupMark(g.Name)) {
			foreign = withName(foreign, "group "+g.Name)
		}
	}
	for _, name := range policies {
		if slices.Contains(s.foreign, metadata.PolicyMark(name)) {
			foreign = withName(foreign, "policy "+name)
		}
	}
	return foreign
}

// restoreShared adds the named policies and groups that the store lacks: all, or else those of some keys.
func (r *settingsRestore) restoreShared(ctx context.Context, all bool, keys []metadata.Key) error {
	policies, groups := slices.Clone(r.opt.ReplacePolicies), slices.Clone(r.opt.ReplaceGroups)
	for _, k := range keys {
		policies, groups = append(policies, k.Attached...), append(groups, k.Groups...)
	}
	for _, g := range r.shared.groups {
		if slices.Contains(groups, g.Name) {
			policies = append(policies, g.Attached...)
		}
	}
	store := manage.Admin{Store: r.store, Caller: metadata.Caller{Admin: true}}
	for _, saved := range r.shared.policies {
		if err := r.restorePolicy(ctx, store, saved, all || slices.Contains(policies, saved.Name)); err != nil {
			return fmt.Errorf("policy %s: %w", saved.Name, err)
		}
	}
	for _, saved := range r.shared.groups {
		if err := r.restoreGroup(ctx, store, saved, all || slices.Contains(groups, saved.Name)); err != nil {
			return fmt.Errorf("group %s: %w", saved.Name, err)
		}
	}
	if lacking := r.shared.lacking; len(lacking) > 0 {
		r.report.Warnings = append(r.report.Warnings, fmt.Sprintf("The store lacks %d of the backup's named policies and groups, such as %s. --keys restores them.", len(lacking), lacking[0]))
	}
	return nil
}

func (r *settingsRestore) restorePolicy(ctx context.Context, store manage.Admin, saved metadata.NamedPolicy, wanted bool) error {
	present, err := store.Policy(ctx, saved.Name)
	if err != nil && !manage.IsMissing(err) {
		return err
	}
	c := comparison{mark: metadata.PolicyMark(saved.Name), what: "policy " + saved.Name, wanted: wanted,
		replace: slices.Contains(r.opt.ReplacePolicies, saved.Name), saved: saved.Created, present: present.Created, same: present.Text == saved.Text}
	if !r.takesPlace(c) || r.opt.DryRun {
		return nil
	}
	_, err = store.ChangePolicy(ctx, saved.Name, manage.Put, func(p *metadata.NamedPolicy) error {
		saved.Revision = p.Revision
		*p = saved
		return nil
	})
	return err
}

func (r *settingsRestore) restoreGroup(ctx context.Context, store manage.Admin, saved metadata.Group, wanted bool) error {
	present, err := store.Group(ctx, saved.Name)
	if err != nil && !manage.IsMissing(err) {
		return err
	}
	same := slices.Equal(present.Attached, saved.Attached) && slices.Equal(present.Policies, saved.Policies) && present.Disabled == saved.Disabled
	c := comparison{mark: metadata.GroupMark(saved.Name), what: "group " + saved.Name, wanted: wanted,
		replace: slices.Contains(r.opt.ReplaceGroups, saved.Name), saved: saved.Created, present: present.Created, same: same}
	if !r.takesPlace(c) || r.opt.DryRun {
		return nil
	}
	_, err = store.ChangeGroup(ctx, saved.Name, manage.Put, func(g *metadata.Group) error {
		saved.Revision = g.Revision
		*g = saved
		return nil
	})
	return err
}

// comparison is that of a named policy or a group of the backup with the store's of that name.
type comparison struct {
	mark           metadata.Mark
	what           string
	wanted         bool // if the store lacks it
	replace        bool
	saved, present time.Time // of their creation; the latter is zero if the store has none
	same           bool      // they give the same rights
}

// takesPlace reports whether the backup's version is to be stored, and else notes how the store differs. Like a key,
// a policy or a group that exists stays as it is, unless it is to be replaced, or only a declaration has brought it into a new store.
func (r *settingsRestore) takesPlace(c comparison) bool {
	isPart, isChangedSince := !c.wanted && r.selection.Scope.Bucket != "", r.sameStore && c.present.Equal(c.saved)
	switch isMissing := c.present.IsZero(); {
	case c.replace, c.wanted && isMissing:
		return true
	case c.wanted && r.marks.isFirst && slices.Contains(r.marks.present, c.mark):
		if !c.same {
			r.report.Warnings = append(r.report.Warnings, fmt.Sprintf("The declared %s gives way to the backup's, which has other rights. These hold for the declared keys too.", c.what))
		}
		return true
	case c.same && !isMissing, isPart && (isMissing || isChangedSince):
	case isMissing:
		r.shared.lacking = append(r.shared.lacking, c.what)
	case isChangedSince:
		r.report.Warnings = append(r.report.Warnings, fmt.Sprintf("The %s has changed since the backup, and stays so, also for the keys that are restored. --replace-%[1]s restores it.", c.what))
	default:
		r.noteOtherRights(c.what)
		r.shared.foreign = append(r.shared.foreign, c.mark)
		r.report.Problems = append(r.report.Problems, fmt.Sprintf("%s is left out: the store has another of that name, with other rights; --replace-%[1]s replaces that for all its keys", c.what))
	}
	return false
}
