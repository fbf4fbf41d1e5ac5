package placement

import (
	"fmt"
	"slices"

	"weedd/cluster/catalog"
	"weedd/volume"
)

// Answer turns the request of a copy into the change to propose. v needs to show only
// volume vol and the nodes of its holders. The error is volume.ErrStale if the request was
// planned on another epoch or the copy may not make it, and volume.ErrUnavailable if it
// cannot be granted now.
func Answer(v View, vol Volume, ask volume.Ask) (catalog.Change, error) {
	e := vol.Entry
	if err := Entitled(e, ask); err != nil {
		return catalog.Change{}, err
	}
	if e.Unsure {
		return catalog.Change{}, fmt.Errorf("%w: volume %d: the recovery of the masters is waiting for reports on its copies (rule R3)", volume.ErrUnavailable, e.Volume)
	}
	if vol.outrun() {
		return catalog.Change{}, fmt.Errorf("%w: volume %d: a copy is of a later generation than the masters know, and waits for weedd recover (rule R3)", volume.ErrUnavailable, e.Volume)
	}
	d := &draft{plan: &plan{sites: newSites(v)}, vol: &vol, next: *e}
	d.next.InSync, d.next.Joining = slices.Clone(e.InSync), slices.Clone(e.Joining)
	ch := catalog.Change{Version: e.Version}
	var err error
	switch ask.Kind {
	case volume.AskLead:
		ch.Renew = true
		err = d.askLead(ask)
	case volume.AskRemove:
		err = d.askRemove(ask)
	case volume.AskAdd:
		ch.By = ask.From
		err = d.askAdd(ask)
	case volume.AskYield:
		if ask.Heir != (volume.Holder{}) {
			ch.Renew, err = d.askHeir(ask)
		} else {
			err = d.askYield(ask)
		}
	case volume.AskFork:
		err = d.askFork(ask)
	case volume.AskMerged:
		err = d.askMerged(ask)
	case volume.AskCompact:
		ch.By = ask.From
		if e.Coding != nil {
			err = d.askRewrite(ask, &ch)
		} else {
			err = d.askCompact(ask)
		}
	default:
		err = fmt.Errorf("%w: unknown request kind %q", volume.ErrBadRequest, ask.Kind)
	}
	ch.Next = d.next
	ch.Next.Coding = d.next.Coding.Of(d.next.InSync, d.next.Joining)
	return ch, err
}

// Entitled returns nil if the copy may make this request now, else volume.ErrStale.
func Entitled(e *volume.Entry, ask volume.Ask) error {
	from, inSync, ok := e.Holder(ask.From.Node)
	switch {
	case ask.Epoch != e.Epoch:
		return fmt.Errorf("%w: volume %d is at epoch %d, not %d", volume.ErrStale, e.Volume, e.Epoch, ask.Epoch)
	case !ok || !inSync || from != ask.From:
		return fmt.Errorf("%w: volume %d: copy %s on node %s is not in sync in epoch %d", volume.ErrStale, e.Volume, ask.From.Copy, ask.From.Node, e.Epoch)
	case ask.Kind != volume.AskLead && ask.From.Node != e.Primary && !(ask.Kind == volume.AskYield && ask.Failed):
		return fmt.Errorf("%w: %w", volume.ErrStale, &volume.NotPrimaryError{Volume: e.Volume, Primary: e.Primary})
	}
	return nil
}

// askLead grants a new epoch to the present primary, and to another copy only if the
// primary is gone.
func (d *draft) askLead(ask volume.Ask) error {
	if ask.From.Node == d.next.Primary {
		return nil
	}
	if d.led() {
		return fmt.Errorf("volume %d: its primary is alive: %w", d.next.Volume, &volume.NotPrimaryError{Volume: d.next.Volume, Primary: d.next.Primary})
	}
	if !d.live(ask.From) {
		return fmt.Errorf("%w: volume %d: node %s appears to be down", volume.ErrUnavailable, d.next.Volume, ask.From.Node)
	}
	d.lead(ask.From)
	return nil
}

