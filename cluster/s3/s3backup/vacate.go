package s3backup

import (
	"context"
	"fmt"
	"io"
	"slices"

	"golang.org/x/sync/errgroup"

	"weedd/cluster/names"
	"weedd/cluster/names/s3error"
	"weedd/volume"
)

// parallelMoves are the contents that move at a time.
const parallelMoves = 8

// vacate empties a volume of the blobs that are in use: each content that has a blob there gets new ones. The request
// is a query for the rows of the blob table, which are sorted by volume, from the start of that volume. The volume must
// be read-only, so that the new blobs go to others.
func (s *Server) vacate(ctx context.Context, q names.Query, _ io.Reader, _ io.Writer) (any, error) {
	if q.BlobRows == nil {
		return nil, errNotForRestores
	}
	q.Caller = admin
	for id := q.BlobRows.After.Volume; q.BlobRows.After.Volume == id; { // page by page, until a page ends in a later volume
		answer, err := s.Names.Ask(ctx, q)
		if err == nil {
			err = s.moveAll(ctx, answer.BlobRows, id)
		}
		if err != nil || !answer.More {
			return replyWith(names.Result{}, err)
		}
		q.BlobRows.After = answer.BlobRows[len(answer.BlobRows)-1].Blob.ID
	}
	return replyWith(names.Result{}, nil)
}

// moveAll moves each content that has one of these rows in the volume id, unless it is garbage.
func (s *Server) moveAll(ctx context.Context, rows []names.BlobRow, id volume.ID) error {
	moves, ctx := errgroup.WithContext(ctx)
	moves.SetLimit(parallelMoves)
	begun := map[names.ContentID]bool{}
	for _, row := range rows {
		if row.Blob.ID.Volume != id || !row.IsNamed() || begun[row.Content] {
			continue
		}
		begun[row.Content] = true
		moves.Go(func() error {
			_, err := s.move(ctx, row.Content)
			return err
		})
	}
	return moves.Wait()
}

// move swaps the blobs of a content for a copy of them, and returns their size. That is 0 if the content has lost its
// name meanwhile. If its bytes cannot be read for good, the refusal names its object.
func (s *Server) move(ctx context.Context, id names.ContentID) (size int64, _ error) {
	old, err := s.namedContent(ctx, id)
	if err != nil {
		return 0, unlessGarbage(err)
	}
	err = s.swapForCopy(ctx, old)
	if err == nil {
		return old.Part.Size, nil
	}
	if _, gone := s.namedContent(ctx, id); gone != nil { // its blobs may have been collected, which is no loss
		return 0, unlessGarbage(gone)
	}
	object := fmt.Sprintf("Object %q of bucket %q", old.Key, old.Bucket)
	if old.Version != "" {
		object += ", version " + string(old.Version) + ","
	}
	switch lostKey := s.lostKey(err); {
	case !lostKey.IsZero() && slices.ContainsFunc(old.Blobs, func(b names.Blob) bool { return b.Seal.Key == lostKey }):
		return 0, s3error.New(s3error.InvalidRequest, "%s needs the encryption key %s, which no master that is up has.", object, lostKey)
	case isLost(err), s3error.CodeOf(err) == s3error.BadDigest:
		return 0, s3error.New(s3error.InvalidRequest, "%s has lost bytes. If a volume server is down, its return may end that. Otherwise repair or delete it.", object)
	}
	return 0, err
}

// unlessGarbage returns the error of a query for a content, or nil if that says that it has no name.
func unlessGarbage(err error) error {
	if s3error.CodeOf(err) == s3error.PreconditionFailed {
		return nil
	}
	return err
}

func (s *Server) swapForCopy(ctx context.Context, old *names.NamedContent) error {
	r, w := io.Pipe()
	var reading errgroup.Group
	reading.Go(func() error {
		return w.CloseWithError(s.Blobs.Read(ctx, progressWriter{ctx, w}, old.Blobs, 0, old.Part.Size))
	})
	defer reading.Wait()
	defer r.Close()
	return s.swap(ctx, old, r)
}
