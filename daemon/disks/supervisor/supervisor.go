// Package supervisor runs one node for each disk of a host, behind one set of ports.
//
// The supervisor never touches a disk, because a process that waits for a hung one cannot be ended, and keeps its
// ports. Instead it starts a process for each configured path: a worker. The worker looks at the path, writes the label, and
// runs the node. work.go, run.go and handed.go run in the worker's process, and link.go has the messages between the two.
package supervisor

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"
	"time"

	sd "github.com/coreos/go-systemd/v22/daemon"

	"weedd/cluster"
	"weedd/daemon"
	"weedd/daemon/config"
	"weedd/daemon/disks/diskset"
	"weedd/volume/base/pace"
)

// Options are what the surrounding program passes to Run.
type Options struct {
	daemon.Options // of these, Log, Reload, Ready and Memory count

	Environ []string // for the workers
}

type supervisor struct {
	log       *slog.Logger
	memory    int64
	workerEnv []string
	madeKey   string // the file of the cluster key, if the configuration has none
	listeners []net.Listener
	commands  sync.Mutex // held while the roster is changed

	mu            sync.Mutex
	cfg           config.Config
	reloads       int
	workers       []*worker
	roster        *diskset.Roster // nil while no store is found
	oldNode       cluster.NodeID  // the node that had the store before a conversion; "" for none
	host          cluster.HostDisks
	stage         stage
	changed       chan struct{} // closed and replaced at each change
	changedAt     time.Time
	turn          int // counts connections
	unservedSince map[int]time.Time

	oldHasMinIOCORS bool // the old node has begun with config.S3.MinIOCORS
}

// Run runs the host's nodes until ctx ends, and then stops them. On blank disks it first makes a store.
func Run(ctx context.Context, cfg config.Config, o Options) error {
	s := &supervisor{log: o.Log, memory: o.Memory, cfg: cfg, changed: make(chan struct{}), unservedSince: map[int]time.Time{}}
	defer s.closePorts()
	if err := errors.Join(s.listen(), s.listenForCommands()); err != nil {
		return err
	}
	cleanUp, err := s.prepareSecrets(o.Environ)
	if err != nil {
		return err
	}
	defer cleanUp()
	ticking, stopTicking := context.WithCancel(context.WithoutCancel(ctx))
	defer stopTicking()
	go s.tick(ticking)
	go s.watchMasters(ctx, cfg.Address)
	defer s.stop()
	if err := s.open(ctx); err != nil {
		return err
	}
	s.logIgnoredSettings()
	notify(sd.SdNotifyReady)
	go func() {
		if s.await(ctx, s.isReady) == nil && o.Ready != nil {
			o.Ready()
		}
	}()
	for {
		select {
		case <-ctx.Done():
			return nil
		case load := <-o.Reload:
			notify(sd.SdNotifyReloading + "\n" + sd.SdNotifyMonotonicUsec())
			cfg := load()
			s.change(func() { s.cfg, s.reloads = cfg, s.reloads+1 })
			s.findPaths()
			notify(sd.SdNotifyReady)
		}
	}
}

func (s *supervisor) logIgnoredSettings() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, note := range s.host.Ignored {
		s.log.Warn("a setting is ignored", "why", note)
	}
}

// notify tells systemd something, if that runs the process.
func notify(state string) { _, _ = sd.SdNotify(false, state) }

// tick looks for new mount points, and feeds systemd's watchdog. Each findPaths also calls change, which notices
// workers that have fallen silent, and those whose time to start again has come.
func (s *supervisor) tick(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-pace.AfterTick(reportInterval):
			s.findPaths()
			notify(sd.SdNotifyWatchdog)
		}
	}
}

