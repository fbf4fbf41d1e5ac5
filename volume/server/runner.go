package server

import (
	"fmt"

	"weedd/volume"
	"weedd/volume/replica"
	"weedd/volume/store"
)

// runner starts and ends the copies on this node. Whoever does that, or creates, moves or
// removes files, holds the lock of the volume. Methods that need it end in Locked.
type runner struct {
	*env
	open      func(*store.Volume) *replica.Replica // starts the runtime of a copy
	reconcile func(volume.Entry)                   // obeys an entry; if the volume is locked, after its unlock
	onGone    func(volume.ID)                      // nothing of the volume is here any more
}

// lock locks a volume, and waits for that if somebody else works on it.
func (rn *runner) lock(id volume.ID) {
	for {
		var held *volumeLock
		rn.volumes.update(id, func(st *volumeState) {
			held = st.lock
			if held == nil {
				st.lock = &volumeLock{done: make(chan struct{})}
			}
		})
		if held == nil {
			return
		}
		<-held.done
	}
}

// lockOrPostpone locks the volume of e, and reports true. If the volume is locked already, it reports false,
// and unlock will obey e, or a newer entry if one comes.
func (rn *runner) lockOrPostpone(e volume.Entry) (locked bool) {
	rn.volumes.update(e.Volume, func(st *volumeState) {
		switch held := st.lock; {
		case held == nil:
			st.lock, locked = &volumeLock{done: make(chan struct{})}, true
		case held.postponed == nil || held.postponed.Version < e.Version:
			held.postponed = &e
		}
	})
	return locked
}

// unlock unlocks a volume, and obeys the entry that arrived meanwhile.
func (rn *runner) unlock(id volume.ID) {
	var held *volumeLock
	rn.volumes.update(id, func(st *volumeState) { held, st.lock = st.lock, nil })
	close(held.done)
	rn.volumes.MarkActive(id)
	if held.postponed != nil {
		rn.reconcile(*held.postponed)
	}
}

// serveFound locks the volume of v, and starts that copy unless another one runs.
func (rn *runner) serveFound(v store.Served) {
	id := v.ID()
	rn.lock(id)
	defer rn.unlock(id)
	rn.serveLocked(v)
}

// serveLocked starts the replica of the files opened, so that they are served and reported. It does nothing if they are
// foreign, if the store serves others by now, or if a replica of the volume runs already.
func (rn *runner) serveLocked(opened store.Served) {
	id := opened.ID()
	v, err := rn.opts.Store.Volume(id)
	if err != nil || v != opened || rn.volumes.Copy(id) != nil {
		return
	}
	r := rn.open(v)
	registered := rn.register(id, r, func(st *volumeState) {
		if st.lost != nil && st.lost.Copy == v.CopyID() {
			st.lost = nil
		}
	})
	if registered {
		rn.volumes.MarkChanged(id)
	}
}

// register makes r the copy that serves a volume, and applies update in the same step. After the
// server's Close it closes r instead, and returns false.
func (rn *runner) register(id volume.ID, r *replica.Replica, update func(*volumeState)) bool {
	open := rn.volumes.updateIfOpen(id, func(st *volumeState) {
		st.copy = r
		update(st)
	})
	if !open {
		_ = r.Close() // it has done nothing yet
	}
	return open
}

// serveCreatedLocked runs a copy that was created by order of e.
func (rn *runner) serveCreatedLocked(e volume.Entry, fresh *store.Volume) {
	rn.log.Info("copy created", "volume", e.Volume, "copy", fresh.CopyID(), "epoch", e.Epoch)
	rn.opts.Store.Serve(e.Volume, fresh.CopyID()) // in place of an old copy that had to stay
	rn.pruneLedger(e)
	r := rn.open(fresh)
	if !rn.register(e.Volume, r, func(st *volumeState) { st.lost = nil }) {
		return
	}
	r.Learn(e)
	rn.volumes.MarkChanged(e.Volume)
}

// serveAdopted starts the copy v, which was just adopted by order of e. If a newer order came during the
// adoption, the copy learns that one instead.
func (rn *runner) serveAdopted(e volume.Entry, v *store.Volume) {
	id := v.ID()
	rn.lock(id)
	defer rn.unlock(id)
	rn.pruneLedger(e)
	r := rn.open(v)
	if !rn.register(id, r, func(st *volumeState) { st.lost = nil }) {
		return
	}
	if now := rn.volumes.adoptionOrder(id); now.Version > e.Version {
		e = now
	}
	r.Learn(e)
	rn.volumes.MarkChanged(id)
}

