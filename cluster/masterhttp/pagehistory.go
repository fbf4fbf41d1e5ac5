package masterhttp

import (
	"fmt"
	"math"
	"strings"
	"time"

	"weedd/cluster"
	"weedd/cluster/history"
	"weedd/volume/web"
)

// pageHistory is how the store has changed in the last months.
type pageHistory struct {
	Title    string
	Outlook  string // the forecast as a sentence
	Warns    bool
	From, To string // the times at the edges of the graphs
	Graphs   []pageGraph
}

// figure is one of the numbers of a history.Point.
type figure struct {
	name, title string
	value       func(history.Point) int64 // history.Unknown for none
	isBytes     bool
}

var figures = []figure{
	{"usable", "Usable space", func(p history.Point) int64 { return p.Usable }, true},
	{"data", "Data", func(p history.Point) int64 { return p.Bytes }, true},
	{"objects", "Objects and files", func(p history.Point) int64 { return p.Objects }, false},
	{"hourly-requests", "Requests an hour", func(p history.Point) int64 { return p.Requests }, false},
}

// drawHistory makes the graphs from the points. It needs two of them.
func drawHistory(points history.Points, forecast history.Forecast, present history.Point) *pageHistory {
	if len(points) < 2 {
		return &pageHistory{Title: "History"}
	}
	from, to := points[0].At, points[len(points)-1].At
	span := to.Sub(from)
	h := &pageHistory{Outlook: outlook(forecast, present), Warns: forecast.Warns(present)}
	layout, step := "2 Jan", history.Day // a finer step would draw each night's backup
	h.Title = "The last " + plural(int(math.Round(span.Hours()/24)), "day")
	if span < 7*history.Day {
		layout, step = "2 Jan 15:04 UTC", time.Hour
	}
	if span < 2*history.Day {
		h.Title = "The last " + plural(int(span.Hours())+1, "hour")
	}
	h.From, h.To = from.Format(layout), to.Format(layout)
	for _, f := range figures {
		h.Graphs = append(h.Graphs, f.draw(points, step))
	}
	return h
}

func outlook(f history.Forecast, present history.Point) string {
	switch {
	case !f.IsKnown:
		return "A forecast needs three weeks."
	case f.HasSpedUp():
		return describeLastWeek(f, present)
	case f.PerDay == 0:
		return "The store does not grow steadily."
	}
	return "The store grows by " + cluster.Bytes(int64(f.PerDay)) + " a day, and " + describeRoom(f.DaysLeft(present))
}

func describeLastWeek(f history.Forecast, present history.Point) string {
	text := fmt.Sprintf("In the last week the store has grown by %s a day. If that goes on, the store %s",
		cluster.Bytes(int64(f.LatelyPerDay)), describeRoom(f.DaysLeftAt(f.LatelyPerDay, present)))
	if f.Warns(present) {
		return text
	}
	return text + fmt.Sprintf(" It may be an import, so weedd warns only once it has lasted for %d days, and room is short.",
		history.SurgeDays)
}

func describeRoom(days int) string {
	if days > 365 {
		return "has room for more than a year."
	}
	return "will be full in about " + plural(max(days, 1), "day") + "."
}

// draw makes a graph with the mean of each step. The line is broken where more than a day has no points.
func (f figure) draw(points history.Points, step time.Duration) pageGraph {
	last := points[len(points)-1].At
	steps := int(last.Sub(points[0].At) / step)
	sums, counts := make([]float64, steps+1), make([]float64, steps+1)
	for _, p := range points {
		if value := f.value(p); value != history.Unknown {
			at := steps - int(last.Sub(p.At)/step) // the steps end at the last point, so that the last is whole
			sums[at] += float64(value)
			counts[at]++
		}
	}
	highest := 0.0
	for at := range sums {
		highest = max(highest, sums[at]/max(counts[at], 1))
	}
	top := f.roundUp(highest)
	var path strings.Builder
	joinsUntil := -1
	for at, count := range counts {
		if count == 0 {
			continue
		}
		x, y := graphWidth*float64(at)/float64(steps), graphHeight*(1-sums[at]/count/top)
		if at > joinsUntil {
			fmt.Fprintf(&path, "M%.0f %.1f", x, y)
		}
		fmt.Fprintf(&path, "L%.0f %.1f", x, y)
		joinsUntil = at + int(history.Day/step)
	}
	latest := f.format(f.value(points[len(points)-1]))
	line := pageLine{Class: "first", Path: path.String(), Label: "latest", Now: latest}
	g := pageGraph{Name: f.name, Title: f.title, Lines: []pageLine{line}}
	if highest > 0 { // a line at zero needs no scale
		g.Top = f.format(int64(top))
	}
	return g
}

// roundUp returns a number that is round as format shows it.
func (f figure) roundUp(v float64) float64 {
	unit := 1.0
	for f.isBytes && v > 500*unit { // the next round number would be 1000, which shows as 0.977 of the next unit
		unit *= 1024
	}
	return unit * roundUp(max(v/unit, 1))
}

func (f figure) format(n int64) string {
	switch {
	case n == history.Unknown:
		return "not known"
	case f.isBytes:
		return web.FormatBytes(n)
	}
	return formatNumber(n)
}
