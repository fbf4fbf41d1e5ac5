package leader_test

import (
	"cmp"
	"context"
	"errors"
	"io"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"weedd/cluster"
	"weedd/cluster/catalog"
	"weedd/cluster/history"
	"weedd/cluster/leader"
	"weedd/cluster/placement"
	"weedd/volume"
	"weedd/volume/base/testkit"
)

// fakeLog is a raft group of one member. It applies a proposal after a moment.
type fakeLog struct {
	mu        sync.Mutex
	cat       *catalog.Catalog
	changed   chan struct{}
	proposals int
	before    func(catalog.Command) // is called before a command is applied
	waits     error                 // what Allows says of versions above 1
}

const commitTime = 2 * time.Millisecond

func newFakeLog() *fakeLog {
	cat, _ := catalog.New().Apply(catalog.Command{Found: &catalog.Found{Cluster: "test"}})
	return &fakeLog{cat: cat, changed: make(chan struct{})}
}

func (l *fakeLog) Propose(ctx context.Context, cmd catalog.Command) (catalog.Result, error) {
	select {
	case <-ctx.Done():
		return catalog.Result{}, &cluster.NotLeaderError{}
	case <-time.After(commitTime):
	}
	decoded, err := catalog.Decode(cmd.Encode())
	if err != nil {
		return catalog.Result{}, err
	}
	l.mu.Lock()
	before := l.before
	l.mu.Unlock()
	if before != nil {
		before(decoded)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.proposals++
	next, res := l.cat.Apply(decoded)
	if next != l.cat {
		l.cat = next
		close(l.changed)
		l.changed = make(chan struct{})
	}
	return res, nil
}

func (l *fakeLog) set(c *catalog.Catalog) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.cat = c
}

func (l *fakeLog) Allows(version uint8) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if version > 1 {
		return l.waits
	}
	return nil
}

func (l *fakeLog) Applied() uint64 { return uint64(l.count()) }

func (l *fakeLog) Catalog() (*catalog.Catalog, <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.cat, l.changed
}

func (l *fakeLog) count() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.proposals
}

// lab is a cluster of fake volume servers round a real leader.
type lab struct {
	successors sync.Map // by volume.NodeID

	t      *testing.T
	log    *fakeLog
	leader *leader.Leader
	end    context.CancelFunc // ends the term
	wg     sync.WaitGroup

	replication volume.Placement // the default of the next leader
	lacksKey    bool             // the next leader admits any node

	mu      sync.Mutex
	members map[volume.NodeID]cluster.Node
	changed chan struct{}
	closed  map[volume.NodeID]bool // ports that refuse
	deaf    map[volume.NodeID]bool // nodes that cannot be reached, though they are heard
	servers map[volume.NodeID]*server

	masters       []cluster.ViewMaster
	backup        cluster.ViewBackup
	forecast      history.Forecast
	s3            *cluster.ViewS3
	hostDisks     *cluster.HostDisks
	wrongKeyHosts []string      // that the leader hears itself
	slow          time.Duration // by how much the leader's clock is behind the masters' time
	clockReads    int           // of the masters' time: each round has one

	doubt  error    // if set, ConfirmLeadership fails with it
	told   uint64   // what the other masters know
	away   []string // masters that do not know it
	warned warnings

	repairAfter time.Duration // of the next leader; 0 for the default
	garbage     float64       // GarbageThreshold of the next leader
	coding      placement.CodeSettings
	wrote       time.Time // when the volumes were last written to
	rests       string    // why volumes must not move automatically
	noRoom      bool      // compactions fail
	abandoned   string    // the reason that the primary reports then
	compacting  int       // volumes under way, on any node
	most        int       // the most that were under way at a time
	orders      int
}

// warnings counts the warnings of the leader.
type warnings struct{ atomic.Int64 }

// Write implements io.Writer: slog writes each line at once.
func (w *warnings) Write(p []byte) (int, error) {
	w.Add(1)
	return len(p), nil
}

func newLab(t *testing.T, nodes ...volume.NodeID) *lab {
	l := &lab{t: t, log: newFakeLog(), members: map[volume.NodeID]cluster.Node{}, changed: make(chan struct{}),
		closed: map[volume.NodeID]bool{}, deaf: map[volume.NodeID]bool{}, servers: map[volume.NodeID]*server{}}
	l.elect()
	t.Cleanup(l.stop)
	for _, n := range nodes {
		l.start(n)
	}
	return l
}