// closeCopyLocked ends the runtime of a volume, if there is one.
func (rn *runner) closeCopyLocked(id volume.ID) error {
	var r *replica.Replica
	rn.volumes.update(id, func(st *volumeState) { r, st.copy = st.copy, nil })
	if r == nil {
		return nil
	}
	if err := withDiskTimeout(r.Close); err != nil {
		return fmt.Errorf("close copy of volume %d: %w", id, err)
	}
	return nil
}

// serveOnceClosed runs v again in the background, when the disk has let its former runtime end.
func (rn *runner) serveOnceClosed(former *replica.Replica, v *store.Volume) {
	rn.volumes.Background(func() {
		_ = former.Close() // it only waits
		rn.lock(v.ID())
		defer rn.unlock(v.ID())
		rn.serveLocked(v)
	})
}

func (rn *runner) startSuccessorLocked(e volume.Entry, v *store.Volume) {
	r := rn.open(v)
	if !rn.volumes.updateIfOpen(e.Volume, func(st *volumeState) { st.successor, st.lostSuccessor = r, nil }) {
		_ = r.Close() // it has done nothing yet
		return
	}
	r.Learn(e)
	rn.volumes.MarkChanged(e.Volume)
}

// serveSuccessorLocked switches to the copy that e names for this node, if that copy lies beside the one that
// is served. It does nothing if a copy here knows a newer entry than e.
func (rn *runner) serveSuccessorLocked(e volume.Entry, copy volume.CopyID) {
	v := rn.besideCopy(e.Volume, copy)
	if v == nil || rn.volumes.knowsNewer(e) {
		return
	}
	next := rn.volumes.successor(e.Volume)
	if next == nil || next.Self().Copy != copy {
		next = rn.open(v)
	}
	if !rn.volumes.switchCopy(next, e) {
		_ = next.Close() // it has done nothing yet
	}
}

// closeSuccessorLocked ends the successor of a volume, if there is one. Its files stay.
func (rn *runner) closeSuccessorLocked(id volume.ID) {
	var was volumeState
	rn.volumes.update(id, func(st *volumeState) {
		was = *st
		st.successor, st.lostSuccessor = nil, nil
	})
	if was.successor != nil {
		_ = withDiskTimeout(was.successor.Close) // nothing waits for it
	}
	if was.successor != nil || was.lostSuccessor != nil {
		rn.volumes.MarkChanged(id)
	}
}

// thaw reopens the copies that were opened read-only and whose disks can be written again. It reports
// whether there were any.
func (rn *runner) thaw() (thawed bool) {
	for _, v := range rn.opts.Store.Thawed() {
		rn.lock(v.ID())
		if err := rn.thawLocked(v); err != nil {
			rn.log.Error("cannot reopen a copy whose disk is writable again", "volume", v.ID(), "err", err)
		} else {
			thawed = true
		}
		rn.unlock(v.ID())
	}
	return thawed
}

// thawLocked reopens the copy v, whose disk was read-only and can be written again. It closes the replica that ran on
// the old files, and starts a new one.
func (rn *runner) thawLocked(v store.Served) error {
	fresh, err := rn.opts.Store.Reopen(v)
	if err != nil {
		return err
	}
	if r := rn.volumes.successor(v.ID()); r != nil && r.Self().Copy == v.CopyID() {
		rn.closeSuccessorLocked(v.ID())
	}
	if r := rn.volumes.Copy(v.ID()); r != nil && r.Self().Copy == v.CopyID() {
		err = rn.closeCopyLocked(v.ID())
	}
	rn.serveLocked(fresh)
	return err
}

// pruneLedger lets the ledger forget this node's old copies of a volume. It keeps the copies that e names, and
// those whose files still lie beside the served copy.
func (rn *runner) pruneLedger(e volume.Entry) {
	var named []volume.CopyID
	for _, hs := range [][]volume.Holder{e.InSync, e.Joining} {
		for _, h := range hs {
			if h.Node == rn.opts.Node {
				named = append(named, h.Copy)
			}
		}
	}
	for _, v := range rn.opts.Store.Beside() {
		if v.ID() == e.Volume {
			named = append(named, v.CopyID())
		}
	}
	if err := rn.opts.Ledger.Forget(e.Volume, e.Version, named...); err != nil {
		rn.log.Warn("cannot remove old copies from the ledger", "volume", e.Volume, "err", err)
	}
}

// reportGone tells the coder and the leader that this node has nothing of a volume any more.
func (rn *runner) reportGone(id volume.ID) {
	rn.onGone(id)
	rn.volumes.markGone(id)
}
