// Package admincall carries an admin's calls that work on the names of S3 directly. Backups, restores, salvages,
// reseals and imports each add their own calls to the two here, which pass on a query or a command.
//
// They are calls of package bulkhttp on the master's port, which checks who is an admin. A request's
// body is the length of a message in 4 bytes, and that message in the encoding of package names. A
// content follows it, after its length in 8 bytes.
package admincall

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net/http"

	"weedd/cluster"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/data/blobs"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/upkeep/rewrite"
	"weedd/volume"
	"weedd/volume/bulk/bulkhttp"
	"weedd/volume/web"
)

// Path begins the path of each call.
const Path = "/cluster/s3/backup"

const (
	queryCall   = "query"
	commandCall = "command"
)

// Call is one call, in the form in which it is sent.
type Call struct {
	Name   string
	Head   []byte    // begins the request's body
	In     io.Reader // follows it; nil for none
	Out    io.Writer // gets the response's stream; nil for none
	Result any
}

// Client sends a call to some master. It is a metadata.Store with an admin's rights, except that a
// command may be carried out twice when a master fails. So each must be safe to repeat.
type Client func(context.Context, Call) error

// Ask implements metadata.Store.
func (send Client) Ask(ctx context.Context, q metadata.Query) (metadata.Answer, error) {
	return Exchange[metadata.Answer](ctx, send, Call{Name: queryCall, Head: Head(q)})
}

// Do implements metadata.Store, for the commands of backups and restores that bring no blobs.
func (send Client) Do(ctx context.Context, c metadata.Command) (metadata.Result, error) {
	return Exchange[metadata.Result](ctx, send, Call{Name: commandCall, Head: Head(c)})
}

// Head returns a message as the beginning of a request's body.
func Head[M metadata.Message](m M) []byte {
	b := metadata.Encode(m)
	return append(binary.BigEndian.AppendUint32(nil, uint32(len(b))), b...)
}

// Exchange sends a call, and returns the message in its reply, or the refusal of the names as the error.
func Exchange[M metadata.Message](ctx context.Context, send Client, call Call) (m M, err error) {
	var r Reply
	call.Result = &r
	if err := send(ctx, call); err != nil {
		return m, err
	}
	return MessageOf[M](r)
}

// MessageOf returns the message in a reply, or the refusal of the names as the error.
func MessageOf[M metadata.Message](r Reply) (m M, err error) {
	if r.Refusal != nil {
		return m, r.Refusal
	}
	if m, err = metadata.Decode[M](r.Message); err != nil {
		return m, fmt.Errorf("read the master's response; run the same build of weedd as it does: %w", err)
	}
	return m, nil
}

// IsPassing reports whether a later attempt of a call may do better.
func IsPassing(err error) bool {
	return volume.IsAny(err, volume.ErrUnavailable, volume.ErrOutcomeUnknown, volume.ErrBusy) ||
		s3error.CodeOf(err) != "" && s3error.CodeOf(err).Status() == http.StatusServiceUnavailable
}

// Admin is the caller of all that a master sends to the names for these calls.
var Admin = metadata.Caller{Admin: true}

// Master is what the calls need of their master.
type Master struct {
	*rewrite.Store
	Record func(context.Context, metadata.Report) // as s3admin.Audited does
	// Snapshot returns rows that have all that was acknowledged before the call.
	Snapshot func(context.Context) (Snapshot, error)
	Compact  func(context.Context, cluster.Compact) error
	// IsUnanimous reports whether all masters confirm that the names have lost no entry without recording it.
	IsUnanimous func(context.Context) bool
}

// Snapshot is one state of the rows.
type Snapshot interface {
	metadata.Reader
	Close() error
}

// Disclose must be called with a sentence before secrets are sent.
func (m Master) Disclose(ctx context.Context, what string) {
	m.Record(ctx, metadata.Report{Operation: "ExportSecrets", Event: what})
}

// Func is a master's side of a call. It gets the streams of the request and the response, and returns the result.
type Func func(context.Context, Master, io.Reader, io.Writer) (any, error)

// Routes returns a route for each call in some tables.
func (m Master) Routes(h bulkhttp.Handler, tables ...map[string]Func) (routes []web.Route) {
	for _, calls := range tables {
		for name, call := range calls {
			routes = append(routes, web.Route{Method: http.MethodPost, Path: Path + "/" + name, Handle: func(w http.ResponseWriter, r *http.Request) error {
				h.ServeFunc(w, r, func(ctx context.Context, in io.Reader, out io.Writer) (any, error) { return call(ctx, m, in, out) })
				return nil
			}})
		}
	}
	return routes
}

