package catalog

import (
	"cmp"
	"fmt"
	"slices"

	"weedd/volume"
)

// Replicate changes how many copies volumes have, and how far apart they are. The leader
// then has copies made and dropped until the volumes match.
type Replicate struct {
	// Collection selects the volumes: all that it has now, and future ones unless the
	// request for them names a placement. "" is the collection without a name.
	Collection string           `json:"collection"`
	Placement  volume.Placement `json:"placement"`
	// Volumes, if not empty, selects only these, whatever their collection.
	Volumes []volume.ID `json:"volumes,omitempty"`
	// Undo ends the setting for future volumes; existing ones stay as they are.
	Undo bool `json:"undo,omitempty"`
}

// Replication is the placement that new volumes of a collection get unless the request for
// them names another.
type Replication struct {
	Collection string           `json:"collection"`
	Placement  volume.Placement `json:"placement"`
}

// maxReplications bounds the collections with such a setting.
const maxReplications = 20_000

// Replications lists the collections with a replication of their own, by name.
func (c *Catalog) Replications() []Replication { return c.replications }

// Replication returns the placement for new volumes of a collection if the request names
// none. Collections without a setting get usual.
func (c *Catalog) Replication(collection string, usual volume.Placement) volume.Placement {
	if i, ok := c.findReplication(collection); ok {
		return c.replications[i].Placement
	}
	return usual
}

func (c *Catalog) findReplication(collection string) (int, bool) {
	return slices.BinarySearchFunc(c.replications, collection, func(r Replication, name string) int { return cmp.Compare(r.Collection, name) })
}

// replicate gives a new placement to the volumes that cmd names. If it names none, all present and future volumes
// of its collection get it; with Undo, the collection's setting for future volumes ends instead.
func (c *Catalog) replicate(cmd Replicate) Result {
	for _, id := range cmd.Volumes {
		if _, ok := c.find(id); !ok {
			return Result{Err: fmt.Errorf("%w: volume %d", volume.ErrNoVolume, id)}
		}
	}
	if len(cmd.Volumes) == 0 {
		if err := c.setCollectionReplication(cmd); err != nil {
			return Result{Err: err}
		}
		if cmd.Undo { // present volumes stay as they are
			return Result{}
		}
	}
	c.volumes = slices.Clone(c.volumes)
	for i, e := range c.volumes {
		byCollection := len(cmd.Volumes) == 0 && e.Spec.Collection == cmd.Collection
		if byCollection || slices.Contains(cmd.Volumes, e.Volume) {
			c.volumes[i] = withPlacement(e, cmd.Placement)
		}
	}
	return Result{}
}

// setCollectionReplication sets what new volumes of a collection get, or ends that setting. It
// is idempotent, because an operator's request may be repeated.
func (c *Catalog) setCollectionReplication(cmd Replicate) error {
	i, exists := c.findReplication(cmd.Collection)
	if !exists && !cmd.Undo && len(c.replications) >= maxReplications {
		return fmt.Errorf("%w: %d collections already have their own replication, which is the limit", volume.ErrBadRequest, maxReplications)
	}
	var setting []Replication // none for an undo
	if !cmd.Undo {
		setting = []Replication{{Collection: cmd.Collection, Placement: cmd.Placement}}
	}
	end := i
	if exists {
		end++ // the old setting is left out
	}
	c.replications = slices.Concat(c.replications[:i], setting, c.replications[end:])
	if len(c.replications) == 0 {
		c.replications = nil // as a snapshot reads back
	}
	return nil
}

// withPlacement returns the next version of e, with placement p, or e itself if it has p already. The holders stay;
// the leader adapts them later. Until then Before keeps the old placement, whose number of copies is still enough to
// accept writes. Super keeps the placement in the files' super blocks, which never changes.
func withPlacement(e *volume.Entry, p volume.Placement) *volume.Entry {
	if e.Spec.Placement == p {
		return e
	}
	next := *e
	inFiles, before := e.Made().Placement, e.Spec.Placement
	// If an earlier change is unfinished, its copies may not exist yet. So the less demanding placement is kept.
	if e.Before != nil && e.Before.MinCopies() < before.MinCopies() {
		before = *e.Before
	}
	next.Spec.Placement, next.Super, next.Before = p, &inFiles, &before
	// Moves to other nodes are called off, so that the leader plans them for p. A move within one node goes on.
	movesToOtherNode := func(leaving volume.Holder) bool { return !volume.HasNode(e.Joining, leaving.Node) }
	next.Leaving = sortHolders(slices.DeleteFunc(slices.Clone(e.Leaving), movesToOtherNode))
	next.Version++
	return &next
}

// carryOverReplication copies to next what only a Replicate may change. By clearing Before, next
// may end a change that is under way.
func carryOverReplication(old, next *volume.Entry) {
	next.Spec, next.Super = old.Spec, old.Super
	if next.Before != nil {
		next.Before = old.Before
	}
}

// checkReplications refuses a list that no commands can produce.
func checkReplications(rs []Replication) error {
	for i, r := range rs {
		if i > 0 && rs[i-1].Collection >= r.Collection {
			return fmt.Errorf("replications out of order: %v", rs)
		}
	}
	return nil
}
