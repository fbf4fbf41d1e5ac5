package collector

import (
	"context"
	"time"

	"weedd/daemon/s3/metadata"
)

const (
	// floorDelay is how long a noted ceiling waits before it becomes the floor. A blob is below the next
	// ceiling that is noted, so it is below the floor after 2 × (floorDelay + noteEvery), 38 hours, at the
	// latest. That leaves ten hours for the sweep. Its key is at most an hour old when it is stored, so
	// one request may take 17 hours.
	floorDelay = 18 * time.Hour
	noteEvery  = time.Hour
)

// floorLoop has the floor follow the catalog's ceiling.
type floorLoop struct {
	store Store
	now   func() time.Time
	last  time.Time // of the last note
}

// step tells the metadata the catalog's ceiling, which is above all file keys given out. It later becomes the floor,
// below which the sweep may delete. step does so once an hour, and not if the floor has reached the ceiling.
func (l *floorLoop) step(ctx context.Context) error {
	now := l.now()
	if now.Sub(l.last).Abs() < noteEvery { // the clock may have been set back
		return nil
	}
	summary, err := l.store.summary(ctx)
	if err != nil {
		return err
	}
	if ceiling := l.store.Volumes.Ceiling(); ceiling > summary.Floor {
		if err := l.store.do(ctx, metadata.Command{NoteCeiling: &metadata.NoteCeiling{Ceiling: ceiling, MinAge: floorDelay}}); err != nil {
			return err
		}
	}
	l.last = now
	return nil
}
