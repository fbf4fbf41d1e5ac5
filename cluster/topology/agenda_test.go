package topology_test

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
	"time"

	"weedd/cluster"
	"weedd/cluster/catalog"
	"weedd/cluster/placement"
	"weedd/cluster/topology"
	"weedd/volume"
)

var settings = placement.Settings{VolumeLimit: 1 << 20, RepairAfter: 5 * time.Second, Grow: [4]int{7, 6, 3, 1}}

// world is a cluster in which everything happens that changes a plan.
type world struct {
	t       testing.TB
	rnd     *rand.Rand
	m       *topology.Map
	agenda  *topology.Agenda
	cat     *catalog.Catalog
	now     time.Time
	ids     []volume.NodeID
	hosts   map[volume.NodeID]*host
	specs   []volume.Spec
	copyIDs volume.CopyID
}

type host struct {
	stream uint64 // 0 while it is down
	free   uint64 // of 100 bytes
	copies map[volume.ID]volume.CopyReport
	sent   *catalog.Catalog // of its last orders
}

// newWorld returns a healthy cluster. One in five of its volumes is open, and one is in shards.
func newWorld(t testing.TB, seed uint64, nodes, volumes int) *world {
	w := &world{t: t, rnd: rand.New(rand.NewPCG(seed, 1)), m: topology.New(topology.Settings{}, t0), now: t0, hosts: map[volume.NodeID]*host{},
		specs: []volume.Spec{{Placement: 1}, {Collection: "a", Placement: 1}, {Collection: "b"}, {Collection: "c", Placement: 2}}}
	w.agenda = topology.NewAgenda(w.m, settings)
	for i := range nodes {
		id := volume.NodeID(fmt.Sprintf("node%012d", i))
		w.ids, w.hosts[id] = append(w.ids, id), &host{free: 50, copies: map[volume.ID]volume.CopyReport{}}
	}
	var entries []volume.Entry
	for i := range volumes {
		e := volume.Entry{Volume: volume.ID(i + 1), Spec: pick(w, w.specs), State: volume.StateFull, Epoch: 1, Version: 1}
		e.InSync = w.newHolders(e.Copies())
		switch i % 5 {
		case 0:
			e.State = volume.StateOpen
		case 1:
			e.InSync, e.Coding = w.newHolders(3), &volume.Coding{Stage: volume.CodingDone, End: 100, Data: 2, Parity: 1}
			for shard, h := range e.InSync {
				e.Coding.Parts = append(e.Coding.Parts, volume.Part{Copy: h.Copy, Shards: 1 << shard})
			}
		}
		e.Primary = pick(w, e.InSync).Node
		for _, h := range e.InSync {
			w.hosts[h.Node].copies[e.Volume] = healthyCopy(&e, h)
		}
		entries = append(entries, e)
	}
	snapshot, _ := json.Marshal(map[string]any{"format": cluster.ProtocolVersion, "cluster": "test", "ceiling": 1, "max_volume": volumes, "volumes": entries})
	var err error
	if w.cat, err = catalog.Read(bytes.NewReader(snapshot)); err != nil {
		t.Fatal(err)
	}
	return w
}

func pick[T any](w *world, from []T) T { return from[w.rnd.IntN(len(from))] }

func (w *world) newHolders(n int) (out []volume.Holder) {
	for _, i := range slices.Sorted(slices.Values(w.rnd.Perm(len(w.ids))[:n])) {
		w.copyIDs++
		out = append(out, volume.Holder{Node: w.ids[i], Copy: w.copyIDs})
	}
	return out
}

func healthyCopy(e *volume.Entry, h volume.Holder) volume.CopyReport {
	c := volume.CopyReport{Volume: e.Volume, Copy: h.Copy, Spec: e.Spec, State: volume.CopyHealthy, Epoch: e.Epoch, Dir: "/d", Size: 100, Files: 1, Leads: h.Node == e.Primary}
	if e.Coding != nil {
		c.Shards = volume.Shards{Here: e.Coding.Shards(h.Copy), Data: e.Coding.Data, Parity: e.Coding.Parity, End: e.Coding.End}
	}
	return c
}

func (w *world) gossip() {
	var members []cluster.Node
	for _, id := range w.ids {
		n := member(id, w.hosts[id].stream != 0, true)
		n.Version = cluster.ProtocolVersion
		members = append(members, n)
	}
	w.m.SetMembers(members)
}

