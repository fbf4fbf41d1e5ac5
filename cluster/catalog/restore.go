package catalog

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"

	"weedd/volume"
)

// PrepareRestore raises keys and volume ids above those of a backup (rule R27). It is idempotent.
type PrepareRestore struct {
	Cluster   string     `json:"cluster"` // that the backup is of
	Ceiling   volume.Key `json:"ceiling"`
	MaxVolume volume.ID  `json:"max_volume"`
	// Replications apply to the collections that have no setting yet.
	Replications []Replication `json:"replications,omitempty"`
}

// Restore begins a new life of volumes, which are then filled from a backup (rule R27). Each is
// accepted or refused on its own.
type Restore struct {
	Cluster string           `json:"cluster"` // that the backup is of
	Volumes []RestoredVolume `json:"volumes"`
	// Born is the proposer's clock, in unix seconds.
	Born int64 `json:"born,omitempty"`
}

// RestoredVolume is one volume of a Restore.
type RestoredVolume struct {
	NewVolume  NewVolume        `json:"new"`
	Volume     volume.ID        `json:"volume"`
	Origin     string           `json:"origin"`
	Super      volume.Placement `json:"super"`
	Generation uint32           `json:"generation"`
	Epoch      volume.Epoch     `json:"epoch"` // the newest in the backup, or of any copy that is reported
	Restoring  volume.Restoring `json:"restoring"`
	// Version is 0, or that of the entry of an unfinished restore, which starts over.
	Version uint64 `json:"version,omitempty"`
	// Reuse takes the number of another volume, which was deleted.
	Reuse bool `json:"reuse,omitempty"`
}

const (
	// lifeEpochs is how far the epoch jumps when a volume is restored. The epoch at which an earlier
	// life ended may be unknown, so this leaves room for a thousand promotions and recoveries.
	lifeEpochs = epochsAhead << 10
	// maxAncestors bounds the clusters from whose backups one catalog was restored.
	maxAncestors = 1000
	// MinLog and MaxLog bound the length of a volume's log: a super block alone, and what an index
	// can address.
	MinLog, MaxLog = 8, 32 << 30
)

// Ancestors lists the clusters that this one has taken over or was restored from, sorted.
func (c *Catalog) Ancestors() []string {
	return sortedUnion(c.restoredFrom, c.inherited.Clusters)
}

// IsPrepared reports whether cmd would change nothing.
func (c *Catalog) IsPrepared(cmd PrepareRestore) bool {
	next := *c
	return next.prepareRestore(cmd).Err == nil && next.ceiling == c.ceiling && next.maxVolume == c.maxVolume &&
		len(next.restoredFrom) == len(c.restoredFrom) && len(next.replications) == len(c.replications)
}

// prepareRestore readies the catalog for the volumes of a backup (rule R27). Keys and volume ids jump far past the
// backup's, because its cluster may have given out more after the backup. For a backup of this very cluster they
// jump only if the catalog is behind the backup. Another cluster is noted in restoredFrom, which restore checks.
// Collections without a replication setting get the backup's. Repeating the command changes nothing.
func (c *Catalog) prepareRestore(cmd PrepareRestore) Result {
	switch {
	case cmd.Cluster == "":
		return Result{Err: fmt.Errorf("%w: the backup names no cluster", volume.ErrBadRequest)}
	case max(cmd.Ceiling, c.ceiling) > math.MaxUint64-4*keysAhead || cmd.MaxVolume > math.MaxUint32-4*volumesAhead: // too near overflow
		return Result{Err: fmt.Errorf("%w: the backup's key ceiling %d or its highest volume id %d is too high to skip ahead", volume.ErrBadRequest, cmd.Ceiling, cmd.MaxVolume)}
	}
	ofOtherCluster := cmd.Cluster != c.cluster
	firstSafeKey := cmd.Ceiling + keysAhead
	mayShareKeys, backupIsAhead := ofOtherCluster && c.KeyFloor() < firstSafeKey, c.ceiling < cmd.Ceiling
	if mayShareKeys || backupIsAhead {
		// Masters discard the blocks of keys that they hold below KeyFloor, which is the ceiling less keysAhead.
		// This lifts KeyFloor to the old ceiling or to firstSafeKey, whichever is higher.
		c.ceiling = max(c.ceiling, firstSafeKey) + keysAhead
	}
	if ofOtherCluster || c.maxVolume < cmd.MaxVolume {
		c.maxVolume = max(c.maxVolume, cmd.MaxVolume+volumesAhead)
	}
	if i, known := slices.BinarySearch(c.restoredFrom, cmd.Cluster); ofOtherCluster && !known {
		if len(c.restoredFrom) >= maxAncestors {
			return Result{Err: fmt.Errorf("%w: backups of %d other clusters were restored here, which is the limit", volume.ErrBadRequest, maxAncestors)}
		}
		c.restoredFrom = slices.Insert(slices.Clone(c.restoredFrom), i, cmd.Cluster)
	}
	for _, r := range cmd.Replications {
		if _, set := c.findReplication(r.Collection); set {
			continue
		}
		if err := c.setCollectionReplication(Replicate{Collection: r.Collection, Placement: r.Placement}); err != nil {
			return Result{Err: err}
		}
	}
	return Result{}
}

