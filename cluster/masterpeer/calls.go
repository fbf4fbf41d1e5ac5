package masterpeer

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"google.golang.org/grpc"

	"weedd/cluster"
	"weedd/cluster/catalog"
	"weedd/cluster/history"
	"weedd/cluster/placement"
	"weedd/cluster/ring"
	"weedd/volume"
	"weedd/volume/base/peercall"
)

// SendRequest sends a copy's request to the leader. It returns the current entry, also with errors such
// as volume.ErrStale. The entry is zero if no leader answered.
func (c *Client) SendRequest(ctx context.Context, req volume.Request) (volume.Entry, error) {
	var e volume.Entry
	err := c.callLeader(ctx, attemptTimeout, retryAlways, func(ctx context.Context, conn grpc.ClientConnInterface) error {
		resp, err := methodAsk.Call(ctx, conn, req)
		if err != nil {
			return err
		}
		e = resp.Entry
		if resp.Text != "" {
			return &leaderError{volume.FromCode(resp.Code, resp.Text)}
		}
		return nil
	})
	return e, describe(err, "ask the leader (%s) about volume %d", req.Kind, req.Volume)
}

// ReserveKeys reserves a block of count keys. If the response is lost, so is the block.
func (c *Client) ReserveKeys(ctx context.Context, count uint64) (catalog.Block, error) {
	block, err := askLeader(ctx, c, attemptTimeout, retryAlways, methodKeys, keysRequest{count})
	return block, describe(err, "reserve %d keys", count)
}

// Grow makes volumes and returns once they are open. With a Count and no Token it is not repeated
// if the outcome is unknown.
func (c *Client) Grow(ctx context.Context, req placement.GrowRequest) ([]*volume.Entry, error) {
	again := func(err error) bool { return retryAlways(err) && !errors.Is(err, volume.ErrRoomComing) } // that is the leader's answer
	if req.Count > 0 && req.Token == 0 {
		again = retryIfNotSent
	}
	resp, err := askLeader(ctx, c, noTimeout, again, methodGrow, req)
	if resp.Refusal != "" {
		err = volume.FromCode(volume.Code(volume.ErrUnavailable), resp.Refusal)
	}
	return resp.Entries, describe(err, "grow volumes")
}

// DeleteCollection deletes all volumes of a collection, and returns the nodes that may not know
// yet. If a leader dies or freezes during the call, the next one is asked. It is no error then if
// that one finds nothing left.
func (c *Client) DeleteCollection(ctx context.Context, name string) (away []string, err error) {
	mayHaveDeleted := false // a leader was asked and did not answer
	again := func(err error) bool {
		if !retryAlways(err) {
			return false
		}
		if !retryIfNotSent(err) {
			mayHaveDeleted = true
		}
		return true
	}
	resp, err := askLeader(ctx, c, noTimeout, again, methodDeleteCollection, collection{Name: name})
	if mayHaveDeleted && errors.Is(err, volume.ErrNotFound) {
		return nil, nil
	}
	return resp.Away, describe(err, "delete collection %q", name)
}

// Compact has volumes compacted, and returns when that is done. It is not repeated if the outcome
// is unknown.
func (c *Client) Compact(ctx context.Context, what cluster.Compact) error {
	_, err := askLeader(ctx, c, noTimeout, retryIfNotSent, methodCompact, what)
	return describe(err, "compact volumes")
}

// Operate has the leader do what an operator asks. All operations are idempotent.
func (c *Client) Operate(ctx context.Context, op cluster.Operation) (cluster.Outcome, error) {
	return askLeader(ctx, c, attemptTimeout, retryAlways, methodOperate, op)
}

// Memo reads or changes the leader's memory. All requests are idempotent.
func (c *Client) Memo(ctx context.Context, req cluster.MemoryRequest) (cluster.MemoryResponse, error) {
	resp, err := askLeader(ctx, c, attemptTimeout, retryAlways, methodMemo, req)
	if errors.Is(err, peercall.ErrUnknownCall) {
		return resp, fmt.Errorf("%w: the leader runs an older version: upgrade all masters", volume.ErrUnavailable)
	}
	return resp, err
}

