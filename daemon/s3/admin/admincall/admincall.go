// Package admincall carries an admin's calls that work on the metadata and the blobs of S3 directly. Client sends them, and
// Master serves them. Two calls pass on a query or a command. Restores, salvages, re-encryption and imports have calls of their own,
// each in the file of that job. Package s3backup adds the export.
//
// They are calls of package bulkhttp on the master's port, which checks who is an admin. A request's
// body is the length of a message in 4 bytes, and that message in the encoding of package metadata. A
// content follows it, after its length in 8 bytes.
package admincall

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"weedd/cluster"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/data/blobs"
	"weedd/daemon/s3/data/seal"
	"weedd/daemon/s3/metadata"
	"weedd/volume"
	"weedd/volume/bulk/bulkhttp"
	"weedd/volume/web"
)

// Path begins the path of each call.
const Path = "/cluster/s3/backup"

// Calls is a master's side of each call, by its name.
var Calls = map[string]Func{
	"query":    withMessage((*Master).query),
	"command":  withMessage((*Master).command),
	"content":  withMessage((*Master).restoreContent),
	"verify":   withMessage((*Master).verify),
	"vacate":   withMessage((*Master).vacate),
	"read":     withMessage((*Master).readBlobs),
	"copy":     withMessage((*Master).copyBlobs),
	"reseal":   withMessage((*Master).reseal),
	"compact":  (*Master).compact,
	"import":   withMessage((*Master).importStep),
	"download": withMessage((*Master).download),
}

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
func (client Client) Ask(ctx context.Context, q metadata.Query) (metadata.Answer, error) {
	return messageOf[metadata.Answer](client.send(ctx, Call{Name: "query", Head: headOf(q)}))
}

// Do implements metadata.Store, for the commands of backups and restores that bring no blobs.
func (client Client) Do(ctx context.Context, c metadata.Command) (metadata.Result, error) {
	return messageOf[metadata.Result](client.send(ctx, Call{Name: "command", Head: headOf(c)}))
}

// headOf returns a message as the beginning of a request's body.
func headOf[M metadata.Message](m M) []byte {
	b := metadata.Encode(m)
	return append(binary.BigEndian.AppendUint32(nil, uint32(len(b))), b...)
}

// send sends a call whose result is a reply. If that says that the call was refused, or a blob could not be read, that is the error.
func (client Client) send(ctx context.Context, call Call) (r reply, _ error) {
	call.Result = &r
	switch err := client(ctx, call); {
	case err != nil:
		return r, err
	case !r.MissingKey.IsZero():
		return r, fmt.Errorf("%w: %w", ErrUnreadable, &seal.MissingKeyError{ID: r.MissingKey})
	case r.Unreadable != "":
		return r, fmt.Errorf("%w: %s", ErrUnreadable, r.Unreadable)
	case r.Refusal != nil:
		return r, r.Refusal
	}
	return r, nil
}

