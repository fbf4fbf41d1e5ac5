package copysim

import (
	"maps"
	"slices"
	"time"

	"weedd/volume"
	"weedd/volume/base/vfs/faultfs"
	"weedd/volume/replica"
	"weedd/volume/store"
	"weedd/volume/store/ledger"
)

// node is a host: its disks, and while its process runs, its copies. It does only what a Core
// needs of a volume server: it creates copies, passes entries to them, and reports their state.
type node struct {
	w       *world
	id      volume.NodeID
	up      bool
	leaving bool // it has announced that it stops

	lives  int           // runs of the process so far
	froze  time.Duration // it does nothing until then
	disks  map[volume.ID]*disk
	home   *faultfs.FS // its data directory, which survives a replaced disk
	ledger *ledger.Ledger

	restored bool // its ledger went back in time

	dieIn    int    // file operations until it dies; 0 for never
	dying    bool   // it died during an event: nothing it does has any effect outside
	failures int    // of fsyncs
	failOnly string // suffix of the only file whose fsync may fail

	running map[volume.ID]*run
	lost    map[volume.ID]volume.CopyReport // copies that entries name, but that are missing here
	master  *master                         // whose catalog it watches
}

// after runs do on this node after d, unless the node dies first. A frozen node runs it
// when it thaws.
func (n *node) after(d time.Duration, do func()) {
	life := n.lives
	var fire func()
	fire = func() {
		switch {
		case !n.up || n.lives != life:
		case n.froze > n.w.now:
			n.w.after(n.froze-n.w.now+n.w.between(0, ms), fire)
		default:
			do()
		}
	}
	n.w.after(d, fire)
}

func (n *node) every(d time.Duration, do func()) {
	n.after(n.w.between(d/2, d), func() {
		do()
		n.every(d, do)
	})
}

func (w *world) newNode(id volume.NodeID) *node {
	n := &node{w: w, id: id, disks: map[volume.ID]*disk{}, home: faultfs.New(w.rng.Uint64())}
	n.home.SetNow(n.now)
	n.openLedger()
	n.start()
	return n
}

func (n *node) openLedger() {
	n.home.SetFault(n.fault)
	l, err := ledger.Open(n.home, "/copies")
	if err != nil && !n.dying {
		n.w.fail("node %s: %v", n.id, err)
	}
	n.ledger = l
}

// start starts the process, which knows only what is on disk. The disks were opened when
// the previous run died.
func (n *node) start() {
	n.up, n.leaving = true, false
	n.lives++
	n.running, n.lost = map[volume.ID]*run{}, map[volume.ID]volume.CopyReport{}
	n.master = n.w.masters[n.w.rng.IntN(len(n.w.masters))]
	for _, id := range slices.Sorted(maps.Keys(n.disks)) {
		if v := n.disks[id].volume(); v != nil {
			n.run(v)
		}
	}
	n.w.trace("%s starts", n.id)
	n.every(20*ms, n.tick)
	n.every(30*ms, n.beat)
	n.every(40*ms, n.watch)
}

// sayGoodbye makes all copies announce that they will stop.
func (n *node) sayGoodbye() {
	n.w.trace("%s is about to leave", n.id)
	n.leaving = true
	for _, r := range n.runs() {
		if stream, ok := r.core.Following(); ok {
			n.send(r.follows, r.id, r.known, replica.Message{Kind: replica.KindLeaving, Stream: stream})
		}
	}
}

// crash kills the process, and sometimes the machine with all data that was not synced.
// The remaining data is opened at once, so that the world can examine it; that may be
// interrupted by a crash as well, and repeated.
func (n *node) crash() { n.die(n.w.chance(0.6), func() uint64 { return 1 + n.w.rng.Uint64N(1<<60) }) }

// powerCut crashes the machine; no unsynced data survives.
func (n *node) powerCut() { n.die(true, func() uint64 { return 0 }) }

func (n *node) die(power bool, seed func() uint64) {
	n.up = false
	n.running = map[volume.ID]*run{}
	restarted := func(fs *faultfs.FS) *faultfs.FS {
		if power {
			return fs.Crash(seed())
		}
		return fs.Kill()
	}
	n.w.trace("%s dies, power cut: %v", n.id, power)
	n.dieIn = 0
	if n.w.chance(0.2) {
		n.dieSoon(40)
	}
	for again := true; again; again, n.dieIn = n.dying, 0 {
		n.dying = false
		n.home = restarted(n.home)
		n.openLedger()
		if n.w.fsync > 0 && n.w.chance(0.05) {
			n.w.failFsync(n) // of what recovery found
		}
		for _, id := range slices.Sorted(maps.Keys(n.disks)) {
			if d := n.disks[id]; !n.dying {
				d.fs = restarted(d.fs)
				d.open()
			}
		}
	}
}

// dieSoon makes the process die during one of its next disk operations.
func (n *node) dieSoon(operations int) { n.dieIn = 1 + n.w.rng.IntN(operations) }

// buried crashes the nodes that died during the last event.
func (w *world) buried() {
	for _, n := range w.nodes {
		if n.dying {
			n.crash()
			w.after(w.between(10*ms, 600*ms), n.revive)
		}
	}
}

