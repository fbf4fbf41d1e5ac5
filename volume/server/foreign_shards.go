package server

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
	"weedd/volume/needle"
	"weedd/volume/store"
)

// An erasure-coded volume has no primary: its shards are on several nodes, each with the
// index and a journal of deletions. A file is deleted once its key is in so many journals
// that the other nodes have too few shards to read it. A reader asks nodes that have
// enough shards together, so at least one of them knows of the deletion. That is why a
// node that was away, or frozen, can serve again without learning anything first.

const (
	codedGrace = 20 * time.Millisecond // for holders whose answer is not needed
	// How often holders compare their deletions: at first after the start, and later on.
	codedFirst = 250 * time.Millisecond
	codedLast  = 30 * time.Second
	codedKeys  = 1 << 15 // deletions in one answer
)

// foreignShards serves the volumes that SeaweedFS has erasure-coded, together with the other
// nodes that have shards of them.
type foreignShards struct {
	*env
	volumes *volumeTable
	router  *router
}

// find returns the volume if it is read from shards of SeaweedFS, else nil.
func (fs *foreignShards) find(id volume.ID) *store.Volume {
	if v, err := fs.opts.Store.Volume(id); err == nil && v.Coded() && !fs.volumes.isSuperseded(id) {
		return v
	}
	return nil
}

// respond answers another holder.
func (fs *foreignShards) respond(ask CodedAsk) (a CodedAnswer, err error) {
	v := fs.find(ask.Volume)
	if v == nil {
		return a, fmt.Errorf("%w: no shards of volume %d are on this node", volume.ErrNoVolume, ask.Volume)
	}
	if !v.Shards().Fits(ask.Shards) {
		return a, fmt.Errorf("%w: the shards of volume %d on this node belong to a different encoding", volume.ErrStale, ask.Volume)
	}
	if ask.Release != "" {
		if err := v.Release(ask.Release); err != nil {
			return a, err
		}
	}
	if ask.Hold != "" {
		if err := v.Hold(ask.Hold); err != nil {
			return a, err
		}
	}
	if len(ask.Delete) > 0 {
		if err := fs.recordDeleted(v, ask.Delete...); err != nil {
			return a, err
		}
	}
	if r := ask.Read; r != nil {
		a.Data = make([]byte, r.Length)
		if err := v.ReadShard(a.Data, r.Shard, r.At, r.Check); err != nil {
			return a, err
		}
	}
	if ask.List {
		a.Keys = v.DeletedCoded(ask.From, codedKeys)
	}
	row, ok := v.Lookup(ask.Key)
	a.Shards, a.Deleted, a.Held = v.Shards(), ok && row.Deleted(), v.Held()
	return a, nil
}

func (fs *foreignShards) recordDeleted(v *store.Volume, keys ...volume.Key) error {
	err := v.DeleteCoded(keys...)
	fs.volumes.markChanged(v.ID())
	return err
}

// errMoved refuses to use shards that the cluster has replaced by a volume of its
// own.
var errMoved = fmt.Errorf("%w: the volume is no longer in shards", volume.ErrStale)

// isAdopted reports whether the shards of v are not read any more, as the cluster has made
// the volume its own, here or elsewhere. While deletions are held it asks a master, as the
// new volume may take them by now.
func (fs *foreignShards) isAdopted(ctx context.Context, v *store.Volume) bool {
	id := v.ID()
	if fs.find(id) == v && v.Held() {
		ctx, cancel := context.WithTimeout(ctx, locateLimit)
		defer cancel()
		if known, err := fs.router.locate(ctx, id, true); err == nil && !known.entry.Foreign() && !known.entry.Adopting() {
			fs.router.markSuperseded(known.entry)
		}
	}
	return fs.find(id) != v
}

// shards is the set of a volume's shards that one request can reach. It implements
// erasure.Far.
type shards struct {
	remote Remote
	v      *store.Volume
	own    volume.Shards
	key    volume.Key
	keys   []volume.Key  // that settle deletes
	nodes  []holder      // this one first
	whole  []volume.Node // nodes that have files of v, but no shards: SeaweedFS may not have finished
}

