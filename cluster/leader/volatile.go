package leader

import (
	"context"
	"fmt"
	"sync"
	"time"

	"weedd/cluster"
	"weedd/volume"
)

// leaseDuration is how long a lease lasts without renewal. Clients renew theirs every 4 s.
const leaseDuration = 10 * time.Second

// volatileState holds client state that is not worth storing in the raft log. A new leader begins
// without any. The first client to ask for a lock gets it, which is usually the last
// holder, and automatic compaction is on again. If it stayed off after a change of the
// leader, people would forget it, and disks would fill up.
type volatileState struct {
	mu                sync.Mutex
	locks             map[string]cluster.LockHolder
	autoCompactionOff bool // an operator has switched automatic compaction off
}

// Memo reads or changes the state that this leader keeps only in memory.
func (l *Leader) Memo(ctx context.Context, m cluster.MemoryRequest) (cluster.MemoryResponse, error) {
	t, err := l.readyTerm(ctx)
	if err != nil {
		return cluster.MemoryResponse{}, err
	}
	if err := t.opt.ConfirmLeadership(ctx); err != nil {
		// otherwise a leader that was suspended and replaced may give a lock away again
		return cluster.MemoryResponse{}, err
	}
	return t.volatile.handle(m, time.Now())
}

// handle serves one request: it leases, releases or queries a lock, or switches automatic
// compaction. It first removes expired leases. The response names the holder of the lock, if
// there is one.
func (m *volatileState) handle(q cluster.MemoryRequest, now time.Time) (out cluster.MemoryResponse, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for name, h := range m.locks {
		if now.Sub(time.Unix(0, h.Since)) >= leaseDuration {
			delete(m.locks, name)
		}
	}
	name := "" // of the lock that the request is about, if any
	switch {
	case q.Lease != nil:
		name = q.Lease.Lock
		m.grantLease(*q.Lease, now)
	case q.Release != nil:
		name = q.Release.Lock
		if m.locks[name].LockProof == q.Release.Had {
			delete(m.locks, name)
		}
	case q.Vacuum != nil && q.Vacuum.ByPlugin:
		// Ignored: weed admin wants to leave compaction to its workers, but they cannot compact weedd's volumes.
	case q.Vacuum != nil:
		m.autoCompactionOff = q.Vacuum.Off
	case q.Lock != nil:
		name = *q.Lock
	default:
		return out, fmt.Errorf("%w: unknown request, from a newer version; upgrade the masters", volume.ErrBadRequest)
	}
	if h, held := m.locks[name]; held {
		out.Holder = &h
	}
	return out, nil
}

// grantLease makes l.Wanted the holder of the lock l.Lock, if the lock is free or l.Had is the present holder's proof.
// If the lock has the wanted token already, the request is a retry after a lost response, and changes nothing.
func (m *volatileState) grantLease(l cluster.Lease, now time.Time) {
	h, held := m.locks[l.Lock]
	heldByOther := held && h.LockProof != l.Had
	repeated := h.Token == l.Wanted.Token
	if heldByOther || repeated {
		return
	}
	if m.locks == nil {
		m.locks = map[string]cluster.LockHolder{}
	}
	l.Wanted.Since = now.UnixNano()
	m.locks[l.Lock] = l.Wanted
}

func (m *volatileState) compactionOff() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.autoCompactionOff
}
