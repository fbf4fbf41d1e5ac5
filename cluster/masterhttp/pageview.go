package masterhttp

import (
	"cmp"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"weedd/cluster"
	"weedd/volume"
	"weedd/volume/web/htmlpage"
	"weedd/volume/web/httpparam"
)

// The most rows in the lists of the page. A filter finds the rest, and /cluster/view has
// everything.
const (
	pageCollections = 15
	pageVolumes     = 100
	pageAll         = 1000 // of each, with the parameter all
)

// pageHealth is the summary at the top, which operators read first.
type pageHealth struct {
	State    string // "ok", "warn", "error" or "unknown"
	Headline string
	Effect   string // what that means for files
}

// pageNode is a volume server with its disks.
type pageNode struct {
	cluster.ViewNode
	Name   string
	Disks  []*pageDisk
	Drains []cluster.ViewDrain
	Rate   *pageRate // requests of clients; nil if not known
}

// pageDisk is a file system with directories of volumes.
type pageDisk struct {
	Dirs    []volume.DiskReport
	Volumes uint64 // bytes used by volumes
	Other   uint64 // bytes used by everything else
	Free    uint64
	All     uint64
}

// pageCollection sums up volumes.
type pageCollection struct {
	Name       string
	Placements []volume.Placement // placements of volumes stored as copies
	InShards   int                // volumes in shards
	Volumes    int
	Degraded   int
	Unreported int // volumes without any report yet
	Files      uint64
	Sum        cluster.Sum
}

// pageList is the collections and volumes that match the filter.
type pageList struct {
	Query       string
	All         bool
	Collections []*pageCollection
	Volumes     []*cluster.ViewVolume
	Matches     struct{ Collections, Volumes int } // including those not listed
}

// prepareView prepares the view for the page.
func (d *pageData) prepareView(q url.Values) {
	all := d.View.All()
	d.groupDisks(all)
	d.Listed = pageList{Query: strings.TrimSpace(q.Get("q")), All: q.Has("all") && !httpparam.No(q.Get("all"))}
	d.listVolumes(all)
	d.Health = d.health()
}

func (d *pageData) health() pageHealth {
	v := d.View
	switch {
	case d.Leader == "":
		return pageHealth{cluster.SeverityError, "No master leads", "Uploads and look-ups continue; requests that need a leader wait."}
	case d.ViewErr != "":
		return pageHealth{cluster.SeverityError, "No view of the cluster", d.ViewErr}
	}
	h := pageHealth{State: "ok", Headline: capitalize(v.Health())}
	switch {
	case slices.ContainsFunc(v.Problems, func(p cluster.ViewProblem) bool { return p.Severity == cluster.SeverityError }):
		h.State = cluster.SeverityError
	case slices.ContainsFunc(v.Nodes, cluster.ViewNode.Unheard):
		h.State = "unknown"
	case slices.ContainsFunc(v.Problems, func(p cluster.ViewProblem) bool { return p.Severity == cluster.SeverityWarn }):
		h.State = cluster.SeverityWarn
	}
	none, fewer := 0, 0
	if d.Total.Degraded > 0 {
		none, fewer = countDegraded(v.Volumes)
	}
	switch {
	case len(v.Volumes) == 0:
		h.Effect = "There are no volumes yet: the first upload creates some."
	case none > 0:
		h.Effect = fmt.Sprintf("No copy of %s can be reached.", plural(none, "volume"))
	case fewer > 0:
		h.Effect = fmt.Sprintf("Every file can be read; %s of %d %s.", plural(fewer, "volume"), len(v.Volumes),
			volume.Agree(fewer, "has fewer copies than it should", "have fewer copies than they should"))
	case slices.ContainsFunc(v.Nodes, cluster.ViewNode.Unheard):
		h.Effect = "No copy is known to be missing so far."
	default:
		h.Effect = "Every volume has all its copies."
	}
	if v.S3 != nil && !v.S3.IsServed() {
		h.Effect = "Buckets and objects cannot be used. " + h.Effect
	}
	if names := d.stoppedNodes(); len(names) > 0 {
		h.Effect = "Stopped as planned: " + strings.Join(names, ", ") + ". " + h.Effect
	}
	return h
}