// findPaths adds a worker for each configured path that has none. The worker of another path ends, unless it has a node.
func (s *supervisor) findPaths() {
	s.mu.Lock()
	cfg := s.cfg
	s.mu.Unlock()
	paths, _ := cfg.DiskPaths() // the configuration is valid
	s.change(func() {
		s.workers = slices.DeleteFunc(s.workers, func(w *worker) bool {
			isNeeded := w.isOld || slices.Contains(paths, w.path) || w.order.Config != nil && w.process != nil || w.report.Runs
			if !isNeeded {
				w.send(order{Stage: ending})
			}
			return !isNeeded
		})
		for _, path := range paths {
			if s.workerAt(path) == nil && len(s.workers) < 2*config.MaxDisks {
				s.workers = append(s.workers, &worker{path: path})
			}
		}
	})
}

func (s *supervisor) workerAt(path string) *worker {
	if i := slices.IndexFunc(s.workers, func(w *worker) bool { return w.path == path && !w.isOld }); i >= 0 {
		return s.workers[i]
	}
	return nil
}

// change changes the state under the mutex, and then brings the workers in line with it.
func (s *supervisor) change(do func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.excuseOwnPause()
	do()
	s.tendProcesses()
	if s.roster != nil || s.areAllKnown() { // the first roster needs all labels, since a disk that was replaced has an outdated one
		s.judge()
	}
	for _, w := range s.workers {
		w.send(s.orderFor(w))
	}
	close(s.changed)
	s.changed = make(chan struct{})
}

// excuseOwnPause subtracts from each worker's silence a time in which this process has not run, as in a paused
// container. Otherwise tendProcesses would kill all other workers as soon as one master has reported again.
func (s *supervisor) excuseOwnPause() {
	if pause := time.Since(s.changedAt); pause > lateAfter { // while this process runs, tick calls change more often than that
		for _, w := range s.workers {
			w.heardAt = w.heardAt.Add(pause)
		}
	}
	s.changedAt = time.Now()
}

// await returns when a condition holds, which it checks under the mutex.
func (s *supervisor) await(ctx context.Context, holds func() bool) error {
	for {
		s.mu.Lock()
		isDone, changed := holds(), s.changed
		s.mu.Unlock()
		if isDone {
			return nil
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-changed:
		}
	}
}

// tendProcesses starts the processes that are missing, resets the connections of those that hold up their clients, and kills
// those that stay silent. It spares them while no master is sound: the whole host has then stalled, and clients have nowhere better to go.
func (s *supervisor) tendProcesses() {
	hasSoundMaster := slices.ContainsFunc(s.workers, func(w *worker) bool { return w.fitnessFor(port{forMasters: true}) >= sound })
	for _, w := range s.workers {
		switch {
		case w.process == nil && s.stage == serving && time.Now().After(w.spawnAt):
			if err := s.spawn(w); err != nil {
				w.spawnAt = time.Now().Add(firstPause)
				s.log.Error("cannot start the process of a disk", "disk", w.path, "err", err)
			}
		case w.process == nil:
		case w.silence() > killAfter && hasSoundMaster:
			_ = w.process.os.Kill() // it may have ended just now
			fallthrough
		case w.holdsUpClients() && hasSoundMaster || w.report.Failure != "":
			w.process.handover.resetAll()
		}
	}
}

func (s *supervisor) areAllKnown() bool {
	return !slices.ContainsFunc(s.workers, func(w *worker) bool { return !w.isKnown() })
}

func (s *supervisor) sights() (sights []diskset.Sight) {
	for _, w := range s.workers {
		if w.isKnown() && !w.isOld {
			sights = append(sights, w.sight())
		}
	}
	return sights
}

