package minioiam

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"weedd/daemon/s3/access/manage"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/minio/miniopolicy"
)

// storedShared has the store's named policies and groups, by name.
type storedShared struct {
	policies map[string]metadata.NamedPolicy
	groups   map[string]metadata.Group

	// These differ from the source's, and stay so.
	stalePolicies, staleGroups []string
}

func (r *run) admin() manage.Admin { return manage.Admin{Store: r.store, Caller: admin} }

// readNaming reads the store's policies and groups, and returns their names. It returns nil if weedd 0.5.0 has begun
// this import, which then goes on in that release's form: each key gets copies of its policies.
func (r *run) readNaming(ctx context.Context, keys []plannedKey) (*naming, error) {
	policies, err := r.admin().Policies(ctx)
	if err != nil {
		return nil, err
	}
	groups, err := r.admin().Groups(ctx)
	if err != nil {
		return nil, err
	}
	names := &naming{policies: newNames(), groups: newNames()}
	r.shared.policies, r.shared.groups = map[string]metadata.NamedPolicy{}, map[string]metadata.Group{}
	for _, p := range policies {
		r.shared.policies[p.Name] = p
		names.policies.add(p.Name, p.Imported, r.Source)
	}
	for _, g := range groups {
		r.shared.groups[g.Name] = g
		names.groups.add(g.Name, g.Imported, r.Source)
	}
	if len(names.policies.imported)+len(names.groups.imported) > 0 { // 0.5.0 imported none
		return names, nil
	}
	if isOld, err := r.hasKeyWithCopies(ctx, keys); isOld || err != nil {
		return nil, err
	}
	return names, nil
}

func newNames() names { return names{imported: map[string]string{}, taken: map[string]bool{}} }

func (n *names) add(name string, origin metadata.Imported, source string) {
	n.taken[name] = true
	if origin.Source == source && origin.Name != "" {
		n.imported[origin.Name] = name
	}
}

// hasKeyWithCopies reports whether the store has a key from this source with policies of its own, as 0.5.0 made them.
func (r *run) hasKeyWithCopies(ctx context.Context, keys []plannedKey) (bool, error) {
	inExport := map[string]bool{}
	for _, planned := range keys {
		inExport[planned.Key.Name] = true
	}
	for name, key := range r.present {
		if len(key.Policies.Names) == 0 {
			continue
		}
		k, err := r.read(ctx, name)
		if err != nil {
			return false, err
		}
		if tagOf(key, sourceTag) == r.Source {
			return true, nil
		}
		mayBeOfSource := inExport[name] || r.isOnlySource
		if k.looksImported() && mayBeOfSource {
			return true, nil
		}
	}
	return false, nil
}

// applyShared stores the policies, and then the groups.
func (r *run) applyShared(ctx context.Context, s *shared) error {
	for _, name := range sortedNames(s.policies) {
		if p := s.policies[name].NamedPolicy; !metadata.IsBuiltIn(p.Name) {
			if err := r.applyPolicy(ctx, name, p); err != nil {
				return fmt.Errorf("add policy %s: %w", p.Name, err)
			}
		}
	}
	for _, name := range sortedNames(s.groups) {
		if err := r.applyGroup(ctx, name, s.groups[name]); err != nil {
			return fmt.Errorf("add group %s: %w", s.groups[name].Name, err)
		}
	}
	return nil
}

func (r *run) applyPolicy(ctx context.Context, nameAtMinIO string, planned metadata.NamedPolicy) error {
	stored := r.shared.policies[planned.Name]
	origin := metadata.Imported{Source: r.Source, Name: nameAtMinIO, Digest: digestOfPolicy(planned)}
	report := r.compare("policy", planned.Name, origin, stored.Imported, digestOfPolicy(stored))
	r.result.Policies = append(r.result.Policies, report)
	if report.Outcome == Exists {
		r.shared.stalePolicies = append(r.shared.stalePolicies, planned.Name)
	}
	if r.DryRun || !report.isAddedOrUpdated() {
		return nil
	}
	_, err := r.admin().ChangePolicy(ctx, planned.Name, manage.Put, func(now *metadata.NamedPolicy) error {
		// A new revision that has the planned origin is this same change, made already.
		if now.Revision != stored.Revision && now.Imported != origin {
			return errMeanwhile
		}
		now.Text, now.Original, now.Imported = planned.Text, planned.Original, origin
		return nil
	})
	return err
}

func (r *run) applyGroup(ctx context.Context, nameAtMinIO string, planned metadata.Group) error {
	stored := r.shared.groups[planned.Name]
	origin := metadata.Imported{Source: r.Source, Name: nameAtMinIO, Digest: digestOfGroup(planned)}
	report := r.compare("group", planned.Name, origin, stored.Imported, digestOfGroup(stored))
	r.result.Groups = append(r.result.Groups, report)
	if report.Outcome == Exists || r.shared.hasStale(planned.Attached, nil) {
		r.shared.staleGroups = append(r.shared.staleGroups, planned.Name)
	}
	if r.DryRun || !report.isAddedOrUpdated() {
		return nil
	}
	_, err := r.admin().ChangeGroup(ctx, planned.Name, manage.Put, func(now *metadata.Group) error {
		// A new revision that has the planned origin is this same change, made already.
		if now.Revision != stored.Revision && now.Imported != origin {
			return errMeanwhile
		}
		now.Attached, now.Disabled, now.Imported = planned.Attached, planned.Disabled, origin
		return nil
	})
	return err
}

var errMeanwhile = errors.New("somebody else has changed it meanwhile; repeat the import")

// compare decides what becomes of a policy or a group. planned.Digest is of what the source has now, stored.Digest of
// what an earlier import has stored, and presentDigest of what the store has now, which the operator may have edited.
func (r *run) compare(kind, name string, planned, stored metadata.Imported, presentDigest string) Key {
	report := Key{Name: name}
	if name != planned.Name {
		why := "the store has another of that name"
		if name == miniopolicy.NameFor(planned.Name) {
			why = "weedd does not allow that name"
		}
		report.Notes = []string{fmt.Sprintf("It is MinIO's %q, and has another name because %s.", planned.Name, why)}
	}
	switch {
	case stored == metadata.Imported{}:
		report.Outcome = Added
	case presentDigest == planned.Digest:
		report.Outcome = Unchanged
	case r.Follow && presentDigest == stored.Digest:
		report.Outcome = Updated
	default:
		report.Outcome = Exists
		report.Notes = append(report.Notes, fmt.Sprintf("It differs from the source's, and stays as it is. "+
			"If the source is right, change it with weedd s3 %s.", kind))
	}
	return report
}

// hasStale reports whether one of some policies or groups differs from the source's.
func (s *storedShared) hasStale(policies, groups []string) bool {
	return slices.ContainsFunc(policies, func(name string) bool { return slices.Contains(s.stalePolicies, name) }) ||
		slices.ContainsFunc(groups, func(name string) bool { return slices.Contains(s.staleGroups, name) })
}
