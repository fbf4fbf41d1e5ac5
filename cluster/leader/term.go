package leader

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"weedd/cluster"
	"weedd/cluster/catalog"
	"weedd/cluster/placement"
	"weedd/cluster/topology"
	"weedd/volume"
	"weedd/volume/base/pace"
)

const (
	// minGrowBackoff is how long growth ahead of need waits between two attempts, so that a node
	// that fails to create volumes does not cause a storm of attempts. After volumes were
	// abandoned the pause doubles, up to maxGrowBackoff, and holds for requests, too.
	minGrowBackoff = time.Second
	maxGrowBackoff = 10 * time.Second
	// maxChangesPerCommand bounds the changes of one raft entry.
	maxChangesPerCommand = 1000
)

// term is one term of leadership. Its goroutines are the round loop, which plans and
// proposes what follows from observations and creates all volumes; the batcher, which
// proposes what copies ask for; and probes. run waits for all of them.
type term struct {
	opt       *Options
	ctx       context.Context
	log       *slog.Logger
	began     time.Time
	topo      *topology.Map
	ready     chan struct{}  // closed when everything decided before this term is in the catalog
	observed  cluster.Signal // an observation has changed
	batcher   batcher
	growQueue growQueue
	shortages shortages
	unknown   unknownHealth

	toConfirm decisionToConfirm
	cadence   cadence

	prober        prober
	adopter       adopter
	rebuilds      rebuildPacer
	keys          keyBlocks
	absences      absences
	floating      floatingMonitor
	lostDecisions lostDecisionMonitor
	unmark        unmarkRequests
	compactions   compactions
	conversions   conversionState
	space         spaceState
	roomMaker     roomMaker
	progress      progressTracker
	balancer      balancer
	primaries     primaryBalancer
	moves         moveTracker
	leftOvers     leftOverDrops
	volatile      volatileState
	restoreEnds   restoreEnds
	restores      restoreMonitor
	censuses      censusCache
	repairs       repairCounters
	s3Doubts      s3Doubts

	// Used by the round loop alone.
	agenda         *topology.Agenda
	grownAt        map[volume.Spec]time.Time // when volumes were last created ahead of need
	growBackoff    map[volume.Spec]backoff   // growth that was abandoned
	slotsFreedAt   time.Time                 // when a request last waited for slots
	newCollections collectionLimiter
	room           roomForecast

	// buffered, 1: a lock, held while volumes are created, a replication is decided or a collection is deleted
	growLock chan struct{}
}

// newTerm returns the state of a term that begins now. It starts nothing.
func newTerm(ctx context.Context, opt *Options) *term {
	now := time.Now()
	t := &term{
		opt: opt, ctx: ctx, log: opt.Logger, began: now,
		topo:        topology.New(topology.Settings{Warmup: opt.Warmup, Successor: opt.Successor}, now),
		ready:       make(chan struct{}),
		batcher:     batcher{ctx: ctx, log: opt.Log, queue: pace.NewWorklist[*queuedChange]()},
		growQueue:   growQueue{Worklist: pace.NewWorklist[*queuedGrow](), deletions: map[string]int{}},
		shortages:   shortages{places: map[place]shortage{}},
		rebuilds:    rebuildPacer{log: opt.Log, backoffs: map[volume.ID]backoff{}},
		absences:    absences{lastAliveAt: map[volume.NodeID]time.Time{}},
		unmark:      unmarkRequests{sentAt: map[volume.ID]map[volume.NodeID]time.Time{}},
		compactions: compactions{log: opt.Logger, runs: map[volume.ID]*compaction{}},
		conversions: conversionState{backoffs: map[volume.ID]backoff{}},
		roomMaker:   roomMaker{askedAt: map[volume.NodeID]time.Time{}},
		moves:       moveTracker{whyOff: opt.WhyBalancePaused},
		grownAt:     map[volume.Spec]time.Time{},
		growBackoff: map[volume.Spec]backoff{},
		growLock:    make(chan struct{}, 1),
	}
	t.agenda = topology.NewAgenda(t.topo, opt.Placement)
	t.keys = keyBlocks{log: opt.Log, now: t.opt.Now}
	t.prober = prober{opt: opt, ctx: ctx, topo: t.topo, observed: &t.observed, probing: map[volume.NodeID]chan struct{}{}}
	t.adopter = adopter{opt: opt, ctx: ctx, log: t.log, topo: t.topo, rebuilds: &t.rebuilds,
		foreignSeenAt: map[volume.ID]time.Time{}, shardsMissingSince: map[volume.ID]time.Time{}}
	return t
}

