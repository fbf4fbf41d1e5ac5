package masterrole

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"weedd/cluster"
	"weedd/cluster/consensus"
	"weedd/cluster/history"
	"weedd/cluster/leader"
	"weedd/cluster/master"
	"weedd/cluster/masterhttp"
	"weedd/cluster/masterpeer"
	"weedd/cluster/placement"
	"weedd/cluster/ring"
	"weedd/volume"
)

// service implements masterpeer.Service: it answers the calls of other nodes to this master.
// Most calls for the leader go straight to leader.Leader. Those below also record what an
// operator asked for, or are answered by another part of the master.
type service struct {
	*leader.Leader
	m *Role
}

func (s service) Grow(ctx context.Context, req placement.GrowRequest) ([]*volume.Entry, error) {
	es, err := s.Leader.Grow(ctx, req)
	if err == nil {
		s.m.logRequest(ctx, fmt.Sprintf("%s %s open", volume.Count(len(es), "new volume"), volume.Agree(len(es), "is", "are")))
	}
	return es, err
}

func (s service) Compact(ctx context.Context, what cluster.Compact) error {
	if s.m.group.Leading() {
		s.m.logRequest(ctx, compactText(what))
	}
	return s.Leader.Compact(ctx, what)
}

func (s service) Operate(ctx context.Context, op cluster.Operation) (cluster.Outcome, error) {
	if op.BackedUp != nil {
		return cluster.Outcome{}, s.m.recordBackup(ctx, *op.BackedUp)
	}
	if op.BackupProof != nil {
		return cluster.Outcome{}, s.m.recordProof(ctx, *op.BackupProof)
	}
	out, err := s.Leader.Operate(ctx, op)
	if err == nil {
		s.m.logRequest(ctx, operationText(op))
	}
	return out, err
}

func (s service) Memo(ctx context.Context, memo cluster.MemoryRequest) (cluster.MemoryResponse, error) {
	out, err := s.Leader.Memo(ctx, memo)
	if err == nil && memo.Vacuum != nil && !memo.Vacuum.ByPlugin {
		s.m.logRequest(ctx, vacuumText(*memo.Vacuum))
	}
	return out, err
}

func (s service) Clients(ctx context.Context, kind, group string) ([]ring.Client, error) {
	if !s.m.group.Leading() {
		return nil, volume.ErrNotLeader
	}
	return s.m.ring.Clients(ctx, kind, group)
}

func (s service) AddToTally(_ context.Context, counts master.Tally) (master.Tally, error) {
	if !s.m.group.Leading() {
		return nil, volume.ErrNotLeader
	}
	return s.m.master.AddToTally(counts), nil
}

// Locate answers from this master's catalog, which may be outdated.
func (s service) Locate(ctx context.Context, id volume.ID) (volume.Entry, []volume.Node, error) {
	e, nodes, ok := s.m.master.Locate(ctx, id)
	if !ok {
		return volume.Entry{}, nil, fmt.Errorf("%w: volume id %d not found", volume.ErrNoVolume, id)
	}
	return e, nodes, nil
}

func (s service) Claim(ctx context.Context, key, fingerprint string) (c masterpeer.Claim, end func(response []byte), err error) {
	c.Response, end, err = s.m.api.Claim(ctx, key, fingerprint)
	if errors.Is(err, masterhttp.ErrKeyReused) {
		return masterpeer.Claim{Reused: true}, nil, nil
	}
	return c, end, err
}

func (s service) AwaitDecision(ctx context.Context, decided uint64) error {
	return s.m.group.AwaitApplied(ctx, decided)
}

func (s service) HoldRing(_ context.Context, held ring.Held) (ring.Held, error) {
	return s.m.ring.Hold(held), nil
}

func (s service) Notes(_ context.Context, req cluster.NotesRequest) (cluster.Notes, error) {
	s.m.backup.raise(cluster.BackedUp{Began: req.LastBackup, Place: req.BackupPlace, Keys: req.BackupKeys, LatestFormat: req.BackupFormat})
	s.m.backup.raiseProof(req.BackupProof)
	return s.m.events.NotesSince(req), nil
}

func (s service) History() history.Points { return s.m.history.recent() }

func (s service) WhoLeads() masterpeer.LeaderInfo { return s.m.LeaderHint() }

func (s service) Promise(_ context.Context, proposal json.RawMessage) error {
	var p consensus.Proposal
	if err := json.Unmarshal(proposal, &p); err != nil {
		return fmt.Errorf("%w: proposal: %w", volume.ErrBadRequest, err)
	}
	if genesis := s.m.genesis.Load(); genesis != nil {
		return genesis.Promise(p)
	}
	return fmt.Errorf("%w: this master has no raft state", volume.ErrUnavailable)
}