func (l *lab) setMasters(masters ...cluster.ViewMaster) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.masters = masters
}

func (l *lab) options() leader.Options {
	return leader.Options{Self: "m1", Log: l.log, Gossip: l, Probe: l.probe, ConfirmLeadership: l.confirm, NotifyMasters: l.notifyMasters, DefaultReplication: l.replication, AdmitsAnyNode: l.lacksKey,
		Masters:       func() ([]cluster.ViewMaster, uint64) { l.mu.Lock(); defer l.mu.Unlock(); return l.masters, 1 },
		Now:           func() time.Time { l.mu.Lock(); defer l.mu.Unlock(); l.clockReads++; return time.Now().Add(l.slow) },
		WrongKeyHosts: func() []string { l.mu.Lock(); defer l.mu.Unlock(); return l.wrongKeyHosts },
		S3:            func() *cluster.ViewS3 { l.mu.Lock(); defer l.mu.Unlock(); return l.s3 },
		Disks:         func() *cluster.HostDisks { l.mu.Lock(); defer l.mu.Unlock(); return l.hostDisks },
		Backup:        func() *cluster.ViewBackup { l.mu.Lock(); defer l.mu.Unlock(); return new(l.backup) },
		Forecast:      func() history.Forecast { l.mu.Lock(); defer l.mu.Unlock(); return l.forecast },
		Successor: func(id volume.NodeID) volume.NodeID {
			next, _ := l.successors.LoadOrStore(id, volume.NodeID(""))
			return next.(volume.NodeID)
		},
		LastLedAt:  time.Now,
		Foreign:    func() []volume.NodeID { return nil },
		Remembered: func(volume.NodeID) cluster.Node { return cluster.Node{} },
		IsVacant:   func(context.Context, volume.Entry) (bool, error) { return false, nil },
		Remove:     func(context.Context, string) error { return nil },
		Coding:     func() placement.CodeSettings { l.mu.Lock(); defer l.mu.Unlock(); return l.coding },
		Placement:  placement.Settings{VolumeLimit: 1000, RepairAfter: l.repairAfter}, GarbageThreshold: l.garbage, WhyBalancePaused: l.balanceRests, Logger: slog.New(slog.NewTextHandler(&l.warned, &slog.HandlerOptions{Level: slog.LevelWarn}))}
}

// elect ends the present term, if any, and begins the next one with another leader.
func (l *lab) elect() {
	if l.end != nil {
		l.end()
	}
	led := leader.New(l.options())
	ctx, cancel := context.WithCancel(context.Background())
	l.mu.Lock()
	l.leader, l.end = led, cancel
	l.mu.Unlock()
	l.wg.Go(func() { led.Run(ctx) })
	time.Sleep(commitTime)
	synctest.Wait() // until its term has begun
}

// shortWait is master.repair_after for tests that outlast it, because idle minutes cost processor time.
const shortWait = 40 * time.Second

// repairSoon elects a leader that waits only shortWait for nodes that are down.
func (l *lab) repairSoon() {
	l.repairAfter = shortWait
	l.elect()
	time.Sleep(2 * time.Second) // until the nodes have reported to it
}

// stop ends everything; no goroutine is left.
func (l *lab) stop() {
	l.mu.Lock()
	var ids []volume.NodeID
	for id := range l.servers {
		ids = append(ids, id)
	}
	l.mu.Unlock()
	for _, id := range ids {
		l.kill(id)
	}
	l.end()
	l.wg.Wait()
}

func (l *lab) current() *leader.Leader {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.leader
}

func (l *lab) Watch() ([]cluster.Node, <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	var out []cluster.Node
	for _, n := range l.members {
		out = append(out, n)
	}
	return out, l.changed
}

func (l *lab) probe(ctx context.Context, n cluster.Node) error {
	l.mu.Lock()
	closed, deaf := l.closed[n.ID], l.deaf[n.ID]
	l.mu.Unlock()
	switch {
	case closed:
		return syscall.ECONNREFUSED
	case deaf:
		<-ctx.Done()
		return ctx.Err()
	}
	return nil
}

// notifyMasters stands for the other masters: there is one, which is told what is decided.
func (l *lab) notifyMasters(ctx context.Context, decided uint64, _ []volume.NodeID) (away []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.told = decided
	return l.away
}

