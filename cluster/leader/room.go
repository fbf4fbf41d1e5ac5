package leader

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"weedd/cluster"
	"weedd/cluster/catalog"
	"weedd/cluster/placement"
	"weedd/volume"
)

const (
	uploadsRefused problemType = cluster.UploadsRefused
	roomComing     problemType = "room-coming"
)

const freeSpaceAdvice = "free space on that disk, or add a disk or a volume server"

// checkRoom reports uploads that have no room. It checks those with the usual replication first, and then those to S3,
// which need volumes of their own. causes say why disks are full. observed may lack its volumes, so a view with all of
// them is made if the check needs it.
func (t *term) checkRoom(
	cat *catalog.Catalog, observed placement.View, usual volume.Placement, causes []fullCause, now time.Time,
) []cluster.ViewProblem {
	wholeView := func() placement.View { return t.topo.View(cat, now) }
	const defaultCollection = ""
	err := placement.WhyNoRoom(observed, wholeView, defaultCollection, usual, t.opt.Now())
	switch {
	case errors.Is(err, volume.ErrNoSpace):
		return []cluster.ViewProblem{noRoomProblem("uploads with replication "+usual.String(), causes)}
	case err != nil:
		return []cluster.ViewProblem{unmetReplicationProblem(usual, err)}
	case !cat.Metadata().IsOpen(): // there is no S3, or its metadata is being recovered
		return nil
	}
	s3Collection := volume.ReservedCollection(cat.Metadata().Store)
	s3Replication := cat.Replication(s3Collection, t.opt.DefaultReplication)
	err = placement.WhyNoRoom(observed, wholeView, s3Collection, s3Replication, t.opt.Now())
	if errors.Is(err, volume.ErrNoSpace) {
		return []cluster.ViewProblem{noRoomProblem("uploads to S3", causes)}
	}
	return nil
}

// unmetReplicationProblem reports that no nodes fit the usual replication, however much room they have.
func unmetReplicationProblem(usual volume.Placement, err error) cluster.ViewProblem {
	p := warnProblem(uploadsRefused, "uploads that name no replication are refused: %v", err)
	// If the copies must be in different racks or data centers, a further server on the same host would not help.
	if otherDCs, otherRacks, _ := usual.Digits(); otherDCs+otherRacks > 0 {
		return withFirstStep(p, "add a host where that replication needs one, "+
			"or choose another with master.default_replication or weedd replication")
	}
	return withFirstStep(p,
		"add a volume server, or ask for fewer copies with master.default_replication or weedd replication")
}

// noRoomProblem reports that some uploads lack space: they wait if room is coming, and are refused otherwise. It is
// only a warning, so that a full cluster can still be restarted host by host.
func noRoomProblem(uploads string, causes []fullCause) cluster.ViewProblem {
	if i := slices.IndexFunc(causes, fullCause.isPassing); i >= 0 {
		p := warnProblem(roomComing, "%s have to wait, or are told to slow down", uploads)
		return withHeadline(causes[i].addTo(p), "uploads wait for room")
	}
	p := warnProblem(uploadsRefused, "%s are refused: no volume takes files, and a new one does not fit", uploads)
	if len(causes) > 0 {
		return causes[0].addTo(p)
	}
	return withFirstStep(p, "add a disk or a volume server; or free space, raise a disk's max, or undo a drain")
}

// fullCause says why a directory is full, and what helps.
type fullCause struct {
	at      placement.Location
	passing bool // room is coming by itself
	byTrash bool // it is, but only once an upload needs it
	what    string
	advice  string
}

func (c fullCause) isPassing() bool { return c.passing }

func (c fullCause) addTo(p cluster.ViewProblem) cluster.ViewProblem {
	p.What += "; " + c.what
	return withFirstStep(p, "%s", c.advice)
}

// causesOfFullDisks says for each full disk why it is full.
func (t *term) causesOfFullDisks(observed placement.View, v *cluster.View) (causes []fullCause) {
	if !slices.ContainsFunc(v.Nodes, hasDiskTrouble) {
		return nil
	}
	// A threshold of 0 switches compaction off. The garbage that an operator could compact by hand counts then.
	const byHand = 0.01
	for _, s := range placement.Shortages(observed, t.opt.Placement, cmp.Or(t.opt.GarbageThreshold, byHand)) {
		if s.Disk.Full {
			causes = append(causes, t.causeOf(s, v.S3))
		}
	}
	return causes
}

// isRoomComing reports whether some full disk is about to get room without an operator.
func (t *term) isRoomComing(shortages []placement.Shortage) bool {
	var s3 *cluster.ViewS3
	if len(shortages) > 0 {
		s3 = t.opt.S3()
	}
	return slices.ContainsFunc(shortages, func(s placement.Shortage) bool {
		return s.Disk.Full && t.causeOf(s, s3).passing
	})
}

const deleteAdvice = "delete files, objects, old versions or open uploads"

