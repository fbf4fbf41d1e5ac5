package catalog

import (
	"fmt"
	"math"

	"weedd/volume"
)

// MetadataVersion is the first protocol version whose masters know the metadata of S3, and whose volume
// servers know the reserved collection.
const MetadataVersion = 3

// Metadata says which raft group holds the metadata of S3. The zero value means that there has never
// been one.
type Metadata struct {
	// Store is the id of the store; "" while there is none.
	Store string `json:"store,omitempty"`
	// Founding rises with each founding and recovery. State with another number is never served.
	Founding uint64 `json:"founding,omitempty"`
	// Founder is the master with which this founding began.
	Founder volume.NodeID `json:"founder,omitempty"`
	// Opened says that the store may hold metadata. It is then never founded again (rule N10).
	Opened bool `json:"opened,omitempty"`
	// Spare is a key above all that were given out before a recovery. The store is closed until it
	// has recorded that key (rule N10); then Spare is 0.
	Spare volume.Key `json:"spare,omitempty"`
}

// IsOpen reports whether the store may be served and swept.
func (n Metadata) IsOpen() bool { return n.Opened && !n.isRecovering() }

// isRecovering reports whether the store has yet to record Spare.
func (n Metadata) isRecovering() bool { return n.Spare != 0 }

// HasCollection reports whether a collection holds the blobs of the present store. Any other reserved
// collection is left over from a store that was given up.
func (n Metadata) HasCollection(name string) bool {
	return n.Store != "" && name == volume.ReservedCollection(n.Store)
}

// MayNeed reports whether a collection holds blobs that objects may still need. A catalog that has never
// had a store cannot tell: after a takeover, the metadata of the lost cluster may yet be recovered.
func (n Metadata) MayNeed(collection string) bool {
	neverHadStore := n.Founding == 0
	return n.HasCollection(collection) || neverHadStore && volume.IsReserved(collection)
}

// Metadata returns what the catalog knows of the metadata of S3.
func (c *Catalog) Metadata() Metadata { return c.metadata }

// EncryptionKey returns the id of the key with which S3 last began to encrypt; "" if it never has. The metadata
// decides which key is active. The catalog has this copy, so that a loss of the metadata does not turn encryption off.
func (c *Catalog) EncryptionKey() string { return c.encryptionKey }

// MetadataStep is what a MetadataChange does.
type MetadataStep string

// The steps. Each but OpenMetadata and EncryptMetadata begins a founding with a higher number.
const (
	FoundMetadata   MetadataStep = "found"   // begins a new store, in place of one that was never opened
	OpenMetadata    MetadataStep = "open"    // lets the store be served
	RecoverMetadata MetadataStep = "recover" // continues with the metadata that the founder has
	AbandonMetadata MetadataStep = "abandon" // gives up the store, whose metadata an operator has declared lost
	EncryptMetadata MetadataStep = "encrypt" // notes the store's active key
)

// MetadataChange is one step in the life of the metadata.
type MetadataChange struct {
	Step     MetadataStep  `json:"step"`
	Store    string        `json:"store,omitempty"`
	Founding uint64        `json:"founding"`
	Founder  volume.NodeID `json:"founder,omitempty"`
	// Spared, with OpenMetadata, is the Metadata.Spare that the store has recorded.
	Spared volume.Key `json:"spared,omitempty"`
	// Floor, with OpenMetadata, is the store's floor. The store refuses lower keys, so the ceiling
	// jumps above it if a takeover has left it below.
	Floor volume.Key `json:"floor,omitempty"`
	// EncryptionKey, with EncryptMetadata, is the id of the key.
	EncryptionKey string `json:"encryption_key,omitempty"`
}

// changeMetadata changes the catalog's record of the store, the raft group that holds the metadata of S3.
// Founding begins an empty store, recovering continues with the metadata that one master has, abandoning leaves no
// store, and opening lets the store be served. The first three need a higher founding number than the last. A
// store that was opened may hold metadata, so no other takes its place until it is abandoned (rule N10).
func (c *Catalog) changeMetadata(cmd MetadataChange) Result {
	have := c.metadata
	refuse := func(kind error, why string) Result {
		return Result{Err: fmt.Errorf("%w: cannot %s the metadata: %s", kind, cmd.Step, why)}
	}
	next := Metadata{Store: cmd.Store, Founding: cmd.Founding, Founder: cmd.Founder}
	switch {
	case cmd.Step == OpenMetadata:
		return c.openMetadata(cmd)
	case cmd.Step == EncryptMetadata && cmd.EncryptionKey != "":
		c.encryptionKey = cmd.EncryptionKey
		return Result{}
	case cmd.Founding <= have.Founding:
		return refuse(volume.ErrStale, fmt.Sprintf("founding %d does not follow %d", cmd.Founding, have.Founding))
	case cmd.Step == AbandonMetadata && cmd.Store != have.Store:
		return refuse(volume.ErrStale, fmt.Sprintf("the store is %q, not %q", have.Store, cmd.Store))
	case cmd.Step == AbandonMetadata:
		next = Metadata{Founding: cmd.Founding} // no store is left
	case cmd.Store == "" || cmd.Founder == "":
		return refuse(volume.ErrBadRequest, "the store or its founder is missing")
	case cmd.Step == FoundMetadata && have.Opened:
		return refuse(volume.ErrExists, fmt.Sprintf("store %s has been opened (rule N10)", have.Store))
	case cmd.Step == FoundMetadata: // allowed: next is the new store, not opened yet
	case cmd.Step == RecoverMetadata && have.Opened && cmd.Store != have.Store:
		return refuse(volume.ErrExists, fmt.Sprintf("the cluster has store %s, not %s", have.Store, cmd.Store))
	case cmd.Step == RecoverMetadata:
		// Objects may be missing from the metadata now, so the sweep of orphans must spare all keys given out so far.
		next.Opened, next.Spare = true, c.ceiling
	default:
		return refuse(volume.ErrBadRequest, "no such step")
	}
	c.metadata = next
	return Result{}
}

// openMetadata lets the metadata of S3 be served. It refuses a stale cmd: one of an earlier founding, or one whose
// store has not recorded the present Spare, the key below which blobs are not swept after a recovery. The store
// refuses blobs with keys below cmd.Floor, so a lower ceiling of keys jumps past that floor, unless it would come
// near overflow.
func (c *Catalog) openMetadata(cmd MetadataChange) Result {
	have := c.metadata
	isPresentFounding := have.Store != "" && cmd.Store == have.Store && cmd.Founding == have.Founding
	hasRecordedSpare := cmd.Spared == have.Spare
	if !isPresentFounding || !hasRecordedSpare {
		return Result{Err: fmt.Errorf("%w: cannot open the metadata: founding %d of store %q has been overtaken", volume.ErrStale, cmd.Founding, cmd.Store)}
	}
	leavesRoomToJump := cmd.Floor < math.MaxUint64-4*keysAhead
	if cmd.Floor > c.ceiling && leavesRoomToJump {
		c.ceiling = cmd.Floor + keysAhead
	}
	c.metadata.Opened, c.metadata.Spare = true, 0 // the store itself keeps Spare from now on
	return Result{}
}

// check refuses a state that no commands can produce.
func (n Metadata) check() error {
	valid := n == Metadata{Founding: n.Founding} // without a store, only the count of foundings is left
	if n.Store != "" {
		valid = n.Founding != 0 && n.Founder != "" && (n.Opened || !n.isRecovering())
	}
	if !valid {
		return fmt.Errorf("invalid state of the metadata: %+v", n)
	}
	return nil
}
