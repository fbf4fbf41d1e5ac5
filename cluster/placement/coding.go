package placement

import (
	"cmp"
	"fmt"
	"math/bits"
	"slices"
	"time"

	"weedd/cluster"
	"weedd/cluster/catalog"
	"weedd/volume"
)

// CodeSettings select which volumes go into shards automatically, and into how many. With the
// zero value only operators put volumes into shards.
type CodeSettings struct {
	IdleAfter    time.Duration // for volumes that have been quiet for so long; 0: none
	Collections  []string      // only for these; nil: for all
	Data, Parity int           // 0: 10+4 if there are enough hosts, else 4+2
	Narrows      bool          // in place of those, the first of 6+2, 4+2 and 3+2 for which there are nodes
	ShardBlock   int64         // is erasure.Layout.Small, for tests
	Garbage      GarbageRule
	CanRewrite   bool // the masters know rewrites, see Rewrite

	// The rest is what the leader knows of its own work.

	InBackoff  func(volume.ID) bool // an attempt to put the volume into shards has lately failed; may be nil
	Compacting []volume.NodeID      // nodes that need the room which they keep for a compaction
	// conversions or compactions have lately run, so the reports may lack room that they free
	AwaitsRoom bool
}

// isTooSoon reports whether vol has to wait before it goes into shards, because an attempt has lately failed. An
// operator's request does not wait.
func (c CodeSettings) isTooSoon(vol *Volume) bool {
	return vol.Entry.Coding == nil && !vol.hasOperatorsMark() && c.InBackoff != nil && c.InBackoff(vol.Entry.Volume)
}

// appliesTo reports whether the volumes of a collection go into shards automatically.
func (c CodeSettings) appliesTo(collection string) bool {
	return c.IdleAfter > 0 && (len(c.Collections) == 0 || slices.Contains(c.Collections, collection))
}

const (
	// maxConversionsPerNode bounds the volumes that go into shards, or out of them, on one node.
	maxConversionsPerNode = 2
	// maxPostponedConversions ends a plan: each has chosen among all nodes, only to wait for other work.
	maxPostponedConversions = 200
	// shardGarbageThreshold is the share of garbage from which a volume in shards is
	// compacted, if the operator has set the threshold. If plain volumes are compacted only at a higher share, that one
	// counts.
	shardGarbageThreshold = 0.5
	// pressedIdleAfter takes the place of CodeSettings.IdleAfter on a pressed disk. Uploads that were under way end
	// meanwhile.
	pressedIdleAfter = time.Second
)

// noConversion says why a volume stays as it is. The zero value means that it changes.
type noConversion struct {
	why         string
	permanent   bool // it stays permanently, unless the cause in why is removed
	tooFewNodes bool // it goes into shards once there are enough nodes with space
	passing     bool // the cause ends by itself in a moment, or with other work
}

// blocks reports whether the volume stays as it is.
func (n noConversion) blocks() bool { return n.why != "" }

// ConversionPlan is the result of PlanConversions.
type ConversionPlan struct {
	Steps    []Step
	Short    int    // volumes that would go into shards if there were nodes for them, of those checked
	WhyShort string // of the first of these
	Stuck    int    // volumes whose lost shards have no other place
	WhyStuck string // of the first of these
}

// PlanConversions returns the steps that begin to put volumes into shards or take them out, an operator's requests
// first. Further steps withdraw requests that can never be met. The plan also counts the volumes that lack nodes for
// their shards.
func PlanConversions(v View, settings Settings, code CodeSettings) (out ConversionPlan) {
	p := newPlanner(v, settings)
	var load conversionLoad
	load.byNode, load.repairing = p.workUnderWay(v)
	out.Stuck, out.WhyStuck = p.countStuckShards(v)
	postponed := 0
	for _, vol := range p.conversionCandidates(code) {
		if postponed == maxPostponedConversions { // planning is costly, and further volumes would probably wait too
			break
		}
		if slices.ContainsFunc(vol.Entry.InSync, load.isAtLimit) || code.isTooSoon(vol) {
			continue
		}
		step, blocker := p.planConversion(vol, code)
		switch {
		case blocker.blocks():
			out.noteBlocked(vol, blocker)
		case step.Change.Next.Coding == vol.Entry.Coding: // it only closes the volume to new files, which adds no load
			out.Steps = append(out.Steps, step)
		case load.allows(p, vol, step.Change.Next):
			load.add(step.Change.Next)
			p.reserveShards(step.Change.Next)
			if vol.Entry.Coding == nil { // it goes into shards
				code.AwaitsRoom = true // its whole copies will be shed, and later volumes can wait for that room
			}
			out.Steps = append(out.Steps, step)
		default: // it could begin, but other work comes first
			postponed++
		}
	}
	return out
}

