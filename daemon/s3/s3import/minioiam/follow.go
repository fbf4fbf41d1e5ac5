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
	sentences = differencesOfKeys(e.keys, later.keys)
	if len(sentences) == 0 && e.shared.digest() != later.shared.digest() {
		sentences = append(sentences, "policies or groups have changed at the source")
	}
	for _, now := range later.refused {
		wasRefused := slices.ContainsFunc(e.refused, func(was Key) bool { return was.Name == now.Name })
		if !wasRefused {
			sentences = append(sentences, "key "+now.Name+" is new at the source, and cannot come")
		}
	}
	return sentences
}

// differencesOfKeys returns a sentence for each key that is new, has changed, or is gone in the later plan.
func differencesOfKeys(earlier, later []plannedKey) (sentences []string) {
	unmatched := map[string]plannedKey{} // the earlier keys that the later plan has not shown so far
	for _, planned := range earlier {
		unmatched[planned.Key.Name] = planned
	}
	tell := func(key, what string) { sentences = append(sentences, "key "+key+" "+what) }
	for _, now := range later {
		name := now.Key.Name
		switch was, existed := unmatched[name]; {
		case !existed:
			tell(name, "is new at the source")
		case !slices.Equal(was.Key.AccessKeys(), now.Key.AccessKeys()):
			tell(name, "has other access keys or secrets at the source")
		case !was.hasRightsOf(now):
			tell(name, "has other rights at the source")
		}
		delete(unmatched, name)
	}
	for _, name := range sortedNames(unmatched) {
		tell(name, "is gone at the source")
	}
	return sentences
}

func (p plannedKey) hasRightsOf(other plannedKey) bool {
	return slices.Equal(p.copies, other.copies) && p.Key.HasSettingsOf(&other.Key) && p.state == other.state
}

// mayChange reports whether this run may update or disable a key. It may if it follows the source, the key has come
// from that source, and nobody has edited the key since.
func (r *run) mayChange(k storedKey) bool {
	return r.Follow && tagOf(k.Key, sourceTag) == r.Source && k.isUnedited()
}

// freeAccessKeys empties each other key that has one of the planned key's access keys, if this run may change it. Two
// keys cannot have the same one. An access key moves to another key when, for example, its service account has got a
// policy that needs a review.
func (r *run) freeAccessKeys(ctx context.Context, planned plannedKey) error {
	for _, a := range planned.Key.AccessKeys() {
		holder := r.holders[a.ID]
		if holder == "" || holder == planned.Key.Name {
			continue
		}
		if err := r.emptyKey(ctx, holder); err != nil {
			return err
		}
	}
	return nil
}

// emptyKey takes all access keys and rights from a key, if this run may change it. If the export still has the key, the
// run fills it again later, from its own plan.
func (r *run) emptyKey(ctx context.Context, name string) error {
	stored, err := r.read(ctx, name)
	if err != nil {
		return err
	}
	if !r.mayChange(stored) {
		return nil
	}
	// Each key needs a first access key, so it gets a new, hidden one.
	empty := metadata.Key{Name: name, Hidden: true, Disabled: true}.WithFirst(metadata.NewAccessKey())
	return r.put(ctx, metadata.PutKey{Key: empty, Whole: true}, disabled, &stored.Key)
}

// retireAll gets the store's keys that the export lacks, and retires those that have come from the source: it disables
// them, or tells the operator to. It warns of the others that have policies or groups.
func (r *run) retireAll(ctx context.Context, notInExport map[string]metadata.Key) error {
	var notOfSource []string
	for _, name := range sortedNames(notInExport) {
		mayBeImported := hasPoliciesOrGroups(notInExport[name]) || tagOf(notInExport[name], sourceTag) == r.Source
		if !mayBeImported {
			continue
		}
		stored, err := r.read(ctx, name)
		if err != nil {
			return fmt.Errorf("disable key %s: %w", name, err)
		}
		if !r.isOfSource(stored) {
			notOfSource = append(notOfSource, name)
			continue
		}
		report, err := r.retire(ctx, stored)
		if err != nil {
			return fmt.Errorf("disable key %s: %w", name, err)
		}
		r.result.Keys = append(r.result.Keys, report)
	}
	if len(notOfSource) > 0 {
		r.warn("These keys with policies are not in the export, and stay as they are: %s. "+
			"If one is of a user that MinIO no longer has, run weedd s3 key remove NAME.",
			strings.Join(notOfSource, ", "))
	}
	return nil
}

func hasPoliciesOrGroups(k metadata.Key) bool {
	return len(k.Policies.Names)+len(k.Attached)+len(k.Groups) > 0
}

// isOfSource reports whether a key was imported from r.Source.
func (r *run) isOfSource(k storedKey) bool {
	if tagOf(k.Key, sourceTag) == r.Source {
		return true
	}
	// A key from 0.5.0 has no tag, so it counts only if no other source has brought buckets.
	return k.looksImported() && r.isOnlySource
}

// retire disables an imported key whose user the source no longer has. If this run may not change the key, and the key
// is enabled, the report tells the operator to disable it.
func (r *run) retire(ctx context.Context, k storedKey) (Key, error) {
	gone := Key{k.Name, Gone, []string{"The source no longer has it, so it is disabled here."}}
	isRetired := tagOf(k.Key, stateTag) == disabled
	if r.mayChange(k) && !isRetired {
		off := k.Key
		off.Disabled = true
		return gone, r.put(ctx, metadata.PutKey{Key: off, Policies: k.policies}, disabled, &k.Key)
	}
	if k.Disabled {
		return gone, nil
	}
	note := "The export lacks its user, but its secrets still work here. To end that: weedd s3 key disable " + k.Name
	return Key{k.Name, Exists, []string{note}}, nil
}