// run leads until the term's context ends, and then waits for the term's other goroutines. That wait is not
// deferred on purpose: those goroutines go on during a panic, so a deferred wait would never end, and a broken
// leader would stay in office.
func (t *term) run() {
	var wg sync.WaitGroup
	if t.commitBarrier() {
		t.begin()
		wg.Go(t.batcher.run)
		t.runRounds()
	}
	t.prober.awaitProbes()
	wg.Wait()
}

// begin gives the topology what is known of the nodes, and lets requests in.
func (t *term) begin() {
	members, _ := t.opt.Gossip.Watch()
	t.topo.SetMembers(members) // requests for volumes wait for the reports of these nodes
	cat, _ := t.opt.Log.Catalog()
	t.topo.RecallAddresses(cat, t.opt.Remembered)
	t.topo.ExpectForeign(t.opt.Foreign())
	t.noteClock()
	close(t.ready)
}

// commitBarrier commits an empty command, and with it everything that older terms left in the
// log. Without it, orders to drop copies could come from an outdated catalog.
func (t *term) commitBarrier() bool {
	for {
		_, err := t.opt.Log.Propose(t.ctx, catalog.Command{Change: &catalog.Batch{}})
		if err == nil {
			return true
		}
		t.log.Debug("the term cannot begin yet", "err", err)
		if !pace.Sleep(t.ctx, minRoundDelay) {
			return false
		}
	}
}

// runRounds runs a round whenever the catalog, gossip or a report has changed, or the cadence calls
// for one, until the term ends. Before each round it updates the topology and probes silent nodes.
func (t *term) runRounds() {
	t.cadence.begin(time.Now())
	for t.ctx.Err() == nil {
		cat, catalogChanged := t.opt.Log.Catalog()
		members, gossipChanged := t.opt.Gossip.Watch()
		observed := t.observed.Wait() // does not block; taken first, so that a report during the round is not missed
		t.topo.SetMembers(members)
		t.absences.noteAlive(members, time.Now())
		t.floating.update(members, time.Now())
		t.noteClock()
		t.prober.probeSilent(cat)
		t.runRound(cat)
		due := t.cadence.nextRound(len(cat.Volumes()), t.agenda.SteadyUntil())
		t.awaitRound(due, catalogChanged, gossipChanged, observed)
		// These members were alive during the whole wait, because any change in gossip would have ended it.
		t.absences.noteAlive(members, time.Now())
	}
}

// awaitRound waits until the next round should begin, or the term ends. That is at the time due, or a short
// delay after one of the signals, so that changes which come together are decided together. A minor change of
// a volume, such as its growth, only brings the round forward to roundInterval after the last one.
func (t *term) awaitRound(due time.Time, catalogChanged, gossipChanged, observed <-chan struct{}) {
	timer := time.NewTimer(max(time.Until(due), t.cadence.roundDelay()))
	defer timer.Stop()
	volumeChanged := t.agenda.Changed()
	for {
		select {
		case <-t.ctx.Done():
			return
		case <-timer.C:
			return
		case <-volumeChanged:
			volumeChanged = nil // only the first change counts, or a stream of them could put the round off for ever
			t.cadence.changedAt = time.Now()
			timer.Reset(max(time.Until(t.cadence.roundAt.Add(roundInterval)), t.cadence.roundDelay()))
			continue
		case <-catalogChanged:
		case <-gossipChanged:
		case <-observed:
		case <-t.growQueue.Added():
		}
		t.cadence.changedAt = time.Now()
		timer.Reset(t.cadence.roundDelay())
		select {
		case <-t.ctx.Done():
		case <-timer.C:
		}
		return
	}
}

