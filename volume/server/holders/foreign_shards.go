package holders

import (
	"context"
	"errors"
	"fmt"
	"math/bits"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"weedd/volume"
	"weedd/volume/base/pace"
	"weedd/volume/needle"
	"weedd/volume/store"
	"weedd/volume/store/foreign"
)

// An erasure-coded volume has no primary: its shards are on several nodes, each with the
// index and a journal of deletions. A file is deleted once its key is in so many journals
// that the other nodes have too few shards to read it. A reader asks nodes that have
// enough shards together, so at least one of them knows of the deletion. That is why a
// node that was down, or frozen, can serve again without learning anything first.

const (
	extraResponseGrace = 20 * time.Millisecond // for holders whose response is not needed
	// How often holders compare their deletions: at first after the start, and later on.
	syncDeletionsMin   = 250 * time.Millisecond
	syncDeletionsMax   = 30 * time.Second
	maxListedDeletions = 1 << 15 // deletions in one response
)

// ForeignShards serves the volumes that SeaweedFS has erasure-coded, together with the other
// nodes that have shards of them.
type ForeignShards struct {
	*env
	router *Router
}

// NewForeignShards returns a ForeignShards that finds the other nodes with rt.
func NewForeignShards(rt *Router) *ForeignShards { return &ForeignShards{env: rt.env, router: rt} }

// Find returns the volume if it is read from shards of SeaweedFS, else nil.
func (fs *ForeignShards) Find(id volume.ID) *foreign.Volume {
	served, _ := fs.opts.Store.Served(id) // every upload asks, and Foreign would allocate an error
	if v := store.AsForeignShards(served); v != nil && !fs.volumes.IsSuperseded(id) {
		return v
	}
	return nil
}

// Respond carries out another holder's request on the shards here. It resumes or pauses deletions, records
// deleted keys, reads a piece of a shard, and lists deletions, as far as req asks for each. The response always
// has the state of the shards, and whether req.Key is deleted.
func (fs *ForeignShards) Respond(req ForeignShardRequest) (a ForeignShardResponse, err error) {
	v := fs.Find(req.Volume)
	if v == nil {
		return a, fmt.Errorf("%w: no shards of volume %d are on this node", volume.ErrNoVolume, req.Volume)
	}
	if !v.Shards().Fits(req.Shards) {
		return a, fmt.Errorf("%w: the shards of volume %d on this node belong to a different encoding", volume.ErrStale, req.Volume)
	}
	if req.Release != "" {
		if err := v.ResumeDeletions(req.Release); err != nil {
			return a, err
		}
	}
	if req.Hold != "" {
		if err := v.PauseDeletions(req.Hold); err != nil {
			return a, err
		}
	}
	if len(req.Delete) > 0 {
		if err := fs.recordDeleted(v, req.Delete...); err != nil {
			return a, err
		}
	}
	if r := req.Read; r != nil {
		a.Data = make([]byte, r.Length)
		if err := v.ReadShard(a.Data, r.Shard, r.At, r.Check); err != nil {
			return a, err
		}
	}
	if req.List {
		a.Keys = v.DeletedKeys(req.From, maxListedDeletions)
	}
	row, ok := v.Lookup(req.Key)
	a.Shards, a.Deleted, a.Held = v.Shards(), ok && row.Deleted(), v.DeletionsPaused()
	return a, nil
}

func (fs *ForeignShards) recordDeleted(v *foreign.Volume, keys ...volume.Key) error {
	err := v.Delete(keys...)
	fs.volumes.MarkChanged(v.ID())
	return err
}

// ErrAdopted refuses to use shards that the cluster has replaced by a volume of its
// own.
var ErrAdopted = fmt.Errorf("%w: the volume is no longer in shards", volume.ErrStale)

// isAdopted reports whether the cluster has replaced the shards v by a volume of its own, on this node or
// another. Paused deletions mean that an adoption is under way and may have ended, so in that case a master is
// asked.
func (fs *ForeignShards) isAdopted(ctx context.Context, v *foreign.Volume) bool {
	id := v.ID()
	if fs.Find(id) == v && v.DeletionsPaused() {
		ctx, cancel := context.WithTimeout(ctx, locateTimeout)
		defer cancel()
		if known, err := fs.router.Locate(ctx, id, true); err == nil && !known.Entry.Foreign() && !known.Entry.Adopting() {
			fs.router.MarkSuperseded(known.Entry)
		}
	}
	return fs.Find(id) != v
}