func (w *world) start(id volume.NodeID) {
	h := w.hosts[id]
	h.stream, h.sent = w.m.Attach(id, w.now), nil
	w.gossip()
	all := slices.SortedFunc(maps.Values(h.copies), func(a, b volume.CopyReport) int { return cmp.Compare(a.Volume, b.Volume) })
	w.report(id, volume.Report{Full: true, SupportsShards: true, More: true, Copies: all[:len(all)/2]})
	w.report(id, volume.Report{Copies: all[len(all)/2:]})
}

func (w *world) kill(id volume.NodeID) {
	w.m.Detach(id, w.hosts[id].stream)
	w.m.NoteProbeRefused(id, w.now)
	w.hosts[id].stream = 0
	w.gossip()
}

// report sends r with the node's disk, if the node runs.
func (w *world) report(id volume.NodeID, r volume.Report) {
	h := w.hosts[id]
	if h.stream == 0 {
		return
	}
	for _, c := range r.Copies {
		h.copies[c.Volume] = c
	}
	for _, gone := range r.RemovedVolumes {
		delete(h.copies, gone)
	}
	r.Node, r.Disks = id, []volume.DiskReport{{Dir: "/d", Max: 3*len(w.cat.Volumes())/len(w.ids) + 5, Used: len(h.copies), AllB: 100 << 30, FreeB: h.free << 30}}
	w.m.Report(h.stream, r, w.now)
}

func (w *world) apply(cmd catalog.Command) { w.cat, _ = w.cat.Apply(cmd) }

func (w *world) change(e *volume.Entry, next volume.Entry) {
	by, _, _ := e.Holder(e.Primary)
	w.apply(catalog.Command{Change: &catalog.Batch{Changes: []catalog.Change{{Version: e.Version, Next: next, By: by}}}})
}

// disturb makes one random thing happen.
func (w *world) disturb() {
	id, e := pick(w, w.ids), pick(w, w.cat.Volumes())
	h := pick(w, e.InSync)
	switch w.rnd.IntN(16) {
	case 0:
		w.kill(id)
	case 1:
		w.hosts[id].free = pick(w, []uint64{5, 11, 50})
	case 2:
		w.apply(catalog.Command{Drain: &catalog.Drain{Node: id, Dir: pick(w, []string{"", "/d", "/other"})}})
	case 3:
		w.apply(catalog.Command{Delete: &catalog.Delete{Volumes: []volume.ID{e.Volume}}})
	case 4:
		spec := pick(w, w.specs)
		holders := w.newHolders(spec.Placement.Copies())
		w.apply(catalog.Command{Grow: &catalog.Grow{Volumes: []catalog.NewVolume{{Spec: spec, Primary: holders[0].Node, Holders: holders}}}})
	case 5:
		w.apply(catalog.Command{Replicate: &catalog.Replicate{Volumes: []volume.ID{e.Volume}, Placement: volume.Placement(w.rnd.IntN(3))}})
	case 6:
		w.m.MarkUnfit(e.Volume, []volume.Holder{h})
	case 7:
		w.report(h.Node, volume.Report{RemovedVolumes: []volume.ID{e.Volume}})
	case 8: // a stray, or a foreign copy
		c := healthyCopy(e, volume.Holder{Copy: volume.CopyID(w.rnd.IntN(2)) << 40})
		c.Contests, c.Adoptable, c.Volume = w.rnd.IntN(2) == 0, c.Copy == 0, pick(w, []volume.ID{e.Volume, e.Volume, 999})
		w.report(id, volume.Report{Copies: []volume.CopyReport{c}})
	case 9: // another goroutine asks about a catalog that never comes
		other, _ := w.cat.Apply(catalog.Command{Delete: &catalog.Delete{Volumes: []volume.ID{e.Volume}}})
		w.m.View(other, w.now)
	case 10: // the node has lost a copy while it was down
		delete(w.hosts[h.Node].copies, e.Volume)
		w.start(h.Node)
	default:
		c := healthyCopy(e, h)
		pick(w, []func(){
			func() { c.Size, c.Files = w.rnd.Int64N(1<<13), w.rnd.Uint64N(20) },
			func() { c.Size = settings.VolumeLimit },
			func() { c.State = pick(w, []volume.CopyState{volume.CopyLost, volume.CopyFailed}) },
			func() { c.NoRoom = true },
			func() { c.Spec.Disk = "ssd" },
			func() { c.Shards.Lost, c.Shards.Here = c.Shards.Here, 0 },
			func() { c.Beside = new(healthyCopy(e, volume.Holder{Copy: 1 << 41})) },
		})()
		w.report(h.Node, volume.Report{Copies: []volume.CopyReport{c}})
	}
}

