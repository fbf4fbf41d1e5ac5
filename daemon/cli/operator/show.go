package operator

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"weedd/cluster"
	"weedd/cluster/summary"
	"weedd/daemon/cli/command"
	"weedd/volume"
)

// viewOptions selects what viewText shows in addition to the summary.
type viewOptions struct {
	volumes  bool // each volume with its copies
	problems bool // every problem, even if many are alike
}

// viewText returns the view as text: what the user has, the cluster's own work, tables, and problems last.
func viewText(v cluster.View, more viewOptions) string {
	v = summary.Of(v, cluster.ViewQuery{Limit: cluster.NoLimit})
	command.EscapeLines(&v)
	isOnlyDisks := v.IsOnlyDisks()
	v = v.WithMountPoints()
	var b strings.Builder
	printOverview(&b, v)
	printS3(&b, v)
	printSummary(&b, v, isOnlyDisks)
	if isOnlyDisks {
		printDisks(&b, v)
	} else {
		printMasters(&b, v)
		printNodes(&b, v)
	}
	printDrains(&b, v)
	printGroups(&b, v)
	if more.volumes {
		printVolumes(&b, v)
	}
	if v.Oldest.Protocol > 0 {
		fmt.Fprintf(&b, "\n%s\n", downgradeText(v))
	}
	printProblems(&b, v.Problems, more.problems)
	return b.String()
}

func printProblems(b *strings.Builder, problems []cluster.ViewProblem, each bool) {
	if len(problems) > 0 {
		b.WriteString("\nproblems:\n")
	}
	gathered := cluster.GroupProblems(problems)
	for _, alike := range gathered {
		if !each {
			fmt.Fprintf(b, "  %-5s  %s\n%s", alike.Severity(), alike, remedyText(alike[0]))
			continue
		}
		for _, p := range alike {
			fmt.Fprintf(b, "  %-5s  %s\n%s", p.Severity, p.What, remedyText(p))
		}
	}
	if len(gathered) < len(problems) && !each {
		b.WriteString("  weedd status --problems lists them all\n")
	}
}

// remedyText returns the lines with what to do and what to type; "" if there is neither.
func remedyText(p cluster.ViewProblem) (text string) {
	for _, line := range p.Advice() {
		text += "         → " + line + "\n"
	}
	return text
}

// printOverview says what is stored, how much more fits, and how safe it is.
func printOverview(b *strings.Builder, v cluster.View) {
	t := command.NewTable(b)
	fmt.Fprintf(t, "cluster\t%s\t%s\n", command.OrDash(v.ClusterID), v.Health())
	printObjects(t, v)
	own := summary.OfFiles(summary.Adopted(v.Summary.Groups))
	if v.S3 == nil || len(own) > 0 {
		fmt.Fprintf(t, "files\t%s\n", filesText(summary.Total(own)))
	}
	if v.Space.Copies > 0 { // a leader before 0.6.0 does not report it
		fmt.Fprintf(t, "usable space\t%s free, %s\n", command.FormatBytes(v.Space.Usable), v.UsableNote())
	}
	if survival := v.Survival(); survival.Text != "" {
		fmt.Fprintf(t, "%s\t%s\n", survival.Label, survival.Text)
	}
	if v.Backup != nil {
		fmt.Fprintf(t, "last backup\t%s\n", v.Backup)
	}
	if v.Backup != nil && !v.Backup.Proof.At.IsZero() {
		fmt.Fprintf(t, "backup check\t%s\n", v.Backup.Proof)
	}
	t.Flush()
}

func filesText(g cluster.ViewGroup) string {
	if g.Garbage == 0 {
		return contentText(g, ", ")
	}
	return fmt.Sprintf("%s; %s of that is deleted data, which a compaction frees", contentText(g, ", "), command.FormatBytes(g.Garbage))
}

