package minioiam

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
)

// The outcomes of a key.
const (
	Added     = "added"
	Unchanged = "unchanged" // an earlier run has added it
	Updated   = "updated"   // it has changed at the source
	Gone      = "gone"      // the source no longer has it, and it is disabled
	Disabled  = "disabled"  // it is there, and waits for a review
	Exists    = "exists"    // another key is in its way, and stays as it is
	Refused   = "refused"
)

// Result says what has become of an export, or in a dry run what would. It has no secret.
type Result struct {
	Keys     []Key    `json:"keys"`
	Policies []Key    `json:"policies,omitempty"` // the named ones, without those that are built in
	Groups   []Key    `json:"groups,omitempty"`
	Notes    []string `json:"notes"`            // sentences that are about no single key
	Losses   []string `json:"losses,omitempty"` // see Export.Losses
	// Warnings repeat those notes, also of keys, by which somebody may do more here than at the source, or than a
	// policy means.
	Warnings []string `json:"warnings,omitempty"`

	changed []string // the names of the keys that were added, updated or disabled
}

// Key says what has become of one user or service account, or of a policy or a group.
type Key struct {
	Name    string   `json:"name"`
	Outcome string   `json:"outcome"`
	Notes   []string `json:"notes,omitempty"` // sentences
}

func (k Key) isAddedOrUpdated() bool { return k.Outcome == Added || k.Outcome == Updated }

// Shared yields the reports of the policies and the groups, each with the word for its kind.
func (r Result) Shared(yield func(kind string, report Key) bool) {
	for _, report := range r.Policies {
		if !yield("policy", report) {
			return
		}
	}
	for _, report := range r.Groups {
		if !yield("group", report) {
			return
		}
	}
}

// Problems counts the keys, policies and groups that need the operator.
func (r Result) Problems() int { return len(r.Unmatched()) }

// Unmatched names the keys that differ from the export until the operator acts, and says what to do.
func (r Result) Unmatched() (sentences []string) {
	for _, k := range r.Keys {
		switch k.Outcome {
		case Disabled:
			const advice = "--details, with --users or --iam, says why, and what to do"
			sentences = append(sentences, fmt.Sprintf("key %s waits for a review; %s", k.Name, advice))
		case Exists, Refused:
			sentences = append(sentences, fmt.Sprintf("key %s: %s", k.Name, strings.Join(k.Notes, " ")))
		}
	}
	for kind, report := range r.Shared {
		if report.Outcome == Exists {
			sentences = append(sentences, fmt.Sprintf("%s %s: %s", kind, report.Name, strings.Join(report.Notes, " ")))
		}
	}
	return sentences
}

// Changes returns a sentence for each key, policy and group that the run has changed, or in a dry run would.
func (r Result) Changes() (sentences []string) {
	const isNew = "is new or has changed at the source"
	for _, k := range r.Keys {
		if !slices.Contains(r.changed, k.Name) {
			continue
		}
		change := isNew
		switch k.Outcome {
		case Gone:
			change = "is gone at the source"
		case Disabled:
			change = isNew + ", or was removed here; an import adds it only disabled, for review"
		}
		sentences = append(sentences, fmt.Sprintf("key %s %s", k.Name, change))
	}
	for kind, report := range r.Shared {
		if report.isAddedOrUpdated() {
			sentences = append(sentences, fmt.Sprintf("%s %s %s", kind, report.Name, isNew))
		}
	}
	return sentences
}

// Options say how an export is applied.
type Options struct {
	Source string // the URL of the MinIO
	DryRun bool
	// Follow also updates the keys that came from Source, and disables those that the export lacks. It spares edited
	// keys.
	Follow bool
	// ReviewsLate adds keys only for review once a bucket of Source is finished, since the operator may have removed
	// them here.
	ReviewsLate bool
}

// Apply adds the policies, groups and keys that are missing, each in one step. It is safe to repeat. store must have an
// admin's rights.
func (e *Export) Apply(ctx context.Context, store metadata.Store, o Options) (Result, error) {
	r := run{Options: o, store: store, present: map[string]metadata.Key{}, holders: map[string]string{}}
	err := r.apply(ctx, e)
	slices.SortStableFunc(r.result.Keys, func(a, b Key) int { return strings.Compare(a.Name, b.Name) })
	return r.result, err
}

