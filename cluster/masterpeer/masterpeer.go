// Package masterpeer carries the masters' internal calls: those that any node makes to the leader,
// and those that any master answers. On the server side, Register adds a Service to a gRPC server.
// On the other side, a Client finds the leader and calls it.
//
// The package depends neither on the leader nor on raft; daemon connects them. Messages are plain
// structs (package peercall). Errors keep their identity: errors.Is works for the sentinels of
// package volume, and errors.As for *cluster.NotLeaderError.
package masterpeer

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"weedd/cluster"
	"weedd/cluster/catalog"
	"weedd/cluster/history"
	"weedd/cluster/placement"
	"weedd/cluster/ring"
	"weedd/volume"
	"weedd/volume/base/peercall"
)

// service is the name of the masters' gRPC service.
const service = "weedd.Cluster"

const (
	methodAsk              peercall.Method[volume.Request, entryResponse]                 = service + "/Ask"
	methodKeys             peercall.Method[keysRequest, catalog.Block]                    = service + "/Keys"
	methodGrow             peercall.Method[placement.GrowRequest, growResponse]           = service + "/Grow"
	methodDeleteCollection peercall.Method[collection, collection]                        = service + "/DeleteCollection"
	methodEntry            peercall.Method[locateRequest, volume.Entry]                   = service + "/Entry"
	methodCompact          peercall.Method[cluster.Compact, empty]                        = service + "/Compact"
	methodOperate          peercall.Method[cluster.Operation, cluster.Outcome]            = service + "/Operate"
	methodMemo             peercall.Method[cluster.MemoryRequest, cluster.MemoryResponse] = service + "/Memo"
	methodTally            peercall.Method[tally, tally]                                  = service + "/Tally"
	methodPace             peercall.Method[cluster.PaceRequest, cluster.Pace]             = service + "/Pace"
	methodLocate           peercall.Method[locateRequest, locateResponse]                 = service + "/Locate"
	methodDecided          peercall.Method[empty, decision]                               = service + "/Decided"
	methodKnow             peercall.Method[decision, empty]                               = service + "/Know"
	methodClients          peercall.Method[clientsRequest, clientsResponse]               = service + "/Clients"
	methodHoldRing         peercall.Method[ring.Held, ring.Held]                          = service + "/HoldRing"
	methodNotes            peercall.Method[cluster.NotesRequest, cluster.Notes]           = service + "/Notes"
	methodHistory          peercall.Method[empty, history.Points]                         = service + "/History"
	methodWhoLeads         peercall.Method[empty, LeaderInfo]                             = service + "/WhoLeads"
	methodPromise          peercall.Method[promiseRequest, empty]                         = service + "/Promise"

	streamBeat       peercall.Stream[volume.Report, leaderMessage] = service + "/Beat"
	streamPackedBeat peercall.Stream[packedReport, packedOrders]   = service + "/PackedBeat"
	streamClaim      peercall.Stream[claimRequest, claimResponse]  = service + "/Claim"
	streamView       peercall.Stream[viewRequest, piece]           = service + "/View"
)

