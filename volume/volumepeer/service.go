package volumepeer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	"weedd/volume"
	"weedd/volume/base/bypass"
	"weedd/volume/base/membudget"
	"weedd/volume/base/peercall"
	"weedd/volume/needle"
	"weedd/volume/replica"
	"weedd/volume/server/holders"
	"weedd/volume/store/foreign"
)

// Node is the volume role as the other daemons need it. None of its methods
// forwards a request to yet another node. Safe for concurrent use.
type Node interface {
	// Follow serves the follower's side of a stream until it ends.
	Follow(ctx context.Context, id volume.ID, link replica.Link) error
	// PutHere, DeleteHere and DeleteManyHere write if the primary is on this node; else
	// *volume.NotPrimaryError, or volume.ErrNoVolume without a copy.
	PutHere(ctx context.Context, id volume.FileID, n *needle.Needle, createOnly bool, after volume.Epoch) (volume.PutResult, error)
	DeleteHere(ctx context.Context, id volume.FileID, after volume.Epoch) (size int64, err error)
	DeleteManyHere(ctx context.Context, d volume.Deletions) ([]volume.Deleted, error)
	// HasHere returns nil if the copy on this node has a file, volume.ErrNotFound if not.
	HasHere(ctx context.Context, id volume.FileID) error
	// ConfirmHere returns the committed length of epoch if a copy on this node
	// leads in it, after making sure that it still does.
	ConfirmHere(ctx context.Context, id volume.ID, epoch volume.Epoch, from volume.Holder) (committed int64, err error)
	// AdvancedHere returns when the requests that wait at the copy on this node last made
	// progress; the zero time if they never did.
	AdvancedHere(id volume.ID) time.Time
	// VerifyHere returns the progress and checksum of the copy on this node.
	VerifyHere(ctx context.Context, req holders.VerifyRequest) (holders.Verification, error)
	// FetchHere reads one whole record of a copy of this node.
	FetchHere(id volume.ID, p holders.RecordRef) ([]byte, error)
	// SurveyHere and RecordHere read the foreign copy with this fingerprint.
	SurveyHere(ctx context.Context, id volume.ID, fingerprint uint64) ([]foreign.SurveyRow, error)
	RecordHere(id volume.ID, fingerprint uint64, row foreign.SurveyRow) ([]byte, error)
	// ForeignShardsHere responds about SeaweedFS's shards of a volume.
	ForeignShardsHere(req holders.ForeignShardRequest) (holders.ForeignShardResponse, error)
	// ShardsHere returns what this node has of a volume whose prefix is in
	// shards.
	ShardsHere(req holders.ShardRequest) (holders.ShardResponse, error)
}

// Limits bound how much memory the requests of other nodes may take here.
type Limits struct {
	File    int64              // bytes of one file
	Uploads *membudget.Uploads // for the memory of writes that are passed on to this node
}

// A Service serves other daemons.
type Service struct {
	node      Node
	fileLimit atomic.Int64 // Limits.File
	uploads   *membudget.Uploads
	arrivals  sync.Map // by number, the *arrival of each stream that is served and may be asked about
	inbox     bypass.Inbox
}

// ServeBypasses accepts the connections that carry long payloads; see bypass.Inbox.Serve.
func (s *Service) ServeBypasses(ctx context.Context, listener net.Listener) error {
	return s.inbox.Serve(ctx, listener)
}

// SetFileLimit changes Limits.File.
func (s *Service) SetFileLimit(n int64) { s.fileLimit.Store(n) }

// Register adds the service to a gRPC server. The server's own limit on the size
// of a message must be above replica.MaxMessageBytes.
func Register(r grpc.ServiceRegistrar, n Node, l Limits) *Service {
	s := &Service{node: n, uploads: l.Uploads}
	s.SetFileLimit(l.File)
	methods := []grpc.MethodDesc{
		methodConfirm.Handler(s.handleConfirm),
		methodHas.Handler(s.handleHas),
		methodCoded.Handler(s.handleForeignShards),
		methodPart.Handler(s.handleShards),
	}
	peercall.Register(r, service, methods,
		streamReplicate.Handler(withProgress(s, s.handleReplicate)),
		streamWrite.Handler(withProgress(s, s.handleWrite)),
		streamDelete.Handler(withProgress(s, s.handleDelete)),
		streamStore.Handler(withProgress(s, s.handleStore)),
		streamProgress.Handler(s.handleProgress),
		streamVerify.Handler(s.handleVerify),
		streamFetch.Handler(s.handleFetch),
		streamForeign.Handler(s.handleForeign))
	return s
}

// reserveMemory waits until n bytes of memory are available. The caller calls End on
// the result.
func (s *Service) reserveMemory(ctx context.Context, n int64) (*membudget.UploadCharge, error) {
	memory, err := s.uploads.AdmitWhole(ctx, n)
	if err != nil {
		return nil, fmt.Errorf("%w: no memory available for %d bytes", volume.ErrBusy, n)
	}
	return memory, nil
}

