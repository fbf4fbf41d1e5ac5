package volumepeer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"weedd/volume"
	"weedd/volume/base/bypass"
	"weedd/volume/base/peercall"
	"weedd/volume/base/progress"
	"weedd/volume/base/trace"
	"weedd/volume/needle"
	"weedd/volume/server/holders"
)

// Client calls the volume roles of other daemons. It implements holders.Remote.
// Safe for concurrent use.
type Client struct {
	conns      peercall.Conns
	bypasses   *bypass.Pool
	signOfLife time.Duration

	mu     sync.Mutex
	stores map[volume.NodeID]*storeStream
}

// NewClient returns a Client. bypasses may be nil. signOfLife is how long a daemon may take to show
// any sign of life; 0 is one second.
func NewClient(conns peercall.Conns, bypasses *bypass.Pool, signOfLife time.Duration) *Client {
	return &Client{conns: conns, bypasses: bypasses, signOfLife: cmp.Or(signOfLife, time.Second), stores: map[volume.NodeID]*storeStream{}}
}

// Put asks node to write n, which it does if it leads the volume. Unless the
// error is volume.ErrOutcomeUnknown, nothing was written.
func (c *Client) Put(ctx context.Context, node volume.Node, id volume.FileID, n *needle.Needle, createOnly bool, after volume.Epoch) (volume.PutResult, error) {
	isSmallNewFile := createOnly && after == 0 && len(n.Data) > 0 && len(n.Data) <= maxSmallFile
	if isSmallNewFile && trace.From(ctx) == nil && !n.Restored { // a Store carries neither a trace nor Restored
		if res, err := c.storeStreamTo(node.ID).put(ctx, node, id.Volume, n); err != errNoStore {
			return res, err
		}
	}
	h := &writeHeader{
		Volume: id.Volume, Key: id.Key, Cookie: id.Cookie, CreateOnly: createOnly, After: after, Flags: n.Flags, Name: n.Name, Mime: n.Mime,
		Pairs: n.Pairs, Modified: n.Modified, Stamped: n.Stamped, Restored: n.Restored, TTL: n.TTL, Size: int64(len(n.Data)),
	}
	n.Frame.Retain()
	a, err := c.write(ctx, node, h, n.Data)
	if err == nil { // after an error, the data may still be being sent
		n.Frame.Release()
	}
	return a.Put, err
}

// Delete asks node to delete a file, which it does if it leads the volume.
// Unless the error is volume.ErrOutcomeUnknown, nothing was deleted.
func (c *Client) Delete(ctx context.Context, node volume.Node, id volume.FileID, after volume.Epoch) (size int64, err error) {
	h := &writeHeader{Volume: id.Volume, Key: id.Key, Cookie: id.Cookie, Delete: true, After: after}
	a, err := c.write(ctx, node, h, nil)
	return a.Deleted, err
}

// write sends a header and its data to node, and waits for the result. If the stream breaks
// after it was opened, the error is volume.ErrOutcomeUnknown.
func (c *Client) write(ctx context.Context, node volume.Node, h *writeHeader, data []byte) (writeResponse, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := open(ctx, c, node, streamWrite, useWrite)
	if err != nil {
		return writeResponse{}, err
	}
	stopWatching := stream.watch(ctx, h.Volume)
	defer stopWatching()
	var conn *bypass.Conn
	if len(data) >= bypass.MinPayload {
		conn = c.bypasses.Take(node)
	}
	var res *writeResponse
	if conn != nil {
		res, err = writeByBypass(stream, conn, h, data)
	} else {
		res, err = writeInFrames(stream, h, data)
	}
	switch {
	case err == nil:
		return *res, nil
	case status.Code(err) == codes.Aborted: // an error of the other side itself
		return writeResponse{}, peercall.Error(err)
	}
	return writeResponse{}, fmt.Errorf("%w: a write was sent to node %s for volume %d, but got no response: %w", volume.ErrOutcomeUnknown, node.ID, h.Volume, peercall.Error(err))
}

// writeInFrames sends the data of a write in the messages of its stream.
func writeInFrames(stream *call[writeFrame, writeResponse], h *writeHeader, data []byte) (*writeResponse, error) {
	for f := (writeFrame{Header: h}); ; f = (writeFrame{}) {
		f.Data = data[:min(len(data), maxFrame)]
		data = data[len(f.Data):]
		if err := stream.Send(&f); err != nil || len(data) == 0 { // a failed Send says only io.EOF; Recv says why
			return stream.Recv()
		}
	}
}

// writeByBypass sends the data of a write on conn, and gives conn up. The node may refuse without reading the data, so the
// response is awaited meanwhile.
func writeByBypass(stream *call[writeFrame, writeResponse], conn *bypass.Conn, h *writeHeader, data []byte) (*writeResponse, error) {
	h.Ticket = conn.Ticket(data)
	_ = stream.Send(&writeFrame{Header: h}) // if this or the payload fails, Recv says why
	var sending sync.WaitGroup
	sending.Go(func() { _ = stream.sendPayload(conn, data) })
	defer sending.Wait()
	res, err := stream.Recv()
	if err != nil {
		conn.Close()
		return nil, err
	}
	conn.Release()
	return res, nil
}

