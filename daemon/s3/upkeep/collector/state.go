package collector

import (
	"cmp"
	"fmt"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"weedd/volume"
)

// State is what a Collector has to report. It is zero on a master that does not lead the metadata.
type State struct {
	Running bool `json:"running"`
	// Undeletable are the volumes whose garbage could not be deleted at the last attempt.
	Undeletable Failures `json:"undeletable,omitzero"`
	// Unswept are the volumes that the last sweep could not finish.
	Unswept Failures `json:"unswept,omitzero"`
	// SweptAt is when this leader last swept all volumes.
	SweptAt time.Time `json:"swept_at,omitzero"`
	// StoppedAt is how many orphans have stopped the sweep; 0 unless it waits for the operator.
	StoppedAt int64 `json:"stopped_at,omitempty"`
	// Spares says that the sweep leaves out what was stored before a recovery (rule N10).
	Spares bool `json:"spares,omitempty"`
}

// Failures counts volumes, and says what was wrong with the first.
type Failures struct {
	Volumes int    `json:"volumes"`
	First   string `json:"first"`
}

func (f *Failures) add(id volume.ID, err error) {
	f.Volumes++
	f.First = cmp.Or(f.First, fmt.Sprintf("volume %d: %v", id, err))
}

// State returns what c has to report.
func (c *Collector) State() State {
	c.stateMu.Lock()
	defer c.stateMu.Unlock()
	return c.state
}

func (c *Collector) updateState(change func(*State)) {
	c.stateMu.Lock()
	defer c.stateMu.Unlock()
	change(&c.state)
}

type metrics struct {
	garbage, orphans prometheus.Counter
	all              []prometheus.Collector
}

func newMetrics(state func() State) metrics {
	deleted := prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "weedd_s3_deleted_blobs_total", Help: "Blobs that this master has deleted as the leader of the metadata, by kind: garbage or orphan.",
	}, []string{"kind"})
	gauge := func(name, help string, value func(State) float64) prometheus.Collector {
		return prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, func() float64 { return value(state()) })
	}
	return metrics{garbage: deleted.WithLabelValues("garbage"), orphans: deleted.WithLabelValues("orphan"), all: []prometheus.Collector{
		deleted,
		gauge("weedd_s3_undeletable_volumes", "Volumes from which the leader of the metadata could not delete garbage at its last attempt.",
			func(s State) float64 { return float64(s.Undeletable.Volumes) }),
		gauge("weedd_s3_sweep_waits", "1 at the leader of the metadata while the sweep waits for the operator's consent.", func(s State) float64 {
			if s.StoppedAt > 0 || s.Spares {
				return 1
			}
			return 0
		}),
	}}
}

// Collectors is what the process registers with Prometheus.
func (c *Collector) Collectors() []prometheus.Collector { return c.metrics.all }
