package restore

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"golang.org/x/sync/errgroup"

	"weedd/daemon/backup"
	"weedd/daemon/s3/metadata"
	"weedd/volume"
)

// window is how many small objects are sorted together, in up to 2 KiB of memory each.
const window = 1 << 14

// objectQueue starts the writes of objects, which it gets in the order of their keys. It starts them a window
// at a time in the order of their blobs, so that a disk does not seek for each, and a bucket gets no request for each.
type objectQueue struct {
	waiting []objectWrite
	weight  int64 // of waiting, in small objects

	writes *errgroup.Group
	writer *objectWriter
	count  func(*backup.Object, FileState, error) error

	target  targetBucket
	present *objectCursor
	key     string
	newest  chan struct{} // closed when the newest version of key is done
	inParts chan struct{} // likewise for the latest that was added of its versions in parts, or else for the newest
}

type objectWrite struct {
	// round is 1 for a write that waits for another, and otherwise 0.
	round int
	blob  volume.FileID // the first that it reads; zero to keep its place
	run   func() error
}

func firstBlob(o *backup.Object) volume.FileID {
	if len(o.Blobs) == 0 || len(o.Blobs[0]) == 0 {
		return volume.FileID{}
	}
	return o.Blobs[0][0].ID
}

// flush starts the writes that wait. Keys of blobs rise about as their places in a log do.
func (q *objectQueue) flush(ctx context.Context) error {
	slices.SortStableFunc(q.waiting, func(a, b objectWrite) int {
		return cmp.Or(cmp.Compare(a.round, b.round), cmp.Compare(a.blob.Volume, b.blob.Volume), cmp.Compare(a.blob.Key, b.blob.Key))
	})
	for _, w := range q.waiting {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		q.writes.Go(w.run)
	}
	q.waiting, q.weight = nil, 0
	return nil
}

func (q *objectQueue) beginBucket(target targetBucket) {
	q.target, q.key = target, ""
	q.present = &objectCursor{store: q.writer.store, bucket: target.ref, prefix: q.writer.selection.Scope.Prefix, more: target.hadObjects}
}

func (q *objectQueue) add(ctx context.Context, o *backup.Object) error {
	switch {
	case q.target.isSkipped:
		q.writer.opt.Progress.Add(o.Size)
	case q.target.versioning != metadata.Unversioned:
		q.addVersion(ctx, o)
	default:
		old, err := q.present.find(ctx, o.Key)
		if err != nil {
			return err
		}
		bucket := q.target.ref
		q.waiting = append(q.waiting, objectWrite{blob: firstBlob(o), run: func() error {
			state, err := q.writer.restore(ctx, bucket, o, old, true)
			return q.count(o, state, err)
		}})
	}
	q.weight += 1 + int64(o.PartCount) + o.Size>>20
	if q.weight < window {
		return nil
	}
	return q.flush(ctx)
}

// addVersion adds the write of one version. The old versions of a key wait for its newest, which
// comes first. Otherwise one of them would be current for a while, and would forget when it was
// replaced. Versions in parts also wait for each other, since a key has only one restoreUpload at a
// time.
func (q *objectQueue) addVersion(ctx context.Context, o *backup.Object) {
	versions, done := versionWriter{q.writer, q.target}, make(chan struct{})
	var before chan struct{}
	write := objectWrite{round: 1, blob: firstBlob(o)}
	switch {
	case o.Key != q.key:
		q.key, q.newest, q.inParts = o.Key, done, done
		write.round = 0
	case o.PartCount > 0:
		before, q.inParts = q.inParts, done
		write.blob = volume.FileID{} // it must start after the one that it waits for
	default:
		before = q.newest
	}
	write.run = func() error {
		if before != nil {
			select {
			case <-before:
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		state, err := versions.restore(ctx, o)
		err = q.count(o, state, err)
		if err == nil { // else ctx ends
			close(done)
		}
		return err
	}
	q.waiting = append(q.waiting, write)
}

// objectCursor finds the present objects of a bucket, a page at a time.
type objectCursor struct {
	store  metadata.Store
	bucket metadata.BucketRef
	prefix string

	page  []metadata.Object
	after string // no key up to this one is asked for again
	more  bool
}

// find returns the object with a key, or nil. The keys of the calls must rise.
func (c *objectCursor) find(ctx context.Context, key string) (*metadata.Object, error) {
	for {
		for len(c.page) > 0 && c.page[0].Key < key {
			c.after, c.page = max(c.after, c.page[0].Key), c.page[1:]
		}
		switch {
		case len(c.page) > 0 && c.page[0].Key == key:
			return &c.page[0], nil
		case len(c.page) > 0 || !c.more:
			c.after = key
			return nil, nil
		}
		answer, err := c.store.Ask(ctx, metadata.Query{Bucket: c.bucket, ListObjects: &metadata.Page{Prefix: c.prefix, After: c.after, Limit: metadata.MaxPage}})
		if err != nil {
			return nil, fmt.Errorf("list bucket %s: %w", c.bucket.Name, err)
		}
		c.page, c.more = answer.Objects, answer.More
	}
}
