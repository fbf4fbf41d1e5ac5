package placement

import (
	"errors"
	"fmt"
	"slices"

	"weedd/cluster/catalog"
	"weedd/volume"
)

// SetReadOnly returns the changes by which an operator makes the volumes ids read-only, or
// with undo writable again. Volumes that are in that state already need no change.
// Read-only begins a new epoch, so a primary that reports this epoch knows that it accepts
// no writes. If one volume is refused, all are, with a reason for each: it does not exist,
// is new, is about to be deleted or, with undo, cannot be written.
func SetReadOnly(v View, settings Settings, ids []volume.ID, undo bool) (out []catalog.Change, err error) {
	p := newPlanner(v, settings)
	err = forEachVolume(v, ids, func(vol *Volume) (why string) {
		why = p.whyCannotSetReadOnly(vol, undo)
		isReadOnly, wantReadOnly := vol.Entry.State == volume.StateReadOnly, !undo
		if why == "" && isReadOnly != wantReadOnly {
			out = append(out, p.readOnlyChange(vol, undo))
		}
		return why
	})
	if err != nil {
		return nil, err
	}
	return out, nil
}

// forEachVolume calls do with each of the volumes ids, by rising id, and joins the reasons for
// which some are refused.
func forEachVolume(v View, ids []volume.ID, do func(*Volume) (why string)) error {
	var refused []error
	for _, id := range slices.Compact(slices.Sorted(slices.Values(ids))) {
		if vol := v.find(id); vol == nil {
			refused = append(refused, fmt.Errorf("%w: volume %d: there is no such volume", volume.ErrNotFound, id))
		} else if why := do(vol); why != "" {
			refused = append(refused, fmt.Errorf("%w: volume %d: %s", volume.ErrBadRequest, id, why))
		}
	}
	return errors.Join(refused...)
}

// whyCannotSetReadOnly says why an operator cannot make vol read-only, or undo that; "" if it is
// possible.
func (p *planner) whyCannotSetReadOnly(vol *Volume, undo bool) string {
	e := vol.Entry
	primary, _, _ := e.Holder(e.Primary)
	switch {
	case e.Unsure:
		return "it has been waiting since the masters were recovered; weedd explain shows why"
	case e.Restoring != nil:
		return "it is being restored from a backup; try again when weedd restore has finished"
	case e.State == volume.StateNew:
		return "it is new and has no files yet; the masters open or delete it automatically"
	case e.State == volume.StateExpired:
		return "it has expired, accepts no writes, and is about to be deleted"
	case undo && vol.isBad(primary):
		return fmt.Sprintf("it cannot be written: its primary copy on node %s is %s; "+
			"weedd volume export can read its files on that node", e.Primary, vol.describeBad(primary))
	}
	return ""
}

// readOnlyChange returns the change that makes vol read-only, or with undo writable. A writable volume gets
// new file ids only if it has space, and is neither adopted nor in shards.
func (p *planner) readOnlyChange(vol *Volume, undo bool) catalog.Change {
	d := &draft{planner: p, vol: vol, next: *vol.Entry}
	switch {
	case !undo:
		d.next.State = volume.StateReadOnly
	case vol.Entry.Adopted(), vol.Entry.Coding != nil:
		d.next.State = volume.StateFull
	default:
		d.next.State = volume.StateOpen
		d.updateSpaceState()
	}
	return catalog.Change{Version: vol.Entry.Version, Next: d.next, Renew: !undo}
}

// WhyStateUnconfirmed returns "" once it is certain that the primary obeys the state of vol, so that a
// read-only volume does not change any more. Until then it says what is missing. A primary
// in the present epoch has learned the state with that epoch, and no older primary can have
// a write acknowledged any more (rule R8). Writes that were under way are finished once the
// whole file is committed.
func (vol *Volume) WhyStateUnconfirmed() string {
	e := vol.Entry
	h, _, _ := e.Holder(e.Primary)
	r := vol.reportFrom(e.Primary)
	switch {
	case vol.isBad(h):
		return "" // it is not written, whatever is decided
	case r == nil || r.Copy != h.Copy || r.Epoch != e.Epoch || r.ReadOnly != (e.State == volume.StateReadOnly):
		return fmt.Sprintf("the primary on node %s has not confirmed the change yet", e.Primary)
	case r.ReadOnly && r.Committed < r.Size:
		return fmt.Sprintf("the primary on node %s is still finishing writes in progress", e.Primary)
	}
	return ""
}

// WhyReadOnly says why vol accepts no writes, and how to end that.
func (vol *Volume) WhyReadOnly() string {
	e := vol.Entry
	if h, _, _ := e.Holder(e.Primary); vol.isBad(h) {
		return fmt.Sprintf("it is read-only: its primary copy on node %s is %s; "+
			"it continues once its disk works, and weedd volume export can read its files on that node",
			e.Primary, vol.describeBad(h))
	}
	return fmt.Sprintf("it is read-only: an operator requested that, or its last copy failed earlier; "+
		"weedd readonly --undo %d makes it writable again", e.Volume)
}
