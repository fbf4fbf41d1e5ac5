package leader

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"weedd/cluster"
	"weedd/cluster/catalog"
	"weedd/cluster/placement"
	"weedd/cluster/topology"
	"weedd/volume"
)

const (
	// tick is how often a round begins without a signal, to notice who has been silent for
	// too long. Everything else raises a signal.
	tick = 250 * time.Millisecond
	// gather is how long a round waits for more signals: what happens together
	// is decided together.
	gather = 5 * time.Millisecond
	// gatherMost bounds that wait when planning takes long, see rounds.
	gatherMost = 250 * time.Millisecond
	// probeTime bounds a probe. A refusal comes at once. A node that does not answer in
	// this time has missed the probe.
	probeTime = 500 * time.Millisecond
	// growPause is how long growth ahead of need waits between two attempts, so that a node
	// that fails to create volumes does not cause a storm of attempts. After volumes were
	// abandoned the pause doubles, up to growPauseMost, and holds for requests, too.
	growPause     = time.Second
	growPauseMost = 10 * time.Second
	// joinPause is the same for rebuilding copies of one volume: the first pause,
	// which doubles from one attempt to the next, up to joinPauseMost.
	joinPause     = 5 * time.Second
	joinPauseMost = 10 * time.Minute
	// perCommand bounds the changes of one raft entry.
	perCommand = 1000
)

// term is one term of leadership. Its goroutines are the round loop, which plans and
// proposes what follows from observations and creates all volumes; the batcher, which
// proposes what copies ask for; and probes. run waits for all of them.
type term struct {
	opt   *Options
	ctx   context.Context
	log   *slog.Logger
	began time.Time
	topo  *topology.Map
	ready chan struct{}  // closed when everything decided before this term is in the catalog
	moved cluster.Signal // an observation has changed
	asked batcher
	wants wants

	decided decision

	absences    absences
	undone      undone
	unmark      unmark
	compactions compactions
	codings     codings
	progress    progress
	balance     balance
	leads       leads
	moves       moves
	leftOvers   leftOvers
	memory      memory
	numbers     atomic.Pointer[numbers] // nil until they are counted for the first time
	repairs     repairs

	// Used by the round loop alone.
	nextProbe time.Time
	planning  time.Duration // what the last plan took
	grown     map[volume.Spec]time.Time
	failed    map[volume.Spec]attempt // growth that was abandoned
	seen      map[volume.ID]time.Time // when foreign volumes were first seen
	lacking   map[volume.ID]time.Time // since when shards of foreign volumes are missing
	vacated   time.Time               // when a request last waited for slots
	newcomers newcomers
	probes    sync.WaitGroup

	replicating chan struct{} // buffered, 1: a lock, held while volumes are created, a replication is decided or a collection is deleted

	mu      sync.Mutex
	probing map[volume.NodeID]chan struct{} // closed when the probe has ended
	joined  map[volume.ID]attempt           // set by the round loop alone
	kept    map[volume.ID]string            // foreign volumes that are not adopted, and why
}

func newTerm(ctx context.Context, opt *Options) *term {
	now := time.Now()
	return &term{
		opt: opt, ctx: ctx, log: opt.Logger, began: now,
		topo:   topology.New(topology.Settings{Warmup: opt.Warmup}, now),
		ready:  make(chan struct{}),
		asked:  batcher{wake: make(chan struct{}, 1)},
		wants:  wants{wake: make(chan struct{}, 1), deleted: map[string]int{}},
		grown:  map[volume.Spec]time.Time{},
		failed: map[volume.Spec]attempt{},
		joined: map[volume.ID]attempt{},
		seen:   map[volume.ID]time.Time{},

		lacking: map[volume.ID]time.Time{},
		kept:    map[volume.ID]string{},

		absences:    absences{seen: map[volume.NodeID]time.Time{}},
		unmark:      unmark{ids: map[volume.ID]map[volume.NodeID]time.Time{}},
		compactions: compactions{runs: map[volume.ID]*compaction{}},
		codings:     codings{tried: map[volume.ID]attempt{}},
		probing:     map[volume.NodeID]chan struct{}{},
		replicating: make(chan struct{}, 1),
	}
}

// run leads until the term's context ends. It waits for the other goroutines without defer.
// They go on during a panic, so a deferred wait would keep a broken leader in office.
func (t *term) run() {
	var wg sync.WaitGroup
	if t.barrier() {
		t.begin()
		wg.Go(t.proposeAsked)
		wg.Go(t.countOn)
		t.rounds()
	}
	t.endProbes()
	wg.Wait()
}

