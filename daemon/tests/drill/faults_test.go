//go:build e2e

package drill

import (
	"slices"
	"time"

	"weedd/volume/base/progress"
	"weedd/volume/base/vfs/faultfs"
	"weedd/volume/base/vfs/harddisk"
	"weedd/volume/base/vnet/faultnet"
)

// This file has the faults that destroy nothing that was synced.

func choose[T any](pick int, of ...T) T { return of[pick%len(of)] }

func kill(w *world, h *host, s step) {
	h.kill()
	w.startLater(s.lasts, h)
}

func powerCut(w *world, h *host, s step) {
	h.powerOff()
	w.startLater(s.lasts, h)
}

// powerCutAll lets h return late, and the others soon.
func powerCutAll(w *world, h *host, s step) {
	for i, other := range w.present() {
		other.powerOff()
		w.blame(died)
		if other != h {
			w.startLater(time.Second+time.Duration(s.pick*(i+1)%7)*300*time.Millisecond, other)
		}
	}
	w.startLater(time.Second+s.lasts, h)
}

// freeze is SIGSTOP as other nodes see it. The timers of the frozen daemon go on.
func freeze(w *world, h *host, s step) {
	p := h.process
	if !h.responsive() {
		return
	}
	p.Host().Freeze(true)
	h.frozen = true
	w.later(s.lasts, "thaw "+h.String(), func() {
		if h.process == p {
			p.Host().Freeze(false)
			h.frozen = false
		}
	})
}

// link changes the link from a to b for a while.
func (w *world) link(a, b *host, l faultnet.Link, lasts time.Duration) {
	from, to := a.ip, b.ip
	if from != to {
		w.net.SetLink(from, to, l)
		w.later(lasts, linkName(a, b), func() { w.net.SetLink(from, to, lan) })
	}
}

func linkName(a, b *host) string { return "the link from " + a.String() + " to " + b.String() }

// isolate cuts h off from the other hosts. Clients still reach it.
func isolate(w *world, h *host, s step) {
	for _, other := range w.present() {
		w.link(h, other, faultnet.Link{Cut: true}, s.lasts)
		w.link(other, h, faultnet.Link{Cut: true}, s.lasts)
	}
}

func cutLink(w *world, h *host, s step) {
	other := choose(s.pick/2, w.present()...)
	w.link(h, other, faultnet.Link{Cut: true}, s.lasts)
	if s.pick%2 == 0 {
		w.link(other, h, faultnet.Link{Cut: true}, s.lasts)
	}
}

var slowLinks = []faultnet.Link{
	{Delay: 50 * time.Millisecond, Rate: 1250_000}, {Delay: 200 * time.Millisecond},
	{Delay: time.Millisecond, Loss: 0.3}, {Delay: time.Millisecond, Rate: 200_000},
}

func slowLink(w *world, h *host, s step) {
	l := choose(s.pick, slowLinks...)
	for _, other := range w.present() {
		w.link(h, other, l, s.lasts)
		w.link(other, h, l, s.lasts)
	}
}

// setWrongClock restarts h with a wrong clock, which stays so until the status complains. It
// takes three clocks to outvote one, so that is all that a story asks of the cluster (limit 7).
func setWrongClock(w *world, h *host, s step) {
	if len(w.present()) < 3 || slices.ContainsFunc(w.hosts, func(h *host) bool { return h.clockAhead != 0 }) {
		return
	}
	h.kill()
	if h.master {
		w.team.hadWrongClock.Store(true)
	}
	h.clockAhead = choose(s.pick, 2*time.Hour, -2*time.Hour, time.Until(time.Unix(0, 0)), 400*24*time.Hour)
	w.startLater(time.Second, h)
}

// trouble changes the condition of a disk of h for a while.
func (w *world) trouble(h *host, s step, begin, end func(*medium)) *host {
	h = w.server(h)
	d := choose(s.pick, h.disks...)
	begin(&d.medium)
	d.apply()
	w.later(s.lasts, s.verb+" "+h.String()+":"+d.path, func() {
		for _, h := range w.hosts { // it may have been swapped
			for _, d := range h.disks {
				end(&d.medium)
				d.apply()
			}
		}
	})
	return h
}

func fullDisk(w *world, h *host, s step) {
	free := choose[int64](s.pick/6, 0, 100<<10, 10<<20, 40<<20)
	w.trouble(h, s, func(m *medium) { m.size = min(m.fs.Used()+free, m.capacity) }, func(m *medium) { m.size = m.capacity })
}

// readOnlyDisk restarts the host in half of the cases, so that it finds the disk like that.
func readOnlyDisk(w *world, h *host, s step) {
	h = w.trouble(h, s, func(m *medium) { m.readOnly, m.littered = true, true }, func(m *medium) { m.readOnly = false })
	if s.pick/6%2 == 0 {
		w.blame(died)
		kill(w, h, step{lasts: time.Second})
	}
}

func failingDisk(w *world, h *host, s step) {
	kinds := choose(s.pick/6, []faultfs.Kind{faultfs.Sync}, []faultfs.Kind{faultfs.Write}, []faultfs.Kind{faultfs.Read},
		[]faultfs.Kind{faultfs.Write, faultfs.Sync, faultfs.SyncDir, faultfs.Rename, faultfs.Remove, faultfs.Truncate})
	w.trouble(h, s, func(m *medium) { m.failing, m.littered = kinds, true }, func(m *medium) { m.failing = nil })
	if w.chapter.has(damaged) { // what has gone into removed files since then cannot be written back now
		w.files.assess()
	}
}

func slowDisk(w *world, h *host, s step) {
	delay := choose(s.pick/6, 30*time.Millisecond, 400*time.Millisecond, 12*time.Second)
	w.trouble(h, s, func(m *medium) { m.delay = delay }, func(m *medium) {
		m.delay = 0
		if until := time.Now().Add(delay); until.After(m.slowUntil) { // another fault may have had a longer delay
			m.slowUntil = until
		}
	})
}

// slowAllDisks makes all disks hard disks with a tenth or a twentieth of their speed, and waits until that is over.
// It is no fault: requests may take longer, but none may fail, and no node may warn.
func slowAllDisks(w *world, _ *host, s step) {
	setAll := func(slower float64) {
		w.hasSlowDisks.Store(slower > 0)
		for _, h := range w.hosts {
			for _, d := range h.disks {
				d.hard = nil
				if slower > 0 {
					d.hard = harddisk.New(slower)
				}
				d.apply()
			}
		}
	}
	w.chapter.allowDelay(progress.MaxPatience)
	setAll(choose(s.pick, 10.0, 20))
	w.sleep(min(s.lasts, 20*time.Second))
	setAll(0)
	w.sleep(faultDelay)
}

// unmountDisk restarts h without a disk. That stays so until the status complains.
func unmountDisk(w *world, h *host, s step) {
	h = w.server(h)
	h.kill()
	choose(s.pick, h.disks...).unmounted = true
	w.startLater(time.Second, h)
}
