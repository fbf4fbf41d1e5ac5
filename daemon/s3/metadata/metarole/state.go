package metarole

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"

	"weedd/cluster"
	"weedd/cluster/catalog"
	"weedd/daemon/s3/data/seal"
	"weedd/volume"
)

// State asks the masters for their part in the metadata. It needs no leader of either group. It makes
// no call while S3 is not in use, and takes some seconds if a master does not answer.
func (r *Role) State(ctx context.Context) cluster.NamesState {
	s, _ := r.state(ctx)
	return s
}

// state asks the masters and returns the state of the metadata. It also reports whether only an operator
// can end what it waits for. That does not hold for a master that is down, since it may be restarting.
func (r *Role) state(ctx context.Context) (_ cluster.NamesState, needsOperator bool) {
	if r.isOff() {
		return cluster.NamesState{Phase: cluster.NamesOff}, false
	}
	cat, _ := r.opts.Catalog.Catalog()
	nodes, _ := r.opts.Gossip.Watch()
	have, masters := cat.Metadata(), r.opts.Catalog.Masters()
	reports := r.peers.reports(ctx, masters)
	lead, _ := leaderOf(have, reports)
	if slices.ContainsFunc(reports, func(r report) bool { return r.runs(have) && r.Follows && r.Applied < lead.Applied }) {
		reports = r.peers.ask(ctx, masters, reportRequest{Await: lead.Applied}) // under load, every follower is a little behind
	}
	s := describe(have, reports, lead.Applied)
	s.Leftovers = r.leftovers.in(cat)
	_, mastersLed := r.opts.Catalog.Leader()
	switch {
	case !r.caughtUp.Load() && (r.opts.Config.HasS3() || have.Founding != 0): // otherwise Run does not try yet
		s.Phase, s.WaitsFor = cluster.NamesUnknown, errStarting.Error()
	case isOvertaken(cat, nodes):
		s.Phase, s.WaitsFor = cluster.NamesUnknown, errOvertaken.Error()
	case !have.Opened:
		obstacle := cmp.Or(foundingWaitsFor(cat, masters, nodes), strandedMetadata(have, reports))
		s.WaitsFor = cmp.Or(obstacle, s.WaitsFor)
		needsOperator = obstacle != "" && allRun(masters)
	case s.Leader == "" && !mastersLed: // recovering the metadata alone would not help
		s.WaitsFor = "neither the cluster nor the metadata has a leader: a majority of the masters must run"
	case s.Leader == "":
		s.Remedy = remedyOf(have, reports)
	}
	return s, needsOperator || s.Phase == cluster.NamesLost
}

func allRun(masters []cluster.Node) bool {
	return len(masters) > 0 && !slices.ContainsFunc(masters, func(n cluster.Node) bool { return !n.Alive || n.Stopping })
}

// describe turns the masters' reports into the state of the metadata. It matches each master with a
// voter, as the leader or else the most advanced member knows them, and lists the voters that are left
// over too. A follower counts as current if it has applied currentIndex.
func describe(have catalog.Metadata, reports []report, currentIndex uint64) cluster.NamesState {
	s := cluster.NamesState{Store: have.Store, Founding: have.Founding}
	best := mostAdvanced(have, reports)
	lead, led := leaderOf(have, reports)
	voters := best.Voters
	if led {
		s.Leader, s.Contents, s.Targets, voters = lead.node.ID, lead.Contents, lead.Targets, lead.Voters
	}
	var applied uint64
	for _, r := range reports {
		if r.runs(have) {
			applied = max(applied, r.Applied)
		}
	}
	for _, r := range reports {
		m := cluster.NamesMember{ID: r.node.ID, Address: r.node.MasterHTTP, S3: r.node.S3HTTP, Alive: r.answered, Error: r.Error, AuditTrouble: r.AuditTrouble, Damage: r.Damage}
		if keys := slices.Concat(r.Keys, r.UnsavedKeys); len(keys) > 0 {
			m.Keys = &cluster.EncryptionKeys{IDs: seal.Texts(keys), Unsaved: seal.Texts(r.UnsavedKeys)}
		}
		m.KeyFileTrouble, m.FailingIssuer = r.KeyFileTrouble, r.failingIssuer()
		m.SetsTrash, m.TrashSeconds = r.SetsTrash, r.TrashSeconds
		m.LogTerm, m.LogIndex = r.Logged.Term, r.Logged.Index
		id := metadataID(r.node, have.Founding)
		if r.runs(have) {
			id = r.RaftID
			m.HasNames, m.Applied, m.Size, m.Full = r.HasMetadata, r.Applied, r.Size, r.Full
			m.Lag = applied - r.Applied
			m.Current = led && r.Follows && r.Applied >= currentIndex
		}
		i := slices.IndexFunc(voters, func(v voter) bool { return v.RaftID == id })
		if i < 0 && (id == "" || !r.answered) { // what is remembered of it may be out of date
			i = slices.IndexFunc(voters, func(v voter) bool { return v.Addr == r.node.Internal })
		}
		if i >= 0 {
			m.Voter = true
			voters = slices.Concat(voters[:i], voters[i+1:])
		}
		s.Members = append(s.Members, m)
	}
	for _, v := range voters { // they count for the majority until the leader has removed them
		s.Members = append(s.Members, cluster.NamesMember{Address: v.Addr, Voter: true, Error: "its master was removed, or has lost its metadata"})
	}
	slices.SortFunc(s.Members, func(a, b cluster.NamesMember) int { return cmp.Compare(a.Address, b.Address) })
	s.Phase, s.WaitsFor = phaseOf(have, reports, led)
	return s
}

