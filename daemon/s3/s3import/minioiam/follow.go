package minioiam

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"weedd/daemon/s3/metadata"
)

// Differences says how a later export differs from e, in one sentence for each difference.
func (e *Export) Differences(later *Export) (sentences []string) {
	earlier := map[string]plannedKey{}
	for _, planned := range e.keys {
		earlier[planned.Key.Name] = planned
	}
	tell := func(key, what string) { sentences = append(sentences, "key "+key+" "+what) }
	for _, now := range later.keys {
		name := now.Key.Name
		switch was, existed := earlier[name]; {
		case !existed:
			tell(name, "is new at the source")
		case !slices.Equal(was.Key.AccessKeys(), now.Key.AccessKeys()):
			tell(name, "has other access keys or secrets at the source")
		case !was.hasRightsOf(now):
			tell(name, "has other rights at the source")
		}
		delete(earlier, name)
	}
	for _, name := range sortedNames(earlier) {
		tell(name, "is gone at the source")
	}
	if len(sentences) == 0 && e.shared.digest() != later.shared.digest() {
		sentences = append(sentences, "policies or groups have changed at the source")
	}
	for _, now := range later.refused {
		if !slices.ContainsFunc(e.refused, func(was Key) bool { return was.Name == now.Name }) {
			tell(now.Name, "is new at the source, and cannot come")
		}
	}
	return sentences
}

func (p plannedKey) hasRightsOf(other plannedKey) bool {
	return slices.Equal(p.copies, other.copies) && p.Key.HasSettingsOf(&other.Key) && p.state == other.state
}

// mayChange reports whether this run may change a key: the run follows the key's source, and the key is unedited.
func (r *run) mayChange(k storedKey) bool {
	return r.Follow && tagOf(k.Key, sourceTag) == r.Source && k.isUnedited()
}

// freeAccessKeys empties each other key that has one of the planned key's access keys, as when a service account has
// got a policy that needs a review. If the export still has the emptied key, the run fills it again later.
func (r *run) freeAccessKeys(ctx context.Context, planned plannedKey) error {
	for _, a := range planned.Key.AccessKeys() {
		name := r.holders[a.ID]
		if name == "" || name == planned.Key.Name {
			continue
		}
		holder, err := r.read(ctx, name)
		if err == nil && r.mayChange(holder) {
			// Each key needs a first access key, so it gets a new, hidden one.
			empty := metadata.Key{Name: name, Hidden: true, Disabled: true}.WithFirst(metadata.NewAccessKey())
			err = r.put(ctx, metadata.PutKey{Key: empty, Whole: true}, disabled, &holder.Key)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// retireAll retires the keys that the export lacks, and warns of those that have policies but are not from this source.
func (r *run) retireAll(ctx context.Context, notInExport map[string]metadata.Key) error {
	var others []string
	for _, name := range sortedNames(notInExport) {
		if !hasPoliciesOrGroups(notInExport[name]) && tagOf(notInExport[name], sourceTag) != r.Source {
			continue
		}
		switch report, err := r.retire(ctx, name); {
		case err != nil:
			return fmt.Errorf("disable key %s: %w", name, err)
		case report.Outcome == "": // the key is not from this source
			others = append(others, name)
		default:
			r.result.Keys = append(r.result.Keys, report)
		}
	}
	if len(others) > 0 {
		r.warn("These keys with policies are not in the export, and stay as they are: %s. "+
			"If one is of a user that MinIO no longer has, run weedd s3 key remove NAME.", strings.Join(others, ", "))
	}
	return nil
}

func hasPoliciesOrGroups(k metadata.Key) bool {
	return len(k.Policies.Names)+len(k.Attached)+len(k.Groups) > 0
}

// isOfSource reports whether a key was imported from r.Source.
func (r *run) isOfSource(k storedKey) bool {
	// A key from 0.5.0 has no tag, so it counts only if no other source has brought buckets.
	return tagOf(k.Key, sourceTag) == r.Source || (k.looksImported() && r.isOnlySource)
}

// retire disables a key if it follows the source. It returns an empty outcome if the key is not from this source.
func (r *run) retire(ctx context.Context, name string) (Key, error) {
	k, err := r.read(ctx, name)
	if err != nil || !r.isOfSource(k) {
		return Key{}, err
	}
	switch {
	case r.mayChange(k) && tagOf(k.Key, stateTag) != disabled:
		off := k.Key
		off.Disabled = true
		err = r.put(ctx, metadata.PutKey{Key: off, Policies: k.policies}, disabled, &k.Key)
	case !k.Disabled:
		note := "The export lacks its user, but its secrets still work here. To end that: weedd s3 key disable " + name
		return Key{name, Exists, []string{note}}, nil
	}
	return Key{name, Gone, []string{"The source no longer has it, so it is disabled here."}}, err
}
