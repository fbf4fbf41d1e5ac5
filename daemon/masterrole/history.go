package masterrole

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"weedd/cluster"
	"weedd/cluster/history"
	"weedd/daemon/config/datadir"
	"weedd/volume/base/pace"
)

// historyInterval is how often a master checks whether the present hour has its point.
const historyInterval = time.Minute

// keptHistory is this master's history of the store. Any goroutine may read it; only keepHistory changes it.
type keptHistory struct {
	dir *datadir.Dir
	now func() time.Time
	log *slog.Logger

	points   atomic.Pointer[history.Points]
	forecast atomic.Pointer[history.Forecast]

	savedDay  time.Time // of the latest point in the file
	isUnsaved bool
}

// openHistory reads the file. What cannot be read is left out, and the other masters may bring it back.
func openHistory(dir *datadir.Dir, now func() time.Time, log *slog.Logger) *keptHistory {
	h := &keptHistory{dir: dir, now: now, log: log}
	text, err := dir.Read(datadir.HistoryFile)
	points, damaged := history.Parse(text, now())
	if err != nil || damaged > 0 {
		log.Warn("a part of the history is ignored", "file", datadir.HistoryFile, "lines", damaged, "err", err)
	}
	if len(points) > 0 {
		h.savedDay = points[len(points)-1].At.Truncate(history.Day)
	}
	h.set(points)
	return h
}

func (h *keptHistory) set(points history.Points) {
	h.points.Store(&points)
	h.forecast.Store(new(points.Recent(h.now()).Forecast()))
}

func (h *keptHistory) recent() history.Points { return h.points.Load().Recent(h.now()) }

func (h *keptHistory) lastForecast() history.Forecast { return *h.forecast.Load() }

// add adds a point, and those that other masters have. It saves the first point of each day, so that a host which
// never runs for a whole day, and never stops in order, still gathers some.
func (h *keptHistory) add(p history.Point, ofOthers history.Points) {
	h.set(history.Merge(p.At, history.Points{p}, *h.points.Load(), ofOthers))
	h.isUnsaved = true
	if day := p.At.Truncate(history.Day); !day.Equal(h.savedDay) {
		h.savedDay = day
		h.save()
	}
}

func (h *keptHistory) save() {
	if !h.isUnsaved {
		return
	}
	if err := h.dir.Write(datadir.HistoryFile, h.points.Load().String()); err != nil {
		h.log.Info("the history is not saved", "err", err) // a disk that is full or fails has a problem of its own
		return
	}
	h.isUnsaved = false
}

// keepHistory adds a point in each hour until ctx ends, and then saves the history.
func (m *Role) keepHistory(ctx context.Context) {
	defer m.history.save()
	var last time.Time
	// The first pause is a whole one, because the figures are incomplete just after a start.
	for pause := historyInterval; pace.Sleep(ctx, pause); pause = pace.UntilTick(historyInterval) {
		hour := m.clock.Now().UTC().Truncate(time.Hour)
		if hour.Equal(last) {
			continue
		}
		if p, ok := m.measure(ctx); ok {
			p.At, last = hour, hour
			m.history.add(p, m.historyOfOthers(ctx))
		}
	}
}

// measure returns the present figures of the store, if the leader knows them.
func (m *Role) measure(ctx context.Context) (history.Point, bool) {
	v, err := m.master.Summary(ctx, cluster.ViewQuery{})
	if err != nil || v.AwaitsReports() || v.S3.IsPending() {
		return history.Point{}, false
	}
	p := history.PointOf(&v)
	for _, step := range m.traffic(ctx, time.Hour).Points {
		p.Requests += step.Reads + step.Writes + step.Deletes
	}
	return p, true
}

// historyOfOthers returns the points of the other masters. With them a master that is new, or was down, warns as its
// predecessor did when it comes to lead. Masters of older releases answer with an error.
func (m *Role) historyOfOthers(ctx context.Context) (all history.Points) {
	for _, n := range m.mesh.Members() {
		if !m.isOtherLiveMaster(n) {
			continue
		}
		if points, err := m.client.History(ctx, n); err == nil {
			all = append(all, points...)
		}
	}
	return all
}