// begin gives the topology what is known of the nodes, and lets requests in.
func (t *term) begin() {
	members, _ := t.opt.Gossip.Watch()
	t.topo.Members(members) // requests for volumes wait for the reports of these nodes
	if t.opt.Seen != nil {
		cat, _ := t.opt.Log.Catalog()
		t.topo.Recall(cat, t.opt.Seen)
	}
	if t.opt.Foreign != nil {
		t.topo.Expect(t.opt.Foreign())
	}
	t.noteClock()
	close(t.ready)
}

// barrier commits an empty command, and with it everything that older terms left in the
// log. Without it, orders to drop copies could come from an outdated catalog.
func (t *term) barrier() bool {
	for {
		_, err := t.opt.Log.Propose(t.ctx, catalog.Command{Change: &catalog.Batch{}})
		if err == nil {
			return true
		}
		t.log.Debug("the term cannot begin yet", "err", err)
		select {
		case <-t.ctx.Done():
			return false
		case <-time.After(gather):
		}
	}
}

// rounds runs a round whenever something has changed.
func (t *term) rounds() {
	ticker := time.NewTicker(tick)
	defer ticker.Stop()
	for {
		cat, catalogChanged := t.opt.Log.Catalog()
		members, gossipChanged := t.opt.Gossip.Watch()
		moved := t.moved.Wait()
		t.topo.Members(members)
		t.absences.note(members, time.Now())
		t.noteClock()
		t.probeSilent(cat)
		t.round(cat)
		select {
		case <-t.ctx.Done():
			return
		case <-catalogChanged:
		case <-gossipChanged:
		case <-moved:
		case <-t.wants.wake:
		case <-ticker.C:
		}
		select {
		case <-t.ctx.Done():
			return
		case <-time.After(min(max(gather, 4*t.planning), gatherMost)): // so that planning takes a fifth of one core at most
		}
	}
}

// round settles what is wrong, creates the volumes that somebody waits for, and then those
// that will be needed.
func (t *term) round(cat *catalog.Catalog) {
	now := time.Now()
	view := t.topo.View(cat, now)
	steps := t.due(placement.Reconcile(view, t.opt.Placement), cat, now)
	t.progress.noteFailed(view)
	t.undone.look(view, now)
	t.planning = time.Since(now)
	wants := t.wants.take()
	if len(steps) > 0 {
		t.noteGivenUp(steps, cat, now)
		t.codings.gaveUp(steps, now)
		t.takeSteps(steps)
		cat, _ = t.opt.Log.Catalog()
		view = t.topo.View(cat, now)
	}
	if !held(cat, view) && t.adopt(view, now) {
		cat, _ = t.opt.Log.Catalog()
		view = t.topo.View(cat, now)
	}
	for _, w := range wants {
		made, err := t.serveWant(view, w.req)
		w.done <- madeVolumes{made, err}
		if len(made) > 0 {
			cat, _ = t.opt.Log.Catalog()
			view = t.topo.View(cat, now)
		}
	}
	t.compact(view, now)
	t.code(view, now)
	if len(steps) == 0 {
		t.balanceNow(view, now)
	}
	t.progress.look(view, t.opt.Placement, cat.Drains(), now)
	t.lookAtMoves(view, now)
	t.leftOvers.look(view, t.opt.Placement)
	t.growAhead(cat, view, now)
}

// growAhead creates the volumes that will be needed. It reads the catalog again, because
// volumes created with an outdated replication would keep it.
func (t *term) growAhead(cat *catalog.Catalog, view placement.View, now time.Time) {
	if now.Sub(t.vacated) < slotsKept {
		return
	}
	t.replicating <- struct{}{}
	defer func() { <-t.replicating }()
	if newer, _ := t.opt.Log.Catalog(); newer != cat {
		view = t.topo.View(newer, now)
	}
	for _, req := range placement.PlanGrowth(view, t.opt.Placement) {
		if now.Sub(t.grown[req.Spec]) < growPause || t.growthRests(req.Spec, now) != nil {
			continue
		}
		t.grown[req.Spec] = now
		if _, err := t.make(view, req, req.Count, placement.PlaceVolumes); err != nil {
			t.log.Debug("cannot create volumes ahead of need", "collection", req.Spec.Collection, "placement", req.Spec.Placement, "err", err)
		}
		return // the next one with the load of this one counted
	}
}

// attempt records the last try of something that did not last, such as a rebuilt copy or
// new volumes that were abandoned, and how long the next try has to wait.
type attempt struct {
	last  time.Time
	pause time.Duration
	why   string
}

