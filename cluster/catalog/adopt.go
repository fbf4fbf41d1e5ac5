package catalog

import (
	"cmp"
	"fmt"
	"slices"

	"weedd/volume"
)

// Adopt creates an entry, in state new, for a volume whose files SeaweedFS left on
// volume servers (rule R15). Its number is that of the files.
type Adopt struct {
	Volume volume.ID `json:"volume"`
	// Version is 0 for a new adoption, whose number must be free and never have been a
	// volume of ours. Otherwise it is the version of the entry of an unfinished adoption,
	// which is planned again.
	Version    uint64          `json:"version,omitempty"`
	Spec       volume.Spec     `json:"spec"`
	Generation uint32          `json:"generation"`
	Holder     volume.Holder   `json:"holder"`  // makes our first copy out of all sources
	Sources    []volume.Source `json:"sources"` // including the holder's own files
	MaxKey     volume.Key      `json:"max_key"` // highest key in any of them
}

// IsRetry reports whether a plans an unfinished adoption again.
func (a Adopt) IsRetry() bool { return a.Version != 0 }

const (
	// MaxAdoptedID is the highest volume number that is adopted. New volumes are numbered
	// above the adopted ones, so a number near the end would use up all others.
	MaxAdoptedID = volume.ID(1) << 31
	// LastRaisingKey is the highest key for which the ceiling of keys is raised. The reason is
	// the same: clients of SeaweedFS may choose their keys.
	LastRaisingKey = volume.Key(1)<<63 - 1
)

// adopt makes the entry of an adopted volume, or replaces it if cmd retries the adoption. It raises the ceiling of
// keys and the highest volume id above those of the volume (rule R1). Keys above LastRaisingKey do not raise the
// ceiling. That is safe: an adopted volume gets no new ids, so even a key that is given out again is never twice
// in one volume.
func (c *Catalog) adopt(cmd Adopt) Result {
	i, exists := c.find(cmd.Volume)
	e := &volume.Entry{
		Volume: cmd.Volume, Spec: cmd.Spec, State: volume.StateNew, Epoch: 1, Version: 1, Generation: cmd.Generation,
		Primary: cmd.Holder.Node, InSync: []volume.Holder{cmd.Holder}, Sources: sortSources(cmd.Sources),
	}
	if exists && cmd.IsRetry() {
		was := c.volumes[i]
		if operatorSetPlacement := was.Before != nil; operatorSetPlacement { // it overrides the one in the files
			e = withPlacement(e, was.Spec.Placement)
		}
		e.Epoch, e.Version = was.Epoch+1, was.Version+1
	}
	if exists && c.volumes[i].Unsure {
		return Result{Err: fmt.Errorf("%w: volume %d: the contents of its copies are not known yet (rule R3)", volume.ErrUnavailable, cmd.Volume)}
	}
	if err := c.checkAdoptable(cmd); err != nil {
		return Result{Err: err}
	}
	if err := checkEntry(e); err != nil {
		return Result{Err: err}
	}
	c.volumes = slices.Clone(c.volumes)
	if exists {
		c.volumes[i] = e
	} else {
		c.volumes = slices.Insert(c.volumes, i, e)
	}
	c.maxVolume = max(c.maxVolume, cmd.Volume)
	if cmd.MaxKey <= LastRaisingKey {
		c.ceiling = max(c.ceiling, cmd.MaxKey+1)
	}
	return Result{Entries: []*volume.Entry{e}}
}

// checkAdoptable returns nil if the volume may be adopted, else the reason why not.
func (c *Catalog) checkAdoptable(cmd Adopt) error {
	refuse := func(sentinel error, why string) error {
		return fmt.Errorf("%w: adopt volume %d: %s (rule R15)", sentinel, cmd.Volume, why)
	}
	old, exists := c.Volume(cmd.Volume)
	ours := func(s volume.Source) bool { return s.Node == cmd.Holder.Node }
	switch {
	case cmd.Volume == 0 || cmd.Volume > MaxAdoptedID:
		return refuse(volume.ErrBadRequest, fmt.Sprintf("volume numbers above %d cannot be adopted", MaxAdoptedID))
	case !slices.ContainsFunc(cmd.Sources, ours):
		return refuse(volume.ErrBadRequest, fmt.Sprintf("node %s has no files of this volume", cmd.Holder.Node))
	case c.Deleted(cmd.Volume):
		return refuse(volume.ErrExists, "this number belonged to a volume that was deleted")
	case !cmd.IsRetry() && exists:
		return refuse(volume.ErrExists, "a volume with this number exists")
	case !cmd.IsRetry():
		return nil
	case !exists:
		return refuse(volume.ErrNoVolume, "the volume no longer exists")
	case old.Version != cmd.Version:
		return refuse(volume.ErrStale, fmt.Sprintf("the entry is at version %d, expected %d", old.Version, cmd.Version))
	case !old.Adopting():
		return refuse(volume.ErrBadRequest, "the volume is in use")
	}
	return nil
}

func sortSources(ss []volume.Source) []volume.Source {
	return slices.Compact(slices.SortedFunc(slices.Values(ss), func(a, b volume.Source) int {
		return cmp.Or(cmp.Compare(a.Node, b.Node), cmp.Compare(a.Print, b.Print))
	}))
}