// holder is a node with shards.
type holder struct {
	volume.Node
	volume.Shards
	knows bool // that the key is deleted
}

// here returns the shards that can be reached, a bit for each.
func (r *shards) here() (here uint32) {
	for _, h := range r.nodes {
		here |= h.Here
	}
	return here
}

// deleted reports whether any node knows that the key is deleted.
func (r *shards) deleted() bool {
	return slices.ContainsFunc(r.nodes, func(h holder) bool { return h.knows })
}

// settled reports whether the deletion is final: all nodes that may not know of it,
// including those that cannot be reached, have too few shards together to read the file.
func (r *shards) settled() bool {
	known, rest := uint32(0), uint32(0)
	for _, h := range r.nodes {
		if h.knows {
			known |= h.Here
		} else {
			rest |= h.Here
		}
	}
	return !r.own.Enough(r.own.All()&^known | rest)
}

// Has implements erasure.Far.
func (r *shards) Has(shard int) bool { return r.here()&^r.own.Here>>shard&1 != 0 }

// ReadShard implements erasure.Far.
func (r *shards) ReadShard(ctx context.Context, p []byte, shard int, at int64, check bool) error {
	err := volume.ErrUnavailable
	for _, h := range r.nodes[1:] {
		if h.Here>>shard&1 == 0 {
			continue
		}
		ask := CodedAsk{Volume: r.v.ID(), Shards: r.own, Read: &ShardPiece{Shard: shard, At: at, Length: len(p), Check: check}}
		var a CodedAnswer
		if a, err = r.remote.Coded(ctx, h.Node, ask); err == nil && len(a.Data) == len(p) {
			copy(p, a.Data)
			return nil
		}
	}
	return fmt.Errorf("%w: shard %d: %w", volume.ErrUnavailable, shard, err)
}

func (fs *foreignShards) ownShards(v *store.Volume, key volume.Key) *shards {
	return &shards{remote: fs.opts.Remote, v: v, own: v.Shards(), key: key, keys: []volume.Key{key}}
}

// findShards finds out which nodes have shards of v, and which know that key is deleted.
// It stops once there are enough shards for a read, or with all waits for every node that
// answers. If there are too few, a *volume.ElsewhereError names nodes with a .dat.
func (fs *foreignShards) findShards(ctx context.Context, v *store.Volume, key volume.Key, all bool) (*shards, error) {
	r := fs.ownShards(v, key)
	known, _ := fs.router.routes.get(v.ID())
	if !all && len(known.nodes) > 0 {
		if fs.queryHolders(ctx, r, fs.router.otherHolders(known.entry, known.nodes), false); r.own.Enough(r.here()) {
			return r, nil
		}
	}
	known, err := fs.router.locate(ctx, v.ID(), false)
	fs.queryHolders(ctx, r, fs.router.otherHolders(known.entry, known.nodes), all)
	if here := r.here(); !r.own.Enough(here) {
		if len(r.whole) > 0 {
			return nil, &volume.ElsewhereError{Volume: v.ID(), Nodes: r.whole, Behind: true}
		}
		return nil, errors.Join(fmt.Errorf("%w: volume %d is erasure-coded and a read needs %d shards, but only %d of %d are reachable",
			volume.ErrUnavailable, v.ID(), r.own.Data, bits.OnesCount32(here), r.own.Data+r.own.Parity), err)
	}
	return r, nil
}