// heal makes one thing happen that brings volumes to rest.
func (w *world) heal(steps []placement.Step) {
	switch id := pick(w, w.ids); w.rnd.IntN(5) {
	case 0:
		w.start(id)
	case 1:
		for _, d := range w.cat.Drains() {
			w.apply(catalog.Command{Drain: &catalog.Drain{Node: d.Node, Dir: d.Dir, Undo: true}})
		}
	case 2:
		for _, s := range steps {
			w.carryOut(s)
		}
	case 3:
		for _, s := range w.m.Strays(w.cat, id) {
			w.report(id, volume.Report{RemovedVolumes: []volume.ID{s.Report.Volume}})
		}
	case 4:
		for _, e := range w.cat.Volumes() {
			w.catchUp(e)
		}
	}
}

func (w *world) carryOut(s placement.Step) {
	if s.Delete() {
		w.apply(catalog.Command{Delete: &catalog.Delete{Volumes: []volume.ID{s.Volume}}})
		return
	}
	for i := range s.Change.Next.Joining {
		if next := &s.Change.Next; next.Joining[i].Copy == 0 {
			w.copyIDs++
			next.Joining[i].Copy, next.Coding = w.copyIDs, next.Coding.Named(w.copyIDs)
		}
	}
	w.apply(catalog.Command{Change: &catalog.Batch{Changes: []catalog.Change{*s.Change}}})
}

// catchUp has the holders of e create the copies that it is waiting for.
func (w *world) catchUp(e *volume.Entry) {
	if e.State != volume.StateNew && len(e.Joining) == 0 {
		return
	}
	next := *e
	next.InSync, next.Joining = slices.Concat(e.InSync, e.Joining), nil
	for _, h := range next.InSync {
		w.report(h.Node, volume.Report{Copies: []volume.CopyReport{healthyCopy(e, h)}})
	}
	w.change(e, next)
}

// plans returns the results of all functions that accept resting volumes.
func (w *world) plans(v placement.View) map[string]any {
	copies, soonest := placement.PostponedRepairs(v, settings)
	out := map[string]any{
		"Reconcile": placement.Reconcile(v, settings), "PlanGrowth": placement.PlanGrowth(v, settings),
		"PlanAdoptions":      placement.PlanAdoptions(v, func(volume.ID) time.Duration { return time.Hour }, settings),
		"PlanShardAdoptions": placement.PlanShardAdoptions(v, settings, func(volume.ID, bool) time.Duration { return time.Hour }),
		"LeftOvers":          placement.LeftOvers(v, settings), "UnknownCopies": placement.UnknownCopies(v),
		"OutstandingRepairs": placement.OutstandingRepairs(v, settings), "PostponedRepairs": fmt.Sprint(copies, soonest),
		"DrainProgress": placement.DrainProgress(v, settings, w.cat.Drains()), "CopyTasks": placement.CopyTasks(v, settings),
	}
	req := placement.GrowRequest{Spec: w.specs[w.now.Unix()%int64(len(w.specs))]}
	out["PlaceVolumes"] = fmt.Sprint(placement.PlaceVolumes(v, req, 20))
	out["WritableVolumes"], out["NewVolumes"] = placement.WritableVolumes(v, req), placement.NewVolumes(v, req)
	return out
}

// surveyPlans is plans with those that need all volumes.
func (w *world) surveyPlans(v placement.View) map[string]any {
	out := w.plans(v)
	code := placement.CodeSettings{Garbage: placement.GarbageRule{Threshold: 0.3}}
	out["PlanBalance"], out["PendingWork"] = placement.PlanBalance(v, settings), fmt.Sprint(placement.PendingWork(v, settings))
	out["BalancePrimaries"] = fmt.Sprint(placement.BalancePrimaries(v, settings, func(volume.ID) bool { return false }))
	out["PlanConversions"], out["Conversions"] = placement.PlanConversions(v, settings, code), placement.Conversions(v, settings, code)
	return out
}

