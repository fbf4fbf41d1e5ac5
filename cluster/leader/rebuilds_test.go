package leader

import (
	"testing"
	"time"

	"weedd/cluster"
	"weedd/cluster/catalog"
	"weedd/cluster/placement"
)

// logOfVersion is the Log of masters whose oldest has this protocol version.
type logOfVersion struct {
	Log
	oldest uint8
}

func (l logOfVersion) Allows(version uint8) error {
	if version > l.oldest {
		return &cluster.UpgradeError{}
	}
	return nil
}

func TestOnlyTheCancellingOfACodingWaitsForAnOldMaster(t *testing.T) {
	t.Parallel()
	steps := []placement.Step{{Volume: 1, Change: &catalog.Change{}}, {Volume: 2}, {Volume: 3, Change: &catalog.Change{CancelCoding: true}}}
	for oldest, want := range map[uint8]int{4: 2, 5: 3} {
		p := rebuildPacer{log: logOfVersion{oldest: oldest}}
		if got := p.deferNewCopies(steps, catalog.New(), time.Now()); len(got) != want || int(got[want-1].Volume) != want {
			t.Errorf("with a master of version %d: %+v", oldest, got)
		}
	}
}