// askRemove moves copies out of sync. Silent copies stay if too few would be left for
// writing: nothing could be acknowledged then, and each copy in sync can bring the volume
// back. Unfit copies go in any case: they lack what was acknowledged, and must not become
// the primary (rule R7).
func (d *draft) askRemove(ask volume.Ask) error {
	if !d.alive(ask.From) {
		return fmt.Errorf("%w: volume %d: node %s appears to be down", volume.ErrUnavailable, d.next.Volume, ask.From.Node)
	}
	if why := d.vol.Bad(ask.From); why != "" { // it would be the only one left
		return fmt.Errorf("%w: volume %d: the copy on node %s is %s, so it may not remove other copies", volume.ErrUnavailable, d.next.Volume, ask.From.Node, why)
	}
	for _, h := range ask.Copies {
		i := slices.Index(d.next.InSync, h)
		if i < 0 || h == ask.From {
			return fmt.Errorf("%w: volume %d: copy %s on node %s cannot be removed: it is the primary or not in sync", volume.ErrBadRequest, d.next.Volume, h.Copy, h.Node)
		}
		d.next.InSync = slices.Delete(d.next.InSync, i, i+1)
		d.rejoin(h)
	}
	if least := d.next.MinCopies(); len(d.next.InSync) < least && !ask.Unfit {
		return fmt.Errorf("%w: volume %d: %s would be left in sync, writing needs %d", volume.ErrUnavailable, d.next.Volume, volume.Count(len(d.next.InSync), "copy"), least)
	}
	return nil
}

// rejoin lets a copy that was in sync catch up. It has nearly everything, so a copy that
// was to replace it on the same node is dropped.
func (d *draft) rejoin(h volume.Holder) {
	d.next.Joining = append(slices.DeleteFunc(d.next.Joining, func(other volume.Holder) bool { return other.Node == h.Node }), h)
}

// askAdd makes joining copies in sync. A copy that joined beside another on the same node
// replaces that one: it also has everything ever acknowledged (rule R9).
func (d *draft) askAdd(ask volume.Ask) error {
	for _, h := range ask.Copies {
		i := slices.Index(d.next.Joining, h)
		if i < 0 {
			return fmt.Errorf("%w: volume %d: copy %s on node %s is not joining", volume.ErrBadRequest, d.next.Volume, h.Copy, h.Node)
		}
		d.next.Joining = slices.Delete(d.next.Joining, i, i+1)
		d.next.InSync = append(slices.DeleteFunc(d.next.InSync, func(old volume.Holder) bool { return old.Node == h.Node }), h)
	}
	return nil
}

// askYield makes another live copy the primary. One that failed leaves the sets; as the
// only live one it stays, and the volume is read-only.
func (d *draft) askYield(ask volume.Ask) error {
	heirs := slices.Clone(d.next.InSync)
	if ask.NoRoom {
		heirs = slices.DeleteFunc(heirs, func(h volume.Holder) bool {
			r := d.vol.report(h.Node)
			return r != nil && r.Copy == h.Copy && r.NoRoom
		})
	}
	heir, ok := d.heir(favour(heirs, ask.Copies), ask.From.Node)
	if !ok {
		heir, ok = d.heir(heirs, ask.From.Node)
	}
	switch {
	case !ok && ask.Failed:
		d.next.State = volume.StateReadOnly
		return nil
	case !ok:
		return fmt.Errorf("%w: volume %d: no other copy in sync is available as the primary", volume.ErrUnsatisfiable, d.next.Volume)
	}
	if ask.From.Node == d.next.Primary {
		d.next.Primary = heir.Node
	}
	if ask.Failed {
		d.next.InSync = slices.DeleteFunc(d.next.InSync, func(h volume.Holder) bool { return h == ask.From })
		d.keepPart(ask.From)
	}
	return nil
}

// askCompact grants the next generation when the asker names all copies in sync
// as ready for it, and no other copy would be left with the old files (rule R13).
func (d *draft) askCompact(ask volume.Ask) error {
	e := d.next
	switch {
	case ask.Generation != e.Generation+1:
		return fmt.Errorf("%w: volume %d is at generation %d; %d is not the next one", volume.ErrBadRequest, e.Volume, e.Generation, ask.Generation)
	case len(e.Joining) > 0:
		return fmt.Errorf("%w: volume %d: %s %s joining", volume.ErrUnavailable, e.Volume, volume.Count(len(e.Joining), "copy"), volume.Agree(len(e.Joining), "is", "are"))
	}
	for _, h := range e.InSync {
		if h != ask.From && !slices.Contains(ask.Copies, h) {
			return fmt.Errorf("%w: volume %d: copy %s on node %s was not reported as ready", volume.ErrBadRequest, e.Volume, h.Copy, h.Node)
		}
	}
	d.next.Generation = ask.Generation
	return nil
}
