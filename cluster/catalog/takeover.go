package catalog

import (
	"cmp"
	"fmt"
	"slices"

	"weedd/volume"
)

// TakeOver creates the entries of volumes whose copies were made by a cluster that has lost
// its masters' state (rule R26). It takes all of them or none.
type TakeOver struct {
	Volumes []TakenVolume `json:"volumes,omitempty"`
	// Clusters are the ids of the lost clusters, as far as volume servers still know them.
	Clusters []string `json:"clusters,omitempty"`
	// Above is the highest volume id that any node reports.
	Above volume.ID `json:"above,omitempty"`
	// Born is the proposer's clock, in unix seconds.
	Born int64 `json:"born,omitempty"`
}

// TakenVolume is one volume of a TakeOver.
type TakenVolume struct {
	// Entry is planned like that of an unsure volume (rule R3). Its Epoch is the newest that
	// any copy has entered.
	Entry  volume.Entry `json:"entry"`
	MaxKey volume.Key   `json:"max_key"` // highest key in any copy
}

// Inherited is what a catalog remembers of the clusters whose volumes it took over.
type Inherited struct {
	// Clusters is sorted. Volume servers of these clusters change over to this one.
	Clusters []string `json:"clusters,omitempty"`
	// FirstKey is a lower bound of the keys that this cluster gives out; 0 if it never took
	// anything over.
	FirstKey volume.Key `json:"first_key"`
}

func (i Inherited) hasTakenOver() bool { return i.FirstKey != 0 }

// BeganWithTakeover reports whether the cluster began with a takeover, before it gave out any key.
func (i Inherited) BeganWithTakeover() bool { return i.FirstKey > 1 }

// Inherited returns what the catalog remembers of lost clusters.
func (c *Catalog) Inherited() Inherited { return c.inherited }

// Unused reports whether the cluster has never had a volume, and so has given out no file id.
func (c *Catalog) Unused() bool { return c.maxVolume == 0 }

const (
	// Nodes remember versions of the lost entries, and refuse lower ones. No copy tells its
	// version, but its epoch tells how often versions have jumped: recoveries and takeovers
	// end with an epoch that is epochsAhead higher. versionsPerJump leaves room for an
	// operator who repeats a recovery many times before it ends.
	versionsPerJump = versionsAhead << 8
	// maxTakeoverEpoch is the highest epoch for which that version can be represented.
	maxTakeoverEpoch = volume.Epoch(1) << 39
)

// takeOver adds the entries of a lost cluster's volumes, all or none, and remembers that cluster's id (rule R26).
// Keys and volume ids jump far past those that the lost cluster may have given out. cmd.Volumes must rise by id.
func (c *Catalog) takeOver(cmd TakeOver) Result {
	highest := cmd.Above
	for _, v := range cmd.Volumes {
		highest = max(highest, v.Entry.Volume)
	}
	if highest > MaxAdoptedID {
		return Result{Err: fmt.Errorf("%w: volume numbers above %d cannot be taken over", volume.ErrBadRequest, MaxAdoptedID)}
	}
	c.skipLostKeys(cmd.Volumes) // first, because it tells from maxVolume whether this cluster has had volumes
	c.maxVolume = max(c.maxVolume, highest+volumesAhead)
	c.inherited.Clusters = sortedUnion(c.inherited.Clusters, cmd.Clusters)
	var created []*volume.Entry
	for i, v := range cmd.Volumes {
		if i > 0 && v.Entry.Volume <= cmd.Volumes[i-1].Entry.Volume {
			return Result{Err: fmt.Errorf("%w: the volumes to take over are out of order", volume.ErrBadRequest)}
		}
		e, err := c.takenOverEntry(v, cmd.Born)
		if err != nil {
			return Result{Err: err}
		}
		created = append(created, e)
		// The volume has blobs of S3, whose metadata was recovered before the volume came back. The sweep
		// of orphans must spare these blobs too, as it does all keys below Spare (rule N10).
		if c.metadata.Opened && c.metadata.HasCollection(e.Spec.Collection) {
			c.metadata.Spare = c.ceiling
		}
	}
	c.volumes = slices.Concat(c.volumes, created)
	slices.SortFunc(c.volumes, func(a, b *volume.Entry) int { return cmp.Compare(a.Volume, b.Volume) })
	return Result{Entries: created}
}

// skipLostKeys raises the ceiling of keys far past the keys of the volumes that are taken over. It also sets
// Inherited.FirstKey, a lower bound of the keys in this cluster's own file ids. That is the new ceiling if the
// cluster has given out none yet. Otherwise it is the value from an earlier takeover, or 1.
func (c *Catalog) skipLostKeys(volumes []TakenVolume) {
	gaveOutNoKeys := c.ceiling == 1 // as in a new catalog
	// Opening the metadata of S3 may raise the ceiling too. But a cluster without volumes has made no file ids.
	onlyMetadataRaisedCeiling := !gaveOutNoKeys && c.Unused() && c.metadata.Founding != 0
	if onlyMetadataRaisedCeiling {
		gaveOutNoKeys = true
		c.ceiling += keysAhead // KeyFloor rises with it, so masters discard the blocks of keys that they hold
	}
	for _, v := range volumes {
		if v.MaxKey <= LastRaisingKey { // skipping a key near the end of the range would use up all others
			c.ceiling = max(c.ceiling, v.MaxKey+keysAhead)
		}
	}
	c.ceiling = max(c.ceiling, keysAhead)               // it jumps even if no volume has raised it
	c.inherited.FirstKey = max(c.inherited.FirstKey, 1) // 0 would mean that there was no takeover
	if gaveOutNoKeys {
		c.inherited.FirstKey = c.ceiling
	}
}

// takenOverEntry returns the entry of one volume that is taken over from a lost cluster. It makes up an unsure entry
// in place of the lost one, and resolves that to v.Entry, as after a recovery of the masters.
func (c *Catalog) takenOverEntry(v TakenVolume, born int64) (*volume.Entry, error) {
	next := v.Entry
	if _, exists := c.find(next.Volume); exists || c.Deleted(next.Volume) {
		return nil, fmt.Errorf("%w: take over volume %d: this cluster has used the number itself (rule R26)", volume.ErrExists, next.Volume)
	}
	if next.Volume == 0 || next.Epoch > maxTakeoverEpoch {
		return nil, fmt.Errorf("%w: volume %d at epoch %d cannot be taken over", volume.ErrBadRequest, next.Volume, next.Epoch)
	}
	// Nodes refuse versions below that of the lost entry, which is unknown. But each jump of that version has
	// raised the epoch by epochsAhead, so one jump more than the epoch shows is high enough.
	aboveLostVersion := (uint64(next.Epoch)/epochsAhead + 1) * versionsPerJump
	unsure := volume.Entry{Volume: next.Volume, Spec: next.Spec, Super: next.Super, Born: born, Unsure: true, Version: aboveLostVersion}
	// Masters may give out any key from FirstKey on, and this volume has such keys already. Sources mark it as
	// adopted, so that it never gets new file ids (rule R1).
	if v.MaxKey >= c.inherited.FirstKey {
		unsure.Sources = []volume.Source{{Node: next.Primary}}
		if next.State != volume.StateReadOnly {
			next.State = volume.StateFull
		}
	}
	return resolveUnsure(&unsure, Change{Next: next, Sure: max(next.Epoch, 1)}) // a Sure of 0 would resolve nothing
}
