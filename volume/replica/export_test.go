package replica

import (
	"context"
	"time"

	"weedd/volume"
)

// Waiting returns how many decisions and reads wait for a barrier.
func (r *Replica) Waiting() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.barrierWaiters)
}

// DeleteOne deletes a single file.
func (r *Replica) DeleteOne(ctx context.Context, key volume.Key, cookie volume.Cookie, after volume.Epoch) (size int64, err error) {
	res, err := r.Delete(ctx, volume.Deletions{Files: []volume.Deletion{{Key: key, Cookie: cookie}}, After: after})
	if err != nil {
		return 0, err
	}
	return res[0].Size, res[0].Err
}

// Wrote tells a Throttle what a write took.
func (p *Throttle) Wrote(took time.Duration) { p.observeWrite(took) }

// Queue returns how many writes the writer has not started with.
func (r *Replica) Queue() int {
	r.writer.queue.mu.Lock()
	defer r.writer.queue.mu.Unlock()
	return len(r.writer.queue.ops)
}

// BeginHandOver has r refuse writes, as while it waits for the leader.
func (r *Replica) BeginHandOver() { r.setHandingOver(true) }
