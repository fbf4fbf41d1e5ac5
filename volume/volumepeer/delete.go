package volumepeer

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"weedd/volume"
	"weedd/volume/base/peercall"
)

// parallelSingleDeletions is how many deletions are sent at a time to a node that takes them one by one.
const parallelSingleDeletions = 64

// deletionCost is how much memory a deletion takes on the node that carries it out, in
// bytes.
const deletionCost = 200

// deletions is volume.Deletions on the wire: 4 volume | 1 rule | 8 after, then for each
// file 8 key | 4 cookie.
type deletions struct{ volume.Deletions }

const (
	deletionsHeaderSize = 4 + 1 + 8
	deletionSize        = 8 + 4
)

// Frame implements peercall.Framed.
func (d *deletions) Frame() (header, payload []byte) {
	header = binary.BigEndian.AppendUint32(nil, uint32(d.Volume))
	header = binary.BigEndian.AppendUint64(append(header, byte(d.Rule)), uint64(d.After))
	payload = make([]byte, 0, deletionSize*len(d.Files))
	for _, f := range d.Files {
		payload = binary.BigEndian.AppendUint64(payload, uint64(f.Key))
		payload = binary.BigEndian.AppendUint32(payload, uint32(f.Cookie))
	}
	return header, payload
}

// Unframe implements peercall.Framed.
func (d *deletions) Unframe(b []byte) error {
	if len(b) < deletionsHeaderSize || (len(b)-deletionsHeaderSize)%deletionSize != 0 || b[4] > byte(volume.DeleteInPrefix) {
		return fmt.Errorf("%w: malformed list of deletions (%d bytes)", volume.ErrBadRequest, len(b))
	}
	d.Volume, d.Rule = volume.ID(binary.BigEndian.Uint32(b)), volume.DeleteRule(b[4])
	d.After = volume.Epoch(binary.BigEndian.Uint64(b[5:]))
	d.Files = make([]volume.Deletion, 0, (len(b)-deletionsHeaderSize)/deletionSize)
	for b = b[deletionsHeaderSize:]; len(b) > 0; b = b[deletionSize:] {
		d.Files = append(d.Files, volume.Deletion{Key: volume.Key(binary.BigEndian.Uint64(b)), Cookie: volume.Cookie(binary.BigEndian.Uint32(b[8:]))})
	}
	return nil
}

// deletionOutcomes is the list of outcomes on the wire, 4 bytes each. An outcome is the size of the
// deleted file, or -1-i if the file was not deleted for the reason deletionErrors[i].
type deletionOutcomes struct{ list []volume.Deleted }

// deletionErrors lists the reasons why a file may still be there. The last one stands for all
// that are not listed.
var deletionErrors = []error{volume.ErrNotFound, volume.ErrCookie, volume.ErrManifest, volume.ErrReadOnly, volume.ErrOutcomeUnknown,
	volume.ErrUnavailable, volume.ErrCorrupt}

// Frame implements peercall.Framed.
func (d *deletionOutcomes) Frame() (header, payload []byte) {
	payload = make([]byte, 0, 4*len(d.list))
	for _, f := range d.list {
		n := int32(f.Size)
		if f.Err != nil {
			at := slices.IndexFunc(deletionErrors, func(err error) bool { return errors.Is(f.Err, err) })
			if at < 0 {
				at = len(deletionErrors) - 1
			}
			n = -1 - int32(at)
		}
		payload = binary.BigEndian.AppendUint32(payload, uint32(n))
	}
	return nil, payload
}

// Unframe implements peercall.Framed.
func (d *deletionOutcomes) Unframe(b []byte) error {
	if len(b)%4 != 0 {
		return fmt.Errorf("%w: malformed list of deletion outcomes (%d bytes)", volume.ErrBadRequest, len(b))
	}
	d.list = make([]volume.Deleted, 0, len(b)/4)
	for ; len(b) > 0; b = b[4:] {
		var f volume.Deleted
		if n := int32(binary.BigEndian.Uint32(b)); n >= 0 {
			f.Size = int64(n)
		} else {
			f.Err = deletionErrors[min(int(-1-n), len(deletionErrors)-1)]
		}
		d.list = append(d.list, f)
	}
	return nil
}

// handleDelete carries out the deletions that another node has passed on, and sends the outcome of each.
func (s *Service) handleDelete(stream *countingStream[deletions, deletionOutcomes]) error {
	d, err := receiveRequest(stream)
	if err != nil {
		return err
	}
	memory, err := s.reserveMemory(stream.Context(), deletionCost*int64(len(d.Files)))
	if err != nil {
		return err
	}
	defer memory.End()
	list, err := s.node.DeleteManyHere(stream.Context(), d.Deletions)
	if err != nil {
		return err
	}
	return stream.Send(&deletionOutcomes{list})
}

// DeleteMany asks node to delete files of one volume, which it does if it leads the
// volume. An error applies to all files. Unless it is volume.ErrOutcomeUnknown, nothing
// was deleted.
func (c *Client) DeleteMany(ctx context.Context, node volume.Node, d volume.Deletions) ([]volume.Deleted, error) {
	if len(d.Files) == 1 && d.Rule == volume.DeleteOwn {
		return c.deleteSingly(ctx, node, d)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := open(ctx, c, node, streamDelete, useWrite)
	if err != nil {
		return nil, err
	}
	stopWatching := stream.watch(ctx, d.Volume)
	defer stopWatching()
	_ = stream.Send(&deletions{d}) // if it fails Recv says why
	res, err := stream.Recv()
	switch {
	case err == nil && len(res.list) == len(d.Files):
		return res.list, nil
	case err == nil:
		err = fmt.Errorf("received %d outcomes for %d files", len(res.list), len(d.Files))
	case status.Code(err) == codes.Aborted: // an error of the other side itself
		return nil, peercall.Error(err)
	case status.Code(err) == codes.Unimplemented: // an older build
		return c.deleteSingly(ctx, node, d)
	}
	return nil, fmt.Errorf("%w: deletions were sent to node %s for volume %d, but got no valid response: %w", volume.ErrOutcomeUnknown, node.ID, d.Volume, peercall.Error(err))
}

// deleteSingly sends the deletions one by one, which every release supports. Older
// releases always compare the cookies, and do not report which files are kept in chunks.
func (c *Client) deleteSingly(ctx context.Context, node volume.Node, d volume.Deletions) ([]volume.Deleted, error) {
	errOldRelease := fmt.Errorf("node %s, the primary of volume %d, runs an older release that does not support this kind of deletion", node.ID, d.Volume)
	out := make([]volume.Deleted, len(d.Files))
	var g errgroup.Group
	g.SetLimit(parallelSingleDeletions)
	for i, f := range d.Files {
		if d.Rule == volume.DeletePlain || d.Rule == volume.DeleteInPrefix {
			out[i].Err = errOldRelease
			continue
		}
		g.Go(func() error {
			size, err := c.Delete(ctx, node, volume.FileID{Volume: d.Volume, Key: f.Key, Cookie: f.Cookie}, d.After)
			if d.Rule == volume.DeleteAny && errors.Is(err, volume.ErrCookie) {
				err = errOldRelease
			}
			out[i] = volume.Deleted{Size: size, Err: err}
			if errors.Is(err, volume.ErrNoVolume) {
				return err
			}
			return nil
		})
	}
	return out, g.Wait()
}
