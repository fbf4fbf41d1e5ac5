package placement

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"math/bits"
	"slices"
	"time"

	"weedd/cluster"
	"weedd/cluster/catalog"
	"weedd/volume"
	"weedd/volume/erasure"
)

// CodeSettings select which volumes go into shards automatically, and into how many. With the
// zero value only operators put volumes into shards.
type CodeSettings struct {
	IdleAfter    time.Duration // for volumes that have been quiet for so long; 0: none
	Collections  []string      // only for these; nil: for all
	Data, Parity int           // 0: 10+4 if there are enough hosts, else 4+2
	Narrows      bool          // in place of those, the first of 6+2, 4+2 and 3+2 for which there are nodes
	Garbage      GarbageRule
	CanRewrite   bool // the masters know rewrites, see Rewrite
}

func (c CodeSettings) appliesTo(collection string) bool {
	return c.IdleAfter > 0 && (len(c.Collections) == 0 || slices.Contains(c.Collections, collection))
}

const (
	// maxConversionsPerNode bounds the volumes that go into shards, or out of them, on one node.
	maxConversionsPerNode = 2
	// maxPostponedConversions ends a plan: each has chosen among all nodes, only to wait for other work.
	maxPostponedConversions = 200
	// shardGarbageThreshold is the share of garbage from which a volume in shards is
	// compacted, if the operator has set the threshold. If plain volumes are compacted only at a higher share, that one counts.
	shardGarbageThreshold = 0.5
)

// noConversion says why a volume stays as it is. The zero value means that it changes.
type noConversion struct {
	why         string
	permanent   bool // it stays permanently, unless the cause in why is removed
	tooFewNodes bool // it goes into shards once there are enough nodes with space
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
// first, and at most maxConversionsPerNode on a node. None begins while another volume's copy catches up, because
// repairs, drains and moves come first. Further steps withdraw requests that can never be met. The plan also counts the
// volumes that lack nodes for their shards. inCooldown reports that it is too soon to put a volume into shards unasked.
func PlanConversions(v View, settings Settings, code CodeSettings, inCooldown func(volume.ID) bool) (out ConversionPlan) {
	p := newPlanner(v, settings)
	busy, repairing := p.workUnderWay(v)
	out.Stuck, out.WhyStuck = p.countStuckShards(v)
	atLimit := func(h volume.Holder) bool { return busy[h.Node] >= maxConversionsPerNode }
	postponed := 0
	for _, vol := range conversionCandidates(v, code) {
		if postponed == maxPostponedConversions { // each was costly to plan, only to wait
			break
		}
		e := vol.Entry
		tooSoon := func() bool { return e.Coding == nil && !vol.hasOperatorsMark() && inCooldown(e.Volume) }
		if slices.ContainsFunc(e.InSync, atLimit) || tooSoon() {
			continue
		}
		s, blocker := p.planConversion(vol, code)
		if blocker.tooFewNodes {
			out.Short++
			out.WhyShort = cmp.Or(out.WhyShort, blocker.why)
		}
		if blocker.permanent && e.Form == volume.FormShards && e.Coding == nil && e.State.Changeable() { // the request can never be met
			out.Steps = append(out.Steps, clearFormStep(vol, blocker.why))
		}
		if blocker.blocks() {
			continue
		}
		if next := s.Change.Next; next.Coding != e.Coding { // a conversion begins; other steps only close a volume, and need not wait
			holders := slices.Concat(next.InSync, next.Joining)
			if repairing || slices.ContainsFunc(holders, atLimit) {
				postponed++
				continue
			}
			for _, h := range holders {
				busy[h.Node]++
			}
		}
		out.Steps = append(out.Steps, s)
	}
	return out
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
		if e := vol.Entry; e.Coding == nil || vol.isConverting() || e.State == volume.StateNew || vol.atRest {
			continue
		}
		if why := p.whyShardsStuck(vol); why != "" && p.canRebuildShards(vol) { // otherwise no further node would help
			stuck++
			first = cmp.Or(first, fmt.Sprintf("volume %d: %s", vol.Entry.Volume, why))
		}
	}
	return stuck, first
}