// shardSet is the set of a volume's shards that one request can reach. It implements
// erasure.Remote.
type shardSet struct {
	remote        Remote
	v             *foreign.Volume
	own           volume.Shards
	key           volume.Key
	keys          []volume.Key  // that spreadDeletion deletes
	holders       []shardHolder // this one first
	withoutShards []volume.Node // nodes that have files of v, but no shards: SeaweedFS may not have finished
}

// shardHolder is a node with shards.
type shardHolder struct {
	volume.Node
	volume.Shards
	knowsDeletion bool // that the key is deleted
}

// others returns the holders on other nodes.
func (r *shardSet) others() []shardHolder { return r.holders[1:] }

// reachable returns the shards that can be reached, a bit for each.
func (r *shardSet) reachable() (here uint32) {
	for _, h := range r.holders {
		here |= h.Here
	}
	return here
}

// isDeleted reports whether any node knows that the key is deleted.
func (r *shardSet) isDeleted() bool {
	return slices.ContainsFunc(r.holders, func(h shardHolder) bool { return h.knowsDeletion })
}

// isDeletionFinal reports whether the deletion is final: all nodes that may not know of it,
// including those that cannot be reached, have too few shards together to read the file.
func (r *shardSet) isDeletionFinal() bool {
	informed, uninformed := uint32(0), uint32(0)
	for _, h := range r.holders {
		if h.knowsDeletion {
			informed |= h.Here
		} else {
			uninformed |= h.Here
		}
	}
	mayBeUninformed := r.own.All()&^informed | uninformed
	return !r.own.Enough(mayBeUninformed)
}

// Has implements erasure.Remote.
func (r *shardSet) Has(shard int) bool { return volume.HasShard(r.reachable()&^r.own.Here, shard) }

// ReadShard implements erasure.Remote.
func (r *shardSet) ReadShard(ctx context.Context, p []byte, shard int, at int64, check bool) error {
	err := volume.ErrUnavailable
	for _, h := range r.others() {
		if !volume.HasShard(h.Here, shard) {
			continue
		}
		req := ForeignShardRequest{Volume: r.v.ID(), Shards: r.own, Read: &ShardRange{Shard: shard, At: at, Length: len(p), Check: check}}
		var a ForeignShardResponse
		a, err = r.remote.ForeignShards(ctx, h.Node, req)
		if err == nil && len(a.Data) == len(p) {
			copy(p, a.Data)
			return nil
		}
		if err == nil {
			err = fmt.Errorf("received %d bytes, expected %d", len(a.Data), len(p))
		}
	}
	return fmt.Errorf("%w: shard %d: %w", volume.ErrUnavailable, shard, err)
}

func (fs *ForeignShards) newShardSet(v *foreign.Volume, key volume.Key) *shardSet {
	return &shardSet{remote: fs.opts.Remote, v: v, own: v.Shards(), key: key, keys: []volume.Key{key}}
}

// noKey is the key of a query that is not about one file.
const noKey volume.Key = 0

// patience says how long a query of the holders waits.
type patience int

const (
	untilEnough patience = iota // until the responses have enough shards for a read
	untilAll                    // for every node that answers in time
)

