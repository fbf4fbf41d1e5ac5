package replica

import (
	"context"
	"fmt"
	"slices"
	"time"

	"weedd/volume"
	"weedd/volume/base/pace"
)

// The primary admits an upload only if the disk of every copy in sync keeps the room for a compaction
// after it. Followers state their room in each acknowledgement.

const (
	// roomPatience is how long an upload to a given id waits for room. The garbage that will make it
	// shows only at the next check of a disk.
	roomPatience  = 2500 * time.Millisecond
	roomPollEvery = 100 * time.Millisecond
	// askForRoomFrom is the size from which an upload does not rely on earlier acknowledgements.
	askForRoomFrom = 4 << 20
	// One from doubtRoomFrom relies on them only while other volumes cannot have taken that room, at fillRate
	// bytes a second. Smaller ones, to each volume of a disk, fit into what it keeps for deletions.
	doubtRoomFrom = 64 << 10
	fillRate      = 1 << 30
	// maxLastBytes is what a copy that catches up may take of the space that a disk keeps for deletions.
	maxLastBytes = 4 << 20
	// maxClosingPause is how long uploads wait for the leader to close a volume that has reached its limit.
	maxClosingPause = time.Second
)

// submitPut submits an upload of n bytes; newOp makes the op for each attempt. If a disk refuses it to keep space for
// compactions, the upload is retried for roomPatience, unless it is createOnly: a master can give that another volume.
//
// While the volume is open but has reached its size limit, uploads pause for the leader to close it, both before and
// after they write. A createOnly upload that sees it closed before writing gets volume.ErrStale, so that a master tries
// another volume. A volume server repeats such an upload here.
func (r *Replica) submitPut(ctx context.Context, n int64, createOnly bool, newOp func() *writeOp) writeResult {
	if closed := r.awaitClosing(ctx); createOnly && (closed || r.isClosedToBlobs()) {
		return writeResult{err: r.errJustFull()}
	}
	stopsAtLimit := createOnly && !r.opts.Log.ReachedLimit(0) // others may fill the volume while this upload is queued
	// The room that the followers stated last is too old for a large file, and for a medium one if room is scarce.
	if n >= askForRoomFrom || (n >= doubtRoomFrom && r.mayLackRoom(n)) {
		r.askForRoom(ctx)
	}
	res := r.submitHolding(ctx, func() *writeOp {
		o := newOp()
		o.stopsAtLimit = stopsAtLimit
		return o
	})
	if res.reachedLimit {
		r.awaitClosing(ctx)
		if r.Entry().State != volume.StateOpen {
			return res
		}
		res = r.submitHolding(ctx, newOp)
	}
	for deadline := time.Now().Add(roomPatience); res.lacksRoom; {
		r.askForRoom(ctx) // even without a retry, so that the next upload is judged by fresh figures
		if createOnly || time.Now().After(deadline) || !pace.Sleep(ctx, roomPollEvery) {
			return res
		}
		res = r.submitHolding(ctx, newOp)
	}
	if res.err == nil {
		r.awaitClosing(ctx) // if this upload has filled the volume, the client's next one then goes elsewhere
	}
	return res
}

// isClosedToBlobs reports whether a volume of S3 is closed and has reached its limit, in whichever order. A gateway may
// not know yet. The disks keep the room to compact it, so each blob that came late would cost that much on all of them.
func (r *Replica) isClosedToBlobs() bool {
	e := r.Entry()
	isClosed := e.State == volume.StateFull || e.State == volume.StateNoRoom
	return isClosed && volume.IsReserved(e.Spec.Collection) && r.opts.Log.ReachedLimit(0)
}

func (r *Replica) errJustFull() error {
	return fmt.Errorf("%w: volume %d has just become full", volume.ErrStale, r.opts.Volume)
}

// awaitClosing waits for the leader to close a volume that is open but has reached its size limit, and reports whether
// it was closed meanwhile. Otherwise a fast writer would fill a small disk with one volume before the leader hears of
// it. All uploads share one pause of maxClosingPause for each version of the entry, because the leader may be down, or
// of a build that knows no such limit.
func (r *Replica) awaitClosing(ctx context.Context) (closed bool) {
	if r.Entry().State != volume.StateOpen || !r.opts.Log.ReachedLimit(0) {
		return false
	}
	r.mu.Lock()
	if version := r.core.Entry().Version; r.closingVersion != version {
		r.closingVersion, r.closingUntil = version, time.Now().Add(maxClosingPause)
		r.opts.Changed() // report the size to the leader at once
	}
	pause := time.Until(r.closingUntil)
	r.mu.Unlock()
	for limit := time.After(pause); ; {
		changed := *r.changed.Load()
		if r.Entry().State != volume.StateOpen {
			return true
		}
		select {
		case <-changed:
		case <-limit:
			return false
		case <-ctx.Done():
			return false
		}
	}
}

// mayLackRoom reports whether a follower may lack the room for n more bytes. The room that it stated last may have
// shrunk since, by what other volumes can write at fillRate.
func (r *Replica) mayLackRoom(n int64) bool {
	others := r.followersRoom.Load()
	return others != nil && float64(others.now-r.opts.Log.End()-n) < fillRate*time.Since(others.statedAt).Seconds()
}

