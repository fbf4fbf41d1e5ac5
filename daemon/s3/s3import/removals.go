package s3import

import (
	"cmp"
	"context"
	"slices"

	"weedd/daemon/s3/metadata"
)

// An operator who runs out of room may delete at the source what weedd has already. weedd's copies are then the only
// ones. So a pass does not remove most of a bucket, unless the operator has allowed that.

// fewRemovals is how many versions are never most of a bucket.
const fewRemovals = 9

// amount is a number of versions and delete markers, with their bytes.
type amount struct{ versions, bytes int64 }

func (a amount) plus(b amount) amount { return amount{a.versions + b.versions, a.bytes + b.bytes} }

func (c Counts) listed() amount  { return amount{c.Versions + c.Markers, c.Bytes} }
func (c Counts) removed() amount { return amount{c.Removed, c.RemovedBytes} }

// listingSize is how much the source lists.
type listingSize struct {
	amount
	nullMarkers int64 // each may have taken the place of a version, so that the listing is no shorter for its loss
}

// sizes are the numbers of versions and bytes that weedd's bucket has had since a mass removal was last allowed. Its
// record keeps them.
type sizes struct {
	// Settled is from the end of the last whole pass. So what interrupted passes have copied does not make a loss look
	// small. Before any whole pass, it is from the start of the first one that found versions.
	Settled int64 `json:"settled_size,omitempty"`
	Peak    int64 `json:"peak_size,omitempty"` // so that a loss in small steps adds up

	SettledBytes int64 `json:"settled_bytes,omitempty"`
	PeakBytes    int64 `json:"peak_bytes,omitempty"`
}

// isMassRemoval reports whether a pass would remove too much. It would if it removes most of what the bucket had after
// the last whole pass, or anything at all once the source has lost most of what the bucket had at its largest.
func (s sizes) isMassRemoval(removed amount, listed listingSize) bool {
	if removed.isMostOf(s.Settled, s.SettledBytes) {
		return true
	}
	// New versions at the source can hide lost ones from the difference, so at least the removed ones count as lost.
	lost := amount{versions: max(s.Peak-listed.versions, removed.versions), bytes: s.PeakBytes - listed.bytes}
	// With suspended versioning, a delete marker destroys the version with the id null, and takes its place in the
	// listing. Such a loss shows only in the bytes.
	hasLostMostToMarkers := lost.versions+listed.nullMarkers > fewRemovals && lost.bytes > s.PeakBytes/2
	return removed.versions > 0 && (lost.isMostOf(s.Peak, s.PeakBytes) || hasLostMostToMarkers)
}

// isMostOf reports whether a is more than half of a bucket's versions, or of its bytes. A few versions never are.
func (a amount) isMostOf(versions, bytes int64) bool {
	return a.versions > fewRemovals && (a.versions > versions/2 || a.bytes > bytes/2)
}

// guardRemovals keeps the next pass from removing most of the bucket, of which weedd may have the only copy. It sets
// p.IsMassRemoval, and b.sizes, by which that judges.
func (m *Import) guardRemovals(ctx context.Context, b *Bucket, p *Pass) error {
	isAllowed := m.AllowsMassRemoval && !b.isCopied
	if isAllowed || b.stored == nil {
		b.sizes = sizes{}
		return nil
	}
	earlier, _, err := m.readRecord(ctx, b)
	if err != nil {
		return err
	}
	b.sizes = earlier.sizesWith(b.stored.Usage)
	p.IsMassRemoval = b.sizes.isMassRemoval
	hasKept := func(f Findings) bool { return f.Kind == MassRemoval }
	if slices.ContainsFunc(slices.Concat(b.Findings, earlier.Findings), hasKept) {
		// Only the operator may let go what an earlier pass has refused to remove. So even a small removal is refused.
		p.IsMassRemoval = func(removed amount, _ listingSize) bool { return removed.versions > 0 }
	}
	return nil
}

// sizesWith returns the recorded sizes, brought up to date with what the bucket has now.
func (r record) sizesWith(now metadata.Usage) sizes {
	size := versionsAndMarkers(now)
	s := sizes{Peak: max(r.Peak, size), PeakBytes: max(r.PeakBytes, now.Bytes)}
	if r.IsWhole || r.Settled == 0 {
		s.Settled, s.SettledBytes = size, now.Bytes
	} else { // what an interrupted pass has copied must not make a loss look small
		s.Settled, s.SettledBytes = r.Settled, cmp.Or(r.SettledBytes, now.Bytes)
	}
	return s
}

// decideOnKeeping sets s.areKept if the pass would make a mass removal. Then all strays, the versions that only weedd
// lists, stay for the rest of the pass. hasEnded says that the source's listing has reached its end.
func (s *strays) decideOnKeeping(ctx context.Context, hasEnded bool) error {
	if s.IsMassRemoval == nil || s.areKept {
		return nil
	}
	soFar := s.counts()
	if hasEnded {
		s.listed = listingSize{soFar.listed(), s.nullMarkers}
	}
	removedAtWorst := soFar.removed().plus(s.waitingAmount())
	isListingSizeKnown := hasEnded || s.hasMadeTrial
	if isListingSizeKnown && !s.IsMassRemoval(removedAtWorst, s.listed) {
		return nil
	}
	// The source may still have some waiting strays, and more may follow. So a second pass that only counts decides.
	trial, err := s.asTrial().Run(ctx)
	if err != nil {
		return err
	}
	removed := trial.removed()
	if !s.CountOnly { // what this pass has really removed is gone, so the trial has not counted it
		removed = removed.plus(soFar.removed())
	}
	s.hasMadeTrial, s.listed = true, listingSize{trial.listed(), trial.nullMarkers}
	s.areKept = s.IsMassRemoval(removed, s.listed)
	return nil
}

func (s *strays) waitingAmount() (sum amount) {
	for _, o := range s.waiting {
		sum = sum.plus(amount{1, o.Size})
	}
	return sum
}

// asTrial returns a pass that only counts, and tells nobody.
func (p Pass) asTrial() Pass {
	p.CountOnly, p.Thorough, p.IsMassRemoval = true, false, nil
	p.Checkpoint, p.Progress, p.Found = nil, nil, nil
	return p
}

// keep notes the waiting strays, and leaves them in the bucket.
func (s *strays) keep() {
	for _, o := range s.waiting {
		s.note(MassRemoval, &o, "")
		if !o.DeleteMarker {
			s.count(Counts{Spared: 1, SparedBytes: o.Size})
		}
	}
	clear(s.waiting)
}
