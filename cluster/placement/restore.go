package placement

import (
	"errors"
	"fmt"
	"slices"

	"weedd/cluster"
	"weedd/cluster/catalog"
	"weedd/volume"
)

// RestorePlan is what a restore does with the volumes of one request.
type RestorePlan struct {
	Outcomes []cluster.RestoreOutcome // in the order of the request
	// Volumes need an entry. Their holders need copy ids first.
	Volumes []catalog.RestoredVolume
}

// RestoreRequest is the request of an operator, with what the leader adds.
type RestoreRequest struct {
	cluster.Restore
	Usual   volume.Placement // the default replication
	Code    CodeSettings
	Unheard []string // nodes that may have foreign volumes which the view lacks
	// Yielding are the volumes of this cluster that a dry run counts as deleted, although they have the
	// numbers of the backup's.
	Yielding map[volume.ID]bool
}

// PlanRestore decides for each volume of a backup whether it is restored, and on which nodes (rule R27).
// v must be a view of cat. The error is ErrAway if volumes would fit once nodes are back.
func PlanRestore(v View, cat *catalog.Catalog, settings Settings, req RestoreRequest) (plan RestorePlan, err error) {
	p := newRestorePlanner(v, cat, settings, req)
	for _, b := range req.Volumes {
		o, decided := p.judge(b)
		if !decided {
			if o, err = p.place(b); err != nil {
				return RestorePlan{}, fmt.Errorf("%s: %w", describeBackedUp(b), err)
			}
		}
		if vol := p.volumes[b.Volume]; vol != nil && req.Yielding[b.Volume] {
			o.Taken = &vol.Entry.Spec // of the volume that has the number now, and will give it up
		}
		o.Volume = b.Volume
		if o.Why != "" {
			o.Why = describeBackedUp(b) + ": " + o.Why
		}
		plan.Outcomes = append(plan.Outcomes, o)
		if len(o.Nodes) == 0 { // it gets no new copies
			continue
		}
		if p.goesIntoShards(o.Spec, b.Restoring) {
			p.isRoomComing = true // so later volumes may wait for that room
			if req.InWaves {
				b.Restoring.Form = volume.FormShards
			}
		}
		plan.Volumes = append(plan.Volumes, p.newLife(b, o))
	}
	return plan, nil
}

func describeBackedUp(b cluster.RestoreVolume) string {
	return fmt.Sprintf("volume %d%s", b.Volume, inCollection(b.Spec.Collection))
}

// restorePlanner plans one request.
type restorePlanner struct {
	restoreSpace
	view      View
	cat       *catalog.Catalog
	req       RestoreRequest
	volumes   map[volume.ID]*Volume
	allStrays map[volume.ID][]Stray // those of earlier lives, too
	// isRoomComing says that volumes will go into shards, of the cluster or of this plan.
	isRoomComing bool
}

func newRestorePlanner(v View, cat *catalog.Catalog, settings Settings, req RestoreRequest) *restorePlanner {
	p := &restorePlanner{restoreSpace: newRestoreSpace(v, settings, req.Planned), view: v, cat: cat, req: req,
		volumes: v.volumesByID(), allStrays: map[volume.ID][]Stray{}}
	for _, s := range v.Strays {
		p.allStrays[s.Report.Volume] = append(p.allStrays[s.Report.Volume], s)
	}
	p.isRoomComing = p.expectsRoom()
	return p
}

func refusal(b cluster.RestoreVolume, format string, args ...any) cluster.RestoreOutcome {
	return cluster.RestoreOutcome{State: cluster.RestoreRefused, Spec: b.Spec, Why: fmt.Sprintf(format, args...)}
}

const otherFilesAdvice = "restore into a cluster that has stored nothing yet, " +
	"or leave this collection out with --collection"

