package leader

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"weedd/cluster"
	"weedd/cluster/placement"
	"weedd/volume"
)

const (
	massDeletion   problemType = cluster.MassDeletion
	trashInTheWay  problemType = "trash-in-the-way"
	trashWaits     problemType = "trash-waits"
	trashDisputed  problemType = "trash-disputed"
	trashSuggested problemType = "trash-suggested"
)

const (
	// trashStepDivisor divides the stored bytes into the steps in which the trash gives way to waiting uploads.
	trashStepDivisor = 64
	// lackMemory is how long an upload without room counts as waiting. Its master asks again much sooner.
	lackMemory = 2 * time.Second
)

// canTrashGiveWay reports whether there is trash whose release would free room.
func (t *term) canTrashGiveWay(c *cluster.S3Contents) bool {
	return c.Trash.Bytes > 0 && !c.Trash.Held && c.Undeletable == "" && c.AheadSeconds <= 0 && t.compactsByItself()
}

// hasMuchBlockedGarbage reports whether a disk has plenty of garbage that waits for something other than room or a
// copy. More garbage would not help then.
func hasMuchBlockedGarbage(s placement.Shortage) bool {
	var blocked int64
	for _, g := range s.Garbage {
		if g.Lacks == 0 && !g.LacksCopy {
			blocked += g.Bytes
		}
	}
	return blocked > int64(s.Disk.AllB/16)
}

// strandedInVain returns by how much the stranded garbage of a full disk has grown since a compaction last gave it room.
func (s *spaceState) strandedInVain(disk placement.Shortage) int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.strandedAtGain == nil {
		s.strandedAtGain = map[placement.Location]int64{}
	}
	at := placement.Location{Node: disk.Node, Dir: disk.Disk.Dir}
	if compactableBytes(disk) > 0 || disk.Stranded < s.strandedAtGain[at] {
		s.strandedAtGain[at] = disk.Stranded
	}
	return disk.Stranded - s.strandedAtGain[at]
}

// wouldStrandTrash reports whether more trash might go for nothing, because a holder is down. A volume in shards then
// frees room only once half of it is garbage, and one in copies not at all. So the trash stops giving way when much has
// gone in vain, unless ordinary trash and garbage are most of what the disk has. Then a volume is likely to reach that half.
func wouldStrandTrash(s placement.Shortage, c cluster.S3Contents, inVain int64) bool {
	const mostKept = 0.4
	notGarbage := 1 - float64(s.Stranded)/float64(max(s.Stored, 1))
	keptShare := float64(c.Bytes+c.Trash.BrakedBytes) / float64(max(c.Bytes+c.Trash.Bytes, 1))
	return s.LacksCopies || inVain > int64(s.Disk.AllB/16) && notGarbage*keptShare > mostKept
}

// noteLackOfRoom notes that an upload has found no room, unless it can do without the volume. It reports whether the
// upload lacks only a slot, and should wait for the trash. It runs in the round loop.
func (t *term) noteLackOfRoom(req GrowRequest, refusal error) (waitsForTrash bool) {
	isOptional := req.TwoCopies && !req.Insists
	if !placement.LacksRoom(refusal) || isOptional {
		return false
	}
	waitsForTrash = volume.IsReserved(req.Spec.Collection) && t.canTrashSaveSlots()
	t.space.mu.Lock()
	defer t.space.mu.Unlock()
	t.space.lackedAt = time.Now()
	if waitsForTrash {
		t.space.lackedSlotAt = t.space.lackedAt
	}
	return waitsForTrash
}

// canTrashSaveSlots reports whether S3's disks have room, and a release of trash would let its full volumes take files
// again. That takes a compaction, which a volume cannot have while one of its copies is away.
func (t *term) canTrashSaveSlots() bool {
	s3 := t.opt.S3()
	if s3 == nil || s3.Contents == nil || !t.canTrashGiveWay(s3.Contents) {
		return false
	}
	cat, _ := t.opt.Log.Catalog()
	view := t.topo.View(cat, time.Now()) // that of a round lacks the full volumes
	if placement.S3MostlyLacksCopies(view) {
		return false
	}
	isFullWithS3 := func(s placement.Shortage) bool { return s.Disk.Full && s.OfS3 > 0 }
	return !slices.ContainsFunc(placement.Shortages(view, t.opt.Placement, t.opt.GarbageThreshold), isFullWithS3)
}

// waitingUploads reports whether an upload waits for room, and whether one waits for the trash to save it a slot.
func (s *spaceState) waitingUploads(now time.Time) (forRoom, forSlot bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return now.Sub(s.lackedAt) < lackMemory, now.Sub(s.lackedSlotAt) < lackMemory
}

