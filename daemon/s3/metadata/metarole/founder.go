package metarole

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"weedd/cluster"
	"weedd/cluster/catalog"
	"weedd/volume/base/pace"
)

const (
	// foundingPatience is how long a store that was never opened may have no leader. It doubles
	// with each further founding, up to maxFoundingPatience, because a bad disk fails each of them.
	foundingPatience    = 10 * time.Second
	maxFoundingPatience = 10 * time.Minute
)

// founder founds the store while this master leads the catalog. The master that proposes a
// founding is its founder, and only that process bootstraps it. So no founding has two groups,
// whichever directories are lost.
type founder struct {
	self    cluster.NodeID
	catalog Catalog
	gossip  Gossip
	peers   *peers
	log     *slog.Logger

	proposed atomic.Pointer[string] // the store that this process has proposed, and not yet bootstrapped

	founding     uint64        // the catalog's, when isDue last looked
	stalledSince time.Time     // since when it has had no leader, although all masters were ready
	patience     time.Duration // how long that may last before another founding replaces it
}

// run founds the store whenever that is due, until ctx ends.
func (f *founder) run(ctx context.Context) {
	for ctx.Err() == nil {
		cat, changed := f.catalog.Catalog()
		if cat.Metadata().Opened {
			await(ctx, noLimit, changed, nil)
			continue
		}
		nodes, moved := f.gossip.Watch()
		if lead, ok := f.catalog.Leader(); ok && lead.ID == f.self && f.isDue(ctx, cat, nodes) {
			f.found(ctx, cat.Metadata())
		}
		await(ctx, checkInterval, moved, nil)
	}
}

// isDue reports whether a store should be founded now. All masters must be ready and must answer, and
// none may lead the metadata or have metadata that the catalog does not know. If a founding is under way, it
// must have been without a leader for longer than f.patience.
func (f *founder) isDue(ctx context.Context, cat *catalog.Catalog, nodes []cluster.Node) bool {
	masters, have := f.catalog.Masters(), cat.Metadata()
	if have.Founding != f.founding {
		f.founding, f.stalledSince = have.Founding, time.Now()
	}
	if foundingWaitsFor(cat, masters, nodes) != "" {
		f.stalledSince = time.Now()
		return false
	}
	reports := f.peers.reports(ctx, masters)
	if slices.ContainsFunc(reports, func(r report) bool { return !r.answered || r.leads(have) }) || strandedMetadata(have, reports) != "" {
		f.stalledSince = time.Now()
		return false
	}
	return have.Store == "" || time.Since(f.stalledSince) > f.patience
}

// found proposes a new store, with this master as its founder.
func (f *founder) found(ctx context.Context, have catalog.Metadata) {
	store := newStoreID()
	f.proposed.Store(&store)
	err := f.peers.change(ctx, catalog.MetadataChange{Step: catalog.FoundMetadata, Store: store, Founding: have.Founding + 1, Founder: f.self})
	if err != nil {
		f.log.Debug("the metadata could not be founded yet", "err", err)
		return
	}
	f.patience = pace.NextPause(f.patience, foundingPatience, maxFoundingPatience)
	f.log.Info("the metadata of S3 is being founded", "store", store, "founding", have.Founding+1)
}

// mayBootstrap reports whether this process has founded store. It reports true only once, so that a
// member which is reopened after it has lost its files does not begin a second group.
func (f *founder) mayBootstrap(store string) bool {
	proposed := f.proposed.Load()
	if proposed == nil || *proposed != store {
		return false
	}
	return f.proposed.CompareAndSwap(proposed, nil)
}

func newStoreID() string {
	var b [8]byte
	rand.Read(b[:]) // never fails: crypto/rand ends the process instead
	return hex.EncodeToString(b[:])
}

// foundingWaitsFor says what keeps a store from being founded, as far as gossip shows; "" for
// nothing.
func foundingWaitsFor(cat *catalog.Catalog, masters, nodes []cluster.Node) string {
	var old, down, without []string
	for _, n := range nodes {
		if n.Version < catalog.MetadataVersion && (n.Alive || holdsCopies(cat, n.ID)) {
			old = append(old, addressOf(n))
		}
	}
	for _, n := range masters {
		if !n.Alive {
			down = append(down, n.MasterHTTP)
		} else if n.S3HTTP == "" {
			without = append(without, n.MasterHTTP)
		}
	}
	switch {
	case len(masters) == 0:
		return "this master belongs to no cluster yet"
	case len(old) > 0:
		return "S3 begins once all nodes are upgraded; upgrade " + joinSorted(old)
	case len(without) > 0:
		return "S3 begins once all masters have the section [s3]; add it to the configuration of " + joinSorted(without) + ", and restart each"
	case len(down) > 0:
		return "S3 begins once all masters run; start " + joinSorted(down) + ", or use weedd master remove for one that is permanently lost"
	}
	return ""
}

// strandedMetadata returns advice for the operator if masters have metadata although the catalog knows of no founding,
// and otherwise "". The catalog has then been lost, and a new store would hide what can still be recovered.
func strandedMetadata(have catalog.Metadata, reports []report) string {
	var holders []string
	for _, r := range reports {
		if have.Founding == 0 && r.HasDirs {
			holders = append(holders, r.node.MasterHTTP)
		}
	}
	if len(holders) == 0 {
		return ""
	}
	return fmt.Sprintf("the metadata of a lost cluster is still on %s; stop one such master, and run weedd recover --names --yes there, "+
		"or weedd recover --names --empty-names --yes to begin without it", joinSorted(holders))
}

func holdsCopies(cat *catalog.Catalog, node cluster.NodeID) bool {
	for _, e := range cat.Volumes() {
		if _, _, ok := e.Holder(node); ok {
			return true
		}
	}
	return false
}

func addressOf(n cluster.Node) string {
	if n.MasterHTTP != "" {
		return n.MasterHTTP
	}
	return n.VolumeHTTP
}

func joinSorted(addresses []string) string {
	return strings.Join(slices.Sorted(slices.Values(addresses)), " and ")
}
