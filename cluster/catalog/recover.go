package catalog

import (
	"cmp"
	"fmt"
	"slices"

	"weedd/volume"
)

const (
	// A recovered catalog jumps ahead by these numbers, past everything that the lost
	// masters may have given out or decided (rule R3). Versions jump because volume servers
	// obey the entry with the highest version. Epochs jump because a node that is declared
	// lost may have entered an epoch that no other node has heard of.
	keysAhead     = 1 << 40
	volumesAhead  = 1 << 20
	versionsAhead = 1 << 32
	epochsAhead   = volume.EpochsAhead
)

// Recovered returns the catalog to continue with after a majority of the masters is
// permanently lost, possibly with the newest decisions (rule R3). Keys and volume ids jump
// far ahead. Every volume becomes unsure: no copy is made its primary until the nodes have
// reported what they have. Every node that any volume names must report, except the waived
// ones, which an operator has declared permanently lost, too. What was acknowledged only
// there is lost.
func (c *Catalog) Recovered(waived []volume.NodeID) (*Catalog, error) {
	next := *c
	if next.ceiling+keysAhead < next.ceiling || next.maxVolume+volumesAhead < next.maxVolume {
		return nil, fmt.Errorf("%w: the key ceiling %d or the highest volume id %d is too high to skip ahead", volume.ErrNoSpace, c.ceiling, c.maxVolume)
	}
	next.ceiling += keysAhead
	next.maxVolume += volumesAhead
	next.volumes = slices.Clone(c.volumes)
	for i, e := range next.volumes {
		unsure := *e
		unsure.Unsure = true
		unsure.Version += versionsAhead // volume servers obey the entry with the highest version
		next.volumes[i] = &unsure
	}
	next.waived = sortedUnion(c.stillWaived(), waived)
	return &next, nil
}

// sortedUnion returns what is in a or b, sorted and once each. If that is nothing it returns nil, as a snapshot
// reads back.
func sortedUnion[T cmp.Ordered](a, b []T) []T {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b))))
}

// stillWaived returns the nodes that earlier recoveries declared lost. Once no volume waits for such a recovery
// any more, it leaves out the nodes that have a copy in sync again.
func (c *Catalog) stillWaived() []volume.NodeID {
	inSync := map[volume.NodeID]bool{}
	for _, e := range c.volumes {
		if e.Unsure {
			return c.waived
		}
		for _, h := range e.InSync {
			inSync[h.Node] = true
		}
	}
	return slices.DeleteFunc(slices.Clone(c.waived), func(id volume.NodeID) bool { return inSync[id] })
}

// Waived lists the nodes whose reports on unsure volumes are not waited for.
func (c *Catalog) Waived() []volume.NodeID { return c.waived }

// resolveUnsure returns the successor of an entry whose copies in sync cannot be trusted, for exactly one of two
// reasons: decisions may be lost (old.Unsure), or an operator has declared those copies lost (ch.Lost). It refuses
// ch unless its primary was chosen by what the copies report; the rules about who was in sync then do not apply.
// ch.Sure is the newest epoch that any copy has entered. The new epoch is far above it, so no older primary can go
// on.
func resolveUnsure(old *volume.Entry, ch Change) (*volume.Entry, error) {
	exactlyOneReason := old.Unsure != ch.Lost
	if !exactlyOneReason || !ch.choosesByReports() {
		return nil, fmt.Errorf("%w: volume %d: recent decisions may be lost, and the contents of its copies are not known yet (rule R3)", volume.ErrUnavailable, old.Volume)
	}
	next := ch.Next
	next.Born, next.Sources, next.Unsure = old.Born, old.Sources, false
	carryOverReplication(old, &next)
	newestEpoch := max(old.Epoch, ch.Sure)
	next.Epoch = newestEpoch + epochsAhead
	next.Version = old.Version + 1
	next.Compacted = old.Compacted
	next.InSync, next.Joining, next.Coding = sortHolders(next.InSync), sortHolders(next.Joining), sortCoding(next.Coding)
	// Copies whose epoch is far ahead show that a restore is among the lost decisions. It has made the version
	// jump too, and nodes refuse lower ones. Above maxTakeoverEpoch such a version would overflow.
	if isLaterLife(ch.Sure, old.Epoch) && ch.Sure <= maxTakeoverEpoch {
		next.Version = max(next.Version, firstVersionAt(next.Epoch))
	}
	if err := checkResolution(old, &next, ch); err != nil {
		return nil, err
	}
	switch { // Compacted is the epoch in which the generation began
	case next.Generation < old.Generation:
		next.Compacted = 0 // a return to older files, for which that epoch is unknown
	case next.Generation > old.Generation:
		next.Compacted = newestEpoch // the exact epoch is unknown, but it was no later than this
	}
	if err := cmp.Or(carryOverRestoring(old, &next), checkEntry(&next)); err != nil {
		return nil, err
	}
	return &next, nil
}

// checkResolution checks a step from old to next that chooses the primary by what the copies report: after a recovery
// of the masters, or because an operator has declared the copies in sync lost (ch.Lost). Only an operator who rewinds
// the volume to older files may choose a copy that was declared lost, or an older generation.
func checkResolution(old, next *volume.Entry, ch Change) error {
	rewind := ch.Lost && ch.Rewind
	hasOneReplacement := len(next.InSync) == 1 && (rewind || !slices.Contains(old.InSync, next.InSync[0]))
	switch {
	case ch.Lost && (!hasOneReplacement || old.State == volume.StateNew):
		return fmt.Errorf("%w: volume %d: exactly one copy must replace the lost copies, and it cannot be one of them (rule R7)", volume.ErrBadRequest, old.Volume)
	case next.Generation < old.Generation && !rewind:
		return fmt.Errorf("%w: volume %d: generation %d cannot follow %d (rule R13)", volume.ErrBadRequest, old.Volume, next.Generation, old.Generation)
	case next.State == volume.StateNew, old.Adopted() && next.State == volume.StateOpen:
		return fmt.Errorf("%w: volume %d: state %q is not allowed after a recovery", volume.ErrBadRequest, old.Volume, next.State)
	}
	return nil
}
