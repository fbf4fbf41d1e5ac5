package api

import (
	"context"
	"sync"
	"sync/atomic"

	"weedd/daemon/s3/access/audit"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/api/s3rules"
	"weedd/daemon/s3/metadata"
)

// callRecord is what one request has asked of the metadata. It is also that request's context, so the
// calls of every handler find it.
type callRecord struct {
	context.Context
	counted atomic.Bool

	corsRules []s3rules.CORSRule // that it has put

	// For the audit log. Only the handler's goroutine sends prechecks, but a rewind sends several commands at once.
	mu        sync.Mutex
	rewound   []audit.Line
	object    string // which a form names in its body
	deletions []metadata.Deletion
	result    metadata.Result // of the last command

	// The events of the commands that an admin key has sent, and of those among them that have succeeded.
	asked, made []string
}

type callRecordKey struct{}

// Value implements context.Context.
func (c *callRecord) Value(key any) any {
	if key == (callRecordKey{}) {
		return c
	}
	return c.Context.Value(key)
}

// count reports whether a call to the metadata counts for the request limit of its key. Only the first signed
// call of a request does. That call comes before any blob is stored or sent, so a refusal wastes no work.
func (c *callRecord) count(caller metadata.Caller) bool {
	if caller.AccessKey == "" {
		return false
	}
	countedBefore := c.counted.Swap(true)
	return !countedBefore
}

// clientCalls is the metadata as the handlers get it. It notes each call in the callRecord of its request, and counts the
// calls that wait. It refuses none of them, so an upload or a download that has begun is never lost to the limit.
type clientCalls struct {
	store          metadata.Store
	waiting, limit atomic.Int64
}

// admit refuses a new request while too many wait.
func (s *clientCalls) admit() error {
	if limit := s.limit.Load(); limit > 0 && s.waiting.Load() >= limit {
		return s3error.New(s3error.SlowDown, "%d requests already wait for the leader of the metadata (limits.held_requests).", limit)
	}
	return nil
}

// Do implements metadata.Store. It notes in the request's record what the audit log and the warning about CORS rules
// need, and marks the call that counts for the key's request limit.
func (s *clientCalls) Do(ctx context.Context, c metadata.Command) (metadata.Result, error) {
	s.waiting.Add(1)
	defer s.waiting.Add(-1)
	record, ok := ctx.Value(callRecordKey{}).(*callRecord)
	if !ok {
		return s.store.Do(ctx, c)
	}
	c.Caller.CountsForLimit = record.count(c.Caller)
	result, err := s.store.Do(ctx, c)
	record.note(c, result, err)
	return result, err
}

func (c *callRecord) note(command metadata.Command, result metadata.Result, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !command.UndoableTo.IsZero() {
		if err == nil {
			c.rewound = append(c.rewound, audit.Rewound(command, result)...)
		}
		return
	}
	if command.DeleteObjects != nil {
		c.deletions = command.DeleteObjects.Objects
	}
	if command.UpdateBucket != nil && command.UpdateBucket.CORS != nil {
		c.corsRules = *command.UpdateBucket.CORS
	}
	if command.Caller.Manages {
		report, _ := command.Report()
		c.asked = append(c.asked, report.Event)
		if err == nil {
			c.made = append(c.made, report.Event)
		}
	}
	c.result = result
}

// Ask implements metadata.Store.
func (s *clientCalls) Ask(ctx context.Context, q metadata.Query) (metadata.Answer, error) {
	s.waiting.Add(1)
	defer s.waiting.Add(-1)
	if record, ok := ctx.Value(callRecordKey{}).(*callRecord); ok {
		q.Caller.CountsForLimit = record.count(q.Caller)
		if q.Precheck != nil {
			record.object = q.Precheck.Key
		}
	}
	return s.store.Ask(ctx, q)
}