// next returns the attempt that follows a at the time now. The pause doubles, within the
// two bounds.
func (a attempt) next(now time.Time, least, most time.Duration, why string) attempt {
	return attempt{now, min(max(2*a.pause, least), most), why}
}

// over reports whether a is so long ago that a new failure counts as a new problem.
func (a attempt) over(now time.Time) bool { return now.Sub(a.last) > 2*a.pause }

// noteGivenUp notes the specs of new volumes that steps abandon. More of them would
// probably fail as well if they were created immediately.
func (t *term) noteGivenUp(steps []placement.Step, cat *catalog.Catalog, now time.Time) {
	maps.DeleteFunc(t.failed, func(_ volume.Spec, a attempt) bool { return a.over(now) })
	for _, s := range steps {
		e, ok := cat.Volume(s.Volume)
		if !ok || !s.Delete() || e.State != volume.StateNew {
			continue
		}
		if a := t.failed[e.Spec]; a.last != now {
			t.failed[e.Spec] = a.next(now, growPause, growPauseMost, s.Reason)
		}
	}
}

var errRests = fmt.Errorf("grow volumes: %w: new volumes were just abandoned", volume.ErrUnavailable)

// growthRests is nil unless new volumes of spec were abandoned just now.
func (t *term) growthRests(spec volume.Spec, now time.Time) error {
	if a := t.failed[spec]; now.Sub(a.last) < a.pause {
		return fmt.Errorf("%w: %s", errRests, a.why)
	}
	return nil
}

// due leaves out new copies that have to wait. A volume waits for some time after its last
// new copy, or copies that fail immediately would be made in an endless loop. It also waits
// while some master does not know the command. The rest of such a step is taken without
// delay, above all another primary.
func (t *term) due(steps []placement.Step, cat *catalog.Catalog, now time.Time) []placement.Step {
	t.mu.Lock()
	defer t.mu.Unlock()
	for id, a := range t.joined {
		if a.over(now) {
			delete(t.joined, id)
		}
	}
	var out []placement.Step
	for _, s := range steps {
		if anew(s) {
			a, again := t.joined[s.Volume]
			if again && now.Sub(a.last) < a.pause || t.opt.Log.Allows(versionOf([]placement.Step{s})) != nil {
				if s, more := withoutNew(s, cat); more {
					out = append(out, s)
				}
				continue
			}
			t.joined[s.Volume] = a.next(now, joinPause, joinPauseMost, s.Reason)
		}
		out = append(out, s)
	}
	return out
}

// withoutNew returns s without its new copies, and whether what is left cannot wait.
func withoutNew(s placement.Step, cat *catalog.Catalog) (placement.Step, bool) {
	ch := *s.Change
	ch.Next.Joining = slices.DeleteFunc(slices.Clone(ch.Next.Joining), func(h volume.Holder) bool { return h.Copy == 0 })
	s.Change = &ch
	e, ok := cat.Volume(s.Volume)
	if ok {
		ch.Next.Leaving = e.Leaving
	}
	return s, ok && (ch.Renew || ch.Next.Primary != e.Primary || ch.Next.State != e.State || !slices.Equal(ch.Next.InSync, e.InSync))
}

// anew reports whether a step adds a new copy.
func anew(s placement.Step) bool {
	if s.Change == nil {
		return false
	}
	for _, h := range s.Change.Next.Joining {
		if h.Copy == 0 {
			return true
		}
	}
	return false
}

// takeSteps proposes steps, in as few commands as they fit in.
func (t *term) takeSteps(steps []placement.Step) {
	var doomed, forgotten []volume.ID
	var why string
	var changes []placement.Step
	for _, s := range steps {
		if s.Delete() {
			if s.Forget {
				forgotten = append(forgotten, s.Volume)
			} else {
				doomed = append(doomed, s.Volume)
			}
			why = s.Reason
			continue
		}
		next := &s.Change.Next
		for i := range next.Joining {
			if next.Joining[i].Copy == 0 {
				next.Joining[i].Copy = volume.NewCopyID()
				next.Coding = next.Coding.Named(next.Joining[i].Copy)
			}
		}
		changes = append(changes, s)
	}
	ctx := cluster.Because(t.ctx, cluster.Causes{0: {Why: why}})
	for _, d := range []catalog.Delete{{Volumes: doomed}, {Volumes: forgotten, Forget: true}} {
		if len(d.Volumes) == 0 {
			continue
		}
		level := slog.LevelInfo // they are empty, or have expired
		if d.Forget {
			level = slog.LevelWarn
		}
		t.log.Log(t.ctx, level, "deleting volumes", "volumes", d.Volumes, "reason", why)
		if res, err := t.opt.Log.Propose(ctx, catalog.Command{Delete: &d}); cmp.Or(err, res.Err) != nil {
			t.refused("delete volumes", cmp.Or(err, res.Err))
			return
		}
	}
	for len(changes) > 0 {
		n := min(len(changes), perCommand)
		t.takeChanges(changes[:n])
		changes = changes[n:]
	}
}

