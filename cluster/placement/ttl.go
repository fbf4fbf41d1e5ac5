package placement

import (
	"time"

	"weedd/volume"
)

const (
	// minOpenTime is how long a volume with a time to live is given new ids, at
	// least, however short that time is.
	minOpenTime = time.Hour
	// A volume expires a while after its files do: a tenth of the time to live later,
	// within these bounds. A client that got an id while the volume was open may still
	// write.
	minExpiryGrace, maxExpiryGrace = time.Minute, 10 * time.Minute
	// deleteExpiredAfter is how long an expired volume accepts no writes, at least, before it is
	// deleted. By then its primary has reported the writes that were under way.
	deleteExpiredAfter = 5 * time.Second
)

// ttlTransition returns the state that the time to live of vol asks for, or that the volume is to be removed, and why.
// With nothing to do it returns the present state. A volume expires in three steps, so that no acknowledged file is
// deleted early. StateFull gives out no new ids. StateExpired, after a grace for ids given out before, accepts no
// writes. Removal follows once the primary has confirmed that. A write that has slipped in leads back to StateFull.
func (vol *Volume) ttlTransition() (next volume.State, remove bool, why string) {
	e, ttl := vol.Entry, vol.Entry.Spec.TTL.Duration()
	if e.State == volume.StateExpired && vol.closedAsEmpty() {
		// FreeSlots has closed it to free its slots, whatever its time to live
		return vol.emptyTransition()
	}
	if ttl == 0 || vol.SinceLastWrite == 0 { // it never expires, is empty, or the time of its last write is not known
		return e.State, false, ""
	}
	grace := min(max(ttl/10, minExpiryGrace), maxExpiryGrace)
	switch {
	case takesNewFiles(e) && vol.SinceLastWrite >= ttl:
		return volume.StateFull, false, "everything in it has expired"
	case e.State == volume.StateOpen && vol.SinceCreated >= max(ttl, minOpenTime):
		return volume.StateFull, false, "it has been open for as long as its time to live"
	case e.State == volume.StateFull && vol.SinceLastWrite >= ttl+grace:
		return volume.StateExpired, false, "everything in it has expired"
	case e.State == volume.StateExpired && vol.SinceLastWrite < ttl:
		return volume.StateFull, false, "it was written to while it was expiring"
	case e.State == volume.StateExpired && vol.InStateFor >= deleteExpiredAfter && vol.primaryStoppedWrites():
		return e.State, true, "everything in it has expired"
	}
	return e.State, false, ""
}

// farFromExpiry reports whether the time to live of vol lets it be open for a while yet. An age that
// is not known counts as too high.
func (vol *Volume) farFromExpiry() bool {
	ttl := vol.Entry.Spec.TTL.Duration()
	if ttl == 0 {
		return true
	}
	staysOpenFor := max(ttl, minOpenTime)
	isYoung := vol.SinceCreated > 0 && vol.SinceCreated < staysOpenFor/4*3
	return isYoung && vol.SinceLastWrite < ttl/4*3
}

func (vol *Volume) primaryStoppedWrites() bool {
	r := vol.reportFrom(vol.Entry.Primary)
	return r != nil && !r.Leads && r.Epoch == vol.Entry.Epoch
}

// applyTTL puts the volume into the state that its time to live asks for. Expiring begins a new
// epoch, so a primary that reports this epoch knows that it accepts no writes.
func (d *draft) applyTTL() {
	state, _, why := d.vol.ttlTransition()
	hasChangedState := d.next.State != d.vol.Entry.State // then the time to live has its turn in the next round
	if hasChangedState || state == d.next.State {
		return
	}
	d.next.State = state
	d.renew = d.renew || state == volume.StateExpired
	d.addReason("%s", why)
}
