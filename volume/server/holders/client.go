package holders

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"weedd/volume"
	"weedd/volume/base/progress"
	"weedd/volume/store"
	"weedd/volume/store/foreign"
)

// RequestTimeout is the time for one short request to another holder.
const RequestTimeout = time.Second

// Client reads from the other copies of a volume: their progress, their records and
// their shards.
type Client struct {
	*env
	router *Router
	local  LocalHolder
	slow   sync.Map // its keys are the ids of the nodes that took too long to return a piece of a shard

	shardReads *progress.Yardstick // of the pieces that have arrived
}

// Yardstick says how long other nodes have lately taken for a piece of a shard.
func (hc *Client) Yardstick() *progress.Yardstick { return hc.shardReads }

// NewClient returns a Client that finds the other nodes with rt.
func NewClient(rt *Router, local LocalHolder) *Client {
	return &Client{env: rt.env, router: rt, local: local, shardReads: rt.opts.OwnDisks.ForOthers()}
}

// LocalHolder answers for a holder on this node, as during a move between directories.
type LocalHolder interface {
	VerifyHere(ctx context.Context, req VerifyRequest) (Verification, error)
	ShardsHere(req ShardRequest) (ShardResponse, error)
}

// Verify asks the copy h how far it has got, and for the checksum of its bytes below at.
func (hc *Client) Verify(ctx context.Context, id volume.ID, h volume.Holder, at int64) (Verification, error) {
	return hc.VerifyAt(ctx, h.Node, VerifyRequest{Volume: id, Copy: h.Copy, At: at})
}

// VerifyAt sends req to a node, which may be this one.
func (hc *Client) VerifyAt(ctx context.Context, node volume.NodeID, req VerifyRequest) (Verification, error) {
	if node == hc.opts.Node {
		return hc.local.VerifyHere(ctx, req)
	}
	n, err := hc.router.FindNode(ctx, req.Volume, node)
	if err != nil {
		return Verification{}, err
	}
	return hc.opts.Remote.Verify(ctx, n, req)
}

// Survey lists the records of the copy src; see server.Server.SurveyHere.
func (hc *Client) Survey(ctx context.Context, id volume.ID, src volume.Source) ([]foreign.SurveyRow, error) {
	n, err := hc.router.FindNode(ctx, id, src.Node)
	if err != nil {
		return nil, err
	}
	return hc.opts.Remote.Survey(ctx, n, id, src.Print)
}

// MergeSurveys lists the records of the other foreign copies, and merges these lists with own, that of the copy
// here; see foreign.Merge. In the picks, source 0 is own and source i is others[i-1].
func (hc *Client) MergeSurveys(ctx context.Context, id volume.ID, own *foreign.Survey, others []volume.Source) (picks []foreign.Pick, doubtful []volume.Key, err error) {
	surveys := [][]foreign.SurveyRow{own.Rows}
	for _, src := range others {
		rows, err := hc.Survey(ctx, id, src)
		if err != nil {
			return nil, nil, err
		}
		surveys = append(surveys, rows)
	}
	return foreign.Merge(surveys...)
}

// ForeignRecord reads a record of the foreign copy src; see server.Server.RecordHere.
func (hc *Client) ForeignRecord(ctx context.Context, id volume.ID, src volume.Source, row foreign.SurveyRow) ([]byte, error) {
	n, err := hc.router.FindNode(ctx, id, src.Node)
	if err != nil {
		return nil, err
	}
	return hc.opts.Remote.Record(ctx, n, id, src.Print, row)
}

// FetchRecord reads a record from another copy of e, to repair the copy here. The copies in sync are asked
// first. Unless the volume has forked or is in shards, joining copies follow: one that was down may have the only
// good bytes, and cannot join without the repair.
//
// The error is volume.ErrCorrupt if every copy that has the record found it damaged. It is store.ErrOthersDown
// if the rest are on nodes that are down, and otherwise volume.ErrUnavailable.
func (hc *Client) FetchRecord(ctx context.Context, e volume.Entry, generation uint32, offset, length int64) ([]byte, error) {
	var errs []error
	errKind, holders := store.ErrOthersDown, e.InSync
	if e.Fork == nil && e.Coding == nil {
		holders = slices.Concat(holders, e.Joining)
	}
	for i, h := range holders {
		if h.Node == hc.opts.Node {
			continue
		}
		record, err := hc.FetchFrom(ctx, e.Volume, h.Node, RecordRef{Copy: h.Copy, Generation: generation, Offset: offset, Length: length})
		if err == nil {
			return record, nil
		}
		if isJoining := i >= len(e.InSync); isJoining && volume.IsAny(err, volume.ErrStale, volume.ErrNoVolume) {
			continue // it has not received the record yet, so its answer says nothing about damage
		}
		if !errors.Is(err, volume.ErrCorrupt) && hc.opts.Peers.Alive(h.Node) {
			errKind = volume.ErrUnavailable // a live node has failed to answer, and may still have good bytes
		}
		errs = append(errs, fmt.Errorf("node %s: %w", h.Node, err))
	}
	if slices.ContainsFunc(errs, func(err error) bool { return !errors.Is(err, volume.ErrCorrupt) }) {
		return nil, fmt.Errorf("%w: volume %d: cannot fetch the record at offset %d from any other copy: %v", errKind, e.Volume, offset, errors.Join(errs...))
	}
	return nil, &volume.CorruptError{Volume: e.Volume, Offset: offset, Reason: fmt.Sprintf("no other copy has an intact record (%d asked)", len(errs))}
}

// FetchFrom reads a record from one copy; see server.Server.FetchHere.
func (hc *Client) FetchFrom(ctx context.Context, id volume.ID, node volume.NodeID, ref RecordRef) ([]byte, error) {
	n, err := hc.router.FindNode(ctx, id, node)
	if err != nil {
		return nil, err
	}
	return hc.opts.Remote.Fetch(ctx, n, id, ref)
}
