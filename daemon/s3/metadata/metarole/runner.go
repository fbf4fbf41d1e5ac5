package metarole

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"weedd/cluster"
	"weedd/cluster/consensus"
	"weedd/daemon/s3/metadata/metadb"
	"weedd/daemon/s3/metadata/metagroup"
	"weedd/volume/base/pace"
)

// A member that has failed is reopened after a pause, which doubles from minReopenPause to maxReopenPause. It starts
// from minReopenPause again if the member has run for longer than maxReopenPause.
const (
	minReopenPause = time.Second
	maxReopenPause = time.Minute
)

// runner keeps this master's member of one founding open.
type runner struct {
	role     *Role
	founding metagroup.Founding
	buckets  surveyor

	trash       trashMonitor
	member      atomic.Pointer[metagroup.Member]  // nil while it is closed
	failure     atomic.Pointer[string]            // why it is closed
	remains     atomic.Pointer[consensus.Remains] // of its damaged directory; nil if not known
	lossPending atomic.Bool                       // a loss may not be recorded yet
	stop        func()                            // closes the member, and waits for that

	// comparisonExpired is closed once the leader has changed since compareTerms last compared the member's log with
	// the leader's. It is nil before the first comparison.
	comparisonExpired atomic.Pointer[<-chan struct{}]
}

func (r *runner) start(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	r.stop = func() { cancel(); wg.Wait() }
	wg.Go(func() { r.run(ctx) })
}

// run keeps the member open until ctx ends. After a failure it opens it again, after a pause that grows.
func (r *runner) run(ctx context.Context) {
	for pause := minReopenPause; ctx.Err() == nil; pause = pace.NextPause(pause, minReopenPause, maxReopenPause) {
		began := time.Now()
		err := r.runMember(ctx)
		if ctx.Err() != nil {
			return
		}
		if time.Since(began) > maxReopenPause {
			pause = minReopenPause
		}
		if last := r.failure.Swap(new(err.Error())); last == nil || *last != err.Error() {
			r.role.opts.Log.Error("this master's metadata of S3 has stopped, and will be reopened", "err", err, "in", pause)
		}
		await(ctx, pause, nil, nil)
	}
}

// runMember opens the member, bootstraps it if this process has founded the store, and announces it by
// gossip. It then runs the member's background work, until the member fails or ctx ends, and closes it.
func (r *runner) runMember(ctx context.Context) error {
	if err := r.role.dirs.create(dirOf(r.founding)); err != nil {
		return err
	}
	if err := r.role.dirs.noteFork(dirOf(r.founding)); err != nil {
		return err
	}
	r.lossPending.Store(true)
	m, err := r.role.openMember(r.founding, r.findRemains)
	if err != nil {
		return err
	}
	defer r.close(m)
	group := m.Group()
	if r.role.founder.mayBootstrap(r.founding.Store) {
		if err := group.Bootstrap([]consensus.Member{{RaftID: group.RaftID(), Addr: r.role.opts.Port.Addr().String(), Voter: true}}); err != nil {
			return err
		}
	}
	r.role.opts.Gossip.SetSelf(func(n *cluster.Node) { n.MetadataID, n.Founding = group.RaftID(), r.founding.Number })
	r.failure.Store(nil)
	r.member.Store(m)
	r.role.changed.Raise()

	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	wg.Go(func() { m.Lead(ctx, r.role.termOf(r.founding, m)) })
	wg.Go(func() { r.role.scrubber.run(ctx, m.DB()) })
	wg.Go(func() { r.renewCheckpoints(ctx, m) })
	wg.Go(r.beginSuggestion)
	wg.Go(func() { r.compareTerms(ctx, group) })
	wg.Go(func() {
		r.role.losses.run(ctx, r.founding.Store)
		if ctx.Err() == nil {
			r.lossPending.Store(false)
			r.setOthersAside(ctx, group)
		}
	})
	await(ctx, noLimit, m.Failed(), nil)
	return m.Err()
}