// trialAdvice returns the advice for freeing a number that a volume of this collection has. The text is the
// beginning of a sentence, which otherFilesAdvice ends. It is "" if the request may not reuse numbers.
func (p *restorePlanner) trialAdvice(collection string) string {
	switch {
	case !p.req.Reuse:
		return ""
	case p.cat.Metadata().HasCollection(collection):
		return "its blobs must stay while a backup or an upload runs, and for a day if no object refers to them; " +
			"repeat the restore later, or else "
	case collection == "":
		return fmt.Sprintf(
			"if they were only a trial, delete them with weedd ls %s | weedd rm - and repeat the restore; or else ",
			volume.ShellQuote(volume.NoCollection))
	}
	return fmt.Sprintf(
		"if they were only a trial, delete them with weedd collection delete %s and repeat the restore; or else ",
		volume.ShellQuote(collection))
}

// reuses reports whether the volume b takes over its number from a different volume, which this cluster has
// deleted.
func (p *restorePlanner) reuses(b cluster.RestoreVolume) bool {
	return p.req.Reuse && p.cat.MayReuse(b.Volume) && !p.isSameVolume(b)
}

// judge decides whether the volume b of a backup needs no new copies: because the cluster has it or is restoring it
// already, or because b is refused. Then decided is true, and o is the outcome. Otherwise the caller must place b.
func (p *restorePlanner) judge(b cluster.RestoreVolume) (o cluster.RestoreOutcome, decided bool) {
	o, decided = p.judgeNumber(b)
	if decided {
		return o, true
	}
	if why := p.whyCannotHold(b); why != "" {
		return refusal(b, "%s", why), true
	}
	return o, false
}

// judgeNumber decides about the volume b of a backup by what its number means in this cluster. decided is false if b
// needs new copies: its number is free or is given up, or its unfinished restore must start over.
func (p *restorePlanner) judgeNumber(b cluster.RestoreVolume) (o cluster.RestoreOutcome, decided bool) {
	vol, isSameVolume := p.volumes[b.Volume], p.isSameVolume(b)
	switch {
	case p.req.Yielding[b.Volume], p.reuses(b): // the volume that has or had the number gives it up
	case vol != nil && isSameVolume && vol.Entry.Spec.MayBeSameVolume(b.Spec):
		return p.judgeExisting(b, vol)
	case vol != nil:
		collection := vol.Entry.Spec.Collection
		return refusal(b, "this cluster uses that number for other files%s; %s%s",
			inCollection(collection), p.trialAdvice(collection), otherFilesAdvice), true
	case !p.cat.Deleted(b.Volume): // the catalog has never used the number
		return p.judgeUnused(b)
	case !isSameVolume: // the number is of a deleted volume, and only that same volume may come back
		return refusal(b, "this cluster has used that number for other files, which were deleted; %s", otherFilesAdvice), true
	}
	return o, false
}

// isSameVolume reports whether the backup and this cluster mean one volume by the number of b.
func (p *restorePlanner) isSameVolume(b cluster.RestoreVolume) bool {
	return p.cat.SharesVolume(b.Volume, p.req.Cluster, b.Origin)
}

// whyCannotHold says why b cannot become a volume of weedd; "" if it can.
func (p *restorePlanner) whyCannotHold(b cluster.RestoreVolume) string {
	switch {
	case b.Restoring.Log.End > catalog.MaxLog:
		return fmt.Sprintf(
			"it has %s, and a volume of weedd holds at most %s; get its files one by one with weedd restore -o",
			cluster.Bytes(b.Restoring.Log.End), cluster.Bytes(int64(catalog.MaxLog)))
	case b.Volume > catalog.MaxAdoptedID && b.Restoring.Adopted && !p.cat.HasUsed(b.Volume):
		return "weedd cannot take a volume of SeaweedFS with so high a number; get its files one by one with weedd restore -o"
	case !p.cat.HasEpochsLeft(b.Volume, p.newestEpoch(b)): // each restore skips many epochs
		return "it was restored too often; get its files one by one with weedd restore -o"
	}
	return ""
}