// phaseOf returns the phase, and why the metadata is not served.
func phaseOf(have catalog.Metadata, reports []report, led bool) (cluster.NamesPhase, string) {
	mayHaveMetadata := func(r report) bool { return !r.runs(have) || r.HasMetadata }
	mayHaveMetadataAtHand := func(r report) bool { return r.answered && mayHaveMetadata(r) }
	switch {
	case have.Store == "":
		return cluster.NamesWaiting, "the leader is about to create the metadata"
	case !have.Opened:
		return cluster.NamesFounding, "the new metadata is ready once all masters have a copy"
	case len(reports) > 0 && !slices.ContainsFunc(reports, mayHaveMetadata):
		return cluster.NamesLost, lostAdvice(reports)
	case !led && len(reports) > 0 && !slices.ContainsFunc(reports, mayHaveMetadataAtHand):
		return cluster.NamesOpen, "the metadata has no leader, and no running master has it; start the masters that are down; " +
			"if those are permanently lost, " + lostAdvice(reports)
	case !led:
		return cluster.NamesOpen, "the metadata has no leader; a majority of the masters that keep it must run; " + recoverAdvice(bestToRecover(have, reports))
	case !have.IsOpen():
		return cluster.NamesRecovering, "the metadata is ready once its recovery is recorded"
	}
	return cluster.NamesOpen, ""
}

// remedyOf returns the recovery that phaseOf advises for opened metadata without a leader; nil if it names no master
// although one may have the metadata.
func remedyOf(have catalog.Metadata, reports []report) *cluster.Remedy {
	if best := bestToRecover(have, reports); best.answered {
		return &cluster.Remedy{Kind: cluster.RecoverMetadata, On: best.node.ID}
	}
	if slices.ContainsFunc(reports, func(r report) bool { return r.answered && (!r.runs(have) || r.HasMetadata) }) {
		return nil
	}
	if best, found := bestRemains(reports); found {
		return &cluster.Remedy{Kind: cluster.RecoverMetadata, On: best.node.ID}
	}
	return &cluster.Remedy{Kind: cluster.EmptyMetadata}
}

// bestToRecover is mostAdvanced, unless that master has applied nothing while another has metadata that it has stopped
// keeping. The founder is such a master after a rollback, and weedd recover would refuse it.
func bestToRecover(have catalog.Metadata, reports []report) report {
	best := mostAdvanced(have, reports)
	if stopped, found := bestRemains(reports); found && best.answered && best.Applied == 0 && stopped.kept() > 0 {
		return stopped
	}
	return best
}

// bestRemains returns the report of the master to recover when none has intact metadata.
func bestRemains(reports []report) (best report, found bool) {
	for _, r := range reports {
		if r.HalfRecovered {
			return r, true
		}
		if r.mayRecover() && (best.Error == "" || r.kept() > best.kept()) {
			best = r
		}
	}
	return best, best.Error != ""
}

// lostAdvice says what to do when no master has intact metadata.
func lostAdvice(reports []report) string {
	switch best, found := bestRemains(reports); {
	case best.HalfRecovered:
		return "a recovery of the metadata was interrupted; to finish it, stop " + best.node.MasterHTTP + ", and run weedd recover --names --yes there"
	case found:
		return "no master has intact metadata; to continue with what can be read, stop " + best.node.MasterHTTP + ", and run weedd recover --names --yes there; " +
			"without --yes it only says how much it would drop"
	}
	return "no master has the metadata any more; to start again without it, stop one master, run weedd recover --names --empty-names --yes there, " +
		"start it, and then restore a backup"
}

func recoverAdvice(best report) string {
	if best.node.MasterHTTP == "" {
		return "if a majority has permanently lost it, stop a master that has it, and run weedd recover --names --yes there"
	}
	return "if a majority has permanently lost it, stop " + best.node.MasterHTTP + ", and run weedd recover --names --yes there"
}

// mostAdvanced returns the report of the master with the newest metadata; the zero report if none has any.
func mostAdvanced(have catalog.Metadata, reports []report) (best report) {
	for _, r := range reports {
		if r.hasMetadata(have) && (!best.answered || r.Logged.After(best.Logged)) {
			best = r
		}
	}
	return best
}

// CheckRemoval returns an error unless the metadata can do without a master that is down. It can
// while the other masters have a majority. Otherwise that master may be needed for a majority, or be the
// only one that has the metadata.
func (r *Role) CheckRemoval(ctx context.Context, master string) error {
	cat, _ := r.opts.Catalog.Catalog()
	have := cat.Metadata()
	if !have.Opened {
		return nil
	}
	reports := r.peers.reports(ctx, r.opts.Catalog.Masters())
	if haveMajority(have, reports) {
		return nil
	}
	advice := recoverAdvice(mostAdvanced(have, reports))
	if !slices.ContainsFunc(reports, func(r report) bool { return r.hasMetadata(have) }) {
		advice = "if it is permanently lost, see --empty-names in weedd recover --help"
	}
	return fmt.Errorf("%w: the metadata of S3 has no majority without master %s; start it; %s", volume.ErrBadRequest, master, advice)
}

// leftovers finds the collections of earlier stores, once for each state of the catalog.
type leftovers struct {
	mu    sync.Mutex
	cat   *catalog.Catalog
	names []string
}

func (l *leftovers) in(cat *catalog.Catalog) []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	if cat != l.cat {
		l.cat = cat
		l.names = slices.DeleteFunc(cat.Collections(), func(name string) bool { return !volume.IsReserved(name) || cat.Metadata().HasCollection(name) })
	}
	return l.names
}
