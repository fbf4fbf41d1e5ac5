package store

import (
	"context"
	"fmt"
	"strconv"

	"weedd/volume"
	"weedd/volume/store/foreign"
	"weedd/volume/store/format"
	"weedd/volume/store/offline"
)

// ScrubForeign is Scrubber.Scrub for a foreign volume: offline.Check at a limited rate. It always
// starts at the first record, and repairs nothing.
func (s *Store) ScrubForeign(ctx context.Context, v *foreign.Volume, o ScrubOptions) error {
	fs := v.FS()
	f := offline.Rescan(fs, offline.Found{ID: v.ID(), Collection: v.Spec().Collection, Base: v.Location().Base})
	f.Dirs = append(f.Dirs, dirPaths(s.opts.Dirs)...)
	limit := o.newThrottle()
	result, err := offline.Check(ctx, fs, f, func(n int64) {
		if o.Read != nil {
			o.Read(n)
		}
		_ = limit.wait(ctx, n) // Check watches ctx itself
	})
	for _, finding := range result.Problems() {
		if !finding.Tolerated {
			o.Found(damageOf(finding))
		}
	}
	if err != nil {
		return fmt.Errorf("scrub volume %d: %w", v.ID(), err)
	}
	v.NoteScrubbed()
	return nil
}

func damageOf(f offline.Finding) Damage {
	key, _ := strconv.ParseUint(f.Key, 16, 64) // a finding that is about no file has no key, and gets 0
	at := Place{Offset: f.Offset}
	if format.IsShard(f.File) {
		at.File = f.File
	}
	return Damage{Place: at, Key: volume.Key(key), What: f.Path + ": " + f.What, Err: "the volume is foreign"}
}