// stoppedNodes names the nodes that are down after a planned stop, except drained ones.
func (d *pageData) stoppedNodes() (names []string) {
	for _, n := range d.Nodes {
		if n.Stopped && n.ReplacedBy == "" && !slices.ContainsFunc(n.Drains, func(w cluster.ViewDrain) bool { return w.Dir == "" && w.Done }) {
			names = append(names, n.Name)
		}
	}
	for _, m := range d.View.Masters {
		if _, serves := d.Names[m.ID]; m.Stopped && !serves {
			names = append(names, m.Address)
		}
	}
	return names
}

// countDegraded counts the volumes without any copy that can be reached, and those with fewer copies
// than they should have.
func countDegraded(volumes []cluster.ViewVolume) (none, fewer int) {
	for _, v := range volumes {
		switch n, _ := v.Available(); {
		case v.Entry.State == volume.StateNew || !v.Degraded():
		case n == 0:
			none++
		default:
			fewer++
		}
	}
	return none, fewer
}

// groupDisks groups the directories of each node by file system, with the bytes that volumes use
// there. Nodes that share a file system are on one host, so it counts only once in the total.
func (d *pageData) groupDisks(all []cluster.ViewVolume) {
	type place struct {
		node volume.NodeID
		dir  string
	}
	used := map[place]uint64{}
	for i := range all {
		for _, c := range all[i].Copies {
			for r := c.Report; r != nil; r = r.Beside {
				used[place{c.Node, r.Dir}] += uint64(max(r.OnDisk(), 0))
			}
		}
	}
	total := map[string]*pageDisk{}
	for _, n := range d.View.Nodes {
		shown := pageNode{ViewNode: n, Name: d.Names.Of(n.ID)}
		for _, drain := range d.View.Drains {
			if drain.Node == n.ID {
				shown.Drains = append(shown.Drains, drain)
			}
		}
		if d.Traffic != nil {
			if rate, ok := d.Traffic.Nodes[n.ID]; ok {
				shown.Rate = &rate
			}
		}
		ofNode := map[string]*pageDisk{}
		for _, r := range n.Disks {
			name := cmp.Or(r.Device, string(n.ID)+"\n"+r.Dir)
			if ofNode[name] == nil {
				ofNode[name] = &pageDisk{}
				shown.Disks = append(shown.Disks, ofNode[name])
			}
			if total[name] == nil {
				total[name] = &pageDisk{}
			}
			for _, disk := range []*pageDisk{ofNode[name], total[name]} {
				disk.add(r, used[place{n.ID, r.Dir}])
			}
		}
		d.Nodes = append(d.Nodes, shown)
	}
	for _, disk := range total {
		d.Space.Volumes += disk.Volumes
		d.Space.Other += disk.Other
		d.Space.Free += disk.Free
		d.Space.All += disk.All
	}
}

func (d *pageDisk) add(r volume.DiskReport, volumes uint64) {
	d.Dirs = append(d.Dirs, r)
	d.All, d.Free = r.AllB, min(r.FreeB, r.AllB)
	d.Volumes = min(d.Volumes+volumes, d.All-d.Free) // reports of copies may be newer
	d.Other = d.All - d.Free - d.Volumes
}

// Used returns the share of the disk that its bar fills, in whole percent.
func (d *pageDisk) Used() string {
	return fmt.Sprintf("%.0f %%", 100*float64(d.Volumes+d.Other)/float64(max(d.All, 1)))
}

func (c *pageCollection) add(v *cluster.ViewVolume, sum cluster.Sum, degraded bool) {
	c.Volumes++
	if degraded {
		c.Degraded++
	}
	if !slices.ContainsFunc(v.Copies, func(c cluster.ViewCopy) bool { return c.Report != nil }) {
		c.Unreported++
	}
	c.Files += sum.Files - min(sum.Deleted, sum.Files)
	c.Sum.Add(sum)
}