// noteBlocked counts a volume that lacks nodes, and withdraws a request that can never be met.
func (plan *ConversionPlan) noteBlocked(vol *Volume, blocker noConversion) {
	if blocker.tooFewNodes {
		plan.Short++
		plan.WhyShort = cmp.Or(plan.WhyShort, blocker.why)
	}
	if blocker.permanent && awaitsRequestedShards(vol.Entry) {
		plan.Steps = append(plan.Steps, clearFormStep(vol, blocker.why))
	}
}

// conversionLoad is the work that a new conversion has to consider.
type conversionLoad struct {
	byNode    map[volume.NodeID]int // conversions under way
	repairing bool                  // the copy of some volume is catching up, for a repair, a drain or a move
}

func (l conversionLoad) isAtLimit(h volume.Holder) bool {
	return l.byNode[h.Node] >= maxConversionsPerNode
}

// allows reports whether the conversion of vol to the entry next may begin now. It waits for repairs, for nodes with
// too many conversions, and for nodes that are too busy to build a new copy. The exception is a volume on a disk that
// is short of room (pressed): if no other conversion runs, it goes into shards at once.
func (l conversionLoad) allows(p *planner, vol *Volume, next volume.Entry) bool {
	if len(l.byNode) == 0 && vol.Entry.Coding == nil && p.isPressed(vol) {
		return true
	}
	if l.repairing || slices.ContainsFunc(slices.Concat(next.InSync, next.Joining), l.isAtLimit) {
		return false
	}
	isNewOnBusyNode := func(h volume.Holder) bool { return NeedsCopyID(h) && p.isBusy(p.byID[h.Node]) }
	return !slices.ContainsFunc(next.Joining, isNewOnBusyNode)
}

func (l conversionLoad) add(next volume.Entry) {
	for _, h := range slices.Concat(next.InSync, next.Joining) {
		l.byNode[h.Node]++
	}
}

// awaitsRequestedShards reports whether e is marked for shards, has none yet, and may be changed.
func awaitsRequestedShards(e *volume.Entry) bool {
	return e.Form == volume.FormShards && e.Coding == nil && e.State.Changeable()
}

// reserveShards adds to the load of the nodes what the entry next asks of them, if it begins an encoding.
func (p *planner) reserveShards(next volume.Entry) {
	c := next.Coding
	if c.Stage != volume.CodingBegun {
		return
	}
	bytesPerShard := c.End / int64(c.Data)
	for i, h := range slices.Concat(next.InSync, next.Joining) { // beginEncoding lists the parts in this order
		s := p.byID[h.Node]
		s.incoming += bytesPerShard * int64(bits.OnesCount32(c.Parts[i].Shards))
		if NeedsCopyID(h) { // it is a new copy
			s.copies++
			s.joining++
		}
	}
}

// isCatchingUp reports whether a joining copy of vol is making progress. That needs a primary to copy from.
func (p *planner) isCatchingUp(vol *Volume) bool {
	advances := func(h volume.Holder) bool { return p.isAlive(h) && !vol.isStalled(h) }
	return p.hasLivePrimary(vol) && slices.ContainsFunc(vol.Entry.Joining, advances)
}

// workUnderWay counts on each node the conversions that are making progress, and reports whether a copy of any
// other volume is catching up.
func (p *planner) workUnderWay(v View) (conversions map[volume.NodeID]int, repairing bool) {
	conversions = map[volume.NodeID]int{}
	for vol := range v.eachVolume {
		switch e := vol.Entry; {
		case !vol.isConverting():
			repairing = repairing || e.State != volume.StateNew && !vol.atRest && p.isCatchingUp(vol)
		case !p.conversionHalted(vol):
			for _, h := range slices.Concat(e.InSync, e.Joining) {
				conversions[h.Node]++
			}
		}
	}
	return conversions, repairing
}

// countStuckShards counts the volumes in shards that have lost some which no node can take. It returns the
// reason for the first.
func (p *planner) countStuckShards(v View) (stuck int, first string) {
	for vol := range v.eachVolume {
		if !isInShards(vol.Entry) || vol.Entry.State == volume.StateNew || vol.atRest {
			continue
		}
		if why := p.whyShardsStuck(vol); why != "" && p.canRebuildShards(vol) { // otherwise no further node would help
			stuck++
			first = cmp.Or(first, fmt.Sprintf("volume %d: %s", vol.Entry.Volume, why))
		}
	}
	return stuck, first
}

