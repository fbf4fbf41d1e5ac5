package s3import

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"weedd/daemon/s3/admin/admincall"
	"weedd/daemon/s3/metadata"
	"weedd/volume"
)

// record is what weedd keeps of the runs for a bucket, so that the last report has what the earlier ones found.
// Later releases read it, so no field may change its name.
type record struct {
	IsWhole  bool       `json:"whole"` // the latest pass has reached its end
	Findings []Findings `json:"findings,omitempty"`
	// Problems are those of the latest comparison. Those without a bucket are shared by all.
	Problems []Check `json:"problems,omitempty"`
	// Surplus is never cleared, because MinIO's next count also leaves out what it can no longer read.
	Surplus string `json:"surplus,omitempty"`

	Behind  int64    `json:"behind,omitempty"`  // the versions to copy that a run has counted since the last whole pass
	Lacking []string `json:"lacking,omitempty"` // some other buckets, which a run for all had not begun

	sizes
}

// encode returns the record as JSON. While that is too long to be stored, it halves the number of examples.
func (r record) encode() string {
	r.Findings, r.Problems = slices.Clone(r.Findings), slices.Clone(r.Problems) // the caller keeps all examples
	for keep := maxExamples; ; keep /= 2 {
		for i, f := range r.Findings {
			r.Findings[i].Examples = firstFew(f.Examples, keep)
		}
		for i, c := range r.Problems {
			r.Problems[i].Examples = firstFew(c.Examples, keep)
		}
		text, _ := json.Marshal(r) // it has only strings and numbers
		if len(text) <= metadata.MaxImportRecord || keep == 0 {
			return string(text)
		}
	}
}

// readRecord returns the stored record of a bucket, and its text; "" if there is none.
func (m *Import) readRecord(ctx context.Context, b *Bucket) (r record, text string, err error) {
	text, err = fetch(ctx, func() (string, error) { return m.Store.ImportRecord(ctx, b.Name) })
	if err == nil && text != "" {
		err = json.Unmarshal([]byte(text), &r)
	}
	if err != nil {
		err = fmt.Errorf("read what earlier runs have found in bucket %s: %w", b.Name, err)
	}
	return r, text, err
}

// changeRecord changes the bucket's stored record, and b's copy of it. It reads the record anew each time, because
// --compare and --follow may run side by side.
func (m *Import) changeRecord(ctx context.Context, b *Bucket, change func(*record)) error {
	r, oldText, err := m.readRecord(ctx, b)
	if err != nil {
		return err
	}
	change(&r)
	if m.isForAllBuckets() {
		r.Lacking = m.listLacking()
	}
	newText := r.encode()
	if newText != oldText {
		err = Repeat(ctx, func() error { return b.stored.SaveRecord(ctx, newText) })
	}
	m.keepsNoRecord = errors.Is(err, admincall.ErrOlderMaster) // then the import goes on without a record
	if err != nil && !m.keepsNoRecord {
		return err
	}
	b.saved, b.isWhole, b.problems = newText, r.IsWhole, r.Problems
	return nil
}

// isForAllBuckets reports whether the operator has named no bucket.
func (m *Import) isForAllBuckets() bool { return len(m.Names) == 0 }

// save records how far a pass has come. That outdates the count which saveCount has recorded, so save clears it.
func (m *Import) save(ctx context.Context, b *Bucket, findings []Findings, isWhole bool) error {
	return m.changeRecord(ctx, b, func(r *record) {
		r.Findings, r.IsWhole, r.Behind = findings, isWhole, 0
		r.sizes = b.sizes
	})
}

// saveCount records how many versions are left to copy, in case no pass follows. It begins no record.
func (m *Import) saveCount(ctx context.Context, b *Bucket, toCopy int64) error {
	if b.State != Importing {
		return nil
	}
	if _, text, err := m.readRecord(ctx, b); text == "" { // there is no record, or it could not be fetched
		return err
	}
	return m.changeRecord(ctx, b, func(r *record) { r.Behind = toCopy })
}

// listLacking names the buckets whose import has not begun. Of many it names the last ones, which are copied last.
func (m *Import) listLacking() (names []string) {
	for _, b := range m.Buckets {
		if b.State == New || b.State == LeftAlone {
			names = append(names, b.Name)
		}
	}
	return names[max(0, len(names)-maxExamples):]
}