// findRemains is called when the member's files are damaged. It notes how much weedd recover could
// keep of them, so that the status can advise where to run that.
func (r *runner) findRemains() {
	remains, err := metadb.FindRemains(r.role.dirs.memberDir(dirOf(r.founding)))
	if err == nil {
		r.remains.Store(&remains.Remains)
	}
}

func (r *runner) close(m *metagroup.Member) {
	r.member.Store(nil)
	r.role.changed.Raise()
	if err := m.Close(); err != nil {
		r.role.opts.Log.Warn("this master's metadata of S3 was not closed in order", "err", err)
	}
}

// setOthersAside sets the directories of other foundings aside, once this member votes in an open
// store. Until then weedd recover may need them.
func (r *runner) setOthersAside(ctx context.Context, group *consensus.Group) {
	found, err := r.role.dirs.list()
	others := slices.DeleteFunc(found, func(d dir) bool { return d == dirOf(r.founding) })
	if err != nil || len(others) == 0 {
		return
	}
	for !r.votesInOpenStore(group) {
		await(ctx, checkInterval, nil, nil)
		if ctx.Err() != nil {
			return
		}
	}
	for _, d := range others {
		switch aside, err := r.role.dirs.setAside(d); {
		case err != nil:
			r.role.opts.Log.Warn("metadata of S3 that is no longer in use could not be set aside", "err", err)
		case d.founding > r.founding.Number && d.suffix == "":
			r.role.opts.Log.Warn("metadata of S3 that the masters do not know was set aside; it may be newer than the one in use", "aside", aside)
		default:
			r.role.opts.Log.Info("metadata of S3 that is no longer in use was set aside, and may be deleted", "aside", aside)
		}
	}
}

func (r *runner) votesInOpenStore(group *consensus.Group) bool {
	cat, _ := r.role.opts.Catalog.Catalog()
	return cat.Metadata().IsOpen() && isVoter(group)
}

func isVoter(group *consensus.Group) bool {
	return slices.ContainsFunc(group.Members(), func(m consensus.Member) bool { return m.Voter && m.RaftID == group.RaftID() })
}

// report describes this master's member for a master that asks. It first waits until the member has
// applied req.Await, but at most for maxLag.
func (r *runner) report(ctx context.Context, req reportRequest) (rep report) {
	m := r.member.Load()
	if m == nil {
		if why := r.failure.Load(); why != nil {
			rep.Error = *why
		}
		return rep
	}
	group := m.Group()
	if m.DB().Index() < req.Await {
		ctx, cancel := context.WithTimeout(ctx, maxLag)
		defer cancel()
		_ = group.AwaitApplied(ctx, req.Await) // the report's Applied shows whether it has
	}
	rep = report{Founding: r.founding.Number, RaftID: group.RaftID(), Leads: group.Leading(), Follows: group.HeardLeaderWithin(maxLag), Compared: r.hasCompared(),
		Logged: group.LastPosition(), Applied: m.DB().Index(), Size: m.DB().SizeWithLog(), Full: m.NearlyFull(), Damage: r.role.scrubber.found()}
	if rep.Leads {
		rep.Contents, rep.Targets = readContents(m.DB(), &r.buckets, &r.trash, r.role.opts)
	}
	if rep.Leads && req.Terms {
		rep.Terms = group.Terms()
	}
	if r.lossPending.Load() {
		rep.Follows = false // the metadata must not seem whole before the loss shows
	}
	if err := group.StateError(); err != nil {
		rep.Error, rep.Remains = err.Error(), r.remains.Load()
	}
	for _, mem := range group.Members() {
		if mem.Voter {
			rep.Voters = append(rep.Voters, voter{mem.RaftID, mem.Addr})
		}
	}
	// After a start, a voter may have all its metadata in the log until a leader has it applied.
	rep.HasMetadata = rep.Applied > 0 || isVoter(group)
	return rep
}
