package operator

import (
	"strings"
	"testing"

	"weedd/cluster"
)

func TestEachStepOfAdviceHasItsLine(t *testing.T) {
	for want, p := range map[string]cluster.ViewProblem{
		"":                                 {},
		"→ add a disk\n":                   {First: "add a disk"},
		"→ look; then:\n→ on h: weedd x\n": {First: "look", On: "h", Command: "weedd x"},
		"→ 1. restore\n→ 2. salvage; then:\n→ weedd x\n": {First: "restore" + cluster.Then + "salvage", Command: "weedd x"},
	} {
		if got := strings.ReplaceAll(remedyText(p), "         →", "→"); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