// queryHolders asks nodes what they have. Unless all is set, it waits only a moment for slow
// nodes once the others have enough shards.
func (fs *foreignShards) queryHolders(ctx context.Context, r *shards, nodes []volume.Node, all bool) {
	row, ok := r.v.Lookup(r.key)
	r.nodes, r.whole = []holder{{volume.Node{ID: fs.opts.Node}, r.own, ok && row.Deleted()}}, nil
	type answer struct {
		node volume.Node
		CodedAnswer
		err error
	}
	ctx, cancel := context.WithTimeout(ctx, holderLimit)
	var work sync.WaitGroup
	defer work.Wait()
	defer cancel()
	answers := make(chan answer, len(nodes))
	for _, n := range nodes {
		work.Go(func() {
			a, err := fs.opts.Remote.Coded(ctx, n, CodedAsk{Volume: r.v.ID(), Shards: r.own, Key: r.key})
			answers <- answer{n, a, err}
		})
	}
	var grace <-chan time.Time
	waiting := slices.Clone(nodes)
	for len(waiting) > 0 {
		if !all && grace == nil && r.own.Enough(r.here()) {
			waiting = slices.DeleteFunc(waiting, func(n volume.Node) bool { return !fs.opts.Peers.Alive(n.ID) })
			grace = time.After(codedGrace)
			continue
		}
		select {
		case <-grace:
			return
		case a := <-answers:
			waiting = slices.DeleteFunc(waiting, func(n volume.Node) bool { return n.ID == a.node.ID })
			if errors.Is(a.err, volume.ErrNoVolume) {
				r.whole = append(r.whole, a.node)
			}
			if a.err != nil {
				fs.log.Debug("request to a holder of shards failed", "volume", r.v.ID(), "node", a.node.ID, "err", a.err)
				continue
			}
			r.nodes = append(r.nodes, holder{a.node, a.Shards, a.Deleted})
		}
	}
}

// get reads a file of a volume in shards. It waits while too few shards can be
// reached, for as long as ctx allows. After errMoved the read has to start over.
func (fs *foreignShards) get(ctx context.Context, v *store.Volume, id volume.FileID, readDeleted bool) (*needle.Needle, error) {
	_, known := v.Lookup(id.Key)
	for wait := holdFirst; ; {
		if fs.isAdopted(ctx, v) {
			return nil, errMoved
		}
		if own := v.Shards(); own.Enough(own.Here) {
			n, err := v.Get(id.Key, id.Cookie, fs.opts.Now(), readDeleted)
			if err != nil && fs.find(id.Volume) != v {
				continue
			}
			return n, err
		}
		r, err := fs.findShards(ctx, v, id.Key, false)
		if !known && !errors.Is(err, volume.ErrNoVolume) {
			return nil, volume.ErrNotFound // the index is whole on every node
		}
		if err == nil && r.deleted() && !readDeleted {
			if err = fs.spreadDeletion(ctx, r); err == nil {
				return nil, volume.ErrNotFound
			}
			err = fmt.Errorf("%w: %v", volume.ErrUnavailable, err) // the file may or may not be deleted, so it is neither served nor reported missing
		} else if err == nil {
			var n *needle.Needle
			if n, err = v.GetFar(ctx, r, id.Key, id.Cookie, fs.opts.Now(), readDeleted); err == nil {
				return n, nil
			}
		}
		if fs.find(id.Volume) != v {
			continue
		}
		if !errors.Is(err, volume.ErrUnavailable) || !fs.router.awaitRetry(ctx, id.Volume, &wait) {
			return nil, err
		}
	}
}

// newest reads a file of a volume in shards. It waits while too few shards can be
// reached.
func (fs *foreignShards) newest(ctx context.Context, v *store.Volume, key volume.Key) (*needle.Needle, error) {
	ctx, cancel := fs.router.limitHold(ctx)
	defer cancel()
	for wait := holdFirst; ; {
		r, err := fs.findShards(ctx, v, key, false)
		switch {
		case errors.Is(err, volume.ErrUnavailable) && fs.router.awaitRetry(ctx, v.ID(), &wait):
			continue
		case err != nil:
			return nil, err
		case r.deleted():
			return nil, volume.ErrNotFound
		}
		return v.ReadFar(ctx, r, key)
	}
}

