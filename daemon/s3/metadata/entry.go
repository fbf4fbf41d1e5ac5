package metadata

import (
	"fmt"
	"time"

	"weedd/daemon/s3/api/s3error"
	"weedd/volume"
)

// Entry is one entry of the log: all commands that waited when the leader made it.
type Entry struct {
	Store string // the id of the store; the first entry records it
	// Now is a time that no single host has set, or zero. The store's time is the greatest of these,
	// until Command.ResetTime.
	Now      time.Time
	Commands []Command
}

// Outcome is the answer to one command of an entry.
type Outcome struct {
	Result  Result
	Refusal *s3error.Error
	// Unknown means that the command is older than the results that the store remembers. This
	// attempt has changed nothing, but an earlier one may have (rule N3).
	Unknown bool

	Woken []string // for Bell.Ring, which clears it
}

// Err returns the error that Store.Do gives for o, or nil.
func (o Outcome) Err() error {
	switch {
	case o.Unknown:
		return fmt.Errorf("%w: the metadata no longer remembers whether this request was carried out", volume.ErrOutcomeUnknown)
	case o.Refusal != nil:
		return o.Refusal
	}
	return nil
}