// Service is what a master answers. Only the leader answers the methods before Locate. Any other
// master returns an error that matches volume.ErrNotLeader, and this package fills in who leads,
// from WhoLeads.
type Service interface {
	// HandleRequest returns the current entry, even with an error.
	HandleRequest(ctx context.Context, ask volume.Request) (volume.Entry, error)
	ReserveKeys(ctx context.Context, count uint64) (catalog.Block, error)
	Grow(ctx context.Context, req placement.GrowRequest) ([]*volume.Entry, error)
	DeleteCollection(ctx context.Context, name string) (away []string, err error)
	// Compact returns when all volumes named have been compacted, or tried.
	Compact(ctx context.Context, what cluster.Compact) error
	// Operate does what an operator asks.
	Operate(ctx context.Context, op cluster.Operation) (cluster.Outcome, error)
	// Memo reads or changes the memory of the leader.
	Memo(ctx context.Context, m cluster.MemoryRequest) (cluster.MemoryResponse, error)
	// ServeHeartbeat serves one heartbeat stream. recv fails once ServeHeartbeat has returned.
	ServeHeartbeat(ctx context.Context, recv func() (volume.Report, error), send func(volume.Orders) error) error
	View() (cluster.View, error)
	// Summary is View with the totals of all volumes, and a list of those that q selects.
	Summary(q cluster.ViewQuery) (cluster.View, error)
	// Outline is View without volumes, work and problems.
	Outline() (cluster.View, error)
	// Entry returns the leader's entry of a volume; volume.ErrNoVolume if there is none.
	Entry(ctx context.Context, id volume.ID) (volume.Entry, error)
	// Clients lists the connected clients of a type and group.
	Clients(ctx context.Context, kind, group string) ([]ring.Client, error)
	// AddToTally adds to the bytes that each node has lately got, and returns the sums.
	AddToTally(ctx context.Context, counts map[volume.NodeID]int64) (map[volume.NodeID]int64, error)
	// Pace returns how fast the master that asks may take uploads.
	Pace(ctx context.Context, req cluster.PaceRequest) (cluster.Pace, error)

	// Decided returns a decision that includes everything decided up to ago before now.
	Decided(ctx context.Context) (decided uint64, ago time.Duration, err error)

	// Locate answers from the catalog of this master, whoever leads.
	Locate(ctx context.Context, id volume.ID) (volume.Entry, []volume.Node, error)
	// Claim looks an idempotency key up in the memory of this master. If the claim has no
	// response and is not refused, end is called with the response to the upload, or nil if it
	// failed, at the latest when ctx ends.
	Claim(ctx context.Context, key, print string) (c Claim, end func(answer []byte), err error)
	// AwaitDecision returns nil once the decision with that number is applied at this master.
	AwaitDecision(ctx context.Context, decided uint64) error
	// HoldRing takes what a leader tells this master, and returns what the master holds now.
	HoldRing(ctx context.Context, told ring.Held) (ring.Held, error)
	// Notes returns what this master has noted about events in the cluster.
	Notes(ctx context.Context, ask cluster.NotesRequest) (cluster.Notes, error)
	// History returns the hourly figures that this master has.
	History() history.Points
	// WhoLeads returns the leader as this master knows it; the zero value for none.
	WhoLeads() LeaderInfo
	// Promise answers a genesis proposal (rule R2). This package does not read the proposal.
	Promise(ctx context.Context, proposal json.RawMessage) error
}

// LeaderInfo names a master, usually the leader, and its address.
type LeaderInfo struct {
	ID       volume.NodeID `json:"id,omitempty"`
	Internal string        `json:"internal,omitempty"`
}

func leaderInfoOf(n cluster.Node) LeaderInfo { return LeaderInfo{n.ID, n.Internal} }

// Claim is what a master remembers of an upload with an idempotency key.
type Claim struct {
	Response json.RawMessage `json:"answer,omitempty"` // of the first upload with the key; empty if there was none
	Reused   bool            `json:"reused,omitempty"` // the first was another upload
}

// Messages that are not types of other packages.
type (
	entryResponse struct {
		Entry volume.Entry `json:"entry"`
		Code  string       `json:"code,omitempty"` // of the error that comes with the entry
		Text  string       `json:"text,omitempty"`
	}
	keysRequest struct {
		Count uint64 `json:"count"`
	}
	growResponse struct {
		Entries []*volume.Entry `json:"entries"`
		Refusal string          `json:"refusal,omitempty"` // text of a volume.ErrUnavailable that the leader itself returned, so the call is not repeated
	}
	collection struct {
		Name string   `json:"name,omitempty"`
		Away []string `json:"away,omitempty"` // nodes that may not know of the deletion yet
	}
	locateRequest struct {
		Volume volume.ID `json:"volume"`
	}
	locateResponse struct {
		Entry volume.Entry  `json:"entry"`
		Nodes []volume.Node `json:"nodes"`
	}
	// claimRequest is first the request, then the outcome of the upload.
	claimRequest struct {
		Key         string          `json:"key,omitempty"`
		Fingerprint string          `json:"print,omitempty"`
		Response    json.RawMessage `json:"answer,omitempty"` // of the upload; empty if it failed
	}
	// claimResponse is a sign of life, or the claim.
	claimResponse struct {
		Claim *Claim `json:"claim,omitempty"`
	}
	clientsRequest struct {
		Type  string `json:"type"`
		Group string `json:"group,omitempty"`
	}
	clientsResponse struct {
		Clients []ring.Client `json:"clients"`
	}
	decision struct {
		Decided uint64        `json:"decided"`
		Ago     time.Duration `json:"ago,omitempty"`
	}
	promiseRequest struct {
		Proposal json.RawMessage `json:"proposal"`
	}
	tally = map[volume.NodeID]int64
	empty struct{}
	// leaderMessage is one message of the leader on a heartbeat stream. Without orders it is
	// only a sign of life.
	leaderMessage struct {
		Orders *volume.Orders `json:"orders,omitempty"`
	}
	// piece is a part of a response too large for one message: a byte, which is 1 if more pieces
	// follow, and the data.
	piece struct {
		data []byte
		more bool
	}
)