// conversionCandidates lists the volumes that may have to be converted: first those that an operator has marked, then
// those on disks that are short of room (pressed), the fullest first, then those that have been idle for longest.
func (p *planner) conversionCandidates(code CodeSettings) (volumes []*Volume) {
	pressure := map[*Volume]float64{}
	for vol := range p.view.eachVolume {
		if p.mayConvert(vol, code) {
			volumes = append(volumes, vol)
			pressure[vol] = max(p.fullestDisk(vol), pressedAbove) // all disks that are not pressed count as equal
		}
	}
	slices.SortFunc(volumes, func(a, b *Volume) int {
		return cmp.Or(trueFirst(a.hasOperatorsMark(), b.hasOperatorsMark()), cmp.Compare(pressure[b], pressure[a]),
			cmp.Compare(b.sinceLastUpload(), a.sinceLastUpload()), cmp.Compare(a.Entry.Volume, b.Entry.Volume))
	})
	return volumes
}

// sinceLastUpload is how long vol has been quiet. Deletions do not count, or a backup's daily pruning would keep it out
// of shards.
func (vol *Volume) sinceLastUpload() time.Duration { return vol.SinceLastWrite + vol.DeletingFor }

func (vol *Volume) isConverting() bool {
	return vol.Entry.Coding != nil && vol.Entry.Coding.Stage != volume.CodingDone
}

// isInShards reports whether the volume e has shards, and is neither being encoded nor decoded.
func isInShards(e *volume.Entry) bool { return e.Coding != nil && e.Coding.Stage == volume.CodingDone }

// hasOperatorsMark reports whether an operator has chosen shards or copies for vol.
func (vol *Volume) hasOperatorsMark() bool { return vol.Entry.Form != "" }

// mayConvert reports whether anything calls for a conversion of vol. It is a quick check, and false of
// nearly all volumes.
func (p *planner) mayConvert(vol *Volume, code CodeSettings) bool {
	switch e := vol.Entry; {
	case e.Coding != nil:
		return p.whyLeaveShards(vol, code) != ""
	case e.Form != "": // an operator has chosen
		return e.Form == volume.FormShards
	case !code.appliesTo(e.Spec.Collection):
		return false
	case vol.sinceLastUpload() >= code.IdleAfter:
		return true
	default: // on a pressed disk, a full volume need not be idle
		return e.State == volume.StateFull && p.isPressed(vol)
	}
}

// clearFormStep ends a request for shards that can no longer be met. The mark would keep the volume
// closed to new files.
func clearFormStep(vol *Volume, why string) Step {
	next := *vol.Entry
	next.Form = ""
	return changeStep(vol.Entry, next, "it is no longer marked for conversion: "+why)
}

func (vol *Volume) isStalled(h volume.Holder) bool {
	r := vol.exactReport(h)
	return vol.isBad(h) || r != nil && (r.Stalled || r.CodingErr != "")
}

// conversionHalted reports whether a conversion is stuck, so that other conversions must not wait for it. That
// is so without a primary, or if a copy that it needs is down, or is in sync and stalled. A stalled joining
// copy does not count: while shards are being made, it is normal that it waits for those in sync.
func (p *planner) conversionHalted(vol *Volume) bool {
	e := vol.Entry
	holdsUp := func(h volume.Holder) bool {
		if !e.Coding.Keeps(h.Copy) {
			return false
		}
		isStalledInSync := vol.isStalled(h) && slices.Contains(e.InSync, h)
		return !p.isAlive(h) || isStalledInSync
	}
	return !p.hasLivePrimary(vol) || slices.ContainsFunc(slices.Concat(e.InSync, e.Joining), holdsUp)
}

// WhyNotConverted says why a volume does not go into shards, or out of them, now; "" if it only waits for its turn.
// wanted is true if it only waits for its turn, or is a plain volume that an operator has marked or the settings cover.
func WhyNotConverted(v View, settings Settings, code CodeSettings, id volume.ID) (why string, wanted bool) {
	vol := v.find(id)
	if vol == nil {
		return "there is no such volume", false
	}
	_, blocker := newPlanner(v, settings).planConversion(vol, code)
	e := vol.Entry
	selected := e.Coding == nil && (e.Form != "" || code.appliesTo(e.Spec.Collection))
	return blocker.why, selected || !blocker.blocks()
}

