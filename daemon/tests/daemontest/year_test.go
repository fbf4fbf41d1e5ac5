//go:build e2e

package daemontest_test

import (
	"testing"
	"time"

	"weedd/daemon/config"
	"weedd/daemon/tests/warnings"
)

func TestYearWithoutATrash(t *testing.T)     { pruneForAYear(t, 0) }
func TestYearWithATrashOfAWeek(t *testing.T) { pruneForAYear(t, 10*time.Second) }

// pruneForAYear replaces a part of a store's objects 52 times. Such a week takes about ten seconds.
func pruneForAYear(t *testing.T, trashFor time.Duration) {
	inCodingStore(t, codingStore{6, 8}, func(a *application) {
		a.c.Expect(warnings.Died...)
		a.fill()
		whenNew, volumesWhenNew := len(a.stored), len(a.c.AwaitWhole().Volumes)
		live := whenNew * 7 / 10
		for week := range 52 {
			a.keep(live - live/25)
			switch week {
			case 15:
				a.c.Nodes[4].Kill()
				a.c.Nodes[4].Start()
			case 30:
				a.fill()
				a.keep(live - live/25)
			}
			if a.add(live / 25) {
				a.t.Fatalf("week %d: an upload was refused", week)
			}
		}
		if v := a.settledView(); countOpen(v) > 12 || len(v.Volumes) > 2*volumesWhenNew {
			a.t.Errorf("%d volumes, %d of them open; the new store had %d when it was full", len(v.Volumes), countOpen(v), volumesWhenNew)
		}
		a.fill()
		a.expectShare("of what the new store took", int64(len(a.stored)), int64(whenNew), 0.95)
		a.expectRoomForLocks()
		a.t.Logf("%d volumes, and %d when new", len(a.c.AwaitWhole().Volumes), volumesWhenNew)
		a.checkObjects()
	}, func(_ int, cfg *config.Config) { cfg.S3.GarbageAfter, cfg.S3.TrashFor = 5*time.Second, trashFor })
}
