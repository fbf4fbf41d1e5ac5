package blobs

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	"weedd/cluster/master"
	"weedd/daemon/s3/data/customerkey"
	"weedd/daemon/s3/data/seal"
	"weedd/daemon/s3/metadata"
	"weedd/volume"
	"weedd/volume/base/membudget"
	"weedd/volume/needle"
)

// fullBlobSize is the size of the blobs of a long body. An upload holds one in memory while it arrives.
const fullBlobSize = metadata.MaxBlobSize / 4

// hardDiskBlobSize takes the place of fullBlobSize on hard disks. Each blob costs some seeks, which take as long as 4 MiB.
const hardDiskBlobSize = metadata.MaxBlobSize / 2

// backgroundBlobs is how many blobs a node stores while their uploads read on. So one upload keeps the
// disks busy, and many uploads, which do that anyway, hold about one blob each.
const backgroundBlobs = 6

// hardDiskBackgroundBlobs takes its place on hard disks. Each of those needs a queue, so that its blobs share their seeks.
const hardDiskBackgroundBlobs = 16

// The most blobs of one content; a command has room for that many. Only a small limits.file_size reaches them.
const (
	maxBlobs       = 1 << 16
	maxSealedBlobs = maxBlobs / 2 // its stamp doubles the size of a blob in a command
)

// Write implements Store. It stores r as blobs in the collection of the store, and discards them again if it fails.
func (c *Cluster) Write(ctx context.Context, origin Origin, r io.Reader, size int64) ([]metadata.Blob, error) {
	req, err := c.request()
	if err != nil {
		return nil, err
	}
	u := upload{master: c.opts.Master, origin: origin, id: rand.Text()[:uploadIDLength], background: c.background}
	fileSize := c.limits.Load().FileSize
	blobSize := int64(fullBlobSize)
	if c.opts.hasSlowDisk() {
		blobSize, u.background = hardDiskBlobSize, c.hardDiskBackground
	}
	body := &splitter{r: r, left: size, blobSize: min(blobSize, fileSize), maxPieces: maxBlobs, budget: c.opts.Uploads}
	body.awaitTurn = func(ctx context.Context, bytes int64) master.Request { return c.opts.Master.AwaitTurn(ctx, req, bytes) }
	if !origin.SealWith.IsZero() {
		if u.key, err = c.keys().Get(origin.SealWith); err != nil {
			return nil, err
		}
		body.blobSize, body.maxPieces, body.sealed = min(blobSize, seal.PlainSize(fileSize)), maxSealedBlobs, true
	}
	if size > body.maxPieces*body.blobSize {
		return nil, body.errTooManyBlobs()
	}
	blobs, err := u.storeAll(volume.WithReservedAccess(ctx), body)
	if now, _ := c.request(); err == nil && now.Spec != req.Spec { // the new store would refer to blobs outside its collection
		err = fmt.Errorf("%w: the store of S3 was given up during the upload", volume.ErrUnavailable)
	}
	if err != nil {
		c.Discard(blobs)
		return nil, err
	}
	return blobs, nil
}

func (s *splitter) errTooManyBlobs() error {
	return fmt.Errorf("%w: one request may bring %d blobs of %d bytes; upload in parts, or raise limits.file_size", volume.ErrTooLarge, s.maxPieces, s.blobSize)
}

// upload stores the blobs of one content.
type upload struct {
	master Master
	origin Origin
	id     string    // tells its blobs from those of other writes of the same key
	key    *seal.Key // nil leaves them plain

	background *semaphore.Weighted // of backgroundBlobs; all uploads share it
}

const uploadIDLength = 8

