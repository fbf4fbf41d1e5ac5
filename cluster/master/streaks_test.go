package master_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"weedd/cluster/master"
	"weedd/volume"
	"weedd/volume/needle"
)

func TestOnlyABusyMasterSendsSmallFilesInStreaks(t *testing.T) {
	t.Parallel()
	for _, row := range []struct {
		name    string
		size    int
		pause   time.Duration
		streaks bool
	}{{"busy", 1, 0, true}, {"with pauses", 1, time.Second, false}, {"larger files", 16<<10 + 1, 0, false}} {
		synctest.Test(t, func(t *testing.T) {
			c := three()
			c.Make(volume.Spec{}, "a")
			c.Make(volume.Spec{}, "b")
			var volumes []volume.ID
			c.OnPut = func(_ context.Context, _ volume.Node, id volume.FileID) error {
				volumes = append(volumes, id.Volume)
				return volume.ErrTooLarge // nothing is kept, and nothing is repeated
			}
			m, data, uploads := open(t, c, time.Second), make([]byte, row.size), 1024+512
			if row.streaks {
				uploads = 1024 + 40*256
			}
			for range uploads {
				_, _, _ = m.Submit(context.Background(), master.Request{}, &needle.Needle{Data: data})
				time.Sleep(row.pause)
			}
			changes := 0
			for i := 1024; i < uploads; i++ {
				if volumes[i] != volumes[i-1] {
					changes++
				}
			}
			if changes == 0 || changes <= 40 != row.streaks { // by chance once in 2^39 runs
				t.Errorf("%s: the volume changed %d times in %d uploads", row.name, changes, uploads-1024)
			}
		})
	}
}
