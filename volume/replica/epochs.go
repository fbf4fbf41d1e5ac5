package replica

import (
	"math"

	"weedd/volume"
)

// epochEnd returns the offset up to which a copy with these epochs and this end
// has the bytes of epochs[i]: up to where any later epoch begins.
//
// Starts need not rise along a list. A follower stores the primary's whole list
// before it has the primary's bytes. If it is made primary then, its own epoch
// begins below the start of the one before. Hence the smallest start of all
// later epochs counts, not that of the next.
func epochEnd(epochs []volume.EpochStart, i int, end int64) int64 {
	for _, later := range epochs[i+1:] {
		end = min(end, later.Start)
	}
	return end
}

// commonPrefix returns the newest epoch that both lists have with equal start, and
// the end up to which both copies therefore hold the same bytes (rule R11). An
// epoch has one primary, which begins it once, at one start, and never writes
// in it again after a restart. So what two copies hold of the same epoch are
// two prefixes of its primary's log.
//
// Epochs of any other generation than the newest belong to other files, and do
// not count.
func commonPrefix(mine []volume.EpochStart, myEnd int64, theirs []volume.EpochStart, theirEnd int64) (epoch volume.Epoch, end int64, ok bool) {
	if len(mine) == 0 || len(theirs) == 0 {
		return 0, 0, false
	}
	generation := theirs[len(theirs)-1].Generation
	if mine[len(mine)-1].Generation != generation {
		return 0, 0, false
	}
	i, j := len(mine)-1, len(theirs)-1
	for i >= 0 && j >= 0 {
		switch a, b := mine[i], theirs[j]; {
		case a == b && a.Generation == generation:
			return a.Epoch, min(epochEnd(mine, i, myEnd), epochEnd(theirs, j, theirEnd)), true
		case a.Epoch == b.Epoch: // the same number, but another start or older files
			i, j = i-1, j-1
		case a.Epoch > b.Epoch:
			i--
		default:
			j--
		}
	}
	return 0, 0, false
}

// wasEmptyAfter reports whether the log with the epochs theirs was still empty when all of mine were over. Its copy
// was in sync then, and so none of my records was ever committed. That does not hold if an operator has promoted it.
func wasEmptyAfter(mine, theirs []volume.EpochStart) bool {
	if len(mine) == 0 || theirs[len(theirs)-1].Generation > 0 {
		return false
	}
	first, last := theirs[0], newestEpoch(mine)
	return first.Start == FirstRecordOffset && last < first.Epoch && !last.Overruled(first.Epoch)
}

// CommonEnd returns the offset up to which two copies with these epochs and ends hold the same bytes.
func CommonEnd(a []volume.EpochStart, aEnd int64, b []volume.EpochStart, bEnd int64) int64 {
	_, end, _ := commonPrefix(a, aEnd, b, bEnd)
	return end
}

// newestEpoch is the newest epoch of a list, 0 for none.
func newestEpoch(epochs []volume.EpochStart) volume.Epoch {
	if len(epochs) == 0 {
		return 0
	}
	return epochs[len(epochs)-1].Epoch
}

// lastRecordEpoch returns the epoch in which the last record before end was written. Records from before
// the first epoch of the newest generation count as written in that one.
func lastRecordEpoch(epochs []volume.EpochStart, end int64) volume.Epoch {
	i := len(epochs) - 1
	for i > 0 && epochs[i].Start >= end && epochs[i-1].Generation == epochs[i].Generation {
		i--
	}
	return newestEpoch(epochs[:i+1])
}

// WrittenIn returns volume.CopyReport.WrittenIn for a copy with these epochs and this end.
func WrittenIn(epochs []volume.EpochStart, end int64) volume.Epoch {
	if last := lastRecordEpoch(epochs, end); last != newestEpoch(epochs) {
		return last
	}
	return 0
}

// validEpochs reports whether a received list can be a list of epochs: epochs
// rise, and no start lies before the first record.
func validEpochs(epochs []volume.EpochStart) bool {
	var last volume.Epoch
	for _, e := range epochs {
		if e.Epoch <= last || e.Start < FirstRecordOffset || e.Start == math.MaxInt64 {
			return false
		}
		last = e.Epoch
	}
	return len(epochs) > 0
}
