package placement

import (
	"time"

	"weedd/volume"
)

const (
	// openLeast is how long a volume with a time to live is given new ids, at
	// least, however short that time is.
	openLeast = time.Hour
	// A volume expires a while after its files do: a tenth of the time to live later,
	// within these bounds. A client that got an id while the volume was open may still
	// write.
	graceLeast, graceMost = time.Minute, 10 * time.Minute
	// endAfter is how long an expired volume accepts no writes, at least, before it is
	// deleted. By then its primary has reported the writes that were under way.
	endAfter = 5 * time.Second
)

// aging returns what the time to live of a volume asks for: another state, or its deletion.
// This goes in steps, so that nothing acknowledged is deleted before its time. The volume
// gets no new ids, then accepts no writes in an epoch of its own. It is deleted when its
// primary reports, in that epoch, nothing younger than the time to live. Empty and
// read-only volumes are left alone, unless Vacate has closed them.
func (vol *Volume) aging() (next volume.State, end bool, why string) {
	e, ttl := vol.Entry, vol.Entry.Spec.TTL.Duration()
	if e.State == volume.StateExpired && vol.vacating() {
		return vol.vacated()
	}
	if ttl == 0 || vol.Idle == 0 {
		return e.State, false, ""
	}
	grace := min(max(ttl/10, graceLeast), graceMost)
	switch {
	case (e.State == volume.StateOpen || e.State == volume.StateNoRoom) && vol.Idle >= ttl:
		return volume.StateFull, false, "everything in it has expired"
	case e.State == volume.StateOpen && vol.Old >= max(ttl, openLeast):
		return volume.StateFull, false, "it has been open for as long as its time to live"
	case e.State == volume.StateFull && vol.Idle >= ttl+grace:
		return volume.StateExpired, false, "everything in it has expired"
	case e.State == volume.StateExpired && vol.Idle < ttl:
		return volume.StateFull, false, "it was written to while it was expiring"
	case e.State == volume.StateExpired && vol.Age >= endAfter && vol.resting():
		return e.State, true, "everything in it has expired"
	}
	return e.State, false, ""
}

// young reports whether the time to live of vol lets it be open for a while yet. An age that
// is not known counts as too high.
func (vol *Volume) young() bool {
	ttl := vol.Entry.Spec.TTL.Duration()
	return ttl == 0 || vol.Old > 0 && vol.Old < max(ttl, openLeast)/4*3 && vol.Idle < ttl/4*3
}

// resting reports whether the primary confirms that it accepts no writes in the present
// epoch.
func (vol *Volume) resting() bool {
	r := vol.report(vol.Entry.Primary)
	return r != nil && !r.Leads && r.Epoch == vol.Entry.Epoch
}

// age puts the volume into the state that its time to live asks for. Expiring begins a new
// epoch, so a primary that reports this epoch knows that it accepts no writes.
func (d *draft) age() {
	state, _, why := d.vol.aging()
	if state == d.next.State || d.next.State != d.vol.Entry.State {
		return
	}
	d.next.State = state
	d.renew = d.renew || state == volume.StateExpired
	d.because("%s", why)
}
