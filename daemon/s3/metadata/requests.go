package metadata

import (
	"bytes"
	"time"
)

// rememberFor is how long, by the store's time, a command can be repeated after its Command.After
// was the newest index. Its outcome is forgotten within about twice that time.
const rememberFor = 5 * time.Minute

// requestWindow says which outcomes the store remembers. Their rows sort by Command.After, so new
// ones are written near the end of their table, and old ones deleted from its start.
type requestWindow struct {
	Oldest    uint64 // the least Command.After that is answered
	Next      uint64 // becomes Oldest when rememberFor has passed since NextSince
	NextSince time.Time
	// DeletedTo is the key below which all rows are gone. No scan crosses their tombstones.
	DeletedTo []byte
}

// covers reports whether every earlier attempt of a command, whose Command.After is after, would still have its
// row of outcome at the entry index. An after that is not below index is from a log that a recovery has dropped.
func (q *requestWindow) covers(after, index uint64) bool { return q.Oldest <= after && after < index }

// advance moves the window on once in each rememberFor: the index that was noted then becomes the
// oldest that is answered, and the present index is noted.
func (q *requestWindow) advance(index uint64, now time.Time) {
	switch {
	case q.NextSince.IsZero():
		q.Next, q.NextSince = index, now
	case now.Sub(q.NextSince) >= rememberFor:
		q.Oldest = max(q.Oldest, q.Next)
		q.Next, q.NextSince = index, now
	}
}

// forgetRequests deletes a bounded number of the outcomes that have left the window of requests. The
// bound is above what an entry with that many commands adds, so the table does not grow under any load.
func forgetRequests(w *writer, commands int) {
	q := &w.state.Requests
	q.advance(w.state.Index, w.state.Now)
	if q.DeletedTo == nil {
		q.DeletedTo = idKey(requestTable, uint64(0))
	}
	// Each call goes on at DeletedTo, so it does not cross the tombstones of the outcomes that are gone.
	budget, end := 256+2*commands, idKey(requestTable, q.Oldest)
	for key := range w.between(q.DeletedTo, end) {
		budget--
		if budget < 0 {
			end = bytes.Clone(key)
			break
		}
		w.batch.Delete(bytes.Clone(key))
	}
	q.DeletedTo = end
}