// claimsOnTrash says how much of the trash should give way. space is that of the disks, without S3's deleted objects.
// stuck are the problems of work that does not advance.
func (t *term) claimsOnTrash(
	adv *adviser, space cluster.ViewSpace, stuck []cluster.ViewProblem, now time.Time,
) (claims cluster.TrashSpace) {
	v := adv.view
	if v.S3 == nil || v.S3.Contents == nil || v.S3.Contents.Trash.Bytes == 0 {
		return claims
	}
	if v.KnowsUsableSpace() {
		claims.Excess = t.excessTrash(adv, space, stuck, now)
	}
	waitsForRoom, waitsForSlot := t.space.waitingUploads(now)
	helpsDisk := slices.ContainsFunc(adv.causes, func(c fullCause) bool { return c.byTrash })
	isComingAnyway := slices.ContainsFunc(adv.causes, func(c fullCause) bool { return c.passing && !c.byTrash })
	if waitsForSlot || waitsForRoom && helpsDisk && !isComingAnyway {
		claims.ForUploads = max(sumOfS3(v).Bytes/trashStepDivisor, 1)
	}
	return claims
}

// excessTrash returns cluster.TrashSpace.Excess.
func (t *term) excessTrash(adv *adviser, space cluster.ViewSpace, stuck []cluster.ViewProblem, now time.Time) int64 {
	v := adv.view
	c, s3 := v.S3.Contents, sumOfS3(v)
	diskPerByte := max(float64(s3.Disk)/float64(max(s3.Bytes, 1)), 1)
	onDisks := func(bytes int64) int64 { return int64(float64(bytes) * diskPerByte) }
	var lacking int64
	switch {
	case mayNodeReturn(adv, now.Sub(t.began)):
	case v.Repair.Copies > 0:
		lacking = placement.RepairShortfall(adv.observed) - onDisks(s3.Garbage+c.GarbageBytes)
		// Only whole volumes are compacted, so the garbage may suffice in sum, and yet free too little to go on.
		step := s3.Disk / trashStepDivisor
		isMakingRoom := t.compactions.isBusy() || t.roomMaker.hasLatelyRun(now) || onDisks(c.GarbageBytes) >= step/2
		if slices.ContainsFunc(stuck, lacksPlace) && !isMakingRoom && placement.RepairMayLackRoom(adv.observed) {
			lacking = max(lacking, step)
		}
	case knowsAllDisks(v): // free space rises only with compaction, so all garbage counts as free
		unfreed := max(onDisks(s3.Garbage)-space.Freeable, 0) + onDisks(c.GarbageBytes)
		free, taken := space.OnDisks(space.Usable)+unfreed, storedOnDisks(v)-space.Freeable-unfreed
		lacking = (free+taken)/10 - free
	}
	return min(max(int64(float64(lacking)/diskPerByte), 0), c.Trash.Bytes)
}

// mayNodeReturn reports whether a node is away, but not yet for so long that it counts as lost. Its volumes may have given
// up their copies there already. A new leader may not know of it at all.
func mayNodeReturn(adv *adviser, ledFor time.Duration) bool {
	patience := adv.settings.WithDefaults().RepairAfter
	isAway := func(n placement.Node) bool { return !n.Alive && !n.Lost && n.AwayFor <= patience }
	return slices.ContainsFunc(adv.observed.Nodes, isAway) || ledFor <= patience && adv.view.Summary.NotWhole > 0
}

// trashForRebuilds returns the room that the trash would give up on the other disks, if one disk died.
func (t *term) trashForRebuilds(v *cluster.View) int64 {
	if v.S3 == nil || v.S3.Contents == nil || !t.canTrashGiveWay(v.S3.Contents) {
		return 0
	}
	trash, s3 := v.S3.Contents.Trash, sumOfS3(v)
	share := min(float64(trash.Bytes-trash.BrakedBytes)/float64(max(s3.Bytes, 1)), 1)
	onEachDisk := max(int64(share*float64(s3.Disk)), 0) / int64(max(len(v.Nodes), 1))
	return onEachDisk * int64(len(v.Nodes)-1)
}

// emptyTrashAdvice follows the advice to delete, where the trash does not give way by itself.
func emptyTrashAdvice(trash cluster.S3Trash) string {
	if trash.Seconds == 0 && trash.Bytes == 0 {
		return ""
	}
	return ", and erase them with weedd s3 trash s3://BUCKET --empty"
}