// storeAll reads body in pieces, and stores each as a blob, some of them while it reads on. It returns
// the blobs that it has stored in their order, also with an error, so that the caller can discard them.
func (u *upload) storeAll(ctx context.Context, body *splitter) ([]metadata.Blob, error) {
	if body.left > 0 && body.left <= min(body.blobSize, slowBlobSize) { // one piece, however slowly it arrives
		return u.storeOne(ctx, body)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	g, ctx := errgroup.WithContext(ctx)
	var slots []*metadata.Blob // one for each piece, in order; a slot stays zero unless its piece is stored
	var readErr error
	for !body.ended {
		p, err := body.next(ctx)
		if err != nil {
			cutShort := ctx.Err() != nil && err == ctx.Err() // not the body's fault: a blob has failed, or the caller has given up
			if !cutShort {
				readErr = err
			}
			cancel()
			break
		}
		if len(p.data) == 0 { // an empty body has no blob
			p.release()
			continue
		}
		slot := new(metadata.Blob)
		slots = append(slots, slot)
		u.start(g, p.last, func() (err error) {
			defer p.release()
			*slot, err = u.store(ctx, p)
			return err
		})
	}
	err := cmp.Or(readErr, g.Wait())
	if err == nil && !body.ended { // the caller has given up between two blobs
		err = ctx.Err()
	}
	return storedBlobs(slots), err
}

// storeOne stores a body that is certain to be one piece, without the goroutines of storeAll.
func (u *upload) storeOne(ctx context.Context, body *splitter) ([]metadata.Blob, error) {
	p, err := body.next(ctx)
	if err != nil {
		return nil, err
	}
	defer p.release()
	blob, err := u.store(ctx, p)
	if err != nil {
		return nil, err
	}
	return []metadata.Blob{blob}, nil
}

// start runs store in g. It returns at once if more of the body is to be read and one of the node's
// backgroundBlobs is free. Otherwise it waits until store has returned.
func (u *upload) start(g *errgroup.Group, last bool, store func() error) {
	if !last && u.background.TryAcquire(1) {
		g.Go(func() error {
			defer u.background.Release(1)
			return store()
		})
		return
	}
	stored := make(chan struct{})
	g.Go(func() error {
		defer close(stored)
		return store()
	})
	<-stored
}

// storedBlobs returns the blobs in those slots that have one.
func storedBlobs(slots []*metadata.Blob) (blobs []metadata.Blob) {
	for _, b := range slots {
		if b.Size > 0 {
			blobs = append(blobs, *b)
		}
	}
	return blobs
}

// store seals a piece if the upload has a key, and stores it without compression, a name or a type. Its label lets a
// salvage put the object together.
func (u *upload) store(ctx context.Context, p piece) (metadata.Blob, error) {
	blob, data := metadata.Blob{Size: int64(len(p.data))}, p.data
	if u.key != nil {
		blob.Seal, data = u.key.Seal(p.memory[:len(p.data)])
	}
	pairs, err := json.Marshal(Label{
		Bucket: u.origin.Bucket, Key: u.origin.Key, Upload: u.origin.Upload, Part: u.origin.Part, Write: u.id, Offset: p.offset, Last: p.last,
		SealKey: blob.Seal.Key, Salt: blob.Seal.Salt, Customer: u.origin.Customer,
	})
	if err != nil {
		return metadata.Blob{}, err
	}
	a, _, err := u.master.Submit(ctx, p.request, &needle.Needle{Flags: needle.FlagPairs, Pairs: pairs, Data: data, Frame: p.frame})
	if err != nil {
		return metadata.Blob{}, err
	}
	blob.ID = a.ID
	return blob, nil
}

// Label is the pairs of a blob's record. Their values are strings, as the format demands. A salvage
// puts objects together by them, also those that earlier releases have written.
type Label struct {
	Bucket string `json:"Bucket"`
	Key    string `json:"Key"`
	Upload string `json:"Upload,omitempty"`
	Part   int    `json:"Part,string,omitempty"`
	Write  string `json:"Write"`
	Offset int64  `json:"Offset,string,omitempty"`
	Last   bool   `json:"Last,string,omitempty"`

	// A sealed blob repeats its stamp here.
	SealKey seal.KeyID `json:"SealKey,omitzero"`
	Salt    seal.Salt  `json:"Salt,omitzero"`

	Customer customerkey.Stamp `json:"Customer,omitzero"`
}

// piece is the bytes of one blob, with their memory.
type piece struct {
	data    []byte
	memory  []byte        // begins with data, and has room for the tags if that is to be sealed
	frame   *needle.Frame // in which data lies; nil if it is small
	charge  *membudget.UploadCharge
	request master.Request // with which it has had its turn
	offset  int64          // in the content
	last    bool
}

func (p piece) release() { p.charge.End() }

const (
	// A client that needs more than slowTime for slowBlobSize bytes gets blobs of that size, so that it
	// holds little memory.
	slowBlobSize = 1 << 20
	slowTime     = time.Second
	// A client that sends quickProofSize bytes within quickProofTime gets a whole buffer at once. That spares
	// a copy, and lets its MD5 be computed in one long run.
	quickProofSize = 256 << 10
	quickProofTime = 50 * time.Millisecond
)

// splitter reads a body in pieces.
//
// Each piece is an upload of its own to the budget. So one that has arrived is stored and frees its
// memory whatever the next one waits for, and uploads cannot block each other.
type splitter struct {
	r         io.Reader
	left      int64 // bytes that r still has; negative if that is not known
	blobSize  int64
	maxPieces int64
	sealed    bool // the pieces will be
	budget    *membudget.Uploads
	awaitTurn func(ctx context.Context, bytes int64) master.Request // see master.Master.AwaitTurn

	offset int64
	pieces int64
	fast   bool    // the last piece came fast, so the next one gets its whole buffer at once
	ahead  []byte  // the first byte of the next piece, if it has been read
	probe  [1]byte // ahead lies in it
	ended  bool    // r has ended as it should
}

// next reads the next piece of the body into memory that is charged to the upload budget. The caller must release the
// piece. Only the first piece may be empty. The last one is returned only after the body has ended without an error, so
// a small object with a wrong digest stores no blob.
func (s *splitter) next(ctx context.Context) (p piece, err error) {
	s.pieces++
	if s.pieces > s.maxPieces {
		return p, s.errTooManyBlobs()
	}
	maxSize := s.blobSize
	if s.left >= 0 { // the size of the body is known
		maxSize = min(maxSize, s.left)
	}
	if maxSize > 0 {
		p.request = s.awaitTurn(ctx, maxSize) // before the piece gets memory, which others would have to wait for
	}
	firstBuffer := min(maxSize, membudget.FirstPiece) // the buffer starts small, and grows as bytes arrive
	if s.fast {                                       // the previous piece came fast
		firstBuffer = maxSize
	}
	continuesUpload := s.offset > 0
	if p.charge, err = s.budget.AdmitPiece(ctx, max(firstBuffer, 1), maxSize, continuesUpload); err != nil {
		return p, err
	}
	s.grow(&p, firstBuffer)
	p.data = append(p.data, s.ahead...) // the byte that findEnd has read ahead
	s.ahead = nil
	err = s.fill(ctx, &p, maxSize)
	if err == nil {
		err = s.findEnd(int64(len(p.data)))
	}
	if err != nil {
		p.release()
		return piece{}, err
	}
	p.offset, p.last = s.offset, s.ended
	s.offset += int64(len(p.data))
	return p, nil
}

// grow moves the data of p to a buffer of n bytes, which the budget has allowed. The tags follow these
// bytes, so that sealing needs no second buffer. They are too few to count.
func (s *splitter) grow(p *piece, n int64) {
	room := n
	if s.sealed {
		room = seal.StoredSize(n)
	}
	if p.data == nil && n <= membudget.FirstPiece {
		p.memory = make([]byte, 0, room)
	} else {
		p.frame, p.memory = p.charge.Frame(p.data, room)
	}
	p.data = p.memory[:len(p.memory):n]
}

// fill reads up to maxSize bytes of the body into p. Each time the buffer is full, it gets memory from the budget for a
// larger one. The piece of a slow client ends once it has slowBlobSize bytes, so that such a client holds little
// memory. It records in s.fast whether the client has been fast.
func (s *splitter) fill(ctx context.Context, p *piece, maxSize int64) error {
	var timeReading time.Duration
	for {
		began := time.Now()
		if err := s.readInto(ctx, p); err != nil {
			return err
		}
		timeReading += time.Since(began)
		have := int64(len(p.data))
		s.fast = timeReading <= slowTime*time.Duration(have)/slowBlobSize // at least slowBlobSize bytes in each slowTime
		if s.ended || have == maxSize || have >= slowBlobSize && !s.fast {
			return nil
		}
		bufferSize := min(4*have, maxSize)
		if have >= slowBlobSize || have >= quickProofSize && timeReading <= quickProofTime { // the client has proved fast
			bufferSize = maxSize
		}
		bufferSize, err := p.charge.Grow(bufferSize, maxSize, have) // waits for memory, and grants bufferSize or maxSize
		if err != nil {
			return err
		}
		s.grow(p, bufferSize)
	}
}

// readInto reads until the buffer of p is full, or r ends.
func (s *splitter) readInto(ctx context.Context, p *piece) error {
	for len(p.data) < cap(p.data) {
		if err := ctx.Err(); err != nil {
			return err
		}
		n, err := s.r.Read(p.data[len(p.data):cap(p.data)])
		p.data = p.data[:len(p.data)+n]
		s.ended = err == io.EOF
		if s.ended {
			return nil
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// findEnd is called after a piece of pieceSize bytes, and sets s.ended if that was the last. Unless the stated size
// promises more bytes, it finds out by reading one byte ahead, which s.ahead keeps for the next piece. It fails if the
// body is longer or shorter than its stated size.
func (s *splitter) findEnd(pieceSize int64) error {
	hasStatedSize := s.left >= 0
	if hasStatedSize {
		s.left -= pieceSize
	}
	for !s.ended && len(s.ahead) == 0 && s.left <= 0 { // left is negative if no size was stated
		n, err := s.r.Read(s.probe[:])
		if err != nil && err != io.EOF {
			return err
		}
		s.ahead = s.probe[:n]
		s.ended = n == 0 && err == io.EOF
	}
	switch {
	case hasStatedSize && len(s.ahead) > 0:
		return ErrTooLong
	case s.ended && s.left > 0:
		s.ended = false // ended stands only for a proper end
		return io.ErrUnexpectedEOF
	}
	return nil
}
