package names

import "time"

// LockMode says who may end a retention early.
type LockMode string

// The modes.
const (
	Governance LockMode = "GOVERNANCE" // a key that may bypass it, and asks to
	Compliance LockMode = "COMPLIANCE" // nobody
)

// BucketLock is the object lock of a bucket. With a mode, each new version that brings no retention
// gets one of Days or Years.
type BucketLock struct {
	Mode        LockMode
	Days, Years int
}

// Retention keeps a version until a time of the store. The zero value is none.
type Retention struct {
	Mode  LockMode
	Until time.Time
}

// Lock is what keeps a version from being deleted.
type Lock struct {
	Retention Retention
	LegalHold *bool // nil if it was never set
}