// accidentProblems warns of the buckets that have lost most of their older data.
func accidentProblems(trash cluster.S3Trash) (problems []cluster.ViewProblem) {
	for _, a := range trash.Largest {
		bucket := "s3://" + a.Bucket
		fate := "the trash keeps its part of them until " + a.KeptUntil.UTC().Format(time.DateOnly) + ", unless uploads need the room"
		if a.Incomplete {
			fate = "the trash may no longer have all of them; if a rewind does not bring all back, restore the rest from a backup"
		}
		p := warnProblem(massDeletion, "bucket %s has lost most of its older data: since %s, %s has deleted or "+
			"replaced %d of its %d objects, %s of %s; %s",
			a.Bucket, a.Began.UTC().Format("2006-01-02 15:04 UTC"), a.By, a.LostObjects, a.OfObjects,
			cluster.Bytes(a.LostBytes), cluster.Bytes(a.OfBytes), fate)
		p = withFirstStep(withHeadline(p, "a bucket has lost most of its data"),
			"if that was meant, or once you have all back, end this warning with weedd s3 trash %s --empty; "+
				`if not, stop what has done it (for a stolen key, follow "A leaked secret" in BUCKETS.md), `+
				"and see what a rewind would bring back; "+
				"its time may also be before some harmless changes", bucket)
		// A time without a fraction would cover its whole second, and so the first deletions.
		justBefore := a.Began.Add(-time.Nanosecond).UTC().Format("2006-01-02T15:04:05.000000000Z")
		problems = append(problems, about(a.Bucket, withCommand(p, "", "weedd s3 rewind", bucket, "--at", justBefore))...)
	}
	if more := trash.Accidents - int64(len(problems)); more > 0 {
		p := warnProblem(massDeletion, "the same has happened to %s", volume.Count(more, "more bucket"))
		problems = append(problems, withFirstStep(p, "see them with weedd s3 trash"))
	}
	return problems
}

// brakedTrashProblems reports that the store needs the room of trash which gives way only to uploads.
func brakedTrashProblems(v *cluster.View) []cluster.ViewProblem {
	trash := v.S3.Contents.Trash
	unbraked := trash.Bytes - trash.BrakedBytes
	if trash.BrakedBytes == 0 || v.Space.Trash.Excess <= unbraked {
		return nil
	}
	const kept = "%s of trash stay for 30 days after a large loss, and "
	p := infoProblem(trashInTheWay, kept+"leave no room for the trash of other buckets", cluster.Bytes(trash.BrakedBytes))
	if v.Repair.Copies > 0 {
		p = warnProblem(trashInTheWay, kept+"take the room that a rebuild needs", cluster.Bytes(trash.BrakedBytes))
	}
	return []cluster.ViewProblem{withFirstStep(p, "weedd s3 trash names the buckets; bring back what you need of each, "+
		"and erase the rest with weedd s3 trash s3://BUCKET --empty; or add a disk")}
}

// trashChoiceProblems says why the store has not the trash that the masters ask for, or suggests one.
func trashChoiceProblems(v *cluster.View) []cluster.ViewProblem {
	have := v.S3.Contents.Trash
	wanted, isSet, isAgreed := v.S3.WantedTrash()
	isOld := func(m cluster.ViewMaster) bool { return m.Version > 0 && m.Version < cluster.TrashVersion }
	isSilent := func(m cluster.NamesMember) bool { return !m.Alive }
	var p cluster.ViewProblem
	switch i := slices.IndexFunc(v.Masters, isOld); {
	case i >= 0 && (wanted > 0 || have.IsSuggested):
		p = infoProblem(trashWaits, "S3 has no trash while master %s has a release before %s",
			v.Masters[i].Address, cluster.FirstRelease(cluster.TrashVersion).Number)
		p = withFirstStep(p, "upgrade all masters")
	case i >= 0:
		return nil
	case (wanted > 0 || isSet && have.Seconds > 0) && !isAgreed && !slices.ContainsFunc(v.S3.Members, isSilent):
		p = infoProblem(trashDisputed, "the masters differ on the trash of S3, so the store keeps %s: %s",
			describeTrash(have.Seconds), describeTrashWishes(v.S3.Members))
		p = withFirstStep(p, "give all masters the same s3.trash_for, and restart them one at a time")
	case have.IsSuggested && !isSet:
		p = infoProblem(trashSuggested, "S3 can now keep deleted objects in a trash, so that a wrong delete can be undone")
		p = withFirstStep(p, `if you want that, set s3.trash_for = "7d" on all masters, and restart them one at a time; `+
			"that rules out a downgrade; this note ends within a week")
	default:
		return nil
	}
	return []cluster.ViewProblem{p}
}

func describeTrashWishes(members []cluster.NamesMember) string {
	var wishes []string
	for _, m := range members {
		wish := "has no setting"
		if m.SetsTrash {
			wish = "asks for " + describeTrash(m.TrashSeconds)
		}
		wishes = append(wishes, fmt.Sprint(m.Address, " ", wish))
	}
	return strings.Join(wishes, ", ")
}

func describeTrash(seconds int64) string {
	if seconds == 0 {
		return "none"
	}
	return "one of " + cluster.Period(seconds)
}