func (l *lab) confirm(context.Context) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.doubt
}

func (l *lab) gossip(id volume.NodeID, edit func(*cluster.Node)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	n, ok := l.members[id]
	if !ok {
		n = cluster.Node{ID: id, Roles: cluster.RoleVolume, Internal: string(id) + ":9332", VolumeHTTP: string(id) + ":8080", Ready: true, Alive: true, Version: cluster.ProtocolVersion}
	}
	edit(&n)
	l.members[id] = n
	close(l.changed)
	l.changed = make(chan struct{})
}

// start starts a volume server, with the copies it had when it was killed.
func (l *lab) start(id volume.NodeID) {
	l.mu.Lock()
	s := l.servers[id]
	if s == nil {
		s = &server{lab: l, id: id, copies: map[volume.ID]volume.CopyReport{}, told: map[volume.ID]volume.Entry{}}
		l.servers[id] = s
	}
	l.closed[id] = false
	l.mu.Unlock()
	l.gossip(id, func(n *cluster.Node) { n.Alive, n.Ready = true, true })
	ctx, cancel := context.WithCancel(context.Background())
	s.mu.Lock()
	s.stop = cancel
	s.mu.Unlock()
	l.wg.Go(func() { s.run(ctx) })
}

// kill is kill -9: the port is closed at once, gossip notices a second later.
func (l *lab) kill(id volume.NodeID) {
	l.mu.Lock()
	l.closed[id] = true
	s := l.servers[id]
	l.mu.Unlock()
	s.mu.Lock()
	s.stop()
	s.mu.Unlock()
	l.wg.Go(func() {
		time.Sleep(time.Second)
		l.mu.Lock()
		dead := l.closed[id]
		l.mu.Unlock()
		if dead {
			l.gossip(id, func(n *cluster.Node) { n.Alive = false })
		}
	})
}

// freeze makes a host look cut off: it neither refuses connections nor sends anything.
func (l *lab) freeze(id volume.NodeID) {
	l.mu.Lock()
	s := l.servers[id]
	l.mu.Unlock()
	s.mu.Lock()
	s.frozen = true
	s.mu.Unlock()
	l.wg.Go(func() {
		time.Sleep(1200 * time.Millisecond)
		l.gossip(id, func(n *cluster.Node) { n.Alive = false })
	})
}

// server obeys like a volume server. It makes the copies that it may make. As primary it
// asks to add joining copies to the in-sync set if their servers run.
type server struct {
	lab *lab
	id  volume.NodeID

	mu      sync.Mutex
	stop    context.CancelFunc
	frozen  bool
	broken  bool // cannot make copies
	foreign bool // it belongs to another cluster, and refuses orders
	behind  bool // its copies do not catch up
	copies  map[volume.ID]volume.CopyReport
	told    map[volume.ID]volume.Entry
	drops   []volume.Drop
	gone    []volume.ID // dropped, to be reported
	drain   volume.DrainOrder
	codes   string   // whether it can keep shards: "yes", or why it cannot make them; "" for a build that cannot
	old     bool     // its build does not confirm decisions
	knows   uint64   // else the decision that it confirms
	size    int64    // of each copy
	disk    int64    // size of its disk; 0: it does not report any
	lost    []string // ids of the files of volume 1 that a rewrite has lost
	noMerge string   // why it cannot merge copies; "" if it can
	kick    chan struct{}

	diskType, configured volume.DiskType // of its directory: now, and after a restart
	device               string          // the file system of that directory

	unhurried bool // by the last orders

	edit func(*volume.Report) // changes each report; nil for no change
}

func (s *server) run(ctx context.Context) {
	for ctx.Err() == nil {
		s.beat(ctx)
		select {
		case <-ctx.Done():
		case <-time.After(20 * time.Millisecond):
		}
	}
}

func (s *server) beat(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	s.mu.Lock()
	s.kick = make(chan struct{}, 1)
	kick := s.kick
	s.mu.Unlock()
	full := true
	recv := func() (volume.Report, error) {
		if !full {
			select {
			case <-ctx.Done():
				return volume.Report{}, io.EOF
			case <-kick:
			case <-time.After(300 * time.Millisecond):
			}
		}
		if s.isFrozen() {
			<-ctx.Done()
			return volume.Report{}, io.EOF
		}
		defer func() { full = false }()
		return s.report(full), nil
	}
	err := s.lab.current().ServeHeartbeat(ctx, recv, func(o volume.Orders) error { s.obey(ctx, o); return nil })
	cancel()
	if err == nil {
		s.lab.t.Error("a heartbeat ended without a reason")
	}
}