// messageOf returns the message in the reply of a call, unless that has failed.
func messageOf[M metadata.Message](r reply, err error) (m M, _ error) {
	if err != nil {
		return m, err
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

// IsSlowDown reports whether the store has told a writer to slow down. The store works then, so the call is worth repeating
// for SlowDownPatience.
func IsSlowDown(err error) bool {
	return volume.IsAny(err, volume.ErrBusy, volume.ErrRoomComing) || s3error.CodeOf(err) == s3error.SlowDown
}

// SlowDownPatience outlasts the erasure coding or the compaction of a large volume on hard disks, which frees the next room.
const SlowDownPatience = time.Hour

// Admin is the caller of all that a master sends to the metadata for these calls.
var Admin = metadata.Caller{Admin: true}

// Master serves the calls. Its fields are what they need of the master that it belongs to.
type Master struct {
	Metadata metadata.Store
	Blobs    blobs.Store
	Keys     func() *seal.Keys // its result may be nil
	// IsHeldElsewhere reports whether another master has an encryption key that this one lacks.
	IsHeldElsewhere func(seal.KeyID) bool
	Record          func(context.Context, metadata.Report) // as s3admin.Audited does
	// Snapshot returns rows that have all that was acknowledged before the call.
	Snapshot func(context.Context) (Snapshot, error)
	Compact  func(context.Context, cluster.Compact) error
	// IsUnanimous reports whether all masters confirm that the metadata has lost no entry without recording it.
	IsUnanimous func(context.Context) bool
}

// Snapshot is one state of the rows.
type Snapshot interface {
	metadata.Reader
	Close() error
}

// Disclose must be called with a sentence before secrets are sent.
func (m *Master) Disclose(ctx context.Context, what string) {
	m.Record(ctx, metadata.Report{Operation: "ExportSecrets", Event: what})
}

// Func is a master's side of a call. It gets the streams of the request and the response, and returns the result.
type Func func(*Master, context.Context, io.Reader, io.Writer) (any, error)

// Routes returns a route for each of Calls, and for each of more.
func (m *Master) Routes(h bulkhttp.Handler, more map[string]Func) (routes []web.Route) {
	for _, calls := range []map[string]Func{Calls, more} {
		for name, call := range calls {
			routes = append(routes, web.Route{Method: http.MethodPost, Path: Path + "/" + name, Handle: func(w http.ResponseWriter, r *http.Request) error {
				h.ServeFunc(w, r, func(ctx context.Context, in io.Reader, out io.Writer) (any, error) { return call(m, ctx, in, out) })
				return nil
			}})
		}
	}
	return routes
}

// reply is the result of a call that ends with a query or a command.
type reply struct {
	Message []byte         `json:"message,omitempty"`
	Refusal *s3error.Error `json:"refusal,omitempty"`
	MD5     []byte         `json:"md5,omitempty"`    // of the bytes that a step of an import has brought
	Bytes   *int64         `json:"bytes,omitempty"`  // that Reseal has encrypted
	Header  http.Header    `json:"header,omitempty"` // of a download
	// Unreadable says why a salvage could not read a blob. That does not fail the call, since another master would do no better.
	Unreadable string     `json:"unreadable,omitempty"`
	MissingKey seal.KeyID `json:"missing_key,omitzero"` // if that is the cause
}

// replyWith returns the reply for the outcome of a query or a command. A refusal travels in the reply,
// and any other error fails the call.
func replyWith[M metadata.Message](m M, err error) (reply, error) {
	if refusal, ok := errors.AsType[*s3error.Error](err); ok {
		return reply{Refusal: refusal}, nil
	}
	return reply{Message: metadata.Encode(m)}, err
}

// withMessage makes a call of serve, which gets the message at the start of the request's body, and the rest of that
// body. Any fault in the message is a bad request.
func withMessage[M metadata.Message](serve func(*Master, context.Context, M, io.Reader, io.Writer) (any, error)) Func {
	return func(master *Master, ctx context.Context, in io.Reader, out io.Writer) (any, error) {
		m, err := decodeWithLength[M](in)
		switch {
		case errors.Is(err, volume.ErrUnavailable):
			return nil, err
		case err != nil:
			return nil, fmt.Errorf("%w: this master cannot read the message; run the same build of weedd as it does: %v", volume.ErrBadRequest, err)
		}
		return serve(master, ctx, m, in, out)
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

// readSize reads the length of the content that follows a message.
func readSize(in io.Reader) (size int64, ok bool) {
	err := binary.Read(in, binary.BigEndian, &size)
	return size, err == nil && size >= 0 && size <= metadata.MaxPutSize
}

// errNotAllowed refuses a message that its call is not meant for.
var errNotAllowed = fmt.Errorf("%w: neither a backup nor a restore sends this message", volume.ErrBadRequest)

// query passes on any query but that for the secret of a target.
func (m *Master) query(ctx context.Context, q metadata.Query, _ io.Reader, _ io.Writer) (any, error) {
	if q.TargetSecret != nil {
		return nil, errNotAllowed
	}
	q.Caller = Admin
	answer, err := m.Metadata.Ask(ctx, q)
	if !m.lostKey(err).IsZero() { // the key is sent without its secret, since a restore may be the only way to replace that secret
		err = nil
	}
	if answer.Key != nil && answer.Key.Secret != "" {
		m.Disclose(ctx, fmt.Sprintf("The secret of S3 key %q was exported, as for a restore", answer.Key.Name))
	}
	return replyWith(answer, err)
}

// command sends a command of a backup or a restore to the metadata, as an admin. It refuses all other
// kinds, and any command that refers to blobs: those could belong to another object.
func (m *Master) command(ctx context.Context, c metadata.Command, _ io.Reader, _ io.Writer) (any, error) {
	switch {
	case c.Hold != nil, c.PutKey != nil, c.PutTarget != nil, c.CreateBucket != nil, c.UpdateBucket != nil, c.Grant != nil:
	case c.ChangeTrash != nil && c.ChangeTrash.KeepFor != nil:
	case c.ChangePolicy != nil, c.ChangeGroup != nil:
	case c.AddMarks != nil, c.DeleteKey != nil, c.DeleteBucket != nil: // a restore may remove what the configuration has declared
	case c.RestoreObject != nil, c.UpdateObject != nil, c.CreateUpload != nil, c.AbortUpload != nil:
	default:
		return nil, errNotAllowed
	}
	if content, _ := contentOf(&c); content != nil && len(content.Blobs) > 0 {
		return nil, errNotAllowed
	}
	c.Caller = Admin
	if c.UpdateObject != nil {
		c.Via = metadata.ViaRestore
	}
	result, err := m.Metadata.Do(ctx, c)
	if waits, ok := errors.AsType[*cluster.UpgradeError](err); ok && c.CreateBucket != nil && c.CreateBucket.LikeMinIO {
		err = s3error.New(s3error.NotImplemented, "A bucket like MinIO %v.", waits) // an import then goes on without the mark
	}
	return replyWith(result, err)
}

// contentOf returns the content that a command of a restore brings, or nil.
func contentOf(c *metadata.Command) (*metadata.Content, blobs.Origin) {
	switch {
	case c.RestoreObject != nil:
		return &c.RestoreObject.Content, blobs.Origin{Bucket: c.Bucket.Name, Key: c.RestoreObject.Object.Key, Customer: c.RestoreObject.Content.Customer}
	case c.PutPart != nil:
		upload := c.PutPart.Upload
		return &c.PutPart.Content, blobs.Origin{Bucket: c.Bucket.Name, Key: upload.Key, Upload: upload.ID, Part: c.PutPart.Number, Customer: c.PutPart.Content.Customer}
	}
	return nil, blobs.Origin{}
}
