package daemon

import (
	"context"
	"sync"

	"weedd/daemon/masterrole"
	"weedd/daemon/s3/access/audit"
	"weedd/daemon/s3/upkeep/collector"
	"weedd/daemon/s3/upkeep/lifecycle"
)

// newMetadataLeader returns the function that runs while this master leads the metadata. It applies the
// lifecycle rules, watches for lost blobs, delivers the feeds, releases the trash, and collects the garbage.
func (d *Daemon) newMetadataLeader(watcher *collector.Watcher) func(ctx context.Context, storeID string) {
	rules := lifecycle.NewExpirer(lifecycle.ExpirerOptions{Now: d.clock.Now, Log: d.log})
	d.metrics.MustRegister(rules.Collectors()...)
	releaser := collector.NewReleaser(collector.Options{GarbageAfter: d.cfg.S3.GarbageAfter, Now: d.clock.Now, Log: d.log})
	d.metrics.MustRegister(releaser.Collectors()...)
	decided := func() <-chan struct{} {
		_, changed := masterrole.SeatOf(d.master.Role).Catalog()
		return changed
	}
	return func(ctx context.Context, storeID string) {
		var wg sync.WaitGroup
		wg.Go(func() { rules.Run(ctx, audit.Expiries(d.master.store, d.master.audit)) })
		wg.Go(func() { watcher.Run(ctx, d.master.store, d.collectionOf(storeID), decided, d.log) })
		wg.Go(func() { d.deliverFeeds(ctx) })
		wg.Go(func() { releaser.Run(ctx, d.trashOf(storeID)) })
		d.collectBlobs(ctx, storeID)
		wg.Wait()
	}
}