// findShards asks the other nodes which shards of v they have, and whether they know that key is deleted. wait says
// whether to wait for all of them, or only until the shards are enough for a read. If too few shards are reachable, the
// error is volume.ErrUnavailable, or a *volume.ElsewhereError if some nodes have the volume without shards.
func (fs *ForeignShards) findShards(ctx context.Context, v *foreign.Volume, key volume.Key, wait patience) (*shardSet, error) {
	r := fs.newShardSet(v, key)
	known, _ := fs.router.routes.get(v.ID())
	if wait == untilEnough && len(known.Nodes) > 0 { // the cached nodes may spare asking a master
		fs.queryHolders(ctx, r, fs.router.OtherHolders(known.Entry, known.Nodes), untilEnough)
		if r.own.Enough(r.reachable()) {
			return r, nil
		}
	}
	known, locateErr := fs.router.Locate(ctx, v.ID(), false) // without a master, known is the cached route
	fs.queryHolders(ctx, r, fs.router.OtherHolders(known.Entry, known.Nodes), wait)
	if reachable := r.reachable(); !r.own.Enough(reachable) {
		if len(r.withoutShards) > 0 {
			return nil, &volume.ElsewhereError{Volume: v.ID(), Nodes: r.withoutShards, Behind: true}
		}
		return nil, errors.Join(fmt.Errorf("%w: volume %d is erasure-coded and a read needs %d shards, but only %d of %d are reachable",
			volume.ErrUnavailable, v.ID(), r.own.Data, bits.OnesCount32(reachable), r.own.Data+r.own.Parity), locateErr)
	}
	return r, nil
}

// queryHolders asks the nodes in parallel which shards they have, and whether r.key is deleted. It replaces r.holders
// by this node and those that respond, and r.withoutShards by those that have no shards. It waits for all nodes, up to
// RequestTimeout. With untilEnough it stops sooner: once the shards suffice for a read, it waits only for nodes that
// are alive, and for extraResponseGrace at most.
func (fs *ForeignShards) queryHolders(ctx context.Context, r *shardSet, nodes []volume.Node, wait patience) {
	row, ok := r.v.Lookup(r.key)
	r.holders = []shardHolder{{ID: fs.opts.Node, Shards: r.own, knowsDeletion: ok && row.Deleted()}}
	r.withoutShards = nil
	type response struct {
		node volume.Node
		ForeignShardResponse
		err error
	}
	ctx, cancel := context.WithTimeout(ctx, RequestTimeout)
	var work sync.WaitGroup
	defer work.Wait()
	defer cancel() // runs before work.Wait, and ends the requests that are still open
	responses := make(chan response, len(nodes))
	for _, n := range nodes {
		work.Go(func() {
			a, err := fs.opts.Remote.ForeignShards(ctx, n, ForeignShardRequest{Volume: r.v.ID(), Shards: r.own, Key: r.key})
			responses <- response{n, a, err}
		})
	}
	var grace <-chan time.Time
	waiting := slices.Clone(nodes)
	for len(waiting) > 0 {
		if wait == untilEnough && grace == nil && r.own.Enough(r.reachable()) {
			waiting = slices.DeleteFunc(waiting, func(n volume.Node) bool { return !fs.opts.Peers.Alive(n.ID) })
			grace = time.After(extraResponseGrace)
			continue
		}
		select {
		case <-grace:
			return
		case a := <-responses:
			waiting = slices.DeleteFunc(waiting, func(n volume.Node) bool { return n.ID == a.node.ID })
			if errors.Is(a.err, volume.ErrNoVolume) {
				r.withoutShards = append(r.withoutShards, a.node)
			}
			if a.err != nil {
				fs.log.Debug("request to a holder of shards failed", "volume", r.v.ID(), "node", a.node.ID, "err", a.err)
				continue
			}
			r.holders = append(r.holders, shardHolder{Node: a.node, Shards: a.Shards, knowsDeletion: a.Deleted})
		}
	}
}

