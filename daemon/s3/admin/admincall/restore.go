package admincall

import (
	"context"
	"crypto/md5"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"

	"golang.org/x/sync/errgroup"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/data/seal"
	"weedd/daemon/s3/metadata"
	"weedd/volume"
)

// Write sends a RestoreObject or a PutPart together with the size bytes of r, which the master stores as its blobs.
// The command's content must have their MD5, and no blobs. It also sends a SwapBlobs, of which only Old is needed.
func (client Client) Write(ctx context.Context, c metadata.Command, r io.Reader, size int64) error {
	_, err := messageOf[metadata.Result](client.send(ctx, Call{Name: "content", Head: binary.BigEndian.AppendUint64(headOf(c), uint64(size)), In: r}))
	return err
}

// Verify has the master read all blobs of a content.
func (client Client) Verify(ctx context.Context, id metadata.ContentID) (found Reading, err error) {
	q := metadata.Query{GetBlobs: &metadata.GetBlobs{Contents: []metadata.ContentID{id}}}
	err = client(ctx, Call{Name: "verify", Head: headOf(q), Result: &found})
	return found, err
}

// Vacate has the master move all objects and open uploads out of a volume that is read-only.
func (client Client) Vacate(ctx context.Context, id volume.ID) error {
	q := metadata.Query{BlobRows: &metadata.BlobRows{After: volume.FileID{Volume: id}}}
	_, err := messageOf[metadata.Result](client.send(ctx, Call{Name: "vacate", Head: headOf(q)}))
	return err
}

// restoreContent stores the bytes that follow a command as new blobs, and sends the command with them, if they have the MD5
// that it states (rule N1). For a SwapBlobs it repairs that content with the bytes instead.
func (m *Master) restoreContent(ctx context.Context, c metadata.Command, in io.Reader, _ io.Writer) (any, error) {
	size, ok := readSize(in)
	if !ok {
		return nil, errNotAllowed
	}
	if c.SwapBlobs != nil {
		return replyWith(metadata.Result{}, m.Repair(ctx, c.SwapBlobs.Old, in))
	}
	content, origin := contentOf(&c)
	if content == nil {
		return nil, errNotAllowed
	}
	sum := md5.New()
	written, err := m.write(ctx, origin, io.TeeReader(in, sum), size)
	if err != nil {
		return nil, err
	}
	content.Blobs = written
	if [md5.Size]byte(sum.Sum(nil)) != content.MD5 {
		m.Blobs.Discard(content.Blobs)
		return reply{Refusal: s3error.New(s3error.BadDigest, "The bytes that have arrived do not have the MD5 of the object.")}, nil
	}
	c.Caller = Admin
	return replyWith(m.Metadata.Do(ctx, c))
}

// Reading is what a master has found when it read the blobs of a content. The zero value says that it
// has read them all.
type Reading struct {
	Lost bool `json:"lost,omitempty"` // a blob is missing or damaged on every copy
	// Silent is a volume of which no copy has answered. Whether its blobs are lost is not known.
	Silent volume.ID `json:"silent,omitempty"`
	// LostKey is an encryption key that they need, and that no master has. So nothing is known of them.
	LostKey seal.KeyID `json:"lost_key,omitzero"`
}

// verify reads all blobs of the one content that a query asks for, as a client's download would. The Reading says whether
// any bytes are lost, or names the first volume of which no copy has answered.
func (m *Master) verify(ctx context.Context, q metadata.Query, _ io.Reader, _ io.Writer) (any, error) {
	if q.GetBlobs == nil || len(q.GetBlobs.Contents) != 1 {
		return nil, errNotAllowed
	}
	answer, err := m.Metadata.Ask(ctx, q)
	if s3error.CodeOf(err) == s3error.InternalError { // the content was collected as garbage, so its object has changed
		return Reading{Lost: true}, nil
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %v", volume.ErrUnavailable, err)
	}
	var found Reading
	for _, b := range answer.Blobs[0] {
		err := m.readBlob(ctx, io.Discard, b)
		switch lostKey := m.lostKey(err); {
		case !lostKey.IsZero():
			return Reading{LostKey: lostKey}, nil
		case isLost(err):
			found.Lost = true
		case errors.Is(err, volume.ErrUnavailable) && !isKeyMissing(err):
			return Reading{Silent: b.ID.Volume}, ctx.Err() // an error only if the silence is due to this request's end
		case err != nil:
			return nil, err
		}
	}
	return found, nil
}

// parallelMoves is how many contents move at a time.
const parallelMoves = 8

// vacate empties a volume of the blobs that are in use: each content that has a blob there gets new ones. The request
// is a query for the rows of the blob table, which are sorted by volume, from the start of that volume. The volume must
// be read-only, so that the new blobs go to others.
func (m *Master) vacate(ctx context.Context, q metadata.Query, _ io.Reader, _ io.Writer) (any, error) {
	if q.BlobRows == nil {
		return nil, errNotAllowed
	}
	q.Caller = Admin
	for id := q.BlobRows.After.Volume; q.BlobRows.After.Volume == id; { // page by page, until a page ends in a later volume
		answer, err := m.Metadata.Ask(ctx, q)
		if err == nil {
			err = m.moveAll(ctx, answer.BlobRows, id)
		}
		if err != nil || !answer.More {
			return replyWith(metadata.Result{}, err)
		}
		q.BlobRows.After = answer.BlobRows[len(answer.BlobRows)-1].Blob.ID
	}
	return replyWith(metadata.Result{}, nil)
}

// errTrashStays is the refusal of vacate. Only a version in a bucket can get new blobs.
var errTrashStays = fmt.Errorf("%w: it holds deleted objects that are in the trash, and the restore needs its number. "+
	"weedd s3 trash lists their buckets. Bring them back with weedd s3 rewind, or erase them for good with "+
	"weedd s3 trash s3://BUCKET --empty; then repeat the restore", volume.ErrBadRequest)

// moveAll moves each content that has one of these rows in the volume id, unless it is garbage.
func (m *Master) moveAll(ctx context.Context, rows []metadata.BlobRow, id volume.ID) error {
	if slices.ContainsFunc(rows, func(row metadata.BlobRow) bool { return row.Blob.ID.Volume == id && row.InTrash }) {
		return errTrashStays
	}
	moves, ctx := errgroup.WithContext(ctx)
	moves.SetLimit(parallelMoves)
	begun := map[metadata.ContentID]bool{}
	for _, row := range rows {
		if row.Blob.ID.Volume != id || !row.IsReferenced() || begun[row.Content] {
			continue
		}
		begun[row.Content] = true
		moves.Go(func() error {
			_, err := m.move(ctx, row.Content)
			return err
		})
	}
	return moves.Wait()
}