// askForRoom gets the present room of the followers. It sends a barrier, because each acknowledgement states the
// room.
func (r *Replica) askForRoom(ctx context.Context) {
	done := make(chan error, 1)
	r.mu.Lock()
	r.awaitBarrierLocked(0, time.Now(), func(err error) { done <- err })
	r.mu.Unlock()
	select {
	case <-done: // if it has failed, the write says why
	case <-ctx.Done():
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.updateFollowersRoomLocked()
}

// followersRoom is the least room of the followers in sync, as offsets up to which the log may grow.
type followersRoom struct {
	node      volume.NodeID
	now, soon int64
	statedAt  time.Time
}

// updateFollowersRoomLocked finds the follower in sync with the least room, by their last acknowledgements, and
// publishes that for the writer.
func (r *Replica) updateFollowersRoomLocked() {
	var least *followersRoom
	for _, p := range r.peers {
		if p.room.Limited && slices.Contains(r.core.Entry().InSync, p.holder) && (least == nil || p.durable+p.room.Now < least.now) {
			least = &followersRoom{node: p.holder.Node, now: p.durable + p.room.Now, soon: p.durable + p.room.Soon, statedAt: p.roomStatedAt}
		}
	}
	r.followersRoom.Store(least)
}

// roomToState returns the room that this follower states in an acknowledgement. If another program has taken the
// room, it states no limit, so that it holds up no write. It leaves the set in sync when its disk is full.
func (r *Replica) roomToState() volume.Room {
	if room := r.opts.Log.Room(); !room.Taken {
		return volume.Room{Limited: room.Limited, Now: room.Now, Soon: room.Soon}
	}
	return volume.Room{}
}

// checkRoomToCatchUp returns volume.ErrNoSpace if a follower that is catching up must not append n more bytes, because
// they would take the space that its disk keeps for compactions. committed is the primary's committed length. A backlog
// that exceeds the room only slightly is accepted, because the volume cannot be compacted without this copy.
func (r *Replica) checkRoomToCatchUp(n, committed int64) error {
	backlog := committed - r.opts.Log.End()
	if backlog <= 0 {
		return nil
	}
	room := r.opts.Log.Room()
	if room.InReserve && backlog > maxFrame { // less may be only deletions, which make room
		return fmt.Errorf("%w: volume %d: the free space of this disk is kept for the metadata", volume.ErrNoSpace, r.opts.Volume)
	}
	tolerance := min(maxLastBytes, room.MaxVolume/32) // smaller on a small disk
	// No space is kept if other programs have taken it already, or for a volume above the disk's maximum.
	keepsRoom := room.Limited && !room.Taken && committed <= room.MaxVolume
	if keepsRoom && n > room.Now && backlog > room.Now+tolerance {
		return fmt.Errorf("%w: volume %d: the free space of this disk is kept for compactions", volume.ErrNoSpace, r.opts.Volume)
	}
	return nil
}

// admit reports whether the log may grow by n bytes, which end with the record of the upload o. The disk must have the
// space, and it and the followers' disks must keep the room for a compaction. Otherwise admit refuses o: with
// volume.ErrRoomComing if compacting garbage will make the room, else with volume.ErrNoSpace. After refuseForRoom the
// upload may be retried here; refuseForSpace asks for a primary on another disk.
func (r *Replica) admit(o *writeOp, n int64) bool {
	if o.stopsAtLimit && r.opts.Log.ReachedLimit(n-o.length) {
		o.refuse(r.errJustFull())
		o.res.reachedLimit = true
		return false
	}
	own := r.opts.Log.Room() // the bytes that fit Now, and Soon, once the garbage is compacted
	lacksOwn := own.Limited && n > own.Now
	if lacksOwn && n <= own.Soon { // this comes first, because the compaction also cures a lack of space
		r.refuseForRoom(o, volume.ErrRoomComing, r.opts.Self.Node)
		return false
	}
	if err := r.opts.Log.CheckSpace(n); err != nil {
		r.refuseForSpace(o, err)
		return false
	}
	switch others := r.followersRoom.Load(); { // of the follower with the least room; nil if none has a limit
	case lacksOwn && own.Taken: // the room itself is being used up, so the disk counts as full
		r.refuseForSpace(o, r.errNoRoom(o, volume.ErrNoSpace, r.opts.Self.Node))
	case lacksOwn:
		r.refuseForRoom(o, volume.ErrNoSpace, r.opts.Self.Node)
	case others == nil || r.opts.Log.End()+n <= others.now: // the log may grow to this offset on every follower
		return true
	case r.opts.Log.End()+n <= others.soon:
		r.refuseForRoom(o, volume.ErrRoomComing, others.node)
	default:
		r.refuseForRoom(o, volume.ErrNoSpace, others.node)
	}
	return false
}

// refuseForRoom refuses o because the disk of node keeps its free space for compactions. submitPut may retry it.
func (r *Replica) refuseForRoom(o *writeOp, kind error, node volume.NodeID) {
	o.refuse(r.errNoRoom(o, kind, node))
	o.res.lacksRoom = true
}

func (r *Replica) errNoRoom(o *writeOp, kind error, node volume.NodeID) error {
	return fmt.Errorf("%w: volume %d: after %d more bytes the disk of node %s would lack the room for a compaction", kind, r.opts.Volume, o.length, node)
}
