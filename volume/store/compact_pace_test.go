package store

import (
	"context"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"weedd/volume"
	"weedd/volume/base/pace"
	"weedd/volume/base/vfs"
	"weedd/volume/base/vfs/faultfs"
	"weedd/volume/store/format"
)

func TestACompactionRestsOnlyWhileNoUploadWaitsForIt(t *testing.T) {
	const (
		minFree, ample = 16 << 20, 60 << 20
		disk           = 64 << 20
		burst          = disk / 16 / burstDivisor
		fileSize       = 256 << 10
		files          = 28
		writeTime      = 100 * time.Millisecond // of the compaction, for each file
	)
	for name, c := range map[string]struct {
		free          uint64
		first, upload int // bytes in the first writeTime, and in each later one; 0 for a deletion
		uploads       int
		reads         int           // one in each writeTime
		least, most   time.Duration // multiples of the time for the work
		syncs         int64         // of the new .dat
	}{
		"without clients":      {free: ample, least: 1, most: 1, syncs: 1},
		"beside a slow client": {free: ample, first: 100, upload: 100, uploads: 1000, least: 3, most: 4, syncs: 4},
		"after one burst":      {free: ample, first: burst - 1000, upload: 100, uploads: 1000, least: 3, most: 4, syncs: 4},
		"beside a fast client": {free: ample, first: 2 * burst, upload: fileSize / 4, uploads: 1000, least: 1, most: 1, syncs: 1},
		"beside deletions":     {free: ample, uploads: 1000, least: 1, most: 1, syncs: 1},
		"once uploads stop":    {free: ample, first: 100, upload: 100, uploads: 2, least: 1, most: 2, syncs: 1},
		"beside a reader":      {free: ample, reads: 1000, least: 3, most: 4, syncs: 4},
		"once reads stop":      {free: ample, reads: 2, least: 1, most: 2, syncs: 1},
		"reads, fast uploads":  {free: ample, reads: 1000, first: 2 * burst, upload: fileSize / 4, uploads: 1000, least: 1, most: 1, syncs: 1},
		"reads, a full disk":   {free: minFree, reads: 1000, least: 1, most: 1, syncs: 1},
		"on a full disk":       {free: minFree, first: 100, upload: 100, uploads: 1000, least: 1, most: 1, syncs: 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			skipIfShortUnless(t, name, "beside a slow client", "beside a fast client")
			synctest.Test(t, func(t *testing.T) {
				fs, s, v := newVolume(t, func(o *Options) { o.Now, o.MinFree = func() time.Time { return clock }, minFree })
				other, err := s.Create(8, volume.Spec{}, 80)
				must(t, err)
				for key := range volume.Key(files) {
					must(t, write(v, record(t, v, key, make([]byte, fileSize))))
				}
				fs.SetSpace(vfs.Space{All: disk, Free: c.free})
				var syncs atomic.Int64
				fs.SetDelay(func(op faultfs.Op) time.Duration {
					isNew := strings.HasSuffix(op.Path, format.ExtNewDat)
					if isNew && op.Kind == faultfs.Write {
						return writeTime
					}
					if isNew && op.Kind == faultfs.Sync {
						syncs.Add(1)
					}
					return 0
				})
				ctx, cancel := context.WithCancel(t.Context())
				var running sync.WaitGroup
				defer running.Wait()
				defer cancel()
				running.Go(func() { s.Watch(ctx, func([]Served) {}) })
				synctest.Wait()
				running.Go(func() {
					size := c.first
					for key := volume.Key(1); key <= volume.Key(c.uploads) && pace.Sleep(ctx, writeTime-time.Millisecond); key++ {
						next := tombstone(t, other, key)
						if size > 0 {
							next = record(t, other, key, make([]byte, size))
						}
						size = c.upload
						if err := write(other, next); err != nil {
							t.Error(err)
						}
					}
				})
				running.Go(func() {
					for i := 0; i < c.reads && pace.Sleep(ctx, writeTime-time.Millisecond); i++ {
						s.YieldToReader()
					}
				})
				s.YieldToReader() // a read before the compaction does not count
				began := time.Now()
				must(t, compact(v, 1))
				const work = (files + 1) * writeTime // with the super block
				if took := time.Since(began); took < c.least*work || took > c.most*work {
					t.Errorf("work of %v took %v", work, took)
				}
				if syncs.Load() != c.syncs {
					t.Errorf("the new file was synced %d times, want %d", syncs.Load(), c.syncs)
				}
			})
		})
	}
}