// Get reads a file of a volume in SeaweedFS's shards; with readDeleted, also a deleted file. If this node has enough
// shards, it reads alone. Otherwise it asks the other holders for their shards and whether the file is deleted, and
// reads through them. It retries while too few can be reached, for as long as ctx allows. ErrAdopted means that an
// ordinary volume has replaced v, and that the caller must read from that one.
func (fs *ForeignShards) Get(ctx context.Context, v *foreign.Volume, id volume.FileID, readDeleted bool) (*needle.Needle, error) {
	_, indexed := v.Lookup(id.Key)
	for wait := RetryMin; ; {
		if fs.isAdopted(ctx, v) {
			return nil, ErrAdopted
		}
		if own := v.Shards(); own.Enough(own.Here) {
			n, err := v.Get(id.Key, id.Cookie, fs.opts.Now(), readDeleted)
			if err != nil && fs.Find(id.Volume) != v { // v was adopted meanwhile, which the next round reports
				continue
			}
			return n, err
		}
		set, err := fs.findShards(ctx, v, id.Key, untilEnough)
		// Every node has the whole index, so a key that is not in it does not exist. The exception is ErrNoVolume:
		// another node may have the volume without shards, and the file may have been written there.
		if !indexed && !errors.Is(err, volume.ErrNoVolume) {
			return nil, volume.ErrNotFound
		}
		switch {
		case err != nil: // too few shards were found
		case set.isDeleted() && !readDeleted:
			// "Not found" may only be said once so many holders know of the deletion that the rest cannot
			// read the file. Until then the file is neither served nor reported missing.
			spreadErr := fs.spreadDeletion(ctx, set)
			if spreadErr == nil {
				return nil, volume.ErrNotFound
			}
			err = fmt.Errorf("%w: %v", volume.ErrUnavailable, spreadErr)
		default:
			n, readErr := v.GetRemote(ctx, set, id.Key, id.Cookie, fs.opts.Now(), readDeleted)
			if readErr == nil {
				return n, nil
			}
			err = readErr
		}
		if fs.Find(id.Volume) != v { // v was adopted meanwhile, which the next round reports
			continue
		}
		if !errors.Is(err, volume.ErrUnavailable) || !fs.router.AwaitRetry(ctx, id.Volume, &wait) {
			return nil, err
		}
	}
}

// Newest reads the file of a key from a volume in shards, whatever its cookie. It waits while too few shards
// can be reached.
func (fs *ForeignShards) Newest(ctx context.Context, v *foreign.Volume, key volume.Key) (*needle.Needle, error) {
	ctx, cancel := fs.router.LimitHold(ctx)
	defer cancel()
	for wait := RetryMin; ; {
		r, err := fs.findShards(ctx, v, key, untilEnough)
		switch {
		case errors.Is(err, volume.ErrUnavailable) && fs.router.AwaitRetry(ctx, v.ID(), &wait):
			continue
		case err != nil:
			return nil, err
		case r.isDeleted():
			return nil, volume.ErrNotFound
		}
		return v.ReadRemote(ctx, r, key)
	}
}

// spreadDeletion makes the deletion of r.keys final: it records the deletion on this node and then on the other holders
// in r, until the nodes that may not know of it have too few shards to read the files. volume.ErrOutcomeUnknown means
// that some holders may know of it now, but too few. After any other error nothing has changed.
func (fs *ForeignShards) spreadDeletion(ctx context.Context, r *shardSet) error {
	if r.isDeletionFinal() {
		return nil
	}
	id := r.v.ID()
	if unreachable := r.own.All() &^ r.reachable(); r.own.Enough(unreachable) { // their holders could still read the file
		return fmt.Errorf("%w: volume %d: too few nodes with shards are reachable to record a deletion", volume.ErrUnavailable, id)
	}
	if err := fs.recordDeleted(r.v, r.keys...); err == nil {
		r.holders[0].knowsDeletion = true // the first holder is this node
	} else if !r.isDeleted() { // a deletion that some holder knows already is spread in spite of err
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, RequestTimeout)
	defer cancel()
	errs := make([]error, len(r.holders))
	var work sync.WaitGroup
	for i, h := range r.others() {
		work.Go(func() {
			_, err := fs.opts.Remote.ForeignShards(ctx, h.Node, ForeignShardRequest{Volume: id, Shards: r.own, Delete: r.keys})
			r.others()[i].knowsDeletion = err == nil
			errs[i] = err
		})
	}
	work.Wait()
	if !r.isDeletionFinal() {
		return fmt.Errorf("%w: volume %d: too few nodes with shards recorded the deletion: %v", volume.ErrOutcomeUnknown, id, errors.Join(errs...))
	}
	return nil
}

// parallelShardDeletions is how many files of one volume are deleted in parallel.
const parallelShardDeletions = 64