// apply reads the store, and translates the export again, since the names that its policies and groups get depend on
// which are free there. It then stores the policies and groups, and last the keys, which refer to them.
func (r *run) apply(ctx context.Context, e *Export) error {
	if err := r.readKeys(ctx); err != nil {
		return err
	}
	if err := r.readBuckets(ctx); err != nil {
		return err
	}
	names, err := r.readNaming(ctx, e.keys)
	if err != nil {
		return err
	}
	e = translate(e.assets, names)
	r.result.Keys, r.result.Losses = append([]Key{}, e.refused...), e.losses
	r.result.Notes = append(sortedOnce(e.notes), r.result.Notes...)
	r.result.Warnings = append(r.result.Warnings, sortedOnce(e.warnings)...)
	if e.shared != nil { // an import that 0.5.0 has begun goes on without named policies and groups
		if err := r.applyShared(ctx, e.shared); err != nil {
			return err
		}
	}
	return r.applyAll(ctx, e.keys)
}

func sortedOnce(list []string) []string {
	return slices.Compact(slices.Sorted(slices.Values(list)))
}

// run is one call of Apply.
type run struct {
	Options
	store        metadata.Store
	present      map[string]metadata.Key // by name
	holders      map[string]string       // the name of the key of each access key
	isOnlySource bool                    // buckets have come from Source, and from no other
	hasFinished  bool                    // the import of one of them is finished
	shared       storedShared
	result       Result
}

var admin = metadata.Caller{Admin: true}

func (r *run) readKeys(ctx context.Context) error {
	answer, err := metadata.ListKeys(ctx, r.store, admin, metadata.KeyPage{})
	for _, key := range answer.Keys {
		r.remember(key)
	}
	return err
}

func (r *run) readBuckets(ctx context.Context) error {
	firstBucket := map[string]string{} // by source
	for page, more := (metadata.Page{Limit: metadata.MaxPage}), true; more; {
		answer, err := r.store.Ask(ctx, metadata.Query{Caller: admin, ListBuckets: &page})
		if err != nil {
			return err
		}
		for _, b := range answer.Buckets {
			page.After = b.Name
			firstBucket[b.Import.Source] = cmp.Or(firstBucket[b.Import.Source], b.Name)
			if b.Import.Source == r.Source && !b.Import.IsOpen() {
				r.hasFinished = true
			}
		}
		more = answer.More
	}
	r.noteSources(firstBucket)
	return nil
}

// noteSources warns of buckets that have not come from r.Source, and sets r.isOnlySource. firstBucket has one bucket of
// each source. The source "" stands for the buckets that were not imported.
func (r *run) noteSources(firstBucket map[string]string) {
	const covered = "Policies such as readwrite cover these too."
	hasOtherSource := false
	for _, source := range sortedNames(firstBucket) {
		if source == "" {
			r.warn("This store has buckets that were not imported, such as %q. "+covered, firstBucket[source])
		} else if source != r.Source {
			hasOtherSource = true
			r.warn("This store has buckets from %s, such as %q. "+covered, source, firstBucket[source])
		}
	}
	r.isOnlySource = firstBucket[r.Source] != "" && !hasOtherSource
}

func (r *run) warn(format string, args ...any) {
	sentence := fmt.Sprintf(format, args...)
	r.result.Notes = append(r.result.Notes, sentence)
	r.result.Warnings = append(r.result.Warnings, sentence)
}

func (r *run) remember(key metadata.Key) {
	for _, a := range r.present[key.Name].AllAccessKeys() {
		delete(r.holders, a.ID)
	}
	r.present[key.Name] = key
	for _, a := range key.AllAccessKeys() {
		r.holders[a.ID] = key.Name
	}
}

// applyAll stores the planned keys, and then disables or reports the imported keys that the export lacks. It first
// frees all access keys that move to another key, since two keys cannot have the same one.
func (r *run) applyAll(ctx context.Context, keys []plannedKey) error {
	notInExport := maps.Clone(r.present)
	for _, planned := range keys {
		delete(notInExport, planned.Key.Name)
		if err := r.freeAccessKeys(ctx, planned); err != nil {
			return fmt.Errorf("move access keys to key %s: %w", planned.Key.Name, err)
		}
	}
	for _, planned := range keys {
		key, err := r.applyKey(ctx, planned)
		if err != nil {
			return fmt.Errorf("add key %s: %w", planned.Key.Name, err)
		}
		r.result.Keys = append(r.result.Keys, key)
	}
	return r.retireAll(ctx, notInExport)
}