// conversionCandidates lists the volumes that may have to be converted: first those that an operator has
// marked, then those that have been idle for longest.
func conversionCandidates(v View, code CodeSettings) (volumes []*Volume) {
	for vol := range v.eachVolume {
		if vol.mayConvert(code) {
			volumes = append(volumes, vol)
		}
	}
	slices.SortFunc(volumes, func(a, b *Volume) int {
		return cmp.Or(falseFirst(!a.hasOperatorsMark(), !b.hasOperatorsMark()),
			cmp.Compare(b.sinceLastUpload(), a.sinceLastUpload()), cmp.Compare(a.Entry.Volume, b.Entry.Volume))
	})
	return volumes
}

// sinceLastUpload is how long vol has been quiet. Deletions do not count, or a backup's daily pruning would keep it out of shards.
func (vol *Volume) sinceLastUpload() time.Duration { return vol.SinceLastWrite + vol.DeletingFor }

func (vol *Volume) isConverting() bool {
	return vol.Entry.Coding != nil && vol.Entry.Coding.Stage != volume.CodingDone
}

// hasOperatorsMark reports whether an operator has chosen shards or copies for vol.
func (vol *Volume) hasOperatorsMark() bool { return vol.Entry.Form != "" }

// mayConvert reports whether anything calls for a conversion of vol. It is a quick check, and false of
// nearly all volumes.
func (vol *Volume) mayConvert(code CodeSettings) bool {
	switch e := vol.Entry; {
	case e.Coding != nil:
		return vol.whyLeaveShards(code) != ""
	case e.Form != "": // an operator has chosen
		return e.Form == volume.FormShards
	default:
		return code.appliesTo(e.Spec.Collection) && vol.sinceLastUpload() >= code.IdleAfter
	}
}

// clearFormStep ends a request for shards that can no longer be met. The mark would keep the volume
// closed to new files.
func clearFormStep(vol *Volume, why string) Step {
	next := *vol.Entry
	next.Form = ""
	return Step{Volume: next.Volume, Change: &catalog.Change{Version: next.Version, Next: next}, Reason: "it is no longer marked for conversion: " + why}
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
	return !p.hasLivePrimary(vol) || slices.ContainsFunc(slices.Concat(e.InSync, e.Joining), func(h volume.Holder) bool {
		if !e.Coding.Keeps(h.Copy) {
			return false
		}
		return !p.isAlive(h) || vol.isStalled(h) && slices.Contains(e.InSync, h)
	})
}

