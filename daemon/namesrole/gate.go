package namesrole

import (
	"context"
	"errors"
	"fmt"
	"time"

	"weedd/cluster"
	"weedd/cluster/catalog"
	"weedd/cluster/names"
	"weedd/volume"
)

// gate keeps commands from members that could not decode them. The members of the names are those
// of the catalog. So the catalog first records a command's protocol version: it does that only if
// all masters have it, and admits no older one afterwards.
type gate struct {
	names.Store
	peers *peers
	hold  func() time.Duration // how long a request may wait
}

// Do implements names.Store. While a master is too old for c, the error is a *cluster.UpgradeError.
func (g gate) Do(ctx context.Context, c names.Command) (names.Result, error) {
	if version := c.Version(); version > names.FirstVersion {
		if err := g.pass(ctx, version); err != nil {
			return names.Result{}, err
		}
	}
	return g.Store.Do(ctx, c)
}

// pass returns nil once the catalog has recorded a version. It waits for a leader of the catalog.
func (g gate) pass(ctx context.Context, version uint8) error {
	ctx, cancel := context.WithTimeout(ctx, g.hold())
	defer cancel()
	for {
		cat, changed := g.peers.catalog.Catalog()
		if cat.Version() >= version {
			return nil
		}
		err := g.peers.use(ctx, version)
		if _, tooOld := errors.AsType[*cluster.UpgradeError](err); err == nil || tooOld {
			return err
		}
		await(ctx, catchUpRetry, changed, nil)
		if ctx.Err() != nil {
			return fmt.Errorf("%w: the masters have not confirmed that all of them know this command: %v", volume.ErrUnavailable, err)
		}
	}
}

// useResponse is the outcome of a catalog.Use.
type useResponse struct {
	Waits *cluster.UpgradeError `json:"waits,omitempty"`
}

// use has the catalog's leader record a version.
func (p *peers) use(ctx context.Context, version uint8) error {
	for _, n := range p.catalog.Masters() {
		if n.Version != 0 && n.Version < version { // as the leader, it would not know the call
			return &cluster.UpgradeError{Version: version, Masters: []string{n.MasterHTTP}}
		}
	}
	lead, ok := p.catalog.Leader()
	if !ok {
		return &cluster.NotLeaderError{}
	}
	resp, err := call[useResponse](ctx, p.conns, lead, "Use", &catalog.Use{Version: version}, changeTimeout)
	if err == nil && resp.Waits != nil {
		return resp.Waits
	}
	return err
}

func serveUse(ctx context.Context, cat Catalog, use *catalog.Use) (*useResponse, error) {
	res, err := cat.Propose(ctx, catalog.Command{Use: use})
	if waits, ok := errors.AsType[*cluster.UpgradeError](err); ok {
		return &useResponse{Waits: waits}, nil
	}
	if err != nil {
		return nil, err
	}
	return new(useResponse), res.Err
}
