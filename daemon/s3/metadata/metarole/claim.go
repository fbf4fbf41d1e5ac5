package metarole

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"weedd/cluster"
	"weedd/cluster/catalog"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/metadata/metadb"
	"weedd/volume"
)

// claimer has the catalog accept what weedd recover has left in the directory of the metadata. It runs
// at the start, before any member is opened.
type claimer struct {
	self    cluster.NodeID
	dirs    dirs
	catalog Catalog
	peers   *peers
	log     *slog.Logger
}

// run completes what weedd recover has left behind, and tries again until that succeeds or ctx ends.
func (c claimer) run(ctx context.Context) {
	for logged := false; ctx.Err() == nil; {
		err := c.claimAll(ctx)
		if err == nil {
			return
		}
		if transient := errors.Is(err, volume.ErrNotLeader) || ctx.Err() != nil; !transient && !logged {
			c.log.Warn("the recovery of the metadata of S3 could not be completed yet", "err", err)
			logged = true
		}
		await(ctx, checkInterval, nil, nil)
	}
}

// claimAll acts on each directory that weedd recover has left: a request for empty metadata, or recovered metadata.
func (c claimer) claimAll(ctx context.Context) error {
	found, err := c.dirs.list()
	if err != nil {
		return nil // the runner meets the same error, and reports it
	}
	for _, d := range found {
		switch {
		case d.store == emptyStore:
			err = c.abandonStore(ctx, d)
		case d.suffix == recoveredSuffix:
			err = c.claimRecovered(ctx, d)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// current waits until the catalog here has caught up with its leader, and returns what it says about the metadata.
func (c claimer) current(ctx context.Context) (catalog.Metadata, error) {
	err := c.catalog.CatchUp(ctx)
	cat, _ := c.catalog.Catalog()
	return cat.Metadata(), err
}

// claimRecovered has the catalog name a recovered directory as the present founding. It sets the directory aside if the
// metadata works without it, if a running master has newer metadata, or if another master was recovered first.
func (c claimer) claimRecovered(ctx context.Context, d dir) error {
	have, err := c.current(ctx)
	if err != nil {
		return err
	}
	if have.Founding == 0 { // the catalog is new, so another master may have a directory with the number of d
		renumbered := dir{d.store, foundingAfterLoss(d.founding), d.suffix}
		if err := c.dirs.rename(d, renumbered.String()); err != nil {
			return err
		}
		d = renumbered
	}
	if have.Store != d.store || have.Founding != d.founding || have.Founder != c.self {
		if why := c.whyNotRecover(ctx, have, d); why != "" {
			c.log.Error("the recovered metadata of S3 is not used; this master joins the others instead", "reason", why)
			if err := c.noteRecoveredCatalog(have, d); err != nil {
				return err
			}
			_, err := c.dirs.setAside(d)
			return err
		}
		if err := c.peers.change(ctx, catalog.MetadataChange{Step: catalog.RecoverMetadata, Store: d.store, Founding: d.founding, Founder: c.self}); err != nil {
			return err
		}
		if _, err := c.current(ctx); err != nil {
			return err
		}
	}
	c.log.Info("the metadata of S3 continues from this master's", "store", d.store, "founding", d.founding)
	return c.dirs.rename(d, dir{store: d.store, founding: d.founding}.String())
}

// noteRecoveredCatalog notes a possible loss if the catalog was recovered together with d, which is not used. Whatever has cost the
// catalog its decisions may have rolled the other masters' metadata back too, so the sweep must wait for the operator (rule N10).
func (c claimer) noteRecoveredCatalog(have catalog.Metadata, d dir) error {
	wasCatalogRecovered := d.founding >= have.Founding+foundingsAhead
	if !wasCatalogRecovered || have.Store != d.store {
		return nil
	}
	inUse := dir{store: have.Store, founding: have.Founding}
	if err := c.dirs.create(inUse); err != nil {
		return err
	}
	const anyCeiling = 1 // lossReporter raises it to the catalog's
	return c.dirs.writeLoss(inUse, metadata.NoteLoss{Ceiling: anyCeiling, Loss: metadata.Loss{At: time.Now().UTC()}})
}

// whyNotRecover returns why the recovered metadata in d must not replace the one that the catalog knows, or "" if it may.
func (c claimer) whyNotRecover(ctx context.Context, have catalog.Metadata, d dir) string {
	switch {
	case have.Opened && have.Store != d.store:
		return "the cluster has another store, " + have.Store
	case have.Founding >= d.founding:
		return "the metadata was founded or recovered again meanwhile"
	case !have.Opened:
		return ""
	}
	reports := c.othersReports(ctx, have)
	if haveMajority(have, reports) {
		return "the other masters have a majority for the metadata"
	}
	own, _ := metadb.RecoveredFrom(c.dirs.memberDir(d)) // metadata that cannot be read is older than any
	if best := mostAdvanced(have, reports); best.Logged.After(own) {
		return "master " + best.node.MasterHTTP + " has newer metadata; stop it, and run weedd recover --names --yes there"
	}
	return ""
}

// haveMajority reports whether the members that have answered have a leader, or can elect one.
func haveMajority(have catalog.Metadata, reports []report) bool {
	voters, running := mostAdvanced(have, reports).Voters, 0
	for _, r := range reports {
		if r.leads(have) {
			return true
		}
		if r.runs(have) && slices.ContainsFunc(voters, func(v voter) bool { return v.RaftID == r.RaftID }) {
			running++
		}
	}
	return running > len(voters)/2
}

// abandonStore carries out the operator's request to give up the store, unless a master still has its metadata. It removes
// the request before it changes the catalog: a request that outlived its success would later give up the next store.
func (c claimer) abandonStore(ctx context.Context, request dir) error {
	have, err := c.current(ctx)
	if err != nil {
		return err
	}
	reports := c.othersReports(ctx, have)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if err := c.dirs.remove(request); err != nil {
		return err
	}
	if best := mostAdvanced(have, reports); best.answered && have.Opened {
		c.log.Error("the metadata of S3 is not emptied, because a master has it; if it has no leader, run weedd recover --names there", "peer", best.node.MasterHTTP)
		return nil
	}
	if have.Store == "" && strandedMetadata(have, reports) == "" {
		return nil // there is nothing to give up
	}
	change := catalog.MetadataChange{Step: catalog.AbandonMetadata, Store: have.Store, Founding: max(have.Founding+1, request.founding)}
	if err := c.peers.change(ctx, change); err != nil {
		c.log.Error("the metadata of S3 may not have been emptied; if weedd status still says that it is lost, run weedd recover again", "err", err)
		return nil
	}
	c.log.Info("the metadata of S3 was given up; a new store will be founded", "store", have.Store)
	_, err = c.current(ctx)
	return err
}

// maxReportRounds is how many times othersReports asks the other masters.
const maxReportRounds = 10

// othersReports asks the other masters for their reports. It asks up to maxReportRounds times, until each
// has answered and runs its member, because all may be starting at once, and gossip may not show them yet.
func (c claimer) othersReports(ctx context.Context, have catalog.Metadata) []report {
	missing := func(r report) bool { return !r.answered || have.Opened && !r.runs(have) }
	for asked := 1; ; asked++ {
		others := slices.DeleteFunc(c.catalog.Masters(), func(n cluster.Node) bool { return n.ID == c.self })
		reports := c.peers.reports(ctx, others)
		if asked == maxReportRounds || ctx.Err() != nil || !slices.ContainsFunc(reports, missing) {
			return reports
		}
		await(ctx, checkInterval, nil, nil)
	}
}