// Entry asks the leader for the entry of a volume. volume.ErrNoVolume means that there is no such
// volume, volume.ErrUnavailable that no leader answered.
func (c *Client) Entry(ctx context.Context, id volume.ID) (volume.Entry, error) {
	e, err := askLeader(ctx, c, attemptTimeout, retryAlways, methodEntry, locateRequest{id})
	return e, describe(err, "ask the leader for volume %d", id)
}

// Clients asks the leader for the connected clients of a type and group.
func (c *Client) Clients(ctx context.Context, kind, group string) ([]ring.Client, error) {
	resp, err := askLeader(ctx, c, attemptTimeout, retryAlways, methodClients, clientsRequest{kind, group})
	return resp.Clients, describe(err, "ask the leader who is connected")
}

// AddToTally tells the leader how many bytes this master has sent to each node, and returns the sums of all masters.
func (c *Client) AddToTally(ctx context.Context, counts map[volume.NodeID]int64) (map[volume.NodeID]int64, error) {
	return askLeader(ctx, c, attemptTimeout, retryIfNotSent, methodTally, counts)
}

// Pace asks the leader how fast this master may take uploads. A leader before 0.7.0 does not know the call.
func (c *Client) Pace(ctx context.Context, req cluster.PaceRequest) (cluster.Pace, error) {
	return askLeader(ctx, c, attemptTimeout, retryAlways, methodPace, req)
}

// Decided asks the leader for its newest decision. That one includes everything decided up to ago
// before now. Both results are 0 if the leader's build does not support the call.
func (c *Client) Decided(ctx context.Context) (decided uint64, ago time.Duration, err error) {
	resp, err := askLeader(ctx, c, whoLeadsTimeout, retryAlways, methodDecided, empty{})
	if errors.Is(err, peercall.ErrUnknownCall) {
		return 0, 0, nil
	}
	return resp.Decided, resp.Ago, err
}

// AwaitDecision returns nil once a master has applied the decision with that number. It returns nil at once
// if the master's build does not support the call.
func (c *Client) AwaitDecision(ctx context.Context, m cluster.Node, decided uint64) error {
	_, err := askMaster(ctx, c, leaderInfoOf(m), noTimeout, methodKnow, decision{Decided: decided})
	if err != nil && !errors.Is(err, peercall.ErrUnknownCall) {
		return fmt.Errorf("ask master %s for decision %d: %w", m.ID, decided, err)
	}
	return nil
}

// HoldRing tells a master what the leader holds, and returns what that master holds now.
func (c *Client) HoldRing(ctx context.Context, m cluster.Node, held ring.Held) (ring.Held, error) {
	reply, err := askMaster(ctx, c, leaderInfoOf(m), noTimeout, methodHoldRing, held)
	return reply, describe(err, "send the lock rings to master %s", m.ID)
}

// Notes asks another master for its notes about events in the cluster. The error is
// peercall.ErrUnknownCall if its build has none.
func (c *Client) Notes(ctx context.Context, m cluster.Node, req cluster.NotesRequest) (cluster.Notes, error) {
	notes, err := askMaster(ctx, c, leaderInfoOf(m), attemptTimeout, methodNotes, req)
	return notes, describe(err, "ask master %s for its events", m.ID)
}

// History asks another master for its hourly figures. The error is peercall.ErrUnknownCall if its build has none.
func (c *Client) History(ctx context.Context, m cluster.Node) (history.Points, error) {
	points, err := askMaster(ctx, c, leaderInfoOf(m), attemptTimeout, methodHistory, empty{})
	return points, describe(err, "ask master %s for its history", m.ID)
}

// Promise asks one master for its promise to a genesis proposal.
func (c *Client) Promise(ctx context.Context, m cluster.Node, proposal json.RawMessage) error {
	_, err := askMaster(ctx, c, leaderInfoOf(m), attemptTimeout, methodPromise, promiseRequest{proposal})
	return describe(err, "ask master %s for its promise", m.ID)
}

func (c *Client) whoLeads(ctx context.Context, m LeaderInfo) (LeaderInfo, error) {
	info, err := askMaster(ctx, c, m, whoLeadsTimeout, methodWhoLeads, empty{})
	return info, describe(err, "ask master %s who leads", m.ID)
}

// describe puts what was attempted before the text of err. It returns nil if err is nil.
func describe(err error, format string, args ...any) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s: %w", fmt.Sprintf(format, args...), err)
}
