package server

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"weedd/volume"
	"weedd/volume/server/scrub"
)

// Copies reports on all that this node has, sorted by volume.
func (s *Server) Copies() []volume.CopyReport { return s.reporter.reportAll() }

// Copy reports on the copy of a volume on this node; false if there is none.
func (s *Server) Copy(id volume.ID) (volume.CopyReport, bool) {
	c, ok := s.reporter.report(id)
	return c, ok && c.State != volume.CopyLost
}

// Disks reports on the directories of this node.
func (s *Server) Disks() []volume.DiskReport { return s.opts.Store.Disks() }

// Collectors is what the process registers with Prometheus.
func (s *Server) Collectors() []prometheus.Collector {
	return append(s.metrics.collectors(), s.gauges)
}

// ScrubNow queues a pass over each of the given volumes, or over all of this node, from
// their start. It returns how many they are.
func (s *Server) ScrubNow(ids ...volume.ID) (int, error) {
	if len(ids) == 0 {
		ids = s.servedIDs()
	}
	if err := s.scrubber.Request(ids...); err != nil {
		return 0, err
	}
	return len(ids), nil
}

// scrubPoll is how often Scrub checks whether its passes are over.
const scrubPoll = 100 * time.Millisecond

// Scrub is ScrubNow, but waits for the passes and reports on the volumes. If ctx ends
// first, or this node is about to stop, the passes go on for as long as the process runs.
func (s *Server) Scrub(ctx context.Context, ids ...volume.ID) ([]scrub.Report, error) {
	if len(ids) == 0 {
		ids = s.servedIDs()
	}
	if len(ids) == 0 {
		return nil, nil
	}
	if _, err := s.ScrubNow(ids...); err != nil {
		return nil, err
	}
	tick := time.Tick(scrubPoll)
	for s.scrubber.IsPending(ids) {
		if s.stopping.Load() {
			return nil, fmt.Errorf("%w: this node is about to stop", volume.ErrUnavailable)
		}
		select {
		case <-tick:
		case <-ctx.Done():
			return nil, fmt.Errorf("the scrub is still running: %w", ctx.Err())
		}
	}
	return slices.DeleteFunc(s.ScrubStatus(), func(r scrub.Report) bool { return !slices.Contains(ids, r.Volume) }), nil
}

// ScrubStatus reports on the volumes of this node, by number.
func (s *Server) ScrubStatus() []scrub.Report { return s.scrubber.Status() }
