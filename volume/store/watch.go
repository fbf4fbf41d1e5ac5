package store

import (
	"context"
	"sync"
)

// Watch looks at every directory until ctx ends: whether it is still there,
// answers in time, accepts a write, and how much space it has. It calls changed after
// the results of Disks or Reach have changed, and once more a while later if a
// directory is fenced. It also writes back files that were removed while in use. A
// directory that is well again is used again. One that was missing at Open is
// taken into use once it is there with its marker: changed then gets the volumes
// that it brought.
//
// When ctx ends a look that hangs is not waited for long. It ends when the disk
// answers.
func (s *Store) Watch(ctx context.Context, changed func(found []Served)) {
	var all sync.WaitGroup
	defer all.Wait()
	for i := range s.directories() {
		all.Go(func() {
			if d := s.await(ctx, i, changed); d != nil {
				all.Go(func() { d.ExpireTails(ctx, s.opts.Now) })
				all.Go(func() { s.opts.keeper.keep(ctx, d, func() { changed(nil) }) })
				d.Monitor(ctx, func() { changed(nil) })
			}
		})
	}
}
