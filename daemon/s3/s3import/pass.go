// Package s3import brings the buckets of another S3 into weedd.
//
// A pass compares the listings of both sides, and mends what differs. So any pass may
// be interrupted, and the next one goes on. weedd keeps a record of what passes have found, for the report, and against
// mass removals. Before the finish, checks compare both sides by other means; see compare.go.
package s3import

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"weedd/daemon/s3/admin/admincall"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
)

// checkpointTime is the least time between two calls of Pass.Checkpoint.
const checkpointTime = 10 * time.Second

// Pass makes the versions of an importing bucket those of its source.
type Pass struct {
	Source *Source
	Store  metadata.Store
	Bucket *admincall.ImportedBucket // nil if it does not exist yet, which needs CountOnly

	Versioned bool // the bucket has or had versioning, on both sides
	Locked    bool // it has object lock, likewise

	StoresPlain bool // weedd's encryption is off

	CountOnly bool // the pass changes nothing, and counts what it would do
	// Thorough compares the tags and the lock of each version, even if the source must be asked for each.
	Thorough bool
	Parallel int // versions at a time; at least 1

	Keys []string // to bring even if the listing leaves them out
	// IsMassRemoval gets how much the pass would remove, and how much the source lists. If it reports true,
	// the pass keeps them. It may be nil.
	IsMassRemoval func(removed amount, listed listingSize) bool
	// CheckDrained returns nil if an empty listing may be believed.
	CheckDrained func() error
	// BeforeRemoval is called before versions that the source has not listed are removed. An error ends the pass. It
	// may be nil.
	BeforeRemoval func() error
	// Checkpoint gets the findings so far, before the first change and then now and then. It may be nil.
	Checkpoint func([]Findings) error

	Progress *Progress     // may be nil
	Found    func(Finding) // gets each finding, one at a time; may be nil
}

// Result is what one pass has done.
type Result struct {
	Counts
	Findings []Findings

	Locks // complete only after a thorough pass

	Listing  time.Duration // how long it has waited for listings
	LastPass time.Duration // about how long a thorough pass takes that has nothing to copy

	nullMarkers int64 // of Markers
}

// run is one pass while it runs.
type run struct {
	Pass
	tally
	fail context.CancelCauseFunc

	jobs    chan func()
	pending sync.WaitGroup      // counts the jobs
	long    *semaphore.Weighted // of the transfers from longTransfer bytes on

	named map[string]bool // those of Keys that the listing has not shown; only the merge uses it

	nullMarkers int64 // how many the listing has shown; only the merge uses it

	checkpointed chan time.Time // has the time of the last checkpoint, except while one is made

	lacksTags bool // the source knows no tags; set before the first version that is no marker
	timing    timing
}

// Run makes the pass. With an error it has not reached the end, and the result has what it did until then.
func (p Pass) Run(ctx context.Context) (Result, error) {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	r := newRun(p, fail)
	var workers sync.WaitGroup
	for range p.Parallel {
		workers.Go(r.work)
	}
	if err := newMerge(r).walk(ctx); err != nil {
		fail(p.Source.Explain(err))
	}
	close(r.jobs)
	workers.Wait()
	result := r.result
	result.nullMarkers = r.nullMarkers
	result.Listing, result.LastPass = r.timing.listing, r.timing.estimate(p.Parallel)
	return result, context.Cause(ctx)
}

func newRun(p Pass, fail context.CancelCauseFunc) *run {
	longTransfers := max(1, p.Parallel/2)
	r := &run{
		Pass:   p,
		shared: p.Progress, tell: p.Found,
		fail:         fail,
		jobs:         make(chan func(), metadata.MaxPage),
		long:         semaphore.NewWeighted(int64(longTransfers)),
		named:        map[string]bool{},
		checkpointed: make(chan time.Time, 1),
	}
	r.checkpointed <- time.Time{} // there was no checkpoint yet, so the first one is due at once
	for _, key := range p.Keys {
		r.named[key] = true
	}
	return r
}

func (r *run) work() {
	for job := range r.jobs {
		job()
		r.pending.Done()
	}
}

// checkpoint is called before each change. It has the findings so far saved, at most once in checkpointTime.
func (r *run) checkpoint() {
	last := <-r.checkpointed // the channel serves as a lock, so other workers wait for this checkpoint
	if r.Checkpoint != nil && time.Since(last) >= checkpointTime {
		if err := r.Checkpoint(r.findings()); err != nil {
			r.fail(err)
		}
		last = time.Now()
	}
	r.checkpointed <- last
}

// start has a worker do something for a version. An error that concerns only this version becomes a finding. Any other
// ends the pass.
func (r *run) start(ctx context.Context, o *metadata.Object, do func() error) {
	r.pending.Add(1)
	r.jobs <- func() {
		if ctx.Err() != nil {
			return
		}
		err := do()
		if err == nil || ctx.Err() != nil {
			return
		}
		kind := kindOf(err)
		concernsAll := kind == ""
		if !concernsAll && isTransient(err) {
			// The retries have not helped. Either this version is damaged, or the whole source is down.
			concernsAll = r.Source.checkAlive(ctx) != nil
		}
		if concernsAll {
			r.fail(fmt.Errorf("%q: %w", o.Key, r.Source.Explain(err)))
			return
		}
		r.note(kind, o, err.Error())
	}
}

// unstorableError says why weedd cannot keep a version.
type unstorableError struct{ error }

// kindOf returns the finding for an error that concerns one version, or "".
func kindOf(err error) Kind {
	if e, ok := errors.AsType[*sourceError](err); ok {
		return e.kind()
	}
	if _, ok := errors.AsType[unstorableError](err); ok {
		return Unstorable
	}
	switch s3error.CodeOf(err) {
	case s3error.PreconditionFailed, s3error.NoSuchKey, s3error.NoSuchVersion, s3error.NoSuchUpload: // by another run
		return Changed
	case s3error.ImportAddsOnly:
		return Kept
	case s3error.InvalidArgument: // such as an ETag that is too long
		return Unstorable
	case s3error.BadDigest:
		return Failed
	}
	return ""
}

// timing measures what a thorough pass must do even if nothing has changed.
type timing struct {
	listing     time.Duration // spent waiting for pages; only the merge adds to it
	undescribed atomic.Int64  // versions whose tags and lock are not in the listing
	asked       atomic.Int64  // those for which the source was asked
	asking      atomic.Int64  // nanoseconds that it took
}

// sampleSize is for how many versions a pass asks even if it is not thorough, to learn how long that takes.
const sampleSize = 100

// estimate returns about how long a thorough pass takes that has nothing to copy.
func (t *timing) estimate(parallel int) time.Duration {
	timePerVersion := time.Duration(t.asking.Load() / max(1, t.asked.Load()))
	versionsPerWorker := divideRoundingUp(t.undescribed.Load(), int64(parallel))
	return t.listing + timePerVersion*time.Duration(versionsPerWorker)
}
