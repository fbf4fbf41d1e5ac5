package collector

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"weedd/daemon/s3/metadata"
	"weedd/volume"
	"weedd/volume/blobpeer"
)

// Phase is a part of an operator's work. Each follows the one before.
type Phase string

// The phases.
const (
	// Sweeping is the operator's consent. It ends the sparing after a recovery (rule N10), and deletes the
	// orphans however many they are.
	Sweeping Phase = "sweep"
	// CheckingMetadata looks for the blob of each row, and CheckingBlobs for the row of each blob. They change
	// nothing, and read only the indexes of volumes; the scrub reads the bytes.
	CheckingMetadata Phase = "names"
	CheckingBlobs    Phase = "blobs"
	// Accepting takes the place of CheckingMetadata. It also records that the operator accepts the loss of
	// the missing blobs. That removes nothing, so a restore can still repair their objects.
	Accepting Phase = "accept"
	// Foreseeing stands alone. It lists the blobs that would be missing without the cursor's volume.
	Foreseeing Phase = "foresee"
)

// Cursor says where work goes on. It begins with a Phase alone.
type Cursor struct {
	Phase  Phase      `json:"phase"`
	Volume volume.ID  `json:"volume,omitempty"`
	Key    volume.Key `json:"key,omitempty"`
}

// Step is what a few seconds of work have found.
type Step struct {
	Counts  Counts    `json:"counts"`
	Missing []Missing `json:"missing,omitempty"`
	Skipped []Skipped `json:"skipped,omitempty"`
	Done    int       `json:"done"` // volumes that the phase has finished, of Volumes
	Volumes int       `json:"volumes"`
	Next    *Cursor   `json:"next,omitempty"` // nil at the end
}

// Counts sorts blobs by kind. Those that come or go meanwhile may be left out.
type Counts struct {
	Named    Amount `json:"named"`    // of objects and of open uploads, the missing ones included
	Missing  Amount `json:"missing"`  // an object or upload needs them, but they are not stored, or known to be damaged
	Accepted Amount `json:"accepted"` // the same, but an operator has accepted their loss
	Garbage  Amount `json:"garbage"`  // no object refers to them any more; they are deleted after s3.garbage_after
	// A rewind may bring these back. Trash includes MissingTrash, which is not stored, or known to be damaged.
	Trash        Amount `json:"trash,omitzero"`
	MissingTrash Amount `json:"missing_trash,omitzero"`
	// The others have no row. Their bytes include what a record has besides its data.
	Young   Amount `json:"young"`   // their uploads may still be under way
	Spared  Amount `json:"spared"`  // they are kept after a recovery, until the operator agrees
	Orphans Amount `json:"orphans"` // the sweep deletes them
	Swept   Amount `json:"swept"`   // orphans that this work has deleted
}

// Plus returns the sum of two Counts.
func (c Counts) Plus(d Counts) Counts {
	return Counts{c.Named.plus(d.Named), c.Missing.plus(d.Missing), c.Accepted.plus(d.Accepted), c.Garbage.plus(d.Garbage),
		c.Trash.plus(d.Trash), c.MissingTrash.plus(d.MissingTrash),
		c.Young.plus(d.Young), c.Spared.plus(d.Spared), c.Orphans.plus(d.Orphans), c.Swept.plus(d.Swept)}
}

// Amount counts blobs.
type Amount struct {
	Blobs int64 `json:"blobs"`
	Bytes int64 `json:"bytes"`
}

func (a Amount) plus(b Amount) Amount { return Amount{a.Blobs + b.Blobs, a.Bytes + b.Bytes} }

func (a *Amount) add(bytes int64) { *a = a.plus(Amount{1, bytes}) }

func (a *Amount) addFiles(files []blobpeer.File) {
	for _, f := range files {
		a.add(int64(f.Size))
	}
}

// Missing is a blob of an object or an upload that is not stored, or known to be damaged.
type Missing struct {
	Bucket string `json:"bucket"`
	Key    string `json:"key"`
	Blob   string `json:"blob"`
	Size   int64  `json:"size"`

	Version  metadata.VersionID `json:"version,omitempty"`  // if the bucket has or had versioning
	Accepted bool               `json:"accepted,omitempty"` // an operator has accepted its loss
}

