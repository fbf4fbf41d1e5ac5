package daemon

import (
	"context"
	"sync"

	"weedd/cluster/s3/audit"
	"weedd/cluster/s3/expirer"
)

// newNamesLeader returns the work of one term as the leader of the names.
func (d *Daemon) newNamesLeader() func(ctx context.Context, storeID string) {
	rules := expirer.New(expirer.Options{Now: d.clock.Now, Log: d.log})
	d.metrics.MustRegister(rules.Collectors()...)
	return func(ctx context.Context, storeID string) {
		var wg sync.WaitGroup
		wg.Go(func() { rules.Run(ctx, audit.Expiries(d.master.names.Store(), d.master.audit)) })
		d.collectBlobs(ctx, storeID)
		wg.Wait()
	}
}