// restore makes the entries of cmd, and takes their numbers off the deleted list.
func (c *Catalog) restore(cmd Restore) (res Result) {
	if cmd.Cluster != c.cluster && !slices.Contains(c.restoredFrom, cmd.Cluster) {
		return Result{Err: fmt.Errorf("%w: the restore of cluster %s was not prepared (rule R27)", volume.ErrBadRequest, cmd.Cluster)}
	}
	c.volumes, c.lives = slices.Clone(c.volumes), slices.Clone(c.lives)
	for _, v := range cmd.Volumes {
		e, err := c.restoredEntry(cmd, v)
		if err == nil {
			c.beginLife(e, v.Reuse)
		}
		res.Entries = append(res.Entries, e)
		res.Errs = append(res.Errs, err)
	}
	return res
}

// restoredEntry returns the first entry of a volume that is restored from a backup. Its epoch and version are far
// above those that the number has had, so that older copies cannot be taken for copies of it.
func (c *Catalog) restoredEntry(cmd Restore, v RestoredVolume) (*volume.Entry, error) {
	if err := c.checkRestorable(cmd.Cluster, v); err != nil {
		return nil, err
	}
	epoch := c.nextLifeEpoch(v.Volume, v.Epoch)
	e := &volume.Entry{Volume: v.Volume, Spec: v.NewVolume.Spec, State: volume.StateNew, Epoch: epoch, Version: firstVersionAt(epoch),
		Generation: v.Generation, Primary: v.NewVolume.Primary, InSync: sortHolders(v.NewVolume.Holders), Born: cmd.Born,
		Restoring: &v.Restoring, Origin: v.Origin}
	// An earlier restore of this number passes its history on, unless the number now goes to another volume.
	if earlier, ok := c.lifeOf(v.Volume); ok && !v.Reuse {
		e.Origin, e.Abandoned = earlier.Origin, earlier.Abandoned
	}
	if old, ok := c.Volume(v.Volume); ok { // checkRestorable allows only an unfinished restore, which is abandoned now
		e.Abandoned = AbandonedWith(old)
	}
	if v.Super != e.Spec.Placement { // its files were made with another placement
		e.Super = &v.Super
	}
	if err := checkEntry(e); err != nil {
		return nil, err
	}
	return e, nil
}

// checkRestorable returns nil if v may be restored. backup is the id of the cluster that was backed up. An
// existing entry may be replaced only if it is that of an unfinished restore.
func (c *Catalog) checkRestorable(backup string, v RestoredVolume) error {
	refuse := func(sentinel error, why string) error {
		return fmt.Errorf("%w: restore volume %d: %s (rule R27)", sentinel, v.Volume, why)
	}
	old, exists := c.Volume(v.Volume)
	switch {
	case v.Volume == 0 || v.Origin == "":
		return refuse(volume.ErrBadRequest, "it has no number or no origin")
	case v.Volume > c.maxVolume:
		return refuse(volume.ErrBadRequest, "volume ids were not raised above it first")
	case !c.HasEpochsLeft(v.Volume, v.Epoch):
		return refuse(volume.ErrBadRequest, "its epochs are used up")
	case v.Reuse && !c.MayReuse(v.Volume):
		return refuse(volume.ErrExists, "the other volume with that number is not deleted")
	case !v.Reuse && c.HasUsed(v.Volume) && !c.SharesVolume(v.Volume, backup, v.Origin):
		return refuse(volume.ErrExists, "this cluster has used the number for other files")
	case exists && (old.Restoring == nil || old.Unsure): // the end of its restore may be among lost decisions
		return refuse(volume.ErrExists, "it is in use")
	case exists && old.Version != v.Version, !exists && v.Version != 0:
		return refuse(volume.ErrStale, "its entry has changed meanwhile")
	}
	return nil
}

