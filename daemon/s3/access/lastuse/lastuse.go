// Package lastuse notes when each access key is used. It does so at the leader of the metadata, which every request
// passes, whichever master serves it.
//
// The first use in an hour is stored in the metadata before its request goes on. After that command the cluster could no
// longer downgrade to 0.4.0. So while it still can, the uses are only in the leader's memory, which knows those since
// its term began.
package lastuse

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"weedd/daemon/s3/metadata"
	"weedd/volume/base/pace"
)

const (
	// maxWait is how long a request waits for its use to be stored, so that reads go on while the masters' disks stall.
	maxWait    = time.Second
	retryPause = time.Second
	maxBatch   = 5000 // uses in one command
)

// Options is what a Recorder needs of its leader.
type Options struct {
	Now      func() time.Time
	MayStore func() bool // whether the cluster is known to use metadata.LastUseVersion; see Recorder.Allow
	Store    func(context.Context, *metadata.NoteUses) error
}

// Recorder notes the uses of one term. It is safe for concurrent use.
type Recorder struct {
	opt     Options
	began   time.Time
	wake    chan struct{}
	allowed atomic.Bool

	mu       sync.RWMutex
	latest   map[string]*use // by access key; a gateway has checked the secret of each
	unstored map[string]*use
}

// use is the first request that an access key has signed in an hour.
type use struct {
	serial uint64 // an access key that was deleted and added again has another, and has lost its stored use
	hour   time.Time

	settled <-chan struct{} // closed once its requests need not wait
	settle  func()
}

// New returns the Recorder of a term that begins now.
func New(opt Options) *Recorder {
	return &Recorder{opt: opt, began: opt.Now(), wake: make(chan struct{}, 1), latest: map[string]*use{}, unstored: map[string]*use{}}
}

// Note notes that the callers have used their access keys. It returns once the new uses are stored, or after maxWait.
func (r *Recorder) Note(ctx context.Context, callers ...metadata.Caller) {
	var waiting []*use
	for _, c := range callers {
		if c.AccessKey == "" {
			continue
		}
		u := r.useOf(c, r.opt.Now().Truncate(time.Hour))
		select {
		case <-u.settled:
		default:
			waiting = append(waiting, u)
		}
	}
	for _, u := range waiting {
		select {
		case <-u.settled:
		case <-ctx.Done():
		}
	}
}

// useOf returns the use of a caller's access key in an hour, and begins to store one that is new.
func (r *Recorder) useOf(c metadata.Caller, hour time.Time) *use {
	covers := func(u *use) bool { return u != nil && u.serial == c.Serial && !u.hour.Before(hour) }
	r.mu.RLock()
	u := r.latest[c.AccessKey]
	r.mu.RUnlock()
	if covers(u) {
		return u
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if u := r.latest[c.AccessKey]; covers(u) {
		return u
	}
	wait, settle := context.WithTimeout(context.Background(), maxWait)
	u = &use{serial: c.Serial, hour: hour, settled: wait.Done(), settle: settle}
	r.latest[c.AccessKey], r.unstored[c.AccessKey] = u, u
	if r.allowed.Load() || r.opt.MayStore() {
		r.Allow()
	} else {
		settle()
	}
	return u
}

// Allow has Run store what is only in memory, and all later uses. Call it when the log shows that the cluster uses
// metadata.LastUseVersion, which Options.MayStore may learn later.
func (r *Recorder) Allow() {
	r.allowed.Store(true)
	select {
	case r.wake <- struct{}{}:
	default:
	}
}

// Run stores uses until ctx ends.
func (r *Recorder) Run(ctx context.Context) {
	for {
		select {
		case <-r.wake:
		case <-ctx.Done():
			return
		}
		for r.storeAll(ctx) != nil {
			if !pace.Sleep(ctx, retryPause) {
				return
			}
		}
	}
}

// storeAll stores the uses that are only in memory. Its last command says since when all are stored.
func (r *Recorder) storeAll(ctx context.Context) error {
	r.mu.RLock()
	uses := maps.Clone(r.unstored)
	r.mu.RUnlock()
	for accessKeys := range slices.Chunk(slices.Sorted(maps.Keys(uses)), maxBatch) {
		var note metadata.NoteUses
		for _, id := range accessKeys {
			note.Uses = append(note.Uses, metadata.Use{AccessKey: id, At: uses[id].hour})
		}
		if len(accessKeys) == len(uses) {
			note.Since = r.began
		}
		if err := r.opt.Store(ctx, &note); err != nil {
			return err
		}
		r.mu.Lock()
		for _, id := range accessKeys {
			if r.unstored[id] == uses[id] { // else a later one has come meanwhile
				delete(r.unstored, id)
			}
			uses[id].settle()
			delete(uses, id)
		}
		r.mu.Unlock()
	}
	return nil
}

// Complete adds the uses in memory to the stored ones. It clears a use from before LastUse.Since, because an unknown
// use may have followed it.
func (r *Recorder) Complete(stored map[string]metadata.LastUse) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	for id, last := range stored {
		if u := r.latest[id]; u != nil && u.hour.After(last.At) {
			last.At = u.hour
		}
		if last.Since.IsZero() {
			last.Since = r.began
		}
		if last.At.Add(time.Hour).Before(last.Since) {
			last.At = time.Time{}
		}
		stored[id] = last
	}
}