func (r *run) read(ctx context.Context, name string) (storedKey, error) {
	answer, err := r.store.Ask(ctx, metadata.Query{Caller: admin, GetKey: &name})
	if err != nil {
		return storedKey{}, err
	}
	return storedKey{*answer.Key, answer.Policies}, nil
}

// put stores a key with the tags of its origin, which include state. It notes that as a change, unless the key only
// gets those tags. A dry run only notes it. replaced is the stored key that it replaces, or nil.
func (r *run) put(ctx context.Context, command metadata.PutKey, state string, replaced *metadata.Key) error {
	command.Replace, command.Was = replaced != nil, replaced
	command.Key.Further = slices.Clone(command.Key.Further)
	for i, a := range command.Key.Further {
		if a.Created.IsZero() {
			command.Key.Further[i].Created = time.Now().UTC()
		}
	}
	command.Key.Tags = storedKey{command.Key, command.Policies}.originTags(r.Source, state)
	if !r.DryRun {
		_, err := r.store.Do(ctx, metadata.Command{Caller: admin, PutKey: &command})
		if err != nil && !r.hasArrived(ctx, command.Key, err) {
			return err
		}
	}
	r.remember(command.Key)
	onlyGetsOrigin := replaced != nil && len(replaced.Tags) == 0 // a key from 0.5.0; see addOrigin
	if !onlyGetsOrigin {
		r.result.changed = append(r.result.changed, command.Key.Name)
	}
	return nil
}

// hasArrived reports whether the store has refused to put a key only because the command was sent twice.
func (r *run) hasArrived(ctx context.Context, key metadata.Key, refusal error) bool {
	if s3error.CodeOf(refusal) != s3error.PreconditionFailed {
		return false
	}
	stored, err := r.read(ctx, key.Name)
	return err == nil && stored.HasSettingsOf(&key)
}

func (r *run) applyKey(ctx context.Context, planned plannedKey) (Key, error) {
	name := planned.Key.Name
	if other, accessKey := r.keyInTheWay(planned.Key); other != "" {
		note := fmt.Sprintf("It is not imported, because key %s has its access key %q. If that is no longer needed "+
			"there, remove it with weedd s3 key access remove, and repeat the import.", other, accessKey)
		return Key{name, Exists, []string{note}}, nil
	}
	planned = r.withReviewIfNeeded(planned)
	if _, exists := r.present[name]; exists {
		return r.applyToExisting(ctx, planned)
	}
	if len(r.present) >= metadata.MaxKeys {
		return Key{name, Refused, []string{fmt.Sprintf("A store has at most %d keys.", metadata.MaxKeys)}}, nil
	}
	err := r.put(ctx, planned.PutKey, planned.state, nil)
	if s3error.CodeOf(err) == s3error.EntityAlreadyExists { // the command was sent twice, or somebody else was faster
		return r.applyToExisting(ctx, planned)
	}
	return planned.reportAs(Added), err
}

// keyInTheWay returns the name of another key that has one of these access keys, or "".
func (r *run) keyInTheWay(key metadata.Key) (name, accessKey string) {
	for _, a := range key.AllAccessKeys() {
		if other := r.holders[a.ID]; other != "" && other != key.Name {
			return other, a.ID
		}
	}
	return "", ""
}

// withReviewIfNeeded disables a planned key until the operator has reviewed it, if it is new and comes after a finish,
// or with a stale policy or group. A stored key keeps the review that an earlier run has given it for these reasons.
func (r *run) withReviewIfNeeded(planned plannedKey) plannedKey {
	const (
		whyLate  = "weedd lacked it after a finish, so it may have been removed here on purpose"
		whyStale = "It came while one of its policies or groups differed from the source's"
	)
	stored, exists := r.present[planned.Key.Name]
	state := tagOf(stored, stateTag)
	comesLate := !exists && r.ReviewsLate && r.hasFinished
	if state == lateReview || comesLate {
		return planned.inReview(lateReview, whyLate)
	}
	comesWithStale := !exists && r.shared.hasStale(planned.Key.Attached, planned.Key.Groups)
	if state == staleReview || comesWithStale {
		return planned.inReview(staleReview, whyStale)
	}
	return planned
}

// inReview returns the planned key disabled for review, with a note that gives the reason. A key that is planned as
// disabled already is returned as it is.
func (p plannedKey) inReview(state, reason string) plannedKey {
	if p.state != enabled {
		return p
	}
	p.state, p.Key.Disabled = state, true
	p.notes = append(slices.Clone(p.notes),
		reason+", and is disabled for review. If its secrets are to work: weedd s3 key enable "+p.Key.Name,
		"If not, disable it at MinIO too, and repeat the import with --users.")
	return p
}