// saveProblems records the bucket's problems among the checks, for a later finish without the source. They replace the
// bucket's earlier problems. Those that concern all buckets stay.
func (m *Import) saveProblems(ctx context.Context, b *Bucket, checks []Check) error {
	isNotItsProblem := func(c Check) bool { return c.Bucket != b.Name || !c.IsProblem() }
	problems := slices.DeleteFunc(slices.Clone(checks), isNotItsProblem)
	return m.changeRecord(ctx, b, func(r *record) {
		ofAllBuckets := slices.DeleteFunc(r.Problems, func(c Check) bool { return c.Bucket != "" })
		r.Problems = append(problems, ofAllBuckets...)
		r.Surplus = cmp.Or(b.surplus, r.Surplus)
	})
}

// SaveShared records a check that concerns all buckets. Its differences stay until a later check finds them mended.
func (m *Import) SaveShared(ctx context.Context, check Check) error {
	if check.Outcome == NotRun {
		return nil
	}
	return m.changeRecords(ctx, func(r *record) { r.replaceShared(check) })
}

// AddShared records differences that concern all buckets, such as a user's lost rights. The differences were found
// without running their check, so they add to the earlier findings of that check, and replace none.
func (m *Import) AddShared(ctx context.Context, known Check) error {
	if known.Differences == 0 {
		return nil
	}
	return m.changeRecords(ctx, func(r *record) {
		isSameCheck := func(old Check) bool { return old.Name == known.Name && old.Partial == known.Partial }
		i := slices.IndexFunc(r.Problems, isSameCheck)
		if i < 0 {
			r.Problems = append(r.Problems, known)
		} else {
			r.Problems[i].absorb(known)
		}
	})
}

// changeRecords applies a change to the record of each pending bucket that is opened and has a record.
func (m *Import) changeRecords(ctx context.Context, change func(*record)) error {
	for _, b := range m.Pending() {
		if b.saved == "" || b.stored == nil {
			continue
		}
		if err := m.changeRecord(ctx, b, change); err != nil {
			return err
		}
	}
	return nil
}

// replaceShared drops the earlier results of a check that concerns all buckets, and records the new one if it differs.
func (r *record) replaceShared(check Check) {
	r.Problems = slices.DeleteFunc(r.Problems, func(old Check) bool { return supersedes(check, old) })
	if check.Outcome == Differs {
		r.Problems = append(r.Problems, check)
	}
}

// supersedes reports whether a check replaces an old result. A full check replaces each result of its name. A partial
// check replaces only partial results, since it cannot refute a full one.
func supersedes(check, old Check) bool {
	return old.Name == check.Name && (old.Partial || !check.Partial)
}

// WithShared returns the checks, together with the problems that SaveShared has recorded in earlier runs. It takes
// those from the records of the buckets in the given state.
func (m *Import) WithShared(checks []Check, state State) []Check {
	for _, b := range m.Buckets {
		if b.State != state {
			continue
		}
		for _, old := range b.problems {
			if old.Bucket == "" {
				checks = withEarlier(checks, old)
			}
		}
	}
	return checks
}

// withEarlier adds a problem that an earlier run has recorded to the checks of this run.
func withEarlier(checks []Check, old Check) []Check {
	old.Detail = "an earlier run has found this; --compare checks it again, and needs --users for MinIO's keys"
	old.Failed, old.AllowsFinish = false, true // an earlier finding alone does not refuse the finish
	switch i := slices.IndexFunc(checks, func(c Check) bool { return c.Name == old.Name }); {
	case i < 0:
		checks = append(checks, old)
	case checks[i].IsProblem():
		checks[i].absorb(old)
	default:
		checks[i] = old
	}
	return checks
}

// LastSaveTime is how long an interrupted run tries to save its findings.
const LastSaveTime = 3 * time.Second

// runRecorded makes a pass that changes the bucket, and keeps the bucket's record up to date. While the pass makes
// changes, the record says that the pass has not reached its end, in case the command is killed.
func (m *Import) runRecorded(ctx context.Context, b *Bucket, p Pass, round Round) (Counts, error) {
	p.Checkpoint = func(found []Findings) error { return m.saveMidway(ctx, b, found) }
	if err := m.recall(ctx, b); err != nil {
		return Counts{}, err
	}
	// The first pass of a run records at once that it is under way. Later ones do so only before their first change,
	// so that Ctrl-C during an idle pass of --follow does not make the import look incomplete.
	if !b.isMeasured {
		if err := m.saveMidway(ctx, b, nil); err != nil {
			return Counts{}, err
		}
	}
	p.Source.hasDamage.Store(b.Count(Failed) > 0) // with damage, failed reads are retried only briefly
	result, err := p.Run(ctx)
	isWhole := err == nil
	b.record(result, round, isWhole)
	saveErr := m.saveAfterPass(ctx, b, isWhole)
	return result.Counts, cmp.Or(err, saveErr)
}