func printSummary(b *strings.Builder, v cluster.View, isOnlyDisks bool) {
	unheard := command.CountIf(v.Nodes, cluster.ViewNode.Unheard)
	ready, repair := "", repairText(v)
	if unheard > 0 {
		ready = fmt.Sprintf(", %d not heard yet", unheard)
		if v.Repair.Copies+v.RepairWaits.Copies == 0 {
			repair = notKnown
		}
	}
	leader := "none"
	if v.Leader != (cluster.ViewLeader{}) {
		leader = fmt.Sprintf("%s (node %s)", v.Leader.Address, v.Leader.ID)
	}
	all := summary.Total(summary.Adopted(v.Summary.Groups))
	b.WriteString("\n")
	t := command.NewTable(b)
	if isOnlyDisks {
		members := v.Disks.Members()
		fmt.Fprintf(t, "disks\t%d of %d work\n", command.CountIf(members, func(d cluster.HostDisk) bool { return d.State == cluster.DiskWorking }), len(members))
	} else {
		fmt.Fprintf(t, "leader\t%s\n", leader)
		fmt.Fprintf(t, "masters\t%d of %d alive\n", command.CountIf(v.Masters, func(m cluster.ViewMaster) bool { return m.Alive }), len(v.Masters))
		printFloating(t, v)
		fmt.Fprintf(t, "volume servers\t%d of %d ready%s\n", countReady(v), len(v.Nodes), ready)
	}
	fmt.Fprintf(t, "volumes\t%d, %d of %d %s available%s\n",
		all.Volumes, all.Available, all.Requested, volume.Agree(all.Requested, "copy", "copies"), unheardText(all))
	if n := summary.Total(v.Summary.Groups).Volumes - all.Volumes; n > 0 {
		fmt.Fprintf(t, "not adopted\t%d from SeaweedFS, read-only\n", n)
	}
	if v.S3 != nil {
		fmt.Fprintf(t, "blobs in them\t%s\n", filesText(all))
	}
	fmt.Fprintf(t, "repair\t%s\n", repair)
	if text := codingText(v.Coding); text != "" {
		fmt.Fprintf(t, "shards\t%s\n", text)
	}
	if len(v.Balance.Spread) > 0 { // a leader of the previous release does not report it
		fmt.Fprintf(t, "balance\t%s\n", balanceText(v.Balance))
	}
	t.Flush()
}

func printObjects(table io.Writer, v cluster.View) {
	if stored := v.S3.Stored(); stored != "" {
		fmt.Fprintf(table, "objects\t%s\n", stored)
	}
}

func printFloating(table io.Writer, v cluster.View) {
	for _, f := range v.Floating {
		fmt.Fprintf(table, "floating address\t%s\n", f)
	}
}

func printS3(b *strings.Builder, v cluster.View) {
	if v.S3 == nil {
		return
	}
	b.WriteString("\n")
	t := command.NewTable(b)
	for _, f := range v.S3.Facts() {
		fmt.Fprintf(t, "%s\t%s\n", f.Label, f.Text)
	}
	t.Flush()
}

// collectionText names a collection, and says if it is S3's.
func collectionText(v cluster.View, collection string) string {
	if note := v.CollectionNote(collection); note != "" {
		return collection + " (" + note + ")"
	}
	return cmp.Or(collection, "(default)")
}

// nameColumn formats the cells of a last column, which is left out unless a node has a name.
func nameColumn(v cluster.View) func(name string) string {
	named := command.CountIf(v.Masters, func(m cluster.ViewMaster) bool { return m.Name != "" }) + command.CountIf(v.Nodes, func(n cluster.ViewNode) bool { return n.Name != "" })
	if named == 0 {
		return func(string) string { return "" }
	}
	return func(name string) string { return "\t" + command.OrDash(name) }
}

func printMasters(b *strings.Builder, v cluster.View) {
	b.WriteString("\n")
	t := command.NewTable(b)
	name := nameColumn(v)
	fmt.Fprintln(t, "MASTER\tNODE\tROLE\tSTATE"+name("NAME"))
	for _, m := range v.Masters {
		fmt.Fprintf(t, "%s\t%s\t%s\t%s%s\n", command.OrDash(m.Address), command.OrDash(string(m.ID)), m.Role(), m.State(), name(m.Name))
	}
	t.Flush()
}