// DeleteMany deletes files of a volume in shards. With volume.DeleteAny, which
// ignores cookies, each holder gets one request and one deletion for all files together.
func (fs *ForeignShards) DeleteMany(ctx context.Context, v *foreign.Volume, d volume.Deletions) ([]volume.Deleted, error) {
	out := make([]volume.Deleted, len(d.Files))
	if d.Rule == volume.DeleteAny {
		return out, fs.deleteByKey(ctx, v, d.Files, out)
	}
	var g errgroup.Group
	g.SetLimit(parallelShardDeletions)
	for i, f := range d.Files {
		g.Go(func() error {
			out[i].Size, out[i].Err = fs.deleteOne(ctx, v, f, d.Rule)
			return nil
		})
	}
	_ = g.Wait() // each file has its own outcome
	return out, nil
}

// deleteOne deletes a file of a volume in shards, and returns the size of the record's body. Each attempt finds
// the holders, checks the file against rule, and spreads the deletion. If the file was deleted before, that
// deletion is made final and the error is volume.ErrNotFound. A holder that is down learns of the deletion
// later; see Run.
func (fs *ForeignShards) deleteOne(ctx context.Context, v *foreign.Volume, f volume.Deletion, rule volume.DeleteRule) (size int64, err error) {
	id := volume.FileID{Volume: v.ID(), Key: f.Key, Cookie: f.Cookie}
	err = fs.retryDeletion(ctx, v, id.String(), func(ctx context.Context, partlyRecorded *bool) error {
		r, err := fs.findHoldersToDelete(ctx, v, f.Key)
		if err == nil && !r.isDeleted() {
			size, err = v.CheckDeletion(ctx, r, f, rule)
		}
		if err != nil {
			return err
		}
		deletedBefore := r.isDeleted() && !*partlyRecorded // and not by an earlier attempt of this call
		err = fs.spreadDeletion(ctx, r)
		if deletedBefore && err == nil {
			return fmt.Errorf("%w: file %s", volume.ErrNotFound, id)
		}
		if !deletedBefore && errors.Is(err, volume.ErrOutcomeUnknown) {
			*partlyRecorded = true
		}
		return err
	})
	if err != nil {
		return 0, err
	}
	return size, nil
}

// findHoldersToDelete is findShards for a deletion, which waits for all holders and is not sent elsewhere.
func (fs *ForeignShards) findHoldersToDelete(ctx context.Context, v *foreign.Volume, key volume.Key) (*shardSet, error) {
	r, err := fs.findShards(ctx, v, key, untilAll)
	if errors.Is(err, volume.ErrNoVolume) {
		return nil, fs.noShardsError(v)
	}
	return r, err
}

// retryDeletion repeats attempt while too few holders take part, until the volume is adopted or the time for a
// request is up. An attempt sets partlyRecorded if it has reached some holders, but too few. Giving up after that
// is volume.ErrOutcomeUnknown. what names the files in that error.
func (fs *ForeignShards) retryDeletion(ctx context.Context, v *foreign.Volume, what string, attempt func(ctx context.Context, partlyRecorded *bool) error) error {
	ctx, cancel := fs.router.LimitHold(ctx)
	defer cancel()
	partlyRecorded := false
	giveUp := func(why error) error {
		if partlyRecorded {
			return fmt.Errorf("%w: delete %s: %v", volume.ErrOutcomeUnknown, what, why)
		}
		return why
	}
	for wait := RetryMin; !fs.isAdopted(ctx, v); {
		err := attempt(ctx, &partlyRecorded)
		if !volume.IsAny(err, volume.ErrUnavailable, volume.ErrOutcomeUnknown) {
			return err
		}
		if !fs.router.AwaitRetry(ctx, v.ID(), &wait) {
			return giveUp(err)
		}
	}
	return giveUp(ErrAdopted)
}

