package leader_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"weedd/cluster"
)

func TestAHostThatSurvivesTwoDisksWarnsOfTheRoomForTwoFirst(t *testing.T) {
	in(t, func(t *testing.T) {
		if got := warningsAsDisksShrink(survivingTwo(t)); !slices.Equal(got, []string{"disks", "disk"}) {
			t.Errorf("it warns of the loss of %q", got)
		}
	})
}

func TestAHostThatSurvivesOneDiskWarnsOfTheRoomForOne(t *testing.T) {
	in(t, func(t *testing.T) {
		l := survivingTwo(t)
		l.changeDisks(func(h *cluster.HostDisks) { h.SurvivesTwo = false })
		if got := warningsAsDisksShrink(l); !slices.Equal(got, []string{"disk"}) {
			t.Errorf("it warns of the loss of %q", got)
		}
	})
}

// warningsAsDisksShrink returns the second word of each new warning that a loss would not fit.
func warningsAsDisksShrink(l *lab) (words []string) {
	for size := int64(3000); size >= 700; size -= 100 {
		l.disks(size, "a", "b", "c", "d", "e", "f")
		time.Sleep(5 * time.Second) // in fake time, until all have reported
		for _, p := range l.view().Problems {
			if p.Type == "loss-would-not-fit" {
				words = append(words, strings.Fields(p.What)[1])
			}
		}
	}
	return slices.Compact(words)
}