func (w *world) checkSame(when string, got, want map[string]any) {
	for name := range want {
		if !reflect.DeepEqual(got[name], want[name]) {
			w.t.Fatalf("%s: %s gives %+v, and without resting volumes %+v", when, name, got[name], want[name])
		}
	}
}

// checkJoin compares the view with one from scratch.
func (w *world) checkJoin(v placement.View) {
	for i, e := range w.cat.Volumes() {
		if _, want := w.m.VolumeView(w.cat, e, w.now); !reflect.DeepEqual(v.Volumes[i], want) {
			w.t.Fatalf("volume %d is %+v, want %+v", e.Volume, v.Volumes[i], want)
		}
	}
}

// checkOrders compares each node's strays and entries with a walk of the catalog.
func (w *world) checkOrders() {
	for _, id := range w.ids {
		h := w.hosts[id]
		if h.stream == 0 {
			continue
		}
		var strays []volume.CopyReport
		for _, s := range w.m.Strays(w.cat, id) {
			strays = append(strays, *s.Report)
		}
		if want := h.strays(id, w.cat); !reflect.DeepEqual(strays, want) {
			w.t.Fatalf("%s has the strays %+v, want %+v", id, strays, want)
		}
		if got, want := w.m.EntriesFor(id, h.sent, w.cat), h.newEntries(id, w.cat); len(got)+len(want) > 0 && !reflect.DeepEqual(got, want) {
			w.t.Fatalf("%s gets the entries %+v, want %+v", id, got, want)
		}
		h.sent = w.cat
	}
}

func (h *host) strays(id volume.NodeID, cat *catalog.Catalog) (out []volume.CopyReport) {
	for _, vid := range slices.Sorted(maps.Keys(h.copies)) {
		for r := new(h.copies[vid]); r != nil; r = r.Beside {
			named := false
			if e, ok := cat.Volume(vid); ok {
				_, named = e.Names(volume.Holder{Node: id, Copy: r.Copy})
			}
			if !named && r.State != volume.CopyLost {
				out = append(out, *r)
			}
		}
	}
	return out
}

func (h *host) newEntries(id volume.NodeID, cat *catalog.Catalog) (out []volume.Entry) {
	for _, e := range cat.Volumes() {
		_, _, holds := e.Holder(id)
		if h.sent != nil {
			if was, ok := h.sent.Volume(e.Volume); was == e {
				continue
			} else if ok && !holds {
				_, _, holds = was.Holder(id)
			}
		}
		if _, reports := h.copies[e.Volume]; holds || reports {
			out = append(out, *e)
		}
	}
	return out
}

// Whole views are rare here, so that they do not hide what the agenda misses.
func TestPlansForTheAgendaEqualPlansForAllVolumes(t *testing.T) {
	t.Parallel()
	summed, planned := 0, 0
	for seed := range uint64(10) {
		w := newWorld(t, seed, 6, 25)
		for _, id := range w.ids[seed%2:] {
			w.start(id)
		}
		for step := 0; step < 80 && len(w.cat.Volumes()) > 0; step++ {
			w.now = w.now.Add(700 * time.Millisecond)
			for _, id := range w.ids {
				w.report(id, volume.Report{})
			}
			if step%2 == 0 { // else the views come first
				w.checkOrders()
			}
			part, whole := w.agenda.View(w.cat, w.now), w.m.View(w.cat, w.now)
			w.checkJoin(whole)
			w.checkOrders()
			want, when := w.plans(whole), fmt.Sprintf("seed %d, step %d", seed, step)
			w.checkSame(when, w.plans(part), want)
			if step%40 == 39 {
				w.checkSame(when, w.surveyPlans(w.agenda.WholeView(w.cat, w.now)), w.surveyPlans(whole))
			}
			steps := want["Reconcile"].([]placement.Step)
			summed, planned = summed+len(whole.Volumes)-len(part.Volumes), planned+len(steps)
			w.heal(steps)
			w.heal(nil)
			if w.rnd.IntN(2) == 0 && len(w.cat.Volumes()) > 0 {
				w.disturb()
			}
		}
	}
	if summed < 4000 || planned < 400 {
		t.Errorf("the seeds prove little: %d volumes were at rest, and %d steps were planned", summed, planned)
	}
}

func startedWorld(t testing.TB, nodes, volumes int) *world {
	w := newWorld(t, 1, nodes, volumes)
	for _, id := range w.ids {
		w.start(id)
	}
	return w
}

