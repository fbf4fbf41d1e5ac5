package metarole

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"

	"weedd/cluster"
	"weedd/cluster/consensus"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/metadata/metadb"
	"weedd/volume/base/vfs"
)

// lossFile is a metadata.NoteLoss as JSON, in the directory of a founding. It stays there until the store
// has recorded it.
const lossFile = "loss.json"

func (ds dirs) lossPath(d dir) string { return filepath.Join(ds.path(d), lossFile) }

func (ds dirs) writeLoss(d dir, note metadata.NoteLoss) error {
	text, _ := json.Marshal(note) // never fails for this type
	if err := vfs.Replace(vfs.OS{}, ds.lossPath(d), text); err != nil {
		return fmt.Errorf("note a loss of metadata: %w", err)
	}
	return nil
}

// noteFork writes a lossFile if the member in d has stopped because its leader lacked entries that it had
// committed (rule N15). It must be called while the member is closed, because opening it may set its files aside.
func (ds dirs) noteFork(d dir) error {
	var lost metadb.Changes
	if err := consensus.ReadFork(ds.memberDir(d), lost.Add); err != nil {
		return err
	}
	if dropped := lost.String(); dropped != "" {
		note := metadata.NoteLoss{Ceiling: max(lost.Ceiling, 1), Loss: metadata.Loss{At: lost.Last, Dropped: dropped, Keys: lost.Keys}}
		if err := ds.writeLoss(d, note); err != nil {
			return err
		}
	}
	return consensus.ForgetFork(ds.memberDir(d))
}

// lossReporter has the store record the losses that this master has noted.
type lossReporter struct {
	dirs    dirs
	store   metadata.Store
	catalog Catalog
	log     *slog.Logger
}

// run has the store record the lossFile in each of its directories, and then removes that file. It
// returns when none is left, or ctx ends. The directories of earlier foundings count too, since the
// members that stopped over a loss may have cost the metadata its majority.
func (r lossReporter) run(ctx context.Context, store string) {
	found, _ := r.dirs.list() // the runner meets the same error, and reports it
	for _, d := range found {
		var note metadata.NoteLoss
		text, _ := os.ReadFile(r.dirs.lossPath(d))
		if d.store != store || d.suffix != "" || json.Unmarshal(text, &note) != nil {
			continue
		}
		for err := r.record(ctx, note); err != nil; err = r.record(ctx, note) {
			r.log.Debug("a loss of metadata could not be recorded yet", "err", err)
			await(ctx, checkInterval, nil, nil)
			if ctx.Err() != nil {
				return
			}
		}
		r.log.Info("the store was told that metadata may be lost", "dropped", note.Loss.Dropped, "keys", note.Loss.Keys)
		if err := errors.Join(os.Remove(r.dirs.lossPath(d)), vfs.OS{}.SyncDir(r.dirs.path(d))); err != nil {
			r.log.Warn("a loss of metadata was recorded, and will be again at the next start", "err", err)
		}
	}
}

// record sends a note of a loss to the store. If a master is too old for that command, it sends
// Recovered instead, which spares the same blobs but does not describe the loss.
func (r lossReporter) record(ctx context.Context, note metadata.NoteLoss) error {
	// A note from a fork has a ceiling, below which the sweep must spare all blobs. A note from weedd recover has none and
	// only describes the loss, because term.open records the ceiling of a recovery.
	sparesBlobs := note.Ceiling != 0
	if sparesBlobs {
		cat, _ := r.catalog.Catalog()
		note.Ceiling = max(note.Ceiling, cat.Ceiling())
	}
	admin := metadata.Caller{Admin: true}
	_, err := r.store.Do(ctx, metadata.Command{Caller: admin, NoteLoss: &note})
	if _, tooOld := errors.AsType[*cluster.UpgradeError](err); !tooOld {
		return err
	}
	if !sparesBlobs {
		return nil
	}
	_, err = r.store.Do(ctx, metadata.Command{Caller: admin, Recovered: &metadata.Recovered{Ceiling: note.Ceiling}})
	return err
}

// compareTerms compares the member's log with that of each new leader, until ctx ends (rule N15).
func (r *runner) compareTerms(ctx context.Context, group *consensus.Group) {
	defer r.comparisonExpired.Store(nil)
	for ctx.Err() == nil {
		changed := group.LeaderChanged()
		_, leader, known := group.Leader()
		nothingToCompare := !known || leader == group.RaftID()
		if nothingToCompare || r.comparedWithLeader(ctx, group) {
			r.comparisonExpired.Store(&changed)
			await(ctx, noLimit, changed, nil)
		} else {
			await(ctx, checkInterval, changed, nil)
		}
	}
}

// comparedWithLeader asks the leader for the terms of its log, and compares this member's log with them. It
// reports false if that must be tried again. A leader of an older release tells no terms, which counts as done.
func (r *runner) comparedWithLeader(ctx context.Context, group *consensus.Group) bool {
	for _, rep := range r.role.peers.ask(ctx, r.role.opts.Catalog.Masters(), reportRequest{Terms: true}) {
		if rep.Leads && rep.Founding == r.founding.Number && (rep.Terms == nil || group.CompareTerms(rep.Terms)) {
			return true
		}
	}
	return false
}

// hasCompared reports whether the member's log was compared with that of the present leader.
func (r *runner) hasCompared() bool {
	expired := r.comparisonExpired.Load()
	if expired == nil {
		return false
	}
	select {
	case <-*expired:
		return false
	default:
		return true
	}
}

// IsUnanimous asks all masters, and reports whether each has compared its log with the leader's, and has no loss to report.
// Otherwise one of them may have entries that the metadata lacks (rule N15).
func (r *Role) IsUnanimous(ctx context.Context) bool {
	cat, _ := r.opts.Catalog.Catalog()
	reports := r.peers.reports(ctx, r.opts.Catalog.Masters())
	const anyIndex = 0 // a member that only lags has nothing to add
	s := describe(cat.Metadata(), reports, anyIndex)
	doubts := func(rep report) bool { return !rep.Compared || rep.Error != "" }
	return s.Phase == cluster.NamesOpen && s.IsWhole() && !slices.ContainsFunc(reports, doubts)
}