// judge finds the roster and the state of each disk, and logs what has changed.
func (s *supervisor) judge() {
	if s.roster != nil && s.hasLeaderOf(s.roster) {
		s.roster = s.roster.Settled()
	}
	roster, disks := diskset.Judge(s.roster, s.sights())
	if roster == nil && s.oldNode != "" {
		s.host = diskset.Unconverted(s.oldNode, s.sights())
	}
	if roster == nil || s.stage != serving {
		return
	}
	for i, d := range disks {
		if w := s.workerAt(d.Path); d.State == cluster.DiskWorking && roster.Disks[i].MustSetAside(w.sight()) && !s.hasLeaderOf(roster) {
			disks[i].GivenUp, disks[i].State = true, cluster.DiskFailing
			disks[i].Why = "weedd recover has given up its master, which can only join the others anew"
		} else if d.State == cluster.DiskWorking {
			w.setStateOfNode(&disks[i])
		} else if w != nil {
			w.failure, w.pause, w.startAt = "", 0, time.Time{} // the disk was the cause, so its node may start once it is back
		}
	}
	s.noteClones(roster, disks)
	s.noteRunsApart(roster, disks)
	diskset.NoteUnfit(disks, s.sights(), s.cfg)
	if !slices.Equal(disks, s.host.Disks) {
		s.announce(disks)
	}
	s.roster, s.host = roster, cluster.HostDisks{Set: roster.Set, Trial: s.cfg.DisksTrial, Disks: disks, SurvivesTwo: roster.SurvivesTwo, Converting: roster.OldNode}
	s.host.Ignored = roster.IgnoredNotes(s.cfg)
	for _, w := range s.workers {
		if roster.IsFormer(w.sight()) {
			s.host.Former = append(s.host.Former, w.report.Former...)
		}
	}
}

// noteClones raises the roster's stamp at the start, and when a second disk with a member's id appears. It also keeps
// the mark OldClone on a disk in use, which diskset.Judge no longer recognizes once the disk has got a new label.
func (s *supervisor) noteClones(roster *diskset.Roster, disks []cluster.HostDisk) {
	isNewDuplicate := func(d cluster.HostDisk) bool {
		return d.State == cluster.DiskDuplicate && !slices.Contains(s.host.Disks, d)
	}
	if s.host.Set == "" || slices.ContainsFunc(disks, isNewDuplicate) {
		roster.Stamp++
	}
	for i, d := range disks {
		wasClone := func(was cluster.HostDisk) bool { return was.OldClone && was.Node == d.Node && was.Path == d.Path }
		disks[i].OldClone = d.OldClone || slices.ContainsFunc(s.host.Disks, wasClone)
	}
}

// noteRunsApart raises the roster's stamp when a master's disk goes out of use, so that the labels show which masters have gone on
// without it. It logs the disks that have run apart, and keeps that mark on a member, which is about to get a new label.
func (s *supervisor) noteRunsApart(roster *diskset.Roster, disks []cluster.HostDisk) {
	for i, d := range disks {
		wasInUse := func(was cluster.HostDisk) bool { return was.Node == d.Node && was.State == cluster.DiskWorking }
		if d.Master && d.IsFaulty() && slices.ContainsFunc(s.host.Disks, wasInUse) {
			roster.Stamp++
		}
		if slices.ContainsFunc(s.host.Disks, func(was cluster.HostDisk) bool { return was.RanApart && was.Node == d.Node && was.Path == d.Path }) {
			disks[i].RanApart = d.RanApart || d.IsMember()
		} else if d.RanApart {
			s.log.Warn("a disk has been in use without the master that the store has continued with; what clients changed then may be lost", "disk", d.Path)
		}
	}
}

// runsGivenUpMaster reports whether a master still runs that the roster has given up, as when the disks with the newer labels
// were mounted late. It could overwrite the state of any master that starts. One whose disk hangs may never end, and is not waited for.
func (s *supervisor) runsGivenUpMaster(r *diskset.Roster) bool {
	return slices.ContainsFunc(s.workers, func(w *worker) bool { return w.hasGivenUpMaster(r) && !w.isStuck() })
}

// hasLeaderOf reports whether the masters that the roster has not given up have a leader. Until then, `weedd recover` may need the state of the others.
func (s *supervisor) hasLeaderOf(r *diskset.Roster) bool {
	return s.isReady() && !s.runsGivenUpMaster(r)
}