// Skipped is a volume that a phase could not finish.
type Skipped struct {
	Volume volume.ID `json:"volume"`
	Why    string    `json:"why"`
}

// stepTime is how long a step begins further pages.
const stepTime = 2 * time.Second

// Step does a few seconds of an operator's check or sweep, from a cursor on, while the metadata and the volumes
// are in use. It keeps no state, so any master can do the next step, or repeat this one.
func (s Store) Step(ctx context.Context, from Cursor) (Step, error) {
	ids, err := s.Volumes.List(ctx)
	if err != nil {
		return Step{}, fmt.Errorf("list the volumes: %w", err)
	}
	if from == (Cursor{Phase: Sweeping}) { // the first step of an operator's sweep is the consent to sweeping
		if err := s.consent(ctx); err != nil {
			return Step{}, err
		}
	}
	w := &walk{store: s, volumes: ids, oneVolume: from.Phase == Foreseeing, step: Step{Volumes: len(ids), Next: &from}}
	if from.Phase == CheckingMetadata || from.Phase == Accepting {
		if w.damaged, err = s.Volumes.Damaged(ctx); err != nil {
			return Step{}, fmt.Errorf("ask what the scrub has found: %w", err)
		}
		if w.unreadable, err = s.Volumes.Unreadable(ctx); err != nil {
			return Step{}, fmt.Errorf("ask which volumes lack shards: %w", err)
		}
	}
	if err := w.run(ctx); err != nil {
		return Step{}, err
	}
	if from.Phase == Accepting {
		if err := w.accept(ctx); err != nil {
			return Step{}, fmt.Errorf("accept the loss: %w", err)
		}
	}
	return w.step, nil
}

// consent ends the sparing of blobs without a row. It refuses while some are out of reach, because the operator cannot
// have salvaged their objects, which may have further blobs in any volume (rule N10).
func (s Store) consent(ctx context.Context) error {
	why, err := s.Volumes.OutOfReach(ctx)
	if err != nil {
		return fmt.Errorf("ask the leading master: %w", err)
	}
	if why != "" {
		return fmt.Errorf("%w: nothing was swept, because %s; mend what weedd status shows, and run weedd s3 salvage before you sweep", volume.ErrBadRequest, why)
	}
	if err := s.do(ctx, metadata.Command{ResumeSweep: new(struct{})}); err != nil {
		return fmt.Errorf("record the consent: %w", err)
	}
	return nil
}

// walk is one step in progress. step.Next is where it is.
type walk struct {
	store      Store
	volumes    []volume.ID
	damaged    map[volume.FileID]bool
	unreadable []volume.ID // their blobs are neither there nor lost, since the shards may return
	oneVolume  bool        // it ends with the rows of the volume at which it has begun
	bare       bool        // it reads the owners only of absent blobs, so it cannot count named ones and garbage
	step       Step
}

// run advances until the phase ends, or the step is long enough.
func (w *walk) run(ctx context.Context) error {
	for phase, deadline := w.step.Next.Phase, time.Now().Add(stepTime); ; {
		if err := w.advance(ctx); err != nil {
			return err
		}
		next := w.step.Next
		if next == nil || next.Phase != phase {
			w.step.Done = len(w.volumes)
			return nil
		}
		w.step.Done, _ = slices.BinarySearch(w.volumes, next.Volume) // the number of volumes before the cursor
		if len(w.step.Missing) >= metadata.MaxPage || time.Now().After(deadline) {
			return nil
		}
	}
}

