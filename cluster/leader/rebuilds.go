package leader

import (
	"slices"
	"sync"
	"time"

	"weedd/cluster/catalog"
	"weedd/cluster/placement"
	"weedd/volume"
)

const (
	// minRebuildBackoff is how long a volume waits between its first new copy and the next. The pause
	// doubles from one attempt to the next, up to maxRebuildBackoff.
	minRebuildBackoff = 5 * time.Second
	maxRebuildBackoff = 10 * time.Minute
)

// rebuildPacer spaces the attempts to make new copies of a volume. Without it, copies that fail at once
// would be made in an endless loop. It is safe for concurrent use.
type rebuildPacer struct {
	log Log

	mu       sync.Mutex
	backoffs map[volume.ID]backoff
}

// deferNewCopies returns the steps that may be proposed now. A step that adds a copy is held back during its volume's
// backoff, or while a master is too old for it. Otherwise it passes, and starts a longer backoff. Other steps pass at
// once, except one that cancels an erasure coding while a master is too old for that.
func (p *rebuildPacer) deferNewCopies(steps []placement.Step, cat *catalog.Catalog, now time.Time) []placement.Step {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.forgetBackoffsLocked(cat, now)
	var admitted []placement.Step
	for _, s := range steps {
		cancelsCoding := !s.Delete() && s.Change.CancelCoding
		switch volumeBackoff := p.backoffs[s.Volume]; {
		case cancelsCoding && needsUpgrade(p.log, s):
			// The step is left out, because its refusal would hold up all other steps of the batch.
		case !addsNewCopy(s):
			admitted = append(admitted, s)
		case volumeBackoff.IsDue(now) && !needsUpgrade(p.log, s):
			p.backoffs[s.Volume] = volumeBackoff.next(now, minRebuildBackoff, maxRebuildBackoff, s.Reason)
			admitted = append(admitted, s)
		default: // the new copy waits, but an urgent part of the step, such as a new primary, goes ahead
			if rest, urgent := withoutNewCopies(s, cat); urgent {
				admitted = append(admitted, rest)
			}
		}
	}
	return admitted
}

// forgetBackoffsLocked drops the backoffs that are long past, and those of volumes that are being restored anew.
func (p *rebuildPacer) forgetBackoffsLocked(cat *catalog.Catalog, now time.Time) {
	for id, b := range p.backoffs {
		e, exists := cat.Volume(id)
		restoredAnew := exists && e.Restoring != nil && e.State == volume.StateNew
		if b.expired(now) || restoredAnew {
			delete(p.backoffs, id)
		}
	}
}

// admitAdoption reports whether the adoption of a SeaweedFS volume may be proposed now. It may unless the volume is in
// a backoff. Each retry that is admitted starts a longer backoff, so only the third attempt and later ones wait.
func (p *rebuildPacer) admitAdoption(cmd *catalog.Adopt, now time.Time) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	b := p.backoffs[cmd.Volume]
	if !b.IsDue(now) {
		return false
	}
	if cmd.IsRetry() {
		p.backoffs[cmd.Volume] = b.next(now, minRebuildBackoff, maxRebuildBackoff, "")
	}
	return true
}

// timeLeft returns how long the next new copy of a volume still has to wait; 0 if it need not.
func (p *rebuildPacer) timeLeft(id volume.ID, now time.Time) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	return max(p.backoffs[id].RetryAt().Sub(now), 0)
}

// withoutNewCopies returns s without the copies that it adds. urgent says that the rest cannot wait, because
// it changes the epoch, the primary, the state or the copies in sync.
func withoutNewCopies(s placement.Step, cat *catalog.Catalog) (rest placement.Step, urgent bool) {
	ch := *s.Change
	ch.Next.Joining = slices.DeleteFunc(slices.Clone(ch.Next.Joining), placement.NeedsCopyID)
	rest = s
	rest.Change = &ch
	e, ok := cat.Volume(s.Volume)
	if !ok {
		return rest, false
	}
	ch.Next.Leaving = e.Leaving // no copy begins to leave without its replacement
	urgent = ch.Renew || ch.Next.Primary != e.Primary || ch.Next.State != e.State ||
		!slices.Equal(ch.Next.InSync, e.InSync)
	return rest, urgent
}

func addsNewCopy(s placement.Step) bool {
	return s.Change != nil && slices.ContainsFunc(s.Change.Next.Joining, placement.NeedsCopyID)
}
