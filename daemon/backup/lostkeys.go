package backup

import (
	"slices"

	"weedd/daemon/s3/data/seal"
)

// NeededKeys returns the encryption keys of the run, without those whose loss was accepted.
func (r Run) NeededKeys() []seal.KeyID {
	if r.Metadata == nil {
		return nil
	}
	return without(r.Metadata.EncryptionKeys, r.AcceptedKeys)
}

// LostKeys returns the NeededKeys that are not among held. If that is nil, none is known to be lost.
func (r Run) LostKeys(held []seal.KeyID) []seal.KeyID {
	if held == nil {
		return nil
	}
	return without(r.NeededKeys(), held)
}

func without(ids, others []seal.KeyID) []seal.KeyID {
	return slices.DeleteFunc(slices.Clone(ids), func(id seal.KeyID) bool { return slices.Contains(others, id) })
}

// HeldKeys returns those of the last run that has asked for them. They judge all runs, because a key
// may be lost after a run, or turn up again. runs are oldest first.
func HeldKeys(runs []Run) []seal.KeyID {
	for _, r := range slices.Backward(runs) {
		if r.HeldKeys != nil {
			return r.HeldKeys
		}
	}
	return nil
}

// applyWithKeys is Apply, after it has set Good to false for each run that needs a lost key. It also keeps
// every run that Apply would keep if no key were lost (rule R33).
func (p Retention) applyWithKeys(runs []Run, backups []Candidate) (reasons [][]string) {
	ifKeysTurnUp, held := p.Apply(backups), HeldKeys(runs)
	lastWithout, firstWith := -1, -1 // the last run with metadata that needs no lost key, and the first after it that needs one
	for i, r := range runs {
		switch {
		case len(r.LostKeys(held))+len(r.LostKeys(p.HostKeys)) > 0:
			backups[i].Good = false
			if firstWith < 0 {
				firstWith = i
			}
		case r.Metadata != nil:
			lastWithout, firstWith = i, -1
		}
	}
	reasons = p.Apply(backups)
	for i := range reasons {
		switch {
		case i == lastWithout && firstWith >= 0:
			reasons[i] = append(reasons[i], "last that needs no lost key")
		case len(reasons[i]) > 0: // it is kept already
		case i == firstWith: // of the runs that need the lost key, this one has the least data that is encrypted with it
			reasons[i] = []string{"first that needs a lost key"}
		case len(ifKeysTurnUp[i]) > 0:
			reasons[i] = []string{"its key may turn up"}
		}
	}
	return reasons
}
