//go:build e2e

package drill

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"weedd/cluster"
	"weedd/daemon"
	"weedd/daemon/disks/diskset"
	"weedd/daemon/tests/daemontest"
	"weedd/volume/base/vfs"
	"weedd/volume/base/vfs/faultfs"
	"weedd/volume/base/vnet/faultnet"
)

// A host is a machine with weedd installed.
type host struct {
	w              *world
	number         int
	ip             netip.Addr
	master, server bool
	rack           int
	root           *faultfs.FS // has the data directory, except raft's part
	disks          []*disk
	clockAhead     time.Duration
	reloads        int // chooses the values of keys that change live
	boots          int
	nodeIDs        int // how many it has had
	upgraded       bool
	lost           bool // for good, with its disks
	frozen         bool
	snapshot       *snapshot
	startedAt      time.Time
	unpoweredSince time.Time // zero unless it has not started since a power cut
	diskRestored   bool      // a disk was rolled back without the ledger, which may have forgotten its copies
	wasLeftBehind  bool      // the volumes of its copies once went on without them, after a power cut or the move of a disk
	lacksMetadata  bool      // in this chapter it has had no metadata of S3, or damaged metadata
	hasCrashImage  bool      // see freezeMetadata
	doomedUploads  int       // acknowledged ones behind a damaged entry of its log of the metadata

	member    diskset.Member // if it is a disk of a machine
	isRetired bool           // it was one, and a label says that it is no longer

	metadataNearlyFull atomic.Bool
	wrongKeys          []string // in place of the lines that all masters should have

	process *daemontest.Process   // nil while weedd does not run
	ended   []*daemontest.Process // whose goroutines may not have returned yet
	failure error                 // why weedd has last ended by itself
	retry   time.Time             // when systemd starts weedd again; zero for never
}

// primaryWaits is how long a primary waits for a copy that may be longer (R25).
const primaryWaits = 2 * time.Second

const restartPause = 2 * time.Second // RestartSec of the units

func (w *world) newHost(roles string, rack int) *host {
	h := &host{w: w, number: len(w.hosts) + 1, ip: w.newIP(), master: strings.Contains(roles, "m"), server: strings.Contains(roles, "v"), rack: rack}
	if h.server {
		for i := range w.shape.disks {
			h.disks = append(h.disks, &disk{path: fmt.Sprintf("/srv/disk%d", i+1), capacity: w.shape.capacity()})
		}
	}
	h.install()
	h.lacksMetadata = w.chapter.has(^cause(0)) // a founder misses nothing
	w.hosts = append(w.hosts, h)
	w.announce()
	return h
}

// newIP returns a loopback address, so that no packet could leave the machine even if a daemon
// bypassed faultnet.
func (w *world) newIP() netip.Addr {
	w.lastIP++
	return netip.AddrFrom4([4]byte{127, 9, 0, w.lastIP})
}

func (h *host) String() string     { return fmt.Sprintf("%sh%d", h.w.prefix, h.number) }
func (h *host) dataDir() string    { return filepath.Join(h.w.dir, h.String()) }
func (h *host) raftDir() string    { return filepath.Join(h.dataDir(), "raft") }
func (h *host) configFile() string { return h.dataDir() + ".toml" }
func (h *host) responsive() bool   { return h.process != nil && !h.frozen }

func (h *host) masterAddr() string {
	if h.w.machine != nil {
		return h.ownPorts().MasterAddr()
	}
	return h.ip.String() + ":9333"
}

func (h *host) serverAddr() string {
	if h.w.machine != nil {
		return h.ownPorts().VolumeAddr()
	}
	return h.ip.String() + ":8080"
}

// seed returns a number for the next random outcome on this host.
func (h *host) seed() uint64 { return h.w.shape.seed<<16 + uint64(h.number<<8+h.boots) }

// install gives the host an empty system and empty disks.
func (h *host) install() {
	h.emptyDataDir()
	for _, d := range h.disks {
		d.replace(h.seed())
	}
}

func (h *host) emptyDataDir() {
	h.reap()
	h.root = faultfs.New(h.seed())
	h.w.must(errors.Join(os.RemoveAll(h.dataDir()), h.root.MkdirAll(h.dataDir())))
	for _, d := range h.disks {
		h.w.must(h.root.MkdirAll(d.path))
	}
}

// nodeID returns the id in the data directory; "" for none.
func (h *host) nodeID() string { return h.dataFile("node-id") }

func (h *host) dataFile(name string) string {
	dir := h.dataDir()
	if h.w.machine != nil {
		dir = diskset.NodeDir("/")
	}
	text, _ := h.root.Peek(filepath.Join(dir, name))
	return strings.TrimSpace(string(text))
}

// fs returns the file systems as they are mounted now.
func (h *host) fs() vfs.FS {
	if h.w.machine != nil {
		return h.w.machine.fs()
	}
	mounts := faultfs.Mounts{"/": h.root}
	for _, d := range h.disks {
		if !d.unmounted {
			mounts[d.path] = d.fs
		}
	}
	return mounts
}