// AdoptedFirst is the reason given for a volume that has yet to be adopted.
const AdoptedFirst = "it is adopted from SeaweedFS's files first"

// SetForm returns the changes that mark the volumes ids to go into shards, or with undo to be kept as whole copies.
// PlanConversions acts on the marks later. out tells the operator, for each volume, the step that will follow or why
// none does; a trial plan with the new mark finds that out. A volume that can never go into shards makes the whole
// request fail; with skipImpossible it only stays unmarked.
func SetForm(
	v View, settings Settings, code CodeSettings, ids []volume.ID, undo, skipImpossible bool,
) (changes []catalog.Change, out []cluster.Explanation, err error) {
	p := newPlanner(v, settings)
	err = forEachVolume(v, ids, func(vol *Volume) (refused string) {
		e := vol.Entry
		desired := *e
		desired.Form = requestedForm(e, undo)
		marked := *vol
		marked.Entry = &desired
		explanation := cluster.Explanation{Entry: *e}
		s, blocker := p.planConversion(&marked, code)
		impossible := blocker.permanent && !undo
		switch {
		case e.Adopting():
			explanation.Next, explanation.Why = &desired, AdoptedFirst
		case !blocker.blocks():
			explanation.Next, explanation.Why = &s.Change.Next, s.Reason
		case impossible && !skipImpossible:
			return blocker.why
		default:
			explanation.Waits = []string{blocker.why}
		}
		out = append(out, explanation)
		if desired.Form != e.Form && !impossible {
			changes = append(changes, catalog.Change{Version: e.Version, Next: desired})
		}
		return ""
	})
	if err != nil {
		return nil, nil, err
	}
	return changes, out, nil
}

// requestedForm returns the mark that e gets when an operator asks for shards, or with undo for whole copies.
func requestedForm(e *volume.Entry, undo bool) volume.Form {
	switch {
	case undo:
		return volume.FormPlain
	case isInShards(e):
		return "" // the request is met already, so it needs no mark
	}
	return volume.FormShards
}

// planConversion returns the step that puts a volume into shards or takes it out, or else why it
// stays as it is.
func (p *planner) planConversion(vol *Volume, code CodeSettings) (s Step, blocker noConversion) {
	e := vol.Entry
	switch {
	case e.Unsure:
		return s, noConversion{why: "the masters were recovered and are waiting for reports on its copies"}
	case e.Restoring != nil:
		return s, noConversion{why: "it is being restored from a backup first"}
	case e.State == volume.StateNew:
		if e.Adopted() {
			return s, noConversion{why: "it is being adopted from SeaweedFS's files first"}
		}
		return s, noConversion{why: "it is new"}
	case e.State == volume.StateExpired:
		return s, noConversion{why: "it has expired and is about to be deleted", permanent: true}
	case e.Coding != nil && e.Coding.Stage == volume.CodingPlain:
		return s, noConversion{why: "it is being converted back to whole copies"}
	case e.Coding != nil:
		return p.planDecoding(vol, code)
	case isChangingReplication(e):
		return s, noConversion{why: "its replication is being changed"}
	case e.Form == volume.FormPlain:
		return s, noConversion{why: "an operator chose to keep it as copies; weedd code puts it into shards"}
	case e.Form == "" && !code.appliesTo(e.Spec.Collection):
		return s, noConversion{why: "master.code_after does not apply to it; weedd code puts it into shards"}
	}
	return p.planEncoding(vol, code)
}

// planDecoding returns the step that begins to take a volume out of its shards, or why it stays in them.
func (p *planner) planDecoding(vol *Volume, code CodeSettings) (s Step, blocker noConversion) {
	why := p.whyLeaveShards(vol, code)
	if why == "" {
		return s, noConversion{why: "it is in shards"}
	}
	d := p.draftOf(vol)
	if cannot := d.beginDecoding(why); cannot != "" {
		return s, noConversion{why: cannot}
	}
	s, _ = d.toStep()
	return s, noConversion{}
}

