package s3import

import (
	"context"
	"time"

	"weedd/daemon/s3/metadata"
)

// Locks sums up the locks of a bucket's versions, which the finish makes final.
type Locks struct {
	RetainedUntil time.Time         `json:"retained_until,omitzero"` // the longest retention
	RetentionMode metadata.LockMode `json:"retention_mode,omitempty"`
	Compliance    Retentions        `json:"compliance,omitzero"`
	Governance    Retentions        `json:"governance,omitzero"`
	LegalHolds    int64             `json:"legal_holds,omitempty"`
}

// Retentions are those of one mode.
type Retentions struct {
	Versions int64     `json:"versions"`
	Until    time.Time `json:"until"` // the longest
}

func (s *Locks) note(l metadata.Lock) {
	if isHeld(l) {
		s.LegalHolds++
	}
	until := l.Retention.Until
	if until.Before(time.Now()) { // it has none, or that has ended
		return
	}
	if until.After(s.RetainedUntil) {
		s.RetainedUntil, s.RetentionMode = until, l.Retention.Mode
	}
	ofMode := &s.Governance
	if l.Retention.Mode == metadata.Compliance {
		ofMode = &s.Compliance
	}
	ofMode.Versions++
	if until.After(ofMode.Until) {
		ofMode.Until = until
	}
}

// readLocks sums up the locks of weedd's versions in b.Locks, unless a thorough pass has done that already.
func (b *Bucket) readLocks(ctx context.Context) error {
	if b.hasLocks || b.stored.Lock == nil {
		return nil
	}
	return walkStored(ctx, b.stored, func(o *metadata.Object) { b.Locks.note(o.Meta.Lock) })
}