func (s *server) isFrozen() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.frozen
}

func (s *server) report(full bool) volume.Report {
	s.mu.Lock()
	defer s.mu.Unlock()
	r := volume.Report{Node: s.id, Full: full, SupportsShards: s.codes != "", Disks: []volume.DiskReport{{Dir: "/d", Device: s.device, Disk: s.diskType, Max: 100, Used: len(s.copies)}}}
	free := s.disk
	for _, c := range s.copies {
		c.Dir, c.Size = "/d", max(c.Size, s.size)
		if c.Volume == 1 {
			c.Lost, c.LostFiles = len(s.lost), strings.Join(s.lost[:min(len(s.lost), 2)], " ")
		}
		c.MergeErr, c.Spec.Disk = s.noMerge, cmp.Or(s.diskType, c.Spec.Disk)
		r.Copies = append(r.Copies, c)
		free -= c.Size
	}
	r.Disks[0].AllB, r.Disks[0].FreeB = uint64(s.disk), uint64(max(free, 0))
	r.RemovedVolumes, s.gone = s.gone, nil
	if !s.old {
		r.ConfirmedDecision = max(s.knows, 1)
	}
	if s.edit != nil {
		s.edit(&r)
	}
	return r
}

func (s *server) set(c volume.CopyReport) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.copies[c.Volume] = c
	select {
	case s.kick <- struct{}{}:
	default:
	}
}

func (s *server) obey(ctx context.Context, o volume.Orders) {
	s.mu.Lock()
	refuses := s.foreign
	s.unhurried = o.Unhurried
	s.mu.Unlock()
	if refuses {
		return
	}
	if o.Drain != nil {
		s.mu.Lock()
		s.drain = *o.Drain
		s.mu.Unlock()
	}
	for _, e := range o.Entries {
		h, inSync, ok := e.Holder(s.id)
		s.mu.Lock()
		s.told[e.Volume] = e
		has, broken := s.copies[e.Volume], s.broken
		s.mu.Unlock()
		switch {
		case !ok || e.Unsure || s.isFrozen():
		case has.Copy != h.Copy && broken:
			s.set(volume.CopyReport{Volume: e.Volume, Copy: h.Copy, State: volume.CopyFailed, Reason: "no room"})
		case has.Copy != h.Copy && (e.State == volume.StateNew || !inSync):
			s.set(volume.CopyReport{Volume: e.Volume, Copy: h.Copy, Spec: e.Spec, State: volume.CopyHealthy})
		case has.Copy != h.Copy:
			s.set(volume.CopyReport{Volume: e.Volume, Copy: h.Copy, State: volume.CopyLost})
		case has.ReadOnly != (e.State == volume.StateReadOnly):
			has.Epoch, has.ReadOnly = e.Epoch, !has.ReadOnly
			s.set(has)
		}
		s.storeShards(e)
		if (s.drains() || slices.Contains(e.Leaving, h)) && e.Primary == s.id && len(e.InSync) > e.Spec.Placement.Copies() {
			s.lab.wg.Go(func() {
				_, _ = s.lab.current().HandleRequest(ctx, volume.Request{Kind: volume.RequestYield, Volume: e.Volume, Epoch: e.Epoch, From: h})
			})
		}
		switch {
		case e.Primary != s.id:
		case e.Fork == nil && len(e.Joining) > 0:
			s.lab.wg.Go(func() { s.add(ctx, e) })
		case e.Fork != nil && e.Fork.Merge:
			s.lab.wg.Go(func() { s.merge(ctx, e) })
		}
	}
	for _, y := range o.Yield {
		s.mu.Lock()
		e := s.told[y.Volume]
		s.mu.Unlock()
		if h, _, ok := e.Holder(s.id); ok && e.Epoch == y.Epoch {
			s.lab.wg.Go(func() {
				_, _ = s.lab.current().HandleRequest(ctx, volume.Request{Kind: volume.RequestYield, Volume: e.Volume, Epoch: e.Epoch, From: h})
			})
		}
	}
	for _, c := range o.Compact {
		s.lab.wg.Go(func() { s.compact(ctx, c) })
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if o.Decided != 0 && !s.frozen {
		s.knows = o.Decided
		select {
		case s.kick <- struct{}{}:
		default:
		}
	}
	s.drops = append(s.drops, o.Drop...)
	for _, d := range o.Drop {
		if s.copies[d.Volume].Copy == d.Copy {
			delete(s.copies, d.Volume)
			s.gone = append(s.gone, d.Volume)
		}
	}
}

func (s *server) drains() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.drain.Has("/d")
}

