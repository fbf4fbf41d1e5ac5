package catalog

import (
	"fmt"
	"math"

	"weedd/volume"
)

// NamesVersion is the first protocol version whose masters know the names of S3, and whose volume
// servers know the reserved collection.
const NamesVersion = 3

// Names says which raft group holds the names of S3. The zero value means that there has never
// been one.
type Names struct {
	// Store is the id of the store; "" while there is none.
	Store string `json:"store,omitempty"`
	// Founding rises with each founding and recovery. State with another number is never served.
	Founding uint64 `json:"founding,omitempty"`
	// Founder is the master with which this founding began.
	Founder volume.NodeID `json:"founder,omitempty"`
	// Opened says that the store may hold names. It is then never founded again (rule N10).
	Opened bool `json:"opened,omitempty"`
	// Spare is a key above all that were given out before a recovery. The store is closed until it
	// has recorded that key (rule N10); then Spare is 0.
	Spare volume.Key `json:"spare,omitempty"`
}

// IsOpen reports whether the store may be served and swept.
func (n Names) IsOpen() bool { return n.Opened && !n.isRecovering() }

// isRecovering reports whether the store has yet to record Spare.
func (n Names) isRecovering() bool { return n.Spare != 0 }

// HasCollection reports whether a collection holds the blobs of the present store. Any other reserved
// collection is left over from a store that was given up.
func (n Names) HasCollection(name string) bool {
	return n.Store != "" && name == volume.ReservedCollection(n.Store)
}

// MayNeed reports whether a collection holds blobs that names may still need. A catalog that has never
// had a store cannot tell: after a takeover, the names of the lost cluster may yet be recovered.
func (n Names) MayNeed(collection string) bool {
	neverHadStore := n.Founding == 0
	return n.HasCollection(collection) || neverHadStore && volume.IsReserved(collection)
}

// Names returns what the catalog knows of the names of S3.
func (c *Catalog) Names() Names { return c.names }

// EncryptionKey returns the id of the key with which S3 last began to seal; "" if it never has. The names
// decide which key is active. This copy outlives them, so that their loss does not turn encryption off.
func (c *Catalog) EncryptionKey() string { return c.encryptionKey }

// NamesStep is what a NamesChange does.
type NamesStep string

// The steps. Each but OpenNames and EncryptNames begins a founding with a higher number.
const (
	FoundNames   NamesStep = "found"   // begins a new store, in place of one that was never opened
	OpenNames    NamesStep = "open"    // lets the store be served
	RecoverNames NamesStep = "recover" // continues with the names that the founder has
	AbandonNames NamesStep = "abandon" // gives up the store, whose names an operator has declared lost
	EncryptNames NamesStep = "encrypt" // notes the store's active key
)

// NamesChange is one step in the life of the names.
type NamesChange struct {
	Step     NamesStep     `json:"step"`
	Store    string        `json:"store,omitempty"`
	Founding uint64        `json:"founding"`
	Founder  volume.NodeID `json:"founder,omitempty"`
	// Spared, with OpenNames, is the Names.Spare that the store has recorded.
	Spared volume.Key `json:"spared,omitempty"`
	// Floor, with OpenNames, is the store's floor. The store refuses lower keys, so the ceiling
	// jumps above it if a takeover has left it below.
	Floor volume.Key `json:"floor,omitempty"`
	// EncryptionKey, with EncryptNames, is the id of the key.
	EncryptionKey string `json:"encryption_key,omitempty"`
}

// changeNames changes the catalog's record of the store, the raft group that holds the names of S3's objects.
// Founding begins an empty store, recovering continues with the names that one master has, abandoning leaves no
// store, and opening lets the store be served. The first three need a higher founding number than the last. A
// store that was opened may hold names, so no other takes its place until it is abandoned (rule N10).
func (c *Catalog) changeNames(cmd NamesChange) Result {
	have := c.names
	refuse := func(kind error, why string) Result {
		return Result{Err: fmt.Errorf("%w: cannot %s the names: %s", kind, cmd.Step, why)}
	}
	next := Names{Store: cmd.Store, Founding: cmd.Founding, Founder: cmd.Founder}
	switch {
	case cmd.Step == OpenNames:
		return c.openNames(cmd)
	case cmd.Step == EncryptNames && cmd.EncryptionKey != "":
		c.encryptionKey = cmd.EncryptionKey
		return Result{}
	case cmd.Founding <= have.Founding:
		return refuse(volume.ErrStale, fmt.Sprintf("founding %d does not follow %d", cmd.Founding, have.Founding))
	case cmd.Step == AbandonNames && cmd.Store != have.Store:
		return refuse(volume.ErrStale, fmt.Sprintf("the store is %q, not %q", have.Store, cmd.Store))
	case cmd.Step == AbandonNames:
		next = Names{Founding: cmd.Founding} // no store is left
	case cmd.Store == "" || cmd.Founder == "":
		return refuse(volume.ErrBadRequest, "the store or its founder is missing")
	case cmd.Step == FoundNames && have.Opened:
		return refuse(volume.ErrExists, fmt.Sprintf("store %s has been opened (rule N10)", have.Store))
	case cmd.Step == FoundNames: // allowed: next is the new store, not opened yet
	case cmd.Step == RecoverNames && have.Opened && cmd.Store != have.Store:
		return refuse(volume.ErrExists, fmt.Sprintf("the cluster has store %s, not %s", have.Store, cmd.Store))
	case cmd.Step == RecoverNames:
		// Names may be missing now, so the sweep of unnamed blobs must spare all keys given out so far.
		next.Opened, next.Spare = true, c.ceiling
	default:
		return refuse(volume.ErrBadRequest, "no such step")
	}
	c.names = next
	return Result{}
}

// openNames lets the store of S3's names be served. It refuses a stale cmd: one of an earlier founding, or one whose
// store has not recorded the present Spare, the key below which blobs are not swept after a recovery. The store
// refuses blobs with keys below cmd.Floor, so a lower ceiling of keys jumps past that floor, unless it would come
// near overflow.
func (c *Catalog) openNames(cmd NamesChange) Result {
	have := c.names
	isPresentFounding := have.Store != "" && cmd.Store == have.Store && cmd.Founding == have.Founding
	hasRecordedSpare := cmd.Spared == have.Spare
	if !isPresentFounding || !hasRecordedSpare {
		return Result{Err: fmt.Errorf("%w: cannot open the names: founding %d of store %q has been overtaken", volume.ErrStale, cmd.Founding, cmd.Store)}
	}
	leavesRoomToJump := cmd.Floor < math.MaxUint64-4*keysAhead
	if cmd.Floor > c.ceiling && leavesRoomToJump {
		c.ceiling = cmd.Floor + keysAhead
	}
	c.names.Opened, c.names.Spare = true, 0 // the store itself keeps Spare from now on
	return Result{}
}

// check refuses names that no commands can produce.
func (n Names) check() error {
	valid := n == Names{Founding: n.Founding} // without a store, only the count of foundings is left
	if n.Store != "" {
		valid = n.Founding != 0 && n.Founder != "" && (n.Opened || !n.isRecovering())
	}
	if !valid {
		return fmt.Errorf("invalid state of the names: %+v", n)
	}
	return nil
}