// checkRestoring checks what holds for every entry that is being restored.
func checkRestoring(e *volume.Entry) error {
	why := ""
	switch r := e.Restoring; {
	case r == nil:
		return nil
	case r.Log.End < MinLog || r.Log.End > MaxLog:
		why = fmt.Sprintf("no log has %d bytes", r.Log.End)
	case !isKnownForm(r.Form):
		why = fmt.Sprintf("unknown form %q", r.Form)
	case e.State != volume.StateNew && e.State != volume.StateReadOnly, e.Coding != nil:
		why = "it stays read-only and out of shards until it is restored"
	default:
		return nil
	}
	return fmt.Errorf("%w: volume %d: %s (rule R27)", volume.ErrBadRequest, e.Volume, why)
}

// carryOverRestoring copies to next what only a Restore may set, and checks the step. A next without Restoring
// ends the restore of old. A volume that was adopted before its backup then counts as adopted again.
func carryOverRestoring(old, next *volume.Entry) error {
	refuse := func(why string) error {
		return fmt.Errorf("%w: volume %d: %s (rule R27)", volume.ErrBadRequest, old.Volume, why)
	}
	next.Origin, next.Abandoned = old.Origin, old.Abandoned
	r := old.Restoring
	if endsRestore := r != nil && next.Restoring == nil; !endsRestore {
		next.Restoring = r
		if r != nil && next.Generation != old.Generation {
			return refuse("it keeps its generation until it is restored")
		}
		return nil
	}
	certainlyNew := old.State == volume.StateNew && !old.Unsure // else a lost decision may have changed its state
	switch {
	case certainlyNew, next.State == volume.StateNew:
		return refuse("its copies were not filled yet")
	case r.Adopted && next.State == volume.StateOpen:
		return refuse("it was adopted, and gets no new file ids")
	case r.Adopted:
		next.Sources = []volume.Source{{Node: next.Primary}} // having sources marks it as adopted
	}
	return nil
}

// withoutID removes one id from ranges, in a new slice.
func withoutID(ranges []idRange, id volume.ID) (out []idRange) {
	for _, r := range ranges {
		if r.From < id {
			out = append(out, idRange{r.From, min(r.To, id-1)})
		}
		if r.To > id {
			out = append(out, idRange{max(r.From, id+1), r.To})
		}
	}
	return out
}

// beginLife puts the first entry e of a restored volume into the catalog, and records the new life (the time from
// this restore to the volume's deletion) in c.lives, which outlasts the entry. The number no longer counts as
// deleted or forgotten. reuse says that another volume has had the number. The caller has cloned c.volumes and
// c.lives.
func (c *Catalog) beginLife(e *volume.Entry, reuse bool) {
	previous, _ := c.lifeOf(e.Volume)
	l := life{Volume: e.Volume, Origin: e.Origin, First: e.Epoch, Last: e.Epoch, KeepBelow: previous.KeepBelow, Abandoned: e.Abandoned, Reused: reuse || previous.Reused}
	if i, exists := c.find(e.Volume); exists {
		c.volumes[i] = e // an unfinished restore starts over
	} else {
		c.volumes = slices.Insert(c.volumes, i, e)
		// No operator has deleted the volume, so copies of earlier epochs may be set aside, but never deleted.
		if !inRanges(c.deleted, e.Volume) {
			l.KeepBelow = e.Epoch
		}
	}
	c.deleted, c.forgotten = withoutID(c.deleted, e.Volume), withoutID(c.forgotten, e.Volume)
	c.setLife(l)
}

// checkRestored refuses lists that no commands can produce.
func checkRestored(clusters []string, lives []life) error {
	if !slices.IsSorted(clusters) || !slices.IsSortedFunc(lives, func(a, b life) int { return cmp.Compare(a.Volume, b.Volume) }) {
		return errors.New("restored clusters or volumes out of order")
	}
	return nil
}
