//go:build e2e

package drill

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"weedd/cluster"
	"weedd/daemon/config"
	"weedd/daemon/disks/diskset"
	"weedd/volume"
	"weedd/volume/base/vfs"
	"weedd/volume/base/vfs/faultfs"
)

// A machine is one computer with the setting disks. Each of its disks is a host of the world, with one node. Package diskset
// decides which of them run, and how. The methods here stand in for the supervisor, whose processes cannot run in fake time.
type machine struct {
	w      *world
	ip     netip.Addr
	system *faultfs.FS // has the mount points
	bays   []*bay
	faulty []*host // the disks that faults hit in this chapter; at most as many as the store survives
	isOff  bool
	boots  int

	roster   *diskset.Roster // nil after a boot
	disks    atomic.Pointer[cluster.HostDisks]
	lookedAt time.Time
}

// A bay is a mount point.
type bay struct {
	path  string
	holds *host // nil for none
	sight diskset.Sight
}

// The times of the supervisor.
const (
	lookInterval = 500 * time.Millisecond
	hangsAfter   = 2 * time.Second
	workerPause  = time.Second
	longestPause = 30 * time.Second
)

// foundMachine makes a store on blank disks.
func (w *world) foundMachine(disks int) {
	m := &machine{w: w, ip: w.newIP(), system: faultfs.New(0)}
	w.machine = m
	m.disks.Store(new(cluster.HostDisks))
	var claimed []diskset.Sight
	for range disks {
		b := m.newBay()
		m.insertBlank(b)
		claimed = append(claimed, m.claim(b))
	}
	m.roster = diskset.NewRosterFor(config.Config{DisksSurvive: m.losses()}, claimed)
	m.judge()
}

// losses returns how many faulty disks the machine bears.
func (m *machine) losses() int { return int(m.w.shape.replication[2] - '0') }

func (m *machine) newBay() *bay {
	b := &bay{path: filepath.Join(m.w.dir, "mnt", fmt.Sprint("disk", len(m.bays)+1))}
	m.w.must(errors.Join(m.system.MkdirAll(b.path), os.MkdirAll(b.path, 0o700)))
	m.bays = append(m.bays, b)
	return b
}

func (m *machine) bayOf(h *host) *bay { return find(m.bays, func(b *bay) bool { return b.holds == h }) }
func (m *machine) bayAt(path string) *bay {
	return find(m.bays, func(b *bay) bool { return b.path == path })
}

// insertBlank mounts a new disk. It counts as lost while no roster lists it. The node's small files and its volumes are
// two file systems in one condition, so that the checks find the volumes where other hosts have them.
func (m *machine) insertBlank(b *bay) {
	w := m.w
	h := &host{w: w, number: len(w.hosts) + 1, ip: m.ip, server: true, lost: true, lacksMetadata: w.chapter.has(^cause(0))}
	h.root, h.disks = faultfs.New(h.seed()), []*disk{{capacity: w.shape.capacity(), sharedWith: h}}
	h.disks[0].replace(h.seed())
	w.must(os.Mkdir(h.dataDir(), 0o700))
	w.hosts = append(w.hosts, h)
	m.mount(h, b)
}

// mount puts a disk into a bay, in place of what is there. A link leads to what its node has on the real file system.
func (m *machine) mount(h *host, b *bay) {
	if b.holds != nil {
		b.holds.kill()
		b.holds.reap()
	}
	link := diskset.NodeDir(b.path)
	m.w.must(errors.Join(os.RemoveAll(link), os.Symlink(h.dataDir(), link)))
	b.holds, h.disks[0].path, h.disks[0].unmounted = h, config.Config{Data: link}.DefaultDisk().Path, false
	m.w.journal.note("mount %s at %s", h, b.path)
}

// fs returns the file systems as they are mounted now.
func (m *machine) fs() vfs.FS {
	mounts := faultfs.Mounts{"/": m.system}
	for _, b := range m.bays {
		if h := b.holds; h != nil && !h.disks[0].unmounted {
			mounts[b.path], mounts[h.disks[0].path] = h.root, h.disks[0].fs
		}
	}
	return mounts
}

// look renews the sight of a bay. The goroutine of the steps must not wait for a disk that hangs.
func (m *machine) look(b *bay) {
	if h := b.holds; h == nil || h.disks[0].hangs == nil {
		var err error
		b.sight, err = diskset.Look(m.fs(), b.path)
		m.w.must(err)
	} else if time.Since(h.disks[0].hangsSince) > hangsAfter || b.sight.Path == "" {
		b.sight.Path, b.sight.Trouble, b.sight.Why = b.path, cluster.DiskHanging, "it does not respond"
	}
}

func (m *machine) sights() (all []diskset.Sight) {
	for _, b := range m.bays {
		m.look(b)
		all = append(all, b.sight)
	}
	return all
}

func (m *machine) claim(b *bay) diskset.Sight {
	m.w.must(diskset.Claim(m.fs(), b.path))
	m.look(b)
	return b.sight
}