// add lets joining copies catch up until they are in sync.
func (s *server) add(ctx context.Context, e volume.Entry) {
	for ctx.Err() == nil {
		for _, h := range e.Joining {
			if s.lab.caughtUp(e.Volume, h) {
				h0, _, _ := e.Holder(s.id)
				if _, err := s.lab.current().HandleRequest(ctx, volume.Request{Kind: volume.RequestAdd, Volume: e.Volume, Epoch: e.Epoch, From: h0, Copies: []volume.Holder{h}}); err == nil || errors.Is(err, volume.ErrStale) {
					return // another entry comes
				}
			}
		}
		select {
		case <-ctx.Done():
		case <-time.After(50 * time.Millisecond):
		}
	}
}

// merge ends the fork of a volume as soon as nothing prevents that.
func (s *server) merge(ctx context.Context, e volume.Entry) {
	from, _, _ := e.Holder(s.id)
	for ctx.Err() == nil {
		s.mu.Lock()
		able := s.noMerge == ""
		s.mu.Unlock()
		if able {
			if _, err := s.lab.current().HandleRequest(ctx, volume.Request{Kind: volume.RequestMerged, Volume: e.Volume, Epoch: e.Epoch, From: from, Copies: e.Fork.Copies}); err == nil || errors.Is(err, volume.ErrStale) {
				return
			}
		}
		select {
		case <-ctx.Done():
		case <-time.After(50 * time.Millisecond):
		}
	}
}

// awaitCaughtUp reports whether the server of copy h runs and the copy is healthy.
func (l *lab) caughtUp(id volume.ID, h volume.Holder) bool {
	l.mu.Lock()
	up, s := !l.closed[h.Node], l.servers[h.Node]
	l.mu.Unlock()
	s.mu.Lock()
	defer s.mu.Unlock()
	c := s.copies[id]
	return up && !s.frozen && !s.behind && c.Copy == h.Copy && c.State == volume.CopyHealthy
}

func (l *lab) server(id volume.NodeID) *server {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.servers[id]
}

func (s *server) dropsSeen() []volume.Drop {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.drops)
}

func (l *lab) cat() *catalog.Catalog {
	c, _ := l.log.Catalog()
	return c
}

// within waits at most d of fake time for cond, and returns the time that it took.
func (l *lab) within(d time.Duration, what string, cond func() bool) time.Duration {
	l.t.Helper()
	return testkit.AwaitWithin(l.t, d, what, func() error {
		if !cond() {
			return errors.New("the condition is false")
		}
		return nil
	})
}

// grown starts a lab with some open volumes of placement p.
func grown(t *testing.T, p volume.Placement, nodes ...volume.NodeID) *lab {
	t.Helper()
	l := newLab(t, nodes...)
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	if _, err := l.current().Grow(ctx, leader.GrowRequest{Spec: volume.Spec{Placement: p}, Count: 8 - p.Copies()}); err != nil {
		t.Fatal(err)
	}
	l.within(time.Second, "all volumes open", func() bool { return l.all(func(e *volume.Entry) bool { return e.State == volume.StateOpen }) })
	return l
}

func (l *lab) all(ok func(*volume.Entry) bool) bool {
	for _, e := range l.cat().Volumes() {
		if !ok(e) {
			return false
		}
	}
	return true
}

// in runs f in a bubble of fake time.
func in(t *testing.T, f func(t *testing.T)) {
	t.Helper()
	t.Parallel()
	synctest.Test(t, f)
}

// inLong is in for a test that idles for many minutes, or has thousands of volumes. -short skips it.
func inLong(t *testing.T, f func(t *testing.T)) {
	t.Helper()
	if testing.Short() {
		t.Skip("it simulates many minutes, or thousands of volumes")
	}
	in(t, f)
}
