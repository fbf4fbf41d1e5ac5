package metadata

import (
	"slices"
	"testing"

	"weedd/cluster"
)

func TestEveryKindOfTargetGetsSomethingAndIsBehindTheGate(t *testing.T) {
	for kind, row := range TargetKinds {
		if !kind.IsChosenByRules() && !kind.IsCopy() {
			t.Errorf("a %s gets nothing", kind)
		}
		isOfFourth := slices.Contains([]TargetKind{Webhook, Mirror, Replica}, kind)
		if row.since < 4 || row.since > cluster.ProtocolVersion || isOfFourth != (row.since == 4) {
			t.Errorf("a %s is listed as of version %d; a new kind is of cluster.ProtocolVersion", kind, row.since)
		}
	}
}

func TestALaterKindOfTargetWaitsForAllMasters(t *testing.T) {
	const later TargetKind = "later"
	row := TargetKinds[Mirror]
	row.since = 5
	TargetKinds[later] = row // parallel tests wait until this one has ended
	defer delete(TargetKinds, later)
	for kind, want := range map[TargetKind]uint8{Mirror: 4, Watch: 4, later: 5} {
		if got := (&Command{PutTarget: &PutTarget{Target: Target{Kind: kind}}}).Version(); got != want {
			t.Errorf("a %s needs version %d, want %d", kind, got, want)
		}
	}
}
