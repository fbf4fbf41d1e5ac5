package declaration

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"weedd/cluster"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
	"weedd/volume"
	"weedd/volume/base/pace"
)

const (
	// quickRetry and slowRetry are the pauses between attempts: while clients wait, and after that.
	quickRetry = 100 * time.Millisecond
	slowRetry  = 10 * time.Second
	// patience is how long the declaration keeps a node unready that has a leader. S3 may wait for
	// other masters, which a rolling restart reaches only once this one is ready.
	patience = 30 * time.Second
)

var admin = metadata.Caller{Admin: true}

// Options are the parts of an Applier.
type Options struct {
	Declaration
	Metadata   metadata.Store
	HasLeader  func() bool // of the masters
	IsOnlyHost func() bool // with masters
	Note       func(context.Context, metadata.Report)
	Log        *slog.Logger
}

// Applier adds what is declared to the metadata. Safe for concurrent use.
type Applier struct {
	opts    Options
	settled atomic.Bool // the declaration is applied, or waiting for it is of no use
	overdue atomic.Bool // patience has run out
}

// NewApplier starts nothing; see Run.
func NewApplier(o Options) *Applier {
	a := &Applier{opts: o}
	a.settled.Store(a.isEmpty())
	return a
}

func (a *Applier) isEmpty() bool {
	return a.opts.Key == nil && len(a.opts.Keys)+len(a.opts.Buckets)+len(a.opts.Policies)+len(a.opts.Groups) == 0
}

// Reasons says why the node should get no requests yet; nil if it should.
func (a *Applier) Reasons() []string {
	if a.settled.Load() || a.overdue.Load() {
		return nil
	}
	return []string{"S3 does not have the declared key and buckets yet"}
}

// Run adds the keys and the buckets that the configuration declares, and retries until that succeeds or ctx ends.
// Meanwhile the node reports itself unready, and Run retries quickly. Both end once an error needs the operator, or the
// cluster has had a leader for longer than patience. From then on Run retries slowly.
func (a *Applier) Run(ctx context.Context) {
	if a.isEmpty() {
		return
	}
	ledSince, warned := time.Now(), false
	for {
		err := a.apply(ctx)
		if err == nil {
			a.reportDifferences(ctx)
			return
		}
		if !a.opts.HasLeader() {
			ledSince = time.Now()
		}
		if time.Since(ledSince) > patience {
			a.overdue.Store(true)
		}
		pause := quickRetry
		if len(a.Reasons()) == 0 { // the declaration no longer keeps the node unready
			pause = slowRetry
		}
		if isLasting(err) && !warned {
			a.opts.Log.Warn("the declared key or buckets cannot be added yet; this master keeps trying", "err", err)
			warned = true
		}
		if !pace.Sleep(ctx, pause) {
			return
		}
	}
}

// Settle applies the declaration before a client's call, so that no early client hears that its key is unknown. It fails
// while a later attempt may still apply the declaration. After an error that needs the operator it succeeds, so that calls go on.
func (a *Applier) Settle(ctx context.Context) error {
	if a.settled.Load() {
		return nil
	}
	err := a.apply(ctx)
	switch {
	case a.settled.Load():
		return nil
	case errors.Is(err, volume.ErrOutcomeUnknown): // the caller's own command was not sent, so its outcome is not in doubt
		return fmt.Errorf("%w: %v", volume.ErrUnavailable, err)
	}
	return err
}

// isLasting reports whether err needs an operator, while the metadata serves other calls.
func isLasting(err error) bool {
	_, tooOld := errors.AsType[*cluster.UpgradeError](err)
	code := s3error.CodeOf(err)
	return tooOld || errors.Is(err, volume.ErrNoSpace) || code != "" && code.Status() != http.StatusServiceUnavailable
}

// apply declares the keys and the buckets that the store's marks still admit. Success settles the
// declaration, and so does an error that needs the operator. Several calls may run at once.
func (a *Applier) apply(ctx context.Context) (err error) {
	defer func() {
		if err == nil || isLasting(err) {
			a.settled.Store(true)
		}
	}()
	answer, err := a.opts.Metadata.Ask(ctx, metadata.Query{Caller: admin, Marks: new(struct{})})
	if err != nil && !errors.Is(err, volume.ErrBadRequest) { // an older leader has no marks
		return err
	}
	accessKey := ""
	if key := a.opts.Key; key != nil {
		accessKey = key.AccessKey
		if err := a.declareKey(ctx, metadata.Command{Caller: admin, DeclareKey: key}, answer.Marks); err != nil {
			return err
		}
	}
	for _, b := range a.opts.Buckets {
		if slices.Contains(answer.Marks, metadata.BucketMark(b.Name)) {
			continue
		}
		if err := a.declareBucket(ctx, b, accessKey); err != nil {
			return err
		}
	}
	var refused error
	for _, c := range a.opts.sharedCommands(answer.Marks) {
		err := a.declareShared(ctx, c)
		if err != nil && !isLasting(err) {
			return err
		}
		refused = cmp.Or(refused, err)
	}
	// These come last, since a key gets its rights only when it is added.
	for _, key := range a.opts.Keys {
		err := a.declareKey(ctx, key.command(), answer.Marks)
		if err != nil && !isLasting(err) {
			return err
		}
		refused = cmp.Or(refused, err) // a key that needs the operator does not stop the others
	}
	return refused
}

func (a *Applier) declareBucket(ctx context.Context, b Bucket, accessKey string) error {
	c := metadata.DeclareBucket{Name: b.Name, Policy: b.policy(), AccessKey: accessKey, Versioning: b.Versioning, CORS: b.corsRules(), LikeMinIO: b.isLikeMinIO(a.opts.LikeMinIO)}
	c.Expect = b.expectation()
	result, err := a.opts.Metadata.Do(ctx, metadata.Command{Caller: admin, DeclareBucket: &c})
	if result.Declared != "" {
		a.opts.Note(ctx, metadata.Report{Operation: "CreateBucket", Bucket: b.Name, Event: fmt.Sprintf("Bucket %q was created with the anonymous access %s", b.Name, b.Anonymous)})
	}
	return err
}
