package backup

import (
	"slices"
	"testing"

	"weedd/daemon/s3/data/seal"
)

func TestALostKeyMakesAPruneKeepMoreAndNeverLess(t *testing.T) {
	t.Parallel()
	keys := func(letters string) []seal.KeyID {
		ids := []seal.KeyID{}
		for _, letter := range []byte(letters) {
			ids = append(ids, seal.KeyID{letter})
		}
		return ids
	}
	run := func(needed, held string) Run {
		return Run{Metadata: &Metadata{EncryptionKeys: keys(needed)}, HeldKeys: keys(held)}
	}
	incomplete := func(r Run) Run { r.Missing = []string{"a volume"}; return r }
	accepting := func(r Run, lost string) Run { r.AcceptedKeys = keys(lost); return r }
	plain, ofOlderRelease, unread := Run{Metadata: &Metadata{}}, Run{Metadata: &Metadata{EncryptionKeys: keys("b")}}, incomplete(Run{MetadataUnread: true})
	before, rotated, resealed, lost := run("a", "a"), run("ab", "ab"), run("b", "ab"), run("b", "a")
	for name, c := range map[string]struct {
		runs       []Run
		host       []seal.KeyID
		kept, good []int
	}{
		"no key is lost":              {[]Run{before, rotated, resealed}, nil, []int{3}, []int{1, 2, 3}},
		"the key is lost":             {[]Run{before, before, rotated, resealed, lost, lost}, nil, []int{2, 3, 6}, []int{1, 2}},
		"the first key is lost":       {[]Run{plain, ofOlderRelease, ofOlderRelease, run("b", "")}, nil, []int{1, 2, 4}, []int{1}},
		"only this host knows":        {[]Run{before, resealed, resealed, resealed}, keys("a"), []int{1, 2, 4}, []int{1}},
		"the last from before is bad": {[]Run{before, incomplete(before), lost, lost, unread}, nil, []int{1, 2, 3, 4, 5}, []int{1}},
		"the key may turn up":         {[]Run{resealed, resealed, resealed, incomplete(lost), incomplete(lost)}, nil, []int{1, 3, 5}, nil},
		"it has turned up":            {[]Run{before, lost, resealed}, nil, []int{3}, []int{1, 2, 3}},
		"the store has gone on":       {[]Run{before, resealed, lost, run("c", "ac")}, nil, []int{4}, []int{1, 4}},
		"its loss is accepted":        {[]Run{before, lost, accepting(run("bc", "ac"), "b")}, keys("ac"), []int{3}, []int{1, 3}},
	} {
		backups := make([]Candidate, len(c.runs))
		for i, r := range c.runs {
			backups[i] = Candidate{Time: epoch.AddDate(0, 0, i), Good: r.Sufficient()}
		}
		var kept, good []int
		for i, reasons := range (Retention{Last: 1, HostKeys: c.host}).applyWithKeys(c.runs, backups) {
			if len(reasons) > 0 {
				kept = append(kept, i+1)
			}
			if backups[i].Good {
				good = append(good, i+1)
			}
		}
		if !slices.Equal(kept, c.kept) || !slices.Equal(good, c.good) {
			t.Errorf("%s: the runs %v stay, and %v are good; want %v and %v", name, kept, good, c.kept, c.good)
		}
	}
}