// label gives a member's disk the roster, if it works.
func (m *machine) label(b *bay) {
	member, ok := m.roster.Member(b.sight.Node)
	if ok && member.Path == b.path && b.sight.Trouble == "" && b.holds.disks[0].hangs == nil && !m.roster.Equal(b.sight.Roster) {
		_ = diskset.WriteLabel(m.fs(), b.path, m.roster) // the next look shows whether it has worked
		m.look(b)
	}
}

// supervise looks at the disks when that is due.
func (m *machine) supervise() {
	if m != nil && !m.isOff && time.Since(m.lookedAt) >= lookInterval {
		m.judge()
	}
}

// judge brings the labels and the nodes in line with what is at the mount points.
func (m *machine) judge() {
	roster, disks := diskset.Judge(m.roster, m.sights())
	if roster == nil {
		m.w.fail(checkIdentity, "the disks have no store")
	}
	m.roster, m.lookedAt = roster, time.Now()
	for _, b := range m.bays {
		m.label(b)
	}
	for _, h := range m.w.hosts {
		m.tend(h)
	}
	for i, d := range disks {
		if d.State == cluster.DiskWorking {
			disks[i].State, disks[i].Why = m.stateOfNode(m.bayAt(d.Path).holds)
		}
		if !slices.Contains(m.disks.Load().Disks, disks[i]) {
			m.w.journal.note("%s is %s %s", d.Path, disks[i].State, disks[i].Why)
		}
	}
	m.disks.Store(&cluster.HostDisks{Set: roster.Set, Disks: disks, SurvivesTwo: roster.SurvivesTwo})
	m.w.publishAddresses()
}

// tend ends the node of a disk that is gone, or has other roles now. A new member's node starts.
func (m *machine) tend(h *host) {
	member, isMember := m.roster.Member(volume.NodeID(h.nodeID()))
	switch {
	case isMember && h.isRetired:
		m.w.fail(checkIdentity, "%s was replaced or removed, and is part of the store again", h)
	case !isMember:
		h.lost, h.isRetired = true, h.member.Node != ""
		if h.process != nil {
			h.stop()
		}
		return
	case h.lost:
		h.lost, h.retry = false, time.Now()
	case h.process != nil && (h.master != member.Master || m.isOutOfUse(h)):
		h.kill()
		h.retry = time.Now().Add(workerPause)
	}
	h.member, h.master = member, member.Master
}

// isOutOfUse reports whether a disk has a trouble that ends its node. One that hangs may come back.
func (m *machine) isOutOfUse(h *host) bool {
	return !slices.Contains([]cluster.DiskState{"", cluster.DiskHanging}, m.bayOf(h).sight.Trouble)
}

// mayStart reports whether a disk is well, and its own label lists it.
func (m *machine) mayStart(h *host) bool {
	b := m.bayOf(h)
	if b == nil || m.isOff {
		return false
	}
	m.look(b)
	_, isLabelled := b.sight.Roster.Member(h.member.Node)
	return isLabelled && b.sight.Trouble == "" && b.path == h.member.Path && h.disks[0].hangs == nil
}

func (m *machine) stateOfNode(h *host) (_ cluster.DiskState, why string) {
	switch {
	case h.process != nil && h.process.Daemon() != nil:
		why = h.process.Daemon().DiskTrouble()
		if why == "" {
			return cluster.DiskWorking, ""
		}
		return cluster.DiskFailing, why
	case h.failure != nil:
		return cluster.DiskFailing, h.failure.Error()
	}
	return cluster.DiskStarting, ""
}

// isReady reports whether a node would get new connections to the machine's ports.
func (m *machine) isReady(h *host) bool {
	if h.process == nil || h.process.Daemon() == nil {
		return false
	}
	d := h.process.Daemon()
	return m.bayOf(h).sight.Trouble == "" && len(d.Reasons()) == 0 && d.DiskTrouble() == ""
}

// nodeConfig derives a node's configuration from the machine's. Clients reach each gateway at a port of its own.
func (m *machine) nodeConfig(machine config.Config, h *host) config.Config {
	cfg := m.roster.NodeConfig(machine, h.member)
	if cfg.HasS3() {
		cfg.S3.HTTP.Port = h.gatewayPort()
	}
	return cfg
}

// ownPorts returns a configuration that has the ports of a disk's node.
func (h *host) ownPorts() config.Config {
	machine := config.Default()
	machine.Address = h.ip.String()
	return new(diskset.Roster).NodeConfig(machine, diskset.Member{Slot: h.member.Slot, Master: true})
}

// decide puts a change into effect, as far as the supervisor's memory goes. It reports whether that was allowed.
func (m *machine) decide(c diskset.Change) bool {
	m.judge()
	plan, err := c.Plan(*m.disks.Load(), m.sights())
	m.w.journal.note("$ weedd disk %s %s %s: %v", c.Kind, c.New, c.Old, err)
	if err != nil {
		return false
	}
	if c.New != "" {
		plan.Blank = m.claim(m.bayAt(c.New))
	}
	m.roster = plan.Apply(m.roster)
	return true
}

// carryOut is a command under weedd disk, and reports whether it has succeeded.
func (m *machine) carryOut(c diskset.Change) bool {
	defer m.judge()
	return m.decide(c)
}