func (s *Service) handleHas(ctx context.Context, req hasRequest) (struct{}, error) {
	return struct{}{}, s.node.HasHere(ctx, req.File)
}

func (s *Service) handleConfirm(ctx context.Context, req confirmRequest) (confirmResponse, error) {
	committed, err := s.node.ConfirmHere(ctx, req.Volume, req.Epoch, req.From)
	return confirmResponse{Committed: committed}, err
}

// sendSignOfLife sends the headers, by which the caller sees that this process runs.
func sendSignOfLife(stream grpc.ServerStream) error {
	if err := stream.SendHeader(nil); err != nil {
		return fmt.Errorf("send headers: %w", err)
	}
	return nil
}

// receiveRequest sends the sign of life, and returns the first message of a stream.
func receiveRequest[Up, Down any](stream grpc.BidiStreamingServer[Up, Down]) (*Up, error) {
	if err := sendSignOfLife(stream); err != nil {
		return nil, err
	}
	return stream.Recv()
}

func (s *Service) handleVerify(stream grpc.BidiStreamingServer[holders.VerifyRequest, holders.Verification]) error {
	req, err := receiveRequest(stream)
	if err != nil {
		return err
	}
	v, err := s.node.VerifyHere(stream.Context(), *req)
	if err != nil {
		return err
	}
	return stream.Send(&v)
}

// handleFetch sends a record in frames. Its memory counts against the budget for
// writes.
func (s *Service) handleFetch(stream grpc.BidiStreamingServer[fetchRequest, writeFrame]) error {
	req, err := receiveRequest(stream)
	if err != nil {
		return err
	}
	if req.Record.Length < 0 || req.Record.Length > s.fileLimit.Load()+maxRecordOverhead {
		return fmt.Errorf("%w: a record of %d bytes", volume.ErrTooLarge, req.Record.Length)
	}
	memory, err := s.reserveMemory(stream.Context(), req.Record.Length)
	if err != nil {
		return err
	}
	defer memory.End()
	record, err := s.node.FetchHere(req.Volume, req.Record)
	if err != nil {
		return err
	}
	for data := range slices.Chunk(record, maxFrame) {
		if err := stream.Send(&writeFrame{Data: data}); err != nil {
			return err
		}
	}
	return nil
}

// handleWrite carries out a write or a deletion that another node has passed on to this one. It
// reserves the memory for the whole file before it reads the frames after the first.
func (s *Service) handleWrite(stream *countingStream[writeFrame, writeResponse]) error {
	first, err := receiveRequest(stream)
	if err != nil {
		return err
	}
	h, limit := first.Header, s.fileLimit.Load()
	switch {
	case h == nil || h.Size < 0 || int64(len(first.Data)) > h.Size || h.Ticket.Length != 0 && h.Ticket.Length != h.Size:
		return fmt.Errorf("%w: the write does not begin with a valid header", volume.ErrBadRequest)
	case h.Size > limit:
		return fmt.Errorf("%w: the file has %d bytes; the limit is %d", volume.ErrTooLarge, h.Size, limit)
	}
	ctx := stream.Context()
	memory, err := s.reserveMemory(ctx, h.Size)
	if err != nil {
		return err
	}
	defer memory.End()
	if h.Delete {
		size, err := s.node.DeleteHere(ctx, h.id(), h.After)
		if err != nil {
			return err
		}
		return stream.Send(&writeResponse{Deleted: size})
	}
	n := h.needle()
	if err := readData(stream, memory, n, first); err != nil {
		return err
	}
	res, err := s.node.PutHere(ctx, h.id(), n, h.CreateOnly, h.After)
	if err != nil {
		return err
	}
	return stream.Send(&writeResponse{Put: res})
}

// readData reads the data of n. first is the part that has already arrived; if it is
// everything, and short, it is used without a copy.
func readData(stream *countingStream[writeFrame, writeResponse], memory *membudget.UploadCharge, n *needle.Needle, first *writeFrame) error {
	size := first.Header.Size
	if ticket := first.Header.Ticket; ticket.Length > 0 {
		frame, data := memory.Frame(nil, size)
		n.Data, n.Frame = data[:size], frame
		return stream.receivePayload(ticket, n.Data, func(arrived []byte) { frame.Checksum(arrived) })
	}
	n.Data = first.Data
	if int64(len(first.Data)) == size && first.memory == nil {
		return nil
	}
	frame, data := memory.Frame(first.Data, size)
	first.memory.Release()
	for int64(len(data)) < size {
		f, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			err = io.ErrUnexpectedEOF
		}
		if err != nil {
			return err
		}
		if f.Header != nil || len(f.Data) == 0 || int64(len(data)+len(f.Data)) > size {
			return fmt.Errorf("%w: unexpected frame of %d bytes after %d of %d bytes", volume.ErrBadRequest, len(f.Data), len(data), size)
		}
		data = append(data, f.Data...)
		f.memory.Release()
		frame.Checksum(data) // now, while the new bytes are in the processor's cache
	}
	n.Data, n.Frame = data, frame
	return nil
}