// spreadDeletion spreads the deletion of one or more files to so many holders that nobody can read
// them any more. volume.ErrOutcomeUnknown means that some know of it now, but too few.
// After any other error nothing has changed.
func (fs *foreignShards) spreadDeletion(ctx context.Context, r *shards) error {
	if r.settled() {
		return nil
	}
	id := r.v.ID()
	if r.own.Enough(r.own.All() &^ r.here()) {
		return fmt.Errorf("%w: volume %d: too few nodes with shards are reachable to record a deletion", volume.ErrUnavailable, id)
	}
	if err := fs.recordDeleted(r.v, r.keys...); err == nil {
		r.nodes[0].knows = true
	} else if !r.deleted() {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, holderLimit)
	defer cancel()
	errs := make([]error, len(r.nodes))
	var work sync.WaitGroup
	for i, h := range r.nodes[1:] {
		work.Go(func() {
			_, err := fs.opts.Remote.Coded(ctx, h.Node, CodedAsk{Volume: id, Shards: r.own, Delete: r.keys})
			r.nodes[i+1].knows, errs[i] = err == nil, err
		})
	}
	work.Wait()
	if !r.settled() {
		return fmt.Errorf("%w: volume %d: too few nodes with shards recorded the deletion: %v", volume.ErrOutcomeUnknown, id, errors.Join(errs...))
	}
	return nil
}

// codedAtOnce is how many files of one volume are deleted in parallel.
const codedAtOnce = 64

// deleteMany deletes files of a volume in shards. With volume.DeleteAny, which
// ignores cookies, each holder gets one question and one deletion for all files together.
func (fs *foreignShards) deleteMany(ctx context.Context, v *store.Volume, d volume.Deletions) ([]volume.Deleted, error) {
	out := make([]volume.Deleted, len(d.Files))
	if d.Rule == volume.DeleteAny {
		return out, fs.deleteByKey(ctx, v, d.Files, out)
	}
	var g errgroup.Group
	g.SetLimit(codedAtOnce)
	for i, f := range d.Files {
		g.Go(func() error {
			out[i].Size, out[i].Err = fs.deleteOne(ctx, v, f, d.Rule)
			return nil
		})
	}
	_ = g.Wait() // each file has its own outcome
	return out, nil
}

// deleteOne deletes a file of a volume in shards, and returns the size of the record's
// body. A holder that is away learns of it once it is back; see equalize.
func (fs *foreignShards) deleteOne(ctx context.Context, v *store.Volume, f volume.Deletion, rule volume.DeleteRule) (size int64, err error) {
	id := volume.FileID{Volume: v.ID(), Key: f.Key, Cookie: f.Cookie}
	ctx, cancel := fs.router.limitHold(ctx)
	defer cancel()
	began := false
	for wait := holdFirst; ; {
		if fs.isAdopted(ctx, v) {
			if began {
				return 0, fmt.Errorf("%w: delete %s: %v", volume.ErrOutcomeUnknown, id, errMoved)
			}
			return 0, errMoved
		}
		r, err := fs.findShards(ctx, v, id.Key, true)
		if errors.Is(err, volume.ErrNoVolume) {
			err = fs.noShardsError(v)
		}
		if err == nil && !r.deleted() {
			if size, err = v.CodedOwns(ctx, r, f, rule); err != nil && !errors.Is(err, volume.ErrUnavailable) {
				return 0, err
			}
		}
		if err == nil {
			gone := r.deleted() && !began
			if err = fs.spreadDeletion(ctx, r); err == nil && gone {
				return 0, fmt.Errorf("%w: file %s", volume.ErrNotFound, id)
			}
			if err == nil {
				return size, nil
			}
			began = began || !gone && errors.Is(err, volume.ErrOutcomeUnknown)
		}
		if !errors.Is(err, volume.ErrUnavailable) && !errors.Is(err, volume.ErrOutcomeUnknown) {
			return 0, err
		}
		if !fs.router.awaitRetry(ctx, id.Volume, &wait) {
			if began {
				err = fmt.Errorf("%w: delete %s: %v", volume.ErrOutcomeUnknown, id, err)
			}
			return 0, err
		}
	}
}

