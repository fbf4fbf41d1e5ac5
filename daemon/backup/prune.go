package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"time"

	"weedd/volume"
)

// Plan is what a prune does.
type Plan struct {
	Runs     []Decision // oldest first
	Segments int        // with files of metadata: those that no run needs afterwards, and damaged ones that have an intact twin
	Bytes    int64      // of these
	// Unreadable are the run files that cannot be read wholly. They stay, and so do all segments,
	// because nobody knows which of them they need.
	Unreadable []UnreadableRun
}

// Decision says whether a run stays.
type Decision struct {
	Run     Run
	Good    bool // it was sufficient, follows no open loss, needs no lost key, and no file of it is missing, too short or known to be damaged
	Keep    bool
	Reasons []string // for Keep
	// SparedUntil is zero unless the run stays only because a later one has far less.
	SparedUntil time.Time
}

// PlanPrune returns what Prune would do. It needs no lock, and changes nothing.
func (d *Dir) PlanPrune(ctx context.Context, policy Retention) (*Plan, error) {
	p, err := d.newPruner(ctx, policy)
	if err != nil {
		return nil, err
	}
	return p.plan, p.sweep(ctx, func(string) error { return nil })
}

// Prune removes the runs that policy does not keep, and then the segments that no run needs. The
// newest run and the last good one always stay, and so do the segments of a killed run that came
// after them. It needs no free space. No Writer or RunWriter may be open.
func (s *Session) Prune(ctx context.Context, policy Retention) (*Plan, error) {
	if err := s.syncFolders(); err != nil { // what the plan relies on must survive a crash
		return nil, err
	}
	p, err := s.newPruner(ctx, policy)
	if err != nil {
		return nil, err
	}
	remove := func(file string) error {
		if err := s.lease.confirm(); err != nil {
			return err
		}
		if err := s.fs.Remove(s.join(file)); !errors.Is(err, os.ErrNotExist) {
			return writeError(err)
		}
		return nil
	}
	for _, r := range p.plan.Runs {
		if !r.Keep {
			if err := remove(r.Run.File()); err != nil {
				return p.plan, err
			}
		}
	}
	s.noteUnsynced(runsFolder) // also for the removals of a prune that was killed
	if err := s.syncFolders(); err != nil {
		return p.plan, err
	}
	return p.plan, p.sweep(ctx, remove)
}

type pruner struct {
	dir      *Dir
	refs     *references
	plan     *Plan
	metadata map[string][]metadataFile
}

// newPruner decides which runs stay: those that the policy keeps, those that have something of S3
// which later runs have lost or have far less of, and those whose run files are damaged.
func (d *Dir) newPruner(ctx context.Context, policy Retention) (*pruner, error) {
	if err := policy.Validate(); err != nil {
		return nil, fmt.Errorf("%w: %w", volume.ErrBadRequest, err)
	}
	refs, err := d.readReferences(ctx)
	if err != nil {
		return nil, err
	}
	p := &pruner{dir: d, refs: refs, plan: &Plan{Unreadable: refs.unreadable}}
	if p.metadata, err = d.metadataFiles(); err != nil {
		return nil, err
	}
	beforeLosses, hurt := BeforeLosses(refs.runs), KnownHurt(refs.runs)
	backups := make([]Candidate, len(refs.runs))
	for i, r := range refs.runs {
		afterLoss := len(r.Losses) > 0 || len(beforeLosses) > 0 && r.Number > beforeLosses[0].Number // a loss may be noticed late
		lacksMetadata := r.Metadata != nil && len(p.metadata[r.Metadata.Sum]) == 0
		isDamaged := p.isUnreadable(r) || lacksMetadata || slices.Contains(hurt, r.Number)
		backups[i] = Candidate{Time: r.Began, Good: r.Sufficient() && !afterLoss && !isDamaged}
	}
	for _, id := range refs.volumes {
		if err := cmp.Or(ctx.Err(), p.markBroken(id, backups)); err != nil {
			return nil, err
		}
	}
	lastOfStore, spared := p.lastRunsOfStores(backups), sparedUntil(refs.runs, backups)
	beforeLosses = append(beforeLosses, beforeLostBytes(refs.runs)...)
	for i, reasons := range policy.applyWithKeys(refs.runs, backups) {
		if slices.ContainsFunc(beforeLosses, func(r Run) bool { return r.Number == refs.runs[i].Number }) {
			reasons = append(reasons, "last before a loss in S3")
		}
		if len(reasons) == 0 && lastOfStore[i] {
			reasons = append(reasons, "last of S3's store "+refs.runs[i].Metadata.Store)
		}
		if p.isUnreadable(refs.runs[i]) {
			reasons = append(reasons, "damaged")
		}
		decision := Decision{Run: refs.runs[i], Good: backups[i].Good}
		if len(reasons) == 0 && !spared[i].IsZero() && !policy.AcceptShrinking {
			reasons, decision.SparedUntil = []string{"last before S3 shrank"}, spared[i]
		}
		decision.Keep, decision.Reasons = len(reasons) > 0, reasons
		p.plan.Runs = append(p.plan.Runs, decision)
	}
	return p, nil
}

// lastRunsOfStores marks the last run that has the metadata of each store, and the last good one. A store that
// was lost or given up is followed by an empty one, whose runs are good and would push these out. So only a
// later good run that has as much, as after a restore, replaces them.
func (p *pruner) lastRunsOfStores(backups []Candidate) []bool {
	last := make([]bool, len(backups))
	seen, seenGood := map[string]bool{}, map[string]bool{}
	var laterGood []*Metadata
	for i, r := range slices.Backward(p.refs.runs) {
		n, good := r.Metadata, backups[i].Good
		if n == nil || len(p.metadata[n.Sum]) == 0 {
			continue
		}
		if !seen[n.Store] || good && !seenGood[n.Store] {
			last[i] = !slices.ContainsFunc(laterGood, func(l *Metadata) bool { return l.Keys >= n.Keys && l.Buckets >= n.Buckets && l.Objects >= n.Objects })
		}
		seen[n.Store] = true
		if good {
			seenGood[n.Store] = true
			laterGood = append(laterGood, n)
		}
	}
	return last
}

