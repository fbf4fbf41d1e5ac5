// Package history keeps 90 days of hourly figures of a store, and forecasts from them when it will be full.
//
// It has only values. A master takes the points, and reads and writes their file.
package history

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"weedd/cluster"
	"weedd/cluster/summary"
	"weedd/volume"
)

const (
	// Day is the unit of a forecast.
	Day = 24 * time.Hour
	// Length is how far the points of a store that is always on go back.
	Length = 90 * Day

	maxPoints = int(Length / time.Hour)
)

// Unknown is the Point.Usable of a time at which a node or a disk was down, or was being rebuilt.
const Unknown = -1

// Point has the figures of one hour.
type Point struct {
	At       time.Time `json:"at"`       // the beginning of the hour
	Usable   int64     `json:"usable"`   // cluster.ViewSpace.Usable, or Unknown
	Bytes    int64     `json:"bytes"`    // of one copy of all that is stored and not deleted
	Objects  int64     `json:"objects"`  // of S3, and files by id
	Requests int64     `json:"requests"` // of clients, in the hour before
}

// PointOf returns the figures that a view with a summary has. It leaves At and Requests zero.
func PointOf(v *cluster.View) Point {
	all, files := summary.Total(v.Summary.Groups), summary.Total(summary.OfFiles(v.Summary.Groups))
	p := Point{Usable: v.Space.Usable, Bytes: all.Bytes - all.Garbage, Objects: int64(files.Files - files.Deleted)}
	if v.S3 != nil && v.S3.Contents != nil {
		p.Objects += v.S3.Contents.Objects
		p.Bytes -= v.S3.Contents.GarbageBytes + v.S3.Contents.Trash.Bytes // the usable space has them before the volumes know of it
	}
	p.Bytes = max(p.Bytes, 0)
	if !hasUsualSpace(v) {
		p.Usable = Unknown
	}
	return p
}

// hasUsualSpace reports whether the usable space is neither lowered by a fault, nor raised by copies that are missing.
func hasUsualSpace(v *cluster.View) bool {
	isDrained := func(node volume.NodeID, dir string) bool {
		covers := func(d cluster.ViewDrain) bool { return d.Node == node && (d.Dir == "" || d.Dir == dir) }
		return slices.ContainsFunc(v.Drains, covers)
	}
	for _, n := range v.Nodes {
		isFaulty := func(d volume.DiskReport) bool { return d.Trouble() != "" && !d.Full && !isDrained(n.ID, d.Dir) }
		if !n.Alive && !isDrained(n.ID, "") || slices.ContainsFunc(n.Disks, isFaulty) {
			return false
		}
	}
	isRebuilding := v.Repair.Copies > 0 && v.Repair.Waits == ""
	return v.KnowsUsableSpace() && !isRebuilding && !slices.ContainsFunc(v.Disks.Members(), cluster.HostDisk.IsFaulty)
}

// Points are sorted by time, with at most one for each hour. They are never changed.
type Points []Point

// Merge returns the points of all lists. Where several have the same hour, the first wins.
//
// It limits their number instead of their age, and drops those farthest from now. So a wrong clock costs one point for
// each hour that it lasts.
func Merge(now time.Time, lists ...Points) Points {
	all := slices.Concat(lists...)
	slices.SortStableFunc(all, func(a, b Point) int { return a.At.Compare(b.At) })
	all = slices.CompactFunc(all, func(a, b Point) bool { return a.At.Equal(b.At) })
	for len(all) > maxPoints {
		if last := len(all) - 1; all[last].At.Sub(now) > now.Sub(all[0].At) {
			all = all[:last]
		} else {
			all = all[1:]
		}
	}
	return all
}

// Recent returns the points of the Length up to now.
func (ps Points) Recent(now time.Time) Points {
	return slices.DeleteFunc(slices.Clone(ps), func(p Point) bool { return p.At.After(now) || now.Sub(p.At) > Length })
}

// String returns the text of the file: a line for each point.
func (ps Points) String() string {
	lines := make([]string, len(ps))
	for i, p := range ps {
		at := p.At.UTC().Format(time.RFC3339)
		lines[i] = fmt.Sprintf("%s %d %d %d %d", at, p.Usable, p.Bytes, p.Objects, p.Requests)
	}
	return strings.Join(lines, "\n")
}

// Parse reads the text of the file, as Merge would return it. It skips the lines that it cannot read, and counts them.
func Parse(text string, now time.Time) (ps Points, damaged int) {
	for line := range strings.Lines(text) {
		var p Point
		var at string
		_, err := fmt.Sscan(line, &at, &p.Usable, &p.Bytes, &p.Objects, &p.Requests)
		if err == nil {
			p.At, err = time.Parse(time.RFC3339, at)
		}
		if err != nil || p.Usable < Unknown || min(p.Bytes, p.Objects, p.Requests) < 0 {
			damaged++
			continue
		}
		p.At = p.At.UTC().Truncate(time.Hour)
		ps = append(ps, p)
	}
	return Merge(now, ps), damaged
}