// listVolumes sums up all volumes, and lists what matches the filter: collections, largest first, and
// volumes, those that lack copies first.
func (d *pageData) listVolumes(all []cluster.ViewVolume) {
	l := &d.Listed
	query, collections := strings.ToLower(l.Query), map[string]*pageCollection{}
	var lackingCopies, others []*cluster.ViewVolume
	for i := range all {
		v := &all[i]
		sum, degraded := v.Sum(), v.Degraded()
		d.Total.add(v, sum, degraded)
		if d.File != nil && v.Entry.Volume == d.File.Volume {
			d.File.Copies = v.Copies
		}
		if query != "" && !matchesQuery(v, d.Names, query) {
			continue
		}
		c := collections[v.Entry.Spec.Collection]
		if c == nil {
			c = &pageCollection{Name: v.Entry.Spec.Collection}
			collections[c.Name] = c
		}
		c.add(v, sum, degraded)
		if v.Coded() {
			c.InShards++
		} else if p := v.Entry.Spec.Placement; !slices.Contains(c.Placements, p) {
			c.Placements = append(c.Placements, p)
		}
		if degraded {
			lackingCopies = append(lackingCopies, v)
		} else {
			others = append(others, v)
		}
	}
	maxCollections, maxVolumes := pageCollections, pageVolumes
	if l.All {
		maxCollections, maxVolumes = pageAll, pageAll
	}
	l.Volumes = append(lackingCopies, others...)
	l.Matches.Volumes = len(l.Volumes)
	l.Volumes = l.Volumes[:min(len(l.Volumes), maxVolumes)]
	l.Collections = slices.SortedFunc(maps.Values(collections), func(a, b *pageCollection) int {
		return cmp.Or(cmp.Compare(b.Sum.Size, a.Sum.Size), cmp.Compare(a.Name, b.Name))
	})
	l.Matches.Collections = len(l.Collections)
	l.Collections = l.Collections[:min(len(l.Collections), maxCollections)]
}

// matchesQuery reports whether a volume matches the query, which is in lower case: by its number, or by
// words in its row.
func matchesQuery(v *cluster.ViewVolume, names cluster.Names, query string) bool {
	e := v.Entry
	if n, err := strconv.ParseUint(query, 10, 32); err == nil && uint64(e.Volume) == n {
		return true
	}
	words := []string{e.Spec.Collection, pageState(v)}
	for _, c := range v.Copies {
		words = append(words, names.Of(c.Node))
	}
	return slices.ContainsFunc(words, func(w string) bool { return strings.Contains(strings.ToLower(w), query) })
}

// pageState describes the state of a volume.
func pageState(v *cluster.ViewVolume) string {
	state := string(v.Entry.State)
	if v.Entry.Foreign() {
		state = "not adopted"
	}
	if v.Coded() {
		state += ", in shards"
	}
	if v.Degraded() {
		state += ", degraded"
	}
	return state
}

func formatAvailable(v *cluster.ViewVolume) string {
	n, of := v.Available()
	return fmt.Sprintf("%d of %d", n, of)
}

// formatSize returns the size of the largest known copy.
func formatSize(v *cluster.ViewVolume) string {
	largest := int64(-1)
	for _, c := range v.Copies {
		if c.Report != nil {
			largest = max(largest, c.Report.Size)
		}
	}
	if largest < 0 {
		return "-"
	}
	return htmlpage.FormatBytes(largest)
}

// percent returns part in percent of of, for the width of a bar.
func percent(part, of uint64) string {
	if of == 0 {
		return "0"
	}
	return strconv.FormatFloat(100*float64(part)/float64(of), 'f', 2, 64)
}

func plural(n int, word string) string {
	if n == 1 {
		return "1 " + word
	}
	if stem, ok := strings.CutSuffix(word, "py"); ok { // copy
		return fmt.Sprintf("%s %spies", formatNumber(n), stem)
	}
	return fmt.Sprintf("%s %ss", formatNumber(n), word)
}

// formatNumber formats an integer with separators between thousands.
func formatNumber(n any) string {
	digits := fmt.Sprint(n)
	for i := len(digits) - 3; i > 0 && digits[i-1] != '-'; i -= 3 {
		digits = digits[:i] + "," + digits[i:]
	}
	return digits
}

// formatDuration formats a duration for people.
func formatDuration(seconds int64) string {
	switch d := time.Duration(seconds) * time.Second; {
	case d < 90*time.Second:
		return fmt.Sprintf("%d s", seconds)
	case d < 90*time.Minute:
		return fmt.Sprintf("%.0f min", d.Minutes())
	case d < 48*time.Hour:
		return fmt.Sprintf("%.0f h", d.Hours())
	default:
		return fmt.Sprintf("%.0f days", d.Hours()/24)
	}
}

// formatAge formats how long ago something happened.
func formatAge(t, now time.Time) string {
	return formatDuration(int64(max(0, now.Sub(t).Seconds()))) + " ago"
}

func capitalize(s string) string {
	r, size := utf8.DecodeRuneInString(s)
	return string(unicode.ToUpper(r)) + s[size:]
}