// accept records that the loss of the step's missing blobs is accepted.
func (w *walk) accept(ctx context.Context) error {
	var ids []volume.FileID
	for i, m := range w.step.Missing {
		if id, err := volume.ParseFileID(m.Blob); err == nil && !m.Accepted {
			ids = append(ids, id)
			w.step.Missing[i].Accepted = true
		}
	}
	for batch := range slices.Chunk(ids, metadata.MaxPage) {
		if err := w.store.do(ctx, metadata.Command{AcceptLoss: &metadata.AcceptLoss{Blobs: batch}}); err != nil {
			return err
		}
	}
	c := &w.step.Counts
	c.Accepted, c.Missing = c.Accepted.plus(c.Missing), Amount{} // all that was missing counts as accepted now
	return nil
}

// advance does one page of the present phase, and moves the cursor on. An error that concerns only one volume does not
// end the walk: that volume is recorded as skipped, and the cursor moves to the next.
func (w *walk) advance(ctx context.Context) (err error) {
	at := *w.step.Next
	var id volume.ID // of the page's volume
	switch at.Phase {
	case Sweeping:
		nextPhase := &Cursor{Phase: CheckingMetadata}
		id, err = w.scanPage(ctx, at, nextPhase, w.sweep)
	case CheckingMetadata, Accepting, Foreseeing:
		id, err = w.checkMetadata(ctx, at)
	case CheckingBlobs:
		id, err = w.scanPage(ctx, at, nil, w.countUnnamed) // nil: no phase follows
	default:
		return fmt.Errorf("%w: phase %.40q is none of sweep, names, blobs, accept and foresee", volume.ErrBadRequest, at.Phase)
	}
	if err == nil || !isAboutVolume(ctx, err) {
		return err
	}
	w.step.Skipped = append(w.step.Skipped, Skipped{id, err.Error()})
	w.step.Next = &Cursor{Phase: at.Phase, Volume: id + 1}
	return nil
}

// scanPage scans the page of files at the cursor at, moves w's cursor behind it, and passes the page
// to use. It returns the volume of that page. When no volume is left, it sets w's cursor to after.
func (w *walk) scanPage(ctx context.Context, at Cursor, after *Cursor, use func(context.Context, volume.ID, scannedPage) error) (volume.ID, error) {
	i, same := slices.BinarySearch(w.volumes, at.Volume)
	if i == len(w.volumes) {
		w.step.Next = after
		return 0, nil
	}
	if !same { // the cursor names no existing volume, so the next one begins
		at.Volume, at.Key = w.volumes[i], 0
	}
	page, err := w.store.scan(ctx, at.Volume, at.Key)
	if err != nil {
		return at.Volume, err
	}
	w.step.Next = &Cursor{Phase: at.Phase, Volume: at.Volume, Key: page.next}
	if page.isLast() {
		w.step.Next.Volume++
	}
	return at.Volume, use(ctx, at.Volume, page)
}

func (w *walk) sweep(ctx context.Context, id volume.ID, page scannedPage) error {
	_, err := w.store.deleteOrphans(ctx, id, page.orphans)
	if err == nil {
		w.step.Counts.Swept.addFiles(page.orphans)
	}
	return err
}

func (w *walk) countUnnamed(_ context.Context, _ volume.ID, page scannedPage) error {
	w.step.Counts.Young.addFiles(page.young)
	w.step.Counts.Spared.addFiles(page.spared)
	w.step.Counts.Orphans.addFiles(page.orphans)
	return nil
}