func printNodes(b *strings.Builder, v cluster.View) {
	if len(v.Nodes) == 0 {
		b.WriteString("\nno volume servers\n")
		return
	}
	b.WriteString("\n")
	t := command.NewTable(b)
	name := nameColumn(v)
	fmt.Fprintln(t, "VOLUME SERVER\tNODE\tPLACE\tSTATE\tVOLUMES\tFREE\tDISKS\tREPORT\tVERSION"+name("NAME"))
	for _, n := range v.Nodes {
		var used, slots, bad int
		var free, total uint64
		for i, d := range n.Disks {
			used, slots = used+d.Used, slots+d.Max
			if d.Device == "" || !slices.ContainsFunc(n.Disks[:i], func(o volume.DiskReport) bool { return o.Device == d.Device }) {
				free, total = free+d.FreeB, total+d.AllB
			}
			if d.Trouble() != "" {
				bad++
			}
		}
		disks := fmt.Sprintf("%d of %d\t%s of %s\t%d", used, slots, command.FormatBytes(free), command.FormatBytes(total), len(n.Disks))
		if n.LastReportMS < 0 {
			disks = "-\t-\t-"
		} else if bad > 0 {
			disks += fmt.Sprintf(" (%d bad)", bad)
		}
		fmt.Fprintf(t, "%s\t%s\t%s/%s\t%s\t%s\t%s\t%s%s\n", command.OrDash(n.URL), n.ID, command.OrDash(n.DataCenter), command.OrDash(n.Rack),
			n.State(), disks, ageText(n.LastReportMS), command.OrDash(cluster.VersionText(n.Version)), name(n.Name))
	}
	t.Flush()
	printDiskTrouble(b, v.Nodes)
}

// printDisks takes the place of printMasters and printNodes, if the cluster is the disks of one host.
func printDisks(b *strings.Builder, v cluster.View) {
	b.WriteString("\n")
	t := command.NewTable(b)
	fmt.Fprintln(t, "DISK\tHOLDS\tSTATE\tVOLUMES\tFREE")
	for _, d := range v.Disks.Members() {
		holds, room := "data", "-\t-"
		if d.Master {
			holds = "data, metadata"
		}
		for _, n := range v.Nodes {
			if n.ID == d.Node && !d.IsFaulty() && len(n.Disks) > 0 {
				room = fmt.Sprintf("%d\t%s of %s", n.Disks[0].Used, command.FormatBytes(n.Disks[0].FreeB), command.FormatBytes(n.Disks[0].AllB))
			}
		}
		fmt.Fprintf(t, "%s\t%s\t%s\t%s\n", d.Path, holds, d.State, room)
	}
	t.Flush()
}

func printDiskTrouble(b *strings.Builder, nodes []cluster.ViewNode) {
	for _, n := range nodes {
		for _, d := range n.Disks {
			if trouble := d.Trouble(); trouble != "" {
				fmt.Fprintf(b, "  %s: %s\n", n.URL, trouble)
			}
		}
		for _, a := range n.Aside {
			if a.Moved {
				continue // listed with the problems
			}
			fmt.Fprintf(b, "  %s: set aside: %s: %s\n", n.URL, a.Path, a.Reason)
		}
	}
}

// repairText describes what is being repaired, and what waits for master.repair_after.
func repairText(v cluster.View) string {
	if v.RepairWaits.Copies == 0 {
		return workText(v.Repair)
	}
	waits := v.RepairWaits.String() + " (weedd repair starts now)"
	if v.Repair.Copies == 0 {
		return waits
	}
	return workText(v.Repair) + "; " + waits
}

// workText describes what is left to copy.
func workText(w cluster.ViewWork) string {
	if w.Copies == 0 {
		return "nothing to do"
	}
	return fmt.Sprintf("%s to make or to catch up, %s", volume.Count(w.Copies, "copy"), rateText(w))
}

// rateText describes how much is left to copy, at which rate, and how long it will take.
func rateText(w cluster.ViewWork) string {
	text := command.FormatBytes(w.Bytes)
	if w.Rate > 0 {
		text += fmt.Sprintf(" at %s/s", command.FormatBytes(w.Rate))
	}
	if w.Seconds >= 0 && w.Bytes > 0 {
		text += ", about " + seconds(w.Seconds)
	}
	if w.Waits != "" {
		text += "; it waits for " + w.Waits
	}
	return text
}

func printDrains(b *strings.Builder, v cluster.View) {
	names := v.Names()
	if len(v.Drains) > 0 {
		b.WriteString("\ndrains:\n")
	}
	for _, d := range v.Drains {
		fmt.Fprintf(b, "  %s\n", drainText(d, names))
	}
}

// notKnown replaces a number that would be 0 only because of missing reports.
const notKnown = "not known yet"