// Reply is the result of a query or a command.
type Reply struct {
	Message []byte         `json:"message,omitempty"`
	Refusal *s3error.Error `json:"refusal,omitempty"`
}

// ReplyWith returns the reply for the outcome of a query or a command. A refusal travels in the reply,
// and any other error fails the call.
func ReplyWith[M metadata.Message](m M, err error) (any, error) {
	if refusal, ok := errors.AsType[*s3error.Error](err); ok {
		return Reply{Refusal: refusal}, nil
	}
	return Reply{Message: metadata.Encode(m)}, err
}

// WithMessage makes a call of serve, which gets the message at the start of the request's body, and the rest of that
// body. Any fault in the message is a bad request.
func WithMessage[M metadata.Message](serve func(context.Context, Master, M, io.Reader, io.Writer) (any, error)) Func {
	return func(ctx context.Context, master Master, in io.Reader, out io.Writer) (any, error) {
		m, err := decodeWithLength[M](in)
		switch {
		case errors.Is(err, volume.ErrUnavailable):
			return nil, err
		case err != nil:
			return nil, fmt.Errorf("%w: this master cannot read the message; run the same build of weedd as it does: %v", volume.ErrBadRequest, err)
		}
		return serve(ctx, master, m, in, out)
	}
}

func decodeWithLength[M metadata.Message](in io.Reader) (none M, _ error) {
	var length uint32
	if err := binary.Read(in, binary.BigEndian, &length); err != nil {
		return none, err
	}
	if length > metadata.MaxCommandSize {
		return none, fmt.Errorf("it has %d bytes", length)
	}
	b := make([]byte, length)
	if _, err := io.ReadFull(in, b); err != nil {
		return none, err
	}
	return metadata.Decode[M](b)
}

// ErrNotAllowed refuses a message that its call is not meant for.
var ErrNotAllowed = fmt.Errorf("%w: neither a backup nor a restore sends this message", volume.ErrBadRequest)

// MetadataCalls pass on a query or a command.
var MetadataCalls = map[string]Func{queryCall: WithMessage(query), commandCall: WithMessage(command)}

func query(ctx context.Context, m Master, q metadata.Query, _ io.Reader, _ io.Writer) (any, error) {
	if q.TargetSecret != nil {
		return nil, ErrNotAllowed
	}
	q.Caller = Admin
	answer, err := m.Metadata.Ask(ctx, q)
	if !m.LostKey(err).IsZero() { // the access key comes without its secret, since a restore may be the way back
		err = nil
	}
	if answer.Key != nil && answer.Key.Secret != "" {
		m.Disclose(ctx, fmt.Sprintf("The secret of S3 key %q was exported, as for a restore", answer.Key.Name))
	}
	return ReplyWith(answer, err)
}

// command sends a command of a backup or a restore to the names, as an admin. It refuses all other
// kinds, and any command that names blobs: those could belong to another object.
func command(ctx context.Context, m Master, c metadata.Command, _ io.Reader, _ io.Writer) (any, error) {
	switch {
	case c.Hold != nil, c.PutKey != nil, c.PutTarget != nil, c.CreateBucket != nil, c.UpdateBucket != nil, c.Grant != nil:
	case c.AddMarks != nil, c.DeleteKey != nil, c.DeleteBucket != nil: // a restore may remove what the configuration has declared
	case c.RestoreObject != nil, c.UpdateObject != nil, c.CreateUpload != nil, c.AbortUpload != nil:
	default:
		return nil, ErrNotAllowed
	}
	if content, _ := ContentOf(&c); content != nil && len(content.Blobs) > 0 {
		return nil, ErrNotAllowed
	}
	c.Caller = Admin
	if c.UpdateObject != nil {
		c.Via = metadata.ViaRestore
	}
	return ReplyWith(m.Metadata.Do(ctx, c))
}

// ContentOf returns the content that a command of a restore brings, or nil.
func ContentOf(c *metadata.Command) (*metadata.Content, blobs.Origin) {
	switch {
	case c.RestoreObject != nil:
		return &c.RestoreObject.Content, blobs.Origin{Bucket: c.Bucket.Name, Key: c.RestoreObject.Object.Key}
	case c.PutPart != nil:
		upload := c.PutPart.Upload
		return &c.PutPart.Content, blobs.Origin{Bucket: c.Bucket.Name, Key: upload.Key, Upload: upload.ID, Part: c.PutPart.Number}
	}
	return nil, blobs.Origin{}
}
