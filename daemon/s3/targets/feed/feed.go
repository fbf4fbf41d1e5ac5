// Package feed delivers the changes in the feeds of S3's targets. The leader of the metadata runs a Courier. It
// hands each row to the target's Sender, and deletes the row afterwards. So a change arrives at least once,
// and after the earlier ones of its key.
package feed

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"weedd/cluster"
	"weedd/daemon/s3/metadata"
	"weedd/volume/base/pace"
)

// Sender speaks to one target. Its errors are shown to operators, so they hold no secret.
type Sender interface {
	// Send makes one attempt to deliver a change, and limits how long that may hang. Calls overlap, but not for
	// one key, or for one version if the kind copies versions. An error means that the target is down, unless Reject has made it.
	// It matches volume.ErrOutcomeUnknown if the attempt may still take effect.
	Send(ctx context.Context, c metadata.Change) error
	// Test returns an error unless the target would take changes.
	Test(ctx context.Context) error
	Close()
}

// Comparer is a Sender whose target holds a copy. It gets these methods by embedding a mirror.Comparison.
type Comparer interface {
	// Compare carries out or continues the comparison that t needs, and notes its end in the metadata.
	Compare(ctx context.Context, t metadata.Target) error
	// CompareStep does one page of a comparison, also if t needs none.
	CompareStep(ctx context.Context, t metadata.Target) error
	// Look asks the target in a few requests whether it still has what it has got.
	Look(ctx context.Context, t metadata.Target) (Sight, error)
}

// Reject marks an error of Send that concerns only the change's key.
func Reject(err error) error { return rejection{err} }

type rejection struct{ error }

func (r rejection) Unwrap() error { return r.error }

// IsRejection reports whether Reject has made err.
func IsRejection(err error) bool { return errors.As(err, new(rejection)) }

// MaxWait bounds WaitError.Least, so that one wrong answer does not stop a target for good.
const MaxWait = time.Hour

// WaitError is an error of Send that names the least wait before the next attempt. It may wrap a rejection, or be
// wrapped by one. A new term forgets the wait, and so does a target that is changed, or paused and resumed.
type WaitError struct {
	Err     error
	Least   time.Duration
	AllKeys bool // the whole target gets nothing meanwhile; otherwise only the change's key waits
}

func (e *WaitError) Error() string { return e.Err.Error() }
func (e *WaitError) Unwrap() error { return e.Err }

// ErrPromoted is matched by the errors of a replica that takes no changes of this cluster any more.
var ErrPromoted = errors.New("the replica was promoted")

const (
	// gatherTime lies between two readings of the metadata, so that under load each serves many changes.
	gatherTime = 20 * time.Millisecond
	// failurePause follows a call to the metadata that has failed. The metadata reports its own trouble.
	failurePause = time.Second
)

var admin = metadata.Caller{Admin: true}

// Metadata is the metadata as its leader sees it.
type Metadata struct {
	metadata.Store                                     // it gives plain secrets
	Changed        func(target string) <-chan struct{} // see metadata.Bell.Changed
}

// Options configure a Courier.
type Options struct {
	// Open returns the Sender of a target, which has its plain secret.
	Open func(metadata.Target) (Sender, error)
	Now  func() time.Time // the masters' time
	Log  *slog.Logger
}

// Courier delivers the feeds of all targets. It outlives terms.
type Courier struct {
	opts                Options
	delivered, failures *prometheus.CounterVec
	healths             sync.Map // of metadata.TargetID to *health
}

// New returns a Courier. It starts nothing.
func New(o Options) *Courier {
	counter := func(name, help string) *prometheus.CounterVec {
		return prometheus.NewCounterVec(prometheus.CounterOpts{Name: name, Help: help}, []string{"target"})
	}
	return &Courier{
		opts:      o,
		delivered: counter("weedd_s3_target_delivered_total", "Changes that this master has delivered to a target, as the leader of the metadata."),
		failures:  counter("weedd_s3_target_failures_total", "Attempts of this master to deliver a change that failed. Each is repeated."),
	}
}

// Collectors is what the process registers with Prometheus.
func (c *Courier) Collectors() []prometheus.Collector {
	return []prometheus.Collector{c.delivered, c.failures}
}

// Delivery returns the failures that this master has seen at a target, in its present term as the leader.
func (c *Courier) Delivery(id metadata.TargetID) cluster.S3Delivery {
	if h, ok := c.healths.Load(id); ok {
		return h.(*health).describe()
	}
	return cluster.S3Delivery{}
}

// Run delivers until ctx ends. Calls must not overlap.
func (c *Courier) Run(ctx context.Context, store Metadata) {
	running := map[metadata.TargetID]*delivery{}
	defer c.stopAllBut(running, nil)
	var known map[metadata.TargetID]bool // nil until the first answer
	follow(ctx, store, metadata.AllTargets, func() (bool, error) {
		answer, err := store.Ask(ctx, metadata.Query{Caller: admin, Targets: new(struct{})})
		if err != nil {
			return false, err
		}
		active := slices.DeleteFunc(slices.Clone(answer.Targets), func(t metadata.Target) bool { return t.Feed.Paused != metadata.NotPaused })
		c.stopAllBut(running, active)
		for _, t := range active {
			if running[t.ID] == nil {
				isNew := known != nil && !known[t.ID]
				running[t.ID] = c.start(ctx, store, t, isNew)
			}
		}
		known = map[metadata.TargetID]bool{}
		for _, t := range answer.Targets {
			known[t.ID] = true
		}
		return false, nil
	})
}

// stopAllBut ends the deliveries whose targets are not in the list, or have changed since they began.
func (c *Courier) stopAllBut(running map[metadata.TargetID]*delivery, targets []metadata.Target) {
	for id, d := range running {
		if !slices.ContainsFunc(targets, func(t metadata.Target) bool { return t.ID == id && t.Revision == d.target.Revision }) {
			d.cancel()
			defer d.done.Wait() // all end at the same time
			delete(running, id)
			c.healths.Delete(id)
		}
	}
}

// follow calls read now and after each change of a target, until ctx ends. If read fails or reports that there
// is more, it is called again without a change.
func follow(ctx context.Context, store Metadata, target string, read func() (more bool, err error)) {
	for ctx.Err() == nil {
		changed := store.Changed(target)
		switch more, err := read(); {
		case err != nil:
			pace.Sleep(ctx, failurePause)
		case !more && pace.Sleep(ctx, gatherTime):
			select {
			case <-changed:
			case <-ctx.Done():
			}
		}
	}
}