// reportAs returns the report of a key that is stored as planned.
func (p plannedKey) reportAs(outcome string) Key {
	if p.forReview() {
		outcome = Disabled
	}
	return Key{p.Key.Name, outcome, p.notes}
}

// applyToExisting is applyKey for a name that the store has. It updates an outdated key only if this run follows the
// source, the key has come from there, and nobody has edited it.
func (r *run) applyToExisting(ctx context.Context, planned plannedKey) (Key, error) {
	stored, err := r.read(ctx, planned.Key.Name)
	if err != nil {
		return Key{}, err
	}
	difference, err := r.difference(ctx, stored, planned)
	if err != nil {
		return Key{}, err
	}
	isOutdated := difference != "" || tagOf(stored.Key, stateTag) != planned.state
	if r.mayChange(stored) && isOutdated {
		return planned.reportAs(Updated), r.put(ctx, planned.PutKey, planned.state, &stored.Key)
	}
	if difference != "" {
		return r.reportDifference(ctx, stored.Name, difference)
	}
	if r.Follow && len(stored.Tags) == 0 { // the key is as planned, but 0.5.0 set no tags that name its source
		err = r.addOrigin(ctx, stored, planned.state)
	}
	hasPassedReview := planned.forReview() && !stored.Disabled
	if hasPassedReview {
		r.warnOfDoubts(stored.Name, planned.doubts)
		return Key{stored.Name, Unchanged, planned.doubts}, err
	}
	return planned.reportAs(Unchanged), err
}

// addOrigin stores a key again, so that put gives it the tags of its origin, which 0.5.0 did not set. Only a key with
// these tags follows the source: later imports update or disable it.
func (r *run) addOrigin(ctx context.Context, stored storedKey, state string) error {
	return r.put(ctx, metadata.PutKey{Key: stored.Key, Policies: stored.policies}, state, &stored.Key)
}

func (r *run) warnOfDoubts(name string, doubts []string) {
	for _, doubt := range doubts {
		r.result.Warnings = append(r.result.Warnings, "key "+name+": "+doubt)
	}
}

// reportDifference returns the report of a key that differs from the planned one, and stays so.
func (r *run) reportDifference(ctx context.Context, name, difference string) (Key, error) {
	const form = "A key of this name exists with %s, and stays as it is. " +
		"If you have changed or revoked it here, leave it so. " +
		"Only if the source's secrets and rights are to hold again, run weedd s3 key remove %s, and repeat the import."
	notes := []string{fmt.Sprintf(form, difference, name)}
	warning, err := r.admin().RemovalWarning(ctx, name)
	if warning != "" {
		notes = append(notes, warning)
	}
	return Key{name, Exists, notes}, err
}

// difference says how a stored key differs from the planned one, or returns "".
func (r *run) difference(ctx context.Context, stored storedKey, planned plannedKey) (string, error) {
	want := planned.Key
	// The operator may enable a key that an import has left disabled for review, so that is no difference.
	if planned.forReview() && tagOf(stored.Key, stateTag) != enabled {
		want.Disabled = stored.Disabled
	}
	stored.Tags = otherTags(stored.Key) // a plan has no tags of origin
	hasSameAccessKeys, err := r.hasAccessKeys(ctx, &stored.Key, want.AccessKeys())
	switch {
	case err != nil:
		return "", err
	case !hasSameAccessKeys:
		return "other access keys or secrets", nil
	case !slices.Equal(stored.policies, planned.Policies):
		return "other policies", nil
	case !want.HasSettingsOf(&stored.Key):
		return "other settings", nil
	}
	return "", nil
}

// hasAccessKeys reports whether a stored key has exactly the wanted access keys, with their secrets. It reads the
// secrets only if all else agrees, since each such read shows in the audit log.
func (r *run) hasAccessKeys(ctx context.Context, stored *metadata.Key, want []metadata.AccessKey) (bool, error) {
	if !slices.EqualFunc(stored.AccessKeys(), want, agreeApartFromSecrets) {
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

func agreeApartFromSecrets(a, b metadata.AccessKey) bool {
	return a.ID == b.ID && a.Inactive == b.Inactive && a.Terms.Equal(b.Terms)
}