// pieceSize is so small that each piece arrives within attemptTimeout on a slow link, too.
const pieceSize = 32 << 10

// Frame implements peercall.Framed.
func (p *piece) Frame() (header, payload []byte) {
	if p.more {
		return []byte{1}, p.data
	}
	return []byte{0}, p.data
}

// Unframe implements peercall.Framed.
func (p *piece) Unframe(b []byte) error {
	if len(b) == 0 || b[0] > 1 {
		return fmt.Errorf("%w: a piece of a response lacks a valid first byte", volume.ErrBadRequest)
	}
	p.data, p.more = b[1:], b[0] == 1
	return nil
}

// entriesPerMessage and copiesPerMessage keep messages below the frame limit.
const (
	entriesPerMessage = 500
	copiesPerMessage  = 500
)

// sendOrders sends orders in parts. Nothing follows from what a message leaves out, so each part
// can be handled like a whole message.
func sendOrders(send func(*leaderMessage) error, o volume.Orders) error {
	if !o.Full && len(o.Entries) == 0 && len(o.Drop) == 0 && len(o.Compact) == 0 && len(o.Yield) == 0 && o.Drain == nil && len(o.Unmark) == 0 && o.Decided == 0 {
		return send(&leaderMessage{}) // only a sign of life
	}
	for first := true; first || len(o.Entries) > 0 || len(o.Drop) > 0; first = false {
		part := o
		part.Full = o.Full && first
		part.Entries = o.Entries[:min(entriesPerMessage, len(o.Entries))]
		part.Drop = o.Drop[:min(entriesPerMessage, len(o.Drop))]
		o.Entries, o.Drop = o.Entries[len(part.Entries):], o.Drop[len(part.Drop):]
		if len(o.Entries) > 0 || len(o.Drop) > 0 {
			part.Decided = 0 // only the last part completes the orders up to Decided
		}
		if err := send(&leaderMessage{&part}); err != nil {
			return err
		}
		o.Compact, o.Yield, o.Drain, o.Unmark = nil, nil, nil, nil // a few, all in the first part
	}
	return nil
}

// sendReport sends a report in parts of at most copiesPerMessage copies. Only the first part has the
// other fields of the report, such as Full.
func sendReport(send func(*volume.Report) error, r volume.Report) error {
	for first := true; first || len(r.Copies) > 0; first = false {
		part := volume.Report{Node: r.Node, Run: r.Run}
		if first {
			part = r
		}
		part.Copies = r.Copies[:min(copiesPerMessage, len(r.Copies))]
		r.Copies = r.Copies[len(part.Copies):]
		part.More = len(r.Copies) > 0
		if err := send(&part); err != nil {
			return err
		}
	}
	return nil
}

// decodeError undoes encodeError: it turns the refusal of a master that does not lead into a
// *cluster.NotLeaderError that names the leader. It returns other errors unchanged.
func decodeError(err error) error {
	if err == nil || !errors.Is(err, volume.ErrNotLeader) {
		return err
	}
	var info LeaderInfo
	if json.Unmarshal([]byte(err.Error()), &info) != nil {
		return &cluster.NotLeaderError{} // the master sent only the sentinel
	}
	return &cluster.NotLeaderError{Leader: info.ID, Internal: info.Internal}
}