// announce tells the log and systemd of the disks' new states.
func (s *supervisor) announce(disks []cluster.HostDisk) {
	members, working := 0, 0
	for _, d := range disks {
		if d.IsMember() {
			members++
		}
		if d.State == cluster.DiskWorking {
			working++
		}
		isAnnounced := func(was cluster.HostDisk) bool {
			return was.Path == d.Path && was.Node == d.Node && was.Master == d.Master && was.State == d.State && was.Why == d.Why
		}
		switch {
		case slices.ContainsFunc(s.host.Disks, isAnnounced) || d.State == cluster.DiskStarting:
		case d.State == cluster.DiskWorking:
			s.log.Info("a disk is in use", "disk", d.Path, "node", d.Node, "master", d.Master)
		case d.IsMember():
			s.log.Error("a disk of the store is out of use; weedd status says what to do", "disk", d.Path, "state", d.State, "why", d.Why)
		default:
			s.log.Info("a path has no disk of the store", "disk", d.Path, "state", d.State, "why", d.Why)
		}
	}
	notify(fmt.Sprintf("STATUS=%d of %d disks work", working, members))
}

// orderFor returns what a worker should do now. A node starts only from a disk whose own label lists it. It goes on
// while its disk hangs; at any other trouble its worker ends it.
func (s *supervisor) orderFor(w *worker) order {
	o := order{Claim: w.isClaimed, Reloads: s.reloads, Host: s.host, Stage: s.stage}
	if w.isOld {
		return s.orderForOld(w, o)
	}
	if w.hasGivenUpMaster(s.roster) {
		o.Stage = ending
		return o
	}
	sight := w.sight()
	o.Survey = s.roster.IsFormer(sight)
	m, isMember := s.roster.Member(sight.Node)
	if !isMember || m.Path != w.path || !w.isFresh {
		return o
	}
	o.Node, o.Label = m.Node, s.roster
	if m.MustSetAside(sight) {
		if s.hasLeaderOf(s.roster) {
			o.SetAside = m.GivenUp
		}
		return o
	}
	_, isLabelled := sight.Roster.Member(m.Node)
	mayStart := isLabelled && sight.Trouble == "" && time.Now().After(w.startAt) && !s.runsGivenUpMaster(s.roster)
	if (mayStart || w.order.Config != nil) && !w.mustRestart {
		cfg := s.roster.NodeConfig(s.withKey(s.cfg), m)
		o.Config, o.Memory = &cfg, s.roster.MemoryOf(m, s.memory)
	}
	return o
}

func (s *supervisor) isReady() bool {
	return slices.ContainsFunc(s.workers, func(w *worker) bool { return w.fitnessFor(port{forMasters: true}) >= ready })
}

// stop ends all workers. First the clients finish everywhere, since each request needs several nodes.
func (s *supervisor) stop() {
	s.mu.Lock()
	limit, delay := s.cfg.Limits.Stop, s.cfg.S3.StopDelay
	s.mu.Unlock()
	notify(fmt.Sprintf("%s\nEXTEND_TIMEOUT_USEC=%d", sd.SdNotifyStopping, (limit + daemon.StopGrace).Microseconds()))
	ctx, cancel := context.WithTimeout(context.Background(), limit+daemon.StopGrace/2)
	defer cancel()
	allHave := func(is func(*worker) bool) func() bool {
		return func() bool {
			return !slices.ContainsFunc(s.workers, func(w *worker) bool { return w.process != nil && !w.isStuck() && !is(w) })
		}
	}
	defer time.AfterFunc(min(delay, limit/2), s.closePorts).Stop()
	for _, next := range []stage{finishing, settling} {
		s.change(func() { s.stage = next })
		_ = s.await(ctx, allHave(func(w *worker) bool { return w.report.Finished == next || !w.report.Runs }))
	}
	s.change(func() { s.stage = ending })
	_ = s.await(ctx, allHave(func(*worker) bool { return false }))
	s.change(func() {
		for _, w := range s.workers {
			if w.process != nil {
				s.log.Warn("the process of a disk does not end, most likely because the disk hangs; no acknowledged write is lost", "disk", w.path)
				_ = w.process.os.Kill()
				w.process.handover.resetAll()
			}
		}
	})
}

func (s *supervisor) closePorts() {
	for _, l := range s.listeners {
		_ = l.Close()
	}
}
