package metarole

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"

	"weedd/cluster"
	"weedd/cluster/catalog"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/metadata/metagroup"
	"weedd/volume/base/pace"
)

// term is one term of this master as the leader of the metadata. It keeps the members, opens the
// store, and only then runs the leader's other work.
type term struct {
	founding uint64
	store    metadata.Store // works before the store is open
	member   *metagroup.Member
	roster   roster
	trash    trashChooser
	catalog  Catalog
	peers    *peers
	work     func(ctx context.Context, store string) // may be nil
	log      *slog.Logger

	whole       atomic.Bool // every master votes, and there is no other member
	becameWhole cluster.Signal
}

// run keeps the members in step with the masters, opens the store, and runs the leader's work while it is open. A
// new store is opened only once every master votes. It returns when ctx ends, or the catalog names another founding.
func (t *term) run(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { t.keepMembers(ctx) })
	for ctx.Err() == nil {
		whole := t.becameWhole.Wait()
		cat, changed := t.catalog.Catalog()
		have := cat.Metadata()
		switch {
		case have.Founding != t.founding:
			return
		case have.IsOpen():
			t.workWhileOpen(ctx, have)
			continue
		case have.Opened || t.whole.Load():
			if err := t.open(ctx, have); err != nil {
				t.log.Debug("the metadata could not be opened yet", "err", err)
			}
		}
		await(ctx, pace.UntilTick(checkInterval), changed, whole)
	}
}

// keepMembers updates the members whenever gossip changes, and once in each checkInterval, until ctx
// ends. It signals when every master has its vote.
func (t *term) keepMembers(ctx context.Context) {
	for ctx.Err() == nil {
		_, moved := t.roster.gossip.Watch()
		whole := t.roster.update(ctx)
		if was := t.whole.Swap(whole); whole && !was {
			t.becameWhole.Raise()
		}
		await(ctx, pace.UntilTick(checkInterval), moved, nil)
	}
}

// open applies a first command, and then has the catalog mark the store as open. After a recovery that
// command records which blobs the sweep must spare (rule N10). Otherwise it only puts the store's id
// into the rows, so that an empty store differs from one that is lost.
func (t *term) open(ctx context.Context, have catalog.Metadata) error {
	if !have.Opened {
		if err := t.allowJournals(ctx); err != nil {
			return fmt.Errorf("record the protocol version: %w", err)
		}
	}
	admin := metadata.Caller{Admin: true}
	first := metadata.Command{Caller: admin, Collected: new(metadata.Collected)}
	if have.Spare != 0 {
		first = metadata.Command{Caller: admin, Recovered: &metadata.Recovered{Ceiling: have.Spare}}
	}
	if _, err := t.store.Do(ctx, first); err != nil {
		return fmt.Errorf("apply the first command: %w", err)
	}
	answer, err := t.store.Ask(ctx, metadata.Query{Caller: admin, Summary: new(struct{})})
	if err != nil {
		return fmt.Errorf("read the floor: %w", err)
	}
	if err := t.keepEncrypting(ctx, answer.Summary.ActiveKey); err != nil {
		return fmt.Errorf("keep encryption on: %w", err)
	}
	if !have.Opened {
		if err := t.trash.begin(ctx); err != nil {
			return fmt.Errorf("turn the trash on: %w", err)
		}
	}
	change := catalog.MetadataChange{Step: catalog.OpenMetadata, Store: have.Store, Founding: have.Founding, Spared: have.Spare, Floor: answer.Summary.Floor}
	if err := t.peers.change(ctx, change); err != nil {
		return err
	}
	t.log.Info("the metadata of S3 is open", "store", have.Store, "founding", have.Founding)
	return nil
}

// allowJournals lets the members of a new store begin their journals, unless a master is too old for that.
func (t *term) allowJournals(ctx context.Context) error {
	err := t.peers.use(ctx, cluster.JournalVersion)
	if _, tooOld := errors.AsType[*cluster.UpgradeError](err); tooOld {
		return nil
	}
	return err
}

// workWhileOpen runs the leader's work until the catalog changes what it says of the metadata.
func (t *term) workWhileOpen(ctx context.Context, have catalog.Metadata) {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	wg.Go(func() { t.limitFeeds(ctx) })
	wg.Go(func() { t.trash.run(ctx) })
	wg.Go(func() { t.warnOfDenials(ctx) })
	if t.work != nil {
		wg.Go(func() { t.work(ctx, have.Store) })
	}
	for ctx.Err() == nil {
		cat, changed := t.catalog.Catalog()
		if cat.Metadata() != have {
			return
		}
		await(ctx, noLimit, changed, nil)
	}
}

// warnOfDenials logs the stored policies of keys that have a denial which no request can meet.
func (t *term) warnOfDenials(ctx context.Context) {
	rows, err := t.member.DB().Snapshot()
	if err != nil { // the member stops at this error, and reports it
		return
	}
	defer rows.Close()
	for key, policies := range metadata.StoredKeyPolicies(rows) {
		if ctx.Err() != nil {
			return
		}
		for _, warning := range metadata.DenialWarnings(key, policies) {
			t.log.Warn("a stored policy has a denial without effect", "problem", warning)
		}
	}
}