// whyLeaveShards says why a volume in shards should be decoded into whole copies again; "" if it should not. There are
// three reasons: an operator has asked for it; it needs a compaction, and the masters cannot order that straight from
// the shards; or its tail, which every holder stores in full, takes more than the shards save.
func (p *planner) whyLeaveShards(vol *Volume, code CodeSettings) string {
	e, r := vol.Entry, vol.reportFrom(vol.Entry.Primary)
	if e.Form == volume.FormPlain {
		return "an operator requested whole copies"
	}
	isReported, compactsAutomatically := r != nil && r.Epoch == e.Epoch, code.Garbage.Threshold != 0
	if !isReported || !compactsAutomatically || e.Coding.Stage != volume.CodingDone {
		return ""
	}
	isDue := code.Garbage.IsDue(vol)
	if code.CanRewrite && (r.Compacting || isDue || p.needsRewriteForSpace(vol, code.Garbage.Threshold)) {
		return "" // it is compacted straight from its shards, which writes less
	}
	if isDue {
		return fmt.Sprintf("%.0f%% of it is deleted and replaced files, so it needs compaction", 100*vol.GarbageShare())
	}
	tailBytes := r.Size - e.Coding.End
	if onAllHolders := tailBytes * int64(len(e.InSync)); onAllHolders > bytesSavedByShards(e) {
		return fmt.Sprintf(
			"%d bytes were written to it after it went into shards, and each of its %d copies stores them in full",
			tailBytes, len(e.InSync))
	}
	return ""
}

// bytesSavedByShards returns how much less the shards of e take than copies of the bytes that they cover.
func bytesSavedByShards(e *volume.Entry) int64 {
	c := e.Coding
	inCopies := int64(e.Spec.Placement.Copies()) * c.End
	inShards := int64(c.Data+c.Parity) * c.End / int64(c.Data)
	return inCopies - inShards
}

// TooSmallForShards reports whether shards would save no space, at the size that the primary
// reported last.
func (vol *Volume) TooSmallForShards(code CodeSettings) bool {
	r := vol.reportFrom(vol.Entry.Primary)
	savesSpace := func(l shardLayout) bool { return l.savesSpace(vol.Entry, r.Size) }
	return r != nil && r.Size > 0 && !slices.ContainsFunc(code.shardSchemes(), savesSpace)
}

// WhyNeverInShards says why a plain volume cannot go into shards, however long it waits; "" if it may.
func (vol *Volume) WhyNeverInShards(code CodeSettings) string {
	switch e := vol.Entry; {
	case !e.Spec.TTL.IsZero():
		return "its files have a time to live, and volumes that expire are not put into shards"
	case e.Spec.Placement.Copies() == 1:
		return "it has only one copy, and shards would use more space"
	case vol.TooSmallForShards(code):
		return "it is so small that shards would not save space"
	case e.State == volume.StateReadOnly:
		return "it is read-only; weedd readonly --undo makes it writable"
	}
	return ""
}

// planEncoding returns the step that begins to put a plain volume into shards, or the reason
// why it cannot begin yet, or at all. If an operator has marked an open volume, the step only
// closes it to new files.
func (p *planner) planEncoding(vol *Volume, code CodeSettings) (s Step, blocker noConversion) {
	e, r := vol.Entry, vol.reportFrom(vol.Entry.Primary)
	switch never := vol.WhyNeverInShards(code); {
	case never != "":
		return s, noConversion{why: never, permanent: true}
	case r == nil:
		return s, noConversion{why: "its primary has not reported it yet"}
	case takesNewFiles(e) && e.Form == volume.FormShards && p.hasLivePrimary(vol):
		if _, blocker := p.chooseShardLayout(vol, code); blocker.blocks() { // it must not be closed in vain
			return s, blocker
		}
		return p.closingStep(vol, "it is marked for conversion"), noConversion{}
	}
	if blocker := p.obstacleToEncoding(vol, r, code); blocker.blocks() {
		return s, blocker
	}
	if blocker := p.obstacleOfRecentUpload(vol, code); blocker.blocks() {
		return s, blocker
	}
	l, blocker := p.chooseShardLayout(vol, code)
	if blocker.blocks() {
		return s, blocker
	}
	return p.beginEncoding(vol, l, code), noConversion{}
}

