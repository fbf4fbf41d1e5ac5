package replica

import "weedd/volume"

// After a restart a primary may not write in its old epoch and has to ask for a new
// one (rule R10). That costs an entry in the masters' log and an fsync here. Of a
// thousand volumes, most are not written to for a long time, and the one that is
// must not wait for all the others. So a copy rests if it has no other copy to
// attach to and nothing pending: it asks for the epoch only when it is needed.

// restsLocked reports whether this copy need not lead now.
func (r *Replica) restsLocked() bool {
	e, l := r.core.Entry(), r.opts.Log
	if r.needed || r.core.Leading() || e.Epoch > r.core.Epoch() || e.Primary != r.opts.Self.Node || len(e.InSync) != 1 || len(e.Joining) > 0 || l.End() != l.Committed() {
		return false
	}
	s := l.Stats()
	return s.DeletedB <= s.Size/8 // with more garbage it may be compacted soon
}

// needLocked ends the rest: if this copy is primary, it now asks to lead.
func (r *Replica) needLocked() {
	if r.needed = true; r.resting {
		r.effectsLocked()
	}
}

// riseLocked asks the questions that were held back while this copy rested, once it
// no longer rests.
func (r *Replica) riseLocked() {
	if r.resting && !r.closed && !r.restsLocked() {
		r.resting = false
		r.core.Retry()
	}
}

// leadsLocked reports whether this copy takes writes, at once or after asking
// for a new epoch.
func (r *Replica) leadsLocked() bool {
	if !r.resting || r.core.Failure() != nil {
		return r.core.Writable() == nil
	}
	s := r.core.Entry().State
	return s == volume.StateOpen || s == volume.StateFull || s == volume.StateNoRoom
}
