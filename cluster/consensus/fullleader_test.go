package consensus

import (
	"testing"
	"testing/synctest"
)

func TestALeaderWithoutRoomMakesWay(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		peers, setFull := groupOnFullDisks(t, func(err error) { t.Errorf("the process ends: %v", err) })
		full := propose(t, peers, "a")
		agree(t, peers, "a")
		setFull(full, true)
		for _, command := range []string{"b", "c"} {
			if propose(t, peers, command) == full {
				t.Fatal("the master without room leads")
			}
		}
		agree(t, without(peers, full), "a", "b", "c")
	})
}