// WhyNotConverted says why a volume does not go into shards, or out of them, now; "" if it
// does as soon as others are done. wanted reports whether the settings or an operator want it
// to.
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
// none does. A volume that can never go into shards refuses the whole request; with skipImpossible it only stays
// unmarked.
func SetForm(v View, settings Settings, code CodeSettings, ids []volume.ID, undo, skipImpossible bool) (changes []catalog.Change, out []cluster.Explanation, err error) {
	p := newPlanner(v, settings)
	err = forEachVolume(v, ids, func(vol *Volume) (refused string) {
		e := vol.Entry
		desired := *e
		switch {
		case undo:
			desired.Form = volume.FormPlain
		case e.Coding != nil && e.Coding.Stage == volume.CodingDone:
			desired.Form = "" // it is in shards already
		default:
			desired.Form = volume.FormShards
		}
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
		why := vol.whyLeaveShards(code)
		if why == "" {
			return s, noConversion{why: "it is in shards"}
		}
		d := p.draftOf(vol)
		if cannot := d.beginDecoding(why); cannot != "" {
			return s, noConversion{why: cannot}
		}
		s, _ = d.toStep()
		return s, noConversion{}
	case isChangingReplication(e):
		return s, noConversion{why: "its replication is being changed"}
	case e.Form == volume.FormPlain:
		return s, noConversion{why: "an operator chose to keep it as copies; weedd code puts it into shards"}
	case e.Form == "" && !code.appliesTo(e.Spec.Collection):
		return s, noConversion{why: "master.code_after does not apply to it; weedd code puts it into shards"}
	}
	return p.planEncoding(vol, code)
}

// whyLeaveShards says why a volume in shards should become whole copies again; "" if it should
// not. The reasons are an operator's request, much garbage while the masters know no rewrites, or a tail so long that shards save
// no space.
func (vol *Volume) whyLeaveShards(code CodeSettings) string {
	e, r := vol.Entry, vol.reportFrom(vol.Entry.Primary)
	if e.Form == volume.FormPlain {
		return "an operator requested whole copies"
	}
	isReported, compactsAutomatically := r != nil && r.Epoch == e.Epoch, code.Garbage.Threshold != 0
	if !isReported || !compactsAutomatically || e.Coding.Stage != volume.CodingDone {
		return ""
	}
	isDue := code.Garbage.IsDue(vol)
	if code.CanRewrite && (r.Compacting || isDue || vol.needsRewriteForSpace(code.Garbage.Threshold)) {
		return "" // it is compacted straight from its shards, which writes less
	}
	if isDue {
		return fmt.Sprintf("%.0f%% of it is deleted and replaced files, so it needs compaction", 100*vol.GarbageShare())
	}
	// The shards cover the volume up to end. Each holder keeps all of the tail after that, and there is no
	// point in shards when that takes what they save.
	end, shardCount := e.Coding.End, int64(e.Coding.Data+e.Coding.Parity)
	savedBytes := int64(e.Spec.Placement.Copies())*end - shardCount*end/int64(e.Coding.Data)
	if tailBytes := (r.Size - end) * int64(len(e.InSync)); tailBytes > savedBytes {
		return fmt.Sprintf("%d bytes were written to it after it went into shards, and each of its %d copies stores them in full", r.Size-end, len(e.InSync))
	}
	return ""
}

// TooSmallForShards reports whether shards would save no space, at the size that the primary
// reported last.
func (vol *Volume) TooSmallForShards(code CodeSettings) bool {
	r := vol.reportFrom(vol.Entry.Primary)
	return r != nil && r.Size > 0 && !slices.ContainsFunc(code.shardSchemes(), func(l shardLayout) bool { return l.savesSpace(vol.Entry, r.Size) })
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
	leaves := func(h volume.Holder) bool { return p.isLeaving(vol, h) }
	noShardSupport := func(h volume.Holder) bool { return p.byID[h.Node] == nil || !p.byID[h.Node].SupportsShards }
	switch never := vol.WhyNeverInShards(code); {
	case never != "":
		return s, noConversion{why: never, permanent: true}
	case r == nil:
		return s, noConversion{why: "its primary has not reported it yet"}
	case (e.State == volume.StateOpen || e.State == volume.StateNoRoom) && e.Form == volume.FormShards && p.hasLivePrimary(vol):
		if _, why := p.chooseShardLayout(vol, code); why != "" { // it must not be closed in vain
			return s, noConversion{why: why, tooFewNodes: true}
		}
		d := p.draftOf(vol)
		d.next.State = volume.StateFull
		d.addReason("it will go into shards, so it gets no new files")
		s, _ = d.toStep()
		return s, noConversion{}
	case e.State != volume.StateFull:
		return s, noConversion{why: "it still gets new files; it goes into shards once it is full"}
	case slices.ContainsFunc(e.InSync, noShardSupport):
		return s, noConversion{why: "one of its nodes runs a version that does not support shards"}
	case !vol.allCopiesStable(p.candidates) || r.Committed < r.Size:
		return s, noConversion{why: "not all of its copies are available, healthy and in sync"}
	case slices.ContainsFunc(e.InSync, leaves):
		return s, noConversion{why: "one of its copies must move first"}
	case r.Version != 0:
		return s, noConversion{why: fmt.Sprintf("its records have version %d, which is not put into shards", r.Version), permanent: true}
	case len(p.strays[e.Volume]) > 0:
		return s, noConversion{why: "other files with its volume number must be compared with it first"}
	case code.Garbage.IsDue(vol):
		return s, noConversion{why: "it must be compacted first"}
	case e.Form == "" && vol.sinceLastUpload() < code.IdleAfter:
		return s, noConversion{why: fmt.Sprintf("its last write was %v ago; it goes into shards after %v without writes", vol.sinceLastUpload().Round(time.Second), code.IdleAfter)}
	}
	l, why := p.chooseShardLayout(vol, code)
	if why != "" {
		return s, noConversion{why: why, tooFewNodes: true}
	}
	return p.beginEncoding(vol, l, code), noConversion{}
}

// beginEncoding returns the step that begins to put the committed bytes of vol into the shards of l. Nodes of l
// that have no copy yet get a joining one.
func (p *planner) beginEncoding(vol *Volume, l shardLayout, code CodeSettings) Step {
	e, d := vol.Entry, p.draftOf(vol)
	d.next.Coding = &volume.Coding{Stage: volume.CodingBegun, End: vol.reportFrom(e.Primary).Committed, Data: l.data, Parity: l.parity}
	for i, s := range l.nodes {
		h, _, ok := e.Holder(s.ID)
		if !ok {
			h = volume.Holder{Node: s.ID}
			d.addJoining(h, s, l.shardLength(d.next.Coding.End)*int64(bits.OnesCount32(l.parts[i])))
		}
		d.next.Coding.Parts = append(d.next.Coding.Parts, volume.Part{Copy: h.Copy, Shards: l.parts[i]})
	}
	if e.Form == volume.FormShards {
		d.addReason("it is marked for conversion")
	} else {
		d.addReason("it is full and has had no writes for %v", code.IdleAfter)
	}
	d.addReason("it goes into %d+%d shards on %d nodes", l.data, l.parity, len(l.nodes))
	s, _ := d.toStep()
	return s
}

// shardLayout is the distribution of shards over nodes.
type shardLayout struct {
	data, parity int
	nodes        []*candidate
	parts        []uint32 // by node
}

// chooseShardLayout chooses how many shards a volume gets and on which nodes, or says why there is no layout.
// It takes the first scheme that saves space and that placeShards can place.
func (p *planner) chooseShardLayout(vol *Volume, code CodeSettings) (l shardLayout, why string) {
	e, size := vol.Entry, vol.reportFrom(vol.Entry.Primary).Committed
	for _, scheme := range code.shardSchemes() {
		if !scheme.savesSpace(e, size) {
			continue
		}
		why = p.placeShards(&scheme, e, scheme.shardLength(size))
		if why == "" {
			return scheme, ""
		}
	}
	return shardLayout{}, why
}

func (c CodeSettings) shardSchemes() []shardLayout {
	if c.Narrows {
		return []shardLayout{{data: 6, parity: 2}, {data: 4, parity: 2}, {data: 3, parity: 2}}
	}
	if c.Data > 0 {
		return []shardLayout{{data: c.Data, parity: c.Parity}}
	}
	return []shardLayout{{data: 10, parity: 4}, {data: 4, parity: 2}}
}

func (l shardLayout) shardLength(size int64) int64 {
	return erasure.Layout{Data: l.data, Parity: l.parity, Size: size}.Length()
}

func (l shardLayout) savesSpace(e *volume.Entry, size int64) bool {
	return l.shardLength(size)*int64(l.data+l.parity) < size*int64(e.Spec.Placement.Copies())
}

// placeShards chooses the nodes for the shards of volume e, and fills in l.nodes and l.parts, or returns why it cannot.
// The shards must fit, and survive the loss of as many hosts, racks and data centers as copies would. It begins with
// the holders in sync and adds one node at a time, from the least used rack. It aims to survive the loss of one extra
// host, because shards are on more hosts than copies, so two fail together more often. If the nodes or the shards run
// out before that, it takes the first layout that was good enough.
func (p *planner) placeShards(l *shardLayout, e *volume.Entry, shardLength int64) (why string) {
	for _, h := range e.InSync {
		l.nodes = append(l.nodes, p.byID[h.Node])
	}
	var others []*candidate
	for _, s := range p.all {
		if !slices.Contains(l.nodes, s) && p.mayHoldShards(s, e) && s.joining < p.settings.RepairCopies {
			others = append(others, s)
		}
	}
	const noExtraHost, oneExtraHost = 0, 1
	var best *shardLayout
	for {
		l.distribute(e.Spec.Placement)
		survivesExtra := l.survivesLosses(e.Spec.Placement, oneExtraHost)
		tooFull := slices.IndexFunc(l.nodes, func(s *candidate) bool {
			return !s.hasFreeBytes(p.diskTypeOf(s, e), int64(l.maxShardsPerNode())*shardLength)
		})
		switch {
		case !l.survivesLosses(e.Spec.Placement, noExtraHost):
			why = l.whyTooFewNodes(e.Spec.Placement, p)
		case tooFull >= 0:
			why = fmt.Sprintf("node %s has too little free space for %d shards of %d bytes", l.nodes[tooFull].ID, l.maxShardsPerNode(), shardLength)
		case best == nil || survivesExtra:
			best = &shardLayout{data: l.data, parity: l.parity, nodes: slices.Clone(l.nodes), parts: l.parts}
		}
		cannotGrow := len(others) == 0 || len(l.nodes) == l.data+l.parity
		if cannotGrow || best != nil && survivesExtra {
			break
		}
		next := slices.MinFunc(others, func(a, b *candidate) int {
			return cmp.Or(cmp.Compare(l.nodesInRack(a), l.nodesInRack(b)), cmp.Compare(a.copies, b.copies), breakTie(e.Volume, a.ID, b.ID))
		})
		l.nodes = append(l.nodes, next)
		others = slices.DeleteFunc(others, func(s *candidate) bool { return s == next })
	}
	if best == nil {
		return why
	}
	*l = *best
	return ""
}

// mayHoldShards reports whether a new copy with shards of e may be on s. Shards stay where copies
// would be: in the rack, in the data center, or anywhere, as the placement has it.
func (p *planner) mayHoldShards(s *candidate, e *volume.Entry) bool {
	return s.hasFreeSlot(p.diskTypeOf(s, e)) && p.suitsShards(s, e)
}

// suitsShards is mayHoldShards, whatever the state of the node's disks.
func (p *planner) suitsShards(s *candidate, e *volume.Entry) bool {
	if !s.SupportsShards || !s.mayHold(e.Spec) {
		return false
	}
	if slices.Contains(s.Blocked, e.Volume) || p.blockedByForeign(s.ID, e) {
		return false
	}
	otherDCs, otherRacks, _ := e.Spec.Placement.Digits()
	switch primary := p.byID[e.Primary]; {
	case otherDCs > 0:
		return true
	case primary == nil || s.DataCenter != primary.DataCenter:
		return false
	default:
		return otherRacks > 0 || s.Rack == primary.Rack
	}
}

func (s *candidate) hasFreeBytes(disk volume.DiskType, size int64) bool {
	return slices.ContainsFunc(s.Disks, func(d volume.DiskReport) bool {
		return d.Disk == disk && d.Fenced == "" && !d.Missing && (d.AllB == 0 || d.FreeB > uint64(size))
	})
}

func (l *shardLayout) nodesInRack(s *candidate) (n int) {
	for _, o := range l.nodes {
		if o.zone() == s.zone() {
			n++
		}
	}
	return n
}

// distribute gives each shard to the node with the fewest shards. If data centers or racks may be
// lost, it chooses those with the fewest shards first.
func (l *shardLayout) distribute(p volume.Placement) {
	otherDCs, otherRacks, _ := p.Digits()
	l.parts = make([]uint32, len(l.nodes))
	dcs, racks := map[string]int{}, map[zone]int{}
	for shard := range l.data + l.parity {
		best, least := 0, [3]int{math.MaxInt}
		for i, s := range l.nodes {
			load := [3]int{0, 0, bits.OnesCount32(l.parts[i])} // shards in its data center, in its rack, on the node
			if otherDCs > 0 {
				load[0] = dcs[s.DataCenter]
			}
			if otherDCs+otherRacks > 0 {
				load[1] = racks[s.zone()]
			}
			if slices.Compare(load[:], least[:]) < 0 {
				best, least = i, load
			}
		}
		l.parts[best] |= 1 << shard
		dcs[l.nodes[best].DataCenter]++
		racks[l.nodes[best].zone()]++
	}
}

func (l *shardLayout) maxShardsPerNode() (n int) {
	for _, part := range l.parts {
		n = max(n, bits.OnesCount32(part))
	}
	return n
}

// survivesLosses reports whether the shards survive the loss of as many data centers, racks and
// hosts as copies of placement p would, plus extraHosts hosts. Enough hosts must be
// left then for deletions to go on.
func (l *shardLayout) survivesLosses(p volume.Placement, extraHosts int) bool {
	otherDCs, otherRacks, otherNodes := p.Digits()
	dcs, racks, hosts := map[string]int{}, map[zone]int{}, map[volume.NodeID]int{}
	for i, s := range l.nodes {
		n := bits.OnesCount32(l.parts[i])
		if n == 0 {
			continue
		}
		dcs[s.DataCenter] += n
		racks[s.zone()] += n
		hosts[s.ID] += n
	}
	lostHosts := otherDCs + otherRacks + otherNodes
	deletionsGoOn := len(hosts)-lostHosts > lostHosts // rule R20
	return deletionsGoOn && worstCaseLoss(dcs, otherDCs) <= l.parity && worstCaseLoss(racks, otherDCs+otherRacks) <= l.parity &&
		worstCaseLoss(hosts, lostHosts+extraHosts) <= l.parity
}

// resolveDuplicates assigns each shard that several nodes have to only one of them, so that the layout
// survives the losses that placement p requires. It reports whether it found such an assignment, which it
// leaves in l.parts. It searches by backtracking, nodes with the fewest shards first, and gives up after 200
// assignments.
func (l *shardLayout) resolveDuplicates(p volume.Placement) bool {
	tries := 200
	var resolveFrom func(shard int) bool
	resolveFrom = func(shard int) bool {
		if shard == l.data+l.parity {
			tries--
			return l.survivesLosses(p, 0)
		}
		bit, before := uint32(1)<<shard, slices.Clone(l.parts)
		var owners []int
		for i, part := range l.parts {
			if part&bit != 0 {
				owners = append(owners, i)
			}
		}
		if len(owners) < 2 {
			return resolveFrom(shard + 1)
		}
		slices.SortStableFunc(owners, func(a, b int) int { return cmp.Compare(bits.OnesCount32(before[a]), bits.OnesCount32(before[b])) })
		for _, owner := range owners {
			for _, i := range owners {
				if i != owner {
					l.parts[i] &^= bit
				}
			}
			if resolveFrom(shard+1) || tries <= 0 {
				return tries > 0
			}
			copy(l.parts, before)
		}
		return false
	}
	return resolveFrom(0)
}

// worstCaseLoss returns how many shards are lost with the n places that have the most.
func worstCaseLoss[K comparable](shards map[K]int, n int) (lost int) {
	all := slices.SortedFunc(maps.Values(shards), func(a, b int) int { return b - a })
	for _, k := range all[:min(n, len(all))] {
		lost += k
	}
	return lost
}

// nodesNeeded returns on how many nodes the shards survive the losses that placement p requires. If it is more than
// there are shards, no number will do.
func (l shardLayout) nodesNeeded(p volume.Placement) int {
	all, lost := l.data+l.parity, p.Copies()-1
	need := 2*lost + 1 // a majority must be left, for deletions to go on (rule R20)
	// With the shards spread evenly over n nodes, this many are on the fullest nodes that may be lost.
	lostShards := func(n int) int { return lost*(all/n) + min(lost, all%n) }
	for need <= all && lostShards(need) > l.parity {
		need++
	}
	return need
}

// whyTooFewNodes explains why the shards of l do not survive the losses that placement p
// requires: how many nodes they need, and how many are eligible.
func (l *shardLayout) whyTooFewNodes(p volume.Placement, pl *planner) string {
	all, need := l.data+l.parity, l.nodesNeeded(p)
	if need > all {
		return fmt.Sprintf("%d+%d shards survive fewer failures than copies with placement %s, on any number of nodes", l.data, l.parity, p)
	}
	where := fmt.Sprintf(", spread as placement %s requires", p)
	if otherDCs, otherRacks, _ := p.Digits(); otherDCs+otherRacks == 0 {
		where = " in one rack"
	}
	why := fmt.Sprintf("%d+%d shards need %d nodes%s; %d %s eligible", l.data, l.parity, need, where, len(l.nodes), volume.Agree(len(l.nodes), "is", "are"))
	if len(l.nodes) >= need {
		why = fmt.Sprintf("%d+%d shards would not survive the failures that placement %s survives: the %d eligible nodes are in too few racks or data centers", l.data, l.parity, p, len(l.nodes))
	}
	if slices.ContainsFunc(pl.all, func(s *candidate) bool { return s.Alive && !s.SupportsShards }) {
		why += ", and some nodes run a version that does not support shards"
	}
	return why
}