// checkMetadata checks one page of the rows that S3's metadata has for its blobs, from the cursor at, and only as far as
// they are of one volume. It counts the rows, records the blobs that are in use but lost, and moves w's cursor behind
// the page. It returns that volume, also with an error about it; 0 if no row is left or none could be read.
func (w *walk) checkMetadata(ctx context.Context, at Cursor) (volume.ID, error) {
	after := volume.FileID{Volume: at.Volume, Key: at.Key}
	rows, err := w.store.rows(ctx, metadata.BlobRows{After: after, Limit: metadata.MaxPage, Bare: w.bare})
	switch {
	case err != nil:
		return 0, err
	case w.oneVolume && (len(rows) == 0 || rows[0].Blob.ID.Volume != at.Volume): // the only volume to check is done
		w.step.Next = nil
		return 0, nil
	case len(rows) == 0: // all volumes are done, so the next phase begins
		w.step.Next = &Cursor{Phase: CheckingBlobs}
		return 0, nil
	}
	id := rows[0].Blob.ID.Volume
	if slices.Contains(w.unreadable, id) {
		return id, fmt.Errorf("%w: it has too few shards to be read", volume.ErrUnavailable)
	}
	rows = slices.DeleteFunc(rows, func(r metadata.BlobRow) bool { return r.Blob.ID.Volume != id })
	absent, err := w.findAbsent(ctx, at.Phase, rows)
	if err != nil {
		return id, err
	}
	for _, row := range rows {
		switch {
		case row.IsReferenced():
			w.step.Counts.Named.add(row.Blob.Size)
		case row.InTrash:
			w.step.Counts.Trash.add(row.Blob.Size)
		default:
			w.step.Counts.Garbage.add(row.Blob.Size)
		}
	}
	last := rows[len(rows)-1].Blob.ID
	w.step.Next = &Cursor{Phase: at.Phase, Volume: last.Volume, Key: last.Key}
	return id, w.noteMissing(ctx, absent, after, last) // it reads the rows again, since absent blobs may have been collected as garbage
}

// findAbsent returns the blobs of rows, all of one volume, that this volume lacks or has only damaged. These are all of
// them if the volume is gone, or if the phase is Foreseeing, which asks what its loss would cost. A blob is stored
// before it gets its row, so a listing made after reading the row has it, unless it was deleted or lost.
func (w *walk) findAbsent(ctx context.Context, phase Phase, rows []metadata.BlobRow) (_ map[volume.FileID]bool, err error) {
	first, last := rows[0].Blob.ID, rows[len(rows)-1].Blob.ID
	var stored map[volume.Key]blobpeer.File
	if phase != Foreseeing {
		stored, err = w.store.storedBetween(ctx, first.Volume, first.Key, last.Key)
	}
	if err != nil && !errors.Is(err, volume.ErrNoVolume) {
		return nil, err
	}
	absent := map[volume.FileID]bool{}
	for _, row := range rows {
		if f, ok := stored[row.Blob.ID.Key]; !ok || f.Lost() || w.damaged[volume.FileID{Volume: first.Volume, Key: f.Key}] {
			absent[row.Blob.ID] = true
		}
	}
	return absent, nil
}

// noteMissing reads the rows between after and last again, and records as missing each absent blob
// that still belongs to an object, an upload or the trash. The others were collected as garbage meanwhile. A blob
// that is still in use was so all the time, because garbage is never used again (rule N5).
func (w *walk) noteMissing(ctx context.Context, absent map[volume.FileID]bool, after, last volume.FileID) error {
	for len(absent) > 0 && cmp.Or(cmp.Compare(after.Volume, last.Volume), cmp.Compare(after.Key, last.Key)) < 0 {
		rows, err := w.store.rows(ctx, metadata.BlobRows{After: after, Limit: metadata.MaxPage})
		if err != nil || len(rows) == 0 {
			return err
		}
		for _, row := range rows {
			after = row.Blob.ID
			switch {
			case !absent[after]:
			case row.IsReferenced():
				w.step.addMissing(row)
			case row.InTrash:
				w.step.Counts.MissingTrash.add(row.Blob.Size)
			}
		}
	}
	return nil
}

func (s *Step) addMissing(row metadata.BlobRow) {
	if row.Accepted {
		s.Counts.Accepted.add(row.Blob.Size)
	} else {
		s.Counts.Missing.add(row.Blob.Size)
	}
	s.Missing = append(s.Missing, Missing{Bucket: row.Bucket, Key: row.Key, Blob: row.Blob.ID.String(), Size: row.Blob.Size, Version: row.Version, Accepted: row.Accepted})
}

func (s Store) rows(ctx context.Context, page metadata.BlobRows) ([]metadata.BlobRow, error) {
	a, err := s.ask(ctx, metadata.Query{BlobRows: &page})
	if err != nil {
		return nil, fmt.Errorf("%w: %v", errMetadata, err)
	}
	return a.BlobRows, nil
}
