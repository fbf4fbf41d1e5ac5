package masterhttp

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"weedd/cluster"
	"weedd/cluster/summary"
	"weedd/volume"
	"weedd/volume/web"
)

const (
	// pageNodes is the most volume servers that the page shows unfolded, unless more need attention.
	pageNodes = 12
	// pageProblems is the most problems of one kind that the page lists.
	pageProblems = 100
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
	State  string // of its disk, if that is faulty
	Link   string // of its own page; "" if that is not available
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

// speakOfDisks replaces the addresses of the disks' nodes, in d and in the view that it returns. They are no links for a browser.
func (d *pageData) speakOfDisks(v cluster.View) cluster.View {
	wording := v.DiskWording()
	d.IsOnlyDisks, d.Leader = v.IsOnlyDisks(), wording.Replace(d.Leader)
	d.Others = slices.DeleteFunc(d.Others, func(address string) bool { return wording.Replace(address) != address })
	if d.Traffic != nil {
		for i, address := range d.Traffic.Silent {
			d.Traffic.Silent[i] = wording.Replace(address)
		}
	}
	return v.WithMountPoints()
}

// IsDisk reports whether a node is that of a disk.
func (d pageData) IsDisk(id cluster.NodeID) bool {
	_, is := d.View.FindDisk(id)
	return is
}

// prepareView prepares the view for the page.
func (d *pageData) prepareView() {
	d.Total = summary.Total(d.View.Summary.Groups)
	d.Own = summary.Total(summary.OfFiles(d.View.Summary.Groups))
	d.groupDisks()
	d.foldNodes()
	d.Listed.fill(d.View)
	d.Health = d.health()
}

// foldNodes folds away the nodes of a large cluster that need no attention.
func (d *pageData) foldNodes() {
	for _, n := range d.Nodes {
		if len(d.Nodes) <= pageNodes || n.needsAttention() {
			d.Shown = append(d.Shown, n)
		} else {
			d.Folded = append(d.Folded, n)
		}
	}
}

// needsAttention reports whether a node is shown even in a large cluster. A node that is merely not heard yet
// is not, because a new leader has heard none.
func (n pageNode) needsAttention() bool {
	return !n.Ready && !n.Unheard() || !n.Alive || len(n.Drains) > 0 || len(n.Aside) > 0 || n.Rate != nil && n.Rate.Errors != "" ||
		slices.ContainsFunc(n.ViewNode.Disks, func(d volume.DiskReport) bool { return d.Trouble() != "" })
}

// S3Alone reports whether the store serves S3, and no files by id. The page then leads with objects and buckets,
// since its files are only the pieces of objects.
func (d pageData) S3Alone() bool {
	hasOwnFiles := func(g cluster.ViewGroup) bool {
		return !volume.IsReserved(g.Spec.Collection) && (countFiles(g) > 0 || g.Unreported > 0)
	}
	return d.View.S3 != nil && (d.S3Only || !slices.ContainsFunc(d.View.Summary.Groups, hasOwnFiles))
}

// FoldedText sums up the nodes that are folded away.
func (d pageData) FoldedText() string {
	text := plural(len(d.Folded), "volume server")
	if len(d.Shown) > 0 {
		text = plural(len(d.Folded), "other volume server")
	}
	var used []float64
	unheard := 0
	for _, n := range d.Folded {
		if n.Unheard() {
			unheard++
		}
		for _, disk := range n.Disks {
			used = append(used, disk.usedShare())
		}
	}
	if unheard > 0 {
		return fmt.Sprintf("%s, %d not heard yet", text, unheard)
	}
	text += ", ready"
	if len(used) > 0 {
		text += fmt.Sprintf("; the fullest disk is %.0f %% used", 100*slices.Max(used))
	}
	return text
}

func listedProblems(g cluster.ProblemGroup) cluster.ProblemGroup {
	return g[:min(len(g), pageProblems)]
}

func unlistedProblems(g cluster.ProblemGroup) int { return max(len(g)-pageProblems, 0) }

// health returns the summary at the top of the page: its color, the headline of weedd status, and what that
// means for files.
func (d *pageData) health() pageHealth {
	v := d.View
	switch {
	case d.Leader == "":
		return pageHealth{cluster.SeverityError, "No master leads", "Uploads and S3 may fail until one does. The command weedd status says what to do."}
	case d.ViewErr != "":
		return pageHealth{cluster.SeverityError, "No view of the cluster", d.ViewErr}
	}
	h := pageHealth{State: "ok", Headline: capitalize(v.Health())}
	switch {
	case slices.ContainsFunc(v.Problems, func(p cluster.ViewProblem) bool { return p.Severity == cluster.SeverityError }):
		h.State = cluster.SeverityError
	case slices.ContainsFunc(v.Nodes, cluster.ViewNode.Unheard) || v.S3.IsPending() || v.S3.IsUnchecked():
		h.State = "unknown"
	case slices.ContainsFunc(v.Problems, func(p cluster.ViewProblem) bool { return p.Severity == cluster.SeverityWarn }):
		h.State = cluster.SeverityWarn
	}
	degraded, volumes := v.Summary.Degraded, summary.Total(summary.Adopted(v.Summary.Groups)).Volumes
	none := degraded.Unavailable + degraded.Unheard
	fewer := degraded.Volumes - none
	switch {
	case volumes == 0:
		h.Effect = "Nothing is stored yet."
	case none > 0:
		h.Effect = fmt.Sprintf("No copy of %s can be reached.", plural(none, "volume"))
	case fewer > 0:
		h.Effect = fmt.Sprintf("Every file can be read; %s of %s %s.", plural(fewer, "volume"), formatNumber(volumes),
			volume.Agree(fewer, "has fewer copies than it should", "have fewer copies than they should"))
	case slices.ContainsFunc(v.Nodes, cluster.ViewNode.Unheard):
		h.Effect = "No copy is known to be missing so far."
	default:
		h.Effect = "Nothing is missing."
	}
	if v.S3 != nil && !v.S3.IsServed() && !v.S3.IsPending() {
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

// groupDisks groups the directories of each node by file system, with the bytes that volumes use
// there. Nodes that share a file system are on one host, so it counts only once in the total.
func (d *pageData) groupDisks() {
	type place struct {
		node volume.NodeID
		dir  string
	}
	used := map[place]uint64{}
	for _, dir := range d.View.Summary.Dirs {
		used[place{dir.Node, dir.Dir}] = uint64(dir.Disk)
	}
	total := map[string]*pageDisk{}
	for _, n := range d.View.Nodes {
		shown := pageNode{ViewNode: n, Name: d.Names.Of(n.ID), State: n.State()}
		if disk, _ := d.View.FindDisk(n.ID); disk.IsFaulty() {
			shown.State, shown.Alive = string(disk.State), false
		}
		if n.Alive && n.URL != "" && !d.WriteKey && !d.IsDisk(n.ID) {
			shown.Link = d.Scheme + "://" + n.URL + "/ui/index.html"
		}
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

// add adds a directory to its file system. volumes is the bytes that copies take in that directory.
func (d *pageDisk) add(r volume.DiskReport, volumes uint64) {
	d.Dirs = append(d.Dirs, r)
	d.All, d.Free = r.AllB, min(r.FreeB, r.AllB)
	d.Volumes = min(d.Volumes+volumes, d.All-d.Free) // reports of copies may be newer
	d.Other = d.All - d.Free - d.Volumes
}

// Used returns the share of the disk that its bar fills, in whole percent.
func (d *pageDisk) Used() string { return fmt.Sprintf("%.0f %%", 100*d.usedShare()) }

func (d *pageDisk) usedShare() float64 { return float64(d.Volumes+d.Other) / float64(max(d.All, 1)) }

func countFiles(g cluster.ViewGroup) uint64 { return g.Files - g.Deleted }

func formatAvailable(v *cluster.ViewVolume) string {
	n, of := v.Available()
	return fmt.Sprintf("%d of %d", n, of)
}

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
	return web.FormatBytes(largest)
}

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

func formatNumber(n any) string {
	digits := fmt.Sprint(n)
	for i := len(digits) - 3; i > 0 && digits[i-1] != '-'; i -= 3 {
		digits = digits[:i] + "," + digits[i:]
	}
	return digits
}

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

func formatAge(t, now time.Time) string {
	return formatDuration(int64(max(0, now.Sub(t).Seconds()))) + " ago"
}

func capitalize(s string) string {
	r, size := utf8.DecodeRuneInString(s)
	return string(unicode.ToUpper(r)) + s[size:]
}
