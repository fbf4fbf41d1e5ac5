package objects

import (
	"io"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/api/s3request"
	"weedd/daemon/s3/metadata"
)

// checkRoom refuses an upload that the quota of b has no room for, before its bytes are stored. It
// asks the metadata only if the bucket is nearly full, and then as an admin, so the caller's right to
// write must have been checked. An unknown size counts as 0. The command decides again.
func (h *Handlers) checkRoom(r *s3request.Request, b *metadata.Bucket, room metadata.Room) error {
	room.Size = max(room.Size, 0)
	if room.FitsInto(b) {
		return nil
	}
	_, err := h.metadata.Ask(r.Context(), metadata.Query{Caller: metadata.Caller{Admin: true}, Bucket: exactBucket(b), Room: new(room)})
	return err
}

// roomStep is how many bytes of a body of unknown length arrive between two queries for room.
const roomStep = 4 << 20

// withinQuota checks that a body fits the bucket's quota, and returns the reader to store it from. If
// the body's size is unknown, that reader fails soon after its bytes have passed the quota.
func (h *Handlers) withinQuota(r *s3request.Request, b *metadata.Bucket, room metadata.Room, body io.Reader) (io.Reader, error) {
	if err := h.checkRoom(r, b, room); err != nil {
		return nil, err
	}
	if room.Size >= 0 || b.Quota.Bytes == 0 {
		return body, nil
	}
	check := func(size int64) error {
		room.Size = size
		return h.checkRoom(r, b, room)
	}
	return &growingBody{body: body, check: check, allowed: b.Quota.Bytes - b.Usage.Bytes}, nil
}

// growingBody asks for room as its bytes arrive.
type growingBody struct {
	body    io.Reader
	check   func(size int64) error
	read    int64
	allowed int64 // without another check
}

// Read implements io.Reader. Beyond the bytes that are allowed, it checks the quota again after each roomStep.
func (g *growingBody) Read(p []byte) (int, error) {
	n, err := g.body.Read(p)
	g.read += int64(n)
	if g.read <= g.allowed {
		return n, err
	}
	g.allowed = g.read + roomStep
	// A query that merely fails ends no upload, since Apply decides again.
	if refusal := g.check(g.read); s3error.CodeOf(refusal) == s3error.QuotaExceeded {
		return 0, refusal
	}
	return n, err
}

// room returns the question whether the quota has room for a part of this size.
func (t partTarget) room(size int64) metadata.Room {
	return metadata.Room{Key: t.upload.Key, Size: size, Upload: t.upload.ID, Part: t.number}
}