// deleteByKey goes by the index on this node. That may lack deletions that other nodes
// know of; then those files are deleted again.
func (fs *foreignShards) deleteByKey(ctx context.Context, v *store.Volume, files []volume.Deletion, out []volume.Deleted) error {
	keys := make([]volume.Key, 0, len(files))
	for i, f := range files {
		out[i].Size, out[i].Err = v.CodedOwns(ctx, nil, f, volume.DeleteAny)
		if errors.Is(out[i].Err, volume.ErrReadOnly) {
			return out[i].Err
		}
		keys = append(keys, f.Key) // a file that is deleted here may not be elsewhere
	}
	ctx, cancel := fs.router.limitHold(ctx)
	defer cancel()
	began := false
	for wait := holdFirst; ; {
		if fs.isAdopted(ctx, v) {
			if began {
				return fmt.Errorf("%w: delete from volume %d: %v", volume.ErrOutcomeUnknown, v.ID(), errMoved)
			}
			return errMoved
		}
		r, err := fs.findShards(ctx, v, 0, true)
		if errors.Is(err, volume.ErrNoVolume) {
			err = fs.noShardsError(v)
		}
		if err == nil {
			r.keys = keys
			for i := range r.nodes {
				r.nodes[i].knows = false
			}
			err = fs.spreadDeletion(ctx, r)
		}
		began = began || errors.Is(err, volume.ErrOutcomeUnknown)
		if !errors.Is(err, volume.ErrUnavailable) && !errors.Is(err, volume.ErrOutcomeUnknown) {
			return err
		}
		if !fs.router.awaitRetry(ctx, v.ID(), &wait) {
			if began {
				err = fmt.Errorf("%w: delete from volume %d: %v", volume.ErrOutcomeUnknown, v.ID(), err)
			}
			return err
		}
	}
}

// noShardsError returns the error for a deletion from v when other nodes have its files, but
// no shards. Either the shards were not distributed yet, or the volume is about to be the
// cluster's own.
func (fs *foreignShards) noShardsError(v *store.Volume) error {
	if known, _ := fs.router.routes.get(v.ID()); v.Held() || known.entry.Adopted() {
		return fmt.Errorf("%w: volume %d is being adopted", volume.ErrUnavailable, v.ID())
	}
	return errForeign(v.ID())
}

// run copies deletions from volumes in shards to this node, which may have been
// away. Reads here do not need them, but SeaweedFS does, if it gets the disks back.
func (fs *foreignShards) run(ctx context.Context) {
	for wait := codedFirst; ; wait = min(2*wait, codedLast) {
		select {
		case <-ctx.Done():
			return
		case <-time.After(wait):
		}
		for _, v := range fs.opts.Store.Volumes() {
			if fs.find(v.ID()) == v && !v.Held() && ctx.Err() == nil && !fs.syncDeletions(ctx, v) {
				wait = codedFirst
				break
			}
		}
	}
}

// syncDeletions learns the deletions that other holders of v know. It reports false if no
// master could say who the holders are.
func (fs *foreignShards) syncDeletions(ctx context.Context, v *store.Volume) bool {
	r := fs.ownShards(v, 0)
	known, err := fs.router.locate(ctx, v.ID(), false)
	fs.queryHolders(ctx, r, fs.router.otherHolders(known.entry, known.nodes), true) // the holders known from before will do
	for _, h := range r.nodes[1:] {
		if err := fs.fetchDeletions(ctx, r, h); err != nil {
			fs.log.Warn("cannot fetch the deletions of a volume in shards from another node yet", "volume", v.ID(), "node", h.ID, "err", err)
		}
	}
	if r.own.Enough(r.here()) && !r.own.Decodes {
		if err := v.LearnSuper(ctx, r); err != nil {
			fs.log.Warn("cannot read the super block of a volume in shards yet", "volume", v.ID(), "err", err)
		}
		fs.volumes.markChanged(v.ID())
	}
	return err == nil || errors.Is(err, volume.ErrNoVolume)
}

// fetchDeletions records here the deletions that a holder knows.
func (fs *foreignShards) fetchDeletions(ctx context.Context, r *shards, h holder) error {
	for from := 0; h.Deleted != r.v.Shards().Deleted; {
		a, err := fs.opts.Remote.Coded(ctx, h.Node, CodedAsk{Volume: r.v.ID(), Shards: r.own, List: true, From: from})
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
