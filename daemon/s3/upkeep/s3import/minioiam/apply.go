package minioiam

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
)

// The outcomes of a key.
const (
	Added     = "added"
	Unchanged = "unchanged" // an earlier run has added it
	Disabled  = "disabled"  // it is there, and waits for a review
	Exists    = "exists"    // another key is in its way, and stays as it is
	Refused   = "refused"
)

// Result says what has become of an export, or in a dry run what would. It has no secret.
type Result struct {
	Keys  []Key    `json:"keys"`
	Notes []string `json:"notes"` // sentences that are about no single key
}

// Key says what has become of one user or service account.
type Key struct {
	Name    string   `json:"name"`
	Outcome string   `json:"outcome"`
	Notes   []string `json:"notes,omitempty"` // sentences
}

// Problems counts the keys that need the operator.
func (r Result) Problems() (count int) {
	for _, k := range r.Keys {
		if k.Outcome != Added && k.Outcome != Unchanged {
			count++
		}
	}
	return count
}

// Apply adds the keys that are missing, each in one step, and changes no other. It is safe to repeat. store must
// have an admin's rights.
func (e *Export) Apply(ctx context.Context, store metadata.Store, dryRun bool) (Result, error) {
	result := Result{Keys: append([]Key{}, e.refused...), Notes: slices.Compact(slices.Sorted(slices.Values(e.notes)))}
	r := run{store: store, dryRun: dryRun}
	if err := r.readKeys(ctx); err != nil {
		return result, err
	}
	for _, planned := range e.keys {
		delete(r.notInExport, planned.Key.Name)
		key, err := r.add(ctx, planned)
		if err != nil {
			return result, fmt.Errorf("add key %s: %w", planned.Key.Name, err)
		}
		result.Keys = append(result.Keys, key)
	}
	slices.SortStableFunc(result.Keys, func(a, b Key) int { return strings.Compare(a.Name, b.Name) })
	if len(r.notInExport) > 0 {
		result.Notes = append(result.Notes, fmt.Sprintf("These keys with policies are not in the export, and stay as they are: %s. "+
			"If one is of a user that MinIO no longer has, run weedd s3 key remove NAME.", strings.Join(sortedNames(r.notInExport), ", ")))
	}
	bucket, err := firstNativeBucket(ctx, store)
	if bucket != "" {
		result.Notes = append(result.Notes, fmt.Sprintf("This store has buckets that were not imported, such as %q. Policies such as readwrite cover these too.", bucket))
	}
	return result, err
}

// firstNativeBucket returns the name of a bucket that no import has created, or "".
func firstNativeBucket(ctx context.Context, store metadata.Store) (string, error) {
	page := metadata.Page{Limit: metadata.MaxPage}
	for {
		answer, err := store.Ask(ctx, metadata.Query{Caller: admin, ListBuckets: &page})
		for _, b := range answer.Buckets {
			if b.Import.Source == "" {
				return b.Name, nil
			}
			page.After = b.Name
		}
		if err != nil || !answer.More {
			return "", err
		}
	}
}

// run is one call of Apply.
type run struct {
	store       metadata.Store
	dryRun      bool
	present     map[string]bool   // the names of the store's keys
	holders     map[string]string // the name of the key of each access key
	notInExport map[string]bool   // the store's keys that have policies, as imported ones do; Apply removes those of the export
}

func (r *run) readKeys(ctx context.Context) error {
	answer, err := metadata.ListKeys(ctx, r.store, admin, metadata.KeyPage{WithoutTags: true})
	r.present, r.holders, r.notInExport = map[string]bool{}, map[string]string{}, map[string]bool{}
	for _, key := range answer.Keys {
		r.remember(key)
		if len(key.Policies.Names) > 0 {
			r.notInExport[key.Name] = true
		}
	}
	return err
}

var admin = metadata.Caller{Admin: true}

func (r *run) remember(key metadata.Key) {
	r.present[key.Name] = true
	for _, a := range key.AllAccessKeys() {
		r.holders[a.ID] = key.Name
	}
}

func (r *run) add(ctx context.Context, planned plannedKey) (Key, error) {
	name := planned.Key.Name
	if r.present[name] {
		return r.compare(ctx, planned)
	}
	for _, a := range planned.Key.AllAccessKeys() {
		if other := r.holders[a.ID]; other != "" {
			return Key{name, Exists, []string{fmt.Sprintf("It is not imported, because key %s has its access key %q. "+
				"If that is no longer needed there, remove it with weedd s3 key access remove, and repeat the import.", other, a.ID)}}, nil
		}
	}
	if len(r.present) >= metadata.MaxKeys {
		return Key{name, Refused, []string{fmt.Sprintf("A store has at most %d keys.", metadata.MaxKeys)}}, nil
	}
	if !r.dryRun {
		_, err := r.store.Do(ctx, metadata.Command{Caller: admin, PutKey: &planned.PutKey})
		if s3error.CodeOf(err) == s3error.EntityAlreadyExists { // the command was sent twice, or somebody else was faster
			return r.compare(ctx, planned)
		}
		if err != nil {
			return Key{}, err
		}
	}
	r.remember(planned.Key)
	if planned.forReview {
		return Key{name, Disabled, planned.notes}, nil
	}
	return Key{name, Added, planned.notes}, nil
}

// compare returns the outcome for a key whose name the store has already.
func (r *run) compare(ctx context.Context, planned plannedKey) (Key, error) {
	want := planned.Key
	answer, err := r.store.Ask(ctx, metadata.Query{Caller: admin, GetKey: &want.Name})
	if err != nil {
		return Key{}, err
	}
	if planned.forReview { // the operator may have enabled it
		want.Disabled = answer.Key.Disabled
	}
	sameAccessKeys, err := r.hasAccessKeys(ctx, answer.Key, want.AccessKeys())
	var difference string
	switch {
	case err != nil:
		return Key{}, err
	case !sameAccessKeys:
		difference = "other access keys or secrets"
	case !slices.Equal(answer.Policies, planned.Policies):
		difference = "other policies"
	case !want.HasSettingsOf(answer.Key):
		difference = "other settings"
	case planned.forReview && want.Disabled:
		return Key{want.Name, Disabled, planned.notes}, nil
	case planned.forReview:
		return Key{Name: want.Name, Outcome: Unchanged}, nil
	default:
		return Key{want.Name, Unchanged, planned.notes}, nil
	}
	return Key{want.Name, Exists, []string{fmt.Sprintf("A key of this name exists with %s, and stays as it is. "+
		"To replace it, run weedd s3 key remove %s, and repeat the import.", difference, want.Name)}}, nil
}

// hasAccessKeys reports whether a stored key has exactly these. It asks for secrets only if all else agrees, since the masters record that.
func (r *run) hasAccessKeys(ctx context.Context, stored *metadata.Key, want []metadata.AccessKey) (bool, error) {
	if !slices.EqualFunc(stored.AccessKeys(), want, func(a, b metadata.AccessKey) bool { return a.ID == b.ID && a.Inactive == b.Inactive }) {
		return false, nil
	}
	for _, a := range want {
		answer, err := r.store.Ask(ctx, metadata.Query{Caller: admin, Secret: &a.ID})
		if err != nil || answer.Key.Secret != a.Secret {
			return false, err
		}
	}
	return true, nil
}