// judgeExisting decides about a volume of a backup that the catalog has. One that is in use stays, and so does one that
// is being filled from the same log. decided is false if an unfinished restore must start over, because it is of
// another backup or has lost its copies. If it is unsure, it never starts over: another backup is refused.
func (p *restorePlanner) judgeExisting(b cluster.RestoreVolume, vol *Volume) (o cluster.RestoreOutcome, decided bool) {
	e := vol.Entry
	o = cluster.RestoreOutcome{State: cluster.RestoreInUse, Spec: e.Spec, Why: p.whyUnreadable(vol)}
	if e.Restoring == nil {
		return o, true
	}
	o.State = cluster.RestoreFilling
	usable := func(h volume.Holder) bool { return !vol.isBad(h) && !p.isOverdue(h) }
	switch sameLog := e.Restoring.Log == b.Restoring.Log && e.Generation == b.Generation; {
	case e.Unsure && !sameLog: // after a recovery of the masters the entry may be outdated, so it is not replaced
		return refusal(b, "%s", o.Why), true
	case e.Unsure:
		return o, true
	default:
		return o, sameLog && slices.ContainsFunc(e.InSync, usable)
	}
}

// whyUnreadable says why no copy of vol can be read, and what to do; "" if one can.
func (p *restorePlanner) whyUnreadable(vol *Volume) string {
	switch e := vol.Entry; {
	case e.Unsure:
		return "it has been waiting since the masters were recovered; do what weedd status says, and repeat the restore"
	case e.State == volume.StateNew, len(readersOf(p.view.Nodes, vol)) > 0:
		return ""
	}
	return fmt.Sprintf(
		"no copy of it can be read; bring one back, or give the volume up with weedd forget %d and repeat the restore",
		vol.Entry.Volume)
}

// judgeUnused decides about a volume of a backup whose number the catalog has never used, by the files that nodes have
// under that number. If they are SeaweedFS's files of this very volume, it counts as in use. Any other files refuse
// the restore. decided is false if no files are in the way.
func (p *restorePlanner) judgeUnused(b cluster.RestoreVolume) (o cluster.RestoreOutcome, decided bool) {
	strays := p.allStrays[b.Volume]
	wasForeignHere := p.isSameVolume(b) && b.Restoring.Adopted // this cluster has served it from SeaweedFS's files
	for _, s := range strays {
		switch {
		case !s.Report.IsForeign():
			return refusal(b, "node %s has %s, which is not in the catalog; "+
				"run weedd takeover first, or move that volume's files out of the directory and restart weedd there",
				s.Node, s.Path()), true
		case !wasForeignHere || s.Report.Spec.Collection != b.Spec.Collection:
			return refusal(b, "node %s has SeaweedFS's files with that number, %s; "+
				"move them out of the directory and restart weedd there, or %s",
				s.Node, s.Path(), otherFilesAdvice), true
		}
	}
	if listed, ok := ForeignInventory(View{Nodes: p.view.Nodes, Strays: strays}); ok {
		o = cluster.RestoreOutcome{State: cluster.RestoreInUse, Spec: listed.Entry.Spec}
		if len(listed.Readers) == 0 {
			o.Why = "SeaweedFS's files of it cannot be read; " +
				"bring them back, or give them up and repeat the restore: " +
				"weedd drain a node that is lost, and move what is left of the files out of the directories"
		}
		return o, true
	}
	if wasForeignHere && len(p.req.Unheard) > 0 {
		return refusal(b,
			"SeaweedFS's files of it may still exist, because %s; if that is permanently lost, run weedd drain on it",
			p.req.Unheard[0]), true
	}
	return o, false
}

