// Package s3salvage carries the calls with which a salvage reads blobs that have no name.
package s3salvage

import (
	"context"
	"crypto/md5"
	"errors"
	"fmt"
	"io"

	"weedd/daemon/s3/data/seal"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/upkeep/admincall"
	"weedd/volume"
)

// The calls of a salvage. Their messages have the blobs to read in a content.
const (
	readCall = "read"
	copyCall = "copy"
)

// ErrUnreadable says that no copy of a blob could be read. It concerns one object, whatever its cause.
var ErrUnreadable = errors.New("its bytes cannot be read")

// salvageReply is the result of both calls. A blob that cannot be read is no error of the call, since another
// master would do no better.
type salvageReply struct {
	Unreadable string     `json:"unreadable,omitempty"` // the cause
	MissingKey seal.KeyID `json:"missing_key,omitzero"` // if that is the cause
	admincall.Reply
}

// Client sends the calls of a salvage.
type Client struct{ admincall.Client }

// Read writes the bytes of blobs to w.
func (client Client) Read(ctx context.Context, w io.Writer, blobs []metadata.Blob) error {
	c := metadata.Command{PutPart: &metadata.PutPart{Content: metadata.Content{Blobs: blobs}}}
	return client.salvage(ctx, admincall.Call{Name: readCall, Head: admincall.Head(c), Out: w})
}

// Copy sends a RestoreObject or a PutPart whose content names blobs that belong to no object. The master
// stores copies of them for the command, because the names refuse blobs from below their floor (rule N6).
func (client Client) Copy(ctx context.Context, c metadata.Command) error {
	return client.salvage(ctx, admincall.Call{Name: copyCall, Head: admincall.Head(c)})
}

func (client Client) salvage(ctx context.Context, call admincall.Call) error {
	var r salvageReply
	call.Result = &r
	switch err := client.Client(ctx, call); {
	case err != nil:
		return err
	case !r.MissingKey.IsZero():
		return fmt.Errorf("%w: %w", ErrUnreadable, &seal.MissingKeyError{ID: r.MissingKey})
	case r.Unreadable != "":
		return fmt.Errorf("%w: %s", ErrUnreadable, r.Unreadable)
	case r.Refusal != nil:
		return r.Refusal
	}
	return nil
}

// Calls is a master's side of the calls.
var Calls = map[string]admincall.Func{readCall: admincall.WithMessage(readBlobs), copyCall: admincall.WithMessage(copyBlobs)}

// readBlobs writes the bytes of the blobs that a command's content names to out. It does not send the command.
func readBlobs(ctx context.Context, m admincall.Master, c metadata.Command, _ io.Reader, out io.Writer) (any, error) {
	content, _ := admincall.ContentOf(&c)
	if content == nil {
		return nil, admincall.ErrNotAllowed
	}
	if err := m.Blobs.Read(ctx, out, content.Blobs, 0, sizeOf(content.Blobs)); err != nil {
		return unreadable(ctx, err)
	}
	return salvageReply{}, nil
}

// copyBlobs reads the blobs that a command's content names, stores their bytes as new blobs, and sends the
// command with those and their MD5.
func copyBlobs(ctx context.Context, m admincall.Master, c metadata.Command, _ io.Reader, _ io.Writer) (any, error) {
	content, origin := admincall.ContentOf(&c)
	if content == nil {
		return nil, admincall.ErrNotAllowed
	}
	source, size := content.Blobs, sizeOf(content.Blobs)
	r, w := io.Pipe()
	read := make(chan error)
	go func() {
		err := m.Stream(ctx, w, source, size)
		w.CloseWithError(err)
		read <- err
	}()
	sum := md5.New()
	var err error
	content.Blobs, err = m.Write(ctx, origin, io.TeeReader(r, sum), size)
	r.Close() // ends the reading, with ErrClosedPipe, if the writing has failed
	if readErr := <-read; readErr != nil && !errors.Is(readErr, io.ErrClosedPipe) {
		return unreadable(ctx, readErr)
	}
	if err != nil {
		return nil, err
	}
	content.MD5 = [md5.Size]byte(sum.Sum(nil))
	c.Caller = admincall.Admin
	return admincall.ReplyWith(m.Metadata.Do(ctx, c))
}

// unreadable returns the result of a call whose read has failed.
func unreadable(ctx context.Context, err error) (any, error) {
	if ctx.Err() != nil || volume.IsAny(err, volume.ErrBusy, volume.ErrClosed) { // this master has failed, and not the blob
		return nil, fmt.Errorf("%w: %v", volume.ErrUnavailable, err)
	}
	r := salvageReply{Unreadable: err.Error()}
	if missing, ok := errors.AsType[*seal.MissingKeyError](err); ok {
		r.MissingKey = missing.ID
	}
	return r, nil
}

func sizeOf(blobs []metadata.Blob) (size int64) {
	for _, b := range blobs {
		size += b.Size
	}
	return size
}