// deleteByKey deletes files of a volume in shards without checking their cookies, with one request to each holder. It
// sets out[i] to the outcome for files[i] by the index on this node, so a file whose deletion only other nodes know
// counts as deleted now. A returned error applies to all files.
func (fs *ForeignShards) deleteByKey(ctx context.Context, v *foreign.Volume, files []volume.Deletion, out []volume.Deleted) error {
	keys := make([]volume.Key, 0, len(files))
	for i, f := range files {
		out[i].Size, out[i].Err = v.CheckDeletion(ctx, nil, f, volume.DeleteAny) // this rule reads no shard, so it needs no remote
		if errors.Is(out[i].Err, volume.ErrReadOnly) {
			return out[i].Err
		}
		keys = append(keys, f.Key) // even if it is deleted here: other holders may not know that
	}
	return fs.retryDeletion(ctx, v, fmt.Sprintf("from volume %d", v.ID()), func(ctx context.Context, partlyRecorded *bool) error {
		r, err := fs.findHoldersToDelete(ctx, v, noKey)
		if err == nil {
			r.keys = keys
			for i := range r.holders { // their responses were about noKey, so each must be told
				r.holders[i].knowsDeletion = false
			}
			err = fs.spreadDeletion(ctx, r)
		}
		if errors.Is(err, volume.ErrOutcomeUnknown) {
			*partlyRecorded = true
		}
		return err
	})
}

// noShardsError returns the error for a deletion from v when other nodes have its files, but
// no shards. Either the shards were not distributed yet, or the volume is about to be the
// cluster's own.
func (fs *ForeignShards) noShardsError(v *foreign.Volume) error {
	if known, _ := fs.router.routes.get(v.ID()); v.DeletionsPaused() || known.Entry.Adopted() {
		return fmt.Errorf("%w: volume %d is being adopted", volume.ErrUnavailable, v.ID())
	}
	return foreign.ReadOnlyError(v.ID())
}

// Run copies deletions from volumes in shards to this node, which may have been
// away. Reads here do not need them, but SeaweedFS does, if it gets the disks back.
func (fs *ForeignShards) Run(ctx context.Context) {
	for wait := syncDeletionsMin; ; wait = pace.NextPause(wait, syncDeletionsMin, syncDeletionsMax) {
		if !pace.Sleep(ctx, pace.UntilTick(wait)) {
			return
		}
		for _, v := range fs.opts.Store.ForeignVolumes() {
			if fs.Find(v.ID()) != v || v.DeletionsPaused() || ctx.Err() != nil {
				continue
			}
			if located := fs.syncDeletions(ctx, v); !located { // no master responds, so the round is repeated soon
				wait = syncDeletionsMin
				break
			}
		}
	}
}

// syncDeletions records here the deletions that the other holders of v know. If this node cannot decode the shards yet,
// it also fetches the volume's super block. Failures are only logged, unless the node is stopping. It reports whether the
// masters could be asked for the holders; if not, it has used the holders known from before.
func (fs *ForeignShards) syncDeletions(ctx context.Context, v *foreign.Volume) (located bool) {
	r := fs.newShardSet(v, noKey)
	known, err := fs.router.Locate(ctx, v.ID(), false)
	fs.queryHolders(ctx, r, fs.router.OtherHolders(known.Entry, known.Nodes), untilAll)
	for _, h := range r.others() {
		if err := fs.fetchDeletions(ctx, r, h); err != nil && ctx.Err() == nil {
			fs.log.Warn("cannot fetch the deletions of a volume in shards from another node yet", "volume", v.ID(), "node", h.ID, "err", err)
		}
	}
	if r.own.Enough(r.reachable()) && !r.own.Decodes {
		if err := v.FetchSuperBlock(ctx, r); err != nil && ctx.Err() == nil {
			fs.log.Warn("cannot read the super block of a volume in shards yet", "volume", v.ID(), "err", err)
		}
		fs.volumes.MarkChanged(v.ID()) // the next report tells the leader
	}
	return err == nil || errors.Is(err, volume.ErrNoVolume)
}

// fetchDeletions records here the deletions that the holder h knows. It fetches them page by page, until both
// nodes have the same checksum of their deletions or the list ends.
func (fs *ForeignShards) fetchDeletions(ctx context.Context, r *shardSet, h shardHolder) error {
	for from := 0; h.Deleted != r.v.Shards().Deleted; {
		a, err := fs.opts.Remote.ForeignShards(ctx, h.Node, ForeignShardRequest{Volume: r.v.ID(), Shards: r.own, List: true, From: from})
		if err == nil {
			err = fs.recordDeleted(r.v, a.Keys...)
		}
		if err != nil || len(a.Keys) == 0 {
			return err
		}
		from += len(a.Keys)
	}
	return nil
}