// start starts weedd, unless it runs.
func (h *host) start() {
	if h.process != nil || h.lost {
		return
	}
	m := h.w.machine
	if m != nil && !m.mayStart(h) {
		h.retry = time.Now().Add(lookInterval)
		return
	}
	h.reap()
	h.giveNodeID()
	h.wasLeftBehind = h.wasLeftBehind || !h.unpoweredSince.IsZero() && time.Since(h.unpoweredSince) > primaryWaits
	h.unpoweredSince, h.startedAt = time.Time{}, time.Now()
	cfg, ahead := h.configure(), h.clockAhead
	o := daemon.Options{
		Version: "drill", Memory: 1 << 30, VolumeFiles: h.w.shape.openFiles,
		Net: h.w.net.Host(h.ip), FS: h.fs(), Boot: fmt.Sprint(h.seed()), Now: func() time.Time { return h.w.now().Add(ahead) },
		MetadataNearlyFull: h.metadataNearlyFull.Load,
	}
	if m != nil {
		o.HostDisks = func() cluster.HostDisks { return *m.disks.Load() }
	}
	if !h.upgraded {
		o.Protocol = uint8(h.w.shape.protocol)
	}
	if h.w.shape.small {
		o.MinFree = smallMinFree
		if h.w.shape.machine && h.w.shape.trash > 0 { // or the planner would count its tiny volumes mostly as padding
			o.ShardBlock = smallShardBlock
		}
	}
	h.process, h.retry = daemontest.Launch(cfg, o, processLog{h.w.journal, h.String()}, logFormat()), time.Time{}
}

// supervise starts weedd again after it has failed, as systemd does.
func (h *host) supervise() {
	if !h.retry.IsZero() && time.Now().After(h.retry) {
		h.start()
	}
	if h.process == nil {
		return
	}
	select {
	case <-h.process.Done():
		h.failure = h.process.Err()
		h.kill()
		h.w.blame(died)
		h.retry = time.Now().Add(restartPause)
	default:
	}
}

// stop is a planned stop. A daemon that stops without an error must have closed everything.
func (h *host) stop() {
	if p := h.process; h.responsive() {
		p.Stop()
		select {
		case <-p.Done():
			h.awaitSlowDisks()
			if open := h.openFiles(); p.Err() == nil && open > 0 {
				h.w.fail(checkRest, "%s has stopped, and left %d files open", h, open)
			}
		case <-time.After(stopLimit + daemon.StopGrace): // then the program exits
		}
	}
	h.kill()
}

// awaitSlowDisks gives an operation that the store has abandoned the time to close its files. A real
// process would not outlive the stop (limit 22).
func (h *host) awaitSlowDisks() {
	const writes = 8 // of one operation
	for _, d := range h.disks {
		if d.fs.OpenFiles() > 0 {
			time.Sleep(time.Until(d.slowUntil.Add(time.Second))) // its later calls take a millisecond each
		}
		for i := 0; i < writes && d.delay > 0 && d.fs.OpenFiles() > 0; i++ {
			time.Sleep(d.delay)
		}
	}
}

func (h *host) openFiles() int {
	n := h.root.OpenFiles()
	for _, d := range h.disks {
		n += d.fs.OpenFiles()
	}
	return n
}

// kill ends the process at once. What it has written stays, synced or not.
func (h *host) kill() {
	h.freezeMetadata()
	h.halt((*faultnet.Host).Kill, (*faultfs.FS).Kill)
}

// powerOff silences the host at once. What was not synced may be lost.
func (h *host) powerOff() {
	h.freezeMetadata()
	h.cutPower()
}

// cutPower is powerOff after freezeMetadata.
func (h *host) cutPower() {
	h.boots++
	if h.unpoweredSince.IsZero() {
		h.unpoweredSince = time.Now()
	}
	h.w.net.Host(h.ip).PowerOff()
	h.halt(func(*faultnet.Host) {}, func(fs *faultfs.FS) *faultfs.FS { return fs.Crash(h.seed() * uint64(h.boots%2)) })
}

// halt cuts the process off from network and disks. Go cannot end its goroutines, so they are
// asked to return, and can affect nothing meanwhile.
func (h *host) halt(disconnect func(*faultnet.Host), detach func(*faultfs.FS) *faultfs.FS) {
	p := h.process
	if p != nil {
		p.Mute()
		disconnect(p.Host())
	}
	h.root = detach(h.root)
	for _, d := range h.disks {
		d.fs = detach(d.fs)
		d.apply()
	}
	if p != nil {
		p.Abort()
		h.ended = append(h.ended, p)
	}
	h.process, h.frozen, h.retry = nil, false, time.Time{}
}

// reap waits until the ended processes have let go of the directories on the real file system.
func (h *host) reap() {
	for _, p := range h.ended {
		select {
		case <-p.Done():
		case <-time.After(time.Minute):
			h.w.fail(checkRest, "the goroutines of %s do not return\n%s", h, stacks())
		}
	}
	h.ended = nil
	h.thawMetadata()
}