// run starts a copy.
func (n *node) run(v *store.Volume) *run {
	id := v.ID()
	r := &run{node: n, id: id, disk: n.disks[id], log: v, self: volume.Holder{Node: n.id, Copy: v.CopyID()}, links: map[volume.Holder]*session{}, asking: map[question]bool{}}
	r.core = replica.Recover(r.self, id, v)
	n.running[id] = r
	return r
}

// runs returns the running copies, by volume.
func (n *node) runs() (all []*run) {
	for _, id := range slices.Sorted(maps.Keys(n.running)) {
		all = append(all, n.running[id])
	}
	return all
}

// watch learns from the catalog of the node's master, however old that is.
func (n *node) watch() {
	if n.w.cut[link{n.id, "masters"}] {
		return
	}
	if n.w.lag > 0 && n.w.chance(0.05) {
		n.master = n.w.masters[n.w.rng.IntN(len(n.w.masters))]
	}
	for _, e := range n.w.history[n.master.applied].Volumes() {
		n.obey(*e)
	}
}

// obey handles a committed entry, which may be outdated. It creates the copy that the entry
// wants here, at most once (rule R6), and passes the entry to the copy that runs.
func (n *node) obey(e volume.Entry) {
	h, inSync, named := e.Holder(n.id)
	switch r := n.running[e.Volume]; {
	case !named || n.disks[e.Volume].holds(h.Copy):
		delete(n.lost, e.Volume)
	case inSync && e.State != volume.StateNew, n.ledger.WasCreated(e.Volume, h.Copy):
		n.lost[e.Volume] = volume.CopyReport{Volume: e.Volume, Copy: h.Copy, State: volume.CopyLost}
	case r == nil || r.core.Epoch() <= e.Epoch:
		if err := n.create(e, h); err != nil {
			n.w.trace("%s does not create copy %d of v%d: %v", n.id, h.Copy, e.Volume, err)
		}
	}
	if r := n.running[e.Volume]; r != nil && !n.dying {
		r.learn(e)
	}
}

// create starts an empty copy, and sets aside the one in its place.
func (n *node) create(e volume.Entry, h volume.Holder) error {
	if err := n.ledger.RecordCreation(e.Volume, h.Copy, e.Version); err != nil {
		return err
	}
	if r := n.running[e.Volume]; r != nil {
		r.over = true
		delete(n.running, e.Volume)
	}
	if n.disks[e.Volume] == nil {
		n.disks[e.Volume] = n.newDisk(e.Volume)
	}
	d := n.disks[e.Volume]
	if d.store == nil {
		return errFsync
	}
	old, _ := d.store.CopiesOf(e.Volume)
	for _, id := range old {
		if err := d.store.SetAsideCopy(e.Volume, id, "replaced"); err != nil {
			return err
		}
	}
	*d = disk{node: n, id: d.id, fs: d.fs, store: d.store, dat: d.dat}
	v, err := d.store.Create(e.Volume, e.Made(), h.Copy)
	if err != nil || n.dying {
		return err
	}
	n.w.trace("%s creates copy %d of v%d", n.id, h.Copy, e.Volume)
	delete(n.lost, e.Volume)
	n.run(v)
	return nil
}

// beat sends a heartbeat to the leader, which answers with its entries.
func (n *node) beat() {
	rep := report{life: n.lives}
	for _, r := range n.runs() {
		if _, lost := n.lost[r.id]; !lost {
			rep.copies = append(rep.copies, r.report())
		}
	}
	for _, id := range slices.Sorted(maps.Keys(n.lost)) {
		rep.copies = append(rep.copies, n.lost[id])
	}
	n.carry("", func() { n.w.lead.hear(n, rep) })
}

// carry sends something from this node to another place; it may get lost.
func (n *node) carry(to volume.NodeID, arrive func()) {
	if !n.dying {
		n.w.carry(n.id, to, arrive)
	}
}

func (r *run) report() volume.CopyReport {
	c := volume.CopyReport{Volume: r.id, Copy: r.self.Copy, State: volume.CopyHealthy, Epoch: r.core.Epoch(), Leads: r.core.Leading(), Generation: r.core.Generation(),
		Committed: r.core.Committed(), Size: r.log.Stats().Size, ReadOnly: r.core.Entry().State == volume.StateReadOnly}
	if r.core.Failure() != nil {
		c.State = volume.CopyFailed
	}
	return c
}

func (n *node) tick() {
	for _, r := range n.runs() {
		r.tick()
	}
}

// send sends a message to another copy of the same volume.
func (n *node) send(to volume.Holder, id volume.ID, from volume.Holder, m replica.Message) {
	header, payload := m.Frame()
	frame := slices.Concat(header, payload)
	n.carry(to.Node, func() {
		var got replica.Message
		if err := got.Unframe(slices.Clone(frame)); err != nil {
			n.w.fail("unframe a %s: %v", m.Kind, err)
			return
		}
		there := n.w.node(to.Node)
		there.after(0, func() {
			if r := there.running[id]; r != nil {
				r.receive(from, got)
			}
		})
	})
}