// contentText formats the number of files and bytes of a group, with sep between them. It says so
// if volumes have not been reported. If none has, it keeps only a sep that separates the columns of
// a table.
func contentText(g cluster.ViewGroup, sep string) string {
	if g.Unreported > 0 && g.Unreported == g.Volumes {
		return notKnown + strings.TrimSuffix(sep, ", ")
	}
	more := ""
	if g.Unreported > 0 {
		more = " or more"
	}
	return fmt.Sprint(g.Files-g.Deleted, more, sep, command.FormatBytes(g.Bytes), more)
}

// availableText formats how many copies are available.
func availableText(g cluster.ViewGroup) string {
	return fmt.Sprintf("%d of %d%s", g.Available, g.Requested, unheardText(g))
}

// unheardText follows the count of available copies.
func unheardText(g cluster.ViewGroup) string {
	if g.Unheard == 0 {
		return ""
	}
	return fmt.Sprintf(", %d %s", g.Unheard, cluster.CopyUnheard)
}

func printGroups(b *strings.Builder, v cluster.View) {
	sorted := summary.Adopted(v.Summary.Groups)
	if len(sorted) == 0 {
		b.WriteString("\nno volumes yet\n")
		return
	}
	slices.SortFunc(sorted, func(x, y cluster.ViewGroup) int {
		a, b := x.Spec, y.Spec
		return cmp.Or(cmp.Compare(a.Collection, b.Collection), cmp.Compare(a.Placement, b.Placement),
			cmp.Compare(a.TTL.Duration(), b.TTL.Duration()), cmp.Compare(a.Disk, b.Disk))
	})
	b.WriteString("\n")
	t := command.NewTable(b)
	fmt.Fprintln(t, "COLLECTION\tREPLICATION\tTTL\tDISK\tVOLUMES\tOPEN\tCOPIES AVAILABLE\tDEGRADED\tFILES\tSIZE")
	for _, g := range sorted {
		fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%d\t%d\t%s\t%d\t%s\n", collectionText(v, g.Spec.Collection), g.Spec.Placement,
			cmp.Or(g.Spec.TTL.String(), "never"), cmp.Or(string(g.Spec.Disk), "hdd"), g.Volumes, g.Open,
			availableText(g), g.Degraded, contentText(g, "\t"))
	}
	t.Flush()
}

func printVolumes(b *strings.Builder, v cluster.View) {
	b.WriteString("\n")
	t := command.NewTable(b)
	fmt.Fprintln(t, "VOLUME\tCOLLECTION\tREPLICATION\tSTATE\tEPOCH\tCOPY AT\tCOPY IS\tCOMMITTED\tSIZE\tFILES")
	names := v.Names()
	for _, vol := range v.All() {
		e, state := vol.Entry, string(vol.Entry.State)
		if e.Foreign() {
			state = "not adopted"
		}
		first := fmt.Sprintf("%d\t%s\t%s\t%s\t%d", e.Volume, collectionText(v, e.Spec.Collection), e.Spec.Placement, state, e.Epoch)
		for _, c := range vol.Copies {
			is := c.String()
			if c.Node == e.Primary {
				is += ", primary"
			}
			numbers := "no report\t\t"
			if r := c.Report; r != nil {
				numbers = fmt.Sprintf("%d\t%d\t%d", r.Committed, r.Size, r.Files-r.Deleted)
				if r.Compacting {
					is += ", compacting"
				}
				if r.Damaged > 0 {
					is += ", " + volume.Count(r.Damaged, "bad record")
				}
			}
			fmt.Fprintf(t, "%s\t%s\t%s\t%s\n", first, names.Of(c.Node), is, numbers)
			first = "\t\t\t\t"
		}
		if len(vol.Copies) == 0 {
			fmt.Fprintf(t, "%s\tnone\t\t\t\t\n", first)
		}
	}
	t.Flush()
	if s := v.Summary; s.Next != 0 {
		fmt.Fprintf(b, "%d of %s; for the next ones, repeat this with --after %d\n", len(v.Volumes)+len(v.Foreign), volume.Count(s.Matches, "volume"), s.Next)
	}
}

func ageText(ms int64) string {
	if ms < 0 {
		return "never"
	}
	return (time.Duration(ms) * time.Millisecond).Round(100*time.Millisecond).String() + " ago"
}