func (t *term) takeChanges(steps []placement.Step) {
	batch, causes := catalog.Batch{}, cluster.Causes{}
	for _, s := range steps {
		batch.Changes = append(batch.Changes, *s.Change)
		causes[s.Volume] = cluster.Cause{Why: s.Reason}
	}
	before, _ := t.opt.Log.Catalog()
	res, err := t.opt.Log.Propose(cluster.Because(t.ctx, causes), catalog.Command{Change: &batch})
	if err := cmp.Or(err, res.Err); err != nil {
		t.refused("settle volumes", err)
		return
	}
	for i, s := range steps {
		if err := res.Errs[i]; err != nil {
			// Something else changed the volume meanwhile; the next round sees it.
			t.log.Debug("step refused", "volume", s.Volume, "reason", s.Reason, "err", err)
			continue
		}
		if was, ok := before.Volume(s.Volume); ok {
			t.noteRepairs(was, res.Entries[i])
		}
		level := slog.LevelInfo
		if len(steps) > 20 {
			level = slog.LevelDebug
		}
		t.log.Log(t.ctx, level, "volume settled", "volume", s.Volume, "epoch", res.Entries[i].Epoch,
			"state", res.Entries[i].State, "primary", res.Entries[i].Primary, "reason", s.Reason)
	}
	if len(steps) > 20 {
		t.log.Info("volumes settled", "volumes", len(steps), "first", steps[0].Reason)
	}
}

// refused logs a proposal that failed, unless it failed because the term is over.
func (t *term) refused(what string, err error) {
	if t.ctx.Err() == nil && !errors.Is(err, volume.ErrNotLeader) {
		t.log.Warn("cannot "+what, "err", err)
	}
}

// probeSilent probes all silent nodes at the same time, several times a second.
func (t *term) probeSilent(cat *catalog.Catalog) {
	now := time.Now()
	if now.Before(t.nextProbe) {
		return
	}
	t.nextProbe = now.Add(tick)
	for _, n := range t.topo.Silent(cat) {
		t.probe(n)
	}
}

// probe asks a node's kernel whether the process is there. The channel is closed when the
// outcome is noted; it is nil if the node cannot be probed.
func (t *term) probe(n cluster.Node) (done chan struct{}) {
	if t.opt.Probe == nil || n.Internal == "" {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if done = t.probing[n.ID]; done != nil || t.ctx.Err() != nil {
		return done
	}
	done = make(chan struct{})
	t.probing[n.ID] = done
	t.probes.Go(func() {
		ctx, cancel := context.WithTimeout(t.ctx, probeTime)
		defer cancel()
		began := time.Now()
		err := t.opt.Probe(ctx, n)
		t.noteProbe(n.ID, began, err)
		t.mu.Lock()
		delete(t.probing, n.ID)
		t.mu.Unlock()
		close(done)
	})
	return done
}

func (t *term) noteProbe(id volume.NodeID, began time.Time, err error) {
	news := false
	switch {
	case err == nil:
		t.topo.Answered(id, time.Now())
	case errors.Is(err, syscall.ECONNREFUSED):
		news = t.topo.Refused(id, began)
	case t.ctx.Err() == nil:
		news = t.topo.Missed(id)
	}
	if news {
		t.moved.Raise()
	}
}

// reaches reports whether the leader can reach a node that asks something, to tell it the
// outcome.
func (t *term) reaches(ctx context.Context, id volume.NodeID) bool {
	done := t.probe(t.topo.Node(id))
	if done == nil || id == t.opt.Self {
		return true
	}
	select {
	case <-done:
	case <-ctx.Done():
	}
	return t.topo.Reached(id)
}

// endProbes waits for the probes under way once the term's context has ended.
func (t *term) endProbes() {
	t.mu.Lock() // whoever starts one after this sees that the term is over
	//lint:ignore SA2001 only the order counts
	t.mu.Unlock()
	t.probes.Wait()
}
