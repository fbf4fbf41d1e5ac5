package placement

import (
	"fmt"
	"slices"

	"weedd/volume"
)

// askHeir makes the copy the primary that has more than the present one (rule R25). A primary
// that is proven to lack committed records leaves the copies in sync.
//
// If the heir is down, the volume waits for it: briefly if it is merely longer, and else until
// it counts as lost. Then renew says that the primary goes on in a new epoch.
func (d *draft) askHeir(ask volume.Ask) (renew bool, err error) {
	d.set = d.set.WithDefaults()
	switch h := ask.Heir; {
	case h == ask.From || !slices.Contains(d.next.InSync, h):
		return false, fmt.Errorf("%w: volume %d: copy %s on node %s is not another copy in sync", volume.ErrBadRequest, d.next.Volume, h.Copy, h.Node)
	case d.live(h):
	case d.vol.bad(h), d.overdue(h), !ask.Proven && d.away(h) > d.set.NewTimeout:
		return true, nil
	default:
		return false, fmt.Errorf("%w: volume %d: node %s has more of it, and appears to be down", volume.ErrUnavailable, d.next.Volume, h.Node)
	}
	d.next.Primary = ask.Heir.Node
	if ask.Proven {
		d.next.InSync = slices.DeleteFunc(d.next.InSync, func(h volume.Holder) bool { return h == ask.From })
		d.rejoin(ask.From)
	}
	return false, nil
}

// askFork stops the writes to a volume, and notes the copies that must be kept.
func (d *draft) askFork(ask volume.Ask) error {
	f := volume.Fork{State: d.next.State}
	if d.next.Fork != nil {
		f = *d.next.Fork
	}
	for _, h := range ask.Copies {
		inSync, named := d.next.Names(h)
		if !named || h == ask.From {
			return fmt.Errorf("%w: volume %d: copy %s on node %s is not another copy of it", volume.ErrBadRequest, d.next.Volume, h.Copy, h.Node)
		}
		if inSync {
			d.next.InSync = slices.DeleteFunc(d.next.InSync, func(other volume.Holder) bool { return other == h })
			d.rejoin(h)
		}
		if !f.Has(h) {
			f.Copies = append(slices.Clip(f.Copies), h)
		}
	}
	d.next.Fork, d.next.State = &f, volume.StateReadOnly
	return nil
}

// settleForked only sees to it that a volume whose copies differ has a primary. All else waits
// for the operator.
func (p *plan) settleForked(vol *Volume) (Step, bool) {
	d := p.draftOf(vol)
	d.succeed()
	return d.step()
}