// causeOf says why the disk of s is full, what to do, and whether room is coming by itself. If none is coming, the text
// also names files that are no volumes, if they take much of the disk. s3 may be nil.
func (t *term) causeOf(s placement.Shortage, s3 *cluster.ViewS3) fullCause {
	compacts := t.compactsByItself()
	var objects cluster.S3Contents
	if s3 != nil && s3.Contents != nil {
		objects = *s3.Contents
	}
	if s.OfS3 < missingRoom(s.Disk) || s.OfS3 == 0 { // not even all of the trash could free this disk
		objects.Trash = cluster.S3Trash{}
	}
	compactable, inVain := compactableBytes(s), t.space.strandedInVain(s)
	otherBytes := bytesOfOtherFiles(s)
	othersTakeMuch := otherBytes >= int64(s.Disk.AllB/4) || haveOthersEatenReserve(s)
	c := fullCause{at: placement.Location{Node: s.Node, Dir: s.Disk.Dir}, advice: freeSpaceAdvice}
	switch work := t.roomMaker.current(); {
	case work.IsComing() && compactable == 0:
		c.what = "room is coming: " + describeRoomWork(work)
		c.passing, c.advice = true, "wait"
	case t.moves.isRelieving(c.at):
		c.what = "room is coming: volumes are moving to a disk that has space"
		c.passing, c.advice = true, "wait"
	case compactable > 0 && !compacts:
		c.what = fmt.Sprintf("%s of deleted data is not freed, because automatic compaction is off",
			cluster.Bytes(compactable))
		c.advice = t.adviseCompactionByHand(objects.Buckets > 0)
	case compactable > 0:
		c.what = fmt.Sprintf("room is coming: a compaction is freeing %s of deleted data", cluster.Bytes(compactable))
		c.passing, c.advice = true, "wait"
	case objects.Trash.Bytes > 0 && wouldStrandTrash(s, objects, inVain):
		c.what = fmt.Sprintf("the %s in the trash of S3 cannot be freed while a copy is down", cluster.Bytes(objects.Trash.Bytes))
		c.advice = "bring back or replace what is down; or add a disk or a volume server"
	case objects.Trash.Bytes > 0 && haveOthersEatenReserve(s):
		c.what = fmt.Sprintf("the %s in the trash of S3 stay, because freeing them needs some room first",
			cluster.Bytes(objects.Trash.Bytes))
		c.advice = adviseFreeing(missingRoom(s.Disk), s.Disk)
	case t.canTrashGiveWay(&objects) && !hasMuchBlockedGarbage(s):
		c.what = fmt.Sprintf("room is coming: the trash of S3 has %s, and gives way to uploads",
			cluster.Bytes(objects.Trash.Bytes))
		c.passing, c.byTrash, c.advice = true, true, "wait"
	case objects.GarbageBytes > 0 && objects.GarbageHeld, objects.Trash.Held:
		c.what = fmt.Sprintf("a backup is running, and holds %s of deleted and replaced objects",
			cluster.Bytes(objects.GarbageBytes+objects.Trash.Bytes))
		c.advice = "wait until the backup has ended, or add a disk or a volume server"
	case len(s.Garbage) > 0: // none of it can be compacted
		c.what, c.advice = describeStuckGarbage(s)
	case objects.GarbageBytes > 0 && objects.Undeletable != "":
		c.what = fmt.Sprintf("%s of deleted and replaced objects cannot be removed (%s)",
			cluster.Bytes(objects.GarbageBytes), objects.Undeletable)
		c.advice = objects.HowToDelete()
	case objects.GarbageBytes > 0 && objects.AheadSeconds == 0 && compacts:
		// while S3's time is ahead of the clocks, garbage is not removed
		c.what = fmt.Sprintf("room is coming: %s of deleted and replaced objects are being removed",
			cluster.Bytes(objects.GarbageBytes))
		c.passing, c.advice = true, "wait"
	case !compacts && !othersTakeMuch: // shards may have some garbage that only a rewrite by hand would free
		c.what = "automatic compaction is off, so deleted data keeps its room"
		c.advice = deleteAdvice + emptyTrashAdvice(objects.Trash) + "; then " + t.adviseCompactionByHand(objects.Buckets > 0)
	case !othersTakeMuch:
		c.what = "there is too little deleted data for a compaction to help"
		c.advice = deleteAdvice + "; or add a disk or a volume server"
	default:
		c.what = "no compaction would help"
	}
	if !c.passing && othersTakeMuch {
		c.what += fmt.Sprintf("; files that are not volumes take %s of %s, and may belong to another program",
			cluster.Bytes(otherBytes), cluster.Bytes(s.Disk.AllB))
	}
	return c
}

// compactableBytes adds up the garbage whose compaction nothing prevents.
func compactableBytes(s placement.Shortage) (bytes int64) {
	for _, g := range s.Garbage {
		if g.Why == "" {
			bytes += g.Bytes
		}
	}
	return bytes
}