// runRound is one pass of the leader's planning. In this order, it proposes the steps that reconcile volumes with
// their entries, begins adoptions of SeaweedFS's volumes, creates the volumes that requests wait for, and creates
// volumes ahead of need. Its view has only the volumes that need attention. Some rounds are also surveys, which look
// at all volumes and begin compactions, conversions and moves.
func (t *term) runRound(cat *catalog.Catalog) {
	now := time.Now()
	view := t.agenda.View(cat, now)
	t.cadence.noteNodes(view.Nodes, len(cat.Volumes()), now)
	if t.room.noteDisks(view.Nodes, now) { // a disk has become full, and a survey finds out whether room is coming
		t.cadence.requestSurvey()
	}
	isSurvey := t.cadence.beginRound(len(cat.Volumes()), now)
	steps := t.rebuilds.deferNewCopies(placement.Reconcile(view, t.currentSettings()), cat, now)
	// These monitors feed weedd status. They run before the steps, which remove the copies that have failed.
	t.progress.noteFailedCopies(view)
	t.lostDecisions.update(view, now)
	t.restores.update(view, now)
	t.cadence.planDuration = time.Since(now)
	refresh := func() { // after each decision, so that the next is planned on its result
		cat, _ = t.opt.Log.Catalog()
		view = t.agenda.View(cat, now)
	}
	growRequests := t.growQueue.takeWaiting()
	if len(steps) > 0 {
		t.noteAbandonedVolumes(steps, cat, now)
		t.conversions.noteOutcomes(steps, now)
		t.proposeSteps(steps)
		refresh()
	}
	if !awaitsTakeover(cat, view) { // a new cluster adopts nothing next to the volumes of a lost one
		if started := t.adopter.startAdoptions(view, now); started {
			refresh()
		}
	}
	for _, waiter := range growRequests {
		ids, err := t.serveGrow(view, waiter.req)
		waiter.done <- growResult{ids, err}
		if len(ids) > 0 {
			refresh()
		}
	}
	if isSurvey {
		mayMove := len(steps) == 0 // balancing waits for all other work
		t.runSurvey(t.agenda.WholeView(cat, now), mayMove, now)
	}
	t.progress.update(view, t.currentSettings(), cat.Drains(), now)
	t.leftOvers.update(view, t.opt.Placement)
	mayGrowMore := t.growAhead(cat, view, now)
	if mayGrowMore || !t.agenda.SteadyUntil().After(now) {
		t.cadence.changedAt = now // keeps the rounds frequent, as after a change
	}
}

// currentSettings returns Options.Placement with what may change while the master runs.
func (t *term) currentSettings() placement.Settings {
	settings, code := t.opt.Placement.WithDefaults(), t.opt.Coding()
	settings.NewTimeout = t.opt.OwnDisks.Stretch(settings.NewTimeout)
	settings.IntoShards, settings.Collections = code.IdleAfter > 0, code.Collections
	return settings
}

// runSurvey does the part of a round that needs all volumes, which view has. It renews the forecasts of space, and
// begins compactions, conversions and, if mayMove is set, moves. It asks for the next survey soon while such work is
// under way.
func (t *term) runSurvey(view placement.View, mayMove bool, now time.Time) {
	t.surveySpace(view, now)
	t.surveyRoom(view, now)
	t.scheduleCompactions(view, now)
	t.startConversions(view, now)
	// Moves wait while shards are being made for room. Shards free more, and a moving volume cannot go into shards.
	if mayMove && !t.roomMaker.current().Codes {
		t.startMoves(view, now)
	}
	t.trackMoves(view, now)
	balance := t.moves.status()
	paused := balance.Rests != ""
	moving := balance.Work.Copies > 0 && (!paused || balance.Moves[0].UnderWay) // running moves are listed first
	if moving || t.moves.isManual() || t.primaries.isBusy(now) || t.compactions.isBusy() || t.conversions.isBusy() {
		t.cadence.requestSurvey()
	}
}

// requestSurvey has all volumes examined soon, for an operator who waits.
func (t *term) requestSurvey() {
	t.cadence.requestSurvey()
	t.observed.Raise()
}