// saveMidway records what a running pass has found so far, and that the pass has not reached its end.
func (m *Import) saveMidway(ctx context.Context, b *Bucket, found []Findings) error {
	const isWhole = false
	return m.save(ctx, b, withFindings(b.Findings, found), isWhole)
}

// saveAfterPass records the findings of a pass that has ended. After an interruption it still tries for LastSaveTime.
func (m *Import) saveAfterPass(ctx context.Context, b *Bucket, isWhole bool) error {
	if ctx.Err() == nil {
		return m.save(ctx, b, b.Findings, isWhole)
	}
	lastChance, cancel := context.WithTimeout(context.WithoutCancel(ctx), LastSaveTime)
	defer cancel()
	wasInterruptedWhileIdle := b.isWhole // the first change of a pass would have cleared this
	return m.save(lastChance, b, b.Findings, isWhole || wasInterruptedWhileIdle)
}

// recall loads what earlier runs have recorded into b, once, except for the kinds that this run has found itself.
func (m *Import) recall(ctx context.Context, b *Bucket) (err error) {
	if b.isRecalled {
		return nil
	}
	var r record
	if r, b.saved, err = m.readRecord(ctx, b); err != nil {
		return err
	}
	b.isRecalled, b.isWhole, b.problems = true, r.IsWhole, r.Problems
	b.EarlierCount, b.behind, b.lacking = r.Surplus, r.Behind, r.Lacking
	for _, f := range r.Findings {
		if b.Count(f.Kind) == 0 {
			b.Findings = append(b.Findings, f)
			b.add(f.Kind.counts(f.Count))
		}
	}
	return nil
}

// Recall gives each bucket whose import has begun what earlier runs have found.
func (m *Import) Recall(ctx context.Context) error {
	for _, b := range m.Buckets {
		if b.State != Importing && b.State != Finished {
			continue
		}
		if err := m.recall(ctx, b); err != nil {
			return err
		}
	}
	return nil
}

// EarlierChecks judges the buckets in the given state without the source, by the records that Recall has loaded.
func (m *Import) EarlierChecks(state State) (checks []Check) {
	var lacking []string
	for _, b := range m.Buckets {
		if b.State != state {
			continue
		}
		lacking = append(lacking, b.lacking...)
		checks = append(checks, b.checkEarlierRuns())
		for _, c := range b.problems {
			if c.Bucket != "" {
				c.Detail = "at the last comparison: " + c.Detail
				checks = append(checks, c)
			}
		}
	}
	slices.Sort(lacking)
	for _, name := range slices.Compact(lacking) {
		if m.isForAllBuckets() && !m.isImported[name] {
			const detail = "the source had this bucket, and it is not imported"
			checks = append(checks, Check{Name: "earlier runs", Bucket: name, Outcome: Differs, Detail: detail})
		}
	}
	return checks
}

func (b *Bucket) checkEarlierRuns() Check {
	c := Check{Name: "earlier runs", Bucket: b.Name, Outcome: NotRun}
	kept := b.Count(MassRemoval)    // versions that the source has lost, and that a pass has refused to remove
	missing := b.Left + b.Unsettled // versions that no pass can bring, or that need another; includes the kept ones
	switch {
	case b.saved == "" && b.needsRecord: // the bucket is empty or was restored, so 0.5.0 does not explain the lack
		c.Failed = true
		c.Detail = "nothing shows that a pass has reached its end, so any number of versions may be missing"
	case b.saved == "":
		c.Detail = "weedd 0.5.0 has kept no record of them; see their reports"
	case !b.isWhole:
		c.Failed, c.Detail = true, "the last pass did not reach its end, so any number of versions may be missing"
	case kept > 0:
		c.Outcome = Differs
		c.Detail = "weedd has kept " + volume.Count(kept, "version") + " that the source has lost"
		if others := missing - kept; others > 0 {
			c.Detail += fmt.Sprintf(", and could not bring %d", others)
		}
	case missing > 0:
		c.Outcome, c.Detail = Differs, "the last pass could not bring "+volume.Count(missing, "version")
	case b.behind > 0:
		c.Outcome = Differs
		c.Detail = "a run after the last pass has found " + volume.Count(b.behind, "version") + " to copy"
	default:
		c.Outcome, c.Detail = Held, "the last pass has brought all that the source listed then"
	}
	return c
}