// adviseCompactionByHand is for a store whose automatic compaction is off.
func (t *term) adviseCompactionByHand(hasBuckets bool) string {
	advice := "request /vol/vacuum?garbageThreshold=0.01 from a master"
	if hasBuckets {
		advice = "run weedd s3 compact; for files by id, " + advice
	}
	if t.opt.GarbageThreshold == 0 {
		advice += "; or remove master.garbage_threshold = 0 from the configuration, and restart"
	}
	return advice
}

// bytesOfOtherFiles returns the bytes of the files on a disk that are no volumes.
func bytesOfOtherFiles(s placement.Shortage) int64 {
	used := int64(s.Disk.AllB - min(s.Disk.FreeB, s.Disk.AllB))
	return used - s.Stored
}

// haveOthersEatenReserve reports whether over half of the space that should stay free is gone, and removing the files
// that are no volumes would give the disk the room that it lacks.
func haveOthersEatenReserve(s placement.Shortage) bool {
	return s.Disk.FreeB < s.Disk.MinFreeB/2 && bytesOfOtherFiles(s) >= missingRoom(s.Disk)
}

// missingRoom returns how much a full disk lacks to take new files. With that much, any of its volumes can be
// compacted.
func missingRoom(d volume.DiskReport) int64 { return int64(d.MinFreeB+d.KeptB) - int64(d.FreeB) }

// describeStuckGarbage says why the garbage on a full disk cannot be compacted, and what to do. It describes only one
// volume: the one whose compaction lacks the fewest bytes of space. s must have garbage.
func describeStuckGarbage(s placement.Shortage) (what, advice string) {
	easiest := slices.MinFunc(s.Garbage, func(a, b placement.Garbage) int { return cmp.Compare(a.Lacks, b.Lacks) })
	id := easiest.Volume.Entry.Volume
	what = fmt.Sprintf("volume %d has %s of deleted data, but cannot be compacted: %s",
		id, cluster.Bytes(easiest.Bytes), easiest.Why)
	if easiest.Lacks == 0 { // the obstacle is something other than space
		return what, fmt.Sprintf("remove that cause; weedd explain %d has the details", id)
	}
	advice = adviseFreeing(max(missingRoom(s.Disk), easiest.Lacks), s.Disk)
	if !volume.IsReserved(easiest.Volume.Entry.Spec.Collection) { // a client of S3 cannot choose the volume
		advice += fmt.Sprintf("; or delete %s more from volume %d", withMargin(easiest.Lacks), id)
	}
	return what, advice + fmt.Sprintf(
		"; or add a disk of twice its size to volume.disks, restart weedd there, and run weedd drain %s %s",
		volume.ShellQuote(string(easiest.At.Node)), volume.ShellQuote(easiest.At.Dir))
}

func adviseFreeing(bytes int64, d volume.DiskReport) string {
	return fmt.Sprintf("free %s on the disk of %s, or enlarge it by that much, and do the same for any other full disk",
		withMargin(bytes), d.Dir)
}

// withMargin shows a little more than bytes, because the figure is rounded, and deletions write records too.
func withMargin(bytes int64) string { return cluster.Bytes(bytes + bytes/16) }

// forecastLag is how long it may take until the leader knows of garbage, or of the room that it has left.
const forecastLag = 4 * time.Second

// roomForecast decides whether uploads that find the disks full wait, or are refused.
type roomForecast struct {
	fullDisks    int
	coming       bool      // at the last survey
	unknownUntil time.Time // room may be coming although no survey has found so
}

// noteDisks counts the full disks, and reports whether there are more than before. If so, uploads wait for
// forecastLag, until a survey has found out whether room is coming.
func (f *roomForecast) noteDisks(nodes []placement.Node, now time.Time) (more bool) {
	full := 0
	for i := range nodes {
		for _, d := range nodes[i].Disks {
			if d.Full {
				full++
			}
		}
	}
	more = full > f.fullDisks
	f.fullDisks = full
	if more {
		f.unknownUntil = now.Add(forecastLag)
	}
	return more
}

// noteSurvey records whether a survey has found that room is coming. Uploads also wait for forecastLag after
// that ends, because the freed space is reported late.
func (f *roomForecast) noteSurvey(coming bool, now time.Time) {
	if coming || f.coming {
		f.unknownUntil = now.Add(forecastLag)
	}
	f.coming = coming
}

// explain replaces the error err of a request for a volume by volume.ErrRoomComing, if the request lacks only
// space and room may be coming. The upload then waits instead of failing.
func (f *roomForecast) explain(view placement.View, req GrowRequest, err error, now time.Time) error {
	mayBeComing := f.coming || !now.After(f.unknownUntil)
	if !placement.LacksRoom(err) || f.fullDisks == 0 || !mayBeComing {
		return err
	}
	if _, placeErr := placement.ChooseNodes(view, req); placeErr == nil { // it fits, so it was refused for another reason
		return err
	}
	return volume.ErrRoomComing
}