// place chooses the spec and the nodes of the volume b, and counts their space as taken. If there are no such nodes,
// the outcome says that b waits or is refused. The only error is ErrAway.
func (p *restorePlanner) place(b cluster.RestoreVolume) (cluster.RestoreOutcome, error) {
	spec, err := p.chooseSpec(b.Spec, b.Restoring.Form)
	if err != nil {
		return refusal(b, "%v; add volume servers, or choose another with --replication", err), nil
	}
	blocked := func(s *candidate) bool {
		isForeignHere := func(o Stray) bool { return o.Node == s.ID && o.Report.IsForeign() }
		return slices.Contains(s.Blocked, b.Volume) || slices.ContainsFunc(p.allStrays[b.Volume], isForeignHere)
	}
	vol := p.volumes[b.Volume]
	if vol != nil {
		p.release(vol) // the new copies replace its present ones
	}
	startsOver := vol != nil && vol.Entry.Restoring != nil // then it does not wait for room again
	if p.isRoomComing && !startsOver {
		if o, decided := p.placeBesideShards(spec, b.Restoring.Log.End, blocked); decided {
			return o, nil
		}
	}
	nodes, err := p.reserve(spec, b.Restoring.Log.End, blocked)
	switch {
	case errors.Is(err, ErrAway):
		return cluster.RestoreOutcome{}, err
	case err != nil:
		return refusal(b, "%v", err), nil
	}
	return cluster.RestoreOutcome{State: cluster.RestoreFilling, Spec: spec, Nodes: nodes}, nil
}

// chooseSpec returns the spec that is closest to the backup's, of those that the nodes could meet if all were up. It
// tries the backup's replication, the collection's and the default one, or only the one that the request names. For
// each it tries the backup's disk type and then the default type, since redundancy matters more than the type.
func (p *restorePlanner) chooseSpec(backup volume.Spec, form volume.Form) (spec volume.Spec, err error) {
	placements := []volume.Placement{backup.Placement, p.cat.Replication(backup.Collection, p.req.Usual), p.req.Usual}
	// SeaweedFS's shards survive the loss of a host although their replication says one copy. Two copies keep that so.
	if form == volume.FormShards && backup.Placement.Copies() == 1 {
		placements = append([]volume.Placement{twoHosts, twoRacks, twoDataCenters}, placements...)
	}
	if p.req.Replication != nil {
		placements = []volume.Placement{*p.req.Replication}
	}
	for _, placement := range placements {
		for _, disk := range []volume.DiskType{backup.Disk, ""} {
			spec = backup
			spec.Placement, spec.Disk = placement, disk
			err = CheckReplication(View{Nodes: p.view.Nodes}, spec)
			if err == nil {
				return spec, nil
			}
		}
	}
	return backup, err
}

// newestEpoch returns the highest epoch of a volume in the backup and in any report.
func (p *restorePlanner) newestEpoch(b cluster.RestoreVolume) volume.Epoch {
	epoch := b.Epoch
	for _, s := range p.allStrays[b.Volume] {
		epoch = max(epoch, s.Report.Epoch)
	}
	return epoch
}

// newLife returns the part of the command that gives the volume b its entry, on the nodes of o. The entry
// names the version of the one that it replaces, if there is any.
func (p *restorePlanner) newLife(b cluster.RestoreVolume, o cluster.RestoreOutcome) catalog.RestoredVolume {
	v := catalog.RestoredVolume{
		NewVolume:  catalog.NewVolume{Spec: o.Spec, Primary: o.Nodes[0]},
		Volume:     b.Volume,
		Origin:     b.Origin,
		Super:      b.Super,
		Generation: b.Generation,
		Epoch:      p.newestEpoch(b),
		Restoring:  b.Restoring,
		Reuse:      p.reuses(b),
	}
	for _, node := range o.Nodes {
		v.NewVolume.Holders = append(v.NewVolume.Holders, volume.Holder{Node: node})
	}
	if vol := p.volumes[b.Volume]; vol != nil {
		v.Version = vol.Entry.Version
	}
	return v
}
