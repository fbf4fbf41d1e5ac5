package restore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"

	"golang.org/x/sync/errgroup"

	"weedd/cluster"
	"weedd/daemon/backup"
	"weedd/volume"
	"weedd/volume/bulk"
)

// parallelRecords are written at a time. Those of one volume share syncs. Each takes over a MiB of buffers.
const parallelRecords = 16

var errNewer = errors.New("the cluster has other content under this id")

// write is one record on its way into a volume in use.
type write struct {
	file, part *File // part is file, or one of its chunks

	ended     bool
	unchanged bool
	err       error
}

// writeAll carries out writes, in rounds, until each has ended or its volume has used up the
// patience. It sets the Err of each file of which a write has failed. An error that it returns ends
// the whole restore.
func (r *Files) writeAll(ctx context.Context, writes []*write, opt bulk.PutOptions) error {
	pending := slices.Clone(writes)
	for retry := new(stallWatch); len(pending) > 0; {
		if err := r.runRound(ctx, pending, opt); err != nil {
			return err
		}
		before := len(pending)
		pending = slices.DeleteFunc(pending, func(w *write) bool { return w.ended })
		if len(pending) < before {
			retry.reset()
		}
		if len(pending) > 0 && !retry.waitAfter(ctx, slices.Collect(maps.Values(r.failing))...) {
			maps.Copy(r.givenUp, r.failing)
		}
	}
	for _, w := range writes {
		if w.err != nil && w.file.Err == nil {
			w.file.Err = w.err
			if w.part != w.file {
				w.file.Err = fmt.Errorf("its chunk %s: %w", w.part.ID, w.err)
			}
		}
	}
	return nil
}

// runRound tries each pending write once, but skips those of a volume that has failed in this
// round.
func (r *Files) runRound(ctx context.Context, pending []*write, opt bulk.PutOptions) error {
	ids := map[volume.ID]bool{}
	for _, w := range pending {
		ids[w.part.ID.Volume] = true
	}
	living, err := lookUp(ctx, r.cluster, slices.Sorted(maps.Keys(ids)))
	if err != nil {
		return err
	}
	r.failing = map[volume.ID]error{}
	var g errgroup.Group
	g.SetLimit(parallelRecords)
	for _, w := range pending {
		id := w.part.ID.Volume
		w.err = r.givenUp[id]
		if w.err != nil {
			w.ended = true
			continue
		}
		g.Go(func() error {
			if ctx.Err() == nil && !r.isFailing(id) {
				r.noteOutcome(w, r.put(ctx, w, living[id], opt))
			}
			return ctx.Err()
		})
	}
	return g.Wait()
}

func (r *Files) isFailing(id volume.ID) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.failing[id] != nil
}

// put sends one record to a node of its volume. now is the volume's present entry, or zero if it
// has none.
func (r *Files) put(ctx context.Context, w *write, now cluster.InventoryVolume, opt bulk.PutOptions) error {
	id := w.part.ID.Volume
	if now.Entry.Volume != id {
		return notInUse(w.part.volume)
	}
	if len(now.Readers) == 0 {
		return fmt.Errorf("%w: volume %d has no copy in sync that is up", volume.ErrUnavailable, id)
	}
	counted, err := stream(r.opt.Progress,
		func(to io.Writer) error {
			return r.finder.logs.withFile(w.part.volume, w.part.ID, func(f *backup.File) error { return f.WriteRecord(to) })
		},
		func(record io.Reader) error {
			result, err := r.cluster.Logs(now.Readers[0]).PutRecord(ctx, id, record, w.part.length, opt)
			w.unchanged = result.Unchanged
			return err
		})
	if err != nil {
		r.opt.Progress.Add(-counted)
	}
	return err
}

// noteOutcome ends a write with its result. If the failure may pass, it leaves the write pending
// instead, and marks its volume as failing in this round.
func (r *Files) noteOutcome(w *write, err error) {
	var source *sourceError
	var unfit *volumeError
	switch {
	case err == nil, errors.As(err, &source), errors.As(err, &unfit):
	case volume.IsAny(err, volume.ErrExists, volume.ErrCookie):
		err = errNewer
	case errors.Is(err, volume.ErrNotFound):
		err = errExpired
	case errors.Is(err, volume.ErrReadOnly):
		err = &volumeError{FileReadOnly, w.part.volume, fmt.Sprintf("volume %d is read-only", w.part.ID.Volume)}
	case isFinal(err), volume.IsAny(err, volume.ErrCorrupt, volume.ErrNoSpace):
	default:
		r.mu.Lock()
		defer r.mu.Unlock()
		r.failing[w.part.ID.Volume] = err
		return
	}
	w.ended, w.err = true, err
}
