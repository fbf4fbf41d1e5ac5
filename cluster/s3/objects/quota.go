package objects

import (
	"weedd/cluster/names"
	"weedd/cluster/s3/s3request"
)

// checkRoom refuses bytes that the quota of b would refuse, before they are read. The caller of r
// must be known to have the right to write. Apply decides again, and alone for a negative size,
// which is unknown. Only a bucket that is nearly full costs a query.
func (h *Handlers) checkRoom(r *s3request.Request, b *names.Bucket, room names.Room) error {
	if room.Size = max(room.Size, 0); room.FitsInto(b) {
		return nil
	}
	_, err := h.names.Ask(r.Context(), names.Query{Caller: names.Caller{Admin: true}, Bucket: exactBucket(b), Room: new(room)})
	return err
}

// room asks for this place to get size bytes.
func (t partTarget) room(size int64) names.Room {
	return names.Room{Key: t.upload.Key, Size: size, Upload: t.upload.ID, Part: t.number}
}
