package replica

import (
	"slices"

	"weedd/volume/needle"
)

const (
	// MaxMessageBytes is the most bytes of records in one message. Only a freshRecord has more than maxFrame.
	MaxMessageBytes = 8 << 20
	// maxFresh is how many fresh records may wait for one follower. It bounds the memory of uploads that have
	// given up, which no budget counts any more.
	maxFresh = 16
)

// freshRecord is a long record that this primary has just appended, in the memory in which it had arrived. A follower gets it
// from there in one message. So the primary does not read it back, and the follower does not put it together.
//
// It is valid for one stream, since the log neither shrinks nor changes within the epoch of a stream (rule R10).
type freshRecord struct {
	offset int64
	bytes  []byte
	frame  *needle.Frame // nil if there is no such record
}

// offerFreshLocked queues a record for each follower in sync, if it ends the log that the core knows.
func (r *Replica) offerFreshLocked(record freshRecord) {
	if record.frame == nil || len(record.bytes) > MaxMessageBytes || r.core.end != record.offset+int64(len(record.bytes)) {
		return
	}
	for h, p := range r.peers {
		isInSync := slices.Contains(r.core.Entry().InSync, h)
		takesPlainBatches := !p.needsPieces && p.pieceEnd <= p.nextOffset
		if p.attached && isInSync && takesPlainBatches && len(p.fresh) < maxFresh {
			record.frame.Retain()
			p.fresh = append(p.fresh, record)
		}
	}
}

// nextFreshBatchLocked returns the batch with the first of p's fresh records, and counts it as sent.
func (p *peer) nextFreshBatchLocked() *Message {
	m := p.nextBatchLocked(p.fresh[0].bytes)
	m.memory = p.fresh[0].frame
	p.fresh = slices.Delete(p.fresh, 0, 1)
	return m
}