func (p *pruner) isUnreadable(r Run) bool {
	return slices.ContainsFunc(p.refs.unreadable, func(u UnreadableRun) bool { return u.Number == r.Number })
}

// markBroken sets Good to false for each run whose log of the volume has a segment that is missing
// or too short.
func (p *pruner) markBroken(id volume.ID, backups []Candidate) error {
	g, err := p.dir.Segments(id)
	if err != nil {
		return err
	}
	whole := map[volume.LogPrefix]bool{{}: true}
	for _, s := range g.all {
		size, err := p.size(s.file())
		if err != nil {
			return err
		}
		if whole[s.From] && size >= s.length() {
			whole[s.To] = true
		}
	}
	for _, u := range p.refs.uses[id] {
		for i := u.first; i <= u.last && !whole[u.log]; i++ {
			backups[i].Good = false
		}
	}
	return nil
}

// size returns the size of a file, or 0 if it does not exist.
func (p *pruner) size(file string) (int64, error) {
	info, err := p.dir.fs.Stat(p.dir.join(file))
	if errors.Is(err, os.ErrNotExist) {
		return 0, nil
	}
	return info.Size, err
}

// sweep counts the segments that can go, and calls remove for them and for the folders that become empty.
func (p *pruner) sweep(ctx context.Context, remove func(file string) error) error {
	if len(p.plan.Unreadable) > 0 {
		return nil
	}
	for _, id := range p.refs.volumes {
		g, err := p.dir.Segments(id)
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return err
		}
		garbage, err := p.garbage(ctx, id, g)
		if err != nil {
			return err
		}
		for _, s := range garbage {
			if err := p.free(s.file(), remove); err != nil {
				return err
			}
		}
		if len(garbage) == len(g.all) {
			_ = remove(volumeFolder(id)) // it stays if it holds other files
		}
	}
	return p.sweepMetadata(ctx, remove)
}

// free counts a file that can go, and calls remove for it.
func (p *pruner) free(file string, remove func(file string) error) error {
	size, err := p.size(file)
	if err != nil {
		return err
	}
	if err := remove(file); err != nil {
		return err
	}
	p.plan.Segments++
	p.plan.Bytes += size
	return nil
}

// sweepMetadata frees the files of metadata that no run needs, and damaged ones that have an intact twin.
func (p *pruner) sweepMetadata(ctx context.Context, remove func(file string) error) error {
	needed := map[string]bool{}
	for _, d := range p.plan.Runs {
		if d.Keep && d.Run.Metadata != nil {
			needed[d.Run.Metadata.Sum] = true
		}
	}
	for _, sum := range slices.Sorted(maps.Keys(p.metadata)) {
		garbage := p.metadata[sum]
		if needed[sum] {
			if len(garbage) == 1 {
				continue
			}
			intact, bad, err := p.dir.verifyMetadata(ctx, garbage)
			if err != nil {
				return err
			}
			garbage = slices.DeleteFunc(garbage, func(f metadataFile) bool { return intact == "" || bad[f] == nil })
		}
		for _, f := range garbage {
			if err := p.free(f.path(), remove); err != nil {
				return err
			}
		}
	}
	return nil
}

// garbage returns the segments of a volume that no kept run needs, and damaged ones that have an
// intact twin. It walks the chains backwards, since a needed segment needs those before it. So the
// ends of chains come first.
func (p *pruner) garbage(ctx context.Context, id volume.ID, g *Segments) (garbage []segment, err error) {
	needed := p.neededEnds(id, g)
	for _, s := range slices.Backward(g.all) {
		if !needed[s.To] {
			garbage = append(garbage, s)
			continue
		}
		needed[s.From] = true
		if twins := g.twins(s.Span); len(twins) > 1 && s == twins[0] {
			bad, err := p.replacedTwins(ctx, twins)
			if err != nil {
				return nil, err
			}
			garbage = append(garbage, bad...)
		}
	}
	return garbage, nil
}

// neededEnds returns the prefixes of a volume's log that must stay: those of the kept runs, and
// what a killed run has saved after the newest run.
func (p *pruner) neededEnds(id volume.ID, g *Segments) map[volume.LogPrefix]bool {
	needed, newest := map[volume.LogPrefix]bool{}, uint64(0)
	for _, u := range p.refs.uses[id] {
		if !slices.ContainsFunc(p.plan.Runs[u.first:u.last+1], func(d Decision) bool { return d.Keep }) {
			continue
		}
		needed[u.log] = true
		if !g.Has(u.log) {
			for _, span := range g.chain(u.log, u.revision) { // what precedes a gap can be salvaged
				needed[span.To] = true
			}
		}
	}
	if n := len(p.refs.runs); n > 0 {
		newest = p.refs.runs[n-1].Number
	}
	for _, s := range g.all {
		if s.run > newest {
			needed[s.To] = true
		}
	}
	return needed
}

// replacedTwins returns the damaged ones among twins, if one is intact.
func (p *pruner) replacedTwins(ctx context.Context, twins []segment) (bad []segment, err error) {
	for _, s := range twins {
		if _, err := p.dir.verifySegment(ctx, s, nil); errors.Is(err, ErrDamaged) {
			bad = append(bad, s)
		} else if err != nil {
			return nil, err
		}
	}
	if len(bad) == len(twins) {
		return nil, nil
	}
	return bad, nil
}
