package lifecycle

import (
	"context"
	"log/slog"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"weedd/daemon/s3/api/s3rules"
	"weedd/daemon/s3/metadata"
	"weedd/volume/base/pace"
)

const (
	// pollEvery is how often the metadata is asked whether there is work. That writes nothing.
	pollEvery = time.Minute
	// After each step the scan rests restFactor times as long as the step took, and at least minRest.
	// So it yields to clients when the metadata is busy.
	restFactor = 3
	minRest    = 10 * time.Millisecond
)

var admin = metadata.Caller{Admin: true}

// ExpirerOptions configure an Expirer.
type ExpirerOptions struct {
	Now func() time.Time // the masters' time; it can delay a deletion, but only the store's time allows one
	Log *slog.Logger
}

// Expirer deletes what lifecycle rules have made due. The leader of the metadata runs it, and it outlives
// terms. It makes one pass over a bucket after its rules change, and one after each midnight in UTC.
// Safety does not rest on it: the metadata checks each deletion again (rule N13).
type Expirer struct {
	opts    ExpirerOptions
	metrics metrics
}

// NewExpirer returns an Expirer. It starts nothing.
func NewExpirer(o ExpirerOptions) *Expirer { return &Expirer{opts: o, metrics: newMetrics()} }

// Collectors is what the process registers with Prometheus.
func (e *Expirer) Collectors() []prometheus.Collector {
	return []prometheus.Collector{e.metrics.expired, e.metrics.pending, e.metrics.failures}
}

// Run applies the rules of a store until ctx ends. It looks for new work once in each pollEvery, and
// in between does one step of a pass at a time, with a rest after each. Calls must not overlap.
func (e *Expirer) Run(ctx context.Context, store metadata.Store) {
	defer e.metrics.pending.Set(0)
	s := &schedule{store: store, now: e.opts.Now}
	nextPoll := time.Now().Add(pollEvery)
	for pause := pollEvery; pace.Sleep(ctx, pause); {
		if !time.Now().Before(nextPoll) {
			nextPoll = time.Now().Add(pollEvery)
			if err := s.refresh(ctx); err != nil { // the metadata reports its own trouble
				e.opts.Log.Debug("cannot read the lifecycle rules now", "err", err)
			}
		}
		if p := s.next(); p != nil {
			began := time.Now()
			e.step(ctx, s, p)
			pause = max(restFactor*time.Since(began), minRest)
		} else {
			pause = time.Until(nextPoll)
		}
		e.metrics.pending.Set(float64(s.pending()))
	}
}

// step does the next step of a pass, and queues the pass again unless it is complete. A pass that
// fails waits for the next poll, and so delays no other.
func (e *Expirer) step(ctx context.Context, s *schedule, p *pass) {
	expired, err := p.step(ctx, s.store, s.at)
	for _, x := range expired {
		e.metrics.expired.WithLabelValues(string(x.Kind)).Inc()
	}
	switch {
	case ctx.Err() != nil:
	case err != nil:
		s.failed++
		e.metrics.failures.Inc()
		e.opts.Log.Debug("cannot apply the lifecycle rules now", "bucket", p.bucket.Name, "err", err)
	case !p.isComplete():
		s.resume(p)
	case len(p.expired) > 0:
		e.opts.Log.Info("lifecycle rules were applied", "bucket", p.bucket.Name, "current_versions", p.expired[s3rules.CurrentExpiry],
			"old_versions", p.expired[s3rules.OldExpiry], "delete_markers", p.expired[s3rules.MarkerExpiry], "uploads", p.expired[s3rules.UploadExpiry], "bytes", p.bytes)
	}
}

type metrics struct {
	expired  *prometheus.CounterVec
	pending  prometheus.Gauge
	failures prometheus.Counter
}

func newMetrics() metrics {
	m := metrics{
		expired: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "weedd_s3_lifecycle_expired_total", Help: "What this master has expired as the leader of the metadata, by kind: current, old, marker or upload.",
		}, []string{"kind"}),
		pending: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "weedd_s3_lifecycle_pending_buckets", Help: "Buckets whose lifecycle rules the leader of the metadata has yet to apply today.",
		}),
		failures: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "weedd_s3_lifecycle_failures_total", Help: "Steps of the lifecycle scan that failed. Each is repeated within a minute.",
		}),
	}
	for _, kind := range kinds {
		m.expired.WithLabelValues(string(kind))
	}
	return m
}

var kinds = []s3rules.ExpiryKind{s3rules.CurrentExpiry, s3rules.OldExpiry, s3rules.MarkerExpiry, s3rules.UploadExpiry}