// obstacleToEncoding says what in the state of vol and its copies keeps it out of shards. r is its primary's report.
func (p *planner) obstacleToEncoding(vol *Volume, r *volume.CopyReport, code CodeSettings) noConversion {
	e := vol.Entry
	leaves := func(h volume.Holder) bool { return p.isLeaving(vol, h) }
	isWell := func(h volume.Holder) bool { return p.isAlive(h) && vol.isHealthy(h) }
	noShardSupport := func(h volume.Holder) bool { return p.byID[h.Node] == nil || !p.byID[h.Node].SupportsShards }
	switch {
	case e.State != volume.StateFull:
		return noConversion{why: "it still gets new files; it goes into shards once it is full"}
	case slices.ContainsFunc(e.InSync, noShardSupport):
		return noConversion{why: "one of its nodes has a file system or a version that does not support shards"}
	case !vol.allCopiesStable(p.candidates) || r.Committed < r.Size:
		// With all copies there and well, it only awaits a report, a commit or a compaction, which end by themselves.
		hasAllCopies := len(e.InSync) >= e.Copies() && len(e.Joining) == 0 && isTrueOfAll(e.InSync, isWell)
		return noConversion{why: "not all of its copies are available, healthy and in sync", passing: hasAllCopies}
	case slices.ContainsFunc(e.InSync, leaves):
		return noConversion{why: "one of its copies must move first"}
	case r.Version != 0: // 0 stands for the usual version of the records, which is 3
		why := fmt.Sprintf("its records have version %d, which is not put into shards", r.Version)
		return noConversion{why: why, permanent: true}
	case slices.ContainsFunc(p.strays[e.Volume], p.awaitsComparison):
		allGoSoon := !slices.ContainsFunc(p.strays[e.Volume], p.lingers)
		return noConversion{why: "other files with its volume number must be compared with it first", passing: allGoSoon}
	case code.Garbage.IsDue(vol) && p.obstacleToCompaction(vol).Lacks == 0: // unless a disk lacks the room to compact
		return noConversion{why: "it must be compacted first"}
	}
	return noConversion{}
}

// obstacleOfRecentUpload keeps vol out of shards until it has had no upload for code.IdleAfter. On a disk that is short
// of room (pressed), pressedIdleAfter is enough. An operator's request does not wait.
func (p *planner) obstacleOfRecentUpload(vol *Volume, code CodeSettings) noConversion {
	switch quiet := vol.sinceLastUpload(); {
	case vol.hasOperatorsMark() || quiet >= code.IdleAfter:
		return noConversion{}
	case !p.isPressed(vol):
		why := fmt.Sprintf("its last write was %v ago; it goes into shards after %v without writes",
			quiet.Round(time.Second), code.IdleAfter)
		return noConversion{why: why}
	case quiet < pressedIdleAfter:
		return noConversion{why: "its last uploads may not be reported yet", passing: true}
	}
	return noConversion{}
}

// awaitsComparison reports whether the stray copy s keeps its volume out of shards, until the two have been compared.
// On a node that is down, only a copy that may have other files does. An ordinary former copy there may be on a dead
// disk, and a new leader would not know of it either.
func (p *planner) awaitsComparison(s Stray) bool {
	mayHaveOtherFiles := s.Report.IsForeign() || s.Report.Contests
	return p.isNodeAlive(s.Node) || mayHaveOtherFiles
}

// lingers reports whether the stray copy s awaits a comparison that is not about to happen.
func (p *planner) lingers(s Stray) bool {
	goesSoon := p.isNodeAlive(s.Node) && !s.Report.IsForeign() && s.Report.State == volume.CopyHealthy
	return p.awaitsComparison(s) && !goesSoon
}

// beginEncoding returns the step that begins to put the committed bytes of vol into the shards of l. Nodes of l
// that have no copy yet get a joining one.
func (p *planner) beginEncoding(vol *Volume, l shardLayout, code CodeSettings) Step {
	e, d := vol.Entry, p.draftOf(vol)
	end := vol.reportFrom(e.Primary).Committed
	d.next.Coding = &volume.Coding{Stage: volume.CodingBegun, End: end, Data: l.data, Parity: l.parity}
	for i, s := range l.nodes {
		h, _, ok := e.Holder(s.ID)
		if !ok {
			h = volume.Holder{Node: s.ID}
			d.next.Joining = append(d.next.Joining, h)
		}
		d.next.Coding.Parts = append(d.next.Coding.Parts, volume.Part{Copy: h.Copy, Shards: l.parts[i]})
	}
	if l.insteadOf != "" {
		d.addReason("too few nodes have room for %s shards", l.insteadOf)
	}
	switch {
	case e.Form == volume.FormShards:
		d.addReason("it is marked for conversion")
	case vol.sinceLastUpload() < code.IdleAfter:
		d.addReason("it is full, and its disks are short of room")
	default:
		d.addReason("it is full and has had no writes for %v", code.IdleAfter)
	}
	d.addReason("it goes into %d+%d shards on %d nodes", l.data, l.parity, len(l.nodes))
	s, _ := d.toStep()
	return s
}