// Confirm asks the copy on node, as the primary in epoch, for its committed
// length. from is the copy that asks.
func (c *Client) Confirm(ctx context.Context, node volume.Node, id volume.ID, epoch volume.Epoch, from volume.Holder) (committed int64, err error) {
	conn, err := c.conn(node, useControl)
	if err != nil {
		return 0, err
	}
	// A primary may have to wait for a copy that went away, and to drop it.
	ctx, cancel := progress.Limit(ctx, 4*c.signOfLife)
	defer cancel()
	poller := &progressPoller{ctx: ctx, conn: conn, volume: id}
	stopWatching := poller.watch()
	defer stopWatching()
	a, err := methodConfirm.Call(ctx, conn, confirmRequest{Volume: id, Epoch: epoch, From: from})
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		return 0, fmt.Errorf("%w: node %s did not confirm volume %d in time", volume.ErrUnavailable, node.ID, id)
	case err != nil:
		return 0, fmt.Errorf("confirm volume %d at node %s: %w", id, node.ID, err)
	}
	return a.Committed, nil
}

// Has returns nil if the copy on node has a file, and volume.ErrNotFound if there
// certainly is none. After any other error it is unknown; older builds do not support
// this request.
func (c *Client) Has(ctx context.Context, node volume.Node, id volume.FileID) error {
	conn, err := c.conn(node, useControl)
	if err != nil {
		return err
	}
	if _, err := methodHas.Call(ctx, conn, hasRequest{id}); err != nil {
		return fmt.Errorf("look for file %s at node %s: %w", id, node.ID, err)
	}
	return nil
}

// Verify asks one copy on node for its progress, and for the checksum of its bytes
// below req.At. That may take long: ctx bounds it.
func (c *Client) Verify(ctx context.Context, node volume.Node, req holders.VerifyRequest) (holders.Verification, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := open(ctx, c, node, streamVerify, useControl)
	if err != nil {
		return holders.Verification{}, err
	}
	if err := stream.Send(&req); err != nil && !errors.Is(err, io.EOF) {
		return holders.Verification{}, peercall.Error(err)
	}
	v, err := stream.Recv()
	if err != nil {
		return holders.Verification{}, fmt.Errorf("verify volume %d at node %s: %w", req.Volume, node.ID, peercall.Error(err))
	}
	return *v, nil
}

// Fetch reads one record of a copy on node; see server.Server.FetchHere.
func (c *Client) Fetch(ctx context.Context, node volume.Node, id volume.ID, p holders.RecordRef) ([]byte, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := open(ctx, c, node, streamFetch, useStream)
	if err != nil {
		return nil, err
	}
	if err := stream.Send(&fetchRequest{Volume: id, Record: p}); err != nil && !errors.Is(err, io.EOF) {
		return nil, peercall.Error(err)
	}
	b := make([]byte, 0, p.Length)
	for int64(len(b)) < p.Length {
		f, err := stream.Recv()
		if err == nil && (len(f.Data) == 0 || int64(len(b)+len(f.Data)) > p.Length) {
			err = fmt.Errorf("%w: unexpected frame of %d bytes after %d of %d bytes", volume.ErrBadRequest, len(f.Data), len(b), p.Length)
		}
		if err != nil {
			return nil, fmt.Errorf("fetch from volume %d at node %s: %w", id, node.ID, peercall.Error(err))
		}
		b = append(b, f.Data...)
		f.memory.Release()
		progress.Made(ctx)
	}
	return b, nil
}

// conn returns the connection to node for a use. Its error is volume.ErrUnavailable, since nothing was sent.
func (c *Client) conn(node volume.Node, use string) (grpc.ClientConnInterface, error) {
	conn, err := c.conns.Conn(node.Internal, node.ID, use)
	if err != nil {
		return nil, fmt.Errorf("%w: connect to node %s at %s: %w", volume.ErrUnavailable, node.ID, node.Internal, err)
	}
	return sharedPath{conn, peercall.PathOf(conn), c.bypasses, node.ID}, nil
}

// sharedPath is a connection to a node, whose messages may also wait in the network behind the bytes of bypasses.
type sharedPath struct {
	grpc.ClientConnInterface
	peercall.Path
	bypasses *bypass.Pool
	node     volume.NodeID
}

// Backlog implements peercall.Path.
func (p sharedPath) Backlog() (draining func() bool) {
	ownDraining, bypassesDraining := p.Path.Backlog(), p.bypasses.Backlog(p.node)
	return func() bool { return ownDraining() || bypassesDraining() }
}