// grow has the primary of a volume report that it has grown.
func (w *world) grow(e *volume.Entry) {
	c := w.hosts[e.Primary].copies[e.Volume]
	c.Size++
	w.report(e.Primary, volume.Report{Copies: []volume.CopyReport{c}})
}

func TestTheAgendaHasOnlyWhatIsNotAtRest(t *testing.T) {
	t.Parallel()
	w := startedWorld(t, 10, 200)
	changed := func() bool { return len(w.agenda.Changed()) > 0 }
	check := func(when string, volumes int, steady time.Duration) {
		t.Helper()
		v := w.agenda.View(w.cat, w.now)
		if got := w.agenda.SteadyUntil().Sub(w.now); len(v.Volumes) != volumes || got != steady || changed() {
			t.Errorf("%s: %d volumes, steady for %v, changed: %v; want %d, for %v", when, len(v.Volumes), got, changed(), volumes, steady)
		}
	}
	check("all is well", 0, 10*time.Second)
	id, e := w.ids[0], w.cat.Volumes()[0]
	w.start(id)
	if changed() {
		t.Error("a full report that says nothing new is a change")
	}
	revision := w.m.View(w.cat, w.now).Revision
	w.grow(e)
	if !changed() || w.m.View(w.cat, w.now).Revision == revision {
		t.Error("growth is no change")
	}
	w.now = w.now.Add(3 * time.Second)
	check("all nodes are silent", 0, 7*time.Second)
	w.m.NoteProbeMissed(id)
	check("a node has missed a probe", 0, 0)
	w.m.NoteProbeAccepted(id, w.now)
	w.kill(id)
	check("a node is down", len(w.hosts[id].copies), 0)
	w.start(id)
	check("it is back", 0, 7*time.Second)
}

// round is what the leader does after some volumes have grown.
func (w *world) round(grown []*volume.Entry) {
	for _, e := range grown {
		w.grow(e)
	}
	v := w.agenda.View(w.cat, w.now)
	placement.Reconcile(v, settings)
	placement.PlanGrowth(v, settings)
}

func BenchmarkAHundredHosts(b *testing.B) {
	w := startedWorld(b, 100, 100_000)
	var v placement.View
	run := func(name string, f func()) {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				f()
			}
		})
	}
	run("view", func() { v = w.m.View(w.cat, w.now) })
	run("round", func() { w.round(w.cat.Volumes()[:100]) })
	run("whole view", func() { v = w.agenda.WholeView(w.cat, w.now) })
	run("orders", func() { w.m.EntriesFor(w.ids[0], nil, w.cat) })
	run("compactions", func() {
		placement.Compactable(v, 0.1)
		placement.PlanRewrites(v, settings, placement.CodeSettings{Garbage: placement.GarbageRule{Threshold: 0.3}}, 1)
	})
	run("conversions", func() {
		placement.PlanConversions(v, settings, placement.CodeSettings{})
		placement.Conversions(v, settings, placement.CodeSettings{})
	})
	run("balance", func() { placement.PlanBalance(v, settings) })
	run("primaries", func() { placement.BalancePrimaries(v, settings, func(volume.ID) bool { return false }) })
	progress := func() {
		v := w.agenda.View(w.cat, w.now)
		placement.CopyTasks(v, settings)
		placement.DrainProgress(v, settings, w.cat.Drains())
	}
	w.kill(w.ids[0])
	run("down/round", func() { w.round(nil) })
	w.m.MarkLost(w.ids[:1])
	run("lost/round", func() { w.round(nil) })
	run("lost/progress", progress)
	w.start(w.ids[0])
	w.apply(catalog.Command{Drain: &catalog.Drain{Node: w.ids[0]}})
	run("drain/round", func() { w.round(nil) })
	run("drain/progress", progress)
	w.apply(catalog.Command{Drain: &catalog.Drain{Node: w.ids[0], Undo: true}})
	for _, id := range w.ids {
		for vid, c := range w.hosts[id].copies {
			c.Size = settings.VolumeLimit / 2
			w.hosts[id].copies[vid] = c
		}
		w.start(id)
	}
	w.ids, w.hosts["new"] = append(w.ids, "new"), &host{free: 100}
	w.start("new")
	v = w.agenda.WholeView(w.cat, w.now)
	run("join/balance", func() { placement.PlanBalance(v, settings) })
}
