package collector_test

import (
	"testing"
	"time"

	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/upkeep/collector"
	"weedd/volume"
)

// Whenever an upload begins, it has 17 hours. If its gateway dies, its blobs are gone within two days.
// Leaders come and go meanwhile.
func TestOrphansGoWithinTwoDaysAndUploadsHaveSeventeenHours(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		var orphans, slow [][]metadata.Blob // by hour
		for hour := range 100 {
			orphans, slow = append(orphans, l.store(1)), append(slow, l.store(2))
			if hour >= 17 {
				l.put(time.Now().String(), slow[hour-17])
			}
			if hour >= 40 {
				if _, stored := l.volumes.files[1][orphans[hour-40][0].ID.Key]; stored {
					t.Fatalf("the orphan of hour %d is there after 40 hours", hour-40)
				}
			}
			l.run(time.Hour)
		}
		if len(l.volumes.files[2]) != len(slow) {
			t.Errorf("%d of %d blobs of uploads are left", len(l.volumes.files[2]), len(slow))
		}
	})
}

func TestAnUploadThatTheFloorOvertakesFails(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		named, first := l.put("a", l.store(1)), l.store(1)
		l.run(2 * day)
		if err := l.do(putCommand("a", append(first, l.store(1)...))); err == nil {
			t.Fatal("an object got a blob that was swept")
		}
		l.run(2 * day)
		l.expectStored("afterwards", named)
	})
}

func TestAFailedQueryIsNoMissingRow(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		named, orphan := l.put("a", l.store(1)), l.store(1)
		l.metadata.refuses = func(q metadata.Query) bool { return q.Unreferenced != nil }
		defer l.start()()
		l.pass(day)
		l.expectStored("while the metadata fails", named, orphan)
		l.metadata.mu.Lock()
		l.metadata.refuses = nil
		l.metadata.mu.Unlock()
		l.pass(time.Hour + time.Minute)
		l.expectStored("afterwards", named)
	})
}

func TestAVolumeThatFailsIsSweptLater(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		orphans := l.store(1, 2)
		l.volumes.fails[1] = volume.ErrUnavailable
		defer l.start()()
		l.pass(day)
		l.expectStored("while it fails", orphans[:1])
		if s := l.collector.State(); s.Unswept.Volumes != 1 || !s.SweptAt.IsZero() {
			t.Errorf("the state is %+v", s)
		}
		l.volumes.change(func() { clear(l.volumes.fails) })
		l.pass(time.Hour + time.Minute)
		l.expectStored("afterwards")
		if s := l.collector.State(); s.StoppedAt != 0 || s.Spares || s.Unswept.Volumes != 0 || s.SweptAt.IsZero() {
			t.Errorf("the state is %+v", s)
		}
	})
}

func TestUnusuallyManyOrphansWaitForTheOperator(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		named, few, many := l.put("a", l.store(1)), l.store(1), l.storeMany(2, 1300)
		defer l.start()()
		l.pass(day)
		l.expectStored("without consent", named, few, many)
		if s := l.collector.State(); s.StoppedAt != 1301 {
			t.Errorf("the sweep has not stopped: %+v", s)
		}
		young := l.store(1)
		if got := l.walk(collector.Sweeping).Counts; got.Swept.Blobs != 1301 || got.Orphans.Blobs != 0 {
			t.Errorf("the sweep reports %+v", got)
		}
		l.expectStored("with consent", named, young)
		l.pass(time.Minute)
		if l.collector.State().StoppedAt != 0 {
			t.Errorf("the sweep is still stopped: %+v", l.collector.State())
		}
	})
}

func TestAfterARecoveryOldBlobsWaitForTheOperator(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		old := l.store(1, 2)
		l.must(metadata.Command{Recovered: &metadata.Recovered{Ceiling: l.volumes.ceiling}})
		l.store(1)
		defer l.start()()
		l.pass(2 * day)
		l.expectStored("without consent", old)
		if got := l.walk(collector.CheckingMetadata).Counts; got.Spared.Blobs != 2 || !l.collector.State().Spares {
			t.Errorf("the check reports %+v, the collector %+v", got, l.collector.State())
		}
		l.expectStored("after a check", old)
		l.walk(collector.Sweeping)
		l.expectStored("with consent")
		l.pass(time.Minute)
		if l.collector.State().Spares {
			t.Error("the collector still waits")
		}
	})
}
