package store

import (
	"context"
	"strings"
	"sync"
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
		minFree, ample = 64 << 20, 1 << 30
		fileSize       = 256 << 10
		files          = 16
		writeTime      = 100 * time.Millisecond // of the compaction, for each file
	)
	for name, c := range map[string]struct {
		free        uint64
		upload      int // bytes in each writeTime; 0 for a deletion
		uploads     int
		least, most time.Duration // multiples of the time for the work
	}{
		"without clients":      {free: ample, least: 1, most: 1},
		"beside a slow client": {free: ample, upload: 100, uploads: 1000, least: 3, most: 4},
		"beside a fast client": {free: ample, upload: fileSize / 4, uploads: 1000, least: 1, most: 1},
		"beside deletions":     {free: ample, uploads: 1000, least: 1, most: 1},
		"once uploads stop":    {free: ample, upload: 100, uploads: 2, least: 1, most: 2},
		"on a full disk":       {free: minFree, upload: 100, uploads: 1000, least: 1, most: 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				fs, s, v := newVolume(t, func(o *Options) { o.Now, o.MinFree = func() time.Time { return clock }, minFree })
				other, err := s.Create(8, volume.Spec{}, 80)
				must(t, err)
				for key := range volume.Key(files) {
					must(t, write(v, record(t, v, key, make([]byte, fileSize))))
				}
				fs.SetSpace(vfs.Space{All: 2 * ample, Free: c.free})
				fs.SetDelay(func(op faultfs.Op) time.Duration {
					if op.Kind == faultfs.Write && strings.HasSuffix(op.Path, format.ExtNewDat) {
						return writeTime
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
					for key := volume.Key(1); key <= volume.Key(c.uploads) && pace.Sleep(ctx, writeTime-time.Millisecond); key++ {
						next := tombstone(t, other, key)
						if c.upload > 0 {
							next = record(t, other, key, make([]byte, c.upload))
						}
						if err := write(other, next); err != nil {
							t.Error(err)
						}
					}
				})
				began := time.Now()
				must(t, compact(v, 1))
				const work = (files + 1) * writeTime // with the super block
				if took := time.Since(began); took < c.least*work || took > c.most*work {
					t.Errorf("work of %v took %v", work, took)
				}
			})
		})
	}
}
