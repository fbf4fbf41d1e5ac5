package bulkhttp

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"

	"weedd/volume"
	"weedd/volume/bulk"
)

// Node has all bulk calls of one node.
type Node interface {
	bulk.Logs
	bulk.Lists
}

// Call is one call of a Node, in the form in which it is sent.
type Call struct {
	Volume volume.ID
	Name   string
	Args   any       // sent as JSON
	In     io.Reader // the stream that the call reads; nil for none
	Out    io.Writer // gets the stream that the call writes; nil for none
	Result any       // a pointer, filled from JSON; nil for none
}

// Sender sends a call, and returns when it has ended. It uses neither of its streams afterwards.
// Endpoint.Send is one. Its methods make it a Node.
type Sender func(ctx context.Context, c Call) error

var _ Node = Sender(nil)

// received is a call at the server.
type received struct {
	node   Node
	volume volume.ID
	args   string
	in     io.Reader
	out    io.Writer
}

// callHandler makes a call, and returns its result.
type callHandler func(ctx context.Context, c received) (any, error)

// callHandlers has the server's side of each method of Sender.
var callHandlers = map[string]callHandler{
	"describe": withArgs(func(ctx context.Context, c received, a describeArgs) (any, error) {
		return c.node.Describe(ctx, c.volume, a.Earlier)
	}),
	"read-log": withArgs(func(ctx context.Context, c received, a logArgs) (any, error) {
		return nil, c.node.ReadLog(ctx, c.volume, a.From, a.To, c.out)
	}),
	"read-files": func(ctx context.Context, c received) (any, error) {
		return c.node.ReadFiles(ctx, c.volume, c.out)
	},
	"deleted-keys": func(ctx context.Context, c received) (any, error) {
		return c.node.DeletedKeys(ctx, c.volume)
	},
	"append-log": withArgs(func(ctx context.Context, c received, a logArgs) (any, error) {
		return nil, c.node.AppendLog(ctx, c.volume, a.From, c.in)
	}),
	"put-record": withArgs(func(ctx context.Context, c received, a recordArgs) (any, error) {
		return c.node.PutRecord(ctx, c.volume, c.in, a.Length, bulk.PutOptions{Overwrite: a.Overwrite, DryRun: a.DryRun})
	}),
	"list-files": withArgs(func(ctx context.Context, c received, q bulk.ListQuery) (any, error) {
		return c.node.ListFiles(ctx, c.volume, q)
	}),
	"list-chunks": withArgs(func(ctx context.Context, c received, a chunksArgs) (any, error) {
		return c.node.ListChunks(ctx, c.volume, a.From)
	}),
}

// withArgs decodes the arguments of a call.
func withArgs[Args any](h func(context.Context, received, Args) (any, error)) callHandler {
	return func(ctx context.Context, c received) (any, error) {
		var args Args
		if err := json.Unmarshal([]byte(cmp.Or(c.args, "{}")), &args); err != nil {
			return nil, fmt.Errorf("%w: args: %w", volume.ErrBadRequest, err)
		}
		return h(ctx, c, args)
	}
}

type describeArgs struct {
	Earlier []volume.LogPrefix `json:"earlier,omitempty"`
}

type logArgs struct {
	From volume.LogPrefix `json:"from"`
	To   volume.LogPrefix `json:"to,omitzero"`
}

type recordArgs struct {
	Length    int64 `json:"length"`
	Overwrite bool  `json:"overwrite,omitempty"`
	DryRun    bool  `json:"dry_run,omitempty"`
}

type chunksArgs struct {
	From volume.Key `json:"from"`
}

// Describe implements bulk.Logs.
func (send Sender) Describe(ctx context.Context, id volume.ID, earlier []volume.LogPrefix) (d bulk.Description, err error) {
	err = send(ctx, Call{Volume: id, Name: "describe", Args: describeArgs{earlier}, Result: &d})
	return d, err
}

// ReadLog implements bulk.Logs.
func (send Sender) ReadLog(ctx context.Context, id volume.ID, from, to volume.LogPrefix, w io.Writer) error {
	return send(ctx, Call{Volume: id, Name: "read-log", Args: logArgs{from, to}, Out: w})
}

// ReadFiles implements bulk.Logs.
func (send Sender) ReadFiles(ctx context.Context, id volume.ID, w io.Writer) (m bulk.Missing, err error) {
	err = send(ctx, Call{Volume: id, Name: "read-files", Out: w, Result: &m})
	return m, err
}

// DeletedKeys implements bulk.Logs.
func (send Sender) DeletedKeys(ctx context.Context, id volume.ID) (keys []volume.Key, err error) {
	err = send(ctx, Call{Volume: id, Name: "deleted-keys", Result: &keys})
	return keys, err
}

// AppendLog implements bulk.Logs.
func (send Sender) AppendLog(ctx context.Context, id volume.ID, from volume.LogPrefix, r io.Reader) error {
	return send(ctx, Call{Volume: id, Name: "append-log", Args: logArgs{From: from}, In: r})
}

// PutRecord implements bulk.Logs.
func (send Sender) PutRecord(ctx context.Context, id volume.ID, record io.Reader, length int64, o bulk.PutOptions) (put volume.PutResult, err error) {
	err = send(ctx, Call{Volume: id, Name: "put-record", Args: recordArgs{length, o.Overwrite, o.DryRun}, In: io.LimitReader(record, length), Result: &put})
	return put, err
}

// ListFiles implements bulk.Lists.
func (send Sender) ListFiles(ctx context.Context, id volume.ID, q bulk.ListQuery) (list bulk.FileList, err error) {
	err = send(ctx, Call{Volume: id, Name: "list-files", Args: q, Result: &list})
	return list, err
}

// ListChunks implements bulk.Lists.
func (send Sender) ListChunks(ctx context.Context, id volume.ID, from volume.Key) (list bulk.ChunkList, err error) {
	err = send(ctx, Call{Volume: id, Name: "list-chunks", Args: chunksArgs{from}, Result: &list})
	return list, err
}
