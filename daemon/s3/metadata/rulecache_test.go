package metadata_test

import (
	"fmt"
	"testing"

	"weedd/daemon/s3/api/s3rules"
	"weedd/daemon/s3/metadata"
)

func TestAnEntryDecodesTheRulesOnce(t *testing.T) {
	l := ruleLab{newLab(t)}
	rules := make([]s3rules.LifecycleRule, s3rules.MaxLifecycleRules)
	for i := range rules {
		rules[i] = s3rules.LifecycleRule{Tags: temporary, ExpireDays: 1}
	}
	l.setRules(rules...)
	allocations := func(writes int) float64 {
		var commands []metadata.Command
		for i := range writes {
			l.write(fmt.Sprint(i), 1, metadata.Meta{}) // since the batch below stores nothing
			commands = append(commands, l.stamp(l.put(fmt.Sprint(i), l.content(1))))
		}
		return testing.AllocsPerRun(1, func() {
			outcomes, err := metadata.Apply(discarding{l.table}, l.index+1, l.entry(commands...))
			wantCode(t, err, "")
			wantCode(t, outcomes[writes-1].Err(), "")
		})
	}
	if one, ten := allocations(1), allocations(10); ten > 3*one {
		t.Errorf("one write takes %v allocations, and ten take %v", one, ten)
	}
}

// Rule N13.
func TestNewRulesHoldForTheRestOfTheirEntry(t *testing.T) {
	l := ruleLab{newLab(t)}
	l.write("k", 1, metadata.Meta{})
	l.setRules(s3rules.LifecycleRule{ExpireDays: 1})
	l.pass(2 * oneDay)
	due, _ := l.scan()
	equal(t, len(due), 1)
	longer := l.inPhotos(metadata.Command{UpdateBucket: &metadata.UpdateBucket{Lifecycle: &[]s3rules.LifecycleRule{{ID: "longer", ExpireDays: 9}}}})
	outcomes := l.apply(l.stamp(l.put("other", l.content(1))), l.stamp(longer), l.stamp(expireCommand(due)))
	equal(t, outcomes[0].Result.Object.Expires.Rule, "r0")
	equal(t, outcomes[2], metadata.Outcome{})
}
